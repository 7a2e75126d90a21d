//! Loading of the static configuration from a properties file, the environment and `--override`s.

use std::ffi::OsString;
use std::sync::Arc;

use crate::broker::BrokerSettings;
use crate::error::Errors;
use crate::examination::Examination;
use crate::layers::Layers;
use crate::warning::Warning;

/// A properties file that the caller has read.
#[derive(Clone, Copy, Debug)]
pub struct PropertiesFile<'a> {
    /// The file's name for messages.
    pub name: &'a str,
    /// The file's content, in any encoding that editors write.
    pub content: &'a [u8],
}

/// The checked configuration that a node starts with.
#[derive(Clone, Debug)]
pub struct Configuration {
    /// The layers, from which topics' settings and DescribeConfigs are resolved.
    pub layers: Layers,
    /// The node's own settings.
    pub broker: BrokerSettings,
    /// The configured settings that have no effect, or another one than their operator may expect.
    pub warnings: Vec<Warning>,
}

/// Reads a running node's configuration again, from the files that it was started with.
#[derive(Clone, derive_more::Debug)]
#[debug("ConfigurationReader")]
pub struct ConfigurationReader(pub Arc<dyn Fn() -> Option<Configuration> + Send + Sync>);

/// [`load_with_environment`] without an environment, for tests. Errors: the same.
pub fn load(file: Option<PropertiesFile<'_>>, overrides: &[String]) -> Result<Configuration, Errors> {
    load_with_environment(file, [], overrides)
}

/// Loads the static configuration from the sources of [`Examination::new`]. Errors: all that are found, so that one attempt to start shows
/// every one.
pub fn load_with_environment(
    file: Option<PropertiesFile<'_>>,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    overrides: &[String],
) -> Result<Configuration, Errors> {
    Examination::new(file, variables, overrides).into_configuration()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load_file(text: &str, overrides: &[&str]) -> Result<Configuration, String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let file = PropertiesFile { name: "server.properties", content: text.as_bytes() };
        load(Some(file), &overrides).map_err(|errors| errors.to_string())
    }

    #[test]
    fn an_override_wins_over_the_file_and_the_last_duplicate_counts() {
        let partitions = |text, overrides: &[&str]| load_file(text, overrides).unwrap().broker.topics.num_partitions;
        assert_eq!(partitions("num.partitions=2\nnum.partitions=3", &[]), 3);
        assert_eq!(partitions("num.partitions=2", &["num.partitions=4", "num.partitions=5"]), 5);
        assert_eq!(partitions("num.partitions=zero", &["num.partitions=4"]), 4);
    }

    fn load_variables(text: &str, variables: &[(&str, &str)], overrides: &[&str]) -> Result<Configuration, String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let file = PropertiesFile { name: "server.properties", content: text.as_bytes() };
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        load_with_environment(Some(file), variables, &overrides).map_err(|errors| errors.to_string())
    }

    fn texts(warnings: &[Warning]) -> Vec<String> {
        warnings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn the_environment_wins_over_the_file_and_an_override_over_both() {
        let partitions = |variables: &[_], overrides: &[_]| {
            load_variables("num.partitions=2", variables, overrides).unwrap().broker.topics.num_partitions
        };
        assert_eq!(partitions(&[("KAFKA_NUM_PARTITIONS", "3"), ("NUM_PARTITIONS", "9")], &[]), 3);
        assert_eq!(partitions(&[("KAFKA_NUM_PARTITIONS", "3")], &["num.partitions=4"]), 4);
    }

    #[test]
    fn a_mistake_in_a_variable_names_the_variable() {
        let variables = [("KAFKA_NUM_PARTITIONS", "zero")];
        let expected =
            "KAFKA_NUM_PARTITIONS: Invalid value zero for configuration num.partitions: Not a number of type INT";
        assert_eq!(load_variables("", &variables, &[]).map(|_| ()), Err(expected.to_owned()));
    }

    #[test]
    fn variables_without_effect_warn_and_those_of_kafkas_scripts_are_ignored() {
        let variables = [
            ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
            ("HOME", "/root"),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
            ("KAFKA_LISTENER_NAME_INTERNAL_SSL_CLIENT_AUTH", "required"),
            ("KAFKA_NUM_NETWORK_THREADS", "8"),
            ("KAFKA_PORT_9092_TCP_ADDR", "10.0.0.1"),
        ];
        let loaded = load_variables("", &variables, &[]).unwrap();
        let expected = [
            "KAFKA_LISTENER_NAME_INTERNAL_SSL_CLIENT_AUTH has no effect: no listener has TLS",
            "KAFKA_NUM_NETWORK_THREADS has no effect: threads, buffers and queues are sized automatically",
            "KAFKA_PORT_9092_TCP_ADDR has no effect: Apache Kafka's brokers have no such setting",
        ];
        assert_eq!(texts(&loaded.warnings), expected);
    }

    #[test]
    fn listeners_follow_the_advertised_ones_only_if_not_configured() {
        let listeners = |text, variables: &[_]| {
            let broker = load_variables(text, variables, &[]).unwrap().broker;
            broker.network.listeners.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        };
        let advertised = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://broker:19092");
        assert_eq!(listeners("", &[advertised]), "PLAINTEXT://0.0.0.0:19092");
        assert_eq!(listeners("", &[advertised, ("KAFKA_LISTENERS", "PLAINTEXT://:1")]), "PLAINTEXT://:1");
        assert_eq!(listeners("listeners=PLAINTEXT://localhost:2", &[advertised]), "PLAINTEXT://localhost:2");
    }

    #[test]
    fn a_setting_of_one_listener_is_checked_like_the_general_one() {
        let warnings = load_file("listener.name.internal.max.connections=5", &[]).unwrap().warnings;
        let expected = "server.properties:1: listener.name.internal.max.connections has no effect: the value is one \
            for all listeners";
        assert_eq!(texts(&warnings), [expected]);
        let refused = load_file("listener.name.internal.max.connections=-5", &[]).map(|_| ()).unwrap_err();
        let expected = "server.properties:1: Invalid value -5 for configuration \
            listener.name.internal.max.connections: Value must be at least 0";
        assert_eq!(refused, expected);
    }

    #[test]
    fn all_errors_are_reported_at_once_with_place_and_suggestion() {
        let errors = load_file(
            "# a node\nlog.retention.byte=1\nlog.segment.bytes=5",
            &["num.partitions", "delete.topic.enable=1"],
        );
        let expected = "server.properties:2: Unknown broker config name: log.retention.byte (did you mean log.retention.bytes?)\n\
            server.properties:3: Invalid value 5 for configuration log.segment.bytes: Value must be at least 1048576\n\
            --override: num.partitions is not name=value\n\
            --override: Invalid value 1 for configuration delete.topic.enable: Expected value to be either true or false";
        assert_eq!(errors.map(|_| ()), Err(expected.to_owned()));
        let malformed = load_file("a=\\u12", &[]).map(|_| ()).unwrap_err();
        assert!(
            malformed.starts_with("server.properties:1: \\u is not followed by four hexadecimal digits"),
            "{malformed}"
        );
    }

    #[test]
    fn a_broker_default_that_topics_do_not_accept_is_refused() {
        let refused = |text| load_file(text, &[]).map(|_| ()).unwrap_err();
        let expected = "server.properties:1: Invalid value 0 for configuration log.roll.ms: Value must be at least 1";
        assert_eq!(refused("log.roll.ms=0"), expected);
        assert!(refused("log.flush.interval.ms=-1").contains("log.flush.interval.ms: Value must be at least 0"));
    }

    #[test]
    fn a_setting_without_effect_warns_with_its_reason() {
        let warnings = load_file("log.cleaner.io.buffer.load.factor=0.5", &[]).unwrap().warnings;
        let expected =
            "server.properties:1: log.cleaner.io.buffer.load.factor has no effect: the load factor is fixed at 0.8";
        assert_eq!(texts(&warnings), [expected]);
    }

    #[test]
    fn a_byte_order_mark_is_ignored() {
        assert_eq!(load_file("\u{feff}num.partitions=3", &[]).unwrap().warnings, []);
    }
}
