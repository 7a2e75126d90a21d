//! The clients on Redis' protocol. Each talks to one node until that fails, and then to the next.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use history::streams::{Ack, Delivery, Entry, EntryId, Outcome, Read, Span};
use testkit::{Resp, RespClient, StreamEntry, StreamId, wait};

use super::run::{Run, Stream};
use crate::queues::support::wall_ms;

/// A worker leaves one in so many new entries pending, so that each fault finds some.
const LEFT_PENDING: u64 = 16;

/// The idle time after which those are claimed.
const CLAIM_AFTER_MS: u64 = 1_500;

/// The pause after a failure, and between two writes.
const PAUSE: Duration = Duration::from_millis(10);

/// A client of one stream.
pub(super) struct Client<'r> {
    run: &'r Run,
    stream: &'r Stream,
    node: usize,
    connection: Option<RespClient>,
}

impl<'r> Client<'r> {
    pub(super) fn new(run: &'r Run, stream: &'r Stream, node: usize) -> Self {
        Self { run, stream, node, connection: None }
    }

    /// Adds entries in pipelines of up to eight. With `has_own_ids` they are a little ahead of the clock, and of others' entries.
    pub(super) fn write(mut self, has_own_ids: bool) -> Result<()> {
        for length in (1..=8).cycle().take_while(|_| self.run.is_writing()) {
            let numbers = self.run.take_numbers(length);
            let id = if has_own_ids { format!("{}-*", wall_ms() + 3) } else { "*".into() };
            let lines: Vec<_> = numbers.clone().map(|n| format!("XADD {} {id} n {n}", self.stream.key)).collect();
            let (replies, span) = self.pipeline(&lines);
            for (number, reply) in numbers.zip(replies) {
                let outcome = match reply {
                    None => Outcome::Unknown,
                    Some(Resp::Error(text)) if is_passing(&text) => Outcome::Rejected,
                    Some(Resp::Error(text)) if has_own_ids && text.contains("equal or smaller") => Outcome::Rejected,
                    Some(reply) => Outcome::Added(entry_id(reply.id().context("XADD")?)),
                };
                self.stream.note_write(number, outcome, span);
            }
            pause(PAUSE);
        }
        Ok(())
    }

    pub(super) fn work(mut self, name: &str) -> Result<()> {
        let line = format!("XREADGROUP GROUP g {name} COUNT 100 BLOCK 200 STREAMS {} >", self.stream.key);
        while self.run.is_reading() {
            if let Some((reply, span)) = self.attempt(&line)? {
                let entries = self.note_deliveries(reply.entries_read()?, true, span)?;
                self.acknowledge(entries.iter().filter(|entry| entry.number % LEFT_PENDING != 0))?;
            }
        }
        Ok(())
    }

    /// Finishes the entries that workers have left, or whose delivery was lost on the way.
    pub(super) fn claim(mut self) -> Result<()> {
        let line = format!("XAUTOCLAIM {} g claimer {CLAIM_AFTER_MS} 0 COUNT 500", self.stream.key);
        while self.run.is_reading() {
            if let Some((reply, span)) = self.attempt(&line)? {
                let entries = self.note_deliveries(reply.items()?[1].clone().entries()?, false, span)?;
                self.acknowledge(entries.iter())?;
            }
            pause(10 * PAUSE);
        }
        Ok(())
    }

    pub(super) fn follow(mut self) -> Result<()> {
        let mut last = EntryId::default();
        while self.run.is_reading() {
            let line = format!("XREAD COUNT 500 BLOCK 200 STREAMS {} {last}", self.stream.key);
            if let Some((reply, span)) = self.attempt(&line)? {
                let read = Read { after: last, entries: numbered(reply.entries_read()?)?, reaches_end: false, span };
                last = read.entries.last().map_or(last, |entry| entry.id);
                self.stream.history().reads.push(read);
            }
            pause(PAUSE);
        }
        Ok(())
    }

    /// Notes all pending entries.
    pub(super) fn list_pending(&mut self) -> Result<()> {
        let (reply, span) = self.insist(&format!("XPENDING {} g - + 1000000", self.stream.key))?;
        let ids =
            reply.items()?.iter().map(|row| row.items()?[0].id().map(entry_id)).collect::<Result<BTreeSet<_>>>()?;
        self.stream.history().pending_lists.push((ids, span));
        Ok(())
    }

    /// True if the group has delivered all entries up to `last`, and none is pending.
    pub(super) fn is_group_done(&mut self, last: EntryId) -> Result<bool> {
        let (reply, _) = self.insist(&format!("XINFO GROUPS {}", self.stream.key))?;
        let group = reply.items()?.first().context("the group is gone")?;
        Ok(entry_id(group.get("last-delivered-id")?.id()?) >= last && group.get("pending")?.integer()? == 0)
    }

    pub(super) fn read_all(&mut self) -> Result<Read> {
        let begun_ns = self.run.now_ns();
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let last = entries.last().map(|entry| entry.id).unwrap_or_default();
            let (reply, span) = self.insist(&format!("XRANGE {} ({last} + COUNT 5000", self.stream.key))?;
            let page = reply.entries()?;
            if page.is_empty() {
                return Ok(Read {
                    after: EntryId::default(),
                    entries,
                    reaches_end: true,
                    span: Span { begun_ns, ..span },
                });
            }
            entries.extend(numbered(page)?);
        }
    }

    fn note_deliveries(&self, entries: Vec<StreamEntry>, is_new: bool, span: Span) -> Result<Vec<Entry>> {
        let entries = numbered(entries)?;
        self.stream.history().deliveries.extend(entries.iter().map(|entry| Delivery { entry: *entry, is_new, span }));
        Ok(entries)
    }

    /// Each entry gets an XACK of its own, whose reply tells if it was pending.
    fn acknowledge<'e>(&mut self, entries: impl Iterator<Item = &'e Entry>) -> Result<()> {
        let ids: Vec<EntryId> = entries.map(|entry| entry.id).collect();
        let lines: Vec<String> = ids.iter().map(|id| format!("XACK {} g {id}", self.stream.key)).collect();
        let (replies, span) = self.pipeline(&lines);
        for (id, reply) in ids.into_iter().zip(replies) {
            let count = successful(reply).context("XACK")?.map(|reply| reply.integer()).transpose()?;
            self.stream.note_ack(Ack { id, was_pending: count.map(|count| count == 1), span });
        }
        Ok(())
    }

    fn insist(&mut self, line: &str) -> Result<(Resp, Span)> {
        wait::for_up_to(wait::TIMEOUT, || self.attempt(line).transpose()).with_context(|| format!("{line} fails"))?
    }

    /// Returns `None` after a failure that a fault explains.
    fn attempt(&mut self, line: &str) -> Result<Option<(Resp, Span)>> {
        let (mut replies, span) = self.pipeline(&[line.to_owned()]);
        Ok(successful(replies.remove(0)).with_context(|| line.to_owned())?.map(|reply| (reply, span)))
    }

    /// Returns the reply to each line, if one came.
    fn pipeline(&mut self, lines: &[String]) -> (Vec<Option<Resp>>, Span) {
        let (begun_ns, mut replies) = (self.run.now_ns(), Vec::new());
        if self.exchange(lines, &mut replies).is_err() {
            self.node += 1;
            pause(PAUSE);
        }
        replies.resize(lines.len(), None);
        (replies, Span { begun_ns, ended_ns: self.run.now_ns() })
    }

    fn exchange(&mut self, lines: &[String], replies: &mut Vec<Option<Resp>>) -> Result<()> {
        let mut connection = self.connection.take().map_or_else(|| self.run.connect(self.node), Ok)?;
        connection
            .send_bytes(&lines.iter().flat_map(|line| RespClient::encode(line.split(' '))).collect::<Vec<_>>())?;
        for _ in lines {
            replies.push(Some(connection.receive()?));
        }
        self.connection = Some(connection);
        Ok(())
    }
}

fn is_passing(error: &str) -> bool {
    error.starts_with("TRYAGAIN")
}

/// Errors: the reply is an error that no fault explains.
fn successful(reply: Option<Resp>) -> Result<Option<Resp>> {
    match reply {
        Some(Resp::Error(text)) if is_passing(&text) => Ok(None),
        other => other.map(Resp::ok).transpose(),
    }
}

pub(super) fn entry_id(StreamId(ms, sequence): StreamId) -> EntryId {
    EntryId(ms, sequence)
}

fn numbered(entries: Vec<StreamEntry>) -> Result<Vec<Entry>> {
    let numbered = |entry: StreamEntry| match entry.words().strip_prefix("n ") {
        Some(number) => Ok(Entry { id: entry_id(entry.id), number: number.parse()? }),
        None => bail!("nobody has written {entry:?}"),
    };
    entries.into_iter().map(numbered).collect()
}

/// Limits the rate of a client, which leaves CPU time to the nodes.
pub(super) fn pause(span: Duration) {
    wait::observe(span, || None::<()>);
}
