//! The file `.directory_revisions`: tells a copy of a log directory from its state later in the same run of the node.
//!
//! A directory counts a *revision* when its recovery points have changed, and the node's other directories note it
//! once it is durable. So no crash leaves a directory behind its entry elsewhere. `old_copy.rs` compares whole runs.
//!
//! The file has the [format of the checkpoints](checkpoint_file). Topics are directory ids; partition 0 has the start
//! counter with which the run began, partition 1 the revision, and partition 2 the time of the start. A restore repeats the counters,
//! so only the time tells its runs from those that it has abandoned.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use ottla_base::{Offset, Timestamp, TopicPartition};
use parking_lot::Mutex;

use super::{LogDirectory, ReplaceError};
use crate::formats::checkpoint_file;

const FILE_NAME: &str = ".directory_revisions";

type Entries = BTreeMap<TopicPartition, Offset>;

/// The revisions of one log directory in this run.
#[derive(Debug, Default)]
pub(super) struct Revisions {
    has_changed: AtomicBool,
    started_at: AtomicI64,
    /// The entries that this run has made durable. Other directories read them, so no write holds this lock.
    saved: Mutex<Entries>,
    /// Makes the writers of the file follow one another.
    turn: Mutex<()>,
}

impl Revisions {
    pub(super) fn on_change(&self) {
        self.has_changed.store(true, Ordering::SeqCst);
    }
}

impl LogDirectory {
    /// Gives this run its time, before its first revision.
    pub fn begin_revisions(&self, now: Timestamp) {
        self.revisions.started_at.store(now.0.max(0), Ordering::SeqCst);
    }

    /// True if [`LogDirectory::save_revisions`] has something to write. Does not block.
    pub fn has_unsaved_revisions(&self, all: &[Arc<LogDirectory>]) -> bool {
        let current = current_entries(all);
        self.revisions.has_changed.load(Ordering::SeqCst) || current != *self.revisions.saved.lock()
    }

    /// Counts a revision if there was a change, and notes those of `all` the node's directories, durably. Uses no other
    /// disk than this directory's.
    pub fn save_revisions(&self, all: &[Arc<LogDirectory>]) -> Result<(), ReplaceError> {
        let Some([run, time, revision]) = self.revision_keys() else { return Ok(()) };
        let _turn = self.revisions.turn.lock();
        let mut current = current_entries(all);
        current.entry(run).or_insert(Offset(self.start_counter().cast_signed()));
        current.insert(time, Offset(self.revisions.started_at.load(Ordering::SeqCst)));
        current.entry(revision).or_default().0 += i64::from(self.revisions.has_changed.swap(false, Ordering::SeqCst));
        if current == *self.revisions.saved.lock() {
            return Ok(());
        }

        // The entries of absent directories stay.
        let mut entries = self.read_entries(FILE_NAME);
        entries.extend(current.clone());
        let written = self.replace_file(FILE_NAME, &checkpoint_file::encode_offsets(&entries));
        written.inspect_err(|_| self.revisions.on_change())?;
        *self.revisions.saved.lock() = current;
        Ok(())
    }

    /// True if this directory has noted a later run of `other`, or a higher revision of the run that it is from.
    pub(super) fn has_seen_later_revision(&self, other: &LogDirectory) -> bool {
        let Some((keys, [this_run, ..])) = other.revision_keys().zip(self.revision_keys()) else { return false };
        let [run, time, _] = &keys;
        let (noted, own) = (self.read_entries(FILE_NAME), other.read_entries(FILE_NAME));
        if noted.contains_key(run) && other.disk.entry(&other.path.join(FILE_NAME)) == Ok(None) {
            // It was copied without its hidden files, at an unknown time.
            return true;
        }

        // An abandoned directory may have counted more runs, of both. After a crash it is ahead only about itself.
        let is_abandoned = own.get(&this_run) > noted.get(&this_run) && noted.get(time) > own.get(time);
        let state = |entries: &Entries| keys.each_ref().map(|key| entries.get(key).copied());
        own.contains_key(run) && (state(&noted) > state(&own) || is_abandoned)
    }

    /// The keys of the run, of its time and of the revision.
    fn revision_keys(&self) -> Option<[TopicPartition; 3]> {
        Some([self.entry_key(0)?, self.entry_key(2)?, self.entry_key(1)?])
    }
}

/// The entries that each of `all` has saved about itself.
fn current_entries(all: &[Arc<LogDirectory>]) -> Entries {
    let mut entries = Entries::new();
    for directory in all {
        let saved = directory.revisions.saved.lock();
        for key in directory.revision_keys().into_iter().flatten() {
            entries.extend(saved.get(&key).map(|value| (key, *value)));
        }
    }
    entries
}
