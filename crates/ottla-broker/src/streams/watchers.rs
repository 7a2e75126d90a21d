//! [`Watchers`]: the blocked reads of one stream.
//!
//! A read is only woken here, and then runs again like any command. So a client that has gone away, perhaps with the
//! node that it talked to, is never handed an entry.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_net::timer::Instant;
use ottla_stream::Command;
use tokio::sync::oneshot;

/// The time that the woken consumers of a group have to take its entries, before all are woken.
const WAKE_ALL_AFTER: Duration = Duration::from_millis(20);

/// A blocked read.
pub(super) struct Watcher {
    pub(super) read: Command,
    pub(super) wake: oneshot::Sender<()>,
}

/// The blocked reads, of which the oldest comes first.
#[derive(Default)]
pub(super) struct Watchers {
    waiting: Vec<Watcher>,
    /// The end of the visible entries at the last look.
    seen_end: Offset,
    /// Set while consumers are left waiting although their group has entries.
    wake_all_at: Option<Instant>,
}

impl Watchers {
    pub(super) fn add(&mut self, watchers: Vec<Watcher>) {
        self.waiting.extend(watchers);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The time for the next [`Watchers::wake`], if nothing happens before.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.wake_all_at
    }

    /// Wakes the reads that `is_ready` names. Of a group's consumers it wakes one for each entry since the last call,
    /// up to `end`.
    pub(super) fn wake(&mut self, end: Offset, now: Instant, is_ready: impl Fn(&Command) -> bool) {
        let is_overdue = self.wake_all_at.is_some_and(|deadline| deadline <= now);
        let share = if is_overdue { i64::MAX } else { (end - self.seen_end).max(1) };
        let mut woken = BTreeMap::<Bytes, i64>::new();
        let mut has_passed_over = false;
        let is_due = |watcher: &mut Watcher| {
            if watcher.wake.is_closed() {
                return true;
            }
            let is_ready = is_ready(&watcher.read);
            let Some(group) = watcher.read.group().filter(|_| is_ready) else { return is_ready };
            let count = woken.entry(group.clone()).or_default();
            *count += 1;
            has_passed_over |= *count > share;
            *count <= share
        };
        // The client may be gone.
        self.waiting.extract_if(.., is_due).for_each(|watcher| _ = watcher.wake.send(()));
        self.wake_all_at = has_passed_over.then(|| self.wake_all_at.unwrap_or(now + WAKE_ALL_AFTER));
        self.seen_end = end;
    }
}
