//! The requests of a share session, and the contents of their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use history::Value;
use history::queues::{Group, Member, Note, Verb};
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::share_fetch_response::PartitionData;
use ottla_protocol::messages::{
    GroupId, ShareAcknowledgeRequest, ShareFetchRequest, StrBytes, Uuid, share_acknowledge_request, share_fetch_request,
};
use ottla_protocol::share::{BATCH_OPTIMIZED, RECORD_LIMIT};
use ottla_records::{Malformed, Record, batches};

use super::{group_id, job, nanos};

/// More than any batch of jobs decompresses to.
const DECODED_BYTES_MAX: usize = 1 << 20;

/// The value that stands for a record that nobody has sent.
const NOT_A_JOB: Value = Value(u64::MAX);

/// The delays that a release may ask for.
const RELEASE_DELAYS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(300), Duration::from_secs(4)];

/// Acknowledgements by partition and offset. `None` reports a gap.
pub(super) type Verdicts = BTreeMap<i32, BTreeMap<i64, Option<Verb>>>;

/// The member that sends requests.
#[derive(Clone, Copy)]
pub(super) struct Sender {
    pub(super) group: Group,
    pub(super) member: Member,
    /// The version of ShareFetch and ShareAcknowledge.
    pub(super) version: i16,
    pub(super) response_timeout: Duration,
    /// True if most of its acknowledgements have notes.
    pub(super) writes_notes: bool,
}

/// The limits of a ShareFetch.
#[derive(Clone, Copy, Default)]
pub(super) struct Appetite {
    pub(super) wait: Duration,
    pub(super) bytes_max: i32,
    pub(super) records_max: i32,
    pub(super) is_limit_exact: bool,
}

/// The place of a request in its session.
pub(super) struct Step {
    pub(super) topic_id: Uuid,
    pub(super) epoch: i32,
    pub(super) added: BTreeSet<i32>,
    pub(super) forgotten: Vec<i32>,
}

/// An acquired offset.
#[derive(Clone, Copy, Debug)]
pub(super) struct Acquired {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) count: u16,
    /// `None` for a gap.
    pub(super) value: Option<Value>,
}

/// Consecutive offsets with one note, which make an acknowledgement batch.
struct Run {
    first: i64,
    last: i64,
    /// The type of each offset, or one for all.
    types: Vec<i8>,
    fields: BTreeMap<i32, Bytes>,
}

impl Sender {
    pub(super) fn group_id(&self) -> GroupId {
        GroupId(StrBytes::from_string(group_id(self.group)))
    }

    pub(super) fn member_id(&self) -> StrBytes {
        StrBytes::from_string(format!("member-{}", self.member.0))
    }

    /// The note for an acknowledgement of `offset`. Neighbours often have the same, so that they share a batch.
    pub(super) fn note(&self, offset: i64, verb: Option<Verb>) -> Note {
        let number = u64::from(self.member.0) * 1000 + offset.unsigned_abs() / 3;
        if !self.writes_notes || number.is_multiple_of(4) {
            return Note::default();
        }
        match verb {
            Some(Verb::Release) => {
                let delay_ns = RELEASE_DELAYS.get((number % 7) as usize).copied().map(nanos);
                Note { reason: Some(number * 2), delay_ns }
            }
            Some(Verb::Reject) => Note { reason: Some(number * 2 + 1), delay_ns: None },
            Some(Verb::Accept | Verb::Renew) | None => Note::default(),
        }
    }

    pub(super) fn fetch(&self, step: Step, appetite: Appetite, verdicts: &Verdicts) -> ShareFetchRequest {
        let batch = |run: Run| {
            share_fetch_request::AcknowledgementBatch::default()
                .with_first_offset(run.first)
                .with_last_offset(run.last)
                .with_acknowledge_types(run.types)
                .with_unknown_tagged_fields(run.fields)
        };
        let partition = |index: &i32| {
            let batches = verdicts.get(index).into_iter().flat_map(|verdicts| self.runs(verdicts)).map(batch);
            FetchPartition::default().with_partition_index(*index).with_acknowledgement_batches(batches.collect())
        };
        let named: BTreeSet<_> = step.added.iter().chain(verdicts.keys()).collect();
        let topic = (!named.is_empty()).then(|| {
            FetchTopic::default()
                .with_topic_id(step.topic_id)
                .with_partitions(named.into_iter().map(partition).collect())
        });
        let forgotten = (!step.forgotten.is_empty())
            .then(|| ForgottenTopic::default().with_topic_id(step.topic_id).with_partitions(step.forgotten));
        ShareFetchRequest::default()
            .with_group_id(Some(self.group_id()))
            .with_member_id(Some(self.member_id()))
            .with_share_session_epoch(step.epoch)
            .with_max_wait_ms(i32::try_from(appetite.wait.as_millis()).expect("a short time"))
            .with_min_bytes(appetite.bytes_max.min(1))
            .with_max_bytes(appetite.bytes_max)
            .with_max_records(appetite.records_max)
            .with_batch_size(appetite.records_max)
            .with_topics(Vec::from_iter(topic))
            .with_forgotten_topics_data(Vec::from_iter(forgotten))
            .with_share_acquire_mode(if appetite.is_limit_exact { RECORD_LIMIT } else { BATCH_OPTIMIZED })
            .with_is_renew_ack(renews(verdicts))
    }

    pub(super) fn acknowledge(&self, topic_id: Uuid, epoch: i32, verdicts: &Verdicts) -> ShareAcknowledgeRequest {
        let batch = |run: Run| {
            share_acknowledge_request::AcknowledgementBatch::default()
                .with_first_offset(run.first)
                .with_last_offset(run.last)
                .with_acknowledge_types(run.types)
                .with_unknown_tagged_fields(run.fields)
        };
        let partitions = verdicts.iter().map(|(index, verdicts)| {
            let batches = self.runs(verdicts).into_iter().map(batch);
            AcknowledgePartition::default().with_partition_index(*index).with_acknowledgement_batches(batches.collect())
        });
        let topic = AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(partitions.collect());
        ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.group_id()))
            .with_member_id(Some(self.member_id()))
            .with_share_session_epoch(epoch)
            .with_topics(if verdicts.is_empty() { Vec::new() } else { vec![topic] })
            .with_is_renew_ack(renews(verdicts))
    }

    fn runs(&self, verdicts: &BTreeMap<i64, Option<Verb>>) -> Vec<Run> {
        let noted: Vec<_> =
            verdicts.iter().map(|(offset, verb)| (*offset, *verb, self.ack_note(*offset, *verb))).collect();
        let run = |run: &[(i64, Option<Verb>, AckNote)]| {
            let is_uniform = run.iter().all(|(_, verb, _)| *verb == run[0].1);
            let typed = if is_uniform { &run[..1] } else { run };
            let mut fields = BTreeMap::new();
            run[0].2.add_to(&mut fields);
            let types = typed.iter().map(|(_, verb, _)| type_of(*verb)).collect();
            Run { first: run[0].0, last: run[run.len() - 1].0, types, fields }
        };
        noted.chunk_by(|one, next| one.0 + 1 == next.0 && one.2 == next.2).map(run).collect()
    }

    /// The [note](Sender::note) on the wire. Some accepts have a result too.
    fn ack_note(&self, offset: i64, verb: Option<Verb>) -> AckNote {
        let Note { reason, delay_ns } = self.note(offset, verb);
        let result = (self.writes_notes && verb == Some(Verb::Accept) && offset % 8 < 2).then(|| "done".to_owned());
        let text = reason.map(|reason| reason.to_string()).or(result);
        AckNote { text, delay_ms: delay_ns.map(|delay_ns| delay_ns / 1_000_000), ..AckNote::default() }
    }
}

/// True if one of `verdicts` renews a lock.
pub(super) fn renews(verdicts: &Verdicts) -> bool {
    verdicts.values().flat_map(BTreeMap::values).any(|verb| *verb == Some(Verb::Renew))
}

/// The acquired offsets of one partition. Errors: the response has something that Kafka's clients cannot read.
pub(super) fn acquired(data: &PartitionData) -> Result<Vec<Acquired>, String> {
    let records = records(data.records.clone().unwrap_or_default())?;
    if !records.is_sorted_by(|one, next| one.offset < next.offset) {
        return Err("its records do not ascend".to_owned());
    }
    let mut acquired: Vec<Acquired> = Vec::new();
    for range in &data.acquired_records {
        if range.last_offset < range.first_offset || acquired.last().is_some_and(|it| it.offset >= range.first_offset) {
            return Err(format!("its ranges do not ascend: {:?}", data.acquired_records));
        }
        acquired.extend((range.first_offset..=range.last_offset).map(|offset| {
            let found = records.binary_search_by_key(&offset, |record| record.offset.0).ok();
            let value = found.map(|index| job::value_of(&records[index]).unwrap_or(NOT_A_JOB));
            Acquired { partition: data.partition_index, offset, count: range.delivery_count.cast_unsigned(), value }
        }));
    }
    Ok(acquired)
}

/// The records of the whole batches in `bytes`, without markers. Errors: a batch is damaged.
pub(super) fn records(bytes: Bytes) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for batch in batches(bytes) {
        match batch {
            Ok(batch) if !batch.crc_is_valid() => return Err("a batch has a wrong checksum".to_owned()),
            Ok(batch) if batch.header().attributes.is_control() => {}
            Ok(batch) => {
                for record in batch.records(DECODED_BYTES_MAX) {
                    records.push(record.map_err(|error| error.to_string())?);
                }
            }
            Err(Malformed::Truncated { .. }) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Ok(records)
}

fn type_of(verb: Option<Verb>) -> i8 {
    match verb {
        None => 0,
        Some(Verb::Accept) => 1,
        Some(Verb::Release) => 2,
        Some(Verb::Reject) => 3,
        Some(Verb::Renew) => 4,
    }
}
