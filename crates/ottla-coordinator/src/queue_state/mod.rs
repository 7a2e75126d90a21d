//! [`QueueStateShard`]: one partition of `__queue_state`, which stores keys and values for the leaders of other partitions.
//!
//! It knows no rule of queues. It only sees to it that a partition has one writer, whose writes apply once and in order: a load is itself a
//! write, which is rejected for an older leader epoch, and whose token voids those of all earlier loads.

mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp, TopicId};

pub use self::record::split_state_key;
use self::record::{Lease, Record};
use crate::record::{DecodeError, Encoded};
use crate::runtime::{Journal, StateMachine};
use crate::{AppendError, LoadError, LoadReport, PartitionId, PartitionWriter};

/// The cause for which a load or a write is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueStateError {
    /// `FENCED_LEADER_EPOCH`: there has been a later load, or a later write.
    #[error("another leader has loaded the state")]
    Fenced,
    /// `COORDINATOR_LOAD_IN_PROGRESS`: the shard lacks earlier parts of the write, which must begin again.
    #[error("earlier parts of the write are missing")]
    Incomplete,
    /// The shard's partition has rejected the records.
    #[error(transparent)]
    Append(#[from] AppendError),
}

/// The state of a partition's queues, as its leader gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeasedState {
    /// The token for the leader's writes.
    pub token: i64,
    /// The keys and values.
    pub entries: Vec<(Bytes, Bytes)>,
}

/// One write of a partition's leader, or a part of one that is too large for a request.
#[derive(Clone, Debug)]
pub struct StateWrite {
    /// The token of the leader's load.
    pub token: i64,
    /// The number of the write, from 1.
    pub sequence: i64,
    /// Keys, which are not empty, with their new values or `None` to delete them.
    pub changes: Vec<(Bytes, Option<Bytes>)>,
    /// The number of changes in the earlier parts.
    pub preceding: usize,
    /// True if further parts follow. Until then the changes have no effect.
    pub is_partial: bool,
}

/// A loaded partition of `__queue_state`. No reply may be sent before the high watermark has reached [`QueueStateShard::end_offset`].
#[derive(Debug)]
pub struct QueueStateShard<W> {
    journal: Journal<W>,
    partitions: Partitions,
    /// The parts that have arrived of each partition's next write.
    staged: BTreeMap<PartitionId, Vec<Record>>,
}

#[derive(Debug, Default)]
struct Partitions(BTreeMap<PartitionId, Stored>);

#[derive(Debug, Default)]
struct Stored {
    lease: Option<Lease>,
    entries: BTreeMap<Bytes, Bytes>,
}

impl<W: PartitionWriter> QueueStateShard<W> {
    /// Loads the shard from the partition of `writer`, which this node leads in `leader_epoch`.
    pub fn load(writer: W, leader_epoch: LeaderEpoch) -> Result<(QueueStateShard<W>, LoadReport), LoadError> {
        let mut partitions = Partitions::default();
        let (journal, report) = Journal::load(writer, leader_epoch, &mut partitions)?;
        Ok((QueueStateShard { journal, partitions, staged: BTreeMap::new() }, report))
    }

    /// The offset after the last applied record.
    pub fn end_offset(&self) -> Offset {
        self.journal.end_offset()
    }

    /// The partitions that have state.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.0.keys().copied()
    }

    /// Each partition with those of its keys that begin with `prefix`. They need not be durable yet.
    pub fn keys_with_prefix(&self, prefix: &'static [u8]) -> impl Iterator<Item = (PartitionId, Vec<Bytes>)> {
        self.partitions.0.iter().map(move |(partition, stored)| {
            let keys = stored.entries.range(Bytes::from_static(prefix)..).map(|(key, _)| key);
            (*partition, keys.take_while(|key| key.starts_with(prefix)).cloned().collect())
        })
    }

    /// The token and the last write of the lease of `partition`. They change whenever its state does.
    pub fn version(&self, partition: PartitionId) -> Option<(i64, i64)> {
        self.lease_of(partition).map(|lease| (lease.token, lease.sequence))
    }

    /// The entries of `partition` whose keys begin with `prefix`. Its lease stays.
    pub fn peek(&self, partition: PartitionId, prefix: &Bytes) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        let entries = self.partitions.0.get(&partition).map(|stored| stored.entries.range(prefix.clone()..));
        entries.into_iter().flatten().take_while(|(key, _)| key.starts_with(prefix))
    }

    /// Hands the state of `partition` to its leader in `leader_epoch`, which has the metadata up to `metadata_offset`.
    pub fn lease(
        &mut self,
        partition: PartitionId,
        leader_epoch: LeaderEpoch,
        metadata_offset: Offset,
        now: Timestamp,
    ) -> Result<LeasedState, QueueStateError> {
        if self.lease_of(partition).is_some_and(|lease| lease.leader_epoch > leader_epoch) {
            return Err(QueueStateError::Fenced);
        }
        let lease = Lease { leader_epoch, token: self.end_offset().0, sequence: 0, metadata_offset };
        self.journal.append(&mut self.partitions, vec![Record::Lease(partition, Some(lease))], now)?;
        self.staged.remove(&partition);
        let entries = self.partitions.0[&partition].entries.iter().map(|(key, value)| (key.clone(), value.clone()));
        Ok(LeasedState { token: lease.token, entries: entries.collect() })
    }

    /// Applies all changes of `write` or none. A repetition of the last write succeeds without effect.
    pub fn write(&mut self, partition: PartitionId, write: StateWrite, now: Timestamp) -> Result<(), QueueStateError> {
        let StateWrite { token, sequence, changes, preceding, is_partial } = write;
        let lease = self.lease_of(partition).filter(|lease| lease.token == token).ok_or(QueueStateError::Fenced)?;
        if sequence == lease.sequence {
            return Ok(());
        }
        if sequence != lease.sequence + 1 {
            return Err(QueueStateError::Fenced);
        }
        let mut records = self.staged.remove(&partition).filter(|_| preceding > 0).unwrap_or_default();
        if records.len() != preceding {
            return Err(QueueStateError::Incomplete);
        }
        records.extend(changes.into_iter().map(|(key, value)| Record::Entry(partition, key, value)));
        if is_partial {
            self.staged.insert(partition, records);
            return Ok(());
        }
        records.push(Record::Lease(partition, Some(Lease { sequence, ..lease })));
        Ok(self.journal.append(&mut self.partitions, records, now)?)
    }

    /// Deletes the state of the topics that do not `exist` at `metadata_offset`. A topic that a leader has known only later stays.
    pub fn sweep(
        &mut self,
        metadata_offset: Offset,
        exists: impl Fn(TopicId) -> bool,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let deleted = self.partitions.0.iter().filter(|((topic_id, _), stored)| {
            stored.lease.is_none_or(|lease| lease.metadata_offset <= metadata_offset) && !exists(*topic_id)
        });
        // The lease goes first, so that a leader that is late adds nothing to a part of its state.
        let tombstones = deleted.flat_map(|(partition, stored)| {
            let entries = stored.entries.keys().map(|key| Record::Entry(*partition, key.clone(), None));
            [Record::Lease(*partition, None)].into_iter().chain(entries)
        });
        let tombstones = tombstones.collect();
        self.journal.append_in_parts(&mut self.partitions, tombstones, now)?;
        self.staged.retain(|partition, _| self.partitions.0.contains_key(partition));
        Ok(())
    }

    fn lease_of(&self, partition: PartitionId) -> Option<Lease> {
        self.partitions.0.get(&partition)?.lease
    }
}

impl StateMachine for Partitions {
    type Record = Record;

    fn encode(record: &Record) -> Encoded {
        record.encode()
    }

    fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        Record::decode(key, value)
    }

    fn apply(&mut self, record: Record, _: Offset) {
        let (Record::Lease(partition, _) | Record::Entry(partition, ..)) = record;
        let stored = self.0.entry(partition).or_default();
        match record {
            Record::Lease(_, lease) => stored.lease = lease,
            Record::Entry(_, key, Some(value)) => drop(stored.entries.insert(key, value)),
            Record::Entry(_, key, None) => drop(stored.entries.remove(&key)),
        }
        if stored.lease.is_none() && stored.entries.is_empty() {
            self.0.remove(&partition);
        }
    }
}
