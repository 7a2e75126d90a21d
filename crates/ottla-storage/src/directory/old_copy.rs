//! Tells an old copy of a log directory from one that was only absent or offline: both have a low start counter.
//!
//! The directories of a node note each other's counters in `.directory_counters`, which has the [format of the
//! checkpoints](checkpoint_file) with directory ids as topics. A directory that is behind its entry has gone back. It
//! gets the file `.old_copy`, until its logs have recorded their losses. So does one that is behind its revision
//! (`revisions.rs`), or that has lost a part of its journal: each may lack its newest records, and nothing tells which.
//!
//! `.old_copy_count` has the number of starts that have found an old copy, as text, so that each skips further than the last.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_base::{DirectoryId, Offset, PartitionIndex, TopicName, TopicPartition};

use super::{LogDirectory, ReplaceError, SMALL_FILE_LEN_MAX};
use crate::disk::{self, Disk, atomic_write, read_file, remove_if_there};
use crate::formats::checkpoint_file;

const COUNTERS_FILE: &str = ".directory_counters";
const OLD_COPY_FILE: &str = ".old_copy";
const COUNT_FILE: &str = ".old_copy_count";

impl LogDirectory {
    /// Notes the start counters of the others among `all`, durably. The entries of absent directories stay.
    pub fn note_counters<'a>(&self, all: impl Iterator<Item = &'a LogDirectory>) -> Result<(), ReplaceError> {
        let entries: Vec<_> = all.filter(|it| it.id() != self.id()).filter_map(LogDirectory::counter_entry).collect();
        if entries.is_empty() {
            return Ok(());
        }
        let mut counters = self.read_entries(COUNTERS_FILE);
        counters.extend(entries);
        self.replace_file(COUNTERS_FILE, &checkpoint_file::encode_offsets(&counters))
    }

    /// The other log directories that the one at `path` has ever been used with. It need not be open.
    pub fn noted_directories(disk: &dyn Disk, path: &Path) -> Vec<DirectoryId> {
        let entries = read_entries(disk, &path.join(COUNTERS_FILE));
        entries.keys().filter_map(|key| key.topic.as_str().parse().ok().map(DirectoryId)).collect()
    }

    /// True if this directory has seen `other`, which has just counted this start, in a later state.
    pub fn has_seen_newer(&self, other: &LogDirectory) -> bool {
        let counters = self.read_entries(COUNTERS_FILE);
        other.counter_entry().is_some_and(|(key, counter)| counters.get(&key) >= Some(&counter))
            || self.has_seen_later_revision(other)
    }

    /// Notes durably that the logs may have issued offsets beyond their ends.
    pub fn mark_old_copy(&self) -> disk::Result<()> {
        let path = self.path.join(OLD_COPY_FILE);
        self.ballast.with_room(|| atomic_write(&*self.disk, &path, b"the logs may lack their newest records\n"))
    }

    /// True from [`LogDirectory::mark_old_copy`] to [`LogDirectory::unmark_old_copy`].
    pub fn is_old_copy(&self) -> disk::Result<bool> {
        Ok(self.disk.entry(&self.path.join(OLD_COPY_FILE))?.is_some())
    }

    /// Removes the mark, durably, because all logs have recorded their losses.
    pub fn unmark_old_copy(&self) -> disk::Result<()> {
        if !self.is_old_copy()? {
            return Ok(());
        }
        remove_if_there(&*self.disk, &self.path.join(OLD_COPY_FILE))?;
        self.sync_names()
    }

    /// The number of the node's starts that have found an old copy, as far as this directory knows.
    pub fn old_copy_count(&self) -> disk::Result<u16> {
        let bytes = read_file(&*self.disk, &self.path.join(COUNT_FILE), SMALL_FILE_LEN_MAX)?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(0))
    }

    /// Counts such a start in `all` the node's directories, durably.
    pub fn count_old_copy(all: &[LogDirectory]) -> disk::Result<()> {
        let mut count = 0;
        for directory in all {
            count = count.max(directory.old_copy_count()?.saturating_add(1));
        }

        let text = format!("{count}\n");
        for LogDirectory { ballast, disk, path, .. } in all {
            ballast.with_room(|| atomic_write(&**disk, &path.join(COUNT_FILE), text.as_bytes()))?;
        }
        Ok(())
    }

    fn counter_entry(&self) -> Option<(TopicPartition, Offset)> {
        Some((self.entry_key(0)?, Offset(i64::try_from(self.start_counter()).ok()?)))
    }

    pub(super) fn entry_key(&self, number: i32) -> Option<TopicPartition> {
        Some(TopicPartition::new(TopicName::new(self.id().to_string().as_str()).ok()?, PartitionIndex(number)))
    }

    /// Empty without a valid file.
    pub(super) fn read_entries(&self, file_name: &str) -> BTreeMap<TopicPartition, Offset> {
        read_entries(&*self.disk, &self.path.join(file_name))
    }
}

fn read_entries(disk: &dyn Disk, path: &Path) -> BTreeMap<TopicPartition, Offset> {
    let bytes = read_file(disk, path, SMALL_FILE_LEN_MAX).ok().flatten();
    bytes.and_then(|bytes| checkpoint_file::decode_offsets(&bytes).ok()).unwrap_or_default()
}
