//! The call by which a mirror reads its source's state, as protobuf. **The numbers of its fields are on the wire.**

use ottla_base::{PartitionIndex, TopicId, Uuid};
use ottla_coordinator::PartitionId;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{ErrorCode, tags};
use prost::Message;

use super::{StateKind, StateVersion};

/// The most states in a request for versions.
pub const EXPORTS_MAX: usize = 2000;

/// Asks for the versions of some states, or for the entries of one.
#[derive(Clone, PartialEq, Message)]
pub struct ExportRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) states: Vec<WantedState>,
    #[prost(bool, tag = "2")]
    pub(super) wants_entries: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WantedState {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(bool, tag = "3")]
    is_stream: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ExportReply {
    #[prost(message, repeated, tag = "1")]
    pub(super) states: Vec<Exported>,
}

/// The reply for one state.
#[derive(Clone, PartialEq, Message)]
pub struct Exported {
    /// One of Kafka's error codes.
    #[prost(int32, tag = "1")]
    pub error_code: i32,
    /// `None` if the partition has no such state.
    #[prost(message, optional, tag = "2")]
    pub version: Option<StateVersion>,
    #[prost(message, repeated, tag = "3")]
    pub(super) entries: Vec<ExportedEntry>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ExportedEntry {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

impl ExportRequest {
    /// The request for the versions of `states`, which name topics by their ids in the source.
    pub fn for_versions(states: impl Iterator<Item = (PartitionId, StateKind)>) -> ShareAcknowledgeRequest {
        ExportRequest { states: states.map(WantedState::new).collect(), wants_entries: false }.into_request()
    }

    /// The request for the entries of `state`.
    pub fn for_entries(state: (PartitionId, StateKind)) -> ShareAcknowledgeRequest {
        ExportRequest { states: vec![WantedState::new(state)], wants_entries: true }.into_request()
    }

    fn into_request(self) -> ShareAcknowledgeRequest {
        ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::STATE_EXPORT, self.encode_to_vec().into())
    }
}

impl WantedState {
    fn new(((topic_id, partition), kind): (PartitionId, StateKind)) -> WantedState {
        WantedState { topic_id: topic_id.0.0.to_vec(), partition: partition.0, is_stream: kind == StateKind::Stream }
    }

    pub(super) fn read(&self) -> Result<(PartitionId, StateKind), ErrorCode> {
        let topic_id = TopicId(Uuid(self.topic_id[..].try_into().map_err(|_| ErrorCode::InvalidRequest)?));
        let kind = if self.is_stream { StateKind::Stream } else { StateKind::Queues };
        Ok(((topic_id, PartitionIndex(self.partition)), kind))
    }
}

/// The states in `response`, in the order of the request; `None` if the broker does not export any.
pub fn exports_of(response: &ShareAcknowledgeResponse) -> Option<Vec<Exported>> {
    Some(ExportReply::decode(&response.unknown_tagged_fields.get(&tags::STATE_EXPORT)?[..]).ok()?.states)
}
