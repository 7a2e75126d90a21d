//! The commands of the stream's group. Each client is a consumer with its own name.

use std::time::Duration;

use history::streams::{Ack, Delivery, Entry, Span};
use ottla_base::Entropy;
use testkit::Resp;

use super::{ALL, BLOCK_MS, KEY, StreamClient, replies};
use crate::options::one_of;

const GROUP: &str = "billing";

impl StreamClient {
    pub(super) async fn create_group(&mut self) -> Option<()> {
        let (mut replies, _) = self.pipeline(&[format!("XGROUP CREATE {KEY} {GROUP} 0")]).await?;
        match replies.remove(0)? {
            // An earlier attempt has succeeded without a reply.
            Resp::Error(text) if text.starts_with("BUSYGROUP") => Some(()),
            reply => self.decode(reply, |_| Ok(())),
        }
    }

    /// Reads new entries, or sometimes its own pending ones. It leaves some pending, so that each fault finds a few.
    pub(super) async fn work(&mut self) -> Option<()> {
        let is_new = !self.context.entropy.one_in(8);
        let count = one_of(&self.context.entropy, &[2, 20]);
        let mut entries = self.read_group(is_new, count).await?;
        entries.retain(|_| !self.context.entropy.one_in(5));
        self.acknowledge(&entries).await
    }

    /// Finishes the entries that have been pending for `idle_min`.
    pub(super) async fn claim(&mut self, idle_min: Duration) -> Option<()> {
        let line = format!("XAUTOCLAIM {KEY} {GROUP} {} {} 0", self.context.name, idle_min.as_millis());
        let (entries, span) = self.call(line, replies::claimed).await?;
        self.record_deliveries(&entries, false, span);
        self.acknowledge(&entries).await
    }

    pub(super) async fn drain(&mut self) -> Option<()> {
        self.read_group(true, ALL).await?;
        self.claim(Duration::ZERO).await?;
        (self.count_pending().await? == 0).then_some(())
    }

    /// Records the pending entries, and returns their number.
    pub(super) async fn count_pending(&mut self) -> Option<usize> {
        let (ids, span) = self.call(format!("XPENDING {KEY} {GROUP} - + {ALL}"), replies::pending).await?;
        let count = ids.len();
        self.history.lock().pending_lists.push((ids, span));
        Some(count)
    }

    async fn read_group(&mut self, is_new: bool, count: usize) -> Option<Vec<Entry>> {
        let name = &self.context.name;
        let id = if is_new { ">" } else { "0" };
        let line = format!("XREADGROUP GROUP {GROUP} {name} COUNT {count} BLOCK {BLOCK_MS} STREAMS {KEY} {id}");
        let (entries, span) = self.call(line, replies::read).await?;
        self.record_deliveries(&entries, is_new, span);
        Some(entries)
    }

    fn record_deliveries(&self, entries: &[Entry], is_new: bool, span: Span) {
        self.history.lock().deliveries.extend(entries.iter().map(|&entry| Delivery { entry, is_new, span }));
    }

    /// Each entry gets an XACK of its own, whose reply tells if it was pending.
    async fn acknowledge(&mut self, entries: &[Entry]) -> Option<()> {
        if entries.is_empty() {
            return Some(());
        }
        let lines: Vec<_> = entries.iter().map(|entry| format!("XACK {KEY} {GROUP} {}", entry.id)).collect();
        let (replies, span) = self.pipeline(&lines).await?;
        let counts: Vec<_> = replies.into_iter().map(|reply| self.decode(reply?, replies::count)).collect();
        for (entry, count) in entries.iter().zip(&counts) {
            self.history.lock().acks.push(Ack { id: entry.id, was_pending: count.map(|count| count == 1), span });
        }
        counts.iter().all(Option::is_some).then_some(())
    }
}
