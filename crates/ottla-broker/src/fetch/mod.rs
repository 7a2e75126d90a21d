//! [`PendingFetch`]: one Fetch in progress, from its first read of the partitions until it has enough bytes or its time
//! is up.
//!
//! It holds the last result of each partition. While it waits, it reads again only the partitions whose high watermark
//! has moved. It knows no messages: the handler makes it from a request, and makes the response from its results.
//!
//! A request of a fetch session reads only the partitions in which something has happened: `sessions.rs` has the
//! sessions of all clients, `session.rs` the partitions of one, and `session_fetch.rs` one of its requests. Followers
//! have sessions of their own (`follower_session.rs`).

mod cold_read;
mod download;
mod ended_waits;
mod follower_session;
mod record_loader;
mod session;
mod session_fetch;
mod sessions;
mod wait;

use std::sync::Arc;

use ottla_base::{BrokerId, LeaderEpoch, Offset, PartitionIndex, Wait, Workers};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::fetch_request::FetchPartition;
use ottla_protocol::{ErrorCode, FetchWindow};
use ottla_replica::{Isolation, Partition, ReadRequest, ReadResult};
use ottla_security::acl::{Resource, Rights};
use ottla_storage::Access;

use crate::error::Failure;
use crate::{Authorization, BrokerConfig, BrokerParts, Partitions, wire};

pub use download::wait_for_download;
pub use follower_session::{FollowerQuery, FollowerSession};
pub(crate) use record_loader::RecordLoader;
pub use session::RequestedTopic;
pub use session_fetch::{News, SessionFetch};
pub(crate) use sessions::FetchSessions;

/// The state that all Fetch requests of a broker share.
pub struct FetchState {
    /// The fetch sessions of all clients.
    pub sessions: FetchSessions,
    /// Brings records into memory before they are sent.
    pub record_loader: Arc<RecordLoader>,
    partitions: Partitions,
    authorization: Arc<Authorization>,
    workers: Arc<dyn Workers>,
    config: BrokerConfig,
}

impl FetchState {
    pub(crate) fn new(parts: &BrokerParts) -> FetchState {
        let slots = parts.config.at_startup().network.max_incremental_fetch_session_cache_slots;
        FetchState {
            sessions: FetchSessions::new(slots, parts.coordinators.entropy().clone()),
            record_loader: Arc::new(RecordLoader::new(parts.workers.clone())),
            partitions: parts.partitions.clone(),
            authorization: parts.authorization.clone(),
            workers: parts.workers.clone(),
            config: parts.config.clone(),
        }
    }
}

/// The terms that a request sets for one partition.
#[derive(Clone, Copy, Debug)]
pub struct PartitionTerms {
    from: Offset,
    bytes_max: usize,
    leader_epoch: Option<LeaderEpoch>,
    last_fetched_epoch: Option<LeaderEpoch>,
}

impl PartitionTerms {
    /// The terms in a message.
    #[inline]
    pub fn of(partition: &FetchPartition) -> PartitionTerms {
        PartitionTerms {
            from: Offset(partition.fetch_offset),
            bytes_max: usize::try_from(partition.partition_max_bytes).unwrap_or(0),
            leader_epoch: wire::named_epoch(partition.current_leader_epoch),
            last_fetched_epoch: wire::named_epoch(partition.last_fetched_epoch),
        }
    }
}

/// The read that a request asks for from one partition.
#[derive(Clone, Debug)]
pub struct PartitionQuery {
    /// The replica on this broker.
    pub partition: Arc<Partition>,
    pub(crate) terms: PartitionTerms,
}

impl PartitionQuery {
    /// The read by these terms of partition `index` of `topic`. Errors: TOPIC_AUTHORIZATION_FAILED, and those of
    /// [`Partitions::get`] and [`Partitions::get_by_id`].
    pub fn find(
        partitions: &Partitions,
        rights: &Rights,
        (name, topic_id): &RequestedTopic,
        index: i32,
        terms: PartitionTerms,
    ) -> Result<PartitionQuery, Failure> {
        let index = PartitionIndex(index);
        let partition = match wire::named_topic_id(*topic_id) {
            Some(topic_id) => {
                if !rights.is_unlimited() {
                    let image = partitions.cluster().image();
                    may_read(rights, image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?.name.as_str())?;
                }
                partitions.get_by_id(topic_id, index)?
            }
            None => {
                may_read(rights, name)?;
                partitions.get(name, index)?
            }
        };
        Ok(PartitionQuery { partition, terms })
    }
}

fn may_read(rights: &Rights, topic: &str) -> Result<(), Failure> {
    Ok(rights.check(AclOperation::Read, Resource::topic(topic))?)
}

/// The most bytes that `queries` together can return.
#[inline]
pub fn bytes_possible(queries: &[Result<PartitionQuery, Failure>]) -> usize {
    queries.iter().flatten().map(|query| query.terms.bytes_max).fold(0, usize::saturating_add)
}

/// The cause for which a partition is not read.
#[derive(Clone, Debug)]
pub enum Unread {
    /// The partition cannot be read.
    Failed(Failure),
    /// The client is to read from a replica in its rack.
    Nearer(NearerReplica),
}

/// The replica that a client is to read from, and the leader's offsets.
#[derive(Clone, Copy, Debug)]
pub struct NearerReplica {
    /// The broker that has the replica.
    pub broker_id: BrokerId,
    /// The leader's log start offset.
    pub log_start_offset: Offset,
    /// The leader's last stable offset.
    pub last_stable_offset: Offset,
    /// The leader's high watermark.
    pub high_watermark: Offset,
}

/// The last result of one partition.
enum PartitionResult {
    /// The partition was read.
    Read(ReadResult),
    /// The partition was not read, and will not be.
    Unread(Unread),
    /// The data is not in memory, and has not been read yet.
    Cold,
    /// The data is only in the bucket, and has not arrived yet.
    Downloading,
}

/// The progress of one partition of the request.
struct PartitionProgress {
    /// The read that is asked for; `None` if this node has no such partition.
    query: Option<PartitionQuery>,
    result: PartitionResult,
    /// The wait for the partition's next records. It was created before the last read, so that it does not miss an
    /// interruption since then.
    wait: Option<Wait>,
}

/// The terms that the request sets for all its partitions together.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// The client's `isolation.level`.
    pub isolation: Isolation,
    /// The response waits for this many bytes of records, until its time is up. If the partitions together cannot
    /// return so many, that would always last until then.
    pub bytes_min: usize,
    /// The response has at most this many bytes of records, unless its first batch alone is larger.
    pub bytes_max: usize,
    /// True if the client may read from any replica, and false if only from leaders (KIP-392).
    pub reads_from_followers: bool,
    /// The part of each partition's records that is sent, if not all.
    pub window: Option<FetchWindow>,
    /// The version of the request.
    pub version: i16,
}

impl Terms {
    fn read(&self, partition: &Partition, request: &ReadRequest) -> Result<ReadResult, ottla_replica::Error> {
        let mut read =
            if self.reads_from_followers { partition.read_from_replica(request) } else { partition.read(request) }?;
        if read.is_lone_reset {
            read.pad_lone_reset(request.from, self.version);
        }
        Ok(read)
    }
}

/// One Fetch in progress.
pub struct PendingFetch {
    state: Arc<FetchState>,
    rights: Rights,
    terms: Terms,
    /// The client's rack, if it is to read from a replica there.
    rack: Option<String>,
    /// In the request's order.
    partitions: Vec<PartitionProgress>,
    /// The bytes of records in the results of all partitions.
    bytes: usize,
}

impl PendingFetch {
    /// Reads every partition once, in order, as far as its data is in memory.
    pub fn begin(
        state: &Arc<FetchState>,
        rights: Rights,
        terms: Terms,
        rack: Option<String>,
        queries: Vec<Result<PartitionQuery, Failure>>,
    ) -> PendingFetch {
        let partitions = Vec::with_capacity(queries.len());
        let mut fetch = PendingFetch { state: state.clone(), rights, terms, rack, partitions, bytes: 0 };
        fetch.add(queries);
        fetch.read_if_in_memory(|_| true);
        fetch
    }

    /// Adds partitions, which are to be read next.
    fn add(&mut self, queries: Vec<Result<PartitionQuery, Failure>>) {
        let unread = |cause| PartitionProgress { query: None, result: PartitionResult::Unread(cause), wait: None };
        let progress = |query: Result<PartitionQuery, Failure>| match query {
            Ok(query) => match self.nearer_replica(&query) {
                Some(replica) => unread(Unread::Nearer(replica)),
                None => PartitionProgress { query: Some(query), result: PartitionResult::Cold, wait: None },
            },
            Err(failure) => unread(Unread::Failed(failure)),
        };
        let added: Vec<_> = queries.into_iter().map(progress).collect();
        self.partitions.extend(added);
    }

    /// The replica in the client's rack, if the client is to read from that and not from this node. A client with
    /// another leader epoch, or with an offset out of range, gets its error from the leader.
    fn nearer_replica(&self, PartitionQuery { partition, terms }: &PartitionQuery) -> Option<NearerReplica> {
        let rack = self.rack.as_ref()?;
        let image = self.state.partitions.cluster().image();
        let is_near = |id| image.brokers.get(id).is_some_and(|it| !it.fenced && it.rack.as_ref() == Some(rack));
        partition.check_leader_epoch(terms.leader_epoch).ok()?;
        Some(NearerReplica {
            broker_id: partition.preferred_read_replica(terms.from, is_near)?,
            log_start_offset: partition.log_start_offset(),
            last_stable_offset: partition.last_stable_offset(),
            high_watermark: partition.high_watermark(),
        })
    }

    /// Returns true if the response need not wait: there are enough bytes, or a partition has an error or a diverging
    /// epoch to report, or more records than the response may take. Whole batches seldom add up to a limit, so with a
    /// backlog the bytes may never be enough.
    pub fn is_done(&self) -> bool {
        // An empty response would only bring the same request again.
        let is_due = |result: &PartitionResult| result.is_urgent() || (self.bytes > 0 && result.leaves_records());
        self.bytes >= self.terms.bytes_min || self.partitions.iter().any(|partition| is_due(&partition.result))
    }

    /// Returns true if the data of some partition has to come from the disk or the bucket.
    #[inline]
    pub fn has_cold_partitions(&self) -> bool {
        self.partitions
            .iter()
            .any(|partition| matches!(partition.result, PartitionResult::Cold | PartitionResult::Downloading))
    }

    /// Reads the partitions again whose indexes fulfil `is_due`.
    pub async fn read_again(&mut self, is_due: impl Fn(usize) -> bool) {
        self.read_if_in_memory(is_due);
        self.read_cold_partitions().await;
    }

    /// The last read of the partition at `index`; `None` if the partition cannot be read.
    #[inline]
    pub fn last_read(&self, index: usize) -> Option<&ReadResult> {
        match &self.partitions[index].result {
            PartitionResult::Read(read) => Some(read),
            PartitionResult::Unread(_) | PartitionResult::Cold | PartitionResult::Downloading => None,
        }
    }

    /// Reads the partitions whose indexes fulfil `is_due`. Where that needs the disk, the result is
    /// [`PartitionResult::Cold`].
    fn read_if_in_memory(&mut self, is_due: impl Fn(usize) -> bool) {
        let mut bytes_before = 0;
        for index in 0..self.partitions.len() {
            let progress = &self.partitions[index];
            if let Some(query) = progress.query.as_ref().filter(|_| is_due(index)) {
                let wait = query.partition.wait_for_high_watermark(query.terms.from);
                let request = self.read_request(query, progress.result.bytes(), bytes_before, false);
                let result = PartitionResult::of(self.terms.read(&query.partition, &request));
                self.set_result(index, result);
                self.partitions[index].wait = Some(wait);
            }
            bytes_before += self.partitions[index].result.bytes();
        }
    }

    /// The read of a partition whose result has `bytes` so far. The response has `bytes_before` bytes of records before
    /// it.
    fn read_request(&self, query: &PartitionQuery, bytes: usize, bytes_before: usize, may_block: bool) -> ReadRequest {
        let bytes_of_others = self.bytes - bytes;
        ReadRequest {
            from: query.terms.from,
            bytes_max: query.terms.bytes_max.min(self.terms.bytes_max.saturating_sub(bytes_of_others)),
            at_least_one_batch: bytes_of_others == 0,
            isolation: self.terms.isolation,
            leader_epoch: query.terms.leader_epoch,
            last_fetched_epoch: query.terms.last_fetched_epoch,
            access: Access::Map {
                loaded_bytes: self.state.record_loader.bytes_ahead().saturating_sub(bytes_before),
                may_block,
            },
        }
    }

    fn set_result(&mut self, index: usize, result: PartitionResult) {
        let partition = &mut self.partitions[index];
        self.bytes = self.bytes - partition.result.bytes() + result.bytes();
        partition.result = result;
    }

    /// The results of the partitions, in the request's order. Cold partitions must have been read.
    pub fn finish(self) -> impl Iterator<Item = Result<ReadResult, Unread>> {
        // The client chooses how long a request waits, and must not get what was written after it has lost its right.
        let renewed = self.state.authorization.renew(&self.rights);
        self.partitions.into_iter().map(move |partition| match partition.result {
            PartitionResult::Read(mut read) => {
                if let (Some(rights), Some(query)) = (&renewed, &partition.query) {
                    may_read(rights, query.partition.topic_partition().topic.as_str()).map_err(Unread::Failed)?;
                }
                if let Some(window) = self.terms.window {
                    read.records = window.slice(&read.records);
                }
                partition.query.iter().for_each(|query| query.partition.count_read(&read));
                Ok(read)
            }
            PartitionResult::Unread(cause) => Err(cause),
            PartitionResult::Cold | PartitionResult::Downloading => {
                unreachable!("cold partitions are read before the response")
            }
        })
    }
}

impl PartitionResult {
    fn of(read: Result<ReadResult, ottla_replica::Error>) -> PartitionResult {
        match read {
            Ok(read) => PartitionResult::Read(read),
            Err(error) if error.is_not_in_memory() => PartitionResult::Cold,
            Err(ottla_replica::Error::Downloading) => PartitionResult::Downloading,
            Err(error) => PartitionResult::Unread(Unread::Failed(error.into())),
        }
    }

    fn bytes(&self) -> usize {
        match self {
            PartitionResult::Read(read) => read.records.len(),
            PartitionResult::Unread(_) | PartitionResult::Cold | PartitionResult::Downloading => 0,
        }
    }

    /// The wait for the partition's next records, if there are none now. `wait` was created before the read.
    fn wait_at_end(&self, wait: Wait) -> Option<Wait> {
        match self {
            PartitionResult::Read(read) if read.reaches_end && read.records.is_empty() && read.diverging.is_none() => {
                Some(wait.until(read.high_watermark + 1))
            }
            PartitionResult::Read(_)
            | PartitionResult::Unread(_)
            | PartitionResult::Cold
            | PartitionResult::Downloading => None,
        }
    }

    /// Returns true if the client may see more records than this result has.
    fn leaves_records(&self) -> bool {
        matches!(self, PartitionResult::Read(read) if !read.reaches_end)
    }

    /// Returns true if the client is to get this result at once.
    fn is_urgent(&self) -> bool {
        match self {
            PartitionResult::Read(read) => read.diverging.is_some(),
            PartitionResult::Unread(_) => true,
            PartitionResult::Cold | PartitionResult::Downloading => false,
        }
    }
}
