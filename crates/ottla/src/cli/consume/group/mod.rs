//! Reads as a member of a group. The [`Seat`] gets and loses partitions, their fetched records become [`Pages`], the [`Writer`] writes
//! these, and the offsets of what was written are committed.

mod coordinator;
mod membership;
mod pages;
mod range;
mod seat;
mod shown;
mod writer;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_net::timer;
use ottla_records::Record;

use self::pages::Pages;
use self::seat::Seat;
use self::writer::Writer;
use super::Consume;
use super::fetcher::Fetcher;
use super::printer::Printer;
use crate::cli::connect::Session;
use crate::cli::offsets;
use crate::cli::stop_signal::StopSignal;

/// Time that the last commit may take after an interrupt.
const INTERRUPTED_END_MAX: Duration = Duration::from_secs(5);

/// Time to wait for a page that is being written before partitions are given up. The reader of standard output may take hours for the page;
/// its records are then shown again.
const LAST_PAGE_MAX: Duration = Duration::from_secs(1);

/// The error of a member that could not commit at its end.
const NOT_COMMITTED: &str = "not all that was shown is committed, and some of it will be shown again";

/// Reads until everything is shown that is to be, or a signal arrives. Then commits the offsets of what was shown, and leaves the group.
pub(super) async fn read(session: &Session, consume: &Consume, group: &str) -> anyhow::Result<()> {
    let mut stop = StopSignal::listen()?;
    let mut member = Member::new(session, consume, group);
    let (outcome, end_max) = tokio::select! {
        biased;
        () = stop.received() => (Ok(()), INTERRUPTED_END_MAX),
        outcome = member.read() => (outcome, session.timeout),
    };
    let ended = timer::timeout(end_max, member.end()).await;
    outcome.and(ended.unwrap_or_else(|_| Err(anyhow!("the group's coordinator does not answer: {NOT_COMMITTED}"))))
}

/// A member of a group.
struct Member<'a> {
    session: &'a Session,
    consume: &'a Consume,
    seat: Seat<'a>,
    /// Fetches from the partitions that the member has now.
    fetcher: Fetcher<'a>,
    printer: Printer<'a>,
    pages: Pages,
    writer: Writer,
    /// With `--exit`, the end of each partition when this member got it for the first time: it reads no further.
    ends: BTreeMap<i32, i64>,
}

impl<'a> Member<'a> {
    fn new(session: &'a Session, consume: &'a Consume, group: &'a str) -> Member<'a> {
        Member {
            session,
            consume,
            seat: Seat::new(session, group, &consume.topic),
            fetcher: Fetcher::new(session, &consume.topic, BTreeMap::new(), None, consume.isolation),
            printer: Printer::new(consume),
            pages: Pages::default(),
            writer: Writer::new(),
            ends: BTreeMap::new(),
        }
    }

    /// Reads until everything that is to be shown is shown. The future may be dropped at any time; [`Member::end`] has to follow.
    async fn read(&mut self) -> anyhow::Result<()> {
        loop {
            let partitions = self.seat.take().await?;
            self.begin(partitions).await?;
            while self.seat.is_kept() {
                let is_at_end = self.consume.exit && self.fetcher.is_finished();
                if self.printer.is_done() || (is_at_end && self.seat.has_whole_share().await?) {
                    return Ok(());
                }
                self.fetch().await?;
                self.show().await?;
            }
            // The next members that get the partitions show the rest.
            self.printer.take_back(self.pages.clear());
            self.await_last_page().await;
            self.seat.commit_or_lose().await?;
        }
    }

    /// Commits the offsets of what was shown, and leaves the group. Errors: some of them are not committed.
    async fn end(&mut self) -> anyhow::Result<()> {
        self.await_last_page().await;
        let committed = self.seat.commit().await;
        self.seat.leave().await;
        committed.context(NOT_COMMITTED)
    }

    /// Starts to read `partitions` where the group has stopped, or at `--from` if it has committed nothing. The seat may be
    /// lost meanwhile.
    async fn begin(&mut self, partitions: Vec<i32>) -> anyhow::Result<()> {
        let (session, topic, isolation) = (self.session, &self.consume.topic, self.consume.isolation);
        let Some(mut positions) = self.seat.committed(&partitions).await? else { return Ok(()) };
        let new: Vec<i32> = partitions.into_iter().filter(|partition| !positions.contains_key(partition)).collect();
        positions.extend(self.consume.starts(session, &new).await?);
        if self.consume.exit {
            let is_unbounded = |partition: &&i32| !self.ends.contains_key(partition);
            let unbounded: Vec<i32> = positions.keys().filter(is_unbounded).copied().collect();
            self.ends.extend(offsets::find(session, topic, &unbounded, isolation.end()).await?);
        }
        let ends = self.consume.exit.then_some(&self.ends);
        self.fetcher = Fetcher::new(session, topic, positions, ends, isolation);
        self.fetcher.return_to_log().await?;
        // The position where reading begins is committed too, so that the group's lag is known from then on.
        self.seat.on_shown(self.fetcher.positions());
        Ok(())
    }

    async fn fetch(&mut self) -> anyhow::Result<()> {
        let Member { seat, fetcher, printer, pages, .. } = self;
        let print = |partition, record: &Record| {
            pages.add(partition, record.offset.0, |page| printer.print(page, partition, record))
        };
        if let Some(fetched) = seat.keep(fetcher.fetch(print)).await? {
            fetched?;
            self.pages.finish(self.fetcher.positions());
        }
        Ok(())
    }

    /// Shows the fetched records, until the group rebalances.
    async fn show(&mut self) -> anyhow::Result<()> {
        while let Some(written) = self.seat.keep(self.writer.finish()).await? {
            self.seat.on_shown(self.writer.take_shown());
            written?;
            match self.pages.pop() {
                Some(page) => self.writer.begin(page),
                None => return Ok(()),
            }
        }
        Ok(())
    }

    /// Waits a moment for the page that is being written, so that it can still be committed. After that its offsets are no longer this
    /// member's to commit.
    async fn await_last_page(&mut self) {
        // An error was reported before, or ends the next page.
        let _ = timer::timeout(LAST_PAGE_MAX, self.writer.finish()).await;
        self.seat.on_shown(self.writer.take_shown());
        self.writer.disown();
    }
}
