//! Fetch (key 1): reads records from partitions, and waits if there are fewer than the client wants.
//!
//! Versions 4 to 18. 5 adds the log start offset, 7 fetch sessions (KIP-227), 9 the client's leader epoch, for fencing (KIP-320), 11 the
//! rack (KIP-392), 12 the diverging epoch (KIP-595) and flexible fields; from 13 on topics are named by id (KIP-516), and 15 moves the
//! replica id to another field (KIP-903). 16 names the leader to a client that has asked another broker (KIP-951). 17 and 18 add
//! fields that only Kafka's controllers send.
//!
//! With a session (see `fetch/sessions.rs`), requests name only the partitions in which the client has changed something, and responses
//! only those with news. A partition that is not in the response is as the client knows it.
//!
//! Records are sent as they are on disk, those with zstd to versions below 10 too. Kafka 4 does the same, and kafka-python 2.0.2 reads them
//! with version 4.
//!
//! A request that names a replica is a follower's: see `replica_fetch.rs`.
//!
//! Reads end at the high watermark, or at the last stable offset. Programs take a response that reaches there for the end of the partition.
//! If records that were acknowledged before the request are missing only because the disk has not synced them, the response waits for the
//! sync and has them too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::Offset;
use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_broker::fetch::{
    News, PartitionQuery, PartitionTerms, PendingFetch, RequestedTopic, SessionFetch, Terms, Unread, bytes_possible,
};
use ottla_broker::wire;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use ottla_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ProducerId};
use ottla_protocol::{ErrorCode, FetchWindow};
use ottla_replica::{Isolation, Partition, ReadResult};
use ottla_security::acl::Rights;

use super::replica_fetch;
use crate::api::access::Access;
use crate::api::common::current_leaders::{CurrentLeaders, is_due};
use crate::api::common::sync_wait::{SyncWait, synced};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for FetchRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut FetchResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code).chain([&mut response.error_code])
    }

    fn is_from_broker(broker: &Broker, request: &FetchRequest) -> bool {
        replica_fetch::is_proven(broker, &request.replica_state)
    }

    fn name_leaders(response: &mut FetchResponse, version: i16, mut leaders: CurrentLeaders) {
        if version < 16 {
            return;
        }
        for topic in &mut response.responses {
            for partition in topic.partitions.iter_mut().filter(|partition| is_due(partition.error_code)) {
                if let Some((id, epoch)) = leaders.find(&topic.topic, topic.topic_id, partition.partition_index) {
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

/// The first version that has the client's rack, and whose clients read from followers too (KIP-392).
const RACKS_FROM: i16 = 11;

/// The value of `replica.selector.class` by which consumers read from the replica in their rack.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The topics of a request, each with the numbers of its partitions, in the order of the response.
type RequestedPartitions = Vec<(RequestedTopic, Vec<i32>)>;

/// The partitions that a Fetch is about.
enum Scope {
    /// Those of the request.
    Request(RequestedPartitions),
    /// Those of a session.
    Session(SessionFetch),
}

type PartitionResult = Result<ReadResult, Unread>;

/// A partition with records that were acknowledged before the request, and that consumers cannot read before the next sync.
struct UnsyncedEnd {
    /// The partition's place in the request.
    index: usize,
    partition: Arc<Partition>,
    /// The end of these records.
    end: Offset,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: FetchRequest) -> Outcome<FetchResponse> {
    if request.replica_id.max(request.replica_state.replica_id).0 >= 0 {
        return replica_fetch::handle(broker, &call, request);
    }
    // Most requests without a session look neither at the clock nor at the sessions.
    let concerns_session = (request.session_id, request.session_epoch) != (0, -1);
    let session = match concerns_session {
        true => broker.fetch.sessions.open(
            call.version,
            &request,
            call.connection.session.principal(),
            &call.rights,
            broker.clock().now(),
        ),
        false => Ok(None),
    };
    let session = match session {
        Ok(session) => session,
        Err(error) => return Outcome::Done(FetchResponse::default().with_error_code(error.code())),
    };
    let (wait_max, window) = (wire::millis(request.max_wait_ms), FetchWindow::of(&request));
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).min(broker.settings().network.fetch_max_bytes);
    let bytes_max = bytes_max.min(call.fetch_bytes_max(&broker.quotas));
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max);
    let isolation = if request.isolation_level == 0 { Isolation::ReadUncommitted } else { Isolation::ReadCommitted };
    let (mut scope, queries, bytes_possible) = match session {
        Some(session) => {
            let (queries, bytes_possible) = (session.queries(&broker.partitions, &call.rights), session.bytes_max());
            (Scope::Session(session), queries, bytes_possible)
        }
        None => {
            let (topics, queries) = requested_partitions(broker, &call.rights, request.topics);
            let bytes_possible = bytes_possible(&queries);
            (Scope::Request(topics), queries, bytes_possible)
        }
    };
    let reads_from_followers = call.version >= RACKS_FROM;
    let bytes_min = bytes_min.min(bytes_possible);
    let terms = Terms { isolation, bytes_min, bytes_max, reads_from_followers, window, version: call.version };
    let selector = &broker.settings().replication.replica_selector_class;
    let rack = Some(request.rack_id).filter(|rack| !rack.is_empty() && selector.as_deref() == Some(RACK_AWARE));
    let unsynced = unsynced_ends(&queries);
    let mut fetch = PendingFetch::begin(&broker.fetch, call.rights, terms, rack.map(|rack| rack.to_string()), queries);
    let is_done = !fetch.has_cold_partitions() && (fetch.is_done() || wait_max.is_zero());
    if is_done && unsynced.is_empty() {
        return Outcome::Done(scope.response(fetch, isolation));
    }
    scope.copy_names();
    if fetch.has_cold_partitions() {
        // The client reads old records and has more of them to request, so as in Kafka the response does not wait for new ones. Its next
        // request waits for this one, so that no client fills the workers' queue.
        return Outcome::LaterAlone(Box::pin(async move {
            fetch.read_cold_partitions().await;
            read_synced_ends(&mut fetch, unsynced, true).await;
            scope.response(fetch, isolation)
        }));
    }
    Outcome::later(async move {
        if !is_done {
            scope.wait(&mut fetch, wait_max).await;
        }
        read_synced_ends(&mut fetch, unsynced, is_done).await;
        scope.response(fetch, isolation)
    })
}

/// The partitions that a request without a session names, each with its read.
fn requested_partitions(
    broker: &Broker,
    rights: &Rights,
    topics: Vec<FetchTopic>,
) -> (RequestedPartitions, Vec<Result<PartitionQuery, Failure>>) {
    let mut scope = Vec::with_capacity(topics.len());
    let mut queries = Vec::new();
    for FetchTopic { topic, topic_id, partitions, .. } in distinct_partitions(topics) {
        let topic = (topic, topic_id);
        let query = |one: &FetchPartition| {
            PartitionQuery::find(&broker.partitions, rights, &topic, one.partition, PartitionTerms::of(one))
        };
        queries.extend(partitions.iter().map(query));
        scope.push((topic, partitions.iter().map(|partition| partition.partition).collect()));
    }
    (scope, queries)
}

impl Scope {
    /// Copies the topics' names. Slices of the frame would keep the connection's receive buffer from being reused while the response waits.
    fn copy_names(&mut self) {
        match self {
            Scope::Request(topics) => {
                topics.iter_mut().for_each(|((name, _), _)| *name = wire::topic_name(name.as_str()))
            }
            Scope::Session(_) => {}
        }
    }

    /// Waits until `fetch` is done, up to `wait_max`.
    async fn wait(&mut self, fetch: &mut PendingFetch, wait_max: Duration) {
        match self {
            Scope::Request(_) => fetch.wait(wait_max).await,
            Scope::Session(session) => session.wait(fetch, wait_max).await,
        }
    }

    fn response(self, fetch: PendingFetch, isolation: Isolation) -> FetchResponse {
        match self {
            Scope::Request(topics) => response(topics, fetch.finish(), isolation),
            Scope::Session(session) => {
                let response = FetchResponse::default().with_session_id(session.session_id());
                match session.finish(fetch) {
                    Ok(news) => response.with_responses(by_topic(news, isolation)),
                    Err(error) => response.with_error_code(error.code()),
                }
            }
        }
    }
}

/// The partitions by topic, in their order. As in Kafka, a topic occurs again if there are others in between.
fn by_topic(news: Vec<News>, isolation: Isolation) -> Vec<FetchableTopicResponse> {
    let mut topics: Vec<FetchableTopicResponse> = Vec::new();
    for ((name, topic_id), index, result) in news {
        let data = partition_data(index, result, isolation);
        match topics.last_mut().filter(|last| last.topic_id == topic_id && last.topic == name) {
            Some(last) => last.partitions.push(data),
            None => {
                let topic = FetchableTopicResponse::default().with_topic(name).with_topic_id(topic_id);
                topics.push(topic.with_partitions(vec![data]));
            }
        }
    }
    topics
}

/// The partitions of `queries` with acknowledged records that only the disk keeps from consumers, in the request's order.
fn unsynced_ends(queries: &[Result<PartitionQuery, Failure>]) -> Vec<UnsyncedEnd> {
    let unsynced = |(index, query): (usize, &Result<PartitionQuery, Failure>)| {
        let partition = &query.as_ref().ok()?.partition;
        let end = partition.end_acknowledged_by_leader();
        partition.awaits_sync(end).then(|| UnsyncedEnd { index, partition: partition.clone(), end })
    };
    queries.iter().enumerate().filter_map(unsynced).collect()
}

/// Waits where the client would take a result of `fetch` for the end of the partition, until the disk has synced the acknowledged records.
/// Then it reads them too, so that the client has everything and its next request is an ordinary long poll.
///
/// A client that has waited for new records (`is_immediate` is false) follows the partitions and does not stop at the first ones. With a
/// steady producer, some record is always unsynced. So new records are not held back, and where there are none yet, any will do: those of
/// the sync that has ended the wait, if it covers several partitions.
async fn read_synced_ends(fetch: &mut PendingFetch, mut unsynced: Vec<UnsyncedEnd>, is_immediate: bool) {
    unsynced.retain_mut(|UnsyncedEnd { index, end, .. }| {
        let Some(read) = fetch.last_read(*index) else { return false };
        if !is_immediate {
            *end = (*end).min(read.high_watermark + 1);
        }
        read.reaches_end && (is_immediate || read.records.is_empty()) && read.high_watermark < *end
    });
    if unsynced.is_empty() {
        return;
    }
    let waits = unsynced.iter().filter_map(|unsynced| SyncWait::new(&unsynced.partition, unsynced.end));
    synced(waits.collect()).await;
    fetch.read_again(|index| unsynced.binary_search_by_key(&index, |unsynced| unsynced.index).is_ok()).await;
}

/// The topics without repeated partitions. As in Kafka, the response has each partition once.
fn distinct_partitions(mut topics: Vec<FetchTopic>) -> Vec<FetchTopic> {
    if let [topic] = &*topics
        && topic.partitions.len() <= 1
    {
        return topics;
    }
    let mut seen: BTreeMap<RequestedTopic, BTreeSet<i32>> = BTreeMap::new();
    for topic in &mut topics {
        let seen = seen.entry((topic.topic.clone(), topic.topic_id)).or_default();
        topic.partitions.retain(|partition| seen.insert(partition.partition));
    }
    topics
}

fn response(
    topics: RequestedPartitions,
    mut results: impl Iterator<Item = PartitionResult>,
    isolation: Isolation,
) -> FetchResponse {
    let topics = topics.into_iter().map(|((topic, topic_id), partitions)| {
        let data =
            partitions.into_iter().zip(&mut results).map(|(index, result)| partition_data(index, result, isolation));
        FetchableTopicResponse::default().with_topic(topic).with_topic_id(topic_id).with_partitions(data.collect())
    });
    FetchResponse::default().with_responses(topics.collect())
}

fn partition_data(index: i32, result: PartitionResult, isolation: Isolation) -> PartitionData {
    // As in Kafka, the list is null unless it was asked for, and empty for a partition that does not exist or is refused.
    let lists_aborted = match &result {
        Ok(_) => isolation == Isolation::ReadCommitted,
        Err(Unread::Failed(Failure {
            code: ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId | ErrorCode::TopicAuthorizationFailed,
            ..
        })) => true,
        Err(_) => false,
    };
    let data = match result {
        Ok(read) => read_data(PartitionData::default().with_partition_index(index), read),
        Err(Unread::Failed(failure)) => unread_data(index, failure.code),
        Err(Unread::Nearer(replica)) => unread_data(index, ErrorCode::None)
            .with_preferred_read_replica(BrokerId(replica.broker_id.0))
            .with_high_watermark(replica.high_watermark.0)
            .with_last_stable_offset(replica.last_stable_offset.0)
            .with_log_start_offset(replica.log_start_offset.0),
    };
    if lists_aborted { data } else { data.with_aborted_transactions(None) }
}

/// The data of a partition that was not read.
pub(crate) fn unread_data(index: i32, code: ErrorCode) -> PartitionData {
    PartitionData::default()
        .with_partition_index(index)
        .with_error_code(code.code())
        .with_high_watermark(-1)
        .with_last_stable_offset(-1)
        .with_log_start_offset(-1)
        .with_records(Some(bytes::Bytes::new()))
}

fn read_data(data: PartitionData, read: ReadResult) -> PartitionData {
    let aborted = |txn: ottla_storage::AbortedTxn| {
        AbortedTransaction::default()
            .with_producer_id(ProducerId(txn.producer_id.0))
            .with_first_offset(txn.first_offset.0)
    };
    let data = data
        .with_high_watermark(read.high_watermark.0)
        .with_last_stable_offset(read.last_stable_offset.0)
        .with_log_start_offset(read.log_start_offset.0)
        .with_aborted_transactions(Some(read.aborted.into_iter().map(aborted).collect()))
        .with_records(Some(read.records));
    match read.diverging {
        Some((epoch, end)) => {
            data.with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch.0).with_end_offset(end.0))
        }
        None => data,
    }
}
