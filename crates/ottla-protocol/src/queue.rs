//! [`QueueCommand`]: the administration of a *queue*, which is one share group's progress in one partition.
//!
//! A command goes to the partition's leader, from a client or from the group's coordinator. Clients send a list of them as JSON in a tagged
//! field of a ShareAcknowledge that has no other content. **The names of fields are on the wire**, and a missing field has its default.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use ottla_base::{Offset, PartitionIndex, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use crate::adoption::{Adoption, AdoptionAction, AdoptionReply};
use crate::dead::{DeadAction, Tally};
use crate::job::JobStatus;
use crate::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use crate::schedule::{ScheduleAction, ScheduleStatus};
use crate::worker::SeenWorker;
use crate::{BrokerProof, json_field, tags};

/// The most commands in a request.
pub const COMMANDS_MAX: usize = 1000;

/// The most records that a [`QueueAction::Reopen`] takes, and that the [`QueueAction::ListOpen`] of a request return, in equal shares.
pub const RECORDS_MAX: usize = 10_000;

/// An action on the queue of one group in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCommand {
    /// The share group.
    pub group_id: String,
    /// The partition's topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The action.
    pub action: QueueAction,
}

/// An action on a queue. A client needs DESCRIBE on group and topic for the first two, and READ on both for the next three. The three after
/// those are for the group's coordinator alone. Every action may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueAction {
    /// Returns [`QueueReply::Status`].
    Describe,
    /// Returns [`QueueReply::Open`]: the first `count` open records from `from` on.
    ListOpen {
        /// The lowest offset.
        from: Offset,
        /// The most records.
        count: usize,
    },
    /// Makes finished records available again with a delivery count of 0, and ends the backoff of those that wait for a retry. Returns
    /// [`QueueReply::Reopened`].
    Reopen(Vec<Offset>),
    /// Ends the backoff of all records that wait for a retry.
    RetryNow,
    /// Finishes every record below the high watermark, also held and delayed ones. Those that are being dead-lettered stay.
    Purge,
    /// Creates the queue at this offset, unless it exists.
    Create(Offset),
    /// Creates or replaces the queue, so that it begins at this offset.
    Reset(Offset),
    /// Deletes the queue, if it exists.
    Delete,
    /// Returns [`QueueReply::IsDuplicate`] for the record at this offset. It concerns no group, and needs WRITE on the
    /// topic.
    CheckDuplicate(Offset),
    /// Returns [`QueueReply::Markers`] from this offset on. It needs DESCRIBE on the topic. Only the previous release sends it.
    CountMarkers(Offset),
    /// Returns [`QueueReply::Groups`], as far as the client may describe them. It concerns no group, and needs DESCRIBE on the topic.
    ListGroups,
    /// Returns [`QueueReply::Job`]. It needs DESCRIBE on group and topic.
    DescribeJob(Offset),
    /// Cancels a waiting, delayed or retrying job, and returns [`QueueReply::Job`] with its state afterwards. It needs
    /// READ on group and topic. Errors: POLICY_VIOLATION while too many cancelled jobs are ahead of the queue.
    Cancel(Offset),
    /// Ends the delay or the backoff of a job, and returns [`QueueReply::Job`] with its state afterwards. ACLs and
    /// errors are those of `Cancel`.
    Promote(Offset),
    /// Like `Cancel`, but a job that has ended counts as cancelled too, which drops its result and frees its id.
    Remove(Offset),
    /// Returns [`QueueReply::Found`] for this `ottla-id`. It needs DESCRIBE on group and topic.
    FindJob(String),
    /// Returns [`QueueReply::Changes`]: the jobs whose progress, reason or outcome has changed, the earliest change first.
    /// It needs DESCRIBE on group and topic.
    ListChanges {
        /// The number of the last change that the caller knows; `None` for all up to now.
        after: Option<u64>,
        /// The most jobs.
        count: usize,
    },
    /// Returns [`QueueReply::Jobs`]: up to `count` waiting jobs from `from` on. Transaction markers and
    /// aborted records may be among them. It needs DESCRIBE on group and topic.
    ListWaiting {
        /// The place to begin at; `None` for the start.
        from: Option<ListPlace>,
        /// The most jobs.
        count: usize,
    },
    /// Like `ListWaiting`, for the delayed jobs by their due time.
    ListDelayed {
        /// The place to begin at; `None` for the start.
        from: Option<ListPlace>,
        /// The most jobs.
        count: usize,
    },
    /// Like `ListWaiting`, for the jobs that the queue remembers as completed, from the highest offset.
    ListCompleted {
        /// The place to begin at; `None` for the start.
        from: Option<ListPlace>,
        /// The most jobs.
        count: usize,
    },
    /// Returns [`QueueReply::Schedules`] or [`QueueReply::Invalid`].
    Schedules(ScheduleAction),
    /// Like `Purge`, but the records that members hold stay.
    Drain {
        /// False to keep the delayed and the retrying records too.
        delayed: bool,
    },
    /// A list needs DESCRIBE on group and topic, and the other actions READ on both.
    Dead(DeadAction),
    /// Returns [`QueueReply::Log`]. It concerns no group, and needs DESCRIBE on the topic.
    DescribeLog,
    /// Returns [`QueueReply::Adoption`]. It is for brokers alone.
    Adoption(AdoptionAction),
}

/// The place of a job in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListPlace {
    /// The due time, for a job that is listed by it: a delayed one, or one whose delay has ended and that the queue has
    /// not taken in yet. Such waiting jobs come after all others.
    pub due: Option<Timestamp>,
    /// The job's offset. In the list of completed jobs it is the distance to the highest possible offset, so that places ascend.
    pub offset: Offset,
}

/// The result of a command, or its error code.
pub type QueueResult = Result<QueueReply, i16>;

/// The result of a [`QueueAction`]. Its effect is durable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum QueueReply {
    /// The action is carried out.
    Done,
    /// The group has no queue in the partition: no member has fetched from it, and its offset was never set.
    NoQueue,
    /// The queue's state.
    Status(Box<QueueStatus>),
    /// Open records, by offset.
    Open(Vec<OpenRecord>),
    /// The records are available again, but for those that the log or the queue does not have.
    Reopened {
        /// The offsets that were not reopened.
        missing: Vec<Offset>,
    },
    /// True if queues skip the record, because it repeats a unique id.
    IsDuplicate(bool),
    /// The number of offsets that the markers of a promotion have.
    Markers(u64),
    /// The groups that have a queue in the partition, even if their coordinators have lost them.
    Groups(Vec<String>),
    /// One job.
    Job(JobStatus),
    /// The job that has an id.
    Found {
        /// The latest job with the id, and its record's timestamp.
        job: Option<(JobStatus, Timestamp)>,
        /// The offset up to which the log was searched.
        searched_to: Offset,
    },
    /// Jobs that have changed.
    Changes {
        /// The jobs as they are now.
        jobs: Vec<JobStatus>,
        /// The number of the last change that they cover.
        last: u64,
    },
    /// A part of a list of jobs, which have no reasons. It may be empty although more are left.
    Jobs {
        /// The jobs, each with its place.
        jobs: Vec<(ListPlace, JobStatus)>,
        /// The place of the rest; `None` at the end.
        next: Option<ListPlace>,
    },
    /// Schedules, by name.
    Schedules(Vec<ScheduleStatus>),
    /// Letters of dead jobs.
    Letters {
        /// The offsets of the newest, descending.
        newest: Vec<Offset>,
        /// The number of all.
        count: u64,
    },
    /// The outcome of a redrive.
    Redriven {
        /// The number of jobs that wait again.
        reopened: u64,
        /// The letters of the jobs that are still dead, because the log no longer has their records.
        missing: Vec<Offset>,
    },
    /// The number of dead jobs that were removed.
    Removed(u64),
    /// The offsets from the log start to the high watermark.
    Log(Range<Offset>),
    /// The answer to an [`AdoptionAction`].
    Adoption(AdoptionReply),
    /// Nothing has changed, for this reason.
    Invalid(String),
}

/// The state of a queue. The numbers of records count offsets, among which may be transaction markers and compacted records.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueStatus {
    /// A lower bound of the unfinished offsets.
    pub start_offset: Offset,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// The partition's high watermark.
    pub end_offset: Offset,
    /// Records that a fetch could acquire now.
    pub waiting: u64,
    /// Those of them that wait for their priority's turn.
    pub prioritized: u64,
    /// Records that members hold.
    pub active: u64,
    /// Records that wait for the end of their backoff.
    pub retrying: u64,
    /// Records that are not due yet.
    pub delayed: u64,
    /// Records that wait to be written to the dead-letter topic.
    pub dying: u64,
    /// The dead jobs, once the queue tracks them.
    pub dead: Option<Tally>,
    /// Tells whether those are all.
    pub adoption: Adoption,
    /// The timestamp, or the due time, of the oldest waiting record.
    pub oldest_waiting: Option<Timestamp>,
    /// A sample of the jobs that were accepted last.
    pub completion: Option<Completion>,
    /// The limit that keeps the waiting records from members.
    pub reached_limit: Option<Limit>,
    /// The schedules whose last tick got no job, or stood for several.
    pub skipping_schedules: u64,
    /// The workers without a membership that have called recently. Only [`QueueAction::Describe`] lists them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outside_workers: Vec<SeenWorker>,
    /// The counts since this leader loaded the queue.
    pub totals: QueueTotals,
}

/// A limit on the deliveries in a partition, with its value there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Limit {
    /// `share.active.records.max`.
    Active(u64),
    /// `share.partition.max.record.locks`.
    Locks(u64),
    /// `queue.max.open.records`.
    Open(u64),
    /// `share.delivery.rate.max`.
    Rate,
}

/// The end of one job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completion {
    /// The job's timestamp, or its due time if that is later.
    pub available_at: Timestamp,
    /// The time at which it was accepted.
    pub accepted_at: Timestamp,
}

impl QueueStatus {
    /// The age of the oldest waiting job; 0 if none waits.
    pub fn waiting_ms(&self, now: Timestamp) -> i64 {
        self.oldest_waiting.map_or(0, |since| now.0.saturating_sub(since.0).max(0))
    }

    /// The time that a job has taken with all its waits and attempts; `None` if none was accepted in the last five minutes.
    pub fn latency_ms(&self, now: Timestamp) -> Option<i64> {
        const RECENT_MS: i64 = 300_000;
        let Completion { available_at, accepted_at } = self.completion?;
        (now.0.saturating_sub(accepted_at.0) <= RECENT_MS).then(|| accepted_at.0.saturating_sub(available_at.0).max(0))
    }
}

/// The counts of a queue since its leader loaded it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueTotals {
    /// Deliveries.
    pub delivered: u64,
    /// Accepted records.
    pub accepted: u64,
    /// Releases by members.
    pub released: u64,
    /// Deliveries that were given back without using an attempt, as are those that do not fit into a take.
    pub deferred: u64,
    /// Rejected records.
    pub rejected: u64,
    /// Locks that have expired.
    pub expired: u64,
    /// Records that were written to the dead-letter topic.
    pub dead_lettered: u64,
    /// Records that were given up in a group without a dead-letter topic.
    pub archived: u64,
    /// Unfinished records that retention or DeleteRecords has removed.
    pub lost: u64,
    /// Records that were skipped, because they repeat a unique id.
    pub duplicates: u64,
    /// Records that were cancelled.
    pub cancelled: u64,
    /// Accepted records by their delivery count, beginning with 1.
    pub attempts: Vec<u64>,
    /// Accepted records by the time from their last delivery, in the buckets of [`ottla_base::BUCKET_BOUNDS`] and one above them.
    pub processing: Vec<u64>,
    /// The sum of these times, in microseconds.
    pub processing_micros: u64,
}

/// A record that a queue has taken in and not finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenRecord {
    /// Its offset.
    pub offset: Offset,
    /// Its deliveries so far.
    pub delivery_count: u16,
    /// Its state.
    pub state: OpenState,
}

/// The state of an [`OpenRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpenState {
    /// A fetch can acquire it.
    Waiting,
    /// A member holds it.
    Active {
        /// The member.
        member_id: String,
        /// The end of its lock.
        until: Timestamp,
    },
    /// It waits for the end of its backoff.
    Retrying {
        /// The end of the backoff.
        until: Timestamp,
    },
    /// It waits to be written to the dead-letter topic.
    Dying,
}

/// The request that carries `commands`.
pub fn request_of(commands: &[QueueCommand]) -> ShareAcknowledgeRequest {
    ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::QUEUE_COMMANDS, json_field::encode(&commands))
}

/// The commands in a request's tagged `field`; `None` if this version does not understand them.
pub fn decode_commands(field: &[u8]) -> Option<Vec<QueueCommand>> {
    serde_json::from_slice(field).ok()
}

/// The response's tagged field for `results`, which are in the order of the commands.
pub fn encode_results(results: &[QueueResult]) -> Bytes {
    json_field::encode(&results)
}

/// The results of `response`; `None` if the broker, such as Kafka, has not understood the commands.
pub fn results_of(response: &ShareAcknowledgeResponse) -> Option<Vec<QueueResult>> {
    json_field::decode(&response.unknown_tagged_fields, tags::QUEUE_COMMANDS)
}

/// Adds `proof` to the tagged `fields` of a request that a broker sends.
pub fn prove(fields: &mut BTreeMap<i32, Bytes>, proof: &BrokerProof) {
    fields.insert(tags::QUEUE_PROOF, json_field::encode(proof));
}

/// The proof among the tagged `fields` of a request, if it has one.
pub fn proof_of(fields: &BTreeMap<i32, Bytes>) -> Option<BrokerProof> {
    json_field::decode(fields, tags::QUEUE_PROOF)
}
