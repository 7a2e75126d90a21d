//! Word counts on Kafka Streams with `exactly_once_v2`: in a streams group that loses an instance, and under kills of all kinds.

use std::collections::BTreeMap;
use std::time::Duration;

use testkit::{ClusterPlan, KafkaApplication, KafkaTools, OttlaCli, proof, wait};

use super::support::{self, Key, Reader};

const APPLICATION: &str = "word-count";
const STREAMS_GROUPS_TOOL: &str = "org.apache.kafka.tools.streams.StreamsGroupCommand";
const LINES_A_ROUND: u64 = 100_000;

/// The time for a JVM to start on a small machine, and to restore its state after a failed transaction.
const PATIENCE: Duration = Duration::from_secs(240);

/// An instance logs this when it is given a standby of the subtopology with the state.
const HAS_STANDBY: &str = "New standby tasks: [1_";

type Counts = BTreeMap<String, u64>;

#[test]
fn a_standby_in_a_streams_group_takes_over_the_count() {
    let plan = ClusterPlan::combined(1).setting("group.streams.heartbeat.interval.ms", 500);
    let plan =
        plan.setting("group.streams.initial.rebalance.delay.ms", 0).setting("num.partitions", support::PARTITIONS);
    let cluster = plan.start().expect("the node starts");
    let ottla = |line: &str| OttlaCli::new(cluster.bootstrap()).run(&Vec::from_iter(line.split(' ')), b"");
    let alter = format!("config alter --group {APPLICATION} --set streams.num.standby.replicas=1");
    for line in ["topic create lines", "topic create counts", &alter] {
        ottla(line).expect(line);
    }

    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/exactly_once/TwoCounters.java");
    let mut streams =
        [KafkaApplication::start(&tools, source, &settings(&cluster.bootstrap(), "streams")).expect("it starts")];
    let is_described_as =
        |words: &str| ottla(&format!("group describe {APPLICATION}")).is_ok_and(|it| it.contains(words));
    await_that("standbys run", &streams, || streams[0].log().contains("interactive queries find a standby"));
    await_that("both have their tasks", &streams, || is_described_as("streams group word-count: Stable, 2 members"));

    let (mut reader, mut counts) = (Reader::new(&cluster, "counts", "read_committed"), Counts::new());
    for (round, last) in [(1, "leave"), (2, "stay")] {
        support::write(&cluster, "lines", (0..100).map(|line| format!("w{}", line % 20)).chain([last.to_owned()]));
        await_that("all words are counted", &streams, || {
            reader.read(|value| note(&mut counts, value));
            total(&counts) >= round * 101
        });
        await_that("one has all tasks", &streams, || is_described_as("Stable, 1 member"));
    }
    assert!(counts.iter().all(|(word, count)| *count == if word.starts_with('w') { 10 } else { 1 }), "{counts:?}");

    let arguments = ["--bootstrap-server", &cluster.bootstrap(), "--describe", "--members", "--group", APPLICATION];
    let members = tools.run_class(STREAMS_GROUPS_TOOL, &arguments, b"").expect("Kafka's tool describes the group");
    assert!(members.contains("ACTIVE: 0:[0,1,2,3,4,5]; 1:[0,1,2,3,4,5]"), "{members}");
    streams[0].assert_healthy();

    let grow = ["topic", "alter", "lines", "--partitions", "7"];
    let warnings = OttlaCli::new(cluster.bootstrap()).run_to_end(&grow, b"").expect("it runs").stderr;
    assert!(warnings.contains("kafka-streams-application-reset.sh: word-count"), "{warnings}");
    await_that("the group says why it waits", &streams, || {
        is_described_as("partition counts of its topics do not fit")
    });
}

#[test]
#[ignore = "takes minutes: `cargo xtask soak streams`"]
fn a_word_count_in_a_classic_group_equals_a_recount_despite_kills() {
    count_through_kills("classic", "num.standby.replicas=1\nsession.timeout.ms=10000");
}

#[test]
#[ignore = "takes minutes: `cargo xtask soak streams`"]
fn a_word_count_in_a_streams_group_equals_a_recount_despite_kills() {
    count_through_kills("streams", "");
}

/// Two instances with standbys count words. In each round, one of them or a broker is killed while they do.
fn count_through_kills(protocol: &str, more_settings: &str) {
    let plan = ClusterPlan::combined(3)
        .setting("group.streams.num.standby.replicas", 1)
        .setting("group.streams.min.session.timeout.ms", 10_000)
        .setting("group.streams.session.timeout.ms", 10_000);
    let mut cluster = support::start_as(plan, &["lines", "counts"]);

    let settings = format!("{}\n{more_settings}", settings(&cluster.bootstrap(), protocol));
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/moving/WordCount.java");
    let start = || KafkaApplication::start(&tools, source, &settings).expect("it starts");
    let mut instances = [start(), start()];

    let mut reader = Reader::new(&cluster, "counts", "read_committed");
    let (mut counts, mut recount) = (Counts::new(), Counts::new());
    for round in proof::cases(4) {
        await_that("a standby runs", &instances, || instances.iter().any(|it| it.log().contains(HAS_STANDBY)));
        let before = total(&recount);
        support::write(&cluster, "lines", lines_of(round, &mut recount).into_iter());
        await_that("the count goes on", &instances, || {
            reader.read(|value| note(&mut counts, value));
            total(&counts) > before
        });

        assert!(total(&counts) < total(&recount), "the count was done before the kill");
        let node = match round % 4 {
            0 => support::coordinator(&mut cluster, Key::Group, APPLICATION),
            2 => cluster.leader("counts", 0),
            turn => {
                instances[turn as usize / 2] = start();
                continue;
            }
        };
        support::kill_and_restart(&mut cluster, node, "counts");
    }

    await_that("all words are counted", &instances, || {
        reader.read(|value| note(&mut counts, value));
        total(&counts) >= total(&recount)
    });
    // A line that is counted twice would come by now.
    wait::observe(Duration::from_secs(3), || None::<()>);
    reader.read(|value| note(&mut counts, value));
    assert_eq!(counts, recount);
    proof::report("words counted", total(&recount).into());
}

/// The lines of a round, whose words are added to `recount`.
fn lines_of(round: u64, recount: &mut Counts) -> Vec<String> {
    let line = |number: u64| {
        let words = [7, 101, 997].map(|modulus| format!("w{}", number * number % modulus));
        words.iter().for_each(|word| *recount.entry(word.clone()).or_default() += 1);
        words.join(" ")
    };
    (round * LINES_A_ROUND..(round + 1) * LINES_A_ROUND).map(line).collect()
}

fn await_that(what: &str, instances: &[KafkaApplication], mut holds: impl FnMut() -> bool) {
    let has_held = wait::for_up_to(PATIENCE, || holds().then_some(())).is_some();
    assert!(has_held, "{what}\n{}", String::from_iter(instances.iter().map(KafkaApplication::log)));
}

fn settings(bootstrap: &str, protocol: &str) -> String {
    format!(
        "bootstrap.servers={bootstrap}\napplication.id={APPLICATION}\nprocessing.guarantee=exactly_once_v2\ngroup.protocol={protocol}"
    )
}

fn note(counts: &mut Counts, value: &str) {
    let (word, count) = value.split_once(' ').expect("a word and its count");
    let count = count.parse().expect("a number");
    assert!(counts.insert(word.to_owned(), count) < Some(count), "the count of {word} is back at {count}");
}

fn total(counts: &Counts) -> u64 {
    counts.values().sum()
}
