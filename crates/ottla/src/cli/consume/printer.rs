//! [`Printer`]: formats records, up to the number that `--max-messages` allows.

use std::io::{self, IsTerminal as _};
use std::ops::ControlFlow;

use anyhow::ensure;
use ottla_admin::schemas::{Decoded, Part, names_schema};
use ottla_admin::text::counted;
use ottla_records::Record;

use super::Consume;
use super::decoded::DecodedRecord;
use super::format::Format;
use crate::cli::terminal::output::note;

/// Formats records and counts them.
pub(super) struct Printer<'a> {
    consume: &'a Consume,
    format: Format,
    /// Number of records that may still be printed.
    left: u64,
    /// Number of records that `--decode` has failed on.
    undecoded: u64,
    /// True until a person has been told that `--decode` exists.
    may_advise: bool,
}

impl<'a> Printer<'a> {
    /// A printer with the options of `consume`.
    pub(super) fn new(consume: &'a Consume) -> Printer<'a> {
        let left = consume.max_messages.unwrap_or(u64::MAX);
        let may_advise = consume.console.is_none() && io::stdout().is_terminal();
        Printer { consume, format: consume.format(), left, undecoded: 0, may_advise }
    }

    /// Returns true if no more records are to be printed.
    pub(super) fn is_done(&self) -> bool {
        self.left == 0 || self.consume.console.as_ref().is_some_and(|console| console.is_idle())
    }

    /// Appends a record to `out`. Returns `Break` if it is the last that is to be printed.
    pub(super) fn print(
        &mut self,
        out: &mut Vec<u8>,
        partition: i32,
        record: &Record,
    ) -> anyhow::Result<ControlFlow<()>> {
        if self.may_advise && has_schema(record) {
            self.may_advise = false;
            note("these records seem to have a schema: add --decode to print them as JSON");
        }
        self.write(out, partition, record, [None, None])
    }

    /// The topic of the records.
    pub(super) fn topic(&self) -> &str {
        &self.consume.topic
    }

    /// Adds a record to `fetched`, to be decoded and printed later. Returns `Break` if it is the last that is to be printed.
    pub(super) fn hold(&self, fetched: &mut Vec<(i32, Record)>, partition: i32, record: &Record) -> ControlFlow<()> {
        let mut record = record.clone();
        if self.format == Format::Value {
            // A key that is not printed needs no schema.
            record.key = None;
        }
        fetched.push((partition, record));
        if fetched.len() as u64 >= self.left { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Appends a record to `out`, and reports the parts that were not decoded.
    pub(super) fn print_decoded(&mut self, out: &mut Vec<u8>, decoded: &DecodedRecord) -> anyhow::Result<()> {
        let DecodedRecord { partition, record, key, value, failures } = decoded;
        for failure in failures {
            note(format_args!("offset {} of partition {partition}: {failure}", record.offset.0));
        }
        self.undecoded += u64::from(!failures.is_empty());
        self.write(out, *partition, record, [key.as_ref(), value.as_ref()]).map(drop)
    }

    /// Errors: some records were printed without being decoded.
    pub(super) fn check_decoded(&self) -> anyhow::Result<()> {
        ensure!(self.undecoded == 0, "{} could not be decoded", counted(self.undecoded, "record", "records"));
        Ok(())
    }

    fn write(
        &mut self,
        out: &mut Vec<u8>,
        partition: i32,
        record: &Record,
        decoded: [Option<&Decoded>; 2],
    ) -> anyhow::Result<ControlFlow<()>> {
        let Consume { topic, key_separator, console, .. } = self.consume;
        match console {
            Some(console) => console.print(out, partition, record),
            None => {
                self.format.write(out, topic, partition, record, decoded, key_separator.as_deref().unwrap_or("\t"))?
            }
        }
        self.left -= 1;
        Ok(if self.is_done() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Uncounts records that were formatted and then discarded.
    pub(super) fn uncount(&mut self, records: u64) {
        self.left += records;
        self.consume.console.iter().for_each(|console| console.uncount(records));
    }
}

fn has_schema(record: &Record) -> bool {
    let has_header = record.headers.iter().any(|header| header.key == Part::Value.header());
    has_header || record.value.as_deref().is_some_and(names_schema)
}
