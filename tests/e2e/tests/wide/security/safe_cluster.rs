//! The way to a safe cluster in `docs/operating/security.md`, executed word for word, and then used by real clients with the files that it
//! wrote.

use std::path::Path;

use testkit::network::in_own_network;
use testkit::{ClientProgram, KafkaTools};

use crate::manual;
use crate::terminal::Terminal;

const PAGE: &str = include_str!("../../../../../docs/operating/security.md");

/// Programs that write a record with the settings for Python.
const PYTHON: [(ClientProgram, &str); 2] = [
    (
        ClientProgram::ConfluentKafka,
        "import confluent_kafka; p = confluent_kafka.Producer(CONFLUENT_KAFKA); p.produce('orders', b'confluent'); p.flush(30)",
    ),
    (
        ClientProgram::KafkaPython,
        "import kafka; p = kafka.KafkaProducer(**KAFKA_PYTHON); p.send('orders', b'python').get(30); p.close()",
    ),
];

/// The folder in which the page is followed.
struct Operator<'a>(&'a Path);

impl Operator<'_> {
    fn start(&self, commands: &str) -> Terminal {
        Terminal::run(self.0, &format!("export OTTLA_COMMAND_CONFIG=secure/admin/client.properties\n{commands}"))
    }

    /// Runs `commands`, which must end with `exit_code` and print `words`.
    #[track_caller]
    fn check(&self, commands: &str, exit_code: i32, words: &str) {
        let mut terminal = self.start(commands);
        assert_eq!(terminal.end(), exit_code, "{commands}");
        assert!(terminal.output().contains(words), "{commands} does not print {words}");
    }
}

#[test]
fn the_way_to_a_safe_cluster_works_as_written() {
    let install = || {
        KafkaTools::get().expect("Kafka's tools are installed");
        PYTHON.iter().for_each(|(client, _)| client.install().expect("the client is installed"));
    };
    in_own_network(install, || {
        let folder = tempfile::tempdir().expect("an empty folder");
        let commands = manual::blocks(PAGE, "A safe cluster").concat();
        let mut nodes = Terminal::run(folder.path(), &format!("ip link set lo up\n{commands}"));
        assert_eq!(nodes.end(), 0);
        nodes.wait_for("hello");
        assert!(nodes.output().contains("The console is at https://localhost:9644."), "{}", nodes.output());

        let operator = Operator(folder.path());
        operator.check("echo open: $(find secure -perm /077).", 0, "open: .");
        operator.check("ottla secure init localhost", 1, "secure already contains a cluster's files");
        operator.check("ottla quorum describe", 0, "  CONTROLLER://localhost:9093\n");
        operator.check("curl -sS --cacert secure/admin/ca.pem -o /dev/null https://localhost:9644/", 0, "");
        operator.check("curl -sSf http://localhost:9644/metrics | grep ^ottla_info", 0, "ottla_info{");
        clients_use_the_files(&operator);
        mistakes_are_explained(&operator);
        rights_are_listed_and_deleted(&operator);
        a_node_with_a_renewed_certificate_joins(&operator);
    });
}

fn clients_use_the_files(operator: &Operator<'_>) {
    let [with_kcat] = manual::commands(PAGE, "Connecting clients");
    operator.check(with_kcat, 0, ", lag 1\n");
    for (client, program) in PYTHON {
        let python = client.interpreter().expect("it is installed");
        operator.check(&format!("cd secure/shop; {python:?} -c \"from client_settings import *; {program}\""), 0, "");
    }
    let file = operator.0.join("secure/shop/client.properties").display().to_string();
    let options = ["--bootstrap-server", "localhost:9192", "--topic", "orders", "--command-config", &file];
    let tools = KafkaTools::get().expect("they are installed");
    tools.run_class("org.apache.kafka.tools.ConsoleProducer", &options, b"java\n").expect("Java produces");
    operator.check(
        "for tool in acls configs console-producer console-consumer; do ln -s \"$(command -v ottla)\" kafka-$tool.sh; done
         unset OTTLA_COMMAND_CONFIG
         options='--bootstrap-server localhost:9092 --topic orders'
         echo link | ./kafka-console-producer.sh $options --producer.config secure/shop/client.properties
         ./kafka-console-consumer.sh $options --consumer.config secure/billing/librdkafka.properties --group billing --max-messages 5",
        0,
        "kcat\nconfluent\npython\njava\nlink\n",
    );
}

/// The commands would try for longer than the terminal waits, so they must give up at once.
fn mistakes_are_explained(operator: &Operator<'_>) {
    operator.check("ottla secure init localhost --dir other", 0, "Wrote other");
    for (edit, words) in [
        ("s/password=\"/&wrong/", "invalid credentials"),
        ("s|secure/admin/ca.pem|other/admin/ca.pem|", "ssl.truststore"),
        ("/jaas/d", "sasl.jaas.config"),
        ("s/SASL_SSL/SSL/", "requires SASL authentication"),
        ("/security.protocol/d", "requires TLS"),
    ] {
        operator.check(&format!("sed '{edit}' $OTTLA_COMMAND_CONFIG > wrong"), 0, "");
        operator.check("echo lost | ottla produce orders --timeout 600 --command-config wrong", 1, words);
    }
    let saved_by_windows = r"grep -v '^#' $OTTLA_COMMAND_CONFIG | tac | sed 's/$/\r/' | iconv -t UTF-16 > windows";
    operator.check(&format!("{saved_by_windows}; ottla topic list --command-config windows"), 0, "orders");
    let as_shop = "--timeout 600 --command-config secure/shop/client.properties";
    operator.check(&format!("ottla consume orders --from beginning --exit {as_shop}"), 1, "TOPIC_AUTHORIZATION_FAILED");
    operator.check(&format!("ottla user add friend {as_shop}"), 1, "CLUSTER_AUTHORIZATION_FAILED");
    let as_billing = "--command-config secure/billing/client.properties";
    let look_only = "ottla acl add --user billing --cluster --operation describe";
    let add =
        format!("until ottla user list {as_billing}; do :; done; ottla user add friend --write friend {as_billing}");
    operator.check(&format!("{look_only}; {add} || echo left: $(ls friend)."), 0, "left: .");
    operator.check(&format!("echo lost | ottla produce orders {as_billing}"), 1, "to write to no topic");
    operator.check("ottla user add '*'", 2, "stands for all users");
    operator.check("ottla user delete admin", 1, "add --yes");
}

fn rights_are_listed_and_deleted(operator: &Operator<'_>) {
    let acls = "./kafka-acls.sh --bootstrap-server localhost:9092 --topic ord --resource-pattern-type prefixed";
    let denial =
        "name=ord, patternType=PREFIXED)`:\n\t(principal=User:shop, host=*, operation=ALL, permissionType=DENY)\n\n";
    operator.check(&format!("{acls} --add --deny-principal User:shop; {acls} --list"), 0, denial);
    operator.check("ottla acl delete --user shop", 1, "This deletes 3 ACLs. If that is what you want, add --yes");
    operator.check(
        "ottla acl delete --user shop --yes",
        0,
        "User:shop  *     topic orders  allow       write, create, describe",
    );
    operator.check("ottla acl list --user shop --topic orders", 0, "topic ord (prefixed)  deny");
    operator.check(&format!("{acls} --remove --force; ottla acl list --user shop --json"), 0, "[]");
    operator.check("ottla acl add --user shop --producer --topic 'ord*'", 1, "--prefixed");
    operator.check("ottla acl add --user shop --group g --operation write", 1, "the operations on a group are read");

    let configs = "./kafka-configs.sh --bootstrap-server localhost:9092 --user shop";
    let changes = "--add-config 'SCRAM-SHA-256=[iterations=8192,password=p]' --delete-config SCRAM-SHA-512";
    let credentials = "SCRAM credential configs for user-principal 'shop' are SCRAM-SHA-256=iterations=8192\n";
    operator.check(&format!("{configs} --alter {changes}; {configs} --describe"), 0, credentials);
}

fn a_node_with_a_renewed_certificate_joins(operator: &Operator<'_>) {
    operator.check("ottla secure add-node localhost:9392", 0, "ottla start secure/node-4/server.properties");
    operator.check("cp secure/node-4/node.pem old; ottla secure renew; cmp old secure/node-4/node.pem", 1, "differ");
    let node = operator.start("ottla start secure/node-4/server.properties");
    node.wait_for("listening on");
    operator.check("ottla health --bootstrap-server localhost:9392 --timeout 30", 0, "in a cluster of 4");
}
