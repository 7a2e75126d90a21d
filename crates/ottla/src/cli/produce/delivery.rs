//! [`Delivery`]: sends batches to the leaders of their partitions, in order, and retries after transient errors.
//!
//! Each partition has at most one batch in flight, which keeps the order. A batch without a response is sent again with the same sequence,
//! so that the records of an idempotent producer are written once, however often they are sent (KIP-98).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use anyhow::{Context, anyhow};
use futures_util::future::join_all;
use ottla_base::{ProducerEpoch, ProducerId};
use ottla_client::{BrokerError, ClusterError, Retry, Topics};
use ottla_net::timer;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{self as wire, BrokerId, InitProducerIdRequest, ProduceRequest};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_records::{Compression, increment_sequence};

use super::pending::{Header, Pending, Producer};
use super::report::Tally;
use super::{Acks, Produce};
use crate::cli::connect::{Session, is_network_failure};
use crate::cli::refusal::Refusal;
use crate::cli::topic::topic_name;

/// From the first version with record batches to the last that names topics and needs no transaction.
const PRODUCE_VERSIONS: RangeInclusive<i16> = 3..=11;

/// The versions that need no transaction.
const INIT_PRODUCER_ID_VERSIONS: RangeInclusive<i16> = 0..=4;

/// Batches by partition, each partition's in order.
pub(super) type Batches = BTreeMap<i32, VecDeque<Pending>>;

/// Batches were given up because one had not succeeded within the timeout, although it was tried again.
#[derive(Debug)]
pub(super) struct TimedOut {
    /// The last error.
    pub(super) reason: String,
}

/// A producer of one topic.
pub(super) struct Delivery<'a> {
    session: &'a Session,
    topic: &'a str,
    acks: Acks,
    compression: Compression,
    headers: &'a [Header],
    producer: Option<Producer>,
    /// The sequence of the next record, for each partition that has had one.
    sequences: BTreeMap<i32, i32>,
    /// Partitions whose next sequence is unknown: a batch was given up that may have been written. If it was, the broker would take the
    /// next batch for a duplicate of it.
    unknown_sequences: BTreeSet<i32>,
    /// The producers that write to those partitions in place of `producer`.
    successors: BTreeMap<i32, Producer>,
    /// Called with a message about each batch that failed.
    on_failure: fn(String),
}

/// The outcome of sending a batch.
type Outcome = Result<(), Failure>;

/// The reason why a batch was not acknowledged.
#[derive(Clone)]
struct Failure {
    reason: String,
    code: Option<ErrorCode>,
    retriable: bool,
    /// True if the batch may have been written all the same.
    in_doubt: bool,
    /// The index in the batch of the record that caused the failure, if the broker named one.
    record: Option<usize>,
}

impl<'a> Delivery<'a> {
    /// A producer with the options of `produce`. An idempotent one gets its id from the cluster.
    pub(super) async fn new(
        session: &'a Session,
        produce: &'a Produce,
        on_failure: fn(String),
    ) -> anyhow::Result<Self> {
        let producer = match produce.is_idempotent() {
            true => Some(session.retrying(async || init_producer_id(session).await).await?),
            false => None,
        };
        Ok(Delivery {
            session,
            topic: &produce.topic,
            acks: produce.acks,
            compression: produce.compression.into(),
            headers: &produce.header,
            producer,
            sequences: BTreeMap::new(),
            unknown_sequences: BTreeSet::new(),
            successors: BTreeMap::new(),
            on_failure,
        })
    }

    /// Sends `batches`, and returns when each is acknowledged or given up and counted in `tally`. Calls `on_failure` for each that is given
    /// up. With [`TimedOut`], the last of them were given up together, as long after the last success as the timeout says.
    pub(super) async fn deliver(&mut self, mut batches: Batches, tally: &mut Tally) -> Result<(), TimedOut> {
        let mut retry = Retry::within(self.session.timeout);
        // Partitions whose first batch may have been written, though no response has said so.
        let mut in_doubt = BTreeSet::new();
        loop {
            batches.retain(|_, batches| !batches.is_empty());
            if batches.is_empty() {
                return Ok(());
            }
            let mut stuck = None;
            let replaced = timer::timeout(retry.remaining(), self.replace_producers(&batches)).await;
            let outcomes = match replaced.unwrap_or_else(|_| Err(anyhow!("no broker allots a producer id in time"))) {
                Ok(()) => self.send_first_of_each(&batches, &retry).await,
                Err(error) => {
                    stuck = Some(format!("{:#}", self.session.advise(error)));
                    Vec::new()
                }
            };
            for (partition, outcome) in outcomes {
                let of_partition = batches.get_mut(&partition).expect("what was sent is there");
                match outcome {
                    Err(failure) if failure.retriable => {
                        in_doubt.extend(failure.in_doubt.then_some(partition));
                        stuck = Some(failure.reason);
                    }
                    Ok(()) => {
                        in_doubt.remove(&partition);
                        *tally += self.settle_written(partition, of_partition);
                    }
                    Err(mut failure) => {
                        failure.in_doubt |= in_doubt.remove(&partition);
                        if failure.in_doubt {
                            self.unknown_sequences.insert(partition);
                        }
                        *tally += self.settle_failed(partition, of_partition, &failure);
                    }
                }
            }
            match stuck {
                None => retry = Retry::within(self.session.timeout),
                Some(reason) => {
                    if !retry.pause().await {
                        self.unknown_sequences.extend(&in_doubt);
                        *tally += self.give_up(batches, &in_doubt, &reason);
                        return Err(TimedOut { reason });
                    }
                    // An error is ignored, because the next attempt reports it.
                    let topic = [self.topic];
                    let refreshed = self.session.cluster.metadata(Topics::Named(&topic));
                    let _ = timer::timeout(retry.remaining(), refreshed).await;
                }
            }
        }
    }

    /// Gives each partition of `batches` whose next sequence is unknown a new producer, whose sequences begin at 0.
    async fn replace_producers(&mut self, batches: &Batches) -> anyhow::Result<()> {
        let affected: Vec<i32> =
            self.unknown_sequences.iter().copied().filter(|partition| batches.contains_key(partition)).collect();
        for partition in affected {
            if self.producer.is_some() {
                self.successors.insert(partition, init_producer_id(self.session).await?);
                self.sequences.remove(&partition);
            }
            self.unknown_sequences.remove(&partition);
        }
        Ok(())
    }

    /// Waits until the brokers have received what was sent with acks=0. They do not respond to that, but once they respond to another
    /// request on the same connection, they have received everything before it.
    pub(super) async fn settle_unacknowledged(&self) -> anyhow::Result<()> {
        if self.acks == Acks::None {
            for leader in
                self.sequences.keys().filter_map(|partition| self.session.cluster.leader(self.topic, *partition))
            {
                let Some(broker) = self.session.cluster.broker(leader).await? else { continue };
                broker.call(0..=0, &wire::ApiVersionsRequest::default()).await?;
            }
        }
        Ok(())
    }

    /// Sends one request to each leader, with the first batch of each partition. Returns in time for `retry`.
    async fn send_first_of_each(&self, batches: &Batches, retry: &Retry) -> Vec<(i32, Outcome)> {
        let mut led: BTreeMap<Option<BrokerId>, Vec<(i32, &Pending)>> = BTreeMap::new();
        for (partition, batches) in batches {
            let leader = self.session.cluster.leader(self.topic, *partition);
            led.entry(leader).or_default().extend(batches.front().map(|first| (*partition, first)));
        }
        let sent = led.into_iter().map(async |(leader, batches)| {
            self.send(leader, &batches, retry).await.unwrap_or_else(|failure| {
                batches.iter().map(|(partition, _)| (*partition, Err(failure.clone()))).collect()
            })
        });
        join_all(sent).await.into_iter().flatten().collect()
    }

    /// Sends one request with `batches`. Errors: it has no response.
    async fn send(
        &self,
        leader: Option<BrokerId>,
        batches: &[(i32, &Pending)],
        retry: &Retry,
    ) -> Result<Vec<(i32, Outcome)>, Failure> {
        let failed = |error| self.failure_of(error);
        let connected = timer::timeout(retry.remaining(), self.session.leader_broker(leader)).await;
        let broker = connected.map_err(|_| Failure::no_connection())?.map_err(failed)?;
        let data = batches.iter().map(|(partition, batch)| self.encode(*partition, batch)).collect();
        let topic = TopicProduceData::default().with_name(topic_name(self.topic)).with_partition_data(data);
        let request = ProduceRequest::default()
            .with_acks(self.acks.on_the_wire())
            .with_timeout_ms(self.session.timeout_ms())
            .with_topic_data(vec![topic]);
        if self.acks == Acks::None {
            broker.send(PRODUCE_VERSIONS, &request).await.map_err(|error| failed(error.into()))?;
            return Ok(batches.iter().map(|(partition, _)| (*partition, Ok(()))).collect());
        }
        let called = broker.call_within(retry.remaining(), PRODUCE_VERSIONS, &request).await;
        let response = called.map_err(|error| failed(error.into()))?;
        let topic_response = response.responses.into_iter().next();
        let topic_response = topic_response.context("the broker answers for another topic").map_err(failed)?;
        Ok(topic_response.partition_responses.iter().map(|response| (response.index, outcome(response))).collect())
    }

    /// The failure of a request that got no response.
    fn failure_of(&self, error: anyhow::Error) -> Failure {
        let retriable = is_network_failure(&error) || error.downcast_ref().is_some_and(Refusal::is_retriable);
        let in_doubt = matches!(error.downcast_ref(), Some(BrokerError::Call { api: ApiKey::Produce, .. }));
        let reason = match error.downcast_ref() {
            // The usual advice is about addresses that have never worked.
            Some(ClusterError::Broker(BrokerError::Unreachable { endpoint, source })) if !self.sequences.is_empty() => {
                format!("{endpoint} cannot be reached any more ({source})")
            }
            _ => format!("{:#}", self.session.advise(error)),
        };
        Failure { reason, code: None, retriable, in_doubt, record: None }
    }

    fn encode(&self, partition: i32, batch: &Pending) -> PartitionProduceData {
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let producer = self.successors.get(&partition).copied().or(self.producer).map(|producer| (producer, sequence));
        let records = batch.encode(self.compression, self.headers, producer);
        PartitionProduceData::default().with_index(partition).with_records(Some(records))
    }

    /// Takes out the first batch, which was written.
    fn settle_written(&mut self, partition: i32, batches: &mut VecDeque<Pending>) -> Tally {
        let records = batches.pop_front().map_or(0, |batch| batch.record_count());
        let sequence = self.sequences.entry(partition).or_insert(0);
        *sequence = increment_sequence(*sequence, i32::try_from(records).expect("a batch counts records in 32 bits"));
        Tally { written: records as u64, ..Tally::default() }
    }

    /// Takes out the first batch, which has failed for good. If it was too large for the topic, its two halves take its place.
    fn settle_failed(&self, partition: i32, batches: &mut VecDeque<Pending>, failure: &Failure) -> Tally {
        let Some(batch) = batches.pop_front() else { return Tally::default() };
        if failure.code == Some(ErrorCode::MessageTooLarge) && batch.record_count() > 1 {
            let (first, second) = batch.halves().expect("it has two records");
            batches.push_front(second);
            batches.push_front(first);
            return Tally::default();
        }
        let doubt = if failure.in_doubt { "perhaps written: " } else { "" };
        (self.on_failure)(describe(&batch, partition, &format!("{doubt}{}", failure.reason), failure.record));
        Tally::failed(&batch, failure.in_doubt)
    }

    fn give_up(&self, batches: Batches, in_doubt: &BTreeSet<i32>, reason: &str) -> Tally {
        let mut tally = Tally::default();
        for (partition, batches) in batches {
            for (index, batch) in batches.iter().enumerate() {
                // The batches behind the first were never sent.
                let is_in_doubt = index == 0 && in_doubt.contains(&partition);
                let doubt = if is_in_doubt { ", and perhaps written" } else { "" };
                let reason = format!("given up after {:?}{doubt}: {reason}", self.session.timeout);
                (self.on_failure)(describe(batch, partition, &reason, None));
                tally += Tally::failed(batch, is_in_doubt);
            }
        }
        tally
    }
}

async fn init_producer_id(session: &Session) -> anyhow::Result<Producer> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(session.timeout_ms())
        .with_producer_id(wire::ProducerId(-1))
        .with_producer_epoch(-1);
    let response = session.cluster.call_any(INIT_PRODUCER_ID_VERSIONS, &request).await?;
    // The code speaks of the cluster, but the right to write to any topic would do.
    let is_unauthorized = response.error_code == ErrorCode::ClusterAuthorizationFailed.code();
    let words = is_unauthorized.then(|| "the ACLs allow this user to write to no topic".into());
    Refusal::check(response.error_code, words.as_ref())?;
    Ok(Producer { id: ProducerId(response.producer_id.0), epoch: ProducerEpoch(response.producer_epoch) })
}

fn outcome(response: &PartitionProduceResponse) -> Outcome {
    let Some(refusal) = Refusal::of(response.error_code, response.error_message.as_ref()) else { return Ok(()) };
    if refusal.code() == Some(ErrorCode::DuplicateSequenceNumber) {
        // The batch was written before, and the response was lost.
        return Ok(());
    }
    let named = response.record_errors.first();
    let words = named.and_then(|record| record.batch_index_error_message.as_ref());
    Err(Failure {
        reason: words.map_or_else(|| refusal.to_string(), |words| format!("{refusal}: {}", words.as_str())),
        code: refusal.code(),
        retriable: refusal.is_retriable(),
        in_doubt: response.base_offset >= 0
            || matches!(refusal.code(), Some(ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)),
        record: named.and_then(|record| usize::try_from(record.batch_index).ok()),
    })
}

impl Failure {
    /// The failure to connect to a leader in time.
    fn no_connection() -> Failure {
        let reason = "the partition's leader takes no connection in time".to_owned();
        Failure { reason, code: None, retriable: true, in_doubt: false, record: None }
    }
}

fn describe(batch: &Pending, partition: i32, reason: &str, record: Option<usize>) -> String {
    let (lines, count) = (batch.lines(), batch.record_count());
    let culprit = record.filter(|_| count > 1).and_then(|index| batch.line(index));
    let culprit = culprit.map(|line| format!(" (line {line} is to blame)")).unwrap_or_default();
    match count {
        1 => format!("line {}, for partition {partition}: {reason}", lines.start()),
        _ => format!(
            "{count} lines from {} to {}, for partition {partition}: {reason}{culprit}",
            lines.start(),
            lines.end()
        ),
    }
}
