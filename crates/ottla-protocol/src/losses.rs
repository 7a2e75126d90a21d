//! [`LostRecords`], and an operator's acknowledgement of them.
//!
//! The acknowledgement is JSON in a tagged field of an AlterReplicaLogDirs that moves nothing, so it needs ALTER on the
//! cluster. Kafka and older brokers ignore it. **The names of fields are on the wire.**

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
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
    /// The losses that it has acknowledged.
    pub losses: Vec<LostRecords>,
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
