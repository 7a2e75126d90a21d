//! The Fetch of a follower, another broker that copies partitions of which this node is the leader.
//!
//! It reads up to the log end, and tells the leader how far the follower's log reaches, which moves the high watermark. So it is served
//! only if the sender has a replica of the partition and names the current epoch of its registration (KIP-903, CVE-2018-1288). Versions
//! below 15 cannot name the epoch, and are refused. So is everybody who does not know the cluster's secret, with which a follower proves to
//! be one, or who lacks the right CLUSTER_ACTION.
//!
//! Where there is nothing new, the response waits for new records. The connection's next Fetch ends the wait: the follower sends it when
//! another partition is ready, and expects both responses at once.
//!
//! A response has the partitions that its request names, and those of the connection's [`FollowerSession`] in which something has happened.
//! Partitions that the throttle holds back are left out, and a later response of the session has them.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Lane, LeaderEpoch, Offset, PartitionIndex, TopicId, wakeups};
use ottla_broker::error::Failure;
use ottla_broker::fetch::{FollowerQuery, FollowerSession};
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_net::{ConnectionInfo, offload, timer};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_protocol::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData};
use ottla_protocol::messages::{FetchRequest, FetchResponse, Uuid};
use ottla_protocol::{ErrorCode, FollowerLog, is_proven_follower};
use ottla_replica::{Allowance, BatchDigest, Error, FetchPosition, FollowerFetch, Partition, ReplicaRead};
use ottla_security::acl::Resource;
use parking_lot::Mutex;

use super::fetch::unread_data;
use crate::api::handler::{Call, Outcome};

/// The id of every follower's session. The connection tells them apart.
const SESSION_ID: i32 = 1;

/// The Fetch of a follower.
struct ReplicaFetch {
    broker: Arc<Broker>,
    session: Arc<Mutex<FollowerSession>>,
    /// The id in the response: 0 if the follower wants no session.
    session_id: i32,
    /// The response has at most this many bytes of records, apart from its first batch and that of a throttled partition.
    bytes_max: usize,
    /// The time for which a response without news may wait.
    wait_max: Duration,
    /// The partitions with records, a divergence or an error, each with its topic. The follower is to get them at once.
    news: Vec<(Uuid, PartitionData)>,
    /// The other partitions that were read, each with the leader epoch of the read.
    quiet: BTreeMap<(TopicId, i32), (Arc<Partition>, LeaderEpoch)>,
}

pub(crate) fn handle(broker: &Arc<Broker>, call: &Call<'_>, request: FetchRequest) -> Outcome<FetchResponse> {
    if call.rights.check(AclOperation::ClusterAction, Resource::CLUSTER).is_err() {
        return Outcome::Done(refusal(request.topics, ErrorCode::TopicAuthorizationFailed));
    }
    if !is_proven(broker, &request.replica_state) {
        return Outcome::Done(refusal(request.topics, ErrorCode::ClusterAuthorizationFailed));
    }
    call.connection.session.mark_as_broker();
    broker.partitions.replicas().on_follower_fetch(broker.clock().now());
    let mut fetch = ReplicaFetch::new(broker, call.connection, &request);
    let number = match fetch.session.lock().begin_request(request.session_epoch) {
        Ok(number) => number,
        Err(error) => return Outcome::Done(FetchResponse::default().with_error_code(error.code())),
    };
    let queries = fetch.queries(&request);
    let queries = fetch.throttle(queries);
    if !queries.iter().all(|query| query.partition.log().is_fresh(query.fetch.position.offset)) {
        // The next request waits for this one, so that the responses in memory are few.
        return Outcome::LaterAlone(Box::pin(fetch.respond_on_worker(queries)));
    }
    wakeups::batch(|| fetch.read(queries));
    let wait_max = fetch.wait_max;
    if wait_max.is_zero() || !fetch.news.is_empty() {
        return Outcome::Done(fetch.response());
    }
    Outcome::later(async move {
        let ended = poll_fn(|context| fetch.session.lock().poll_ended(number, context));
        // What was appended a moment ago is in memory, and producers wait for it to be copied.
        let ended = timer::rare_timeout(wait_max, ended).await.unwrap_or_default();
        let ended = fetch.throttle(ended);
        fetch.read(ended);
        fetch.response()
    })
}

/// The response to a sender that is no broker of this cluster.
fn refusal(topics: Vec<FetchTopic>, code: ErrorCode) -> FetchResponse {
    let refused = |partition: &FetchPartition| unread_data(partition.partition, code);
    let topics = topics.into_iter().map(|FetchTopic { topic, topic_id, partitions, .. }| {
        let topic = FetchableTopicResponse::default().with_topic(topic).with_topic_id(topic_id);
        topic.with_partitions(partitions.iter().map(refused).collect())
    });
    FetchResponse::default().with_responses(topics.collect())
}

impl ReplicaFetch {
    fn new(broker: &Arc<Broker>, connection: &ConnectionInfo, request: &FetchRequest) -> ReplicaFetch {
        let session = connection.session.get().cloned().unwrap_or_else(|| {
            let session = Arc::<Mutex<FollowerSession>>::default();
            connection.session.begin(session.clone());
            session
        });
        ReplicaFetch {
            broker: broker.clone(),
            session,
            session_id: if request.session_epoch < 0 { 0 } else { SESSION_ID },
            bytes_max: usize::try_from(request.max_bytes).unwrap_or(0).min(broker.settings().network.fetch_max_bytes),
            wait_max: wire::millis(request.max_wait_ms),
            news: Vec::new(),
            quiet: BTreeMap::new(),
        }
    }

    /// The reads to begin with, in the order in which they share the bytes: those of the session, which have waited longer, and then those
    /// of `request`. Notes the errors of partitions that cannot be read.
    fn queries(&mut self, request: &FetchRequest) -> Vec<FollowerQuery> {
        let mut session = self.session.lock();
        let mut named = Vec::with_capacity(request.topics.first().map_or(0, |topic| topic.partitions.len()));
        for topic in &request.topics {
            for partition in &topic.partitions {
                if let Some(topic_id) = wire::named_topic_id(topic.topic_id) {
                    session.remove(topic_id, PartitionIndex(partition.partition));
                }
                match find_query(&self.broker, &request.replica_state, topic.topic_id, partition) {
                    Ok(query) => named.push(query),
                    Err(failure) => self.news.push((topic.topic_id, unread_data(partition.partition, failure.code))),
                }
            }
        }
        session.take_due().into_iter().chain(named).collect()
    }

    /// Leaves the reads that the leader's throttle does not allow now to the next request, and returns the others. Of the throttled
    /// partitions, the one that lacks the fewest records is read, so that they get in sync one after the other.
    fn throttle(&mut self, mut queries: Vec<FollowerQuery>) -> Vec<FollowerQuery> {
        let is_throttled = |query: &mut FollowerQuery| query.partition.is_throttled_as_leader(&query.fetch);
        let (ration, pause) =
            match self.broker.partitions.replicas().throttles().leader.allowance(self.broker.clock().now()) {
                Allowance::Unlimited => return queries,
                Allowance::Bytes(bytes) => (Some(bytes), Duration::ZERO),
                Allowance::Pause(pause) => (None, pause),
            };
        let mut held: Vec<_> = queries.extract_if(.., is_throttled).collect();
        let lag = |query: &FollowerQuery| query.partition.log().log_end_offset() - query.fetch.position.offset;
        let Some(next) = (0..held.len()).min_by_key(|at| lag(&held[*at])) else { return queries };
        if ration.is_some() {
            queries.push(FollowerQuery { ration, ..held.swap_remove(next) });
        }
        self.wait_max = self.wait_max.min(pause);
        let mut session = self.session.lock();
        held.into_iter().for_each(|query| session.hold(query));
        queries
    }

    async fn respond_on_worker(mut self, queries: Vec<FollowerQuery>) -> FetchResponse {
        let workers = self.broker.workers().clone();
        let respond = move || {
            self.read(queries);
            self.response()
        };
        offload(&*workers, Lane::Replication, respond).await
    }

    /// Reads partitions, and tells each how far the follower's log reaches. Those without news stand in the session afterwards. Blocks for
    /// the disk, unless the records are fresh.
    fn read(&mut self, queries: Vec<FollowerQuery>) {
        let now = self.broker.clock().now();
        let mut bytes = 0;
        self.news.reserve(queries.len());
        for mut query in queries {
            let ration = query.ration.take();
            let FollowerQuery { partition, fetch, .. } = &query;
            let topic_id = partition.topic_id();
            let index = partition.topic_partition().partition.0;
            let bytes_max = fetch.bytes_max.min(self.bytes_max.saturating_sub(bytes)).min(ration.unwrap_or(usize::MAX));
            // A throttled partition comes last, and its ration is often smaller than a batch.
            let at_least_one_batch = bytes == 0 || (ration.is_some() && bytes_max > 0);
            let fetch = FollowerFetch { bytes_max, at_least_one_batch, ..*fetch };
            match partition.read_or_wait_as_replica(&fetch, now) {
                Ok((_, Some(wait))) => {
                    self.quiet.insert((topic_id, index), (partition.clone(), fetch.position.leader_epoch));
                    self.session.lock().insert(query, wait);
                }
                read => {
                    let mut data = partition_data(index, read.map(|(read, _)| read));
                    if data.error_code == ErrorCode::OffsetOutOfRange.code()
                        && let Some((start, producers)) = partition.evicted_producers()
                    {
                        data.log_start_offset = start.0;
                        data.unknown_tagged_fields.insert(ottla_protocol::tags::EVICTED_PRODUCERS, producers.into());
                    }
                    let read_bytes = data.records.as_ref().map_or(0, |records| records.len());
                    if ration.is_some() {
                        self.broker.partitions.replicas().throttles().leader.charge(read_bytes);
                    }
                    bytes += read_bytes;
                    self.quiet.remove(&(topic_id, index));
                    self.news.push((wire::topic_id(topic_id), data));
                }
            }
        }
    }

    fn response(self) -> FetchResponse {
        let quiet = self.quiet.into_iter().map(|((topic_id, index), (partition, leader_epoch))| {
            let offsets = partition.offsets_for_follower(leader_epoch);
            (wire::topic_id(topic_id), partition_data(index, offsets.map(ReplicaRead::Fetched)))
        });
        let mut topics: Vec<FetchableTopicResponse> = Vec::new();
        // Often one topic has all partitions.
        let mut capacity = self.news.len() + quiet.len();
        for (topic_id, data) in self.news.into_iter().chain(quiet) {
            if topics.last().is_none_or(|last| last.topic_id != topic_id) {
                let partitions = Vec::with_capacity(std::mem::replace(&mut capacity, 1));
                topics.push(FetchableTopicResponse::default().with_topic_id(topic_id).with_partitions(partitions));
            }
            topics.last_mut().expect("just pushed").partitions.push(data);
        }
        FetchResponse::default().with_session_id(self.session_id).with_responses(topics)
    }
}

/// True if the request comes from a broker of this cluster, in the epoch that it names. Versions below 15 cannot tell.
pub(crate) fn is_proven(broker: &Broker, replica: &ReplicaState) -> bool {
    let image = broker.image();
    image.generation.as_ref().is_some_and(|generation| is_proven_follower(&generation.secret.0, replica))
}

/// The read of `partition`, if `replica` may follow it. Errors: those of [`Broker::partition_by_id`] and
/// [`Partition::check_leader_epoch`]; INVALID_REQUEST if the request lacks what a follower must tell; UNKNOWN_LEADER_EPOCH if the
/// sender has no replica, or NOT_LEADER_OR_FOLLOWER if it names no leader epoch either; and NOT_LEADER_OR_FOLLOWER if it names another
/// broker epoch than the registered one. Source of the last two: Kafka `Partition.followerReplicaOrThrow` and
/// `Replica.updateFetchStateOrThrow`.
fn find_query(
    broker: &Broker,
    replica: &ReplicaState,
    topic_id: Uuid,
    partition: &FetchPartition,
) -> Result<FollowerQuery, Failure> {
    let (broker_id, broker_epoch) = (BrokerId(replica.replica_id.0), BrokerEpoch(replica.replica_epoch));
    let topic_id = wire::named_topic_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let index = PartitionIndex(partition.partition);
    let led = broker.partitions.get_by_id(topic_id, index)?;
    let known_epoch = wire::named_epoch(partition.current_leader_epoch);
    let leader_epoch = led.check_leader_epoch(known_epoch)?;
    let image = broker.image();
    let has_replica = image.partition(topic_id, index).is_some_and(|known| known.replicas.contains(&broker_id));
    if !has_replica || broker_id == broker.broker_id() {
        return Err(known_epoch.map_or(ErrorCode::NotLeaderOrFollower, |_| ErrorCode::UnknownLeaderEpoch).into());
    }
    if image.brokers.get(broker_id).is_none_or(|registered| registered.broker_epoch != broker_epoch) {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    let FollowerLog { generation, durable_offset, last_batch } =
        FollowerLog::of(partition).ok_or(ErrorCode::InvalidRequest)?;
    let position = FetchPosition {
        leader_epoch,
        generation,
        offset: Offset(partition.fetch_offset),
        last_epoch: wire::named_epoch(partition.last_fetched_epoch),
        last_batch: last_batch.map(BatchDigest),
        durable_offset,
        durable_log_start: Some(Offset(partition.log_start_offset)).filter(|offset| *offset >= Offset::ZERO),
        waits_for_disk_space: partition.partition_max_bytes == 0,
    };
    let bytes_max = usize::try_from(partition.partition_max_bytes).unwrap_or(0);
    let fetch = FollowerFetch { broker_id, broker_epoch, position, bytes_max, at_least_one_batch: false };
    Ok(FollowerQuery { partition: led, fetch, ration: None })
}

fn partition_data(index: i32, read: Result<ReplicaRead, Error>) -> PartitionData {
    match read {
        Ok(ReplicaRead::Fetched(fetched)) => PartitionData::default()
            .with_partition_index(index)
            .with_high_watermark(fetched.high_watermark.0)
            .with_log_start_offset(fetched.log_start_offset.0)
            .with_records(Some(fetched.records)),
        Ok(ReplicaRead::Diverging(at)) => {
            let at = EpochEndOffset::default().with_epoch(at.epoch.0).with_end_offset(at.end_offset.0);
            unread_data(index, ErrorCode::None).with_diverging_epoch(at)
        }
        // The follower starts again there.
        Err(Error::OffsetOutOfRange { log_start, .. }) => {
            unread_data(index, ErrorCode::OffsetOutOfRange).with_log_start_offset(log_start.0)
        }
        Err(error) => unread_data(index, Failure::from(error).code),
    }
}
