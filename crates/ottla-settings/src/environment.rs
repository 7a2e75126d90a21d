//! Settings from environment variables, named as in the apache/kafka image.
//!
//! A variable is `KAFKA_` and the setting's name in capitals, with `_` for a dot, `__` for an underscore and `___` for a
//! hyphen: `KAFKA_LOG_RETENTION_MS` is `log.retention.ms`. If neither `KAFKA_LISTENERS` nor another source sets
//! `listeners`, the node listens on every address, at the ports of `KAFKA_ADVERTISED_LISTENERS`. Variables with the same
//! prefix that belong to the image's scripts or to clients are ignored.
//!
//! The names of bitnami's image, `KAFKA_CFG_LOG_RETENTION_MS`, are read too. `bitnami.rs` has its variables for users and TLS.
//!
//! Source: Kafka `KafkaDockerWrapper.getServerConfigsFromEnv`, and `configure` among the image's scripts.

use std::collections::BTreeMap;
use std::ffi::OsString;

use ottla_base::CollectMap as _;

use crate::error::{Error, Origin};
use crate::layers::RawValue;
use crate::spec::Setting;
use crate::table::Table;
use crate::warning::Warning;

const PREFIX: &str = "KAFKA_";

/// The prefix of the same names in bitnami's image.
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// Variables of the image's scripts and of Kafka's own: JVM options, logging, Kafka's directory.
const SCRIPT_VARIABLES: &[&str] = &[
    "KAFKA_DEBUG",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_CMD_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];

/// Variables that client programs commonly read a broker's address from.
const CLIENT_VARIABLES: &[&str] = &["KAFKA_BOOTSTRAP_SERVERS", "KAFKA_BROKER", "KAFKA_BROKERS"];

/// Settings that clients have under the same names, beside those without effect here. Their variables may be meant for a client.
const SHARED_WITH_CLIENTS: &[&str] = &[
    "compression.type",
    "connections.max.idle.ms",
    "fetch.max.bytes",
    "message.max.bytes",
    "request.timeout.ms",
    "ssl.client.auth",
];

/// The reason to leave out such a variable.
pub(crate) const OF_CLIENT: &str = "the value is invalid for a broker, so it is assumed to be meant for a client";

/// Variables that the image's scripts turn into settings, each with the reason why it has no effect in Ottla.
const IMAGE_VARIABLES: &[(&str, &str)] =
    &[("KAFKA_CREATE_TOPICS", "topics are not created at startup, but on their first use or by `ottla topic create`")];

/// The variables of Apache's and of bitnami's image for `cluster.id`.
const CLUSTER_IDS: &[&str] = &["CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// The settings found in the environment.
#[derive(Debug, Default)]
pub(crate) struct Environment {
    /// The names of settings with their values.
    pub(crate) values: Vec<(String, RawValue)>,
    /// The variables that have no effect.
    pub(crate) warnings: Vec<Warning>,
    /// The variables whose name or value cannot be used.
    pub(crate) errors: Vec<Error>,
}

impl Environment {
    pub(crate) fn read(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Environment {
        let mut environment = Environment::default();
        // Sorted by name, so that messages do not depend on the system's order.
        let variables: BTreeMap<OsString, OsString> = variables.collect_map();
        for (variable, value) in variables {
            if let Ok(variable) = variable.into_string() {
                environment.add(&variable, value);
            }
        }
        environment
    }

    fn add(&mut self, variable: &str, value: OsString) {
        let origin = Origin::Environment { variable: variable.into() };
        if let Some((_, why)) = IMAGE_VARIABLES.iter().find(|(name, _)| *name == variable) {
            self.warnings.push(Warning::without_effect(variable, why, origin));
            return;
        }
        // Kafka's scripts pass all of these to the JVM, and KAFKA_OPTS last.
        let is_for_jvm = SCRIPT_VARIABLES.contains(&variable) && variable.ends_with("_OPTS");
        if let Some((name, text)) = value.to_str().filter(|_| is_for_jvm).and_then(jaas_file_setting) {
            return self.values.push((name, RawValue { text, origin }));
        }
        let Some(name) = setting_name(variable) else { return };
        match value.into_string() {
            Err(_) => self.errors.push(Error::Syntax { origin, what: "the value is not UTF-8".to_owned() }),
            Ok(text) => self.values.push((name, RawValue { text, origin })),
        }
    }
}

/// The name and the value of the setting for the JAAS file, if the options of a JVM in `KAFKA_OPTS` name one.
pub fn jaas_file_setting(options: &str) -> Option<(String, String)> {
    const NAME: &str = "java.security.auth.login.config";
    let mut options = options.split_whitespace().rev().map(|option| option.trim_matches(['"', '\'']));
    let path = options.find_map(|option| option.strip_prefix("-D")?.strip_prefix(NAME)?.strip_prefix('='))?;
    Some((NAME.to_owned(), path.trim_start_matches(['=', '"', '\'']).trim_start_matches("file:").to_owned()))
}

/// Lists that may be empty in a file, and that nobody leaves empty on purpose in a variable: without directories a node does not start, and
/// without names the controllers' listeners are for clients.
const FILLED_LISTS: &[&str] = &["controller.listener.names", "log.dir"];

/// The reason to leave out the value `text` of a variable for `setting`; `None` if it is the broker's. An empty variable counts as not set,
/// as in the image, unless the setting takes an empty value. A value that is not allowed for a broker is a mistake, except where the
/// variable may be meant for a client.
pub(crate) fn reason_to_leave_out(table: &Table, setting: &Setting, text: &str) -> Option<&'static str> {
    let is_empty = text.trim().is_empty();
    if table.check(setting, text).is_ok()
        && !(is_empty && (FILLED_LISTS.contains(&setting.name) || setting.is_dynamic_only))
    {
        return None;
    }
    if is_empty {
        return Some("an empty variable counts as not set");
    }
    setting.without_effect.or_else(|| SHARED_WITH_CLIENTS.contains(&setting.name).then_some(OF_CLIENT))
}

/// The value of `listeners` for a node that is configured with `advertised.listeners` only, as Kafka's image has it: their ports, on every
/// address. `None` if they were not configured by the environment.
pub(crate) fn listeners_as_advertised(advertised: &RawValue) -> Option<RawValue> {
    let everywhere = |endpoint: &str| {
        let (listener, address) = endpoint.split_once("://")?;
        let (_host, port) = address.rsplit_once(':')?;
        Some(format!("{listener}://0.0.0.0:{port}"))
    };
    let is_of_environment = matches!(advertised.origin, Origin::Environment { .. });
    let endpoints: Option<Vec<String>> = advertised.text.split(',').map(everywhere).collect();
    // A malformed address gives no listeners here; the check of `advertised.listeners` reports it.
    let endpoints = endpoints.filter(|_| is_of_environment)?;
    Some(RawValue { text: endpoints.join(","), origin: advertised.origin.clone() })
}

/// The name of the setting that a variable configures; `None` if it is no setting's.
fn setting_name(variable: &str) -> Option<String> {
    if CLUSTER_IDS.contains(&variable) {
        return Some("cluster.id".to_owned());
    }
    let rest = variable.strip_prefix(BITNAMI_PREFIX).or_else(|| variable.strip_prefix(PREFIX))?;
    if SCRIPT_VARIABLES.contains(&variable) || CLIENT_VARIABLES.contains(&variable) {
        return None;
    }
    Some(rest.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_"))
}

/// The name of the variable that configures a setting.
pub(crate) fn variable_name(setting: &str) -> String {
    let escaped = setting.replace('_', "__").replace('-', "___").replace('.', "_");
    format!("{PREFIX}{}", escaped.to_uppercase())
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt as _;

    use proptest::prelude::*;

    use super::*;
    use crate::{Configuration, PropertiesFile, load_with_environment};

    fn read(variables: &[(&str, &str)]) -> Environment {
        Environment::read(variables.iter().map(|(name, value)| (name.into(), value.into())))
    }

    #[test]
    fn the_options_of_the_jvm_name_the_jaas_file() {
        let options = "-Xmx1G -Djava.security.auth.login.config=/etc/kafka/jaas.conf -Da=b";
        let layers = crate::load_with_environment(None, [("KAFKA_OPTS".into(), options.into())], &[]).unwrap().layers;
        assert_eq!(layers.of_listener("A").get("java.security.auth.login.config"), Some("/etc/kafka/jaas.conf"));
    }

    #[test]
    fn a_misspelt_demand_for_certificates_stops_a_node_with_tls() {
        let variables = [("KAFKA_SSL_CLIENT_AUTH".into(), "true".into())];
        let refused = crate::load_with_environment(None, variables, &["listeners=SSL://:1".to_owned()]).unwrap_err();
        assert_eq!(refused.to_string(), "KAFKA_SSL_CLIENT_AUTH: the value must be required, requested or none");
    }

    // The expected names are those that KafkaDockerWrapper of Apache Kafka 4.3 derives.
    #[test]
    fn variable_names_are_unescaped_as_in_kafkas_image() {
        let check = |variable, expected| assert_eq!(setting_name(variable).as_deref(), expected, "{variable}");
        check("KAFKA_LOG_RETENTION_MS", Some("log.retention.ms"));
        check("KAFKA_A__B", Some("a_b"));
        check("KAFKA_A___B", Some("a-b"));
        check("KAFKA_A____B", Some("a-.b"));
        check("KAFKA_A_____B", Some("a-_b"));
        check("KAFKA_KAFKA_METRICS_REPORTERS", Some("kafka.metrics.reporters"));
        check(
            "KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG",
            Some("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config"),
        );
        check("KAFKA_CFG_LOG_RETENTION_MS", Some("log.retention.ms"));
        check("CLUSTER_ID", Some("cluster.id"));
        check("KAFKA_HEAP_OPTS", None);
        check("kafka_log_dirs", None);
        check("LOG_DIRS", None);
    }

    #[test]
    fn every_setting_round_trips_through_its_variable_name() {
        for setting in Table::new().broker_settings() {
            assert_eq!(setting_name(&variable_name(setting.name)).as_deref(), Some(setting.name));
        }
    }

    #[test]
    fn listeners_default_to_the_advertised_ports_on_every_address() {
        let listeners = |variables: &[_]| {
            let (_, advertised) = read(variables).values.pop()?;
            listeners_as_advertised(&advertised).map(|value| value.text)
        };
        let advertised = "PLAINTEXT://broker:19092,IPV6://[::1]:9092";
        let expected = "PLAINTEXT://0.0.0.0:19092,IPV6://0.0.0.0:9092";
        assert_eq!(listeners(&[("KAFKA_ADVERTISED_LISTENERS", advertised)]).as_deref(), Some(expected));
        assert_eq!(listeners(&[("KAFKA_ADVERTISED_LISTENERS", "broker")]), None);
        assert_eq!(listeners(&[("KAFKA_ADVERTISED_LISTENERS", "")]), None);
        assert_eq!(listeners(&[]), None);
    }

    fn load(file: &str, variable: &str, value: &str) -> Result<Configuration, String> {
        let file = PropertiesFile { name: "a", content: file.as_bytes() };
        load_with_environment(Some(file), [(variable.into(), value.into())], &[]).map_err(|errors| errors.to_string())
    }

    fn check_left_out(variable: &str, value: &str, why: &str) {
        let warnings = load("", variable, value).unwrap().warnings;
        assert!(warnings.len() == 1 && warnings[0].to_string().contains(why), "{variable}={value}: {warnings:?}");
    }

    #[test]
    fn a_value_that_only_clients_know_is_left_out() {
        check_left_out("KAFKA_COMPRESSION_TYPE", "none", "has no effect: the value is invalid for a broker");
        check_left_out("KAFKA_REQUEST_TIMEOUT_MS", "30s", "meant for a client");
        check_left_out(
            "KAFKA_SOCKET_CONNECTION_SETUP_TIMEOUT_MS",
            "30s",
            "has no effect: nodes probe their connections",
        );
        check_left_out("KAFKA_SSL_CLIENT_AUTH", "true", &format!("KAFKA_SSL_CLIENT_AUTH has no effect: {OF_CLIENT}"));
        let value = |loaded: &Configuration| loaded.layers.by_precedence()[2].1["compression.type"].text.clone();
        let file = "compression.type=gzip";
        assert_eq!(value(&load(file, "KAFKA_COMPRESSION_TYPE", "none").unwrap()), "gzip");
        assert_eq!(value(&load(file, "KAFKA_COMPRESSION_TYPE", "lz4").unwrap()), "lz4");
        assert!(load("compression.type=none", "KAFKA_X", "").is_err());
    }

    #[test]
    fn an_empty_variable_counts_as_not_set_unless_empty_is_a_value() {
        for variable in ["KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "KAFKA_NUM_PARTITIONS", "KAFKA_LOG_DIRS"] {
            check_left_out(variable, "", "has no effect: an empty variable counts as not set");
        }
        assert_eq!(load("", "KAFKA_ADMIN_LISTENERS", "").unwrap().broker.network.admin_listeners, Some(Vec::new()));
        assert!(load("num.partitions=", "KAFKA_X", "").is_err());
    }

    #[test]
    fn an_empty_variable_stops_no_node() {
        let table = Table::new();
        let stops = |name: &&str| load("", &variable_name(name), "").is_err();
        let names = table.broker_settings().map(|setting| setting.name);
        assert_eq!(names.filter(stops).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn an_empty_variable_without_a_setting_asks_for_nothing() {
        for variable in ["KAFKA_ADVERTISED_HOST_NAME", "KAFKA_USERNAME", "KAFKA_ZOOKEEPER_CONNECT"] {
            assert_eq!(load("", variable, "").unwrap().warnings, [], "{variable}");
        }
    }

    #[test]
    fn names_of_bitnamis_image_are_read() {
        let loaded = load("listeners=PLAINTEXT://:1", "KAFKA_CFG_LISTENERS", "PLAINTEXT://:2").unwrap();
        assert_eq!((loaded.broker.network.listeners[0].port, loaded.warnings), (2, Vec::new()));
    }

    #[test]
    fn only_variables_of_settings_must_be_utf8() {
        let garbage = || OsString::from_vec(vec![0xff]);
        let variables = [(garbage(), garbage()), ("PATH".into(), garbage()), ("KAFKA_LOG_DIRS".into(), garbage())];
        let errors: Vec<String> = Environment::read(variables).errors.iter().map(ToString::to_string).collect();
        assert_eq!(errors, ["KAFKA_LOG_DIRS: the value is not UTF-8"]);
    }

    proptest! {
        #[test]
        fn any_environment_loads_or_gives_errors(
            variables in proptest::collection::vec(
                ("KAFKA_[A-Z_]{0,16}|KAFKA_(ADVERTISED_)?LISTENERS|.*", "[A-Z]{0,4}://.{0,8}:[0-9]{0,6}|.*"),
                0..4,
            ),
        ) {
            let variables = variables.into_iter().map(|(name, value)| (name.into(), value.into()));
            if let Err(errors) = load_with_environment(None, variables, &[]) {
                prop_assert!(errors.iter().count() > 0);
            }
        }
    }
}
