//! Settings compared with Kafka's: the recorded list of Kafka's settings is current, DescribeConfigs reports them as Kafka does, and the
//! environment variables of the apache/kafka image set them.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use ottla_protocol::messages::{DescribeConfigsRequest, StrBytes};
use testkit::{Broker, KafkaTools, Launcher, OttlaCli, requests};

/// Kafka's settings, with which Ottla's are compared, and the page that gives the reason for each difference.
const FACTS: &str = include_str!("../../../../crates/ottla-settings/testdata/kafka-4.4.0.tsv");
const DIFFERENCES: &str = include_str!("../../../../docs/differences.md");

/// Values of Kafka's `ConfigResource.Type`, of `ConfigDef.Type` as `DescribeConfigsResponse` numbers it, and of `ConfigSource`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const KINDS: [&str; 10] =
    ["unknown", "boolean", "string", "int", "short", "long", "double", "list", "class", "password"];
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;

/// All settings of a resource, by name.
fn describe(broker: &Broker, kind: i8, name: &str) -> BTreeMap<String, DescribeConfigsResourceResult> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
    let mut client = broker.client().expect("the broker listens");
    let response = client.call(4, &request).expect("an answer");
    let configs = response.results.into_iter().flat_map(|result| result.configs);
    configs.map(|config| (config.name.to_string(), config)).collect()
}

/// Name, type and default of each public setting of Kafka's brokers or topics.
fn kafkas(scope: &str) -> Vec<(&'static str, &'static str, Option<&'static str>)> {
    let rows = FACTS.lines().map(|line| line.split('\t').collect::<Vec<&'static str>>());
    let shown = rows.filter(|row| row[0] == scope && row[3] == "shown");
    shown.map(|row| (row[1], row[2], row[6].strip_prefix('='))).collect()
}

/// Asserts that `described` has exactly Kafka's settings and `ours`, with Kafka's types. Defaults must equal Kafka's unless the page of
/// differences lists the setting.
fn compare(described: &BTreeMap<String, DescribeConfigsResourceResult>, scope: &str, ours: &[&str]) {
    let mut names: Vec<&str> = kafkas(scope).iter().map(|(name, ..)| *name).chain(ours.iter().copied()).collect();
    names.sort_unstable();
    assert_eq!(described.keys().map(String::as_str).collect::<Vec<_>>(), names);
    for (name, kind, default) in kafkas(scope) {
        let config = &described[name];
        assert_eq!(KINDS[usize::try_from(config.config_type).expect("a type")], kind, "{name}");
        assert_eq!(config.is_sensitive, kind == "password", "{name}");
        let differs = DIFFERENCES.contains(&format!("| `{name}` | default |"));
        if config.config_source == DEFAULT_CONFIG && !differs {
            assert_eq!(config.value.as_deref(), default, "{name}");
        }
    }
}

#[test]
fn the_recorded_list_of_kafkas_settings_is_current() {
    let tools = KafkaTools::get().expect("Kafka's tools");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wide/settings/KafkaSettings.java");
    let words = tools.run_source(&source).expect("Kafka's settings");
    let changed: Vec<&str> = words.lines().filter(|line| !FACTS.lines().any(|fact| fact == *line)).collect();
    let gone: Vec<&str> = FACTS.lines().filter(|fact| !words.lines().any(|line| line == *fact)).collect();
    assert!(changed.is_empty() && gone.is_empty(), "Kafka has\n{changed:#?}\nand not\n{gone:#?}");
}

#[test]
fn a_broker_and_a_topic_are_described_with_all_of_kafkas_settings() {
    let broker = Broker::start_default().expect("the broker starts");
    let ours = [
        "admin.listeners",
        "audit.log.dir",
        "audit.log.retention.bytes",
        "audit.log.topic",
        "auto.balance.broker.timeout.ms",
        "auto.balance.disk.max.percent",
        "auto.balance.enable",
        "auto.balance.interval.ms",
        "auto.balance.max.moves",
        "auto.balance.moves",
        "auto.balance.status",
        "auto.balance.throttled.rate",
        "auto.balance.tolerance.bytes",
        "backup.buffer.bytes",
        "backup.interval.ms",
        "backup.object.bytes",
        "backup.retention.ms",
        "bucket.access.key.id",
        "bucket.ca.location",
        "bucket.credentials.directory",
        "bucket.endpoint",
        "bucket.instance.credentials",
        "bucket.read.only",
        "bucket.region",
        "bucket.restore",
        "bucket.secret.access.key",
        "bucket.url",
        "cluster.id",
        "console.access",
        "console.hosts",
        "console.listener.name",
        "console.logouts",
        "console.oidc.allowed.domains",
        "console.oidc.allowed.groups",
        "console.oidc.allowed.users",
        "console.oidc.assume.email.verified",
        "console.oidc.client.id",
        "console.oidc.client.secret",
        "console.oidc.groups.claim",
        "console.oidc.issuer.url",
        "console.oidc.linked.users",
        "console.oidc.redirect.url",
        "console.oidc.scopes",
        "console.oidc.ssl.ca.location",
        "console.oidc.user.claim",
        "console.path.prefix",
        "console.read.only",
        "console.rest.proxy.decimal.strings",
        "console.session.ms",
        "deletion.paused",
        "deletion.resumed.at",
        "first.producer.id",
        "java.security.auth.login.config",
        "log.dir.min.free.bytes",
        "log.journal.bytes",
        "log.write.caching",
        "queue.max.open.records",
        "recovered.at",
        "recovered.point",
        "recovered.start.counters",
        "recovered.takeover",
        "redis.flush.enable",
        "redis.multi.cross.stream.enable",
        "registry.access",
        "registry.hosts",
        "registry.listener.name",
        "registry.listeners",
        "restore.awaited",
        "restored.from.backup",
        "sasl.oauthbearer.expected.scope",
        "sasl.oauthbearer.jwks.endpoint.token.location",
        "sasl.scram.initial.users",
        "schema.registry.id.min",
        "ssl.ca.location",
        "ssl.certificate.location",
        "ssl.key.credentials",
        "ssl.key.location",
        "ssl.keystore.credentials",
        "ssl.keystore.filename",
        "ssl.truststore.credentials",
        "ssl.truststore.filename",
        "tiering.cache.bytes",
        "tiering.enable",
    ];
    compare(&describe(&broker, BROKER, "1"), "broker", &ours);
    requests::make_topic(&mut broker.client().expect("the broker listens"), "t", 1, &[]);
    let ours = [
        "backup.enable",
        "confluent.key.schema.validation",
        "confluent.key.subject.name.strategy",
        "confluent.value.schema.validation",
        "confluent.value.subject.name.strategy",
        "queue.delay.max.ms",
        "queue.headers",
        "queue.unique.window.ms",
        "redis.stream",
        "retention.until.finished",
        "schema.json.validation",
        "schema.payload.validation",
        "write.caching",
    ];
    compare(&describe(&broker, TOPIC, "t"), "topic", &ours);
}

#[test]
fn the_environment_of_kafkas_image_configures_a_node() {
    // The variables of Kafka's compose file for one node, without addresses and folders, which the test sets itself.
    let launcher = Launcher::default()
        .variable("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")
        .variable("KAFKA_NODE_ID", "7")
        .variable("KAFKA_PROCESS_ROLES", "broker,controller")
        .variable("KAFKA_CONTROLLER_QUORUM_VOTERS", "7@broker:29093")
        .variable("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
        .variable("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT")
        .variable("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT")
        .variable("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1")
        .variable("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0")
        .variable("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1")
        .variable("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1")
        .variable("KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR", "1")
        .variable("KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR", "1")
        .variable("KAFKA_NUM_PARTITIONS", "3")
        .variable("KAFKA_LOG_RETENTION_MS", "3600000");
    let broker = launcher.setting("num.partitions", 5).start().expect("the broker starts");
    let described = describe(&broker, BROKER, "7");
    let row = |name: &str| (described[name].config_source, described[name].value.as_deref());
    assert_eq!(row("log.retention.ms"), (STATIC_BROKER_CONFIG, Some("3600000")));
    assert_eq!(row("offsets.topic.replication.factor"), (STATIC_BROKER_CONFIG, Some("1")));
    assert_eq!(row("num.partitions"), (STATIC_BROKER_CONFIG, Some("5")), "--override wins");
    broker.wait_for_log("cluster_id=4L6g3nShT-eMCtK--X86sw");
}

#[test]
fn a_mistake_in_the_environment_names_the_variable() {
    let launcher = Launcher::default().variable("KAFKA_LOG_RETENTION_M", "1").variable("KAFKA_NUM_PARTITIONS", "zero");
    let refused = format!("{:#}", launcher.start().expect_err("the broker does not start"));
    assert!(refused.contains("did you mean KAFKA_LOG_RETENTION_MS?"), "{refused}");
    assert!(refused.contains("KAFKA_NUM_PARTITIONS: Invalid value zero"), "{refused}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a test writes the files of the process under test")]
fn a_user_of_bitnamis_variables_logs_in_with_a_password_from_a_config_provider() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().to_str().expect("a path in UTF-8");
    std::fs::write(folder.path().join("ida"), "made\"up\\\n").expect("a file");
    let providers = [
        "config.providers=dir".to_owned(),
        "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider".to_owned(),
        format!("config.providers.dir.param.allowed.paths={path}"),
    ];
    let password = format!("${{dir:{path}:ida}}");
    let launcher = Launcher::default()
        .settings(&providers)
        .variable("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SASL_PLAINTEXT")
        .variable("KAFKA_CLIENT_USERS", "ida")
        .variable("KAFKA_CLIENT_PASSWORDS", &password);
    let broker = launcher.start().expect("the broker starts");
    let list_topics = |mechanism: &str, password: &str| {
        let login = format!("sasl.mechanism=\"{mechanism}\"\nsasl.username=ida\nsasl.password={password}");
        let file = format!("{path}/client.properties");
        let text = format!("{}\nsecurity.protocol='SASL_PLAINTEXT'\n{login}", providers.join("\n"));
        std::fs::write(&file, text).expect("a file");
        OttlaCli::new(broker.bootstrap()).run(&["topic", "list", "--command-config", &file], b"")
    };
    for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
        list_topics(mechanism, &password).expect(mechanism);
    }
    list_topics("PLAIN", "wrong").expect_err("the password is checked");
    assert!(!broker.stderr().contains("made"), "{}", broker.stderr());
}

#[test]
fn a_check_fails_for_a_misspelt_name_with_which_a_node_starts() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("server.properties");
    #[expect(clippy::disallowed_methods, reason = "a test writes the files of the process under test")]
    std::fs::write(&file, "num.partition=3").expect("a file");
    let arguments = ["config", "check", "--json", file.to_str().expect("a path in UTF-8")];
    let checked = OttlaCli::offline().run_to_end(&arguments, b"").expect("it ends");
    assert_eq!(checked.code, Some(1));
    let (starts, hint) = (r#"{"starts":true,"#, "(did you mean num.partitions?)");
    assert!(checked.stdout.starts_with(starts) && checked.stdout.contains(hint), "{}", checked.stdout);
}

#[test]
fn settings_that_lose_records_are_named_in_the_log() {
    let refused = Launcher::default().setting("log.retention.hours", 0).start().expect_err("the broker does not start");
    assert!(format!("{refused:#}").contains("log.retention.hours (0) would delete every record"), "{refused:#}");
    let broker = Launcher::default().setting("log.retention.ms", 999).start().expect("Kafka starts too");
    requests::make_topic(&mut broker.client().expect("the broker listens"), "short", 1, &[("retention.ms", "0")]);
    broker.wait_for_log("log.retention.ms (999) deletes records after that many milliseconds");
    broker.wait_for_log("retention.ms (0) deletes every record");
}
