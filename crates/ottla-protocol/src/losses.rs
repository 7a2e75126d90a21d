//! [`LostRecords`], and an operator's acknowledgement of them.
//!
//! The acknowledgement is JSON in a tagged field of an AlterReplicaLogDirs that moves nothing, so it needs ALTER on the
//! cluster. [`KnownLosses`] travel with ListOffsets, which needs DESCRIBE on their topics. Kafka ignores
//! both. **The names of fields are on the wire.**

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use ottla_base::{Offset, TopicPartition};
use serde::{Deserialize, Serialize};

use crate::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use crate::{json_field, tags};

/// Offsets whose records a replica has lost, and replication has not repaired.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LostRecords {
    /// The partition, as in `orders-3`.
    pub partition: String,
    /// The first offset.
    pub from: i64,
    /// The offset after the last one.
    pub to: i64,
    /// True if the topic has the jobs of a queue. Only the findings of a log directory tell.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_queue: bool,
}

impl LostRecords {
    /// One entry for each of the `losses` of `partition`.
    pub fn all(partition: &TopicPartition, losses: Vec<Range<Offset>>) -> impl Iterator<Item = LostRecords> {
        losses.into_iter().map(|it| LostRecords {
            partition: partition.to_string(),
            from: it.start.0,
            to: it.end.0,
            is_of_queue: false,
        })
    }
}

/// The losses that a broker knows in the partitions of a ListOffsets, whether it leads them or not.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownLosses {
    /// Not 0 if there may be more.
    pub error_code: i16,
    /// The losses that no operator has acknowledged.
    pub reported: Vec<LostRecords>,
    /// The losses that were acknowledged, whose files are back, or that replication may yet repair.
    pub unreported: Vec<LostRecords>,
}

/// The request to acknowledge the losses of a broker's replicas.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AcknowledgeLosses {
    /// The partitions, as in `orders-3`.
    pub partitions: BTreeSet<String>,
}

/// The response to [`AcknowledgeLosses`].
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AcknowledgedLosses {
    /// The error that has ended the request.
    pub error_code: i16,
    /// Its explanation.
    pub error_message: Option<String>,
    /// The losses that it has acknowledged.
    pub losses: Vec<LostRecords>,
}

impl KnownLosses {
    /// Makes `request` ask for the losses.
    pub fn request(request: ListOffsetsRequest) -> ListOffsetsRequest {
        request.with_unknown_tagged_field(tags::KNOWN_LOSSES, Bytes::new())
    }

    /// True if `request` asks for the losses.
    pub fn are_requested(request: &ListOffsetsRequest) -> bool {
        request.unknown_tagged_fields.contains_key(&tags::KNOWN_LOSSES)
    }

    /// Adds the losses to `response`.
    pub fn add_to(&self, response: ListOffsetsResponse) -> ListOffsetsResponse {
        response.with_unknown_tagged_field(tags::KNOWN_LOSSES, json_field::encode(self))
    }

    /// The losses in `response`; empty if the broker has sent none.
    pub fn of(response: &ListOffsetsResponse) -> KnownLosses {
        json_field::decode(&response.unknown_tagged_fields, tags::KNOWN_LOSSES).unwrap_or_default()
    }
}

impl AcknowledgeLosses {
    /// The message that carries the request.
    pub fn to_request(&self) -> AlterReplicaLogDirsRequest {
        AlterReplicaLogDirsRequest::default()
            .with_unknown_tagged_field(tags::ACKNOWLEDGE_LOSSES, json_field::encode(self))
    }

    /// The request that `request` carries, if any.
    pub fn of(request: &AlterReplicaLogDirsRequest) -> Option<AcknowledgeLosses> {
        json_field::decode(&request.unknown_tagged_fields, tags::ACKNOWLEDGE_LOSSES)
    }
}

impl AcknowledgedLosses {
    /// The message that carries the response.
    pub fn to_response(&self) -> AlterReplicaLogDirsResponse {
        AlterReplicaLogDirsResponse::default()
            .with_unknown_tagged_field(tags::ACKNOWLEDGE_LOSSES, json_field::encode(self))
    }

    /// The response that `response` carries; empty if the broker keeps no record of losses.
    pub fn of(response: &AlterReplicaLogDirsResponse) -> AcknowledgedLosses {
        json_field::decode(&response.unknown_tagged_fields, tags::ACKNOWLEDGE_LOSSES).unwrap_or_default()
    }
}
