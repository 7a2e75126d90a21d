//! A word count on Kafka Streams with `exactly_once_v2`, while brokers are killed.

use std::collections::BTreeMap;
use std::time::Duration;

use testkit::{KafkaApplication, KafkaTools, proof, wait};

use super::support::{self, Key, Reader};

const APPLICATION: &str = "word-count";
const LINES_A_ROUND: u64 = 100_000;

/// The time for a JVM to start on a small machine, and to restore its state after a failed transaction.
const PATIENCE: Duration = Duration::from_secs(240);

type Counts = BTreeMap<String, u64>;

#[test]
#[ignore = "takes a minute: `cargo xtask soak streams`"]
fn a_word_count_through_two_kills_equals_a_recount() {
    let mut cluster = support::start(&["lines", "counts"]);
    let settings = format!(
        "bootstrap.servers={}\napplication.id={APPLICATION}\nprocessing.guarantee=exactly_once_v2",
        cluster.bootstrap()
    );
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

fn note(counts: &mut Counts, value: &str) {
    let (word, count) = value.split_once(' ').expect("a word and its count");
    let count = count.parse().expect("a number");
    assert!(counts.insert(word.to_owned(), count) < Some(count), "the count of {word} is back at {count}");
}

fn total(counts: &Counts) -> u64 {
    counts.values().sum()
}
