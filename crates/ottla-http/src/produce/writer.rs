//! [`Writer`]: feeds the jobs of one topic to its producer. A job waits only for the partitions of its own records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_admin::Admin;
use ottla_client::{DeliveryFailure, DeliveryReport, Producer, ProducerOptions, ProducerRecord};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use tokio::sync::mpsc;

use super::{Job, QUEUE_LEN, Target, Written};
use crate::error::{Error, Result};

/// The number of unfinished jobs from which on a producer takes no more.
const PENDING_MAX: usize = 8 * QUEUE_LEN;

/// The age from which a topic's partition count is looked up again.
const METADATA_AGE_MAX: Duration = Duration::from_secs(1);

/// Serves `queue` until its session is gone, or the topic cannot be written to.
pub(super) async fn run(admin: Arc<Admin>, target: Target, mut queue: mpsc::Receiver<Job>) {
    let mut writer = match Writer::new(&admin, &target).await {
        Ok(writer) => writer,
        Err(error) => return reject_all(&mut queue, &mut Vec::new(), error).await,
    };
    let mut jobs = Vec::new();
    loop {
        tokio::select! {
            biased;
            1.. = queue.recv_many(&mut jobs, QUEUE_LEN), if writer.pending.len() < PENDING_MAX => {
                match writer.prepare(&jobs).await {
                    Ok(()) => writer.accept(&mut jobs),
                    Err(error) => reject_all(&mut queue, &mut jobs, error).await,
                }
            }
            report = writer.producer.next_report(), if !writer.pending.is_empty() => writer.on_report(report),
            else => return,
        }
    }
}

/// Closes `queue`, and fails `jobs` and all that are queued.
async fn reject_all(queue: &mut mpsc::Receiver<Job>, jobs: &mut Vec<Job>, error: Error) {
    queue.close();
    while queue.recv_many(jobs, QUEUE_LEN).await > 0 {}
    jobs.drain(..).for_each(|job| drop(job.outcomes.send(Err(error.clone()))));
}

/// A producer's own lookup would create the topic.
async fn check_exists(admin: &Admin, target: &Target) -> Result<()> {
    if target.must_exist {
        admin.topic(&target.topic).await?;
    }
    Ok(())
}

struct Writer<'a> {
    admin: &'a Admin,
    target: &'a Target,
    producer: Producer<'a>,
    metadata_at: Instant,
    /// False after a failure that may have to do with the producer's id or sequences.
    is_producer_sound: bool,
    /// The unfinished jobs, by the id of their first record. The others follow without a gap.
    pending: BTreeMap<u64, PendingJob>,
    next_record_id: u64,
}

struct PendingJob {
    job: Job,
    outcomes: Vec<Option<Result<Written>>>,
    /// The number of records without an outcome.
    missing: usize,
}

impl<'a> Writer<'a> {
    async fn new(admin: &'a Admin, target: &'a Target) -> Result<Writer<'a>> {
        let cluster = admin.client();
        let topic = target.topic.as_str();
        let metadata_at = timer::now();
        check_exists(admin, target).await?;
        // The producer would wait for somebody to create the topic.
        if let Some(error) = cluster.await_topic(topic, Duration::ZERO).await.err().filter(|it| !it.is_transient()) {
            return Err(error.into());
        }
        let producer = Producer::new(cluster, topic, ProducerOptions::default()).await?;
        Ok(Writer {
            admin,
            target,
            producer,
            metadata_at,
            is_producer_sound: true,
            pending: BTreeMap::new(),
            next_record_id: 0,
        })
    }

    /// Has a producer with recent metadata. A partition that `jobs` name may have been added just now.
    async fn prepare(&mut self, jobs: &[Job]) -> Result<()> {
        let now = timer::now();
        let lacks_partition = jobs.iter().any(|job| self.check_partitions(job).is_err());
        if !self.is_producer_sound && self.pending.is_empty() {
            *self = Writer::new(self.admin, self.target).await?;
        } else if lacks_partition || now >= self.metadata_at + METADATA_AGE_MAX {
            check_exists(self.admin, self.target).await?;
            self.producer.refresh().await?;
            self.metadata_at = timer::now();
        }
        Ok(())
    }

    fn accept(&mut self, jobs: &mut Vec<Job>) {
        let mut records = Vec::new();
        for mut job in jobs.drain(..) {
            let checked = self.check_partitions(&job);
            if checked.is_err() || job.records.is_empty() {
                drop(job.outcomes.send(checked.map(|()| Vec::new())));
                continue;
            }
            let missing = job.records.len();
            job.records.iter_mut().zip(self.next_record_id..).for_each(|(record, id)| record.id = id);
            records.extend_from_slice(&job.records);
            self.pending.insert(self.next_record_id, PendingJob { job, outcomes: vec![None; missing], missing });
            self.next_record_id += missing as u64;
        }
        self.producer.enqueue(records);
    }

    fn check_partitions(&self, job: &Job) -> Result<()> {
        let count = self.producer.partition_count();
        let mut named = job.records.iter().filter_map(|record| record.partition);
        let Some(partition) = named.find(|partition| !(0..count).contains(partition)) else { return Ok(()) };
        let topic = self.target.topic.clone();
        Err(ottla_admin::Error::UnknownPartition { topic, partition, count: count as usize }.into())
    }

    fn on_report(&mut self, report: DeliveryReport) {
        for batch in report.batches {
            for (record_id, delta) in batch.record_ids.into_iter().zip(0..) {
                let offset = batch.base_offset.map(|base| base + delta);
                self.finish(record_id, Ok(Written { partition: batch.partition, offset }));
            }
        }
        report.failures.into_iter().for_each(|failure| self.on_failure(failure));
    }

    fn on_failure(&mut self, DeliveryFailure { error, batches, .. }: DeliveryFailure) {
        let error = ottla_admin::Error::from(error);
        let is_invalid = matches!(error.code(), Some(ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp));
        let is_queue_full = error.code() == Some(ErrorCode::PolicyViolation) && !error.is_read_only_mirror();
        let is_harmless =
            matches!(error.code(), Some(ErrorCode::MessageTooLarge | ErrorCode::TopicAuthorizationFailed));
        self.is_producer_sound &= is_invalid || is_harmless;
        let mut error = Error::from(error);
        if is_queue_full {
            // After a 400, a client would drop a job that it only has to send later.
            error = Error::new(StatusCode::TOO_MANY_REQUESTS, error.message);
        }
        for batch in batches {
            let by_job = self.records_by_job(&batch.record_ids);
            if is_invalid && by_job.len() > 1 && !batch.in_doubt {
                // One invalid record fails its whole batch. It must not fail the requests of others.
                self.producer.retry_in_parts(batch.partition, by_job.into_values().collect());
                continue;
            }
            let doubt = if batch.in_doubt { "; the record may have been written nevertheless" } else { "" };
            let error = Error { message: format!("{}{doubt}", error.message), ..error.clone() };
            batch.record_ids.into_iter().for_each(|record_id| self.finish(record_id, Err(error.clone())));
        }
    }

    fn records_by_job(&mut self, record_ids: &[u64]) -> BTreeMap<u64, Vec<ProducerRecord>> {
        let mut by_job: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &record_id in record_ids {
            let (first_id, pending) = self.job_of(record_id);
            by_job.entry(first_id).or_default().push(pending.job.records[(record_id - first_id) as usize].clone());
        }
        by_job
    }

    /// Notes the outcome of a record, and responds to its job if that was the last.
    fn finish(&mut self, record_id: u64, outcome: Result<Written>) {
        let (first_id, pending) = self.job_of(record_id);
        pending.outcomes[(record_id - first_id) as usize] = Some(outcome);
        pending.missing -= 1;
        if pending.missing == 0
            && let Some(PendingJob { job, outcomes, .. }) = self.pending.remove(&first_id)
        {
            drop(job.outcomes.send(Ok(outcomes.into_iter().flatten().collect())));
        }
    }

    fn job_of(&mut self, record_id: u64) -> (u64, &mut PendingJob) {
        let (first_id, pending) = self.pending.range_mut(..=record_id).next_back().expect("a record is reported once");
        (*first_id, pending)
    }
}
