//! Reads as a member of a group. Fetched records are formatted into [`Pages`], the [`Writer`] writes these to standard output, and the
//! offsets of written records are committed.

mod pages;
mod writer;
mod written;

use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_client::GroupConsumer;
use ottla_net::timer;
use ottla_records::Record;

use self::pages::Pages;
use self::writer::Writer;
use super::Consume;
use super::decoded::decode_all;
use super::printer::Printer;
use crate::cli::connect::Session;
use crate::cli::terminal::stop_signal::StopSignal;

/// Time that the last commit may take after an interrupt.
const INTERRUPTED_CLOSE_MAX: Duration = Duration::from_secs(5);

/// Time to wait for a page that is being written before partitions are revoked. The reader of standard output may take hours for the page;
/// its records are then delivered again.
const LAST_PAGE_MAX: Duration = Duration::from_secs(1);

/// The error of a member whose last commit failed.
const NOT_COMMITTED: &str = "the final commit failed, so some printed records will be delivered again";

/// Reads until `--exit` or `--max-messages` ends it, or a signal arrives. Then commits what was printed, and leaves the group.
pub(super) async fn read(session: &Session, consume: &Consume, group: &str) -> anyhow::Result<()> {
    let mut stop = StopSignal::listen()?;
    let mut pipeline = Pipeline {
        consumer: GroupConsumer::new(session.client(), group, &consume.topic, consume.options()),
        printer: Printer::new(consume),
        pages: Pages::default(),
        writer: Writer::new(),
        registry: consume.decode.then_some(session),
    };
    let (outcome, close_max) = tokio::select! {
        biased;
        () = stop.received() => (Ok(()), INTERRUPTED_CLOSE_MAX),
        outcome = pipeline.run() => (outcome, session.timeout()),
    };
    let decoded = pipeline.printer.check_decoded();
    let closed = timer::timeout(close_max, pipeline.close()).await;
    outcome
        .and(closed.unwrap_or_else(|_| Err(anyhow!("{NOT_COMMITTED}: the group's coordinator did not respond"))))
        .and(decoded)
}

/// The stages between the group and standard output.
struct Pipeline<'a> {
    consumer: GroupConsumer<'a>,
    printer: Printer<'a>,
    pages: Pages,
    writer: Writer,
    /// The source of schemas, if records are decoded.
    registry: Option<&'a Session>,
}

impl Pipeline<'_> {
    /// Runs until no more records are to be printed. The future may be dropped at any time; [`Pipeline::close`] has to follow.
    async fn run(&mut self) -> anyhow::Result<()> {
        loop {
            self.consumer.join().await?;
            while self.consumer.is_assigned() {
                if self.printer.is_done() || self.consumer.is_finished().await? {
                    return Ok(());
                }
                match self.registry {
                    Some(session) => self.fetch_decoded(session).await?,
                    None => self.fetch().await?,
                }
                self.write().await?;
            }
            // The next owners of the partitions print the rest.
            self.printer.uncount(self.pages.clear());
            self.await_last_page().await;
        }
    }

    /// Commits the offsets of written records, and leaves the group.
    async fn close(mut self) -> anyhow::Result<()> {
        self.await_last_page().await;
        self.consumer.close().await.context(NOT_COMMITTED)
    }

    async fn fetch(&mut self) -> anyhow::Result<()> {
        let Pipeline { consumer, printer, pages, .. } = self;
        let print = |partition, record: &Record| {
            pages.add(partition, record.offset.0, |page| printer.print(page, partition, record))
        };
        if let Some(positions) = consumer.fetch(print).await? {
            pages.finish(positions);
        }
        Ok(())
    }

    /// If the group rebalances meanwhile, the records are left to the next owners of their partitions.
    async fn fetch_decoded(&mut self, session: &Session) -> anyhow::Result<()> {
        let Pipeline { consumer, printer, pages, .. } = self;
        let mut fetched = Vec::new();
        let hold = |partition, record: &Record| anyhow::Ok(printer.hold(&mut fetched, partition, record));
        let Some(positions) = consumer.fetch(hold).await? else { return Ok(()) };
        let Some(all) = consumer.keep_alive(decode_all(session, printer.topic(), fetched)).await? else {
            return Ok(());
        };
        for decoded in all? {
            pages.add(decoded.partition, decoded.record.offset.0, |page| printer.print_decoded(page, &decoded))?;
        }
        pages.finish(positions);
        Ok(())
    }

    /// Writes the fetched records, until the group rebalances.
    async fn write(&mut self) -> anyhow::Result<()> {
        while let Some(written) = self.consumer.keep_alive(self.writer.finish()).await? {
            self.consumer.store_offsets(self.writer.take_offsets());
            written?;
            match self.pages.pop() {
                Some(page) => self.writer.begin(page),
                None => return Ok(()),
            }
        }
        Ok(())
    }

    /// Waits briefly for the page that is being written, so that its offsets can still be committed. They are discarded after that.
    async fn await_last_page(&mut self) {
        // An error was reported before, or ends the next page.
        let _ = timer::timeout(LAST_PAGE_MAX, self.writer.finish()).await;
        self.consumer.store_offsets(self.writer.take_offsets());
        self.writer.disown();
    }
}
