//! Tells an old copy of a log directory from one that was only absent or offline: both have a low start counter.
//!
//! The directories of a node note each other's start counters and [revisions](Revision) once those are durable. One that is behind
//! such a note has gone back. It may lack its newest records, and nothing tells which.

use std::sync::Arc;

use ottla_base::Timestamp;

use super::{LogDirectory, ReplaceError};
use crate::disk;
use crate::manifest::{Header, Revision};

impl LogDirectory {
    /// Begins to count the revisions of this run, durably.
    pub fn begin_revisions(&self, now: Timestamp) -> Result<(), ReplaceError> {
        let first = Revision { run: self.start_counter(), started_at: now.0.max(0), count: 0 };
        self.update_manifest(|manifest| manifest.header.revision = Some(first))
    }

    /// True if [`LogDirectory::note_siblings`] has something to write. Does not block.
    pub fn has_unnoted_siblings(&self, all: &[Arc<LogDirectory>]) -> bool {
        let manifest = self.manifest();
        let mut noted = manifest.header.clone();
        note(&mut noted, all);
        noted != manifest.header
    }

    /// Notes the state of the others among `all`, durably. Uses no other disk than this directory's.
    pub fn note_siblings(&self, all: &[Arc<LogDirectory>]) -> Result<(), ReplaceError> {
        self.update_manifest(|manifest| note(&mut manifest.header, all))
    }

    /// True if this directory has seen `other`, which has just counted this start, in a later state.
    pub fn has_seen_newer(&self, other: &LogDirectory) -> bool {
        has_seen_newer(&self.manifest().header, &other.manifest().header)
    }

    /// True if the logs may have issued offsets beyond their ends.
    pub fn is_old_copy(&self) -> bool {
        self.manifest().header.is_old_copy
    }

    /// The number of the node's starts that have found an old copy, as far as this directory knows.
    pub fn old_copy_count(&self) -> u16 {
        self.manifest().header.old_copy_count
    }

    /// Marks the directory as an old copy, durably.
    pub fn mark_old_copy(&self) -> disk::Result<()> {
        self.manifest.update(|manifest| manifest.header.is_old_copy = true)
    }

    /// Removes the mark, durably, because all logs have recorded their losses.
    pub fn unmark_old_copy(&self) -> disk::Result<()> {
        if !self.is_old_copy() {
            return Ok(());
        }
        self.manifest.update(|manifest| manifest.header.is_old_copy = false)
    }

    /// Counts a start that has found an old copy in `all` the node's directories, durably.
    pub fn count_old_copy(all: &[LogDirectory]) -> disk::Result<()> {
        let count = all.iter().map(LogDirectory::old_copy_count).max().unwrap_or(0).saturating_add(1);
        all.iter().try_for_each(|it| it.manifest.update(|manifest| manifest.header.old_copy_count = count))
    }
}

fn note(own: &mut Header, all: &[Arc<LogDirectory>]) {
    for other in all.iter().filter(|other| other.id() != own.directory_id) {
        let manifest = other.manifest();
        let noted = own.siblings.entry(other.id()).or_default();

        // Until an old copy has served, an operator can put the right disk back without an alarm.
        if !manifest.header.is_old_copy {
            noted.start_counter = manifest.header.start_counter;
        }
        noted.revision = manifest.header.revision;
    }
}

fn has_seen_newer(own: &Header, other: &Header) -> bool {
    let Some(noted) = own.siblings.get(&other.directory_id) else { return false };
    if noted.start_counter >= other.start_counter {
        return true;
    }
    let (Some(seen), Some(present)) = (noted.revision, other.revision) else { return false };

    // A directory that a restore has abandoned may have counted more runs, of both. After a crash it is ahead only about itself.
    let own_run = own.revision.map(|revision| revision.run);
    let own_run_by_other = other.siblings.get(&own.directory_id).and_then(|it| it.revision).map(|it| it.run);
    let is_abandoned = own_run_by_other > own_run && seen.started_at > present.started_at;

    seen > present || is_abandoned
}
