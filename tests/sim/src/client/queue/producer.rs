//! [`JobProducer`]: an idempotent or transactional producer of jobs.
//!
//! After any failure it takes a new producer id or epoch, which also aborts its open transaction. The worlds of records and of transactions
//! judge the errors that it may get.

use std::collections::BTreeMap;
use std::time::Duration;

use history::queues::{Job, Retries, TransactionEnd};
use history::{Offset, Value};
use ottla_base::{Clock, Entropy, ProducerEpoch, ProducerId, queue_headers};
use ottla_net::timer;
use ottla_protocol::messages::{ProduceRequest, StrBytes, TransactionalId};
use ottla_protocol::{ErrorCode, Request};
use ottla_records::BatchBuilder;

use super::{Ledger, TOPIC, error_code, job, key, nanos, partition_id};
use crate::client::transaction::{Protocol, Session, Subject, draw_span, find_coordinator};
use crate::client::{ClientContext, messages};
use crate::options::one_of;
use crate::queue_options::{JobProducerPlan, LOCKS_MAX};

/// The longest delay of a job. It is longer than a failover.
const DELAY_MAX: Duration = Duration::from_secs(12);

/// The number of different unique ids.
const UNIQUE_IDS: u64 = 12;

/// One in so many jobs has a shared key. More would make runs longer, because the jobs of a key need a fetch each.
const SHARED_KEY_ONE_IN: u64 = 4;

/// One in so many jobs has a priority.
const PRIORITY_ONE_IN: u64 = 5;

/// The most attempts of one request.
const ATTEMPTS_MAX: usize = 20;

/// `transaction.timeout.ms`.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// A producer of jobs.
pub(crate) struct JobProducer {
    context: ClientContext,
    ledger: Ledger,
    plan: JobProducerPlan,
    response_timeout: Duration,
    /// `None` until it has a producer id, and after a failure.
    session: Option<Session>,
    next_sequences: BTreeMap<i32, i32>,
    /// The jobs of the open transaction, as indexes of the history.
    uncommitted: Vec<usize>,
}

impl JobProducer {
    pub(crate) fn new(
        context: ClientContext,
        ledger: Ledger,
        plan: JobProducerPlan,
        response_timeout: Duration,
    ) -> JobProducer {
        let (next_sequences, uncommitted) = (BTreeMap::new(), Vec::new());
        JobProducer { context, ledger, plan, response_timeout, session: None, next_sequences, uncommitted }
    }

    /// Writes jobs until some are confirmed after the last fault.
    pub(crate) async fn run(mut self) {
        loop {
            let was_healed = self.context.is_healed();
            match self.write_some().await {
                Some(()) if was_healed => return,
                Some(()) => {}
                None => self.session = None,
            }
            timer::sleep(draw_span(&self.context.entropy, self.plan.rest_max)).await;
        }
    }

    /// Adds `count` jobs to `partition` outside of a transaction. Retries until that is confirmed; the caller sets a deadline.
    pub(crate) async fn add(&mut self, partition: i32, count: u64) {
        while self.write(partition, count).await.is_none() {
            self.session = None;
            self.context.cluster.back_off().await;
        }
    }

    /// Writes a batch, or a transaction of a few. Returns `None` after a failure.
    async fn write_some(&mut self) -> Option<()> {
        self.uncommitted.clear();
        let batches = if self.plan.is_transactional { 1 + self.context.entropy.below(2) } else { 1 };
        for _ in 0..batches {
            let ClientContext { entropy, topics, .. } = &self.context;
            let partition = entropy.below(topics[0].partitions.unsigned_abs().into()) as i32;
            let is_large = entropy.one_in(60);
            let count = if is_large { LOCKS_MAX as u64 + 30 } else { 1 + entropy.below(self.plan.batch_records_max) };
            self.write(partition, count).await?;
        }
        if !self.plan.is_transactional {
            return Some(());
        }
        timer::sleep(draw_span(&self.context.entropy, self.plan.rest_max)).await;
        let commits = !self.context.entropy.one_in(3);
        self.end_transaction(commits).await
    }

    async fn write(&mut self, partition: i32, count: u64) -> Option<()> {
        if self.session.is_none() {
            self.session = Some(self.new_session().await?);
            self.next_sequences.clear();
        }
        let Session { transactional_id, producer_id, producer_epoch } = self.session.clone()?;
        let sequence = self.next_sequences.entry(partition).or_default();
        let mut builder = BatchBuilder::new(self.plan.compression).producer(
            ProducerId(producer_id),
            ProducerEpoch(producer_epoch),
            *sequence,
        );
        *sequence += count as i32;
        if self.plan.is_transactional {
            builder = builder.transactional();
        }
        let jobs: Vec<_> = (0..count).map(|_| self.append_job(&mut builder, partition)).collect();
        self.uncommitted.extend(&jobs);
        let timeout_ms = i32::try_from(self.response_timeout.as_millis()).expect("a short time");
        let mut request = messages::produce(&[(TOPIC, partition, builder.build().bytes())], -1, timeout_ms);
        if self.plan.is_transactional {
            request.transactional_id = Some(TransactionalId(StrBytes::from_string(transactional_id)));
        }
        let base_offset = self.produce(partition, &request).await;
        let ended_ns = self.ledger.now_ns();
        self.ledger.write(|history| {
            for (delta, index) in (0..).zip(jobs) {
                let job = &mut history.jobs[index];
                (job.offset, job.span.ended_ns) = (base_offset.map(|base| Offset(base + delta)), ended_ns);
            }
        });
        let name = &self.context.name;
        self.context.journal.trace(format_args!("{name} has sent {count} jobs to {partition}: {base_offset:?}"));
        base_offset.map(drop)
    }

    /// Draws a job and appends it to the batch and to the history. Returns its index there.
    fn append_job(&self, builder: &mut BatchBuilder, partition: i32) -> usize {
        let ClientContext { entropy, clock, journal, .. } = &self.context;
        let (value, time) = (Value(journal.new_number()), clock.wall());
        let is_delayed = self.plan.delayed_one_in.is_some_and(|one_in| entropy.one_in(one_in));
        let delay = is_delayed.then(|| draw_span(entropy, DELAY_MAX));
        let unique = (self.plan.repeats_ids && entropy.one_in(5)).then(|| entropy.below(UNIQUE_IDS));
        let delay_header = delay.map(|delay| match (delay.as_millis() as i64, entropy.one_in(2)) {
            (delay_ms, true) => (queue_headers::DELAY_MS, delay_ms.to_string()),
            (delay_ms, false) => (queue_headers::DELIVER_AT, (time.0 + delay_ms).to_string()),
        });
        let unique_headers = unique.map(|id| match id.is_multiple_of(2) || !self.plan.claims_ids {
            true => vec![(queue_headers::UNIQUE, format!("id-{id}"))],
            false => vec![(queue_headers::ID, format!("id-{id}")), (queue_headers::ID_UNUSED_FROM, "0".to_owned())],
        });
        let priority_header =
            value.0.is_multiple_of(PRIORITY_ONE_IN).then(|| (queue_headers::PRIORITY, (1 + value.0 % 3).to_string()));
        let record_key =
            self.plan.shared_keys.filter(|_| entropy.one_in(SHARED_KEY_ONE_IN)).map(|keys| entropy.below(keys));
        let (retries, mut headers) = self.draw_retries();
        headers.extend(delay_header.into_iter().chain(priority_header).chain(unique_headers.into_iter().flatten()));
        job::append(builder, time, value, record_key, &headers);
        let job = Job {
            value,
            key: key(partition),
            offset: None,
            span: self.ledger.begin(),
            due_ns: delay.map(|delay| nanos(journal.elapsed() + delay)),
            unique,
            transaction: self.plan.is_transactional.then_some(TransactionEnd::Aborted),
            record_key,
            retries,
        };
        self.ledger.write(|history| {
            history.jobs.push(job);
            history.jobs.len() - 1
        })
    }

    /// Draws the retry settings of a job, and returns them with their headers.
    fn draw_retries(&self) -> (Retries, Vec<(&'static str, String)>) {
        let entropy = &self.context.entropy;
        if !(self.plan.sets_retries && entropy.one_in(3)) {
            return (Retries::default(), Vec::new());
        }
        let attempts: Option<u16> = one_of(entropy, &[None, Some(1), Some(2), Some(4), Some(12)]);
        let backoff_ms: Option<u64> = one_of(entropy, &[None, Some(0), Some(400), Some(2500)]);
        let is_fixed = entropy.one_in(2);
        let headers = [
            attempts.map(|attempts| (queue_headers::ATTEMPTS, attempts.to_string())),
            backoff_ms.map(|backoff_ms| (queue_headers::BACKOFF_MS, backoff_ms.to_string())),
            is_fixed.then(|| (queue_headers::BACKOFF_TYPE, "fixed".to_owned())),
        ];
        // A group's jitter takes off up to a half.
        let backoff_ns = backoff_ms.map(|backoff_ms| nanos(Duration::from_millis(backoff_ms) / 2));
        (Retries { attempts, backoff_ns, is_fixed }, headers.into_iter().flatten().collect())
    }

    /// Sends a batch until it is confirmed, and returns its base offset; `None` if the producer gives up.
    async fn produce(&mut self, partition: i32, request: &ProduceRequest) -> Option<i64> {
        let (partition, version) = (partition_id(partition), Protocol::NEWER.produce);
        for _ in 0..ATTEMPTS_MAX {
            if let Ok(response) = self.context.call_leader(partition, version, request, self.response_timeout).await {
                let answer = response.responses.first()?.partition_responses.first()?;
                match error_code(answer.error_code) {
                    ErrorCode::None => return Some(answer.base_offset),
                    ErrorCode::InvalidRecord => {
                        self.context.journal.violation(format_args!("a job is refused: {:?}", answer.error_message));
                        return None;
                    }
                    code if is_retriable(code) => {}
                    _ => return None,
                }
            }
            self.context.doubt_leader(partition);
            self.context.cluster.back_off().await;
        }
        None
    }

    async fn new_session(&mut self) -> Option<Session> {
        let session = Session::new(&self.context.name);
        let mut request = session.init(TRANSACTION_TIMEOUT);
        request.transactional_id.take_if(|_| !self.plan.is_transactional);
        let response = self.ask(Protocol::INIT, &request, |response| response.error_code).await?;
        Some(Session { producer_id: response.producer_id.0, producer_epoch: response.producer_epoch, ..session })
    }

    async fn end_transaction(&mut self, commits: bool) -> Option<()> {
        let (session, begun_ns) = (self.session.take()?, self.ledger.now_ns());
        let end = |is_confirmed| match commits {
            true => TransactionEnd::Commit { begun_ns, is_confirmed },
            false => TransactionEnd::Aborted,
        };
        self.note_end(end(false));
        let response = self.ask(Protocol::NEWER.end, &session.end(commits), |response| response.error_code).await?;
        self.note_end(end(true));
        self.session =
            Some(Session { producer_id: response.producer_id.0, producer_epoch: response.producer_epoch, ..session });
        self.next_sequences.clear();
        Some(())
    }

    fn note_end(&self, end: TransactionEnd) {
        self.context.journal.trace(format_args!("{} ends its transaction: {end:?}", self.context.name));
        self.ledger.write(|history| self.uncommitted.iter().for_each(|job| history.jobs[*job].transaction = Some(end)));
    }

    /// Sends a request to the producer's coordinator, or without transactions to any node, until it succeeds or the producer gives up.
    async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        error_of: fn(&R::Response) -> i16,
    ) -> Option<R::Response> {
        let (subject, cluster) = (Subject::Transaction(self.context.name.clone()), &mut self.context.cluster);
        for _ in 0..ATTEMPTS_MAX {
            let response = if !self.plan.is_transactional {
                cluster.call(version, request, self.response_timeout).await.ok()
            } else if let Some(node) = find_coordinator(cluster, &subject).await {
                cluster.call_node(node, version, request, self.response_timeout).await.ok()
            } else {
                None
            };
            match response.as_ref().map(|response| error_code(error_of(response))) {
                Some(ErrorCode::None) => return response,
                Some(code) if !is_retriable(code) => return None,
                _ => cluster.back_off().await,
            }
        }
        None
    }
}

fn is_retriable(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::ConcurrentTransactions
}
