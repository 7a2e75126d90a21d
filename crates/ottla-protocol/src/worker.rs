//! [`WorkerCall`]: a ShareFetch of a worker that has neither a session nor a membership, such as one that uses HTTP.
//!
//! The lock on a job belongs to its *take*, which is a user and a number. The leader stores that like a member, so the lock outlasts
//! connections and leaders, and the user can end it through any node.
//!
//! The call and the reply are JSON in a tagged field. **The names of fields are on the wire.** The request names the group, the partitions
//! and the limits of the take, and no member, so Kafka rejects it with INVALID_REQUEST.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::{Offset, PartitionIndex, Principal, Timestamp, TopicId, fnv1a};
use serde::{Deserialize, Serialize};

use crate::job::AckNote;
use crate::{json_field, tags};

/// The most verdicts of a call.
pub const VERDICTS_MAX: usize = 1000;

/// The most bytes of a worker's name.
pub const NAME_BYTES_MAX: usize = 200;

/// The beginning of the member ids that stand for takes. No Kafka client draws such an id.
pub const HOLDER_PREFIX: &str = "http:";

/// The verdicts of a worker, which are applied first, and what it wants next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerCall {
    /// Each succeeds or fails by itself.
    pub verdicts: Vec<Verdict>,
    /// The number of the take.
    pub take: u64,
    /// True if the take may hold jobs already. If so, it gets those again, and no others.
    pub is_repeatable: bool,
    /// True if no job is to be acquired: the reply only tells whether there are any, and waits for that as a fetch does.
    pub is_probe: bool,
    /// True if the caller has checked that the group reads the topics, so that a missing queue is created.
    pub may_create: bool,
    /// The name under which the worker is listed.
    pub worker: Option<String>,
}

/// The end or the renewal of one delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The delivery.
    pub delivery: Delivery,
    /// The verdict.
    pub kind: VerdictKind,
    /// The reason, result, progress or delay.
    #[serde(default)]
    pub note: AckNote,
}

/// One delivery of a job to a take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The job's topic.
    pub topic_id: TopicId,
    /// Its partition.
    pub partition: PartitionIndex,
    /// Its offset.
    pub offset: Offset,
    /// The number of the take.
    pub take: u64,
    /// The job's delivery count; `None` matches any.
    pub attempt: Option<u16>,
}

/// Kafka's types of acknowledgements, with their codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerdictKind {
    /// The offset has no record.
    Gap = 0,
    /// The job is finished.
    Accept = 1,
    /// The job is to be delivered again.
    Release = 2,
    /// The job is dead.
    Reject = 3,
    /// The lock begins again.
    Renew = 4,
}

/// The part of a response that Kafka's fields cannot hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerReply {
    /// The error code and the message of each verdict.
    pub outcomes: Vec<(i16, Option<String>)>,
    /// To a probe: true if a take may get jobs.
    pub has_jobs: bool,
    /// To a probe: true if its take holds jobs.
    pub holds_jobs: bool,
}

/// A worker that has recently called a queue's leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenWorker {
    /// The name that it has given itself, if any.
    pub name: Option<String>,
    /// Its address.
    pub host: String,
    /// The time of its last call.
    pub seen_at: Timestamp,
}

impl WorkerCall {
    /// The request's tagged field.
    pub fn encode(&self) -> Bytes {
        json_field::encode(self)
    }

    /// The call among the tagged `fields` of a request; `None` if it has none, or one that this version cannot read.
    pub fn of(fields: &BTreeMap<i32, Bytes>) -> Option<WorkerCall> {
        json_field::decode(fields, tags::WORKER_CALL)
    }
}

impl WorkerReply {
    /// The response's tagged field.
    pub fn encode(&self) -> Bytes {
        json_field::encode(self)
    }

    /// The reply among the tagged `fields` of a response.
    pub fn of(fields: &BTreeMap<i32, Bytes>) -> Option<WorkerReply> {
        json_field::decode(fields, tags::WORKER_CALL)
    }
}

/// The 48 bits that stand for a user in a lock. **They are stored.**
pub fn user_hash(principal: &Principal) -> u64 {
    fnv1a(principal.to_string().into_bytes()) & 0xffff_ffff_ffff
}

/// The member id under which the jobs of a take are held. It fits Kafka's 36 bytes. **It is stored.**
pub fn holder(user_hash: u64, take: u64) -> String {
    format!("{HOLDER_PREFIX}{user_hash:012x}:{take:016x}")
}
