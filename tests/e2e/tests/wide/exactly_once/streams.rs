//! Word counts on Kafka Streams with `exactly_once_v2`: in a streams group that loses an instance, and while brokers are killed.

use std::collections::BTreeMap;
use std::time::Duration;

use testkit::{ClusterPlan, KafkaApplication, KafkaTools, OttlaCli, proof, wait};

use super::support::{self, Key, Reader};

const APPLICATION: &str = "word-count";
const STREAMS_GROUPS_TOOL: &str = "org.apache.kafka.tools.streams.StreamsGroupCommand";
const LINES_A_ROUND: u64 = 100_000;

/// The time for a JVM to start on a small machine, and to restore its state after a failed transaction.
const PATIENCE: Duration = Duration::from_secs(240);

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
        KafkaApplication::start(&tools, source, &settings(&cluster.bootstrap(), "streams")).expect("it starts");
    let await_that = |what: &str, holds: &mut dyn FnMut() -> bool| {
        assert!(wait::for_up_to(PATIENCE, || holds().then_some(())).is_some(), "{what}\n{}", streams.log());
    };
    let is_described_as =
        |words: &str| ottla(&format!("group describe {APPLICATION}")).is_ok_and(|it| it.contains(words));
    await_that("standbys run", &mut || streams.log().contains("interactive queries find a standby"));
    await_that("both have their tasks", &mut || is_described_as("streams group word-count: Stable, 2 members"));

    let (mut reader, mut counts) = (Reader::new(&cluster, "counts", "read_committed"), Counts::new());
    for (round, last) in [(1, "leave"), (2, "stay")] {
        support::write(&cluster, "lines", (0..100).map(|line| format!("w{}", line % 20)).chain([last.to_owned()]));
        await_that("all words are counted", &mut || {
            reader.read(|value| note(&mut counts, value));
            total(&counts) >= round * 101
        });
        await_that("one has all tasks", &mut || is_described_as("Stable, 1 member"));
    }
    assert!(counts.iter().all(|(word, count)| *count == if word.starts_with('w') { 10 } else { 1 }), "{counts:?}");

    let arguments = ["--bootstrap-server", &cluster.bootstrap(), "--describe", "--members", "--group", APPLICATION];
    let members = tools.run_class(STREAMS_GROUPS_TOOL, &arguments, b"").expect("Kafka's tool describes the group");
    assert!(members.contains("ACTIVE: 0:[0,1,2,3,4,5]; 1:[0,1,2,3,4,5]"), "{members}");
    streams.assert_healthy();
}

#[test]
#[ignore = "takes a minute: `cargo xtask soak streams`"]
fn a_word_count_through_two_kills_equals_a_recount() {
    count_through_two_kills("classic");
}

#[test]
#[ignore = "takes a minute: `cargo xtask soak streams`"]
fn a_word_count_in_a_streams_group_through_two_kills_equals_a_recount() {
    count_through_two_kills("streams");
}

fn count_through_two_kills(protocol: &str) {
    let mut cluster = support::start(&["lines", "counts"]);
    let settings = settings(&cluster.bootstrap(), protocol);
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/moving/WordCount.java");
    let streams = KafkaApplication::start(&tools, source, &settings).expect("it starts");
    let mut reader = Reader::new(&cluster, "counts", "read_committed");
    let (mut counts, mut recount) = (Counts::new(), Counts::new());
    let mut count_up_to = |words: u64| {
        let is_reached = wait::for_up_to(PATIENCE, || {
            reader.read(|value| note(&mut counts, value));
            (total(&counts) >= words).then_some(())
        });
        assert!(is_reached.is_some(), "{} of {words} words are counted\n{}", total(&counts), streams.log());
        total(&counts)
    };
    for round in 0..3 {
        let before = total(&recount);
        let lines = (round * LINES_A_ROUND..(round + 1) * LINES_A_ROUND).map(|line| {
            let words = [7, 101, 997].map(|modulus| format!("w{}", line * line % modulus));
            words.iter().for_each(|word| *recount.entry(word.clone()).or_default() += 1);
            words.join(" ")
        });
        support::write(&cluster, "lines", lines);
        let counted = count_up_to(before + 1);
        let node = match round {
            0 => support::coordinator(&mut cluster, Key::Group, APPLICATION),
            1 => cluster.leader("counts", 0),
            _ => continue,
        };
        assert!(counted < total(&recount), "the count was done before the kill");
        support::kill_and_restart(&mut cluster, node, "counts");
    }
    count_up_to(total(&recount));
    // A line that is counted twice would come by now.
    wait::observe(Duration::from_secs(3), || None::<()>);
    reader.read(|value| note(&mut counts, value));
    assert_eq!(counts, recount);
    proof::report("words counted", total(&recount).into());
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
