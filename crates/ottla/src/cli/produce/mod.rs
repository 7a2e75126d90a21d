//! `ottla produce`: a record for each line of standard input.

mod encoding;
mod json;
pub(super) mod lines;
mod newlines;
mod report;
pub(super) mod utf16;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use ottla_admin::text::counted;
use ottla_base::{Clock, SystemClock, ThreadWorkers, Timestamp};
use ottla_client::{
    BrokerError, ClusterError, DeliveryFailure, DeliveryReport, Error, Producer, ProducerOptions, ProducerRecord,
};
use ottla_protocol::ErrorCode;
use ottla_records::Compression;
use serde::Serialize;

use self::encoding::{Encoders, Encoding};
use self::lines::{Line, Lines, Mode};
use self::report::{Tally, describe_lines};
use super::args::name_value;
use super::connect::{Connect, Session};
use super::terminal::output::{Output, note};

/// The wait for slow records before later lines are sent too, and the most bytes that are sent ahead in this way.
const OVERTAKE_AFTER: Duration = Duration::from_millis(500);
const OVERTAKING_BYTES_MAX: usize = 32 << 20;

/// Time to count the remaining lines after a timeout.
const COUNTING_MAX: Duration = Duration::from_secs(1);

/// The arguments of `ottla produce`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A missing topic is created if the broker has auto.create.topics.enable. Records with a key go to the same partition as with
Kafka's Java producer. Records without a key stick to one partition while they arrive together, and then move to the next.

Failed records are retried until none has been written for --timeout. The command then exits, and reports how many were written. If the
input is still open, as from `tail -f`, only the expired records fail, and the command continues with the next.

Examples:
    seq 10 | ottla produce numbers
    echo 'alice:{\"amount\": 7}' | ottla produce orders --key-separator : --header source=shell
    echo '{\"name\": \"Ada\"}' | ottla produce users --encode"
)]
pub(super) struct Produce {
    /// The topic to write to
    topic: String,

    /// Separator between key and value; without it, the whole line is the value
    #[arg(short, long, value_name = "TEXT")]
    key_separator: Option<String>,

    /// A header for every record; can be repeated
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    header: Vec<(String, String)>,

    /// Read each line as a record in JSON, as `ottla consume --json` and `ottla log stray export` print it
    #[arg(long, conflicts_with_all = ["key_separator", "header"])]
    from_json: bool,

    /// Keep every byte of a line: carriage returns and byte order marks stay, and UTF-16 is not converted
    #[arg(long)]
    raw: bool,

    /// Write to this partition only
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,

    /// The replicas that must acknowledge a record
    #[arg(long, value_enum, allow_negative_numbers = true, default_value_t = Acks::All)]
    acks: Acks,

    /// Disable idempotence: a retry after a lost response can then duplicate records
    #[arg(long)]
    no_idempotence: bool,

    /// The compression codec
    #[arg(short = 'z', long, value_enum, default_value_t = Codec::None)]
    compression: Codec,

    #[command(flatten)]
    encoding: Encoding,

    #[command(flatten)]
    pub(super) connect: Connect,

    #[command(flatten)]
    output: Output,

    /// Read lines as Kafka's console producer does, and print no summary.
    #[arg(skip)]
    pub(super) is_console_producer: bool,
}

/// `acks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Acks {
    /// All in-sync replicas, on disk
    #[value(alias = "-1")]
    All,
    /// The leader
    #[value(name = "1", alias = "leader")]
    Leader,
    /// None: the broker sends no response, and losses go unnoticed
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
    /// The failed records that may have been written nevertheless.
    in_doubt: u64,
}

/// The reason that the command stopped reading its input.
enum End {
    /// Each line was written, or failed individually.
    Delivered,
    /// No record was written for the whole timeout, and the rest of the input was not sent.
    TimedOut {
        /// The last error.
        reason: String,
        /// False if there was more input than could be counted.
        is_counted: bool,
    },
}

pub(super) fn run(produce: &Produce) -> anyhow::Result<()> {
    let has_keys = produce.from_json || produce.key_separator.as_ref().is_some_and(|separator| !separator.is_empty());
    ensure!(has_keys || !produce.encoding.has_keys(), "--encode-key needs keys: add --key-separator or --from-json");
    produce.connect.run(async |session| {
        let encoders = produce.encoding.encoders(session, &produce.topic).await?;
        let mut producer = produce.producer(session).await?;
        let mut tally = Tally::default();
        let input = send_input(session, produce, &encoders, &mut producer, &mut tally).await;
        if !matches!(input, Ok(End::TimedOut { .. })) {
            producer.flush().await.map_err(|error| {
                session.advise(error.into()).context(format!("{}, of which some may be lost", produce.summary(tally)))
            })?;
        }
        let shown = produce.show(tally);
        match input {
            Err(error) => Err(error.context(format!("{}, then stopped", produce.summary(tally)))),
            Ok(End::Delivered) if tally.failed == 0 => shown,
            Ok(End::Delivered) => bail!(tally.failure(&produce.topic)),
            Ok(End::TimedOut { reason, is_counted }) => {
                bail!("{}: timed out after {:?}: {reason}", produce.shortfall(tally, is_counted), session.timeout())
            }
        }
    })
}

/// Sends a record for each line of standard input. Errors: a line is invalid or unreadable. All lines before it are sent, and counted in
/// `tally`.
async fn send_input(
    session: &Session,
    produce: &Produce,
    encoders: &Encoders,
    producer: &mut Producer<'_>,
    tally: &mut Tally,
) -> anyhow::Result<End> {
    let workers = ThreadWorkers::new(1);
    let mut lines = Lines::read(std::io::stdin(), produce.mode(), &workers);
    let clock = SystemClock::new();
    let has_other_partitions = produce.partition.is_none() && producer.partition_count() > 1;
    let mut queued_bytes = 0;
    let mut timeout_reason = None;
    while let Some(mut available) = lines.next().await? {
        tally.skipped += available.extract_if(.., |line| produce.skips(line)).count() as u64;
        queued_bytes += available.iter().map(|line| size_of::<ProducerRecord>() + line.text.len()).sum::<usize>();
        let mut records = Vec::with_capacity(available.len());
        let parsed = produce.parse(available, encoders, clock.wall(), &mut records);
        let may_overtake =
            has_other_partitions && parsed.is_ok() && timeout_reason.is_none() && queued_bytes < OVERTAKING_BYTES_MAX;
        let sending = producer.send_reporting(records, |report| {
            timeout_reason = account(session, report, tally).or(timeout_reason.take())
        });
        if may_overtake {
            tokio::select! {
                biased;
                () = sending => (),
                // The records stay queued, so one partition does not hold up the lines for the others.
                () = lines.await_line(OVERTAKE_AFTER) => continue,
            }
        } else {
            lines.read_during(session.timeout() / 2, sending).await;
        }
        queued_bytes = 0;
        if let Some(reason) = timeout_reason.take()
            && lines.are_waiting()
        {
            let is_counted = lines.skip(COUNTING_MAX).await;
            fail_unsent(lines.count(), tally);
            return Ok(End::TimedOut { reason, is_counted });
        }
        parsed?;
    }
    Ok(End::Delivered)
}

/// Adds `report` to `tally`, and prints a line for each failed batch. Returns the last error if the producer timed out.
fn account(session: &Session, report: DeliveryReport, tally: &mut Tally) -> Option<String> {
    tally.written += report.written;
    let mut timeout_reason = None;
    for DeliveryFailure { error, timed_out, batches } in report.failures {
        let reason = match error {
            // The usual advice is about addresses that have never worked.
            Error::Cluster(ClusterError::Broker(BrokerError::Unreachable { endpoint, source }))
                if tally.written > 0 =>
            {
                format!("{endpoint} has become unreachable ({source})")
            }
            other => format!("{:#}", session.advise(other.into())),
        };
        for batch in &batches {
            tally.add_failed(batch);
            note(describe_lines(batch, timed_out.then(|| session.timeout()), &reason));
        }
        timeout_reason = timed_out.then_some(reason).or(timeout_reason);
    }
    timeout_reason
}

/// Counts those of the first `lines` lines as failed that `tally` does not have yet.
fn fail_unsent(lines: u64, tally: &mut Tally) {
    let first = tally.lines() + 1;
    match lines.saturating_sub(tally.lines()) {
        0 => return,
        1 => note(format_args!("line {first}: not sent")),
        count => note(format_args!("{count} lines from {first} to {lines}: not sent")),
    }
    tally.failed = lines - tally.written - tally.skipped;
}

impl Produce {
    /// Creates the producer. Errors: the topic or the chosen partition does not exist, among others.
    async fn producer<'a>(&'a self, session: &'a Session) -> anyhow::Result<Producer<'a>> {
        let topic = &self.topic;
        let producer =
            Producer::new(session.client(), topic, self.options()).await.map_err(|error| match error.code() {
                Some(ErrorCode::UnknownTopicOrPartition) => ottla_admin::Error::UnknownTopic(topic.clone()),
                _ => error.into(),
            })?;
        let count = producer.partition_count();
        if let Some(partition) = self.partition.filter(|partition| *partition >= count) {
            bail!(ottla_admin::Error::UnknownPartition { topic: topic.clone(), partition, count: count.try_into()? });
        }
        Ok(producer)
    }

    fn options(&self) -> ProducerOptions {
        let acks = match self.acks {
            Acks::All => ottla_client::Acks::All,
            Acks::Leader => ottla_client::Acks::Leader,
            Acks::None => ottla_client::Acks::None,
        };
        ProducerOptions { acks, enable_idempotence: !self.no_idempotence, compression: self.compression.into() }
    }

    fn mode(&self) -> Mode {
        match self {
            Produce { is_console_producer: true, .. } => Mode::Kafka,
            Produce { raw: true, .. } => Mode::Raw,
            _ => Mode::Text,
        }
    }

    /// Returns true for a blank line that cannot be a record. Kafka's console producer fails at one.
    fn skips(&self, line: &Line) -> bool {
        let is_blank = line.text.trim_ascii().is_empty();
        is_blank
            && !self.is_console_producer
            && (self.from_json || self.encoding.has_values() || self.key_and_value(line).is_err())
    }

    /// Appends a record for each of `lines`, with the line's number as its id. Errors: a line is invalid; all before it are appended.
    fn parse(
        &self,
        lines: Vec<Line>,
        encoders: &Encoders,
        timestamp: Timestamp,
        records: &mut Vec<ProducerRecord>,
    ) -> anyhow::Result<()> {
        let headers: Arc<[_]> =
            self.header.iter().map(|(name, value)| (name.clone(), Some(value.clone().into()))).collect();
        for line in lines {
            if self.from_json {
                let record = json::parse(&line, encoders, self.partition, timestamp);
                let record = record.with_context(|| format!("line {} is not a record in JSON", line.number))?;
                records.push(encoders.apply(record)?);
                continue;
            }
            let (key, value) = self.key_and_value(&line)?;
            let (id, partition, headers) = (line.number, self.partition, headers.clone());
            let record = ProducerRecord { id, partition, timestamp, key, value: Some(value), headers };
            encoders.check_not_null(&record)?;
            records.push(encoders.apply(record)?);
        }
        Ok(())
    }

    fn show(&self, tally: Tally) -> anyhow::Result<()> {
        if self.is_console_producer {
            return Ok(());
        }
        let Tally { written, failed, in_doubt, .. } = tally;
        let shown = Written { topic: &self.topic, written, failed, in_doubt };
        self.output.show(&shown, &format_args!("{}\n", self.summary(tally)))
    }

    fn summary(&self, tally: Tally) -> String {
        let verb = if self.acks == Acks::None { "sent" } else { "wrote" };
        format!("{verb} {} to {}", counted(tally.written, "record", "records"), self.topic)
    }

    /// Says how many records were written and how many were not, after a timeout.
    fn shortfall(&self, tally: Tally, is_counted: bool) -> String {
        let verb = if self.acks == Acks::None { "were sent" } else { "were" };
        let words = tally.failure_and_success(&self.topic, verb);
        match is_counted {
            true => words,
            false => format!("{words}; the input after line {} was not read", tally.lines()),
        }
    }

    fn key_and_value(&self, line: &Line) -> anyhow::Result<(Option<Bytes>, Bytes)> {
        let Some(separator) = self.key_separator.as_deref().filter(|separator| !separator.is_empty()) else {
            return Ok((None, line.text.clone()));
        };
        let found = line.text.windows(separator.len()).position(|window| window == separator.as_bytes());
        match found {
            Some(at) => Ok((Some(line.text.slice(..at)), line.text.slice(at + separator.len()..))),
            None => bail!("line {} has no {separator:?} to separate key and value", line.number),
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
    fn options_become_those_of_the_producer() {
        assert_eq!(produce(&[]).options(), ProducerOptions::default());
        assert_eq!(produce(&["--acks", "-1"]).options().acks, ottla_client::Acks::All);
        assert_eq!(produce(&["--acks", "1"]).options().acks, ottla_client::Acks::Leader);
        assert!(!produce(&["--no-idempotence"]).options().enable_idempotence);
    }

    #[test]
    fn a_blank_line_is_skipped_only_if_it_cannot_be_a_record() {
        assert!(produce(&["-k", ":"]).skips(&line(1, "")));
        assert!(produce(&["--from-json"]).skips(&line(1, " ")));
        assert!(!produce(&[]).skips(&line(1, "")));
        assert!(!produce(&["-k", "\t"]).skips(&line(1, "\t")));
        assert!(!Produce { is_console_producer: true, ..produce(&["-k", ":"]) }.skips(&line(1, "")));
    }
}
