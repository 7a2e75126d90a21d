//! `ottla produce`: a record for each line of standard input.

mod delivery;
mod lines;
mod newlines;
mod partitioner;
mod pending;
mod report;

use std::time::Duration;

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::ValueEnum;
use ottla_base::{Clock, SystemClock, ThreadWorkers, Timestamp};
use ottla_client::{Retry, Topics};
use ottla_protocol::ErrorCode;
use ottla_records::Compression;
use serde::Serialize;

use self::delivery::{Batches, Delivery, TimedOut};
use self::lines::{Line, Lines};
use self::newlines::UniversalNewlines;
use self::pending::{Outgoing, Pending};
use self::report::Tally;
use super::connect::{Connect, Session};
use super::name_value;
use super::output::{Output, counted, note};
use super::refusal::Refusal;
use super::topic;

/// Time to wait for a topic that a broker creates because this command has requested it.
const CREATION_MAX: Duration = Duration::from_secs(5);

/// Time to count the lines that are not written because the command has given up.
const COUNTING_MAX: Duration = Duration::from_secs(1);

/// The arguments of `ottla produce`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A topic that is not there comes into being where the broker creates topics (auto.create.topics.enable). Records with a key go to
where Kafka's Java producer puts that key; others go to one partition for as long as they come together, and then to the next.

Records that fail are tried again until none has been written for --timeout. The command then ends, and says how many are written. If the
input is still open, as from `tail -f`, it gives up only those records and goes on with the next.

Examples:
    seq 10 | ottla produce numbers
    echo 'alice:{\"amount\": 7}' | ottla produce orders --key-separator : --header source=shell"
)]
pub(super) struct Produce {
    /// The topic to write to
    topic: String,

    /// What stands between key and value in a line; without it, a line is a value
    #[arg(short, long, value_name = "TEXT")]
    key_separator: Option<String>,

    /// A header for each record; may be given more than once
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    header: Vec<(String, String)>,

    /// Write to this partition only
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,

    /// Who must have a record before it counts as written
    #[arg(long, value_enum, allow_negative_numbers = true, default_value_t = Acks::All)]
    acks: Acks,

    /// Send without sequence numbers: a record that is sent again after a lost answer is then written twice
    #[arg(long)]
    no_idempotence: bool,

    /// How batches are compressed
    #[arg(short = 'z', long, value_enum, default_value_t = Codec::None)]
    compression: Codec,

    #[command(flatten)]
    pub(super) connect: Connect,

    #[command(flatten)]
    output: Output,

    /// Print nothing about what was written, as Kafka's console producer.
    #[arg(skip)]
    pub(super) is_silent: bool,

    /// End lines at carriage returns too, as Kafka's console producer.
    #[arg(skip)]
    pub(super) has_universal_newlines: bool,
}

/// `acks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Acks {
    /// Every in-sync replica, on disk
    #[value(alias = "-1")]
    All,
    /// The leader
    #[value(name = "1", alias = "leader")]
    Leader,
    /// Nobody: nothing is answered, and what is lost is not noticed
    #[value(name = "0", alias = "none")]
    None,
}

/// `compression.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

/// The output of `ottla produce`.
#[derive(Debug, Serialize)]
struct Written<'a> {
    topic: &'a str,
    written: u64,
    failed: u64,
    /// Those of `failed` that may have been written all the same.
    in_doubt: u64,
}

/// The end of the input, or of the attempts to write it.
enum End {
    /// Each line was written, or has failed by itself.
    Delivered,
    /// No record was written for as long as the timeout allows, and the rest of the input was given up.
    GivenUp {
        /// The last error.
        reason: String,
        /// False if there was more input than could be counted.
        is_counted: bool,
    },
}

pub(super) fn run(produce: &Produce) -> anyhow::Result<()> {
    produce.connect.run(async |session| {
        let partitions = partitions(session, produce).await?;
        let mut delivery = Delivery::new(session, produce, note).await?;
        let mut tally = Tally::default();
        let input = deliver_input(produce, session.timeout, partitions, &mut delivery, &mut tally).await;
        if !matches!(input, Ok(End::GivenUp { .. })) {
            let settled = delivery.settle_unacknowledged().await;
            settled.map_err(|error| {
                session.advise(error).context(format!("{}, of which some may be lost", produce.in_words(tally)))
            })?;
        }
        let shown = produce.show(tally);
        match input {
            Err(error) => Err(error.context(format!("{}, then stopped", produce.in_words(tally)))),
            Ok(End::Delivered) if tally.failed == 0 => shown,
            Ok(End::Delivered) => bail!(tally.failure(&produce.topic)),
            Ok(End::GivenUp { reason, is_counted }) => {
                bail!("{}: given up after {:?}: {reason}", produce.shortfall(tally, is_counted), session.timeout)
            }
        }
    })
}

/// Writes a record for each line of standard input. Errors: a line is no record, or cannot be read. All lines before it are delivered, and
/// counted in `tally`.
async fn deliver_input(
    produce: &Produce,
    timeout: Duration,
    partitions: i32,
    delivery: &mut Delivery<'_>,
    tally: &mut Tally,
) -> anyhow::Result<End> {
    let workers = ThreadWorkers::new(1);
    let mut lines = if produce.has_universal_newlines {
        Lines::read(UniversalNewlines::new(std::io::stdin()), &workers)
    } else {
        Lines::read(std::io::stdin(), &workers)
    };
    let clock = SystemClock::new();
    let mut turn = Turn::new(partitions);
    while let Some(some) = lines.next().await? {
        let mut batches = Batches::new();
        let sorted = sort(produce, some, clock.wall(), &mut turn, &mut batches);
        let delivered = lines.read_during(timeout / 2, delivery.deliver(batches, tally)).await;
        if let Err(TimedOut { reason }) = delivered
            && lines.are_waiting()
        {
            let is_counted = lines.skip(COUNTING_MAX).await;
            give_up_rest(lines.count(), tally);
            return Ok(End::GivenUp { reason, is_counted });
        }
        sorted?;
    }
    Ok(End::Delivered)
}

/// Counts all records of `lines` lines as failed that `tally` does not have yet.
fn give_up_rest(lines: u64, tally: &mut Tally) {
    let first = tally.total() + 1;
    match lines.saturating_sub(tally.total()) {
        0 => return,
        1 => note(format_args!("line {first}: not sent")),
        count => note(format_args!("{count} lines from {first} to {lines}: not sent")),
    }
    tally.failed = lines - tally.written;
}

/// The number of partitions of the topic. If the topic does not exist, this waits for the broker to create it.
async fn partitions(session: &Session, produce: &Produce) -> anyhow::Result<i32> {
    let topic = &produce.topic;
    let mut retry = Retry::within(CREATION_MAX.min(session.timeout));
    loop {
        let response = session.cluster.metadata(Topics::NamedOrCreated(&[topic])).await?;
        let Some(found) = response.topics.first() else { bail!("the broker does not tell of {topic}") };
        let count = found.partitions.len();
        match Refusal::of(found.error_code, None) {
            None if count > 0 => return check_partition(produce, count),
            None => {}
            Some(refusal) if !refusal.is_retriable() => {
                return Err(refusal).with_context(|| format!("topic {topic}"));
            }
            Some(refusal) if !retry.pause().await => {
                if refusal.code() == Some(ErrorCode::UnknownTopicOrPartition) {
                    bail!(
                        "there is no topic {topic}, and the broker does not create it: `ottla topic create {topic}` does"
                    );
                }
                return Err(refusal.into());
            }
            Some(_) => {}
        }
    }
}

fn check_partition(produce: &Produce, count: usize) -> anyhow::Result<i32> {
    let partitions = i32::try_from(count).unwrap_or(i32::MAX);
    match produce.partition {
        Some(partition) if partition >= partitions => bail!(topic::no_partition(&produce.topic, partition, count)),
        _ => Ok(partitions),
    }
}

/// The partition that records without a key go to: all records that arrive together go to one, the following ones to the next.
struct Turn {
    partitions: i32,
    current: i32,
}

impl Turn {
    fn new(partitions: i32) -> Turn {
        Turn { partitions, current: 0 }
    }

    fn next(&mut self) {
        self.current = (self.current + 1) % self.partitions;
    }
}

/// Adds `lines` to the `batches` of their partitions. Errors: a line is no record; all lines before it are added.
fn sort(
    produce: &Produce,
    lines: Vec<Line>,
    now: Timestamp,
    turn: &mut Turn,
    batches: &mut Batches,
) -> anyhow::Result<()> {
    let headers_size = produce.header.iter().map(|(name, value)| name.len() + value.len() + 10).sum();
    for line in lines {
        let (key, value) = produce.key_and_value(&line)?;
        let partition = match (produce.partition, &key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partitioner::partition_of_key(key, turn.partitions),
            (None, None) => turn.current,
        };
        let record = Outgoing { line: line.number, timestamp: now, key, value };
        let of_partition = batches.entry(partition).or_default();
        let refused = match of_partition.back_mut() {
            Some(last) => last.push(record, headers_size).err(),
            None => Some(record),
        };
        of_partition.extend(refused.map(Pending::of));
    }
    turn.next();
    Ok(())
}

impl Produce {
    /// Returns true if the producer is idempotent. As with Kafka's producers, it is unless that is turned off or acks are not `all`.
    fn is_idempotent(&self) -> bool {
        self.acks == Acks::All && !self.no_idempotence
    }

    fn show(&self, tally: Tally) -> anyhow::Result<()> {
        if self.is_silent {
            return Ok(());
        }
        let Tally { written, failed, in_doubt } = tally;
        let shown = Written { topic: &self.topic, written, failed, in_doubt };
        self.output.show(&shown, &format_args!("{}\n", self.in_words(tally)))
    }

    fn in_words(&self, tally: Tally) -> String {
        let verb = if self.acks == Acks::None { "sent" } else { "wrote" };
        format!("{verb} {} to {}", counted(tally.written, "record", "records"), self.topic)
    }

    /// Says how many records were written and how many were not, after the command has given up.
    fn shortfall(&self, tally: Tally, is_counted: bool) -> String {
        let verb = if self.acks == Acks::None { "were sent" } else { "were" };
        let words = tally.failure_and_success(&self.topic, verb);
        match is_counted {
            true => words,
            false => format!("{words}; the input after line {} was not read", tally.total()),
        }
    }

    fn key_and_value(&self, line: &Line) -> anyhow::Result<(Option<Bytes>, Bytes)> {
        let Some(separator) = self.key_separator.as_deref().filter(|separator| !separator.is_empty()) else {
            return Ok((None, line.text.clone()));
        };
        let found = line.text.windows(separator.len()).position(|window| window == separator.as_bytes());
        match found {
            Some(at) => Ok((Some(line.text.slice(..at)), line.text.slice(at + separator.len()..))),
            None => bail!("line {} has no {separator:?}: nothing of it tells the key from the value", line.number),
        }
    }
}

impl Acks {
    fn on_the_wire(self) -> i16 {
        match self {
            Acks::All => -1,
            Acks::Leader => 1,
            Acks::None => 0,
        }
    }
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Compression {
        match codec {
            Codec::None => Compression::None,
            Codec::Gzip => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
            Codec::Lz4 => Compression::Lz4,
            Codec::Zstd => Compression::Zstd,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Parsed {
        #[command(flatten)]
        produce: Produce,
    }

    fn produce(arguments: &[&str]) -> Produce {
        Parsed::parse_from(["produce", "topic"].iter().chain(arguments)).produce
    }

    fn line(number: u64, text: &'static str) -> Line {
        Line { number, text: text.into() }
    }

    fn sorted(produce: &Produce, lines: Vec<Line>, turn: &mut Turn) -> Batches {
        let mut batches = Batches::new();
        sort(produce, lines, Timestamp(0), turn, &mut batches).unwrap();
        batches
    }

    #[test]
    fn a_line_is_a_value_or_a_key_and_a_value() {
        let (key, value) = produce(&[]).key_and_value(&line(1, "a:b")).unwrap();
        assert_eq!((key, value), (None, "a:b".into()));
        let (key, value) = produce(&["--key-separator", "::"]).key_and_value(&line(1, "a::b::c")).unwrap();
        assert_eq!((key, value), (Some("a".into()), "b::c".into()));
        let failure = produce(&["--key-separator", ":"]).key_and_value(&line(7, "none")).unwrap_err();
        assert!(failure.to_string().starts_with("line 7 has no \":\""), "{failure}");
    }

    #[test]
    fn a_producer_is_idempotent_with_acks_all() {
        assert!(produce(&[]).is_idempotent());
        assert!(produce(&["--acks", "-1"]).is_idempotent(), "as clients' settings have it");
        assert!(!produce(&["--acks", "1"]).is_idempotent());
        assert!(!produce(&["--no-idempotence"]).is_idempotent());
    }

    #[test]
    fn records_without_a_key_take_turns_over_the_partitions() {
        let produce = produce(&["--key-separator", ":"]);
        let mut turn = Turn::new(3);
        let keyed = sorted(&produce, vec![line(1, "abc:1"), line(2, "abc:2")], &mut turn);
        assert_eq!(keyed.len(), 1);
        assert_eq!(*keyed.keys().next().unwrap(), 479_470_107 % 3);

        let plain = Produce { key_separator: None, ..produce };
        let mut turn = Turn::new(3);
        let partitions: Vec<i32> =
            (1..=4).flat_map(|n| sorted(&plain, vec![line(n, "x")], &mut turn).into_keys()).collect();
        assert_eq!(partitions, [0, 1, 2, 0]);
    }
}
