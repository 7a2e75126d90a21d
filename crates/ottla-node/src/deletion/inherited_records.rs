//! [`InheritedRecords`]: the records that were written under an unknown retention. **This shapes bytes on disk.**
//!
//! If a retention line is lost in the upgrade and no record is old enough to show that (`broker/former_retention.rs`), the disks look like
//! those of a broker that never had one. So retention goes on, but keeps a copy of these records while the disk has room for it.
//!
//! The time of the upgrade is an entry among a broker's dropped defaults. Like them it is in every log directory, and reaches the
//! metadata with `ottla cluster upgrade`, where it outlives the broker and its disks.

use std::path::Path;
use std::time::Duration;

use ottla_base::Timestamp;
use ottla_metadata::{ConfigResource, Image, Topic};
use ottla_replica::Partition;
use ottla_settings::{Layers, TopicSettings};
use ottla_storage::directory::stray_listing;
use ottla_storage::{LogDirectory, StrayDeletion, delete_stray, disk, expired_under, read_topic_id};

use super::stored_defaults::Defaults;

/// The entry with the time of the broker's first start on metadata that cannot hold defaults.
const UPGRADED_AT: &str = "upgraded at";

/// The copies are deleted when less than this fraction of the disk is free.
const FREE_SHARE_MIN: u64 = 10;

/// What this broker's own disks say.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InheritedRecords {
    upgraded_at: Option<Timestamp>,
}

impl InheritedRecords {
    /// Notes `now` as the time of the upgrade, unless an earlier start has done that.
    pub(crate) fn note_upgrade(dropped: &mut Defaults, now: Timestamp) {
        dropped.entry(UPGRADED_AT.to_owned()).or_insert_with(|| now.0.to_string());
    }

    pub(crate) fn new(dropped: &Defaults) -> InheritedRecords {
        InheritedRecords { upgraded_at: upgrade_time(dropped) }
    }

    /// The timestamp up to which the expired records of `partition` leave a copy; `None` once a client has set its retention.
    /// A file proves nothing, because it may have lost a cleanup policy, and one broker's value may not be the one that applies.
    pub(crate) fn copied_until(&self, partition: &Partition, image: &Image) -> Option<Timestamp> {
        let upgraded_at = self.last_upgrade(image)?;
        let topic = image.topics.by_id(partition.topic_id())?;
        let is_stated = topic.configs.contains_key("retention.ms")
            || image.configs(&ConfigResource::ClusterDefault).contains_key("log.retention.ms");

        // Producers may have dated their records ahead.
        (!is_stated).then(|| Timestamp(upgraded_at.0.saturating_add(partition.config().rules.timestamp_after_max_ms)))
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
        if self.last_upgrade(image).is_none() || !is_short() {
            return Ok(());
        }

        let disk = &**directory.disk();
        let is_still_expired = |path: &Path| {
            let topic = read_topic_id(disk, path).ok().flatten().and_then(|id| image.topics.by_id(id));
            topic.zip(expired_under(disk, path)).is_some_and(|(topic, former)| expires_within(topic, layers, former))
        };
        let strays = stray_listing::directories(disk, directory.path())?;
        let copies = strays.iter().filter(|stray| stray.is_expired && is_still_expired(&stray.path));
        copies
            .take_while(|_| is_short())
            .try_for_each(|it| delete_stray(disk, &it.path, StrayDeletion::Expired).map(drop))
    }

    /// The time at which the last broker was upgraded; `None` in a cluster that has always stored its defaults.
    fn last_upgrade(&self, image: &Image) -> Option<Timestamp> {
        let registered = image.brokers.iter().filter_map(|broker| broker.deletion_defaults.as_ref());
        registered.filter_map(|defaults| upgrade_time(&defaults.dropped)).chain(self.upgraded_at).max()
    }
}

fn upgrade_time(dropped: &Defaults) -> Option<Timestamp> {
    dropped.get(UPGRADED_AT)?.parse().ok().map(Timestamp)
}

fn expires_within(topic: &Topic, layers: &Layers, span: Duration) -> bool {
    let (settings, _) = TopicSettings::of_existing(layers, &topic.configs);
    settings.cleanup_policy.delete && settings.retention.is_some_and(|retention| retention <= span)
}
