//! [`Groups`]: the groups of a shard, and the change that each record makes to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Offset, ProducerId};
use ottla_records::TransactionResult;

use super::transactions::OpenTransactions;
use crate::group::classic::{ClassicGroup, Context};
use crate::group::consumer::ConsumerGroup;
use crate::group::share::ShareGroup;
use crate::group::streams::StreamsGroup;
use crate::group::{Group, Kind};
use crate::record::{DecodeError, Encoded, Record};
use crate::runtime::{Producer, StateMachine};

/// The groups of a shard, by id.
#[derive(Debug, Default)]
pub(super) struct Groups {
    by_id: BTreeMap<Arc<str>, Group>,
    pub(super) transactions: OpenTransactions,
}

impl Groups {
    pub(super) fn get(&self, group_id: &str) -> Option<&Group> {
        self.by_id.get(group_id)
    }

    pub(super) fn get_mut(&mut self, group_id: &str) -> Option<&mut Group> {
        self.by_id.get_mut(group_id)
    }

    pub(super) fn consumer_mut(&mut self, group_id: &str) -> Option<&mut ConsumerGroup> {
        self.by_id.get_mut(group_id)?.consumer.as_deref_mut()
    }

    pub(super) fn share_mut(&mut self, group_id: &str) -> Option<&mut ShareGroup> {
        self.by_id.get_mut(group_id)?.share.as_deref_mut()
    }

    pub(super) fn streams_mut(&mut self, group_id: &str) -> Option<&mut StreamsGroup> {
        self.by_id.get_mut(group_id)?.streams.as_deref_mut()
    }

    pub(super) fn get_key_value(&self, group_id: &str) -> Option<(&Arc<str>, &Group)> {
        self.by_id.get_key_value(group_id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Group)> {
        self.by_id.iter()
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Replaces the membership that the group's records describe by the one that an operation has produced: parked requests, sessions and a
    /// running rebalance are in no record.
    pub(super) fn install(&mut self, group_id: &str, next: ClassicGroup) {
        let group = self.by_id.get_mut(group_id).expect("the group was there, or its record has just been applied");
        if cfg!(debug_assertions) {
            next.check_invariants();
            if next.is_settled() {
                assert!(group.classic.is_settled(), "a group that settles is recorded");
                assert_eq!(group.classic.metadata(), next.metadata(), "the record describes the live group");
            }
        }
        group.classic = next;
    }

    fn remove_if_unrecorded(&mut self, group_id: &str) {
        let has_members_recorded = |it: &Group| it.is_recorded || !matches!(it.kind(), Kind::Classic(_));
        if self.get(group_id).is_some_and(|it| !has_members_recorded(it) && it.offsets.is_empty()) {
            self.by_id.remove(group_id);
        }
    }

    /// Starts the sessions of all members once the whole log is loaded.
    pub(super) fn on_loaded(&mut self, context: Context<'_>) {
        for (group_id, group) in &mut self.by_id {
            group.classic.on_loaded(context);
            group.offsets.on_loaded();
            let (cluster, memory, now) =
                (&context.config.cluster, &context.config.member_memory, context.now.monotonic);
            if let Some(consumer) = &mut group.consumer {
                consumer.on_loaded(&cluster.consumer_config(group_id), now);
                consumer.recharge(memory);
            }
            if let Some(share) = &mut group.share {
                share.start_timeouts(cluster.share_config(group_id).session_timeout, now);
                share.recharge(group_id, memory);
            }
            if let Some(streams) = &mut group.streams {
                streams.start_timeouts(cluster.streams_config(group_id).session_timeout, now);
                streams.recharge(memory);
            }
        }
    }
}

impl StateMachine for Groups {
    type Record = Record;

    fn encode(record: &Record) -> Encoded {
        record.encode()
    }

    fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        Record::decode(key, value)
    }

    fn apply_pending(&mut self, record: Record, _: Offset, producer: Producer) -> Result<(), DecodeError> {
        let Record::OffsetCommit { group_id, topic_partition, value: Some(offset) } = record else {
            return Err(DecodeError::Transactional);
        };
        self.transactions.add(producer.id, (group_id.clone(), topic_partition.clone()), &offset);
        self.by_id.entry(group_id).or_default().offsets.put_pending(topic_partition, offset, producer.id);
        Ok(())
    }

    fn apply_marker(&mut self, producer_id: ProducerId, result: TransactionResult) {
        for (group_id, topic_partition) in self.transactions.end(producer_id) {
            if let Some(group) = self.by_id.get_mut(&group_id) {
                group.offsets.end_pending(topic_partition, producer_id, result);
            }
        }
    }

    fn apply(&mut self, record: Record, record_offset: Offset) {
        match record {
            Record::OffsetCommit { group_id, topic_partition, value: Some(offset) } => {
                self.by_id.entry(group_id).or_default().offsets.put(topic_partition, offset);
            }
            Record::OffsetCommit { group_id, topic_partition, value: None } => {
                // A group that loses its last offset stays as an empty group until retention deletes it.
                if let Some(group) = self.by_id.get_mut(&group_id) {
                    group.offsets.remove(&topic_partition);
                }
            }
            Record::GroupMetadata { group_id, value: Some(metadata) } => {
                let group = self.by_id.entry(group_id).or_default();
                group.classic = ClassicGroup::from_metadata(metadata);
                group.is_recorded = true;
            }
            Record::GroupMetadata { group_id, value: None } => {
                if let Some(group) = self.by_id.get_mut(&group_id) {
                    group.classic = ClassicGroup::default();
                    group.is_recorded = false;
                    self.remove_if_unrecorded(&group_id);
                }
            }
            Record::Consumer { group_id, record } => {
                let group = self.by_id.entry(group_id.clone()).or_default();
                group.consumer.get_or_insert_default().apply(record, record_offset);
                if group.consumer.take_if(|consumer| consumer.is_deleted()).is_some() {
                    self.remove_if_unrecorded(&group_id);
                }
            }
            Record::Share { group_id, record } => {
                let group = self.by_id.entry(group_id.clone()).or_default();
                group.share.get_or_insert_default().apply(record, record_offset);
                if group.share.take_if(|share| share.is_gone()).is_some() {
                    self.remove_if_unrecorded(&group_id);
                }
            }
            Record::Streams { group_id, record } => {
                let group = self.by_id.entry(group_id.clone()).or_default();
                group.streams.get_or_insert_default().apply(record, record_offset);
                if group.streams.take_if(|streams| streams.is_deleted()).is_some() {
                    self.remove_if_unrecorded(&group_id);
                }
            }
        }
    }
}
