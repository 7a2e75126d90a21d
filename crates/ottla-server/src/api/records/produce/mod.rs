//! Produce (key 0): appends one batch to each of the named partitions.
//!
//! Versions 3 to 13. Advertised from 0 on, as in Kafka (KAFKA-18659): librdkafka up to 2.11 switches on v2 batches and compression only if
//! it sees version 0. 7 allows zstd, 8 reports errors of single records (KIP-467), 9 is flexible, 10 names the leader to a client that has
//! asked another broker (KIP-951). 11 knows TRANSACTION_ABORTABLE, 12 adds partitions to their transaction (KIP-890), and 13 names topics
//! by id (KIP-516).
//!
//! The ordered part appends the batches. With `acks=all` the response then waits until the high watermark passes them; for a duplicate of
//! an earlier batch it waits for the end of the *original*. An append may take long, as when a small batch decodes to much data or when a
//! new segment begins. A worker then finishes the request, and the connection's next request waits for that. So it does
//! while a coordinator is asked about the first batch of a transaction (`produce/transaction.rs`), and while the registry is
//! asked about a schema id (`produce/schemas.rs`).

mod burst;
mod overtaking;
mod schemas;
mod transaction;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use ottla_base::{Lane, PartitionIndex, wakeups};
use ottla_broker::error::Failure;
use ottla_broker::partitions::acknowledged;
use ottla_broker::topics::internal::{is_internal, is_users};
use ottla_broker::validation::Halt;
use ottla_broker::{Broker, queues, streams, wire};
use ottla_metadata::AclOperation;
use ottla_net::{ConnectionInfo, MemoryPermit, offload, timer};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use ottla_protocol::messages::{self, ProduceRequest, ProduceResponse, StrBytes};
use ottla_protocol::{ErrorCode, tags};
use ottla_replica::{AppendResult, Partition, ProduceOptions, RequiredAcks};
use ottla_security::acl::{Resource, Rights};

use self::burst::Burst;
use self::overtaking::{Overtaking, Sent};
use self::schemas::Schemas;
use self::transaction::Transaction;
use crate::api::access::Access;
use crate::api::common::current_leaders::{CurrentLeaders, is_due};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};
use crate::api::internal_calls::{check_broker, is_proven};

impl Handler for ProduceRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ProduceResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses);
        partitions.map(|partition| &mut partition.error_code)
    }

    fn is_from_broker(broker: &Broker, request: &ProduceRequest) -> bool {
        is_proven(&broker.cluster, &request.unknown_tagged_fields)
    }

    fn name_leaders(response: &mut ProduceResponse, version: i16, mut leaders: CurrentLeaders) {
        if version < 10 {
            return;
        }
        for topic in &mut response.responses {
            for partition in topic.partition_responses.iter_mut().filter(|partition| is_due(partition.error_code)) {
                if let Some((id, epoch)) = leaders.find(&topic.name, topic.topic_id, partition.index) {
                    partition.current_leader = LeaderIdAndEpoch::default().with_leader_id(id).with_leader_epoch(epoch);
                }
            }
        }
        let node = |(id, host, port, rack)| {
            NodeEndpoint::default().with_node_id(id).with_host(host).with_port(port).with_rack(rack)
        };
        response.node_endpoints = leaders.into_nodes().map(node).collect();
    }
}

/// The longest time that one request may keep its connection's thread. After that a worker appends the rest of its batches.
const TURN_MAX: Duration = Duration::from_millis(5);

/// The errors of a batch that the log has looked at, and for which the response has the log start offset.
const WITH_LOG_START: [ErrorCode; 6] = [
    ErrorCode::NotEnoughReplicas,
    ErrorCode::InvalidRecord,
    ErrorCode::InvalidTimestamp,
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::InvalidTxnState,
];

/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 13;

/// The progress of one request.
struct ProduceProgress {
    acks: i16,
    timeout_ms: i32,
    /// The terms of all appends, or the error of all batches.
    terms: Result<ProduceOptions, Failure>,
    transaction: Option<Transaction>,
    schemas: Schemas,
    rights: Rights,
    topics: Vec<TopicOutcome>,
    client_id: Option<StrBytes>,
    /// The memory of the request, until its batches are appended.
    memory: MemoryPermit,
    /// The last partition whose append has waited for its Redis stream to load.
    loading: Option<Arc<Partition>>,
    burst: Option<Burst>,
    overtaking: Overtaking,
}

/// The reason for which appending has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AppendStatus {
    /// No batch remains.
    Done,
    /// [`TURN_MAX`] has passed.
    TurnOver,
    /// The next batch takes long, or waits for its Redis stream, for the schema registry or for the check of its payloads.
    Blocked,
}

/// The progress of one topic's batches.
struct TopicOutcome {
    name: messages::TopicName,
    /// Nil if the request names the topic by its name.
    topic_id: messages::Uuid,
    /// The batches that are still to be appended.
    remaining: std::vec::IntoIter<PartitionProduceData>,
    /// The outcomes of the other batches.
    partitions: Vec<PartitionOutcome>,
}

/// The outcome of one batch.
struct PartitionOutcome {
    index: i32,
    offsets: ResponseOffsets,
    result: Result<(Arc<Partition>, AppendResult), Failure>,
}

/// The offsets and the time in the response to one batch; -1 where there are none. As in Kafka, a batch that was appended and is not
/// acknowledged has them too, and one that its log has refused has the log start offset.
struct ResponseOffsets {
    base_offset: i64,
    log_append_time_ms: i64,
    log_start_offset: i64,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ProduceRequest) -> Outcome<ProduceResponse> {
    if request.unknown_tagged_fields.contains_key(&tags::QUEUE_PROOF) {
        let authorized = check_broker(&broker.cluster, &call, &request.unknown_tagged_fields);
        return Outcome::later(queues::serve_dead_letters(broker.queues.clone(), authorized, request, call.memory));
    }
    let ProduceRequest { acks, timeout_ms, topic_data, transactional_id, .. } = request;
    let overtaking = Overtaking(call.connection.session.clone());
    let topics: Vec<_> =
        topic_data.into_iter().map(|data| TopicOutcome::new(broker, &call, &overtaking, data)).collect();
    let transaction = transactional_id.map_or(Ok(None), |id| Transaction::of(broker, &call, &id, &topics));
    let (required_acks, transaction) = match (transaction, acks) {
        (Err(failure), _) => (Err(failure), None),
        (Ok(transaction), 0 | 1) => (Ok(RequiredAcks::Leader), transaction),
        (Ok(transaction), -1) => (Ok(RequiredAcks::InSyncReplicas), transaction),
        (Ok(_), _) => (Err(ErrorCode::InvalidRequiredAcks.into()), None),
    };
    let (zstd_is_allowed, now) = (call.version >= 7, broker.clock().wall());
    let doubt = broker.clock().doubt();
    let terms = required_acks.map(|acks| ProduceOptions { acks, zstd_is_allowed, may_block: false, now, doubt });
    let Call { connection, client_id, memory, rights, .. } = call;
    let schemas = Schemas::new(connection.id);
    let batches = topics.iter().map(|topic| topic.remaining.len()).sum();
    let burst = Burst::of(connection, batches, || remaining_bytes(&topics)).inspect(Burst::on_request);
    let mut progress = ProduceProgress {
        acks,
        timeout_ms,
        terms,
        transaction,
        schemas,
        rights,
        topics,
        client_id,
        memory,
        loading: None,
        burst,
        overtaking,
    };
    let Some(transaction) = progress.transaction.take_if(|transaction| transaction.needs_coordinator()) else {
        return progress.finish(broker, connection);
    };
    progress.memory = MemoryPermit::none();
    let (broker, connection) = (broker.clone(), connection.clone());
    let mut rest = Box::pin(async move {
        progress.transaction = Some(transaction.confirm(&broker).await);
        if let Ok(terms) = &mut progress.terms {
            terms.now = broker.clock().wall();
        }
        progress.finish(&broker, &connection)
    });
    // A coordinator on this node may know the answer, and then the connection's next request need not wait.
    (&mut rest).now_or_never().unwrap_or_else(|| Outcome::Unfinished(rest))
}

impl ProduceProgress {
    /// Appends the batches, on a worker those that take long, and responds.
    fn finish(mut self, broker: &Arc<Broker>, connection: &ConnectionInfo) -> Outcome<ProduceResponse> {
        let mut status = self.append_for_one_turn(broker);
        if status == AppendStatus::Done {
            return self.respond(connection);
        }
        let (broker, connection) = (broker.clone(), connection.clone());
        Outcome::Unfinished(Box::pin(async move {
            let deadline = timer::now() + wire::millis(self.timeout_ms);
            while status != AppendStatus::Done {
                if let Some(partition) = &self.loading {
                    let wait = deadline.saturating_duration_since(timer::now());
                    // If the time is up, the append fails and the producer retries.
                    let _ = timer::timeout(wait, streams::await_load(&broker.streams, partition)).await;
                }
                if self.schemas.is_unresolved() {
                    self.resolve_schemas(&broker).await;
                }
                self.schemas.check_payloads(&broker).await;
                let of_job = broker.clone();
                let append_rest = move || (self.append_on_worker(&of_job, status), self);
                (status, self) = offload(&**broker.workers(), Lane::Append, append_rest).await;
            }
            self.respond(&connection)
        }))
    }

    /// Waits for the registry, whose response may need the memory of this request.
    async fn resolve_schemas(&mut self, broker: &Broker) {
        self.memory = MemoryPermit::none();
        self.schemas.resolve(broker, remaining_bytes(&self.topics)).await;
        if let Ok(terms) = &mut self.terms {
            terms.now = broker.clock().wall();
        }
    }

    /// Appends batches for up to [`TURN_MAX`]. They share one sync and one round of replication.
    fn append_for_one_turn(&mut self, broker: &Broker) -> AppendStatus {
        let turn_ends_at = broker.clock().now() + TURN_MAX;
        wakeups::batch(|| self.append(broker, || broker.clock().now() >= turn_ends_at))
    }

    /// Continues after `status`. Appends that may block are not batched, so that they delay no other partition.
    fn append_on_worker(&mut self, broker: &Broker, status: AppendStatus) -> AppendStatus {
        if status == AppendStatus::TurnOver {
            return self.append_for_one_turn(broker);
        }
        if let Ok(terms) = &mut self.terms {
            terms.may_block = true;
        }
        self.append(broker, || false)
    }

    /// Appends the remaining batches in the request's order, until one has to wait or `is_turn_over`.
    fn append(&mut self, broker: &Broker, is_turn_over: impl Fn() -> bool) -> AppendStatus {
        for topic in &mut self.topics {
            while let Some(batch) = topic.remaining.as_slice().first() {
                if is_turn_over() {
                    return AppendStatus::TurnOver;
                }
                let (index, mut offsets) = (batch.index, ResponseOffsets::UNKNOWN);
                let sent = Sent { topic: &topic.name, topic_id: topic.topic_id, batch };
                let admitted =
                    self.terms.as_ref().map_err(|failure| Halt::Rejected(failure.clone())).and_then(|terms| {
                        let partition = topic.partition(broker, index)?;
                        let guard = self.transaction.as_ref().map_or(Ok(None), |it| it.guard(&partition, batch))?;
                        self.overtaking.check(sent, &partition)?;
                        if !self.rights.is_unlimited() && partition.config().queue.may_have_dead_letters {
                            if !terms.may_block {
                                return Err(Halt::WouldBlock);
                            }
                            queues::authorize_letters(
                                &self.rights,
                                &partition,
                                batch.records.clone().unwrap_or_default(),
                            )?;
                        }
                        if partition.validates_schemas() {
                            let records = batch.records.clone().unwrap_or_default();
                            self.schemas.check(broker, &partition, records, terms.may_block)?;
                        }
                        Ok((partition, terms, guard))
                    });
                let result = match admitted {
                    Ok((partition, terms, guard)) => {
                        let records = batch.records.clone().unwrap_or_default();
                        let appended = match partition.append_guarded(records, terms, guard.as_ref()) {
                            Err(ottla_replica::Error::WouldBlock) => return AppendStatus::Blocked,
                            Err(ottla_replica::Error::StreamNotLoaded)
                                if self.loading.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &partition)) =>
                            {
                                self.loading = Some(partition);
                                return AppendStatus::Blocked;
                            }
                            // The request has no transactional id.
                            Err(ottla_replica::Error::NoTransaction { .. }) if guard.is_none() => {
                                Err(ErrorCode::TransactionalIdAuthorizationFailed.into())
                            }
                            appended => appended.map_err(Failure::from),
                        };
                        offsets = ResponseOffsets::of(&partition, &appended);
                        appended.map(|appended| (partition, appended))
                    }
                    Err(Halt::WouldBlock | Halt::Unresolved) => return AppendStatus::Blocked,
                    Err(Halt::Unavailable(cause)) => Err(cause.into()),
                    Err(Halt::Rejected(failure)) => Err(failure),
                };
                match &result {
                    Ok(_) => self.overtaking.on_appended(sent),
                    Err(failure) => self.overtaking.on_rejected(sent, failure.code),
                }
                topic.partitions.push(PartitionOutcome { index, offsets, result });
                topic.remaining.next();
            }
        }
        AppendStatus::Done
    }

    fn respond(self, connection: &ConnectionInfo) -> Outcome<ProduceResponse> {
        drop(self.memory);
        let burst = self.burst.inspect(Burst::on_appended).map(|burst| (burst, timer::now()));
        match self.acks {
            0 => respond_without_acks(&self.topics, connection, self.client_id.as_deref()),
            -1 => respond_when_acknowledged(self.topics, self.timeout_ms, burst),
            _ => Outcome::Done(response(self.topics)),
        }
    }
}

/// The memory of the batches that are still to be appended.
fn remaining_bytes(topics: &[TopicOutcome]) -> usize {
    let batches = topics.iter().flat_map(|topic| topic.remaining.as_slice());
    batches.map(|batch| size_of_val(batch) + batch.records.as_ref().map_or(0, Bytes::len)).sum()
}

/// With acks=0 there is no response. An error closes the connection, which is how the client learns of it, and the operator finds it in the
/// log.
fn respond_without_acks(
    outcomes: &[TopicOutcome],
    connection: &ConnectionInfo,
    client_id: Option<&str>,
) -> Outcome<ProduceResponse> {
    let partitions =
        outcomes.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (&topic.name, partition)));
    let mut failed = partitions.filter_map(|(topic, partition)| Some((topic, partition.result.as_ref().err()?.code)));
    let Some((topic, code)) = failed.next() else { return Outcome::NoResponse };
    let reason = format_args!("a Produce with acks=0 to {} failed: {}", topic.as_str(), code.name());
    connection.refuse(("acks=0", code.name()), reason, client_id);
    Outcome::Close
}

fn respond_when_acknowledged(
    mut outcomes: Vec<TopicOutcome>,
    timeout_ms: i32,
    burst: Option<(Burst, timer::Instant)>,
) -> Outcome<ProduceResponse> {
    let has_appended = |topic: &TopicOutcome| topic.partitions.iter().any(|partition| partition.result.is_ok());
    if !outcomes.iter().any(has_appended) {
        return Outcome::Done(response(outcomes));
    }
    for topic in &mut outcomes {
        // A slice of the frame would keep the connection's receive buffer from being reused while this waits.
        topic.name = messages::TopicName(StrBytes::from_string(topic.name.to_string()));
    }
    Outcome::later(async move {
        let deadline = timer::now() + wire::millis(timeout_ms);
        for outcome in outcomes.iter_mut().flat_map(|topic| &mut topic.partitions) {
            // Most batches of a request are acknowledged together with its first one, and need no timer.
            if let Ok((partition, appended)) = &outcome.result
                && !matches!(partition.is_acknowledged(appended), Ok(true))
            {
                let acknowledged = acknowledged(partition, appended);
                let waited = timer::rare_timeout(deadline.duration_since(timer::now()), acknowledged).await;
                if let Err(failure) = waited.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into())) {
                    outcome.result = Err(failure);
                }
            }
        }
        if let Some((burst, appended_at)) = burst {
            Box::pin(burst.ended(appended_at)).await;
        }
        response(outcomes)
    })
}

impl TopicOutcome {
    /// The batches for an unknown id, or for a topic that the client may not write to, are refused here, before anybody looks into them.
    fn new(broker: &Broker, call: &Call<'_>, overtaking: &Overtaking, data: TopicProduceData) -> TopicOutcome {
        let TopicProduceData { mut name, topic_id, partition_data, .. } = data;
        let mut admit = || {
            if call.version >= TOPIC_IDS_FROM {
                let image = broker.image();
                let topic = wire::named_topic_id(topic_id).and_then(|topic_id| image.topics.by_id(topic_id));
                name = wire::topic_name(&topic.ok_or(ErrorCode::UnknownTopicId)?.name);
            }
            call.rights.check(AclOperation::Write, Resource::topic(&name))
        };
        let mut remaining = partition_data.into_iter();
        let mut partitions = Vec::with_capacity(remaining.len());
        if let Err(code) = admit() {
            for batch in remaining.by_ref() {
                overtaking.on_rejected(Sent { topic: &name, topic_id, batch: &batch }, code);
                let (index, offsets) = (batch.index, ResponseOffsets::UNKNOWN);
                partitions.push(PartitionOutcome { index, offsets, result: Err(code.into()) });
            }
        }
        TopicOutcome { name, topic_id, remaining, partitions }
    }

    /// The partition that a batch is for. A batch that names a topic by id never gets into a later topic of the same name.
    fn partition(&self, broker: &Broker, index: i32) -> Result<Arc<Partition>, Failure> {
        if is_internal(&self.name) && !is_users(&broker.image(), &self.name) {
            return Err(Failure::new(ErrorCode::InvalidTopic, "Cannot append to an internal topic"));
        }
        let partition = broker.partitions.get(&self.name, PartitionIndex(index))?;
        match wire::named_topic_id(self.topic_id) {
            Some(topic_id) if topic_id != partition.topic_id() => return Err(ErrorCode::UnknownTopicId.into()),
            _ => partition.check_writable()?,
        }
        Ok(partition)
    }
}

impl ResponseOffsets {
    const UNKNOWN: ResponseOffsets = ResponseOffsets { base_offset: -1, log_append_time_ms: -1, log_start_offset: -1 };

    /// The offsets after an append to `partition`. Source: Kafka `ReplicaManager.appendToLocalLog`.
    fn of(partition: &Partition, appended: &Result<AppendResult, Failure>) -> ResponseOffsets {
        match appended {
            Ok(appended) => ResponseOffsets {
                base_offset: appended.base_offset.0,
                log_append_time_ms: appended.log_append_time.map_or(-1, |time| time.0),
                log_start_offset: appended.log_start_offset.0,
            },
            Err(failure) if WITH_LOG_START.contains(&failure.code) => {
                ResponseOffsets { log_start_offset: partition.log_start_offset().0, ..ResponseOffsets::UNKNOWN }
            }
            Err(_) => ResponseOffsets::UNKNOWN,
        }
    }
}

fn response(outcomes: Vec<TopicOutcome>) -> ProduceResponse {
    let topic = |topic: TopicOutcome| {
        let partitions = topic.partitions.into_iter().map(partition_response).collect();
        TopicProduceResponse::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
            .with_partition_responses(partitions)
    };
    ProduceResponse::default().with_responses(outcomes.into_iter().map(topic).collect())
}

fn partition_response(outcome: PartitionOutcome) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default()
        .with_index(outcome.index)
        .with_base_offset(outcome.offsets.base_offset)
        .with_log_append_time_ms(outcome.offsets.log_append_time_ms)
        .with_log_start_offset(outcome.offsets.log_start_offset);
    match outcome.result {
        Ok(_) => response,
        Err(failure) => response
            .with_error_code(failure.code.code())
            .with_record_errors(failure.record_errors.into_iter().map(record_error).collect())
            .with_error_message(failure.message.map(StrBytes::from_string)),
    }
}

fn record_error((index, message): (i32, String)) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage::default()
        .with_batch_index(index)
        .with_batch_index_error_message(Some(StrBytes::from_string(message)))
}
