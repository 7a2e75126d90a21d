//! `ottla consume`: shows the records of a topic, read alone or as a member of a group.

mod fetcher;
mod format;
mod group;
mod isolation;
mod printer;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use ottla_records::Record;

use self::fetcher::Fetcher;
use self::format::Format;
use self::isolation::Isolation;
use self::printer::Printer;
use super::connect::{Connect, Session};
use super::kafka_tools::Console;
use super::offsets::{self, Position};
use super::output::{Stdout, check_reader_of_stdout};
use super::place::Place;
use super::topic;

/// The arguments of `ottla consume`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Without --exit or --max-messages it goes on as records come, until it is interrupted.

--from takes a word, an offset, a time, or how long ago:
    beginning    end    42    2026-11-24T10:00:00Z    15m    @1797545431445
A day alone, as 2026-11-24, begins in UTC; @ stands before the milliseconds of a record's timestamp.

With --group it shares the topic's partitions with the group's other members, whatever client they are, and goes on where the group
was. What it has shown is committed once a second, when the group rebalances, and before it ends: what is killed shows some records
again after its restart, and loses none. --from is then for partitions of which the group has committed nothing.

Examples:
    ottla consume numbers --exit
    ottla consume orders --from 1h --format json
    ottla consume orders --group email-service")]
pub(super) struct Consume {
    /// The topic to read
    topic: String,

    /// Read as a member of this consumer group
    #[arg(short, long)]
    group: Option<String>,

    /// Where to begin
    #[arg(
        short,
        long,
        value_name = "WHERE",
        default_value = "beginning",
        allow_hyphen_values = true,
        value_parser = Place::parse
    )]
    from: Place,

    /// Read this partition only; may be given more than once
    #[arg(
        short,
        long,
        allow_negative_numbers = true,
        value_parser = clap::value_parser!(i32).range(0..),
        conflicts_with = "group"
    )]
    partition: Vec<i32>,

    /// Exit after so many records
    #[arg(short = 'n', long, value_name = "COUNT", allow_negative_numbers = true)]
    max_messages: Option<u64>,

    /// Exit once everything that was there at the start has been read
    #[arg(short, long)]
    exit: bool,

    /// Which records of transactions to show
    #[arg(long, value_enum, default_value_t = Isolation::ReadUncommitted)]
    isolation: Isolation,

    /// How to show records [default: value, or key-value with --key-separator]
    #[arg(long, value_enum)]
    format: Option<Format>,

    /// What to put between key and value; a tab if not given
    #[arg(short, long, value_name = "TEXT")]
    key_separator: Option<String>,

    /// The same as --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,

    #[command(flatten)]
    pub(super) connect: Connect,

    /// Set if the command was called as Kafka's console consumer.
    #[arg(skip)]
    pub(super) console: Option<Box<Console>>,
}

impl Consume {
    /// The offsets of `--from`. For `read_committed`, the end lies before the records of open transactions, which may yet be committed.
    async fn starts(&self, session: &Session, partitions: &[i32]) -> anyhow::Result<BTreeMap<i32, i64>> {
        let may_be_end = matches!(self.from, Place::Position(Position::End | Position::Time(_)));
        let ends = match self.isolation.end() {
            end @ Position::StableEnd if may_be_end => offsets::find(session, &self.topic, partitions, end).await?,
            _ => BTreeMap::new(),
        };
        let mut starts = self.from.find(session, &self.topic, partitions).await?;
        for (partition, end) in ends {
            starts.entry(partition).and_modify(|start| *start = end.min(*start));
        }
        Ok(starts)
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
        let partitions = partitions(session, consume).await?;
        match &consume.group {
            None => read(session, consume, &partitions).await,
            Some(group) => group::read(session, consume, group).await,
        }
    })
}

async fn partitions(session: &Session, consume: &Consume) -> anyhow::Result<Vec<i32>> {
    let existing = topic::partitions(session, &consume.topic).await?;
    if consume.partition.is_empty() {
        return Ok(existing);
    }
    if let Some(missing) = consume.partition.iter().find(|partition| !existing.contains(partition)) {
        bail!(topic::no_partition(&consume.topic, *missing, existing.len()));
    }
    let chosen: BTreeSet<i32> = consume.partition.iter().copied().collect();
    Ok(chosen.into_iter().collect())
}

/// Reads until all records that were there at the start are shown (`--exit`), or as many as `--max-messages` says.
async fn read(session: &Session, consume: &Consume, partitions: &[i32]) -> anyhow::Result<()> {
    let positions = consume.starts(session, partitions).await?;
    let ends = match consume.exit {
        true => Some(offsets::find(session, &consume.topic, partitions, consume.isolation.end()).await?),
        false => None,
    };
    let mut fetcher = Fetcher::new(session, &consume.topic, positions, ends.as_ref(), consume.isolation);
    fetcher.return_to_log().await?;
    let (mut printer, mut out, mut line) = (Printer::new(consume), Stdout::open(), Vec::new());
    while !printer.is_done() && !fetcher.is_finished() {
        let print = |partition, record: &Record| {
            line.clear();
            let flow = printer.print(&mut line, partition, record)?;
            out.write(&line).map(|()| flow)
        };
        fetcher.fetch(print).await?;
        out.flush()?;
        check_reader_of_stdout()?;
    }
    Ok(())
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
