//! The calls to a shard of `__queue_state`, as protobuf. **The numbers of their fields are on the wire.**

use bytes::Bytes;
use ottla_base::{PartitionIndex, TopicId, Uuid};
use ottla_coordinator::{LeasedState, PartitionId, StateWrite};
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{ErrorCode, tags};
use ottla_queue::Change;
use prost::Message;

use crate::ClusterView;
use crate::cluster::inter_broker::{INTERNAL_CALL_VERSION, internal_call};
use crate::cluster::links::BatchedRequest;

/// The most bytes of changes in a request, which is well below the limit of a frame without records.
const PART_BYTES_MAX: usize = 1 << 20;

/// A load, a peek, or a part of a write. [`ottla_coordinator::QueueStateShard`] explains the fields.
#[derive(Clone, PartialEq, Message)]
pub(super) struct StateCall {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub(super) partition: i32,
    #[prost(int32, tag = "3")]
    pub(super) leader_epoch: i32,
    #[prost(int64, tag = "4")]
    pub(super) metadata_offset: i64,
    /// `None` for a load.
    #[prost(int64, optional, tag = "5")]
    pub(super) token: Option<i64>,
    #[prost(int64, tag = "6")]
    pub(super) sequence: i64,
    #[prost(message, repeated, tag = "7")]
    pub(super) changes: Vec<Entry>,
    #[prost(uint64, tag = "8")]
    pub(super) preceding: u64,
    #[prost(bool, tag = "9")]
    pub(super) is_partial: bool,
    /// Makes it a peek at the keys with this prefix.
    #[prost(bytes = "bytes", optional, tag = "10")]
    pub(super) peeked: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StateReply {
    #[prost(int32, tag = "1")]
    pub(super) error_code: i32,
    #[prost(int64, tag = "2")]
    pub(super) token: i64,
    #[prost(message, repeated, tag = "3")]
    pub(super) entries: Vec<Entry>,
    /// True if the shard's log has a loss that no operator has acknowledged.
    #[prost(bool, tag = "4")]
    pub(super) has_losses: bool,
    /// After a peek, the version of the state, if there is any.
    #[prost(message, optional, tag = "5")]
    pub(super) version: Option<StateVersion>,
}

/// Changes whenever the state of a partition does.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct StateVersion {
    #[prost(int64, tag = "1")]
    pub(super) token: i64,
    #[prost(int64, tag = "2")]
    pub(super) sequence: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Entry {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(super) value: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StateCalls {
    #[prost(message, repeated, tag = "1")]
    pub(super) calls: Vec<StateCall>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StateReplies {
    #[prost(message, repeated, tag = "1")]
    pub(super) replies: Vec<StateReply>,
}

/// The calls that make up the write of `changes`.
pub(super) fn parts_of_write(id: PartitionId, token: i64, sequence: i64, changes: Vec<Change>) -> Vec<StateCall> {
    let new_part = |preceding| StateCall { token: Some(token), sequence, preceding, ..StateCall::about(id) };
    let mut parts = Vec::new();
    let mut part = new_part(0);
    let mut bytes = 0;
    for (preceding, (key, value)) in (0..).zip(changes) {
        if bytes >= PART_BYTES_MAX {
            parts.push(StateCall { is_partial: true, ..part });
            (part, bytes) = (new_part(preceding), 0);
        }
        let entry = Entry { key: key.into(), value: value.map(Bytes::from) };
        bytes += entry.encoded_len();
        part.changes.push(entry);
    }
    parts.push(part);
    parts
}

impl StateCall {
    pub(super) fn about((topic_id, partition): PartitionId) -> StateCall {
        StateCall { topic_id: topic_id.0.0.to_vec(), partition: partition.0, ..StateCall::default() }
    }

    pub(super) fn partition_id(&self) -> Result<PartitionId, ErrorCode> {
        let topic_id = self.topic_id[..].try_into().map_err(|_| ErrorCode::InvalidRequest)?;
        Ok((TopicId(Uuid(topic_id)), PartitionIndex(self.partition)))
    }

    /// The key that chooses the shard. **It must never change**, or the stored state is not found.
    pub(super) fn shard_key(&self) -> Result<String, ErrorCode> {
        let (topic_id, partition) = self.partition_id()?;
        Ok(format!("{}:{}", topic_id.0, partition.0))
    }

    pub(super) fn into_write(self, token: i64) -> StateWrite {
        let changes = self.changes.into_iter().map(|entry| (entry.key, entry.value)).collect();
        let preceding = usize::try_from(self.preceding).unwrap_or(usize::MAX);
        StateWrite { token, sequence: self.sequence, changes, preceding, is_partial: self.is_partial }
    }
}

impl StateReply {
    pub(super) fn of(LeasedState { token, entries }: LeasedState) -> StateReply {
        let entries = entries.into_iter().map(|(key, value)| Entry { key, value: Some(value) }).collect();
        StateReply { token, entries, ..StateReply::default() }
    }
}

impl BatchedRequest for StateCall {
    type Request = ShareAcknowledgeRequest;
    type Reply = StateReply;

    const VERSION: i16 = INTERNAL_CALL_VERSION;
    const PURPOSE: &'static str = "queue-state";
    const WEIGHT_MAX: usize = PART_BYTES_MAX;

    /// Few loads share a request, because their replies may be large.
    fn weight(&self) -> usize {
        let has_small_reply = self.token.is_some() || self.peeked.as_ref().is_some_and(|prefix| !prefix.is_empty());
        if has_small_reply { self.encoded_len() } else { PART_BYTES_MAX / 8 }
    }

    fn request(items: &[StateCall], cluster: &ClusterView, _: u64) -> Option<ShareAcknowledgeRequest> {
        internal_call(cluster, tags::QUEUE_CALLS, StateCalls { calls: items.to_vec() }.encode_to_vec().into())
    }

    fn replies(_: &[StateCall], response: &ShareAcknowledgeResponse) -> Vec<StateReply> {
        let field = response.unknown_tagged_fields.get(&tags::QUEUE_CALLS);
        field.and_then(|field| StateReplies::decode(&field[..]).ok()).unwrap_or_default().replies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_that_of_released_brokers() {
        let entries = vec![Entry { key: "k".into(), value: Some("v".into()) }];
        let call = StateCall {
            topic_id: vec![1],
            partition: 2,
            leader_epoch: 3,
            metadata_offset: 4,
            peeked: None,
            token: Some(5),
            sequence: 6,
            changes: entries.clone(),
            preceding: 8,
            is_partial: true,
        };
        let expected =
            b"\x0a\x01\x01\x10\x02\x18\x03\x20\x04\x28\x05\x30\x06\x3a\x06\x0a\x01k\x12\x01v\x40\x08\x48\x01";
        assert_eq!(call.encode_to_vec(), expected);
        let reply = StateReply { error_code: 1, token: 2, entries, ..StateReply::default() };
        assert_eq!(reply.encode_to_vec(), b"\x08\x01\x10\x02\x1a\x06\x0a\x01k\x12\x01v");
    }
}
