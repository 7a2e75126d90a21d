//! [`Checkpoints`]: the rows of a log directory's manifest, as its logs come and go.
//!
//! If a topic is deleted and created again, the names of its partitions pass to new logs. The offsets of the old log must never be
//! applied to the new one: the old log start offset would hide records, and the old recovery point and high watermark would vouch for
//! records that no sync has covered. So they are removed, durably, before a log of that name is created. Offsets are gathered under the
//! same lock under which they are written, so that no outdated offsets are written later.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::task::Wake;

use ottla_base::{Offset, TopicId, TopicPartition};
use ottla_replica::Partition;
use ottla_storage::manifest::{Row, Rows};
use ottla_storage::{Checkpoint, LogDirectory, ReplaceError};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The rows of one log directory. Writing them blocks.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    directory: Arc<LogDirectory>,
    /// Locked while rows are gathered and written.
    turn: Mutex<()>,
    /// Partitions whose log exists and could not be opened: their rows stay as they are. This is never locked while waiting for the
    /// disk, because partitions of other directories are looked up here, too, and must not wait for a disk that hangs.
    unopened: Mutex<BTreeSet<TopicPartition>>,
    /// Partitions that are about to move here. Their rows stay as they are, too.
    arriving: Mutex<BTreeSet<TopicPartition>>,
    were_lost: bool,
}

/// The signal of partitions, which know no runtime, that a log start should be checkpointed.
#[derive(Debug, Default)]
pub(super) struct LogStartSignal(pub(super) Notify);

impl Wake for LogStartSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl Checkpoints {
    pub(crate) fn new(directory: Arc<LogDirectory>) -> Checkpoints {
        let were_lost = directory.manifest().header.has_lost_recovery_points;
        Checkpoints {
            directory,
            turn: Mutex::default(),
            unopened: Mutex::default(),
            arriving: Mutex::default(),
            were_lost,
        }
    }

    /// True if the directory has had logs, and their recovery points were missing, corrupt or outdated.
    pub(crate) fn were_lost(&self) -> bool {
        self.were_lost
    }

    /// The checkpointed offset of a partition, or zero if there is none.
    pub(crate) fn get(&self, checkpoint: Checkpoint, name: &TopicPartition) -> Offset {
        self.entry(checkpoint, name).unwrap_or(Offset::ZERO)
    }

    /// The checkpointed offset of a partition.
    pub(crate) fn entry(&self, checkpoint: Checkpoint, name: &TopicPartition) -> Option<Offset> {
        self.directory.manifest().offset(checkpoint, name)
    }

    /// Returns true if the partition has a checkpointed offset.
    pub(crate) fn contains(&self, checkpoint: Checkpoint, name: &TopicPartition) -> bool {
        self.entry(checkpoint, name).is_some()
    }

    /// The checkpointed log start offset of a partition, if it may be another log's.
    pub(crate) fn unconfirmed_log_start(&self, name: &TopicPartition) -> Option<Offset> {
        self.directory.manifest().rows.get(name).filter(|row| row.notes.is_start_unconfirmed)?.log_start
    }

    /// Drops a log start offset that has turned out to be another log's. The next write drops it from the disk.
    pub(crate) fn forget_log_start(&self, name: &TopicPartition) {
        tracing::warn!(
            code = "checkpoint-invalid",
            partition = %name,
            offset = self.get(Checkpoint::LogStartOffset, name).0,
            "ignored a log start offset that does not belong to this log"
        );
        let _turn = self.turn.lock();
        self.directory.amend_manifest(|manifest| {
            if let Some(row) = manifest.rows.get_mut(name) {
                row.log_start = Some(Offset::ZERO);
                row.notes.is_start_unconfirmed = false;
            }
        });
    }

    /// Writes the rows that `gather` makes of the present ones, durably. It must return the facts at the time of the call.
    pub(crate) fn replace(&self, gather: impl FnOnce(&Rows) -> Rows) -> Result<(), ReplaceError> {
        let _turn = self.turn.lock();
        let present = self.directory.manifest();

        // This comes before `gather`: a partition that is opened meanwhile is then in both sets, and not in neither.
        let kept = &*self.unopened.lock() | &*self.arriving.lock();
        let mut rows = gather(&present.rows);
        for (name, row) in kept.iter().filter_map(|name| present.rows.get_key_value(name)) {
            rows.entry(name.clone()).or_insert_with(|| row.clone());
        }

        self.directory.update_manifest(|manifest| {
            manifest.rows = rows;
            manifest.header.has_lost_recovery_points = false;
        })
    }

    /// Gives each of the new `partitions` a row, durably.
    pub(crate) fn add_new(&self, partitions: &[&Arc<Partition>]) -> Result<(), ReplaceError> {
        self.change(|rows| {
            for partition in partitions {
                let row = rows.entry(partition.topic_partition().clone()).or_default();
                row.topic_id = Some(partition.topic_id());
                row.recovery_point.get_or_insert_default();
                row.deleted_end.get_or_insert_default();
            }
        })
    }

    /// Removes the rows of partitions whose directories are marked as deleted, durably. One that an operator renames back is then no
    /// leftover, and is kept.
    pub(crate) fn forget_deleted<'a>(
        &self,
        names: impl Iterator<Item = &'a TopicPartition>,
    ) -> Result<(), ReplaceError> {
        self.change(|rows| names.for_each(|name| _ = rows.remove(name)))
    }

    /// Removes the offsets under `name`, durably, for a new log of the topic `topic_id`. What the same partition has lost stays noted.
    pub(crate) fn make_way(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), ReplaceError> {
        let _turn = self.turn.lock();
        self.unopened.lock().remove(name);

        // A thousand new partitions must not copy the manifest a thousand times.
        if !self.directory.manifest().rows.contains_key(name) && self.directory.is_manifest_durable() {
            return Ok(());
        }
        self.directory.update_manifest(|manifest| {
            let own = manifest.rows.remove(name).filter(|row| row.topic_id == Some(topic_id));
            let emptied = own.map(|row| Row { recovery_point: None, log_start: None, high_watermark: None, ..row });
            manifest.rows.extend(emptied.map(|row| (name.clone(), row)));
        })
    }

    /// Writes the row of a partition whose complete copy is about to take its place here, durably. It stays until
    /// [`Checkpoints::end_arrival`].
    pub(crate) fn begin_arrival(&self, partition: &Partition) -> Result<(), ReplaceError> {
        let row = Row {
            topic_id: Some(partition.topic_id()),
            recovery_point: Some(partition.log().log_end_offset()),
            log_start: Some(partition.log().local_start().offset()),
            high_watermark: Some(partition.high_watermark()),
            ..Row::default()
        };
        self.write_arriving(Rows::from([(partition.topic_partition().clone(), row)]))
    }

    /// Like [`Checkpoints::begin_arrival`], for adopted or restored logs with their offsets.
    pub(crate) fn begin_adoption(&self, logs: &[(&TopicPartition, &Range<Offset>)]) -> Result<(), ReplaceError> {
        let mut rows = Rows::new();
        for &(name, offsets) in logs {
            let end = Some(offsets.end);
            let row =
                Row { recovery_point: end, log_start: Some(offsets.start), high_watermark: end, ..Row::default() };
            rows.insert(name.clone(), row);
        }
        self.write_arriving(rows)
    }

    fn write_arriving(&self, arriving: Rows) -> Result<(), ReplaceError> {
        self.arriving.lock().extend(arriving.keys().cloned());
        self.change(|rows| rows.extend(arriving))
    }

    fn change(&self, change: impl FnOnce(&mut Rows)) -> Result<(), ReplaceError> {
        let _turn = self.turn.lock();
        self.directory.update_manifest(|manifest| change(&mut manifest.rows))
    }

    /// Notes that the partition is one of this directory by now, or will not become one.
    pub(crate) fn end_arrival(&self, name: &TopicPartition) {
        self.arriving.lock().remove(name);
    }

    /// Waits for a checkpoint that is being written.
    pub(crate) fn wait_until_idle(&self) {
        drop(self.turn.lock());
    }

    /// Marks a partition whose log exists and cannot be opened, or removes the mark. The row of a marked partition is kept.
    pub(crate) fn set_unopened(&self, name: &TopicPartition, is_unopened: bool) {
        let mut unopened = self.unopened.lock();
        if is_unopened {
            unopened.insert(name.clone());
        } else {
            unopened.remove(name);
        }
    }

    /// Returns true if the partition's log exists and could not be opened.
    pub(crate) fn is_unopened(&self, name: &TopicPartition) -> bool {
        self.unopened.lock().contains(name)
    }

    /// The number of partitions whose log exists and could not be opened.
    pub(crate) fn unopened_count(&self) -> usize {
        self.unopened.lock().len()
    }
}
