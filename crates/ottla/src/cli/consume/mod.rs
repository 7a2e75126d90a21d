//! `ottla consume`: prints the records of a topic, read alone or as a member of a group.

mod decoded;
mod format;
mod group;
mod printer;

use clap::ValueEnum;
use ottla_admin::offsets::OffsetSpec;
use ottla_client::{ConsumerEvent, ConsumerOptions, Fetcher};
use ottla_records::Record;

use self::decoded::decode_all;
use self::format::Format;
use self::printer::Printer;
use super::args::offset_spec;
use super::connect::{Connect, Session};
use super::kafka_tools::Console;
use super::terminal::output::{Stdout, check_reader_of_stdout, note};

/// The arguments of `ottla consume`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Without --exit or --max-messages, the command waits for new records until it is interrupted.

--from takes a keyword, an offset, a time, or an age:
    beginning    end    42    2026-11-24T10:00:00Z    15m    @1797545431445
A date without a time, such as 2026-11-24, is midnight UTC. @ precedes a timestamp in milliseconds.

With --group, the command shares the topic's partitions with the other members of the group, and resumes at the committed offsets.
It commits the offsets of printed records every second, before a rebalance, and on exit. If it is killed, it prints some records again
after a restart, and loses none. --from then applies only to partitions without a committed offset.

With --decode, a value that cannot be decoded is printed as it is and reported, and the exit code is 1. Keys need no schema.

Examples:
    ottla consume numbers --exit
    ottla consume users --decode
    ottla consume orders --from 1h --format json
    ottla consume orders --group email-service")]
pub(super) struct Consume {
    /// The topic to read
    topic: String,

    /// Read as a member of this consumer group
    #[arg(short, long)]
    group: Option<String>,

    /// The position to start from
    #[arg(
        short,
        long,
        value_name = "WHERE",
        default_value = "beginning",
        allow_hyphen_values = true,
        value_parser = offset_spec::parse
    )]
    from: OffsetSpec,

    /// Read this partition only; can be repeated
    #[arg(
        short,
        long,
        allow_negative_numbers = true,
        value_parser = clap::value_parser!(i32).range(0..),
        conflicts_with = "group"
    )]
    partition: Vec<i32>,

    /// Exit after this many records
    #[arg(short = 'n', long, value_name = "COUNT", allow_negative_numbers = true)]
    max_messages: Option<u64>,

    /// Exit at the end offsets that the partitions had at the start
    #[arg(short, long)]
    exit: bool,

    /// The isolation level
    #[arg(long, value_enum, default_value_t = Isolation::ReadUncommitted)]
    isolation: Isolation,

    /// The output format [default: value, or key-value with --key-separator]
    #[arg(long, value_enum)]
    format: Option<Format>,

    /// Separator between key and value [default: a tab]
    #[arg(short, long, value_name = "TEXT")]
    key_separator: Option<String>,

    /// The same as --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,

    /// Decode keys and values to JSON, with their schemas from the registry
    #[arg(long)]
    decode: bool,

    #[command(flatten)]
    pub(super) connect: Connect,

    /// Set if the command was called as Kafka's console consumer.
    #[arg(skip)]
    pub(super) console: Option<Box<Console>>,
}

/// `isolation.level`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Isolation {
    /// All records, including those of open and aborted transactions
    ReadUncommitted,
    /// Committed and non-transactional records, up to the first open transaction
    ReadCommitted,
}

impl Consume {
    fn options(&self) -> ConsumerOptions {
        let isolation = match self.isolation {
            Isolation::ReadUncommitted => ottla_client::Isolation::ReadUncommitted,
            Isolation::ReadCommitted => ottla_client::Isolation::ReadCommitted,
        };
        ConsumerOptions { start: self.from.into(), stop_at_end: self.exit, isolation, on_event: report }
    }

    fn format(&self) -> Format {
        match (self.json, self.format, &self.key_separator) {
            (true, _, _) => Format::Json,
            (false, Some(format), _) => format,
            (false, None, Some(_)) => Format::KeyValue,
            (false, None, None) => Format::Value,
        }
    }
}

pub(super) fn run(consume: &Consume) -> anyhow::Result<()> {
    consume.connect.run(async |session| {
        let partitions = session.topic(&consume.topic).await?.select(&consume.partition)?;
        match &consume.group {
            None => read(session, consume, &partitions).await,
            Some(group) => group::read(session, consume, group).await,
        }
    })
}

/// Reads `partitions` without a group, until `--exit` or `--max-messages` ends it.
async fn read(session: &Session, consume: &Consume, partitions: &[i32]) -> anyhow::Result<()> {
    let mut fetcher = Fetcher::new(session.client(), &consume.topic, partitions, consume.options()).await?;
    let (mut printer, mut out, mut line) = (Printer::new(consume), Stdout::open(), Vec::new());
    while !printer.is_done() && !fetcher.is_finished() {
        if consume.decode {
            print_decoded(session, &mut fetcher, &mut printer, &mut out).await?;
        } else {
            let print = |partition, record: &Record| {
                line.clear();
                let flow = printer.print(&mut line, partition, record)?;
                out.write(&line).map(|()| flow)
            };
            fetcher.fetch(print).await?;
        }
        out.flush()?;
        check_reader_of_stdout()?;
    }
    printer.check_decoded()
}

/// Fetches once. The records are decoded afterwards, because that may have to wait for the registry.
async fn print_decoded(
    session: &Session,
    fetcher: &mut Fetcher<'_>,
    printer: &mut Printer<'_>,
    out: &mut Stdout,
) -> anyhow::Result<()> {
    let mut fetched = Vec::new();
    let outcome = fetcher.fetch(|partition, record| anyhow::Ok(printer.hold(&mut fetched, partition, record))).await;
    let mut line = Vec::new();
    for decoded in decode_all(session, printer.topic(), fetched).await? {
        line.clear();
        printer.print_decoded(&mut line, &decoded)?;
        out.write(&line)?;
    }
    outcome
}

fn report(event: ConsumerEvent) {
    match event {
        ConsumerEvent::OffsetReset { partition, from, to, log_start_offset, high_watermark } => note(format_args!(
            "offset {from} is out of range for partition {partition} ({log_start_offset} to {high_watermark}): reset to {to}"
        )),
        ConsumerEvent::LogTruncated { partition, from, to } => note(format_args!(
            "partition {partition} has lost records in an unclean election: going back from offset {from} to {to}"
        )),
        ConsumerEvent::PartitionUnavailable { partition } => {
            note(format_args!("partition {partition} is unavailable, and will be read when it has a leader again"));
        }
        ConsumerEvent::WaitingForTransaction => {
            note(
                "waiting for an open transaction with pending offsets of the group: see `ottla transaction list --open`",
            );
        }
        ConsumerEvent::CommitLost => {
            note(
                "the commit failed because the group has rebalanced: records since the last commit will be delivered again",
            );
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
        consume: Consume,
    }

    #[test]
    fn a_key_separator_makes_keys_visible() {
        let check = |arguments: &[&str], format| {
            let parsed = Parsed::parse_from(["consume", "topic"].iter().chain(arguments));
            assert_eq!(parsed.consume.format(), format, "{arguments:?}");
        };
        check(&[], Format::Value);
        check(&["-k", ":"], Format::KeyValue);
        check(&["-k", ":", "--format", "json"], Format::Json);
        check(&["--json"], Format::Json);
    }
}
