//! Dead letters (KIP-1191). A record is first *DLQ-pending* durably, then its letter is appended with `acks=all`, and
//! only then is it dead. So a crash may write a letter twice, and never loses one. The queue tracks only the last.
//!
//! Letters for another broker travel in a Produce with the sender's proof, because they need no ACL and may be of any
//! size.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{Lane, LeaderEpoch, Offset, PartitionIndex, Timestamp, queue_headers};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::{Backoff, MemoryPermit, timer};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_protocol::messages::{ProduceRequest, ProduceResponse};
use ottla_protocol::{ErrorCode, queue};
use ottla_queue::{Cause, DeadJob, DlqPending, IdHash};
use ottla_records::{Batch, BatchBuilder, Compression, Record, batches};
use ottla_replica::Isolation;

use super::leader::LeaderQueues;
use super::measure::follow_log_start;
use super::{Queues, letter_log, policy_of, settings_of, wait_max};
use crate::cluster::links::BatchedRequest;
use crate::error::Failure;
use crate::{ClusterView, wire};

/// The most letters in a batch, and the size at which it is closed.
const LETTERS_MAX: usize = 1000;
const BATCH_BYTES: usize = 512 << 10;

/// The longest wait for the replicas of the dead-letter topic.
const APPEND_MAX: Duration = Duration::from_secs(5);

/// The headers that a letter does not get from its record: it is neither delayed nor a duplicate in its new topic.
const DROPPED_HEADERS: [&str; 5] = [
    queue_headers::DELIVER_AT,
    queue_headers::DELAY_MS,
    queue_headers::UNIQUE,
    queue_headers::ID_UNUSED_FROM,
    queue_headers::ONLY_GROUP,
];

/// The prefix of the headers that say where a letter comes from.
pub(super) const HEADER_PREFIX: &str = "__dlq.errors.";

/// Kafka's message in the letter of a rejected record.
pub(super) const REJECTED: &str = "Offset rejected by client.";

/// A batch of letters for one partition.
pub(super) struct DeadLetters {
    to: PartitionId,
    batch: Bytes,
}

/// The letters of some DLQ-pending records.
struct Composed {
    batch: Option<Batch>,
    /// The job of each letter. The batch begins at offset 0.
    jobs: Vec<DeadJob>,
    /// The records without a letter: markers, and those that compaction has removed.
    lost: Vec<Offset>,
}

/// Writes the letters of all DLQ-pending records, and follows those of the dead jobs. Never returns.
pub(super) async fn write_dead_letters(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let mut follow_at = Some(timer::now());
    loop {
        let follow_is_due = async {
            match follow_at {
                Some(time) => timer::sleep_until(time).await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = follow_is_due => {
                let has_dead_jobs = letter_log::follow(host, leader).await;
                follow_at = has_dead_jobs.then(|| timer::now() + letter_log::FOLLOW_PAUSE);
            }
            () = leader.dlq_notify.notified() => {
                write_pending(host, leader).await;
                follow_at = follow_at.or(Some(timer::now() + letter_log::FOLLOW_PAUSE));
            }
        }
    }
}

/// Returns once no record is DLQ-pending.
async fn write_pending(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let mut backoff = Backoff::default();
    loop {
        let groups = leader.with_queues(|queues, _| {
            let with_dlq_pending = queues.iter_mut().filter(|(_, queue)| queue.counts().dlq_pending > 0);
            with_dlq_pending.map(|(group_id, _)| group_id.clone()).collect::<Vec<_>>()
        });
        let Some(groups) = groups.filter(|groups| !groups.is_empty()) else { break };
        let results = join_all(groups.iter().map(|group_id| write_batch(host, leader, group_id))).await;
        let failed = groups.iter().zip(&results).find_map(|(group, result)| Some((group, result.as_ref().err()?)));
        match failed {
            None => backoff = Backoff::default(),
            Some((group, failure)) if backoff.should_warn() => tracing::warn!(
                code = "dead-letters-failed",
                %group,
                partition = %leader.partition.topic_partition(),
                error = %failure.code,
                cause = failure.message,
                "failed to write dead letters; keeping the records and retrying"
            ),
            Some(_) => (),
        }
        if results.iter().all(Result::is_err) {
            backoff.wait().await;
        }
    }
}

/// Serves a Produce that claims to come from a broker. `authorized` is the result of checking that.
pub async fn serve_dead_letters(
    host: Arc<Queues>,
    authorized: Result<(), ErrorCode>,
    request: ProduceRequest,
    memory: MemoryPermit,
) -> ProduceResponse {
    let serve = async |topic: TopicProduceData| {
        let mut responses = Vec::new();
        for PartitionProduceData { index, records, .. } in topic.partition_data {
            let appended = async {
                authorized?;
                let topic_id = wire::named_topic_id(topic.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
                let to = (topic_id, PartitionIndex(index));
                append(&host, DeadLetters { to, batch: records.unwrap_or_default() }).await
            };
            let response = PartitionProduceResponse::default().with_index(index);
            responses.push(match appended.await {
                Ok(base_offset) => response.with_base_offset(base_offset.0),
                Err(Failure { code, message, .. }) => {
                    response.with_error_code(code.code()).with_error_message(message.map(wire::text))
                }
            });
        }
        TopicProduceResponse::default().with_topic_id(topic.topic_id).with_partition_responses(responses)
    };
    let responses = join_all(request.topic_data.into_iter().map(serve)).await;
    drop(memory);
    ProduceResponse::default().with_responses(responses)
}

/// Writes the letters of a group's first DLQ-pending records, and finishes those.
async fn write_batch(host: &Arc<Queues>, leader: &Arc<LeaderQueues>, group_id: &Arc<str>) -> Result<(), Failure> {
    let rewinds = leader.rewinds();
    let settings = settings_of(host, group_id);
    let policy = policy_of(host, &settings, &leader.partition);
    leader.with_queue(group_id, |queue, _| queue.set_policy(policy));
    let Some(topic) = settings.dead_letter_topic else {
        if host.cluster.image().may_lack_queue_settings(leader.partition.topic_id()) {
            let message =
                "deletion is paused, and the group has no dead-letter topic: `ottla queue create` gives it one";
            return Err(Failure::new(ErrorCode::PolicyViolation, message));
        }
        leader.with_queue(group_id, |queue, _| queue.archive_dlq_pending());
        leader.write().request();
        return Ok(());
    };
    let to = target(&host.cluster.image(), &topic, leader.id())?;
    let to = letter_log::choose(host, leader, group_id, to).await?;
    let pending = leader.with_queue(group_id, |queue, _| queue.dlq_pending().take(LETTERS_MAX).collect::<Vec<_>>());
    // Until this is durable, a failover may bring the records back, and a member may still accept them.
    leader.write().confirmed(timer::now() + wait_max(host)).await?;
    let group = group_id.clone();
    let composed = host.offload(Lane::ColdRead, leader, move |_, leader| {
        compose(leader, &group, &pending.unwrap_or_default(), settings.copies_dead_letters)
    });
    let Composed { batch, mut jobs, lost } = composed.await?;
    if let Some(batch) = batch {
        let base_offset = send(host, DeadLetters { to, batch: batch.bytes() }).await?;
        jobs.iter_mut().for_each(|job| job.letter = base_offset + job.letter.0);
    }

    leader.with_dlq_pending(group_id, rewinds, |queue| {
        lost.into_iter().for_each(|offset| queue.archive_lost(offset));
        queue.archive(to.0, jobs, leader.now());
    });
    leader.write().request();
    Ok(())
}

/// The partition of `topic` that takes the letters of `source`.
pub(super) fn target(image: &Image, topic: &str, source: PartitionId) -> Result<PartitionId, Failure> {
    let unknown = || Failure::new(ErrorCode::UnknownTopicOrPartition, format!("the topic {topic} does not exist"));
    let topic = image.topics.by_name(topic).ok_or_else(unknown)?;
    if topic.topic_id == source.0 {
        return Err(Failure::new(ErrorCode::InvalidTopic, "the group consumes its own dead-letter topic"));
    }
    let count = i32::try_from(topic.partitions.len()).expect("a topic has fewer than 2^31 partitions");
    Ok((topic.topic_id, PartitionIndex(source.1.0 % count)))
}

/// Writes the letters of as many of `pending` as fit in a batch. Blocks.
fn compose(
    leader: &LeaderQueues,
    group_id: &str,
    pending: &[DlqPending],
    copies_records: bool,
) -> Result<Composed, Failure> {
    let partition = &leader.partition;
    let now = leader.now().wall;
    // If the log start has passed one of the records, the read fails, and the next attempt is without it.
    follow_log_start(leader, group_id);
    // A record that was small enough for its topic only when compressed must not grow beyond a segment.
    let mut letters = BatchBuilder::new(Compression::Lz4);
    let mut jobs = Vec::new();
    let mut lost = Vec::new();
    let mut rest = pending;
    while let Some(first) = rest.first().filter(|_| letters.size_in_bytes() < BATCH_BYTES) {
        let (bytes, _) = partition.read_batches(first.offset..first.offset + 1, 0, Isolation::ReadUncommitted)?;
        let batch =
            batches(bytes).next().ok_or(ErrorCode::OffsetNotAvailable)?.map_err(|_| ErrorCode::CorruptMessage)?;
        let (in_batch, later) = rest.split_at(rest.partition_point(|it| it.offset < batch.header().next_offset()));
        let mut records = batch.records(usize::MAX).peekable();
        for wanted in in_batch {
            while records.next_if(|record| record.as_ref().is_ok_and(|record| record.offset < wanted.offset)).is_some()
            {
            }
            let record = records.next_if(|record| !record.as_ref().is_ok_and(|record| record.offset > wanted.offset));
            let record = record.transpose().map_err(|error| Failure::new(ErrorCode::CorruptMessage, error))?;
            let record = record.filter(|_| !batch.header().attributes.is_control());
            let Some(record) = record else {
                lost.push(wanted.offset);
                continue;
            };

            let source = source_headers(leader, group_id, wanted, batch.header().leader_epoch);
            append_letter(&mut letters, &source, copies_records.then_some(&record), now);
            jobs.push(dead_job(wanted, &record, Offset(jobs.len() as i64), now));
            if letters.size_in_bytes() >= BATCH_BYTES {
                break;
            }
        }
        rest = later;
    }
    Ok(Composed { batch: (letters.record_count() > 0).then(|| letters.build()), jobs, lost })
}

fn dead_job(pending: &DlqPending, record: &Record, letter: Offset, died_at: Timestamp) -> DeadJob {
    let DlqPending { offset, delivery_count, cause } = *pending;
    let id = record.headers.iter().find(|header| header.key == queue_headers::ID.as_bytes());
    let id = id.and_then(|header| header.value.as_deref()).map(IdHash::of);
    DeadJob { letter, offset, died_at, id, attempts: delivery_count, cause, owns_offset: true }
}

/// Kafka's headers of a letter with Kafka's messages, and the last reason. The id of the source topic and the
/// `leader_epoch` of the record tell a reader whether the offset still belongs to that record.
fn source_headers(
    leader: &LeaderQueues,
    group_id: &str,
    pending: &DlqPending,
    leader_epoch: LeaderEpoch,
) -> Vec<(String, String)> {
    let source = leader.partition.topic_partition();
    let message = match pending.cause {
        Cause::Rejected => REJECTED,
        Cause::Exhausted => "Offset delivery count exceeded the threshold.",
    };
    let headers = [
        ("topic", source.topic.to_string()),
        ("partition", source.partition.0.to_string()),
        ("offset", pending.offset.to_string()),
        ("group", group_id.to_owned()),
        ("delivery.count", pending.delivery_count.to_string()),
        ("message", message.to_owned()),
        ("topic.id", leader.partition.topic_id().0.to_string()),
        ("leader.epoch", leader_epoch.0.to_string()),
    ];
    let reason = leader.with_queue(group_id, |queue, _| Some(("reason", queue.reason(pending.offset)?.to_owned())));
    headers.into_iter().chain(reason.flatten()).map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), value)).collect()
}

fn append_letter(letters: &mut BatchBuilder, source: &[(String, String)], record: Option<&Record>, now: Timestamp) {
    let own = record.iter().flat_map(|record| &record.headers).map(|header| (&header.key[..], header.value.as_deref()));
    let is_kept = |key: &[u8]| {
        !key.starts_with(HEADER_PREFIX.as_bytes()) && !DROPPED_HEADERS.iter().any(|name| name.as_bytes() == key)
    };
    let added = source.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
    let headers: Vec<_> = own.filter(|(key, _)| is_kept(key)).chain(added).collect();
    let (key, value) = record.map_or((None, None), |record| (record.key.as_deref(), record.value.as_deref()));
    letters.append_with_any_headers(now, key, value, &headers);
}

/// Returns the offset of the first letter.
async fn send(host: &Arc<Queues>, letters: DeadLetters) -> Result<Offset, Failure> {
    let id = letters.to;
    let to = host.cluster.leader_of(id).ok_or(ErrorCode::LeaderNotAvailable)?;
    if to == host.cluster.broker_id() {
        return append(host, letters).await;
    }
    tokio::select! {
        biased;
        result = host.dlq_links.send(to, letters) => result.ok_or(ErrorCode::NetworkException)?,
        () = host.cluster.leader_changes(id, to) => Err(ErrorCode::NotLeaderOrFollower.into()),
    }
}

/// Appends `letters` to a partition that this broker leads, and waits for its in-sync replicas.
async fn append(host: &Arc<Queues>, DeadLetters { to, batch }: DeadLetters) -> Result<Offset, Failure> {
    let partition = host.partitions.get_by_id(to.0, to.1)?;
    if !partition.config().queue.takes_dead_letters {
        return Err(Failure::new(
            ErrorCode::PolicyViolation,
            "the topic lacks errors.deadletterqueue.group.enable=true",
        ));
    }
    host.appender.append(partition, APPEND_MAX, move |partition, now| partition.append_dead_letters(batch, now)).await
}

impl BatchedRequest for DeadLetters {
    type Request = ProduceRequest;
    type Reply = Result<Offset, Failure>;

    const VERSION: i16 = 13;
    const PURPOSE: &'static str = "dead-letters";
    const WEIGHT_MAX: usize = 8 * BATCH_BYTES;

    fn weight(&self) -> usize {
        self.batch.len()
    }

    fn request(items: &[DeadLetters], cluster: &ClusterView, _: u64) -> Option<ProduceRequest> {
        let topic = |DeadLetters { to, batch }: &DeadLetters| {
            let partition = PartitionProduceData::default().with_index(to.1.0).with_records(Some(batch.clone()));
            TopicProduceData::default().with_topic_id(wire::topic_id(to.0)).with_partition_data(vec![partition])
        };
        let mut request = ProduceRequest::default().with_acks(-1).with_topic_data(items.iter().map(topic).collect());
        queue::prove(&mut request.unknown_tagged_fields, &cluster.proof()?);
        Some(request)
    }

    fn replies(_: &[DeadLetters], response: &ProduceResponse) -> Vec<Result<Offset, Failure>> {
        let result = |partition: &PartitionProduceResponse| match ErrorCode::from_code(partition.error_code) {
            Some(ErrorCode::None) => Ok(Offset(partition.base_offset)),
            code => {
                let message = partition.error_message.as_ref().map(ToString::to_string);
                Err(Failure { message, ..code.unwrap_or(ErrorCode::UnknownServerError).into() })
            }
        };
        response.responses.iter().flat_map(|topic| &topic.partition_responses).map(result).collect()
    }
}
