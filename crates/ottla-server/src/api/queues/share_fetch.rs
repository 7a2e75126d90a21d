//! ShareFetch (key 78): acknowledges records, and acquires others (KIP-932).
//!
//! Version 2 adds the strict limit on records (KIP-1206) and the renewal of locks (KIP-1222). The response is sent once acknowledgements
//! and deliveries are durable; one write has both. `MinBytes` and `BatchSize` have no effect: a fetch ends with its first record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::CollectMap as _;
use ottla_broker::error::Failure;
use ottla_broker::queues::{self, FINAL_EPOCH, FetchTerms, Fetched, INITIAL_EPOCH, ShareSession};
use ottla_broker::{Broker, wire};
use ottla_coordinator::PartitionId;
use ottla_net::{Forwarded, timer};
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::share_fetch_request::FetchPartition;
use ottla_protocol::messages::share_fetch_response::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};
use ottla_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_protocol::share::RECORD_LIMIT;
use ottla_protocol::worker::WorkerCall;
use ottla_protocol::{ErrorCode, tags};
use ottla_queue::Acquired;

use super::member_request::{acknowledgements, by_topic, member_of, partition_id};
use super::worker_call;
use crate::api::access::Access;
use crate::api::common::current_leaders::{CurrentLeaders, is_due};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The longest wait in version 1 for a member that is assigned all partitions, of which other brokers lead some.
/// librdkafka asks one broker at a time, and would idle here while another has a backlog.
const VISIT_MAX: Duration = Duration::from_millis(50);

impl Handler for ShareFetchRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ShareFetchResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        let codes = partitions.flat_map(|partition| [&mut partition.error_code, &mut partition.acknowledge_error_code]);
        codes.chain([&mut response.error_code])
    }

    fn name_leaders(response: &mut ShareFetchResponse, _: i16, mut leaders: CurrentLeaders) {
        for topic in &mut response.responses {
            for partition in topic.partitions.iter_mut().filter(|it| is_due(it.error_code)) {
                let (id, epoch) =
                    leaders.find("", topic.topic_id, partition.partition_index).unwrap_or(((-1).into(), -1));
                partition.current_leader = LeaderIdAndEpoch::default().with_leader_id(id.0).with_leader_epoch(epoch);
            }
        }
        let node = |(id, host, port, rack)| {
            NodeEndpoint::default().with_node_id(id).with_host(host).with_port(port).with_rack(rack)
        };
        response.node_endpoints = leaders.into_nodes().map(node).collect();
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ShareFetchRequest) -> Outcome<ShareFetchResponse> {
    if let Some(worker_call) = WorkerCall::of(&request.unknown_tagged_fields) {
        return worker_call::handle(broker, call, &request, worker_call)
            .unwrap_or_else(|it| Outcome::Done(rejection(it)));
    }
    let (session, terms) = match open(broker, &call, &request) {
        Ok(opened) => opened,
        // The client would ask again at once.
        Err(failure) if failure.code == ErrorCode::ShareSessionLimitReached => {
            let pause = timer::sleep(wire::millis(request.max_wait_ms));
            return Outcome::later(async {
                pause.await;
                rejection(failure)
            });
        }
        Err(failure) => return Outcome::Done(rejection(failure)),
    };
    let with_acks = partitions_of(&request).filter(|(_, partition)| !partition.acknowledgement_batches.is_empty());
    let batches = with_acks.map(|(id, partition)| {
        (
            id,
            partition.acknowledgement_batches.iter().map(|it| {
                (it.first_offset, it.last_offset, &it.acknowledge_types[..], AckNote::of(&it.unknown_tagged_fields))
            }),
        )
    });
    let acks = acknowledgements(batches, request.is_renew_ack);
    let is_strict = request.unknown_tagged_fields.contains_key(&tags::STRICT_ACKNOWLEDGEMENT);
    let host = broker.queues.clone();
    let closes = request.share_session_epoch == FINAL_EPOCH;
    let Call { rights, memory, .. } = call;
    let opens = request.share_session_epoch == INITIAL_EPOCH;
    let responder = Responder::new(&request, &terms);
    Outcome::begun(async move {
        let mut acknowledged = queues::acknowledge(&host, &rights, &session, acks, is_strict).await;
        drop(memory);
        let mut fetched = Fetched::default();
        if closes {
            acknowledged.close(&host, &session);
        } else if terms.records_max > 0 || !terms.added.is_empty() {
            fetched = queues::fetch(&host, &rights, &session, &terms, &acknowledged).await;
        }
        let deadline = timer::now() + queues::wait_max(&host);
        let acknowledged = acknowledged.confirmed(deadline).await;
        fetched.confirm(deadline).await;

        let mut partitions = BTreeMap::new();
        // As in Kafka, the first response of a session has all its partitions, and later ones those with news.
        for id in terms.added.iter().filter(|_| opens) {
            entry(&mut partitions, *id);
        }
        for (id, result) in acknowledged {
            let Failure { code, message, .. } = result.err().unwrap_or(ErrorCode::None.into());
            let partition = entry(&mut partitions, id);
            (partition.acknowledge_error_code, partition.acknowledge_error_message) =
                (code.code(), message.map(wire::text));
        }
        responder.respond(partitions, fetched.deliver(&host, &rights, &session))
    })
}

/// The parts of a response that its request decides.
pub(super) struct Responder {
    lock_duration: Duration,
    /// The group's limit, if the client is Ottla's and has asked for it.
    delivery_limit: Option<u16>,
}

impl Responder {
    pub(super) fn new(request: &ShareFetchRequest, terms: &FetchTerms) -> Responder {
        let is_asked = request.unknown_tagged_fields.contains_key(&tags::DELIVERY_LIMIT);
        Responder {
            lock_duration: terms.settings.lock_duration,
            delivery_limit: is_asked.then_some(terms.settings.delivery_count_limit),
        }
    }

    /// The response with `partitions`, and with the records and errors of `deliveries`.
    pub(super) fn respond(
        &self,
        mut partitions: BTreeMap<PartitionId, PartitionData>,
        deliveries: impl IntoIterator<Item = (PartitionId, Result<(Bytes, Vec<Acquired>), Failure>)>,
    ) -> ShareFetchResponse {
        for (id, result) in deliveries {
            let partition = entry(&mut partitions, id);
            match result {
                Ok((records, acquired)) => {
                    partition.records = Some(records);
                    partition.acquired_records = acquired.iter().map(|it| self.range(it)).collect();
                }
                Err(Failure { code, message, .. }) => {
                    (partition.error_code, partition.error_message) = (code.code(), message.map(wire::text));
                }
            }
        }

        let topic =
            |(id, partitions)| ShareFetchableTopicResponse::default().with_topic_id(id).with_partitions(partitions);
        let limit =
            self.delivery_limit.map(|limit| (tags::DELIVERY_LIMIT, Bytes::copy_from_slice(&limit.to_be_bytes())));
        ShareFetchResponse::default()
            .with_acquisition_lock_timeout_ms(self.lock_duration.as_millis().try_into().unwrap_or(i32::MAX))
            .with_responses(by_topic(partitions).into_iter().map(topic).collect())
            .with_unknown_tagged_fields(limit.collect_map())
    }

    fn range(&self, Acquired { offsets, delivery_count, was_abandoned }: &Acquired) -> AcquiredRecords {
        let was_acknowledged = self.delivery_limit.is_some() && *delivery_count > 1 && !was_abandoned;
        AcquiredRecords::default()
            .with_first_offset(offsets.start.0)
            .with_last_offset(offsets.end.0 - 1)
            .with_delivery_count((*delivery_count).try_into().unwrap_or(i16::MAX))
            .with_unknown_tagged_fields(was_acknowledged.then(|| (tags::WAS_ACKNOWLEDGED, Bytes::new())).collect_map())
    }
}

/// Checks the request as a whole, and opens or continues its session.
fn open(
    broker: &Broker,
    call: &Call<'_>,
    request: &ShareFetchRequest,
) -> Result<(Arc<ShareSession>, FetchTerms), Failure> {
    let member = member_of(&call.rights, request.group_id.as_ref(), request.member_id.as_ref())?;
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if request.is_renew_ack && limits != [0; 4] {
        let message = "If IsRenewAck is true, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be zero.";
        return Err(Failure::new(ErrorCode::InvalidRequest, message));
    }
    let session = if request.share_session_epoch == INITIAL_EPOCH {
        if partitions_of(request).any(|(_, partition)| !partition.acknowledgement_batches.is_empty()) {
            return Err(ErrorCode::InvalidRequest.into());
        }
        broker.queues.open_session(
            member,
            call.connection,
            broker.settings().share_groups.group_share_max_share_sessions,
        )?
    } else {
        broker.queues.continue_session(member, request.share_session_epoch)?
    };
    // The last request's forgotten partitions stay, so that their records are released too.
    let forgotten = request.forgotten_topics_data.iter().filter(|_| request.share_session_epoch != FINAL_EPOCH);
    let forgotten =
        forgotten.flat_map(|topic| topic.partitions.iter().map(|index| partition_id(topic.topic_id, *index)));
    let added = session.update(&broker.image(), partitions_of(request).map(|(id, _)| id), forgotten)?;
    let mut terms = FetchTerms { added, ..terms_of(broker, call, request, member.0) };
    if terms.records_max == 0 {
        terms.wait_max = Duration::ZERO;
    }
    if call.version == 1 && terms.settings.assigns_all_partitions && !session.has_whole_topics(&broker.image()) {
        terms.wait_max = terms.wait_max.min(VISIT_MAX);
    }
    Ok((session, terms))
}

/// The terms of a request that adds no partition to a session.
pub(super) fn terms_of(broker: &Broker, call: &Call<'_>, request: &ShareFetchRequest, group_id: &str) -> FetchTerms {
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).min(broker.settings().network.fetch_max_bytes);
    FetchTerms {
        settings: queues::settings_of(&broker.queues, group_id),
        records_max: if bytes_max == 0 { 0 } else { u64::try_from(request.max_records).unwrap_or(0) },
        rounds_up: request.share_acquire_mode != RECORD_LIMIT,
        bytes_max: bytes_max.min(call.fetch_bytes_max(&broker.quotas)).max(1),
        wait_max: wire::millis(request.max_wait_ms),
        added: BTreeSet::new(),
        is_outsider: call.connection.session.get::<Forwarded>().is_some(),
    }
}

pub(super) fn partitions_of(request: &ShareFetchRequest) -> impl Iterator<Item = (PartitionId, &FetchPartition)> {
    request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (partition_id(topic.topic_id, partition.partition_index), partition))
    })
}

fn entry(partitions: &mut BTreeMap<PartitionId, PartitionData>, id: PartitionId) -> &mut PartitionData {
    let empty = || PartitionData::default().with_partition_index(id.1.0).with_records(Some(Bytes::new()));
    partitions.entry(id).or_insert_with(empty)
}

fn rejection(Failure { code, message, .. }: Failure) -> ShareFetchResponse {
    ShareFetchResponse::default().with_error_code(code.code()).with_error_message(message.map(wire::text))
}
