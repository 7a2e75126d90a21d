//! The commands of `docs/operating/migration.md`, executed word for word between Apache Kafka and three nodes.

use std::ops::Range;
use std::time::Duration;

use tempfile::TempDir;
use testkit::{ClusterPlan, Kafka, KafkaApplication, KafkaTools, wait};

use crate::manual::{commands, run};

const PAGE: &str = include_str!("../../../../docs/operating/migration.md");

/// The time for MirrorMaker to start and to catch up on a small machine.
const TIMEOUT: Duration = Duration::from_secs(240);

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The test's Kafka has one node, where the page assumes three.
const ONE_REPLICA: &str = "
    replication.factor=1
    checkpoints.topic.replication.factor=1
    heartbeats.topic.replication.factor=1
    offset-syncs.topic.replication.factor=1
    config.storage.replication.factor=1
    offset.storage.replication.factor=1
    status.storage.replication.factor=1";

/// State in Kafka. Its first records are deleted, so that the offsets differ between the clusters.
const HISTORY: &str = r#"
    kafka() { ottla "$@" --bootstrap-server "$KAFKA"; }
    kafka topic create orders --partitions 3 --config retention.ms=123456789
    seq 50 | sed 's/.*/&:deleted/' | kafka produce orders --key-separator :
    kafka topic delete-records orders --before end --yes
    kafka acl add --user billing --consumer --topic orders --group billing
    kafka acl add --user "CN=Shop's till,O=Example" --producer --topic ord --transactional-id shop- --prefixed
    kafka acl add --user '*' --operation describe-configs --cluster
    kafka acl add --user guest --operation all --topic '*' --host 192.0.2.1 --deny"#;

#[test]
#[ignore = "takes minutes: `cargo xtask prove migration`"]
fn clients_move_in_and_back_and_read_each_record_once() {
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let settings = format!("authorizer.class.name={AUTHORIZER}\nsuper.users=User:ANONYMOUS");
    let kafka = Kafka::start_small_cluster(&tools, 1, &settings).expect("Kafka starts").remove(0);
    let plan = ClusterPlan::combined(3).setting("authorizer.class.name", AUTHORIZER);
    let cluster = plan.setting("super.users", "User:ANONYMOUS").start().expect("the cluster starts");
    let (kafka, ottla) = (&kafka.bootstrap(), &cluster.bootstrap());
    let operator = Operator { tools, directory: tempfile::tempdir().expect("a temporary directory"), kafka, ottla };
    operator.run(HISTORY);
    operator.produce_and_consume(kafka, 0..1000);

    operator.run(&commands::<2>(PAGE, "Users and ACLs").concat());
    let acls = |cluster| operator.run(&format!("ottla acl list --json --bootstrap-server {cluster}"));
    wait::until("the ACLs are equal", || (acls(ottla) == acls(kafka)).then_some(()));
    assert!(acls(ottla).contains("Shop's till"));
    assert!(operator.run("ottla user list --bootstrap-server $OTTLA").contains("billing"));

    let mirror_maker = operator.start_mirror_maker("Mirror", "in.properties", "");
    operator.cut_over(kafka, ottla, &mirror_maker);
    // Clients keep working while MirrorMaker runs.
    operator.produce_and_consume(kafka, 1000..2000);
    operator.cut_over(kafka, ottla, &mirror_maker);
    stop(mirror_maker);
    assert!(!operator.run("ottla topic list --bootstrap-server $KAFKA").contains("mm2"), "MirrorMaker wrote to Kafka");
    assert!(operator.run("ottla topic describe orders --bootstrap-server $OTTLA").contains("123456789"));

    let mirror_maker = operator.start_mirror_maker("The way back", "back.properties", ONE_REPLICA);
    let has_position =
        |partition| mirror_maker.log().contains(&format!("Resetting offset for partition orders-{partition}"));
    assert!(wait::for_up_to(TIMEOUT, || (0..3).all(has_position).then_some(())).is_some(), "{}", mirror_maker.log());
    operator.produce_and_consume(ottla, 2000..3000);
    operator.cut_over(ottla, kafka, &mirror_maker);
    stop(mirror_maker);

    operator.produce_and_consume(kafka, 3000..4000);
    let count =
        |cluster| operator.run(&format!("ottla consume orders --from beginning --exit --bootstrap-server {cluster}"));
    assert_eq!([kafka, ottla].map(|cluster| numbers(&count(cluster))), [0..4000, 0..3000].map(Vec::from_iter));
}

/// Follows the page in one directory.
struct Operator<'a> {
    tools: KafkaTools,
    directory: TempDir,
    kafka: &'a str,
    ottla: &'a str,
}

impl Operator<'_> {
    #[track_caller]
    fn run(&self, commands: &str) -> String {
        let variables = [("KAFKA", self.kafka), ("OTTLA", self.ottla), ("PASSWORD", "secret")];
        run(self.directory.path(), &variables, commands).unwrap_or_else(|output| panic!("{commands}\n{output}"))
    }

    /// Writes `records` to a cluster, and checks that the group reads exactly these.
    #[track_caller]
    fn produce_and_consume(&self, cluster: &str, records: Range<u32>) {
        let (first, last) = (records.start, records.end - 1);
        self.run(&format!(
            "seq {first} {last} | sed 's/.*/&:&/' | ottla produce orders --key-separator : --bootstrap-server {cluster}"
        ));
        let read = self
            .run(&format!("ottla consume orders --group billing --from beginning --exit --bootstrap-server {cluster}"));
        assert_eq!(numbers(&read), Vec::from_iter(records));
    }

    /// Starts MirrorMaker with the `file` that the section `heading` writes, followed by `more` settings.
    fn start_mirror_maker(&self, heading: &str, file: &str, more: &str) -> KafkaApplication {
        let [write] = commands(PAGE, heading);
        let settings = self.run(&format!("{write}cat {file}")) + more;
        KafkaApplication::start(&self.tools, "org.apache.kafka.connect.mirror.MirrorMaker", &settings)
            .expect("it starts")
    }

    /// Repeats the check of the cut-over until it succeeds.
    fn cut_over(&self, from: &str, to: &str, mirror_maker: &KafkaApplication) {
        let [check] = commands(PAGE, "Cut over");
        let mut outcome = Ok(String::new());
        wait::for_up_to(TIMEOUT, || {
            outcome = run(self.directory.path(), &[("KAFKA", from), ("OTTLA", to)], check);
            outcome.is_ok().then_some(())
        });
        outcome.unwrap_or_else(|output| panic!("{output}\n{}", mirror_maker.log()));
    }
}

/// Stops MirrorMaker, which must have logged no error.
fn stop(mut mirror_maker: KafkaApplication) {
    mirror_maker.assert_healthy();
}

/// The lines of `output` that are numbers, sorted.
fn numbers(output: &str) -> Vec<u32> {
    let mut numbers = Vec::from_iter(output.lines().filter_map(|line| line.parse().ok()));
    numbers.sort_unstable();
    numbers
}
