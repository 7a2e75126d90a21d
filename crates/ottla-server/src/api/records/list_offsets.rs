//! ListOffsets (key 2): finds offsets by timestamp, and the first and last offsets of partitions.
//!
//! Versions 1 to 11. 2 adds the isolation level, 4 the leader epoch in request and response (KIP-320), 5 OFFSET_NOT_AVAILABLE, which a new
//! leader returns while it does not know the high watermark (older versions get LEADER_NOT_AVAILABLE); 6 is flexible, 7 adds the largest
//! timestamp (KIP-734), 8 the earliest local offset (KIP-405), 9 the last offset in tiered storage (KIP-1005), 10 a timeout for the
//! bucket, and 11 the first offset that waits for its upload (KIP-1023).
//!
//! All clients get the offsets that consumers see: those below the high watermark, or below the last stable offset. If records behind the
//! high watermark could change a response and wait only for the disk, the response waits too ([`SyncWait`]). Lookups by timestamp read
//! records and run on workers.
//!
//! With a tagged field, the response also has the [`KnownLosses`] of the partitions, and does not wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Lane, LeaderEpoch, Offset, PartitionIndex, Timestamp, Workers};
use ottla_broker::error::Failure;
use ottla_broker::fetch::wait_for_download;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::losses::KnownLosses;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use ottla_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, TopicName};
use ottla_replica::{FoundOffset, Isolation, OffsetLookup, Partition};
use ottla_security::acl::Resource;

use super::known_losses;
use crate::api::access::Access;
use crate::api::common::sync_wait::{SyncWait, synced};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

impl Handler for ListOffsetsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ListOffsetsResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code)
    }
}

/// The lookup that is requested for one partition.
struct PartitionQuery {
    partition: Arc<Partition>,
    lookup: OffsetLookup,
    isolation: Isolation,
    leader_epoch: Option<LeaderEpoch>,
    /// The log end offset at the time of the request. The response counts the records below it, unless they wait for more than the disk.
    end: Offset,
}

struct TopicQuery {
    name: TopicName,
    partitions: Vec<(i32, Result<PartitionQuery, Failure>)>,
}

/// The lookups of one request.
struct Query {
    version: i16,
    topics: Vec<TopicQuery>,
}

/// The progress of a [`Query`].
#[derive(Default)]
struct Found {
    /// In the request's order; `None` while a lookup waits for the bucket.
    results: Vec<Option<Result<Option<FoundOffset>, Failure>>>,
    waits: Vec<SyncWait>,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ListOffsetsRequest) -> Outcome<ListOffsetsResponse> {
    let version = call.version;
    let isolation = if request.isolation_level == 0 { Isolation::ReadUncommitted } else { Isolation::ReadCommitted };
    let occurrences = partition_occurrences(&request.topics);
    let topic_query = |topic: &ListOffsetsTopic| {
        let allowed = call.rights.check(AclOperation::Describe, Resource::topic(&topic.name));
        let query = |partition: &ListOffsetsPartition| {
            let index = partition.partition_index;
            if let Err(code) = allowed {
                return (index, Err(code.into()));
            }
            if occurrences[&(topic.name.as_str(), index)] > 1 {
                return (index, Err(ErrorCode::InvalidRequest.into()));
            }
            (index, partition_query(broker, version, isolation, topic.name.as_str(), partition))
        };
        TopicQuery {
            name: wire::topic_name(topic.name.as_str()),
            partitions: topic.partitions.iter().map(query).collect(),
        }
    };
    let query = Arc::new(Query { version, topics: request.topics.iter().map(topic_query).collect() });
    let losses_of =
        KnownLosses::are_requested(&request).then(|| known_losses::allowed_partitions(broker, &call, &request));
    // What the query has read from the request lives until the response, so its memory stays charged as long.
    let memory = call.memory;
    if let Some(partitions) = losses_of {
        let (broker, workers) = (broker.clone(), broker.workers().clone());
        return Outcome::later(async move {
            let _memory = memory;
            let respond = move || known_losses::find(&broker, &partitions).add_to(query.look_up().0);
            offload(&*workers, Lane::ColdRead, respond).await
        });
    }
    if query.may_block() {
        let timeout = Some(wire::millis(request.timeout_ms)).filter(|timeout| !timeout.is_zero());
        let (workers, timeout) =
            (broker.workers().clone(), timeout.unwrap_or(broker.settings().tiering.list_offsets_timeout));
        return Outcome::later(async move {
            let (_memory, deadline) = (memory, timer::now() + timeout);
            let (response, waits) = query.look_up_on(&*workers, deadline).await;
            if waits.is_empty() {
                return response;
            }
            synced(waits).await;
            query.look_up_on(&*workers, deadline).await.0
        });
    }
    let (response, waits) = query.look_up();
    if waits.is_empty() {
        return Outcome::Done(response);
    }
    Outcome::later(async move {
        let _memory = memory;
        synced(waits).await;
        query.look_up().0
    })
}

fn partition_occurrences(topics: &[ListOffsetsTopic]) -> BTreeMap<(&str, i32), usize> {
    let mut occurrences = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            *occurrences.entry((topic.name.as_str(), partition.partition_index)).or_default() += 1;
        }
    }
    occurrences
}

fn partition_query(
    broker: &Broker,
    version: i16,
    isolation: Isolation,
    topic: &str,
    partition: &ListOffsetsPartition,
) -> Result<PartitionQuery, Failure> {
    let replica = broker.partitions.get(topic, PartitionIndex(partition.partition_index))?;
    Ok(PartitionQuery {
        lookup: lookup(version, partition.timestamp)?,
        isolation,
        leader_epoch: wire::named_epoch(partition.current_leader_epoch),
        end: replica.log().log_end_offset(),
        partition: replica,
    })
}

/// The lookup that a timestamp means in `version`; negative ones have special meanings. Source: Kafka
/// `ReplicaManager.isListOffsetsTimestampUnsupported`.
fn lookup(version: i16, timestamp: i64) -> Result<OffsetLookup, ErrorCode> {
    match timestamp {
        LATEST => Ok(OffsetLookup::Latest),
        EARLIEST => Ok(OffsetLookup::Earliest),
        MAX_TIMESTAMP if version >= 7 => Ok(OffsetLookup::MaxTimestamp),
        EARLIEST_LOCAL if version >= 8 => Ok(OffsetLookup::EarliestLocal),
        LATEST_TIERED if version >= 9 => Ok(OffsetLookup::LatestTiered),
        EARLIEST_PENDING_UPLOAD if version >= 11 => Ok(OffsetLookup::EarliestPendingUpload),
        0.. => Ok(OffsetLookup::AtOrAfter(Timestamp(timestamp))),
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

impl Query {
    fn may_block(&self) -> bool {
        self.partitions().flatten().any(|query| query.lookup.may_block())
    }

    /// Repeats the lookups that wait for the bucket, until `deadline`.
    async fn look_up_on(
        self: &Arc<Self>,
        workers: &dyn Workers,
        deadline: timer::Instant,
    ) -> (ListOffsetsResponse, Vec<SyncWait>) {
        let tiered = self.partitions().flatten().map(|query| &query.partition).find(|partition| partition.is_tiered());
        let mut found = Found::default();
        loop {
            let (download, this) = (tiered.and_then(|partition| partition.wait_for_download()), self.clone());
            found = offload(workers, Lane::ColdRead, move || this.find_missing(found)).await;
            match download.filter(|_| found.results.iter().any(Option::is_none) && timer::now() < deadline) {
                Some(download) => wait_for_download(download, deadline).await,
                None => return self.response(found),
            }
        }
    }

    /// Looks up all offsets once. Also returns the waits after which another lookup would find more.
    fn look_up(&self) -> (ListOffsetsResponse, Vec<SyncWait>) {
        self.response(self.find_missing(Found::default()))
    }

    fn partitions(&self) -> impl Iterator<Item = &Result<PartitionQuery, Failure>> {
        self.topics.iter().flat_map(|topic| &topic.partitions).map(|(_, query)| query)
    }

    /// Makes the lookups that have no result yet.
    fn find_missing(&self, Found { mut results, mut waits }: Found) -> Found {
        let mut find = |query: &PartitionQuery| {
            let wait = SyncWait::new(&query.partition, query.end);
            let found = query.partition.find_offset(query.lookup, query.isolation, query.leader_epoch);
            if depends_on_end(query.lookup, &found) {
                waits.extend(wait);
            }
            (!matches!(found, Err(ottla_replica::Error::Downloading))).then(|| found.map_err(Failure::from))
        };
        results.resize(self.partitions().count(), None);
        for (query, result) in self.partitions().zip(&mut results).filter(|(_, result)| result.is_none()) {
            *result = query.as_ref().map_or_else(|failure| Some(Err(failure.clone())), &mut find);
        }
        Found { results, waits }
    }

    fn response(&self, Found { results, waits }: Found) -> (ListOffsetsResponse, Vec<SyncWait>) {
        let mut results = results.into_iter().map(|result| result.unwrap_or(Err(ErrorCode::RequestTimedOut.into())));
        let topic = |topic: &TopicQuery| {
            let found = topic.partitions.iter().zip(&mut results);
            let partitions = found.map(|((index, _), found)| partition_response(self.version, *index, found));
            ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
        };
        (ListOffsetsResponse::default().with_topics(self.topics.iter().map(topic).collect()), waits)
    }
}

/// True if records behind the high watermark could change the result of a lookup.
fn depends_on_end(lookup: OffsetLookup, found: &Result<Option<FoundOffset>, ottla_replica::Error>) -> bool {
    match (lookup, found) {
        (OffsetLookup::Earliest | OffsetLookup::EarliestLocal, _)
        | (OffsetLookup::LatestTiered | OffsetLookup::EarliestPendingUpload, _)
        | (OffsetLookup::AtOrAfter(_), Ok(Some(_))) => false,
        (OffsetLookup::Latest | OffsetLookup::MaxTimestamp, Ok(_)) | (OffsetLookup::AtOrAfter(_), Ok(None)) => true,
        (_, Err(error)) => matches!(error, ottla_replica::Error::OffsetNotAvailable { .. }),
    }
}

fn partition_response(
    version: i16,
    index: i32,
    found: Result<Option<FoundOffset>, Failure>,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match found {
        Ok(Some(found)) => {
            let epoch = found.leader_epoch.filter(|_| version >= 4).unwrap_or(LeaderEpoch::NONE);
            response.with_timestamp(found.timestamp.0).with_offset(found.offset.0).with_leader_epoch(epoch.0)
        }
        Ok(None) => response,
        Err(failure) => response.with_error_code(failure.code.code()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Offset;
    use ottla_protocol::{ApiKey, Response};

    use super::*;
    use crate::api::table::served_versions;

    #[test]
    fn special_timestamps_are_accepted_from_their_version_on() {
        let unsupported = Err(ErrorCode::UnsupportedVersion);
        assert_eq!(lookup(1, -1), Ok(OffsetLookup::Latest));
        assert_eq!(lookup(1, -2), Ok(OffsetLookup::Earliest));
        assert_eq!((lookup(6, -3), lookup(7, -3)), (unsupported, Ok(OffsetLookup::MaxTimestamp)));
        assert_eq!((lookup(7, -4), lookup(8, -4)), (unsupported, Ok(OffsetLookup::EarliestLocal)));
        assert_eq!((lookup(8, -5), lookup(9, -5)), (unsupported, Ok(OffsetLookup::LatestTiered)));
        assert_eq!((lookup(10, -6), lookup(11, -6)), (unsupported, Ok(OffsetLookup::EarliestPendingUpload)));
        assert_eq!((lookup(11, -7), lookup(11, i64::MIN)), (unsupported, unsupported));
        assert_eq!(lookup(1, 0), Ok(OffsetLookup::AtOrAfter(Timestamp(0))));
    }

    #[test]
    fn every_version_can_encode_a_found_offset() {
        let found = FoundOffset { offset: Offset(7), timestamp: Timestamp(9), leader_epoch: Some(LeaderEpoch(3)) };
        for version in served_versions(ApiKey::ListOffsets) {
            let partition = partition_response(version, 0, Ok(Some(found)));
            assert_eq!((partition.offset, partition.timestamp), (7, 9));
            let topic = ListOffsetsTopicResponse::default().with_partitions(vec![partition]);
            let encoded = ListOffsetsResponse::default().with_topics(vec![topic]).encode(version, 1);
            assert!(encoded.is_ok(), "version {version}");
        }
    }
}
