//! A follower's Fetch, and the meaning of the response for each partition.

use std::collections::BTreeMap;

use ottla_base::{BrokerEpoch, BrokerId, CollectMap as _, LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};
use ottla_metadata::ClusterSecret;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{self, FetchRequest, FetchResponse};
use ottla_protocol::{ErrorCode, FollowerLog, prove_follower};
use ottla_replica::{Divergence, FetchPosition, Fetched};

use super::schedule::{Key, Round};

/// The version of all requests. Every node serves it. From version 15 on, a field of its own has the follower's id and epoch (KIP-903).
pub(super) const VERSION: i16 = 17;

/// The meaning of a response for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PartitionResponse {
    /// The logs agree, and this comes next.
    Fetched(Fetched),
    /// The follower has records that the leader does not have.
    Diverging(Divergence),
    /// The leader has no records at the follower's position. Its log starts here, perhaps behind evicted batches of these producers.
    OutOfRange { log_start_offset: Offset, producers: Option<bytes::Bytes> },
    /// There is no answer for now.
    Refused(ErrorCode),
}

impl PartitionResponse {
    /// The size of the records.
    pub(super) fn bytes(&self) -> usize {
        match self {
            PartitionResponse::Fetched(fetched) => fetched.records.len(),
            PartitionResponse::Diverging(_) | PartitionResponse::OutOfRange { .. } | PartitionResponse::Refused(_) => 0,
        }
    }

    /// True if the follower's log ends elsewhere once the answer is applied.
    pub(super) fn moves_the_end(&self) -> bool {
        self.bytes() > 0 || matches!(self, PartitionResponse::Diverging(_) | PartitionResponse::OutOfRange { .. })
    }

    /// The leader's high watermark and log start, which the follower takes over.
    pub(super) fn offsets(&self) -> Option<(Offset, Offset)> {
        match self {
            PartitionResponse::Fetched(fetched) => Some((fetched.high_watermark, fetched.log_start_offset)),
            PartitionResponse::Diverging(_) | PartitionResponse::OutOfRange { .. } | PartitionResponse::Refused(_) => {
                None
            }
        }
    }
}

/// The Fetch of a follower for `round`. No leader answers it without the `secret` of the cluster.
pub(super) fn request(
    (broker_id, broker_epoch): (BrokerId, BrokerEpoch),
    secret: Option<&ClusterSecret>,
    round: Round,
) -> FetchRequest {
    let int = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    // The order of the partitions is that in which the leader reads them, so a topic can occur again.
    let runs = round.partitions.chunk_by(|((one, _), ..), ((next, _), ..)| one == next);
    let topics = runs.map(|run| {
        let partitions = run.iter().map(|((_, index), position, bytes_max)| {
            // Asking for no bytes tells the leader that the follower is not to join the ISR.
            fetch_partition(*index, position, if position.waits_for_disk_space { 0 } else { int(*bytes_max) })
        });
        let ((topic_id, _), ..) = run[0];
        FetchTopic::default()
            .with_topic_id(messages::Uuid::from_bytes(topic_id.0.0))
            .with_partitions(partitions.collect())
    });
    let replica = ReplicaState::default().with_replica_id(broker_id.0.into()).with_replica_epoch(broker_epoch.0);
    let replica = match secret {
        Some(secret) => prove_follower(&secret.0, replica),
        None => replica,
    };
    FetchRequest::default()
        .with_replica_state(replica)
        .with_max_wait_ms(i32::try_from(round.wait.as_millis()).unwrap_or(i32::MAX))
        .with_min_bytes(1)
        .with_max_bytes(int(round.bytes_max))
        .with_session_id(round.session.id)
        .with_session_epoch(round.session.epoch)
        .with_topics(topics.collect())
}

fn fetch_partition(index: PartitionIndex, position: &FetchPosition, bytes_max: i32) -> FetchPartition {
    let FetchPosition { generation, durable_offset, .. } = *position;
    let partition = FetchPartition::default()
        .with_partition(index.0)
        .with_current_leader_epoch(position.leader_epoch.0)
        .with_fetch_offset(position.offset.0)
        .with_log_start_offset(position.durable_log_start.map_or(-1, |offset| offset.0))
        .with_last_fetched_epoch(position.last_epoch.unwrap_or(LeaderEpoch::NONE).0)
        .with_partition_max_bytes(bytes_max);
    FollowerLog { generation, durable_offset, last_batch: position.last_batch.map(|digest| digest.0) }.add_to(partition)
}

/// The answers in a response, by partition.
pub(super) fn answers(response: FetchResponse) -> BTreeMap<Key, PartitionResponse> {
    let partitions = response.responses.into_iter().flat_map(|topic| {
        let topic_id = TopicId(Uuid(topic.topic_id.into_bytes()));
        topic.partitions.into_iter().map(move |data| ((topic_id, PartitionIndex(data.partition_index)), answer(data)))
    });
    partitions.collect_map()
}

fn answer(data: PartitionData) -> PartitionResponse {
    let log_start_offset = Offset(data.log_start_offset);
    match ErrorCode::from_code(data.error_code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None if data.diverging_epoch.end_offset >= 0 => PartitionResponse::Diverging(Divergence {
            epoch: LeaderEpoch(data.diverging_epoch.epoch),
            end_offset: Offset(data.diverging_epoch.end_offset),
        }),
        ErrorCode::None => PartitionResponse::Fetched(Fetched {
            records: data.records.unwrap_or_default(),
            high_watermark: Offset(data.high_watermark),
            log_start_offset,
        }),
        ErrorCode::OffsetOutOfRange if log_start_offset >= Offset::ZERO => {
            let producers = data.unknown_tagged_fields.get(&ottla_protocol::tags::EVICTED_PRODUCERS).cloned();
            PartitionResponse::OutOfRange { log_start_offset, producers }
        }
        refused => PartitionResponse::Refused(refused),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::replication::schedule::Session;
    use bytes::Bytes;
    use ottla_protocol::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse};
    use ottla_protocol::{ApiKey, Request, RequestHeader, Response, is_proven_follower};

    fn position(offset: i64, last_epoch: Option<LeaderEpoch>) -> FetchPosition {
        let (leader_epoch, offset, durable_offset) = (LeaderEpoch(4), Offset(offset), Offset(2));
        FetchPosition {
            leader_epoch,
            generation: 9,
            offset,
            last_epoch,
            durable_offset,
            last_batch: None,
            durable_log_start: None,
            waits_for_disk_space: false,
        }
    }

    #[test]
    fn a_request_names_the_follower_and_the_end_of_each_log() {
        let [one, other] = [1, 2].map(|byte| TopicId(Uuid([byte; 16])));
        let empty = position(0, None);
        let partitions = vec![
            ((one, PartitionIndex(0)), empty, 100),
            ((one, PartitionIndex(5)), position(7, Some(LeaderEpoch(3))), 900),
            ((other, PartitionIndex(0)), empty, 100),
            ((one, PartitionIndex(1)), empty, 100),
        ];
        let (session, wait) = (Session { id: 1, epoch: 8 }, Duration::from_millis(500));
        let round = Round { number: 1, session, partitions, bytes_max: usize::MAX, wait };
        let secret = ClusterSecret([3; 32]);
        let request = request((BrokerId(6), BrokerEpoch(77)), Some(&secret), round);
        let header = RequestHeader { api_key: ApiKey::Fetch, api_version: VERSION, correlation_id: 1, client_id: None };
        let mut frame = request.encode(&header).expect("it can be encoded").into_bytes();
        RequestHeader::decode(&mut frame).expect("whole");
        let decoded = FetchRequest::decode(VERSION, frame).expect("whole");

        let replica = (decoded.replica_state.replica_id.0, decoded.replica_state.replica_epoch);
        assert_eq!((replica, decoded.min_bytes, decoded.max_wait_ms), ((6, 77), 1, 500));
        assert_eq!((decoded.max_bytes, decoded.session_id, decoded.session_epoch), (i32::MAX, 1, 8));
        assert!(is_proven_follower(&secret.0, &decoded.replica_state));
        let partitions = decoded.topics.iter().map(|topic| topic.partitions.len());
        assert_eq!(partitions.collect::<Vec<_>>(), [2, 1, 1], "the order stays");
        let found = &decoded.topics[0].partitions[1];
        assert_eq!((found.partition, found.fetch_offset, found.partition_max_bytes), (5, 7, 900));
        assert_eq!((found.current_leader_epoch, found.last_fetched_epoch), (4, 3));
        assert_eq!(
            FollowerLog::of(found),
            Some(FollowerLog { generation: 9, durable_offset: Offset(2), last_batch: None })
        );
        assert_eq!(decoded.topics[0].partitions[0].last_fetched_epoch, -1);
    }

    #[test]
    fn each_partition_of_a_response_has_one_meaning() {
        let data = PartitionData::default().with_high_watermark(8).with_log_start_offset(3);
        let records = Bytes::from_static(b"records");
        let at = EpochEndOffset::default().with_epoch(2).with_end_offset(5);
        let fetched = |records: Bytes| {
            PartitionResponse::Fetched(Fetched { records, high_watermark: Offset(8), log_start_offset: Offset(3) })
        };
        let refused = |error: ErrorCode| data.clone().with_error_code(error.code());
        let table = [
            (data.clone().with_records(Some(records.clone())), fetched(records)),
            (data.clone().with_records(None), fetched(Bytes::new())),
            (
                data.clone().with_diverging_epoch(at),
                PartitionResponse::Diverging(Divergence { epoch: LeaderEpoch(2), end_offset: Offset(5) }),
            ),
            (
                refused(ErrorCode::OffsetOutOfRange),
                PartitionResponse::OutOfRange { log_start_offset: Offset(3), producers: None },
            ),
            (
                refused(ErrorCode::OffsetOutOfRange).with_log_start_offset(-1),
                PartitionResponse::Refused(ErrorCode::OffsetOutOfRange),
            ),
            (refused(ErrorCode::FencedLeaderEpoch), PartitionResponse::Refused(ErrorCode::FencedLeaderEpoch)),
            (data.clone().with_error_code(9999), PartitionResponse::Refused(ErrorCode::UnknownServerError)),
        ];
        for (index, (data, expected)) in table.into_iter().enumerate() {
            let topic = FetchableTopicResponse::default().with_topic_id(messages::Uuid::from_bytes([1; 16]));
            let topic = topic.with_partitions(vec![data.with_partition_index(index as i32)]);
            let frame = FetchResponse::default().with_responses(vec![topic]).encode(VERSION, 1).expect("valid");
            let (_, response) = FetchResponse::decode(VERSION, frame.into_bytes()).expect("whole");
            let key = (TopicId(Uuid([1; 16])), PartitionIndex(index as i32));
            assert_eq!(answers(response), [(key, expected)].into());
        }
    }
}
