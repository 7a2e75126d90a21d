//! Produces records for HTTP requests, with `acks=all`.
//!
//! Each session has one idempotent producer for each topic. The records of requests that arrive while it waits for the broker go out
//! together, so concurrent requests share a batch and a sync. `plain.rs` and `v2/` read the two forms of request.

pub(crate) mod plain;
pub(crate) mod v2;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_admin::Admin;
use ottla_client::{ClusterClient, DeliveryFailure, Producer, ProducerOptions, ProducerRecord};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use crate::call::Call;
use crate::error::{Error, Result};

/// The most requests that wait for one producer, and that it sends at once.
const QUEUE_LEN: usize = 1024;

/// The age from which a topic's partition count is looked up again.
const METADATA_AGE_MAX: Duration = Duration::from_secs(1);

/// The place of a record that was written.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub(crate) struct Written {
    /// The partition.
    pub(crate) partition: i32,
    /// The offset; null in the rare case that a retry found the record written, and the broker no longer knew where.
    pub(crate) offset: Option<i64>,
}

/// The queue of the producer of each topic.
#[derive(Default)]
pub(crate) struct Producers(Mutex<BTreeMap<String, mpsc::Sender<Job>>>);

/// The records of one request.
struct Job {
    records: Vec<ProducerRecord>,
    outcomes: oneshot::Sender<Result<Vec<Result<Written>>>>,
    /// The job stays in the queue if its client hangs up.
    _memory: Option<Arc<OwnedSemaphorePermit>>,
}

/// Writes `records` to `topic`, and returns the outcome of each. Errors: none was sent.
pub(crate) async fn send(call: &Call, topic: &str, records: Vec<ProducerRecord>) -> Result<Vec<Result<Written>>> {
    let (outcomes, done) = oneshot::channel();
    let mut job = Job { records, outcomes, _memory: call.body_memory.clone() };
    // A producer that has failed closes its queue, and the next attempt starts another.
    while let Err(mpsc::error::SendError(returned)) = queue(call, topic)?.send(job).await {
        job = returned;
    }
    done.await.unwrap_or_else(|_| Err(stopping()))
}

/// Writes one record.
pub(crate) async fn send_one(call: &Call, topic: &str, record: ProducerRecord) -> Result<Written> {
    send(call, topic, vec![record]).await?.pop().expect("each record has an outcome")
}

fn queue(call: &Call, topic: &str) -> Result<mpsc::Sender<Job>> {
    let mut queues = call.session().producers.0.lock();
    if let Some(queue) = queues.get(topic).filter(|queue| !queue.is_closed()) {
        return Ok(queue.clone());
    }
    if call.console.seams.scope.is_stopping() {
        return Err(stopping());
    }
    let (queue, jobs) = mpsc::channel(QUEUE_LEN);
    queues.retain(|_, queue| !queue.is_closed());
    queues.insert(topic.to_owned(), queue.clone());
    call.console.spawn(run(call.session().changes.clone(), topic.to_owned(), jobs));
    Ok(queue)
}

fn stopping() -> Error {
    Error::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "the node is shutting down, and the records may or may not have been written",
    )
}

/// Serves `queue` until its session is gone, or the topic cannot be written to.
async fn run(admin: Arc<Admin>, topic: String, mut queue: mpsc::Receiver<Job>) {
    let (mut writer, mut jobs) = (Writer { cluster: admin.client(), topic: &topic, producer: None }, Vec::new());
    while queue.recv_many(&mut jobs, QUEUE_LEN).await > 0 {
        if let Err(error) = writer.prepare().await {
            queue.close();
            jobs.drain(..).for_each(|job| drop(job.outcomes.send(Err(error.clone()))));
            continue;
        }
        writer.write(&mut jobs).await;
    }
}

struct Writer<'a> {
    cluster: &'a ClusterClient,
    topic: &'a str,
    /// The producer, and the time of its metadata.
    producer: Option<(Producer<'a>, Instant)>,
}

impl Writer<'_> {
    /// Has a producer with recent metadata.
    async fn prepare(&mut self) -> Result<()> {
        let now = timer::now();
        match self.producer.take() {
            Some((producer, at)) if now < at + METADATA_AGE_MAX => self.producer = Some((producer, at)),
            Some((mut producer, _)) => {
                producer.refresh().await?;
                self.producer = Some((producer, now));
            }
            None => {
                // The producer would wait for somebody to create the topic.
                if let Some(error) =
                    self.cluster.await_topic(self.topic, Duration::ZERO).await.err().filter(|it| !it.is_transient())
                {
                    return Err(error.into());
                }
                self.producer = Some((Producer::new(self.cluster, self.topic, ProducerOptions::default()).await?, now));
            }
        }
        Ok(())
    }

    /// Writes the records of `jobs`, and responds to each.
    async fn write(&mut self, jobs: &mut Vec<Job>) {
        let (mut producer, metadata_at) = self.producer.take().expect("the writer is prepared");
        let count = producer.partition_count();
        for job in jobs.extract_if(.., |job| unknown_partition(job, count).is_some()) {
            let (topic, partition) = (self.topic.to_owned(), unknown_partition(&job, count).unwrap_or_default());
            drop(
                job.outcomes.send(Err(ottla_admin::Error::UnknownPartition {
                    topic,
                    partition,
                    count: count as usize,
                }
                .into())),
            );
        }
        let mut round = Round::new(jobs);
        let suspects = round.send(&mut producer, (0..round.records.len()).collect()).await;
        // One invalid record fails its whole batch. It must not fail the requests of others.
        for of_one_job in suspects
            .chunk_by(|one, other| round.records[*one].0 == round.records[*other].0)
            .map(<[_]>::to_vec)
            .collect::<Vec<_>>()
        {
            round.send(&mut producer, of_one_job).await;
        }
        let Round { outcomes, is_producer_sound, .. } = round;
        self.producer = is_producer_sound.then_some((producer, metadata_at));
        let mut outcomes = outcomes.into_iter().map(|outcome| outcome.expect("a report names every record"));
        for job in jobs.drain(..) {
            drop(job.outcomes.send(Ok(outcomes.by_ref().take(job.records.len()).collect())));
        }
    }
}

fn unknown_partition(job: &Job, count: i32) -> Option<i32> {
    job.records.iter().filter_map(|record| record.partition).find(|partition| !(0..count).contains(partition))
}

/// The records of some jobs, on their way.
struct Round<'a> {
    /// Each record with the index of its job.
    records: Vec<(usize, &'a ProducerRecord)>,
    outcomes: Vec<Option<Result<Written>>>,
    /// False after a failure that may have to do with the producer's id or sequence.
    is_producer_sound: bool,
}

impl<'a> Round<'a> {
    fn new(jobs: &'a [Job]) -> Round<'a> {
        let records =
            jobs.iter().enumerate().flat_map(|(index, job)| job.records.iter().map(move |record| (index, record)));
        let records = Vec::from_iter(records);
        Round { outcomes: vec![None; records.len()], records, is_producer_sound: true }
    }

    /// Sends the records with these `indexes`. Returns, sorted, those that were rejected in one batch with records of other jobs.
    async fn send(&mut self, producer: &mut Producer<'_>, indexes: Vec<usize>) -> Vec<usize> {
        let record = |index: usize| ProducerRecord { id: index as u64, ..self.records[index].1.clone() };
        let report = producer.send(indexes.into_iter().map(record).collect()).await;
        for batch in report.batches {
            for (id, delta) in batch.record_ids.into_iter().zip(0..) {
                let offset = batch.base_offset.map(|base| base + delta);
                self.outcomes[id as usize] = Some(Ok(Written { partition: batch.partition, offset }));
            }
        }
        let mut suspects = Vec::new();
        for DeliveryFailure { error, batches, .. } in report.failures {
            let is_invalid = matches!(error.code(), Some(ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp));
            let is_queue_full = error.code() == Some(ErrorCode::PolicyViolation);
            let is_harmless =
                matches!(error.code(), Some(ErrorCode::MessageTooLarge | ErrorCode::TopicAuthorizationFailed));
            self.is_producer_sound &= is_invalid || is_harmless;
            let mut error = Error::from(error);
            if is_queue_full {
                // After a 400, a client would drop a job that it only has to send later.
                error = Error::new(StatusCode::TOO_MANY_REQUESTS, error.message);
            }
            for batch in batches {
                let indexes = Vec::from_iter(batch.record_ids.iter().map(|id| *id as usize));
                let is_shared = indexes.iter().any(|index| self.records[*index].0 != self.records[indexes[0]].0);
                let doubt = if batch.in_doubt { "; the record may have been written nevertheless" } else { "" };
                let error = Error { message: format!("{}{doubt}", error.message), ..error.clone() };
                indexes.iter().for_each(|index| self.outcomes[*index] = Some(Err(error.clone())));
                suspects.extend(indexes.into_iter().filter(|_| is_invalid && is_shared && !batch.in_doubt));
            }
        }
        suspects.sort_unstable();
        suspects
    }
}
