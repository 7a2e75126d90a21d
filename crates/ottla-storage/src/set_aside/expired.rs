//! Copies of segments that have expired under a retention which may not be the operator's. **This shapes bytes on disk.**
//!
//! A partition collects them in one stray directory, which has its topic id in the name and a file `expired` with the shortest
//! `retention.ms` that has added to it. It has no `reason`, because nothing is known to be wrong.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Timestamp, TopicId, TopicPartition};

use super::replicas::LOG_START;
use crate::disk::file_copy::copy_to_new_file;
use crate::disk::{self, Open, atomic_write, remove_if_there};
use crate::error::Result;
use crate::formats::file_names::{self, LOG};
use crate::formats::partition_metadata::{self, PartitionMetadata};
use crate::formats::stray_notes::{EXPIRED, expired_under, is_expired_copy};
use crate::segment::Segment;
use crate::{Condition, Log, LogDirectory, PartitionFolder};

impl LogDirectory {
    /// The stray directory with the expired segments of a partition, if there is one.
    pub fn expired_copy(&self, partition: &TopicPartition, topic_id: TopicId) -> Option<PathBuf> {
        let path = self.path().join(PartitionFolder::expired_name(partition, topic_id));
        is_expired_copy(&**self.disk(), &path).then_some(path)
    }
}

impl Log {
    /// Adds the `expired` segments to the partition's copy, durably, up to the last one that may begin by `until`. They are linked,
    /// which takes no disk space.
    pub(crate) fn copy_expired(&self, expired: &[Arc<Segment>], until: Timestamp, retention_ms: u64) -> Result<()> {
        let disk = &*self.environment().disk;
        let may_begin_by = |segment: &Arc<Segment>| {
            let first = segment.first_timestamp(disk, &self.environment().segment_cache);
            first.ok().flatten().is_none_or(|first| first <= until)
        };
        let segments = &expired[..expired.iter().rposition(may_begin_by).map_or(0, |last| last + 1)];

        let name = self.directory().file_name().and_then(|name| PartitionFolder::parse(name.to_str()?));
        let (Some(PartitionFolder::Live(partition)), Some(topic_id), [_, ..]) = (name, self.topic_id(), segments)
        else {
            return Ok(());
        };
        let copy = self.directory().with_file_name(PartitionFolder::expired_name(&partition, topic_id));

        if !is_expired_copy(disk, &copy) {
            disk::ensure_dir(disk, &copy)?;
            partition_metadata::write(disk, &copy, PartitionMetadata { topic_id, condition: Condition::Lacking })?;
            atomic_write(disk, &copy.join(LOG_START), format!("{}\n", self.log_start_offset()).as_bytes())?;
            tracing::warn!(
                code = "expired-records-kept",
                path = %copy.display(),
                "the default retention has expired records from before the upgrade; keeping a copy"
            );
        }
        if expired_under(disk, &copy).is_none_or(|former| former > Duration::from_millis(retention_ms)) {
            atomic_write(disk, &copy.join(EXPIRED), format!("{retention_ms}\n").as_bytes())?;
        }

        for segment in segments {
            // A crash may have interrupted an earlier attempt.
            let saved = file_names::path(&copy, segment.base_offset(), LOG);
            remove_if_there(disk, &saved)?;
            if !disk.hard_link(&segment.path(LOG), &saved) {
                let file = disk.open(&segment.path(LOG), Open::Read)?;
                copy_to_new_file(disk, &*file, 0..segment.published().size, &saved)?;
            } else if segment.is_dirty() {
                segment.sync(self.environment()).map_err(crate::Error::Sync)?;
            }
        }
        Ok(disk.sync_dir(&copy)?)
    }
}
