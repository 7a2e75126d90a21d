//! [`MirrorSource`]: a cluster that mirrors can copy from, with its credentials. Only static settings define one,
//! because the metadata is not encrypted, and a request must not choose the address that gets the credentials.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;

use crate::error::Error;
use crate::examination::Examination;
use crate::layers::{Layer, RawValue};
use crate::security_properties::Properties;
use crate::spec::Setting;
use crate::table::hints::nearest;
use crate::table::{MIRROR_SOURCE, Table};
use crate::typed::{SecurityProtocol, parse_server};
use crate::warning::Warning;

const PREFIX: &str = "mirror.source.";
const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
const SECURITY_PROTOCOL: &str = "security.protocol";

/// The settings of clients that have no entry among the `ssl.*` and `sasl.*` of brokers.
const CLIENT_NAMES: &[&str] = &[
    BOOTSTRAP_SERVERS,
    SECURITY_PROTOCOL,
    "https.ca.location",
    "java.security.auth.login.config",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.oauthbearer.client.id",
    "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.extensions",
    "sasl.oauthbearer.method",
    "sasl.password",
    "sasl.username",
    "ssl.ca.pem",
    "ssl.certificate.pem",
    "ssl.key.pem",
];

/// The settings `mirror.source.NAME.*` of one name.
#[derive(Clone, Debug, PartialEq)]
pub struct MirrorSource {
    /// The hosts and ports to begin with. At least one.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// The protocol of their listener.
    pub protocol: SecurityProtocol,
    /// All its settings, without the prefix.
    pub properties: Properties,
}

/// The settings of one source by the ends of their names, each with its whole name.
type Entries<'a> = BTreeMap<&'a str, (&'a str, &'a RawValue)>;

impl MirrorSource {
    /// The sources that `statics` define, by name. One with an error is left out, because that is reported elsewhere.
    pub(crate) fn read_all(statics: &Layer) -> BTreeMap<String, MirrorSource> {
        let sources = by_source(statics).into_iter();
        sources.filter_map(|(name, entries)| Some((name.to_owned(), MirrorSource::read(&entries)?))).collect_map()
    }

    /// The setting that gives the source `name` its `servers`, as `name=value`. Errors: one of them is malformed.
    pub fn setting(name: &str, servers: &str) -> Result<String, &'static str> {
        match (is_name(name), parse_servers(servers)) {
            (false, _) => Err(NAME_RULE),
            (true, None) => Err("expected HOST:PORT, or several with commas between them"),
            (true, Some(_)) => Ok(format!("{PREFIX}{name}.{BOOTSTRAP_SERVERS}={servers}")),
        }
    }

    fn read(entries: &Entries<'_>) -> Option<MirrorSource> {
        Some(MirrorSource {
            bootstrap_servers: parse_servers(&entries.get(BOOTSTRAP_SERVERS)?.1.text)?,
            protocol: protocol(entries)?,
            properties: entries.iter().map(|(key, (_, value))| (*key, value.text.as_str())).collect(),
        })
    }
}

const NAME_RULE: &str = "a source's name has only letters, digits, '_' and '-'";

/// The entry of the table that stands for `name`, if that has the prefix of a source. An unknown one counts as a secret.
pub(crate) fn entry_for(name: &str) -> Option<&'static Setting> {
    let (_, key) = split(name)?;
    let end = match key {
        BOOTSTRAP_SERVERS | SECURITY_PROTOCOL => key,
        _ if key.starts_with("ssl.") => "ssl.*",
        _ => "sasl.*",
    };
    MIRROR_SOURCE.find(&format!("{PREFIX}NAME.{end}"))
}

impl Examination {
    /// Checks the sources that `statics` define. No message has a value, because any may be a secret.
    pub(crate) fn check_mirror_sources(&mut self, table: &Table, statics: &Layer) {
        for (source, entries) in by_source(statics) {
            let errors_before = self.errors.len();
            for (key, &(name, RawValue { text, origin })) in &entries {
                if let Some(fault) = fault(table, source, key, text) {
                    self.errors.push(Error::Syntax { origin: origin.clone(), what: format!("{name} {fault}") });
                } else if let Some(why) = reason_unused(table, key, protocol(&entries)) {
                    self.warnings.push(Warning::without_effect(name, why, origin.clone()));
                }
            }
            let lacks_servers = self.errors.len() == errors_before && !entries.contains_key(BOOTSTRAP_SERVERS);
            if let Some((_, RawValue { origin, .. })) = entries.values().next().filter(|_| lacks_servers) {
                let missing = origin.name_of(&format!("{PREFIX}{source}.{BOOTSTRAP_SERVERS}"));
                let what = format!("the mirror source '{source}' has no address: set {missing}");
                self.errors.push(Error::Syntax { origin: origin.clone(), what });
            }
        }
    }
}

/// The source and the rest of a name that has the prefix. A line of a PEM key that has run into a name is no name.
fn split(name: &str) -> Option<(&str, &str)> {
    let rest = name.strip_prefix(PREFIX).filter(|rest| !rest.contains("-----"))?;
    Some(rest.split_once('.').unwrap_or((rest, "")))
}

fn by_source(statics: &Layer) -> BTreeMap<&str, Entries<'_>> {
    let mut sources: BTreeMap<&str, Entries<'_>> = BTreeMap::new();
    for (name, value) in statics {
        if let Some((source, key)) = split(name) {
            sources.entry(source).or_default().insert(key, (name.as_str(), value));
        }
    }
    sources
}

fn fault(table: &Table, source: &str, key: &str, text: &str) -> Option<String> {
    let of_brokers = table.broker_settings().map(|setting| setting.name);
    let of_security = of_brokers.filter(|name| name.starts_with("ssl.") || name.starts_with("sasl."));
    let known = Vec::from_iter(CLIENT_NAMES.iter().copied().chain(of_security));
    if known.contains(&key) && is_name(source) {
        let is_malformed = key == BOOTSTRAP_SERVERS && parse_servers(text).is_none();
        return is_malformed.then(|| "must be HOST:PORT, or several with commas between them".to_owned());
    }
    let is_misnamed = !is_name(source) || known.iter().any(|known| key.ends_with(&format!(".{known}")));
    Some(match nearest(key, known.into_iter(), 5) {
        _ if is_misnamed => format!("is not valid: {NAME_RULE}"),
        Some(meant) => format!("is unknown (did you mean {PREFIX}{source}.{meant}?)"),
        None => {
            format!("is unknown: after {PREFIX}NAME come {BOOTSTRAP_SERVERS}, {SECURITY_PROTOCOL}, ssl.* and sasl.*")
        }
    })
}

/// The reason why the setting `key` has no effect, where its operator may believe that connections are protected.
fn reason_unused(table: &Table, key: &str, protocol: Option<SecurityProtocol>) -> Option<&'static str> {
    let protocol = protocol?;
    // OAuth has TLS of its own, to the identity provider.
    if key.starts_with("ssl.") && !key.starts_with("ssl.ca.") && !protocol.has_tls() {
        Some("the source's security.protocol has no TLS")
    } else if key.starts_with("sasl.") && !protocol.has_sasl() {
        Some("the source's security.protocol has no SASL")
    } else {
        table.broker(key)?.without_effect
    }
}

fn protocol(entries: &Entries<'_>) -> Option<SecurityProtocol> {
    let name = entries.get(SECURITY_PROTOCOL).map_or("PLAINTEXT", |(_, value)| value.text.trim());
    SecurityProtocol::by_name(name)
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

fn parse_servers(text: &str) -> Option<Vec<(String, u16)>> {
    let server = |text| {
        let (host, port) = parse_server(text, None)?;
        (!host.is_empty() && port != 0).then(|| (host.to_owned(), port))
    };
    text.split(',').map(server).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{errors, examine_with, warnings};
    use crate::{Operation, Owner, alter, describe_broker};

    const OLD: &str = "mirror.source.old.bootstrap.servers=a:1, [::1]:2\n";

    #[test]
    fn a_source_comes_from_files_variables_and_providers_and_shows_no_secret() {
        let file = format!(
            "{OLD}config.providers=env\n\
             config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
             mirror.source.old.sasl.password=${{env:PASSWORD}}"
        );
        let variables = [("KAFKA_MIRROR_SOURCE_OLD_SECURITY_PROTOCOL", "sasl_ssl"), ("PASSWORD", "SeCrEt")];
        let examination = examine_with(&file, &variables, &[]);
        assert_eq!((errors(&examination), warnings(&examination)), (String::new(), String::new()));
        let changes = examination.changes();
        let loaded = examination.into_configuration().unwrap();
        let source = &loaded.broker.mirror_sources["old"];
        assert_eq!(source.bootstrap_servers, [("a".to_owned(), 1), ("::1".to_owned(), 2)]);
        assert_eq!(source.protocol, SecurityProtocol::SaslSsl);
        assert_eq!(source.properties.get("sasl.password"), Some("SeCrEt"));
        let shown = format!("{changes:?}{:?}{:?}", loaded.broker, describe_broker(&loaded.layers));
        assert!(!shown.contains("SeCrEt"));
    }

    #[test]
    fn a_mistake_stops_the_start_and_is_named_without_its_value() {
        for (line, expected) in [
            ("new.sasl.password=SeCrEt", "'new' has no address: set mirror.source.new.bootstrap.servers"),
            ("new.bootstrap.servers=me:SeCrEt@a:1", "must be HOST:PORT"),
            ("new.bootstrap.servers=SSL://a", "must be HOST:PORT"),
            ("new.bootstrap.servers=", "must be HOST:PORT"),
            ("my.new.bootstrap.servers=a:1", NAME_RULE),
            ("a+b.bootstrap.servers=a:1", NAME_RULE),
            ("old.sasl.pasword=SeCrEt", "did you mean mirror.source.old.sasl.password?"),
            ("old=SeCrEt", "is unknown: after mirror.source.NAME come"),
            ("old.security.protocol=TLS", "Invalid value TLS"),
            ("old.sasl.password=${env:MISSING}\nconfig.providers=env", "unresolved placeholder"),
        ] {
            let found = errors(&examine_with(&format!("{OLD}mirror.source.{line}"), &[], &[]));
            assert!(found.contains(expected) && !found.contains("SeCrEt"), "{line}: {found}");
        }
    }

    #[test]
    fn credentials_without_their_protocol_are_warned_of() {
        let found = warnings(&examine_with(&format!("{OLD}mirror.source.old.sasl.password=SeCrEt"), &[], &[]));
        assert_eq!(
            found,
            "a:2: mirror.source.old.sasl.password has no effect: the source's security.protocol has no SASL"
        );
    }

    #[test]
    fn no_request_can_alter_a_source() {
        let layers = crate::load(None, &[]).unwrap().layers;
        for key in [BOOTSTRAP_SERVERS, "ssl.truststore.location", "unknown"] {
            for owner in [Owner::Broker, Owner::Cluster] {
                let operations = [(format!("{PREFIX}old.{key}"), Operation::Set("a:1".to_owned()))].into();
                let error = alter(&layers, owner, &BTreeMap::new(), &operations).unwrap_err().to_string();
                assert!(error.contains("it is read only at startup"), "{key}: {error}");
            }
        }
    }
}
