//! [`Groups`]: the groups of a shard, and the change that each record makes to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::Offset;

use crate::group::Group;
use crate::group::classic::{ClassicGroup, Context};
use crate::record::{DecodeError, Encoded, Record};
use crate::runtime::StateMachine;

/// The groups of a shard, by id.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    by_id: BTreeMap<Arc<str>, Group>,
}

impl Groups {
    pub(super) fn get(&self, group_id: &str) -> Option<&Group> {
        self.by_id.get(group_id)
    }

    pub(super) fn get_mut(&mut self, group_id: &str) -> Option<&mut Group> {
        self.by_id.get_mut(group_id)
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

    /// Starts the sessions of all members once the whole log is loaded.
    pub(super) fn on_loaded(&mut self, context: Context<'_>) {
        for group in self.by_id.values_mut() {
            group.classic.on_loaded(context);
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

    fn apply(&mut self, record: Record, _: Offset) {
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
                    if group.offsets.is_empty() {
                        self.by_id.remove(&group_id);
                    }
                }
            }
        }
    }
}
