//! [`Printer`]: formats records, up to the number that `--max-messages` allows.

use std::ops::ControlFlow;

use ottla_records::Record;

use super::Consume;
use super::format::Format;

/// Formats records and counts them.
pub(super) struct Printer<'a> {
    consume: &'a Consume,
    format: Format,
    /// Number of records that may still be printed.
    left: u64,
}

impl<'a> Printer<'a> {
    /// A printer with the options of `consume`.
    pub(super) fn new(consume: &'a Consume) -> Printer<'a> {
        Printer { consume, format: consume.format(), left: consume.max_messages.unwrap_or(u64::MAX) }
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
        let Consume { topic, key_separator, console, .. } = self.consume;
        match console {
            Some(console) => console.print(out, partition, record),
            None => self.format.write(out, topic, partition, record, key_separator.as_deref().unwrap_or("\t"))?,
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
