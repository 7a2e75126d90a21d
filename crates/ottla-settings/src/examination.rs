//! [`Examination`]: everything that there is to say about a configuration, whether or not a node can start with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use crate::bitnami;
use crate::broker::BrokerSettings;
use crate::environment::Environment;
use crate::error::{Error, Errors, Origin};
use crate::files::{Files, FilesInMemory};
use crate::layers::{Layer, Layers, RawValue, View, invalid};
use crate::load::{Configuration, PropertiesFile};
use crate::protection::{asks_for_security, is_critical};
use crate::providers::Variables;
use crate::quotes::LOG_DIRECTORIES;
use crate::rules::{self, Values};
use crate::sources::FOLDER_IN_USE;
use crate::sources::Sources;
use crate::spec::{Scope, Setting};
use crate::table::Table;
use crate::table::reasons::NO_SUCH_SETTING;
use crate::table::retired::retired;
use crate::typed::Endpoint;
use crate::value::Value;
use crate::warning::Warning;

/// The result of reading a configuration, whether or not a node can start with it.
#[derive(Clone, Debug)]
pub struct Examination {
    /// The configured settings that have no effect, or another one than their operator may expect.
    pub warnings: Vec<Warning>,
    /// The warnings that fail `config check`: misspelt names in the file, and restrictions that are not served.
    pub mistakes: Vec<Warning>,
    /// The configured settings that have no effect, and have their default. Nobody misses anything, so no start warns.
    pub without_loss: Vec<Warning>,
    /// The configured values that have no effect because a stronger source has another. This is what layers are for, so no start warns.
    pub overridden: Vec<Warning>,
    /// The reasons why a node does not start: unknown names with the nearest known one, values that are not allowed, values that contradict
    /// each other, and values that ask for what is not served yet.
    pub errors: Vec<Error>,
    /// The values without errors.
    pub(crate) layers: Layers,
    /// The names whose values have a placeholder that is not filled in, each with the reason.
    pub(crate) unresolved: BTreeMap<String, String>,
    /// `node.id` or `broker.id` if it has the value that was configured for the other.
    copied_id: Option<&'static str>,
    broker: Option<BrokerSettings>,
}

impl Examination {
    /// [`Examination::with_files`] on a machine without files.
    pub fn new(
        file: Option<PropertiesFile<'_>>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        overrides: &[String],
    ) -> Examination {
        Examination::with_files(file, variables, overrides, &FilesInMemory(&[]))
    }

    /// Reads the sources, weakest first: `file`; `variables`, the process's environment, of which those that begin with `KAFKA_` are
    /// settings, as in the apache/kafka image; `overrides`, each `name=value`. If a source has several values for one name, the last one
    /// counts. Config providers take their values from `variables` and `files`.
    ///
    /// An unknown name is only a warning in a file and in the environment, unless security or retention is at stake: Kafka ignores it,
    /// plug-ins read settings of their own, and clients use variables that begin with `KAFKA_` too.
    pub fn with_files(
        file: Option<PropertiesFile<'_>>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        overrides: &[String],
        files: &dyn Files,
    ) -> Examination {
        Examination::with_listener(file, variables, overrides, None, files)
    }

    /// [`Examination::with_files`] with `listener` added to `listeners`, in place of one with its name.
    pub fn with_listener(
        file: Option<PropertiesFile<'_>>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        overrides: &[String],
        listener: Option<&Endpoint>,
        files: &dyn Files,
    ) -> Examination {
        let (table, variables) = (Table::new(), Variables::from_iter(variables));
        let mut sources = Sources::new(&table);
        if let Some(file) = file {
            sources.add_file(file);
        }
        sources.add_environment(Environment::read(variables.clone()));
        overrides.iter().for_each(|text| sources.add_override(text));
        sources.merge(&variables, files);
        if let Some(listener) = listener {
            sources.add_listener(listener);
        }
        bitnami::translate(&mut sources, files);
        let Sources { layer: mut statics, unresolved, overridden, replaced, warnings, errors, .. } = sources;
        let mut examination = Examination {
            warnings,
            mistakes: Vec::new(),
            without_loss: Vec::new(),
            overridden,
            errors,
            layers: Layers::default(),
            unresolved,
            copied_id: None,
            broker: None,
        };
        let refused = examination.check_each(&table, &statics);
        examination.check_mirror_sources(&table, &statics);
        let mut configured = statics.clone();
        copy_node_id(&mut configured);
        statics.retain(|name, _| !refused.contains(name));
        examination.overridden.extend(shadowed(&table, &statics));
        examination.copied_id = copy_node_id(&mut statics);
        examination.layers = Layers { replaced, ..Layers::of_static(statics) };
        examination.resolve(&Layers::of_static(configured));
        examination.warnings.sort_by_key(|warning| warning.origin.order());
        examination.mistakes.sort_by_key(|warning| warning.origin.order());
        examination.overridden.sort_by_key(|warning| warning.origin.order());
        examination.errors.sort_by_key(|error| error.origin().map_or((u8::MAX, 0), Origin::order));
        examination
    }

    /// The warnings and the settings without loss, by place.
    pub fn all_warnings(&self) -> Vec<Warning> {
        let mut all = [self.warnings.as_slice(), &self.without_loss].concat();
        all.sort_by_key(|warning| (warning.origin.order(), warning.name.clone()));
        all
    }

    /// The checked configuration. Errors: those of the examination.
    pub fn into_configuration(self) -> Result<Configuration, Errors> {
        let warnings = self.all_warnings();
        match self.broker {
            Some(broker) if self.errors.is_empty() => Ok(Configuration { layers: self.layers, broker, warnings }),
            _ => Err(Errors(self.errors)),
        }
    }

    /// The configured values that are in force and not the default, by name.
    pub fn changes(&self) -> Vec<Change> {
        let [.., (_, statics)] = self.layers.by_precedence();
        let is_in_force = |name: &str, origin: &Origin| {
            !self.overridden.iter().any(|overridden| overridden.name == name && overridden.origin == *origin)
        };
        let change = |(name, RawValue { text, origin }): (&String, &RawValue)| {
            let setting = self.layers.table.broker(name).filter(|setting| setting.without_effect.is_none())?;
            let (value, default) = (setting.parse(text).ok()?, default_in_force(&self.layers.table, setting));
            let is_change = self.copied_id != Some(setting.name) && is_in_force(name, origin) && value != default;
            is_change.then(|| Change {
                name: setting.name,
                value: value.text().filter(|_| !setting.is_sensitive()),
                default: default.text(),
                origin: origin.clone(),
            })
        };
        statics.iter().filter_map(change).collect()
    }

    /// Checks each value by itself. Returns the names whose values are refused.
    fn check_each(&mut self, table: &Table, statics: &Layer) -> BTreeSet<String> {
        let mut refused = BTreeSet::new();
        for (name, value) in statics {
            // The check of protection knows whether a secret is in use.
            let is_plain = |setting: &Setting| setting.without_effect.is_none() && !setting.is_sensitive();
            if let Some(why) =
                self.unresolved.get(name).filter(|_| table.broker_or_prefixed(name).is_some_and(is_plain))
            {
                let statement = format!("has an unresolved placeholder: {why}");
                let origin = value.origin.clone();
                // A new directory with that name would hide the real one.
                if LOG_DIRECTORIES.contains(&name.as_str()) && why != FOLDER_IN_USE {
                    self.errors.push(Error::Syntax { origin, what: format!("{name} {statement}") });
                } else {
                    self.warnings.push(Warning { name: name.clone(), statement, origin });
                }
            }
            let is_default = |setting: &Setting| setting.parse(&value.text) == Ok(setting.default_value());
            match check(table, name, value) {
                Verdict::Accepted(warning) if table.broker(name).is_some_and(is_default) => {
                    self.without_loss.extend(warning)
                }
                Verdict::Accepted(warning) => self.warnings.extend(warning),
                Verdict::Misspelt(warning) => {
                    self.warnings.push(warning.clone());
                    self.mistakes.push(warning);
                }
                Verdict::Refused(error) => {
                    self.errors.push(error);
                    refused.insert(name.clone());
                }
            }
        }
        refused
    }

    /// Checks the values together. `configured` also has those that are not allowed: what contradicts them is left out, since it may be
    /// gone with the right value. A setting that keeps the node from starting has no warning as well.
    fn resolve(&mut self, configured: &Layers) {
        match BrokerSettings::read(&self.layers) {
            Ok(mut broker) => {
                let values = Values::of_broker(&self.layers);
                self.warnings.extend(broker.become_own_controller(values));
                self.warnings.extend(broker.leave_out_controller_listeners(values));
                let mut conflicts = broker.listener_conflicts(Values::of_broker(configured));
                conflicts.extend(rules::broker_conflicts(&broker, configured));
                self.warnings.extend(rules::broker_consequences(&self.layers));
                self.warnings.extend(broker.unusable_cluster_id(values));
                self.warnings.extend(broker.unknown_inter_broker_listener(values));
                self.warnings.extend(broker.unasked_bootstrap_server(values));
                self.warnings.extend(broker.reach_warnings(values));
                self.warnings.extend(broker.yield_default_admin_port(values));
                self.check_protection(&broker);
                self.warnings.retain(|warning| conflicts.iter().all(|conflict| conflict.name != warning.name));
                self.errors.extend(conflicts.into_iter().map(|conflict| Error::Conflict(conflict.message)));
                self.broker = Some(broker);
            }
            Err(error) => self.errors.push(error),
        }
    }
}

/// A configured value that is in force and is not the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The setting's name.
    pub name: &'static str,
    /// The value; `None` if it is a secret.
    pub value: Option<String>,
    /// The default; `None` if there is none.
    pub default: Option<String>,
    /// The place where the value was configured.
    pub origin: Origin,
}

/// The outcome of the check of one value by itself.
enum Verdict {
    /// The value does not prevent a start.
    Accepted(Option<Warning>),
    /// The same, but the value was meant to have an effect.
    Misspelt(Warning),
    Refused(Error),
}

/// Checks the value configured for `name`.
fn check(table: &Table, name: &str, value: &RawValue) -> Verdict {
    let RawValue { text, origin } = value;
    let without_effect = |why: &str| Some(Warning::without_effect(name, why, origin.clone()));
    let refused = |setting, allowed| Verdict::Refused(invalid(name, setting, text, allowed, origin.clone()));
    if let Some(setting) = table.broker(name) {
        return match table.check(setting, text) {
            Ok(()) => Verdict::Accepted(setting.without_effect.and_then(without_effect)),
            Err(allowed) => refused(setting, allowed),
        };
    }
    if let Some(prefixed) = table.prefixed_name(name) {
        return match prefixed.setting.map(|setting| (setting, setting.parse(text))) {
            Some((setting, Err(allowed))) => refused(setting, allowed),
            _ => Verdict::Accepted(prefixed.why.and_then(without_effect)),
        };
    }
    if let Some(why) = retired(name) {
        return Verdict::Accepted(without_effect(why));
    }
    let is_at_stake = || table.meant_by(name, origin).and_then(|meant| table.broker(meant)).is_some_and(is_critical);
    let misspelt = |meant: &str| {
        let why = format!("no setting has this name (did you mean {}?)", origin.name_of(meant));
        Warning::without_effect(name, &why, origin.clone())
    };
    match (origin, table.intended(name, origin)) {
        (Origin::Environment { .. } | Origin::File { .. }, None) => Verdict::Accepted(without_effect(NO_SUCH_SETTING)),
        (Origin::Environment { .. }, Some((meant, _))) => Verdict::Accepted(Some(misspelt(&meant))),
        // Under a listener's prefix. The check of protection rejects a demand for security, and knows its right name.
        (Origin::File { .. }, Some((meant, setting)))
            if !is_at_stake() && is_critical(setting) && !asks_for_security(setting.name, text) =>
        {
            let hint = Some(format!("did you mean {meant}?"));
            Verdict::Refused(Error::UnknownName {
                name: name.to_owned(),
                scope: "broker",
                hint,
                origin: origin.clone(),
            })
        }
        (Origin::File { .. }, Some((meant, _))) if !is_at_stake() => Verdict::Misspelt(misspelt(&meant)),
        _ => Verdict::Refused(table.unknown_broker_setting(name, origin)),
    }
}

/// The values that have no effect because a synonym is stronger: `log.retention.hours` beside `log.retention.ms`.
fn shadowed(table: &Table, statics: &Layer) -> Vec<Warning> {
    let mut shadowed = Vec::new();
    for setting in table.topic_settings().chain(table.broker_settings()) {
        let itself = (setting.scope == Scope::Broker).then_some(setting.name);
        let names = itself.into_iter().chain(setting.synonyms.iter().map(|synonym| synonym.name));
        let mut configured = names.filter_map(|name| statics.get(name).map(|value| (name, value)));
        if let Some((winner, _)) = configured.next() {
            let why = format!("{winner} takes precedence");
            shadowed.extend(configured.map(|(name, value)| Warning::without_effect(name, &why, value.origin.clone())));
        }
    }
    shadowed
}

/// Copies a value of `node.id` or `broker.id` to the other name if that is not set (Kafka `KafkaConfig.populateSynonyms`). Returns that
/// name. With ZooKeeper, `broker.id=-1` asked for any free id; here it leaves the node its default.
fn copy_node_id(statics: &mut Layer) -> Option<&'static str> {
    if statics.get("broker.id").is_some_and(|id| id.text.trim() == "-1") {
        statics.remove("broker.id");
    }
    let (from, to) = match (statics.get("node.id"), statics.get("broker.id")) {
        (Some(node), None) => (node.clone(), "broker.id"),
        (None, Some(broker)) => (broker.clone(), "node.id"),
        _ => return None,
    };
    statics.insert(to.to_owned(), from);
    Some(to)
}

/// The value that is in force without `setting`. Another setting may give it: without `log.retention.ms` that is `log.retention.hours`, and
/// without `broker.id` it is `node.id`.
fn default_in_force(table: &Table, setting: &'static Setting) -> Value {
    let setting = table.broker("node.id").filter(|_| setting.name == "broker.id").unwrap_or(setting);
    let (layers, no_configs) = (Layers::default(), BTreeMap::new());
    let value = match table.default_of(setting.name) {
        Some((topic, factor)) => match View::of_topic(&layers, &no_configs).value(topic) {
            Ok(Value::Whole(number)) if number > 0 => Ok(Value::Whole(number / factor)),
            value => value,
        },
        None => View::of_broker(&layers).value(setting),
    };
    value.expect("defaults are allowed")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn examine(text: &str, variables: &[(&str, &str)], overrides: &[&str]) -> Examination {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let file = PropertiesFile { name: "server.properties", content: text.as_bytes() };
        Examination::new(Some(file), variables.iter().map(|(name, value)| (name.into(), value.into())), &overrides)
    }

    fn texts<T: ToString>(messages: &[T]) -> Vec<String> {
        messages.iter().map(ToString::to_string).collect()
    }

    fn warnings(text: &str, variables: &[(&str, &str)]) -> Vec<String> {
        let examination = examine(text, variables, &[]);
        assert_eq!(texts(&examination.errors), [""; 0], "{text} {variables:?}");
        texts(&examination.warnings)
    }

    #[test]
    fn contradictions_are_reported_beside_refused_values() {
        let file =
            "num.partitions=zero\nlisteners=PLAINTEXT://:1\nadvertised.listeners=OTHER://a:1\nlog.retention.byte=1";
        let expected = [
            "server.properties:1: Invalid value zero for configuration num.partitions: Not a number of type INT",
            "server.properties:4: Unknown broker config name: log.retention.byte (did you mean log.retention.bytes?)",
            "server.properties:3: advertised.listeners: OTHER is not one of listeners",
        ];
        assert_eq!(texts(&examine(file, &[], &[]).errors), expected);
        let refused = examine("listeners=OTHER\nadvertised.listeners=OTHER://a:1", &[], &[]).errors;
        assert!(refused.len() == 1 && refused[0].to_string().contains("OTHER is not an address"), "{refused:?}");
    }

    #[test]
    fn one_broken_id_is_one_error() {
        assert_eq!(examine("node.id=one", &[], &[]).errors.len(), 1);
    }

    #[test]
    fn a_broker_id_that_zookeeper_would_choose_is_the_default() {
        let id = |file| examine(file, &[], &[]).into_configuration().unwrap().broker.node.node_id;
        assert_eq!((id("broker.id=-1"), id("broker.id=-1\nnode.id=3")), (1, 3));
    }

    #[test]
    fn changes_name_the_place_of_the_value_in_force() {
        let file =
            "num.partitions=2\nlog.retention.hours=24\nlog.segment.bytes=1073741824\nnum.network.threads=9\nnode.id=1";
        let variables = [("KAFKA_LOG_RETENTION_MS", "1000"), ("KAFKA_NODE_ID", "4")];
        let examination = examine(file, &variables, &["num.partitions=3"]);
        let change = |change: Change| {
            let text = |text: Option<String>| text.unwrap_or_else(|| "none".to_owned());
            format!("{}={} not {} by {}", change.name, text(change.value), text(change.default), change.origin.place())
        };
        let changes: Vec<String> = examination.changes().into_iter().map(change).collect();
        let expected = [
            "log.retention.ms=1000 not 604800000 by KAFKA_LOG_RETENTION_MS",
            "node.id=4 not 1 by KAFKA_NODE_ID",
            "num.partitions=3 not 1 by --override",
        ];
        assert_eq!(changes, expected);
        let expected = [
            "server.properties:1: num.partitions has no effect: --override takes precedence",
            "server.properties:2: log.retention.hours has no effect: log.retention.ms takes precedence",
            "server.properties:5: node.id has no effect: KAFKA_NODE_ID takes precedence",
        ];
        assert_eq!(texts(&examination.overridden), expected);
    }

    #[test]
    fn an_older_name_with_the_same_default_is_no_change() {
        assert_eq!(examine("broker.id=1\nlog.retention.ms=604800000", &[], &[]).changes(), []);
        let changes = examine("broker.id=2", &[], &[]).changes();
        assert!(changes.len() == 1 && changes[0].name == "broker.id", "{changes:?}");
    }

    #[test]
    fn a_secret_is_shown_nowhere() {
        let variables = [
            ("KAFKA_DELEGATION_TOKEN_SECRET_KEY", "hunter2"),
            ("KAFKA_SASL_PASSWORD", "hunter2"),
            ("KAFKA_SSL_KEY_PASSWOR", "hunter2"),
            ("KAFKA_ZOOKEEPER_SSL_KEYSTORE_PASSWORD", "hunter2"),
        ];
        let examination = examine("rsm.config.secret=hunter2", &variables, &["ssl.key.password hunter2"]);
        assert!(
            !format!("{:?}{:?}{:?}", examination.errors, examination.warnings, examination.changes())
                .contains("hunter2")
        );
    }

    #[test]
    fn retired_settings_are_named_once_and_stop_no_start() {
        for (name, _) in crate::table::retired::all() {
            let name = name.replace('*', "connect");
            let expected = format!("server.properties:1: {name} has no effect: ");
            let told = warnings(&format!("{name}=anything"), &[]);
            assert!(told.len() == 1 && told[0].starts_with(&expected), "{told:?}");
        }
        let zookeeper = "KAFKA_ZOOKEEPER_CONNECT has no effect: Kafka 4.0 removed ZooKeeper, and the node keeps the cluster's metadata \
            itself";
        assert_eq!(warnings("", &[("KAFKA_ZOOKEEPER_CONNECT", "zk:2181")]), [zookeeper]);
    }

    #[test]
    fn variables_of_clients_share_one_warning_and_misspelt_settings_have_their_own() {
        let variables = [
            ("KAFKA_BROKER_LIST", "kafka:9092"),
            ("KAFKA_COMPRESSION", "lz4"),
            ("KAFKA_LISTENER", "PLAINTEXT://:1"),
            ("KAFKA_SECURITY_PROTOCOL", "PLAINTEXT"),
        ];
        let expected = [
            "KAFKA_LISTENER has no effect: no setting has this name (did you mean KAFKA_LISTENERS?)",
            "KAFKA_BROKER_LIST, KAFKA_COMPRESSION, KAFKA_SECURITY_PROTOCOL have no effect: Apache Kafka's brokers have no such setting",
        ];
        let mut lines = Warning::lines(&examine("", &variables, &[]).warnings);
        lines.sort_by_key(String::len);
        assert_eq!(lines, expected);
    }

    /// Settings of plug-ins, and those of clients that people add to a broker's file, do not stop Kafka either.
    #[test]
    fn unknown_names_in_a_file_stop_a_start_only_if_they_resemble_a_setting_of_security_or_retention() {
        let file = "num.partitions=1\nldap.search.mode=GROUPS\nmax.request.size=1048576\nsecurity.protocol=PLAINTEXT";
        let expected = "server.properties:2,3,4: ldap.search.mode, max.request.size, security.protocol have no effect: Apache Kafka's \
            brokers have no such setting";
        assert_eq!(Warning::lines(&examine(file, &[], &[]).warnings), [expected]);
        for refused in ["log.retention.size=1", "cleanup.policy=compact", "super.user=User:a", "ssl.clientauth=none"] {
            assert_eq!(examine(refused, &[], &[]).errors.len(), 1, "{refused}");
        }
        for misspelt in ["auto.create.topics=false", "replication.factor=1", "listener.name.a.max.conections=1"] {
            let examination = examine(&format!("node.id=1\n{misspelt}"), &[], &[]);
            assert_eq!((examination.errors.len(), examination.mistakes.len()), (0, 1), "{misspelt}");
            assert!(examination.warnings[0].statement.contains("did you mean"), "{misspelt}");
        }
        assert_eq!(examine("", &[], &["max.request.size=1"]).errors.len(), 1);
    }

    #[test]
    fn a_file_for_another_program_is_refused() {
        let examination = examine("# a client\nbootstrap.servers=localhost:9092\ngroup.id=a", &[], &[]);
        let expected = "server.properties:2: this file is not for a broker: no name in it is a broker's setting";
        assert_eq!((texts(&examination.errors), examination.warnings), (vec![expected.to_owned()], Vec::new()));
        assert!(warnings("log.segment.byte=1", &[])[0].ends_with("(did you mean log.segment.bytes?)"));
    }

    #[test]
    fn a_file_whose_settings_are_all_overridden_is_still_for_a_broker() {
        let file = "num.partitions=2\nmax.request.size=1048576";
        assert_eq!(texts(&examine(file, &[("KAFKA_NUM_PARTITIONS", "3")], &[]).errors), [""; 0]);
        assert_eq!(texts(&examine(file, &[], &["num.partitions=3"]).errors), [""; 0]);
    }

    #[test]
    fn a_setting_that_stops_the_start_has_no_warning_too() {
        for refused in [
            "authorizer.class.name=x",
            "controller.quorum.voters=1@a:1;2@b:1",
            "max.connections.per.ip=0",
            "log.retention.ms=0",
            "advertised.listeners=PLAINTEXT://0.0.0.0:19092",
        ] {
            let examination = examine(refused, &[], &[]);
            assert_eq!((examination.errors.len(), examination.warnings), (1, Vec::new()), "{refused}");
        }
    }

    #[test]
    fn a_line_that_a_later_one_overrides_warns_unless_both_are_alike() {
        let file = "listeners=PLAINTEXT://:9092\nnum.partitions=1\nlisteners=PLAINTEXT://:9095\nnum.partitions=1";
        let expected = "server.properties:1: listeners has no effect: server.properties:3 takes precedence";
        assert_eq!(warnings(file, &[]), [expected]);
        assert_eq!(warnings("num.partitions=1", &[("KAFKA_NUM_PARTITIONS", "2")]), [""; 0]);
    }

    #[test]
    fn a_setting_without_effect_at_its_default_is_no_warning() {
        let examination = examine("queued.max.requests=500\nnum.network.threads=4", &[], &[]);
        assert_eq!((examination.warnings.len(), examination.all_warnings().len()), (1, 2));
    }

    #[test]
    fn a_setting_of_sasl_that_no_listener_uses_warns() {
        let expected = "server.properties:1: sasl.enabled.mechanisms has no effect: no listener has SASL";
        assert_eq!(warnings("sasl.enabled.mechanisms=PLAIN\nsasl.scram.initial.users=x", &[]), [expected]);
        let file = "listener.name.a.plain.sasl.jaas.config=x\nlisteners=SASL_PLAINTEXT://localhost:1";
        let expected = "listener.name.a.plain.sasl.jaas.config has no effect: no listener of this name has SASL";
        assert!(warnings(file, &[]).iter().any(|warning| warning.ends_with(expected)));
    }

    #[test]
    fn a_comment_behind_a_value_is_part_of_it_and_warns() {
        let expected = "server.properties:1: log.dirs has a # in the value: a comment needs a line of its own";
        assert_eq!(warnings("log.dirs=/data  # disk\nssl.key.password=a #b", &[])[0], expected);
    }

    #[test]
    fn quotes_around_a_value_are_left_out() {
        let file = "num.partitions='3'\nssl.key.password=\"3\"\nlog.dirs=\"/a\",\"/b\"";
        let examination = examine(file, &[("KAFKA_ADVERTISED_LISTENERS", "\"PLAINTEXT://kafka:9093\"")], &[]);
        let value = |name| {
            let change = examination.changes().into_iter().find(|change| change.name == name);
            change.and_then(|change| change.value).unwrap_or_default()
        };
        assert_eq!((value("num.partitions"), value("log.dirs")), ("3".to_owned(), "\"/a\",\"/b\"".to_owned()));
        assert_eq!(value("listeners"), "PLAINTEXT://0.0.0.0:9093");
        let expected = [
            "server.properties:1: num.partitions has quotes around the value, which are ignored",
            "server.properties:2: ssl.key.password has no effect: no listener has TLS",
            "server.properties:3: log.dirs (\"/a\",\"/b\") is used literally, with its quotes, ~, $, \\ or colon: write the full path",
            "KAFKA_ADVERTISED_LISTENERS has quotes around the value, which are ignored",
        ];
        assert_eq!(texts(&examination.warnings), expected);
    }

    /// Without them another folder would be opened, which is empty.
    #[test]
    fn quotes_around_a_log_directory_are_kept() {
        for name in ["log.dir", "log.dirs", "metadata.log.dir"] {
            let examination = examine(&format!("{name}=\"/data\""), &[], &[]);
            assert_eq!(examination.changes()[0].value.as_deref(), Some("\"/data\""), "{name}");
        }
    }

    #[test]
    fn another_encoding_is_harmless_in_a_comment_and_an_error_in_a_value() {
        let errors = |content: &[u8]| Examination::new(Some(PropertiesFile { name: "a", content }), [], &[]).errors;

        assert!(errors(b"# gr\xfcn\nnum.partitions=2").is_empty());
        assert_eq!(
            texts(&errors(b"# gr\xfcn\nlog.dirs=/srv/\\\n  gr\xfcn\nnum.partitions=2")),
            ["a:2: a value has bytes that are not UTF-8: save the file as UTF-8"]
        );
    }

    #[test]
    fn a_file_that_is_no_text_is_refused_with_one_error() {
        let file = PropertiesFile {
            name: "ottla",
            content: b"\x7fELF\x02\x01\x01\0\n and so on, much of it, line\n after line",
        };
        assert_eq!(texts(&Examination::new(Some(file), [], &[]).errors), ["ottla:1: not a text file in UTF-8"]);
    }
}
