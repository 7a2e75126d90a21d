//! The commands of `docs/operating/migration.md`, executed word for word between Apache Kafka and three nodes.

use std::ops::Range;
use std::time::Duration;

use e2e::EAGER_CLEANER;
use testkit::{ClientProgram, ClusterPlan, Kafka, KafkaApplication, KafkaTools, Launcher, wait};

use crate::mirror::history;
use crate::mirror::operator::{Operator, section};

/// The time for MirrorMaker to start and to catch up on a small machine.
const TIMEOUT: Duration = Duration::from_secs(240);

const PROGRAMS: [ClientProgram; 2] = [ClientProgram::Java, ClientProgram::Rdkafka];

/// The settings of both clusters.
const SETTINGS: [(&str, &str); 5] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
];

/// The test's Kafka has one node, where the page assumes three.
const ONE_REPLICA: &str = "
    replication.factor=1
    checkpoints.topic.replication.factor=1
    heartbeats.topic.replication.factor=1
    offset-syncs.topic.replication.factor=1
    config.storage.replication.factor=1
    offset.storage.replication.factor=1
    status.storage.replication.factor=1";

/// State in Kafka, besides that of [`history`].
const STATE: &str = r#"
    original topic create orders --partitions 3 --config retention.ms=123456789
    seq 50 | sed 's/.*/&:deleted/' | original produce orders --key-separator :
    original topic delete-records orders --before end --yes
    original acl add --user billing --consumer --topic orders --group billing
    original acl add --user "CN=Shop's till,O=Example" --producer --topic ord --transactional-id shop- --prefixed
    original acl add --user '*' --operation describe-configs --cluster
    original acl add --user guest --operation all --topic '*' --host 192.0.2.1 --deny"#;

#[test]
#[ignore = "takes minutes: `cargo xtask soak migration`"]
fn clients_move_from_kafka_4_and_back() {
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let kafka = Kafka::start_small_cluster(&tools, 1, &kafka_settings()).expect("Kafka starts").remove(0);
    assert_each_record_is_read_once(&kafka, &tools);
}

#[test]
#[ignore = "takes minutes: `cargo xtask soak migration`"]
fn clients_move_from_kafka_3_with_zookeeper_and_back() {
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    // The last line for a setting counts.
    let settings = kafka_settings() + "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";
    assert_each_record_is_read_once(&Kafka::start_with_zookeeper(&settings).expect("Kafka starts"), &tools);
}

/// The quota empties every response of the usual size.
#[test]
#[ignore = "takes a minute: `cargo xtask soak migration`"]
fn a_source_with_a_quota_is_copied_and_verified() -> anyhow::Result<()> {
    let kafka = Kafka::start_small_cluster(&KafkaTools::with_applications()?, 1, "")?.remove(0);
    let copy = Launcher::default().setting("mirror.source.kafka.bootstrap.servers", kafka.bootstrap()).start()?;
    let operator = Operator::new(&kafka.bootstrap(), &copy.bootstrap());
    operator.run("original quota set --client ottla-mirror consumer_byte_rate=40000; original topic create events --partitions 2");
    operator
        .run(r#"for p in 0 1; do seq -f %01000g 450 | kcat -b "$KAFKA" -P -t events -p $p -X batch.size=10000; done"#);

    operator.run("copy mirror create kafka");
    let has_caught_up = || (operator.json("copy mirror describe kafka")["lag"] == 0).then_some(());
    assert!(wait::for_up_to(TIMEOUT, has_caught_up).is_some(), "{}", operator.run("copy mirror describe kafka"));

    assert_eq!(operator.json("copy mirror verify kafka")["topics"][0]["compared"], 900);
    Ok(())
}

fn kafka_settings() -> String {
    SETTINGS.iter().chain(&EAGER_CLEANER).map(|(name, value)| format!("{name}={value}\n")).collect()
}

/// Moves the clients from `kafka` to a new cluster, and back.
fn assert_each_record_is_read_once(kafka: &Kafka, tools: &KafkaTools) {
    let plan = ClusterPlan::combined(3).setting("mirror.source.kafka.bootstrap.servers", kafka.bootstrap());
    let plan = SETTINGS.iter().fold(plan, |plan, (name, value)| plan.setting(name, value));
    let cluster = plan.setting("first.producer.id", 0).start().expect("the cluster starts");
    let (kafka, ottla) = (&kafka.bootstrap(), &cluster.bootstrap());
    let operator = Operator::new(kafka, ottla);
    history::write(kafka, &PROGRAMS);
    history::write_backlog(kafka);
    operator.run(STATE);
    produce_and_consume(&operator, "original", 0..1000);

    move_in(&operator, kafka, ottla);
    history::assert_same_records(kafka, ottla);
    history::assert_groups_resume(ottla, &PROGRAMS);
    history::assert_new_producers_lose_nothing(ottla);
    assert!(operator.assert_acls_are_copied().contains("Shop's till"));
    assert!(operator.run("copy user list").contains("billing"));
    assert!(operator.run("copy topic describe orders").contains("123456789"));
    operator.run(section::<2>("Cut over")[1]);
    // The markers outlive the mirror, which is deleted by now.
    history::assert_groups_stop_midway(ottla);

    move_back(&operator, tools);
    produce_and_consume(&operator, "original", 3000..4000);
    let all = |cluster| numbers(&operator.run(&format!("{cluster} consume orders --from beginning --exit")));
    assert_eq!(["original", "copy"].map(all), [0..4000, 0..3000].map(Vec::from_iter));
}

/// Follows the page up to the promotion.
fn move_in(operator: &Operator, kafka: &str, ottla: &str) {
    operator.run(section::<1>("What carries over")[0]);
    operator.run(section::<1>("Define the source")[0]);
    let topics = operator.run("original topic list");
    let [dry_run, create] = section("Mirror");
    assert!(operator.run(dry_run).contains("compacted"));
    operator.run(create);
    operator.wait_for("kafka", |mirror| mirror["lag"] == 0);
    history::assert_same_batches(kafka, ottla);

    // Clients keep working while the mirror runs.
    produce_and_consume(operator, "original", 1000..2000);
    operator.run(section::<2>("Cut over")[0]);
    assert_eq!(operator.run("original topic list"), topics, "the mirror has created a topic in Kafka");
}

/// Lets clients work in Ottla while MirrorMaker runs, and waits until Kafka has their records and offsets.
fn move_back(operator: &Operator, tools: &KafkaTools) {
    let [configure, check] = section("The way back");
    let settings = operator.run(&format!("{configure}cat back.properties")) + ONE_REPLICA;
    let main = "org.apache.kafka.connect.mirror.MirrorMaker";
    let mut mirror_maker = KafkaApplication::start(tools, main, &settings).expect("it starts");
    let has_position =
        |partition| mirror_maker.log().contains(&format!("Resetting offset for partition orders-{partition}"));
    assert!(wait::for_up_to(TIMEOUT, || (0..3).all(has_position).then_some(())).is_some(), "{}", mirror_maker.log());

    produce_and_consume(operator, "copy", 2000..3000);
    wait::for_up_to(TIMEOUT, || operator.attempt(check).ok());
    operator.attempt(check).unwrap_or_else(|output| panic!("{output}\n{}", mirror_maker.log()));
    mirror_maker.assert_healthy();
}

/// Writes `records` to `cluster`, which is `original` or `copy`, and checks that the group reads exactly these.
#[track_caller]
fn produce_and_consume(operator: &Operator, cluster: &str, records: Range<u32>) {
    let (first, last) = (records.start, records.end - 1);
    operator.run(&format!("seq {first} {last} | sed 's/.*/&:&/' | {cluster} produce orders --key-separator :"));
    let read = operator.run(&format!("{cluster} consume orders --group billing --from beginning --exit"));
    assert_eq!(numbers(&read), Vec::from_iter(records));
}

/// The lines of `output` that are numbers, sorted.
fn numbers(output: &str) -> Vec<u32> {
    let mut numbers = Vec::from_iter(output.lines().filter_map(|line| line.parse().ok()));
    numbers.sort_unstable();
    numbers
}
