//! [`InheritedRecords`]: the records that were written under an unknown retention. **This shapes bytes on disk.**
//!
//! If a retention line is lost in the upgrade and no record is old enough to show that (`former_retention.rs`), the disks look like
//! those of a broker that never had one. So retention goes on, but keeps a copy of these records while the disk has room for it.
//! Every log directory has the file `.inherited_records`, in JSON. It needs no checksum, because it only makes the broker erase less.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_base::Offset;
use ottla_metadata::Image;
use ottla_replica::Partition;
use ottla_settings::Layers;
use ottla_storage::directory::stray_listing;
use ottla_storage::{LogDirectory, StrayDeletion, delete_stray, disk, read_topic_id};
use serde::{Deserialize, Serialize};

use super::former_retention::{is_retention_unstated, outlasts_built_in_retention};
use super::stored_defaults::{read_json, write_json};
use crate::logs::NodeLogs;

const FILE_NAME: &str = ".inherited_records";

/// The copies are deleted when less than this fraction of the disk is free.
const FREE_SHARE_MIN: u64 = 10;

/// The log end offsets at the upgrade, by topic id and partition.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct InheritedRecords {
    end_offsets: BTreeMap<String, BTreeMap<i32, i64>>,
}

impl InheritedRecords {
    /// Notes the records that this start has found. The logs must still be unclaimed. Blocks.
    pub(super) fn store(logs: &NodeLogs) {
        let mut inherited = InheritedRecords::default();
        for logs in logs.all() {
            let directory = logs.directory();
            for (name, reader) in logs.unclaimed_readers() {
                if let Ok(Some(id)) = read_topic_id(&**directory.disk(), &directory.partition_path(&name)) {
                    let partitions = inherited.end_offsets.entry(id.to_string()).or_default();
                    partitions.insert(name.partition.0, reader.log_end_offset().0);
                }
            }
        }

        if !inherited.end_offsets.is_empty() {
            logs.all().iter().for_each(|logs| write_json(logs.directory(), FILE_NAME, &inherited));
        }
    }

    /// Blocks.
    pub(super) fn read(directories: &[Arc<LogDirectory>]) -> InheritedRecords {
        directories.iter().find_map(|directory| read_json(directory, FILE_NAME)).unwrap_or_default()
    }

    /// The offset below which the expired records of `partition` leave a copy. It is zero once somebody has stated a retention.
    pub(crate) fn copied_below(&self, partition: &Partition, image: &Image, layers: &Layers) -> Offset {
        let end_offset = || {
            let topic = image.topics.by_id(partition.topic_id()).filter(|_| !self.end_offsets.is_empty())?;
            let partitions = self.end_offsets.get(&partition.topic_id().to_string())?;
            let is_guess = !topic.configs.contains_key("retention.ms") && is_retention_unstated(image, layers);
            partitions.get(&partition.topic_partition().partition.0).copied().filter(|_| is_guess)
        };
        end_offset().map_or(Offset::ZERO, Offset)
    }

    /// Deletes copies in `directory` for as long as it is almost full, unless their topic has a longer retention by now. Blocks.
    pub(crate) fn free_disk_space(&self, directory: &LogDirectory, image: &Image, layers: &Layers) -> disk::Result<()> {
        let is_short = || {
            let kept_free = directory.health().room().kept_free();
            directory
                .file_system()
                .space()
                .is_ok_and(|it| it.free.saturating_sub(kept_free) < it.total / FREE_SHARE_MIN)
        };
        if self.end_offsets.is_empty() || !is_short() {
            return Ok(());
        }

        let disk = &**directory.disk();
        let is_still_expired = |path: &Path| {
            let topic = read_topic_id(disk, path).ok().flatten().and_then(|id| image.topics.by_id(id));
            topic.is_some_and(|topic| !outlasts_built_in_retention(topic, layers))
        };
        let strays = stray_listing::directories(disk, directory.path())?;
        let copies = strays.iter().filter(|stray| stray.is_expired && is_still_expired(&stray.path));
        copies
            .take_while(|_| is_short())
            .try_for_each(|it| delete_stray(disk, &it.path, StrayDeletion::Expired).map(drop))
    }
}
