//! A node starts with the configuration that Apache Kafka ships: the settings of its files for KRaft, and the environment
//! that its compose files give the apache/kafka image. Our own file has the same settings, and each one in it has an effect.

use std::collections::BTreeSet;

use ottla_settings::{BrokerSettings, Configuration, PropertiesFile, Warning, load_with_environment, parse_properties};

const OUR_FILE: &str = include_str!("../../../../config/server.properties");

/// The settings that all of Kafka's files for KRaft have in common.
const COMMON: &str = "num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
num.partitions=1
num.recovery.threads.per.data.dir=2
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

const PROTOCOLS: &str = "listener.security.protocol.map=\
    CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n";

/// config/server.properties: one node that is both broker and controller.
const SERVER: &str = "process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
log.dirs=/tmp/kraft-combined-logs
";

/// config/broker.properties.
const BROKER: &str = "process.roles=broker
node.id=2
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092
controller.listener.names=CONTROLLER
log.dirs=/tmp/kraft-broker-logs
";

/// config/controller.properties.
const CONTROLLER: &str = "process.roles=controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
log.dirs=/tmp/kraft-controller-logs
";

/// Further settings in the files of nodes with one role, among them those of a distributor.
const SPLIT: &str = "group.initial.rebalance.delay.ms=0
confluent.license.topic.replication.factor=1
confluent.metadata.topic.replication.factor=1
confluent.security.event.logger.exporter.kafka.topic.replicas=1
confluent.balancer.enable=true
confluent.balancer.topic.replication.factor=1
";

/// The properties file in the image.
const IMAGE: &str = "process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092
controller.listener.names=CONTROLLER
log.dirs=/tmp/kraft-combined-logs
";

/// The variables that all compose files set.
const COMPOSE: &[(&str, &str)] = &[
    ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
    ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
    ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
    ("KAFKA_LOG_DIRS", "/tmp/kraft-combined-logs"),
    ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
    ("KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR", "1"),
    ("KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1"),
];

const HOST_AND_CONTROLLER: (&str, &str) =
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT");

const ONE_NODE: &[(&str, &str)] = &[
    ("KAFKA_NODE_ID", "1"),
    ("KAFKA_PROCESS_ROLES", "broker,controller"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@broker:29093"),
    HOST_AND_CONTROLLER,
    ("KAFKA_LISTENERS", "CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092"),
    ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
];

const COMBINED_OF_THREE: &[(&str, &str)] = &[
    ("KAFKA_NODE_ID", "1"),
    ("KAFKA_PROCESS_ROLES", "broker,controller"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093"),
    HOST_AND_CONTROLLER,
    ("KAFKA_LISTENERS", "PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092"),
    ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
];

const BROKER_OF_SIX: &[(&str, &str)] = &[
    ("KAFKA_NODE_ID", "4"),
    ("KAFKA_PROCESS_ROLES", "broker"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@controller-1:9093,2@controller-2:9093,3@controller-3:9093"),
    HOST_AND_CONTROLLER,
    ("KAFKA_LISTENERS", "PLAINTEXT://:19092,PLAINTEXT_HOST://:9092"),
    ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
];

const CONTROLLER_OF_SIX: &[(&str, &str)] = &[
    ("KAFKA_NODE_ID", "1"),
    ("KAFKA_PROCESS_ROLES", "controller"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@controller-1:9093,2@controller-2:9093,3@controller-3:9093"),
    ("KAFKA_LISTENERS", "CONTROLLER://:9093"),
];

fn load(text: &str, variables: &[(&str, &str)]) -> Configuration {
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    let file = PropertiesFile { name: "server.properties", content: text.as_bytes() };
    load_with_environment(Some(file), variables, &[]).unwrap_or_else(|errors| panic!("{errors}"))
}

/// The names of the configured settings that have no effect.
fn without_effect(loaded: &Configuration) -> Vec<&str> {
    let without_effect = loaded.warnings.iter().filter(|warning| warning.statement.starts_with("has no effect"));
    without_effect.map(|warning| warning.name.as_str()).collect()
}

fn client_addresses(loaded: &Configuration) -> Vec<String> {
    loaded.broker.client_listeners().map(ToString::to_string).collect()
}

#[test]
fn kafkas_own_files_start_a_node() {
    let server = load(&[SERVER, PROTOCOLS, COMMON].concat(), &[]);
    assert_eq!(client_addresses(&server), ["PLAINTEXT://:9092"]);
    assert_eq!(server.broker.storage.log_dirs, [std::path::PathBuf::from("/tmp/kraft-combined-logs")]);
    let image = load(&[IMAGE, PROTOCOLS, COMMON].concat(), &[]);
    assert_eq!(client_addresses(&image), ["PLAINTEXT://:9092"]);
    let broker = load(&[BROKER, PROTOCOLS, COMMON, SPLIT].concat(), &[]);
    assert!(broker.broker.node.process_roles.broker && !broker.broker.node.process_roles.controller);
    let controller = load(&[CONTROLLER, PROTOCOLS, COMMON, SPLIT].concat(), &[]);
    assert!(controller.broker.is_sole_voter() && !controller.broker.node.process_roles.broker);
}

#[test]
fn kafkas_compose_files_start_a_node() {
    let one = load("", &[COMPOSE, ONE_NODE].concat());
    assert_eq!(client_addresses(&one), ["PLAINTEXT_HOST://:9092", "PLAINTEXT://:19092"]);
    let advertised = one.broker.advertised("PLAINTEXT_HOST").map(ToString::to_string);
    assert_eq!(advertised.as_deref(), Some("PLAINTEXT_HOST://localhost:9092"));
}

#[test]
fn kafkas_compose_files_start_a_cluster() {
    let combined = load("", &[COMPOSE, COMBINED_OF_THREE].concat()).broker;
    let controller = load("", &[COMPOSE, CONTROLLER_OF_SIX].concat()).broker;
    let broker = load("", &[COMPOSE, BROKER_OF_SIX].concat()).broker;
    for node in [&combined, &controller, &broker] {
        assert!(node.voters.len() == 3 && !node.is_sole_voter());
        assert_eq!(node.node.process_roles.controller, node.controller_listeners().next().is_some());
        assert_eq!(node.node.process_roles.broker, node.client_listeners().next().is_some());
    }
    let warnings = load("", &[COMPOSE, COMBINED_OF_THREE].concat()).warnings;
    assert!(warnings.iter().all(|warning| warning.name != "advertised.listeners"), "{warnings:?}");
    let advertised =
        |node: &BrokerSettings| node.advertised(&node.inter_broker_listener()?.listener).map(ToString::to_string);
    assert_eq!(advertised(&combined).as_deref(), Some("PLAINTEXT://kafka-1:19092"));
    assert_eq!(advertised(&broker).as_deref(), Some("PLAINTEXT://kafka-1:19092"));
    assert_eq!(advertised(&controller), None);
}

#[test]
fn the_environment_wins_over_the_file_in_the_image() {
    let variables =
        [("KAFKA_NUM_PARTITIONS", "6"), ("KAFKA_NODE_ID", "7"), ("KAFKA_CONTROLLER_QUORUM_VOTERS", "7@localhost:9093")];
    let both = load(&[IMAGE, PROTOCOLS, COMMON].concat(), &variables);
    assert_eq!((both.broker.topics.num_partitions, both.broker.node.node_id), (6, 7));
}

#[test]
fn settings_without_effect_warn() {
    let server = load(&[SERVER, PROTOCOLS, COMMON].concat(), &[]);
    let expected = ["num.network.threads", "socket.send.buffer.bytes", "socket.receive.buffer.bytes"];
    assert_eq!(without_effect(&server), expected);
    assert_eq!(without_effect(&load("", &[COMPOSE, ONE_NODE].concat())), [""; 0]);
}

#[test]
fn only_kafkas_own_file_sends_everybody_to_localhost() {
    let advertised = |loaded: &Configuration| {
        let about_addresses = |warning: &&Warning| warning.name == "advertised.listeners";
        loaded.warnings.iter().filter(about_addresses).map(ToString::to_string).collect::<Vec<_>>()
    };
    let server = advertised(&load(&[SERVER, PROTOCOLS, COMMON].concat(), &[]));
    assert!(server.len() == 1 && server[0].contains("clients elsewhere cannot connect"), "{server:?}");
    assert_eq!(advertised(&load("", &[COMPOSE, ONE_NODE].concat())), [""; 0]);
    assert_eq!(advertised(&load(OUR_FILE, &[])), [""; 0]);
}

#[test]
fn our_file_has_kafkas_settings_and_each_has_an_effect() {
    let ours = load(OUR_FILE, &[]);
    assert_eq!(without_effect(&ours), [""; 0]);
    assert_eq!(client_addresses(&ours), ["PLAINTEXT://localhost:9092"]);

    let is_setting = |line: &str| !line.starts_with(' ') && line.contains('=');
    let commented: Vec<&str> =
        OUR_FILE.lines().filter_map(|line| line.strip_prefix('#')).filter(|line| is_setting(line)).collect();
    let all = load(&[OUR_FILE, &commented.join("\n")].concat(), &[]);
    let commented = parse_properties(&commented.join("\n")).unwrap();
    for property in commented.iter().filter(|property| property.key != "num.io.threads") {
        assert!(without_effect(&all).contains(&property.key.as_str()), "{} has an effect now: set it", property.key);
    }
    let set = parse_properties(OUR_FILE).unwrap();
    for kafkas in parse_properties(&[SERVER, PROTOCOLS, COMMON].concat()).unwrap() {
        let ours = set.iter().chain(&commented).find(|property| property.key == kafkas.key);
        let ours = ours.unwrap_or_else(|| panic!("{} is missing", kafkas.key));
        // A new node serves only its own machine, and its data directory must outlive a restart of the machine.
        let may_differ = ["advertised.listeners", "listeners", "log.dirs"].contains(&kafkas.key.as_str());
        assert!(ours.value == kafkas.value || may_differ, "{}: {} is {}", kafkas.key, kafkas.value, ours.value);
    }
}

/// Three nodes on one machine, and one of three on a machine of its own.
#[test]
fn our_files_for_a_cluster_fit_together() {
    let files = [
        include_str!("../../../../config/cluster/node-1.properties"),
        include_str!("../../../../config/cluster/node-2.properties"),
        include_str!("../../../../config/cluster/node-3.properties"),
    ];
    let mut ports = BTreeSet::new();
    for (id, file) in (1..).zip(files) {
        let Configuration { broker: node, warnings, .. } = load(file, &[]);
        assert_eq!((warnings, node.node.node_id), (Vec::new(), id));
        let own = node.voters.iter().find(|voter| voter.node_id == Some(id)).expect("it is a voter");
        assert_eq!(node.controller_listeners().next().map(|listener| listener.port), Some(own.port));
        ports.extend(node.network.listeners.iter().map(|listener| listener.port));
        ports.extend(node.network.admin_listeners.iter().flatten().map(|listener| listener.port));
    }
    assert_eq!(ports.len(), 9, "each listener has a port of its own: {ports:?}");

    let machine = load(include_str!("../../../../config/cluster/machine.properties"), &[]);
    let advertised =
        machine.broker.inter_broker_listener().and_then(|listener| machine.broker.advertised(&listener.listener));
    assert_eq!((machine.warnings, advertised.map(|address| &*address.host)), (Vec::new(), Some("one.example.com")));
}
