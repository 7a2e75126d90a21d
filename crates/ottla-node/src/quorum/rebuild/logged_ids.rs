//! [`LoggedIds`]: the highest epoch and producer id in the logs of a stopped node, read without opening them.

use std::collections::BTreeSet;
use std::path::Path;

use ottla_base::{LeaderEpoch, ProducerId, TopicName};
use ottla_records::{HEADER_LEN, Header, TimestampType};
use ottla_storage::Journal;
use ottla_storage::disk::{self, Disk, Open, read_file};
use ottla_storage::inspect::{SegmentFile, list_snapshot};

use crate::logs::LogDirectories;

/// No cluster issues ids from these on. They are corrupt or a client's invention, and must not use up the range.
const EPOCH_END: i32 = 2_100_000_000;
const PRODUCER_ID_END: i64 = 1 << 53;

/// The ids beyond which a rebuilt node continues.
pub(super) struct LoggedIds {
    /// One for all partitions, because the markers in a log have the leader epochs of `__transaction_state`.
    pub(super) leader_epoch_max: LeaderEpoch,
    pub(super) producer_id_max: ProducerId,
    /// The topics whose last records have `LogAppendTime`, of which streams make their IDs.
    pub(super) with_append_time: BTreeSet<TopicName>,
    /// The topics that have any records.
    pub(super) with_records: BTreeSet<TopicName>,
}

impl LoggedIds {
    /// Replays the journals, which the next start does again, and reads the end of each log. Blocks.
    pub(super) fn read(directories: &LogDirectories) -> disk::Result<LoggedIds> {
        let mut ids = LoggedIds {
            leader_epoch_max: LeaderEpoch(0),
            producer_id_max: ProducerId(0),
            with_append_time: BTreeSet::new(),
            with_records: BTreeSet::new(),
        };
        for directory in directories.data() {
            let partitions = directory.folders()?.live;
            Journal::replay(directory, &partitions).error.map_or(Ok(()), Err)?;
            for partition in &partitions {
                match ids.read_log(&**directory.disk(), &directory.partition_path(partition)) {
                    // One damaged log must not keep all others offline. The clock gives a floor too.
                    Err(error) if error.is_loss() => {}
                    read => {
                        let Some(last_type) = read? else { continue };
                        ids.with_records.insert(partition.topic.clone());
                        if last_type == TimestampType::LogAppendTime {
                            ids.with_append_time.insert(partition.topic.clone());
                        }
                    }
                }
            }
        }
        Ok(ids)
    }

    /// Reads the files from the newest back to a segment with records, and to a snapshot of the producers before them.
    /// Returns the timestamp type of the last records, if there are any.
    fn read_log(&mut self, disk: &dyn Disk, folder: &Path) -> disk::Result<Option<TimestampType>> {
        let (mut has_producers, mut last_type) = (false, None);
        for entry in disk.list(folder)?.iter().rev() {
            let path = folder.join(&entry.name);
            match SegmentFile::identify(&path) {
                Some((SegmentFile::ProducerSnapshot, _)) => has_producers |= self.read_snapshot(disk, &path)?,
                Some((SegmentFile::Log, _)) => {
                    let found = self.read_segment(disk, &path)?;
                    last_type = last_type.or(found);
                    if found.is_some() && has_producers {
                        break;
                    }
                }
                _ => {}
            }
        }
        Ok(last_type)
    }

    /// Returns false if the snapshot is corrupt.
    fn read_snapshot(&mut self, disk: &dyn Disk, path: &Path) -> disk::Result<bool> {
        let producers = read_file(disk, path, u64::MAX)?.and_then(|bytes| list_snapshot(&bytes));
        producers.iter().flatten().for_each(|it| self.note(LeaderEpoch(it.coordinator_epoch), it.producer_id));
        Ok(producers.is_some())
    }

    /// Returns the timestamp type of the segment's last records, if it has any.
    fn read_segment(&mut self, disk: &dyn Disk, path: &Path) -> disk::Result<Option<TimestampType>> {
        let file = disk.open(path, Open::Read)?;
        let mut bytes = [0; HEADER_LEN];
        let (mut position, mut last_type) = (0, None);
        loop {
            let len = file.read_at(&mut bytes, position)?;
            let Ok(header) = Header::read(&bytes[..len]) else { return Ok(last_type) };
            if header.record_count > 0 && !header.attributes.is_control() {
                last_type = Some(header.attributes.timestamp_type());
            }
            self.note(header.leader_epoch, header.producer_id);
            position += header.size_in_bytes() as u64;
        }
    }

    fn note(&mut self, leader_epoch: LeaderEpoch, producer_id: ProducerId) {
        if leader_epoch.0 < EPOCH_END {
            self.leader_epoch_max = self.leader_epoch_max.max(leader_epoch);
        }
        if producer_id.0 < PRODUCER_ID_END {
            self.producer_id_max = self.producer_id_max.max(producer_id);
        }
    }
}
