//! [`LogDirBinding`]: a partition's place in one log directory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;

use ottla_storage::{
    DirectoryFailure, DirectoryHealth, FlushKey, FlushPlan, FlushTicket, Flushable, Flusher, Journal, ReadPacer,
    SpaceGuard,
};

use crate::partition::State;
use crate::{AckLevel, Partition};

/// The parts of a log directory that make a partition's log durable, or report that the directory has failed.
#[derive(Clone, Debug)]
pub struct Durability {
    /// The log directory's flusher.
    pub flusher: Flusher,
    /// The log directory's health.
    pub health: DirectoryHealth,
    /// Wakes the writer of the directory's checkpoint of log starts.
    pub log_starts: Waker,
    /// The guard of the disk's last room; `None` if the partition may use it.
    pub space_guard: Option<Arc<SpaceGuard>>,
}

impl Durability {
    /// The parts of a directory that keeps no room free, and need not hear at once of a new log start.
    pub fn new(flusher: Flusher, health: DirectoryHealth) -> Durability {
        Durability { flusher, health, log_starts: Waker::noop().clone(), space_guard: None }
    }
}

/// A partition as the flusher of one directory knows it. Once the partition has moved, that flusher gets nothing more from it: a sync of
/// the old file system must not vouch for files on the new one.
pub(crate) struct LogDirBinding {
    pub(crate) durability: Durability,
    flush_key: FlushKey,
    partition: Weak<Partition>,
    /// True from the request of a background flush until that begins.
    awaits_background_flush: AtomicBool,
}

impl LogDirBinding {
    pub(crate) fn new(partition: Weak<Partition>, durability: Durability) -> Arc<LogDirBinding> {
        let flush_key = durability.flusher.new_key();
        Arc::new(LogDirBinding { durability, flush_key, partition, awaits_background_flush: AtomicBool::new(false) })
    }

    fn is_current(&self, partition: &Partition) -> bool {
        std::ptr::eq(self, &**partition.binding.load())
    }
}

impl Partition {
    /// The pacer of reads from the disk of the partition's log directory.
    pub fn read_pacer(&self) -> Arc<ReadPacer> {
        self.binding.load().durability.flusher.read_pacer()
    }

    /// Requests a background flush if the log needs one. The caller holds the partition's lock.
    pub(crate) fn request_background_flush(&self, state: &State) {
        if !state.log.needs_background_flush(state.ack_level == AckLevel::Appended) {
            return;
        }

        let binding = self.binding.load_full();
        if !binding.awaits_background_flush.swap(true, Ordering::Relaxed) {
            binding.durability.flusher.request_background(binding.clone());
        }
    }
}

impl Flushable for LogDirBinding {
    fn key(&self) -> FlushKey {
        self.flush_key
    }

    fn begin_flush(&self) -> Option<FlushPlan> {
        let partition = self.partition.upgrade()?;
        let mut state = partition.lock();
        // The paths of a deleted partition may belong to a new one of the same name.
        if !self.is_current(&partition) || partition.is_deleted() {
            return None;
        }
        if self.durability.flusher.journal().is_some_and(Journal::is_enabled) {
            state.log.join_journal();
        }
        state.log.begin_flush()
    }

    fn begin_background_flush(&self) -> Option<FlushPlan> {
        let partition = self.partition.upgrade()?;
        let mut state = partition.lock();
        self.awaits_background_flush.store(false, Ordering::Relaxed);
        // A move renames the log's directory while it switches.
        if !self.is_current(&partition) || partition.is_deleted() || state.is_switching {
            return None;
        }

        let is_cached = state.ack_level == AckLevel::Appended;
        state.log.begin_background_flush(is_cached)
    }

    fn finish_flush(&self, ticket: FlushTicket) {
        let Some(partition) = self.partition.upgrade() else { return };
        let mut state = partition.lock();
        if !self.is_current(&partition) {
            return;
        }

        if state.log.on_flushed(ticket) {
            partition.publish_progress(state);
        } else {
            partition.request_background_flush(&state);
        }
    }

    fn directory_failed(&self, failure: &DirectoryFailure) {
        if let Some(partition) = self.partition.upgrade().filter(|partition| self.is_current(partition)) {
            partition.go_offline(failure);
        }
    }
}
