//! The variables for users and TLS that the scripts of Bitnami's image turn into settings.
//!
//! They fill in what no source sets, as the image's `KAFKA_CFG_` variables win over them. No password has a default.
//!
//! Source: the behaviour of `libkafka.sh` and `kafka-env.sh` in that image.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_base::CollectMap as _;

use crate::broker::BrokerSettings;
use crate::error::{Error, Origin};
use crate::files::Files;
use crate::layers::{Layers, RawValue};
use crate::quotes::unquoted;
use crate::sources::Sources;
use crate::table::prefixed_names::LISTENER_PREFIX;
use crate::typed::SecurityProtocol;
use crate::warning::Warning;

/// Each of these variables may also be `…_FILE`, and name a file with the value.
const OF_TLS: &[&str] = &[CERTIFICATE_PASSWORD, CLIENT_AUTH, TRUSTSTORE, TYPE];
const OF_SASL: &[&str] = &[USERS, PASSWORDS, BROKER.user, BROKER.password, CONTROLLER.user, CONTROLLER.password];

const CERTIFICATE_PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
const CLIENT_AUTH: &str = "KAFKA_TLS_CLIENT_AUTH";
const MOUNTED_FOLDER: &str = "KAFKA_MOUNTED_CONF_DIR";
const PASSWORDS: &str = "KAFKA_CLIENT_PASSWORDS";
const TRUSTSTORE: &str = "KAFKA_TLS_TRUSTSTORE_FILE";
const TYPE: &str = "KAFKA_TLS_TYPE";
const USERS: &str = "KAFKA_CLIENT_USERS";

/// The variables of a node's own login.
struct NodeLogin {
    user: &'static str,
    password: &'static str,
    default_user: &'static str,
}

const BROKER: NodeLogin =
    NodeLogin { user: "KAFKA_INTER_BROKER_USER", password: "KAFKA_INTER_BROKER_PASSWORD", default_user: "user" };
const CONTROLLER: NodeLogin =
    NodeLogin { user: "KAFKA_CONTROLLER_USER", password: "KAFKA_CONTROLLER_PASSWORD", default_user: "controller_user" };

const INITIAL_USERS: &str = "sasl.scram.initial.users";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const KEY_SETTINGS: &[&str] =
    &["ssl.key.location", "ssl.key.pem", "ssl.keystore.filename", "ssl.keystore.key", "ssl.keystore.location"];
const TRUST_SETTINGS: &[&str] =
    &["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.certificates", "ssl.truststore.filename"];

/// A user, and the place of its password.
#[derive(Clone)]
struct User {
    name: String,
    password: String,
    origin: Origin,
}

struct Translation<'a, 'b> {
    sources: &'a mut Sources<'b>,
    files: &'a dyn Files,
    /// The image's variables by name, each with the reason why a placeholder is left in it, if one is.
    variables: BTreeMap<String, (RawValue, Option<String>)>,
}

/// Replaces the image's variables in `sources` with the settings that they stand for.
pub(crate) fn translate(sources: &mut Sources<'_>, files: &dyn Files) {
    let of_image = sources.layer.extract_if(.., |_, value| subject(&value.origin.place()).is_some());
    let variables =
        of_image.map(|(name, value)| (value.origin.place(), (value, sources.unresolved.remove(&name)))).collect_map();
    if variables.is_empty() {
        return;
    }
    // The value that is not allowed is reported later.
    let Ok(broker) = BrokerSettings::read(&Layers::of_static(sources.layer.clone())) else { return };
    let with_tls = broker.listeners_with(SecurityProtocol::has_tls);
    let with_sasl = broker.listeners_with(SecurityProtocol::has_sasl);
    let mut translation = Translation { sources, files, variables };
    if translation.is_needed("TLS", &with_tls) {
        translation.client_auth();
        translation.stores(&broker, &with_tls);
    }
    if translation.is_needed("SASL", &with_sasl) {
        translation.users(&broker, &with_sasl);
    }
}

/// `TLS` or `SASL` if this is a variable of the image.
fn subject(variable: &str) -> Option<&'static str> {
    let is_among = |names: &[&str]| names.iter().any(|name| matches!(variable.strip_prefix(name), Some("" | "_FILE")));
    if is_among(OF_TLS) || variable == MOUNTED_FOLDER || listener_of_client_auth(variable).is_some() {
        return Some("TLS");
    }
    is_among(OF_SASL).then_some("SASL")
}

fn listener_of_client_auth(variable: &str) -> Option<&str> {
    variable.strip_prefix("KAFKA_TLS_")?.strip_suffix("_CLIENT_AUTH")
}

impl Translation<'_, '_> {
    /// True if there are variables for TLS or SASL, and `listeners` that have it. Warns of variables without such listeners.
    fn is_needed(&mut self, kind: &str, listeners: &[String]) -> bool {
        let given: Vec<_> = self.variables.iter().filter(|(variable, _)| subject(variable) == Some(kind)).collect();
        for (variable, (value, _)) in given.iter().filter(|_| listeners.is_empty()) {
            let why = format!("no listener has {kind}");
            self.sources.warnings.push(Warning::without_effect(variable, &why, value.origin.clone()));
        }
        !given.is_empty() && !listeners.is_empty()
    }

    /// The value of a variable, or the content of the file that its `…_FILE` names.
    fn take(&mut self, variable: &str) -> Option<RawValue> {
        let file = self.variables.remove(&format!("{variable}_FILE"));
        let is_file = file.is_some();
        let (RawValue { text, origin }, unresolved) = file.or_else(|| self.variables.remove(variable))?;
        let text = match unresolved {
            Some(why) => Err(format!("a placeholder cannot be resolved: {why}")),
            None if is_file => {
                self.files.value(Path::new(&text)).map(|text| text.trim_end_matches(['\r', '\n']).into())
            }
            None if variable.contains("PASSWORD") => Ok(text),
            None => Ok(unquoted(&text).unwrap_or(&text).trim().to_owned()),
        };
        let text = text.map_err(|what| self.reject(&origin, what)).ok()?;
        Some(RawValue { text, origin })
    }

    fn reject(&mut self, origin: &Origin, what: impl Into<String>) {
        self.sources.errors.push(Error::Syntax { origin: origin.clone(), what: what.into() });
    }

    /// Sets a value unless a source has one.
    fn offer(&mut self, name: &str, text: &str, origin: &Origin) {
        let value = RawValue { text: text.to_owned(), origin: origin.clone() };
        if !self.is_set(name) {
            self.sources.layer.insert(name.to_owned(), value);
        }
    }

    fn is_set(&self, name: &str) -> bool {
        self.sources.layer.get(name).is_some_and(|value| !value.text.trim().is_empty())
    }

    fn layers(&self) -> Layers {
        Layers::of_static(self.sources.layer.clone())
    }

    fn client_auth(&mut self) {
        let of_listeners = self.variables.keys().filter_map(|variable| {
            let listener = listener_of_client_auth(variable)?.to_lowercase();
            Some((variable.clone(), format!("{LISTENER_PREFIX}{listener}.ssl.client.auth")))
        });
        let all: Vec<_> = of_listeners.chain([(CLIENT_AUTH.to_owned(), "ssl.client.auth".to_owned())]).collect();
        // A value that is not allowed counts as the strictest, so that it is reported.
        let laxness =
            |value: &RawValue| ["requested", "none"].iter().position(|lax| *lax == value.text.trim()).map(|n| n + 1);
        for (variable, name) in all {
            let Some(value) = self.take(&variable) else { continue };
            match self.sources.layer.get(&name) {
                // A file loses to a variable that demands more, and keeps what it demands itself.
                Some(set) if !matches!(set.origin, Origin::File { .. }) || laxness(set) <= laxness(&value) => {
                    let why = format!("{} takes precedence", set.origin.place());
                    self.sources.overridden.push(Warning::without_effect(&name, &why, value.origin));
                }
                _ => self.sources.set(name, value),
            }
        }
    }

    fn stores(&mut self, broker: &BrokerSettings, listeners: &[String]) {
        let [kind, password, mut trust, mounted] =
            [TYPE, CERTIFICATE_PASSWORD, TRUSTSTORE, MOUNTED_FOLDER].map(|variable| self.take(variable));
        let is_pem = kind.as_ref().is_some_and(|kind| kind.text.eq_ignore_ascii_case("PEM"));
        let layers = self.layers();
        let lacks_key = |listener: &String| {
            let settings = layers.of_listener(listener);
            KEY_SETTINGS.iter().all(|name| settings.get(name).is_none())
        };
        let cause = [&kind, &password, &trust, &mounted].into_iter().flatten().next().map(|value| value.origin.clone());
        if let Some(origin) = cause.filter(|_| listeners.iter().any(lacks_key)) {
            let (files, mounted) = (self.files, mounted.as_ref().map_or("/bitnami/kafka/config", |it| &it.text));
            let find = |name: &str| {
                let (first, second) =
                    (format!("{mounted}/certs/{name}"), format!("/opt/bitnami/kafka/config/certs/{name}"));
                if files.exists(&first) || !files.exists(&second) { first } else { second }
            };
            if is_pem {
                self.offer("ssl.key.location", &find("kafka.keystore.key"), &origin);
                self.offer("ssl.certificate.location", &find("kafka.keystore.pem"), &origin);
            } else {
                self.offer("ssl.keystore.location", &find("kafka.keystore.jks"), &origin);
            }
            // This is the image's default. Whoever relies on its folders relies on that too. SASL_SSL would ignore it.
            if listeners.iter().any(|listener| broker.protocol(listener) == Some(SecurityProtocol::Ssl)) {
                self.offer("ssl.client.auth", "required", &origin);
            }
            let text = find(if is_pem { "kafka.truststore.pem" } else { "kafka.truststore.jks" });
            trust.get_or_insert(RawValue { text, origin });
        }
        if let Some(trust) = trust.filter(|_| !TRUST_SETTINGS.iter().any(|name| self.is_set(name))) {
            self.offer("ssl.truststore.location", &trust.text, &trust.origin);
        }
        // The key's own password is that of its store, unless it is set.
        for store in ["ssl.keystore", "ssl.truststore"] {
            if let Some(password) = password.as_ref().filter(|_| !self.is_set(&format!("{store}.credentials"))) {
                self.offer(&format!("{store}.password"), &password.text, &password.origin);
            }
        }
    }

    fn users(&mut self, broker: &BrokerSettings, listeners: &[String]) {
        let (clients, of_brokers, of_controllers) = (self.clients(), self.login(&BROKER), self.login(&CONTROLLER));
        let Some(first) = clients.iter().chain(&of_brokers).chain(&of_controllers).next() else { return };
        self.offer(MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", &first.origin);
        let mut stored = BTreeMap::new();
        for listener in listeners {
            let prefix = format!("{LISTENER_PREFIX}{}", listener.to_lowercase());
            let is_of_brokers = broker.inter_broker_listener().is_some_and(|own| own.listener == *listener);
            let (own, clients) = match broker.is_controller_listener(listener) {
                true => (of_controllers.as_ref(), &[][..]),
                false => (of_brokers.as_ref().filter(|_| is_of_brokers), &clients[..]),
            };
            let Some(User { origin, .. }) = clients.first().or(own) else { continue };
            let of_quorum = self.sources.layer.get("sasl.mechanism.controller.protocol").cloned();
            if let Some(mechanism) = of_quorum.filter(|_| broker.is_controller_listener(listener)) {
                self.offer(&format!("{prefix}.{MECHANISMS}"), &mechanism.text, origin);
            }
            let settings = self.layers().of_listener(listener);
            for mechanism in settings.list(MECHANISMS).map(str::to_lowercase) {
                let line = match mechanism.as_str() {
                    "plain" => jaas("plain.PlainLoginModule", own, clients.iter().chain(own)),
                    "scram-sha-256" | "scram-sha-512" => {
                        stored.extend(clients.iter().map(|user| ((mechanism.to_uppercase(), &user.name), user)));
                        jaas("scram.ScramLoginModule", own, [].into_iter())
                    }
                    _ => continue,
                };
                let name = format!("{mechanism}.sasl.jaas.config");
                let upper = format!("{}.sasl.jaas.config", mechanism.to_uppercase());
                let others = [name.as_str(), &upper, "java.security.auth.login.config", "sasl.jaas.config"];
                match others.into_iter().find(|other| settings.get(other).is_some()) {
                    Some(other) => {
                        let why = format!("{other} takes precedence on listener {listener}");
                        self.sources.overridden.push(Warning::without_effect(&name, &why, origin.clone()));
                    }
                    None => self.offer(&format!("{prefix}.{name}"), &line, origin),
                }
            }
        }
        let entries: Vec<_> = stored.iter().map(|((mechanism, _), user)| initial_user(mechanism, user)).collect();
        if let Some(User { origin, .. }) = stored.values().next() {
            if self.is_set(INITIAL_USERS) {
                let why = format!("{INITIAL_USERS} names the users of SCRAM");
                self.sources.warnings.push(Warning::without_effect(USERS, &why, origin.clone()));
            }
            self.offer(INITIAL_USERS, &entries.join(","), origin);
        }
    }

    fn clients(&mut self) -> Vec<User> {
        let (names, passwords) = (self.take(USERS), self.take(PASSWORDS));
        let Some(RawValue { origin, .. }) = names.as_ref().or(passwords.as_ref()) else { return Vec::new() };
        let list = |value: &Option<RawValue>| -> Vec<String> {
            let elements = value.iter().flat_map(|value| value.text.split([',', ';', ' ', '\t', '\r', '\n']));
            elements.filter(|element| !element.is_empty()).map(str::to_owned).collect()
        };
        if passwords.is_none() {
            self.sources.warnings.push(Warning::without_effect(
                USERS,
                &format!("{PASSWORDS} is not set"),
                origin.clone(),
            ));
            return Vec::new();
        }
        // Bitnami's default.
        let names = if names.is_none() { vec!["user".to_owned()] } else { list(&names) };
        let passwords = list(&passwords);
        if names.len() != passwords.len() {
            let (users, count) = (names.len(), passwords.len());
            self.reject(origin, format!("each user needs one password: {USERS} has {users}, and {PASSWORDS} {count}"));
        }
        names
            .into_iter()
            .zip(passwords)
            .map(|(name, password)| User { name, password, origin: origin.clone() })
            .collect()
    }

    fn login(&mut self, variables: &NodeLogin) -> Option<User> {
        let (name, password) = (self.take(variables.user), self.take(variables.password));
        let Some(RawValue { text: password, origin }) = password else {
            let why = format!("{} is not set", variables.password);
            self.sources.warnings.push(Warning::without_effect(variables.user, &why, name?.origin));
            return None;
        };
        Some(User { name: name.map_or_else(|| variables.default_user.to_owned(), |name| name.text), password, origin })
    }
}

/// The line in JAAS's syntax with a node's `own` login and the users that are `listed`.
fn jaas<'a>(module: &str, own: Option<&User>, listed: impl Iterator<Item = &'a User>) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
    let login = own.map(|own| format!(" username={} password={}", quoted(&own.name), quoted(&own.password)));
    let users = listed.map(|user| format!(" {}={}", quoted(&format!("user_{}", user.name)), quoted(&user.password)));
    format!("org.apache.kafka.common.security.{module} required{};", login.into_iter().chain(users).collect::<String>())
}

/// An entry of `sasl.scram.initial.users`, which has no escapes: a value with a quote stands without quotes.
fn initial_user(mechanism: &str, user: &User) -> String {
    let value = |text: &str| if text.contains('"') { text.to_owned() } else { format!("\"{text}\"") };
    format!("{mechanism}=[name={},password={}]", value(&user.name), value(&user.password))
}

#[cfg(test)]
mod tests {
    use crate::testing::{errors, examine_with, value, warnings};

    const TLS: &str = "listeners=SSL://:1,MY_APP://:2\nlistener.security.protocol.map=MY_APP:SASL_SSL\n";
    const SASL: &str = "listeners=CLIENT://:1,INTERNAL://:2,CONTROLLER://:3
listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
inter.broker.listener.name=INTERNAL
sasl.mechanism.controller.protocol=PLAIN
";
    const USERS: &[(&str, &str)] = &[
        ("KAFKA_CLIENT_USERS", "ida, max"),
        ("KAFKA_CLIENT_PASSWORDS_FILE", "/passwords"),
        ("KAFKA_INTER_BROKER_PASSWORD", "b"),
        ("KAFKA_CONTROLLER_USER", "boss"),
        ("KAFKA_CONTROLLER_PASSWORD", "c"),
    ];
    const PASSWORDS: &[(&str, &str)] = &[("/passwords", "i];m\"\\\n")];

    #[test]
    fn the_demand_for_certificates_counts() {
        let demand = |file: &str, variables: &[_]| {
            value(&examine_with(&format!("{TLS}{file}"), variables, &[]), "ssl.client.auth").to_owned()
        };
        let required = ("KAFKA_TLS_CLIENT_AUTH", "\"required\"");
        assert_eq!(demand("", &[required]), "required");
        assert_eq!(demand("ssl.client.auth=none", &[required]), "required");
        assert_eq!(demand("ssl.client.auth=required", &[("KAFKA_TLS_CLIENT_AUTH", "none")]), "required");
        assert_eq!(demand("", &[required, ("KAFKA_CFG_SSL_CLIENT_AUTH", "requested")]), "requested");
        let of_listener = examine_with(TLS, &[("KAFKA_TLS_MY_APP_CLIENT_AUTH", "required")], &[]);
        assert_eq!(value(&of_listener, "listener.name.my_app.ssl.client.auth"), "required");
        let refused = errors(&examine_with(TLS, &[("KAFKA_TLS_CLIENT_AUTH", "true")], &[]));
        assert!(refused.starts_with("KAFKA_TLS_CLIENT_AUTH: Invalid value true"), "{refused}");
    }

    #[test]
    fn stores_come_from_the_images_folders_unless_a_setting_names_them() {
        let names = ["ssl.keystore.location", "ssl.key.location", "ssl.truststore.location", "ssl.client.auth"];
        let password = ("KAFKA_CERTIFICATE_PASSWORD", "p");
        let jks = examine_with(TLS, &[password], &[("/opt/bitnami/kafka/config/certs/kafka.keystore.jks", "")]);
        let expected = [
            "/opt/bitnami/kafka/config/certs/kafka.keystore.jks",
            "unset",
            "/bitnami/kafka/config/certs/kafka.truststore.jks",
            "required",
        ];
        assert_eq!((names.map(|name| value(&jks, name)), value(&jks, "ssl.keystore.password")), (expected, "p"));
        let variables =
            [("KAFKA_TLS_TYPE", "PEM"), ("KAFKA_MOUNTED_CONF_DIR", "/m"), ("KAFKA_TLS_TRUSTSTORE_FILE", "/t")];
        let pem = examine_with(TLS, &variables, &[]);
        assert_eq!(names.map(|name| value(&pem, name)), ["unset", "/m/certs/kafka.keystore.key", "/t", "required"]);
        let own = examine_with(&format!("{TLS}ssl.keystore.location=/k"), &[password], &[]);
        assert_eq!(names.map(|name| value(&own, name)), ["/k", "unset", "unset", "unset"]);
    }

    #[test]
    fn each_listener_gets_its_users() {
        let examination = examine_with(SASL, USERS, PASSWORDS);
        assert_eq!((errors(&examination), warnings(&examination)), (String::new(), String::new()));
        let options = |prefix: &str| {
            let line = value(&examination, &format!("listener.name.{prefix}.sasl.jaas.config"));
            line.split_once(" required").map_or(line, |(_, options)| options)
        };
        let clients = r#" "user_ida"="i]" "user_max"="m\"\\""#;
        assert_eq!(options("client.plain"), format!("{clients};"));
        assert_eq!(options("internal.plain"), format!(r#" username="user" password="b"{clients} "user_user"="b";"#));
        assert_eq!(options("internal.scram-sha-512"), r#" username="user" password="b";"#);
        assert_eq!(options("controller.plain"), r#" username="boss" password="c" "user_boss"="c";"#);
        assert_eq!(value(&examination, "listener.name.controller.sasl.enabled.mechanisms"), "PLAIN");
        let stored =
            r#"SCRAM-SHA-256=[name="ida",password="i]"],SCRAM-SHA-256=[name="max",password=m"\],SCRAM-SHA-512="#;
        assert!(value(&examination, "sasl.scram.initial.users").starts_with(stored));
    }

    #[test]
    fn jaas_of_the_settings_wins() {
        let examination = examine_with(&format!("{SASL}java.security.auth.login.config=/j"), USERS, PASSWORDS);
        assert_eq!(value(&examination, "listener.name.client.plain.sasl.jaas.config"), "unset");
    }

    #[test]
    fn users_without_their_passwords_stop_only_a_node_with_sasl() {
        let users = ("KAFKA_CLIENT_USERS", "ida,max");
        for (passwords, why) in [
            (("KAFKA_CLIENT_PASSWORDS", "hunter2"), "KAFKA_CLIENT_USERS has 2, and KAFKA_CLIENT_PASSWORDS 1"),
            (("KAFKA_CLIENT_PASSWORDS", "hunter2,${env:A}"), "a placeholder cannot be resolved"),
            (("KAFKA_CLIENT_PASSWORDS_FILE", "/none"), "KAFKA_CLIENT_PASSWORDS_FILE: /none: "),
        ] {
            let refused = errors(&examine_with(SASL, &[users, passwords], &[]));
            assert!(refused.contains(why) && !refused.contains("hunter2"), "{refused}");
            let plain = examine_with("", &[users, passwords], &[]);
            assert!(errors(&plain).is_empty() && warnings(&plain).ends_with("have no effect: no listener has SASL"));
        }
    }
}
