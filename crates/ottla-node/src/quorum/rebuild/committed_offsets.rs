//! [`CommittedOffsets`]: how far groups have read each partition, from the files of `__consumer_offsets` on a stopped node.
//!
//! A commit may be the only trace of a partition on a lost disk. If that began at offset 0 again, the group would skip records.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_base::{Offset, PartitionIndex, TopicId};
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_coordinator::Record;
use ottla_records::{Batch, HEADER_LEN, Header};
use ottla_storage::disk::{self, Disk, Open};
use ottla_storage::inspect::SegmentFile;

use crate::logs::LogDirectories;

/// No coordinator writes a larger batch, so such a length is corrupt.
const BATCH_BYTES_MAX: usize = 128 << 20;

/// The highest offset that any group has committed for each partition.
#[derive(Default)]
pub(super) struct CommittedOffsets(BTreeMap<TopicId, BTreeMap<PartitionIndex, Offset>>);

impl CommittedOffsets {
    /// Reads what is intact. The journals must have been replayed. Blocks.
    pub(super) fn read(directories: &LogDirectories) -> disk::Result<CommittedOffsets> {
        let mut offsets = CommittedOffsets::default();
        for directory in directories.data() {
            for partition in directory.folders()?.live.iter().filter(|it| it.topic.as_str() == CONSUMER_OFFSETS) {
                match offsets.read_log(&**directory.disk(), &directory.partition_path(partition)) {
                    Err(error) if error.is_loss() => {}
                    read => read?,
                }
            }
        }
        Ok(offsets)
    }

    /// The partitions of one topic that have a commit.
    pub(super) fn of(&self, topic_id: TopicId) -> impl Iterator<Item = (PartitionIndex, Offset)> {
        self.0.get(&topic_id).into_iter().flatten().map(|(index, offset)| (*index, *offset))
    }

    fn read_log(&mut self, disk: &dyn Disk, folder: &Path) -> disk::Result<()> {
        let paths = disk.list(folder)?.into_iter().map(|entry| folder.join(entry.name));
        let mut segments = paths.filter(|path| matches!(SegmentFile::identify(path), Some((SegmentFile::Log, _))));
        segments.try_for_each(|path| self.read_segment(disk, &path))
    }

    fn read_segment(&mut self, disk: &dyn Disk, path: &Path) -> disk::Result<()> {
        let file = disk.open(path, Open::Read)?;
        let mut position = 0;
        loop {
            let mut bytes = vec![0; HEADER_LEN];
            let len = file.read_at(&mut bytes, position)?;
            let size = Header::read(&bytes[..len]).ok().map(|header| header.size_in_bytes());
            let Some(size) = size.filter(|size| *size <= BATCH_BYTES_MAX) else { return Ok(()) };

            bytes.resize(size, 0);
            file.read_at(&mut bytes, position)?;
            position += size as u64;
            if let Some(batch) = Batch::parse(bytes.into()).ok().filter(Batch::crc_is_valid) {
                self.add(&batch);
            }
        }
    }

    fn add(&mut self, batch: &Batch) {
        for record in batch.records(BATCH_BYTES_MAX).map_while(Result::ok) {
            if let Ok(Record::OffsetCommit { topic_partition, value: Some(commit), .. }) =
                Record::decode(record.key.as_deref(), record.value.as_deref())
                && let Some(topic_id) = commit.topic_id
            {
                let highest = self.0.entry(topic_id).or_default().entry(topic_partition.partition).or_default();
                *highest = commit.offset.max(*highest);
            }
        }
    }
}
