//! The mirror's side. Any broker can import, under a lease in the partition's leader epoch. A promotion begins another epoch, so
//! no import follows the first load for clients.

use ottla_base::{CollectMap as _, LeaderEpoch, PartitionIndex, TopicPartition};
use ottla_coordinator::PartitionId;
use ottla_metadata::{Topic, TopicState};
use ottla_net::Backoff;
use ottla_protocol::ErrorCode;
use ottla_queue::Change;
use ottla_queue::copy::Entries;

use super::{Exported, StateCopy, StateKind};
use crate::state_store::StateLease;

/// The distance between the place of a state and that of its turns, which no partition has.
const TURN_DISTANCE: i32 = 1 << 30;

/// True if this place in `__queue_state` is that of turns.
pub(crate) fn is_place_of_turns((_, PartitionIndex(index)): PartitionId) -> bool {
    // The places of streams are negative.
    index > TURN_DISTANCE / 2
}

/// The right to import what is read from the source from now on, until the next turn is taken. So a copy that has been slow never
/// replaces a newer one.
pub struct Turn {
    /// A lease on a place without entries.
    lease: StateLease,
    kind: StateKind,
    place: PartitionId,
    partition: TopicPartition,
    leader_epoch: LeaderEpoch,
    keeps_records: bool,
}

impl StateCopy {
    /// Takes the turn for a state of `topic`, which is being mirrored. The caller sets the deadline.
    pub async fn take_turn(&self, topic: &Topic, index: PartitionIndex, kind: StateKind) -> Result<Turn, ErrorCode> {
        let copy = topic.mirror.as_ref().filter(|copy| copy.topic.state == TopicState::Mirroring);
        let keeps_records = copy.ok_or(ErrorCode::FencedLeaderEpoch)?.topic.keep_ms.is_some();
        let leader_epoch = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader_epoch;
        let partition = TopicPartition { topic: topic.name.clone(), partition: index };

        let place = kind.place((topic.topic_id, index));
        let of_turns = (topic.topic_id, PartitionIndex(TURN_DISTANCE + place.1.0));
        let mut backoff = Backoff::default();
        loop {
            match StateLease::load_once(&self.store, of_turns, partition.clone(), leader_epoch).await {
                Ok((lease, _)) => return Ok(Turn { lease, kind, place, partition, leader_epoch, keeps_records }),
                Err(code @ ErrorCode::FencedLeaderEpoch) => return Err(code),
                // The first turn of a cluster creates `__queue_state`, whose shards then have to load.
                Err(_) => backoff.wait().await,
            }
        }
    }

    /// Stores `exported` atomically, with the groups that are wanted. Returns the Redis groups that are left alone, because they
    /// are used here. The caller sets the deadline.
    ///
    /// Errors: FENCED_LEADER_EPOCH if the turn is over, and UNSUPPORTED_VERSION for state that this version cannot read.
    pub async fn import(
        &self,
        turn: Turn,
        exported: Exported,
        wants_group: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Vec<String>, ErrorCode> {
        let mut source = Entries::new();
        for entry in exported.entries {
            if turn.kind.is_wanted(&entry.key, wants_group)? {
                source.insert(entry.key, entry.value);
            }
        }

        // The lease comes first: the import of a turn that begins after the check then fences this one.
        let (mut lease, stored) =
            StateLease::load_once(&self.store, turn.place, turn.partition, turn.leader_epoch).await?;
        if !turn.lease.is_current().await? {
            return Err(ErrorCode::FencedLeaderEpoch);
        }

        let own = stored.entries().map(|(key, value)| (key.to_vec(), value.to_vec())).collect_map();
        let merged = match turn.kind {
            StateKind::Queues => {
                ottla_queue::copy::merge(&own, source, turn.leader_epoch).ok().map(|it| (it, Vec::new()))
            }
            StateKind::Stream => ottla_stream::copy::merge(&own, source, turn.leader_epoch, turn.keeps_records)
                .ok()
                .map(|it| (it.entries, it.in_use)),
        };
        let (wanted, in_use) = merged.ok_or(ErrorCode::UnsupportedVersion)?;

        lease.write(changes(own, wanted)).await.map_err(|_| ErrorCode::FencedLeaderEpoch)?;
        Ok(in_use)
    }
}

fn changes(mut own: Entries, wanted: Entries) -> Vec<Change> {
    // The partition's leader has lost its lease, and only a write tells it so.
    let mut changes = vec![(vec![u8::MAX], None)];
    for (key, value) in wanted {
        if own.remove(&key).as_ref() != Some(&value) {
            changes.push((key, Some(value)));
        }
    }
    changes.extend(own.into_keys().map(|key| (key, None)));
    changes
}
