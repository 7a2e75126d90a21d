//! The empty file `topic-<id>` in a partition's directory: a spare for `partition.metadata`.
//!
//! Operators of Kafka remove that file when a topic id does not match. The log of a deleted topic would then join the
//! ISR of its namesake, and have the other replicas follow its log start. Older versions ignore the spare.

use std::path::Path;

use ottla_base::{TopicId, TopicPartition};

use super::LogDirectory;
use crate::disk::{self, Disk, Open};

const PREFIX: &str = "topic-";

/// The topic id in the name of a spare.
pub(crate) fn parse(name: &str) -> Option<TopicId> {
    name.strip_prefix(PREFIX)?.parse().ok().map(TopicId)
}

/// True if the partition's `folder` has files of several topics.
pub(crate) fn are_mixed(disk: &dyn Disk, folder: &Path) -> bool {
    disk.list(folder).is_ok_and(|entries| entries.iter().filter_map(|entry| parse(&entry.name)).nth(1).is_some())
}

impl LogDirectory {
    /// Ties the directory of `partition` to its topic. If that fails, or a crash undoes it, the next start repeats it.
    pub fn write_spare_topic_id(&self, partition: &TopicPartition, topic_id: TopicId) {
        let path = self.partition_path(partition).join(format!("{PREFIX}{}", topic_id.0));
        if let Err(error) = self.disk.open(&path, Open::CreateIfMissing) {
            tracing::debug!(%partition, %error, "failed to write the spare topic id");
        }
    }

    /// Returns `None` if the directory has none, or has several because the files of two topics were mixed.
    pub fn read_spare_topic_id(&self, partition: &TopicPartition) -> disk::Result<Option<TopicId>> {
        let entries = self.disk.list(&self.partition_path(partition))?;
        let mut ids = entries.iter().filter_map(|entry| parse(&entry.name));
        Ok(ids.next().filter(|_| ids.next().is_none()))
    }
}
