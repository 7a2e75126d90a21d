//! The error codes that the clients of an API and version do not expect, and the codes that they get instead.
//!
//! A client takes a code that it does not know, or not in this response, for a final error: it gives up where it should try again. So a
//! response never has such a code, whatever the cause. [`serve`](crate::api::handler::serve) sees to that for all APIs.

use ottla_protocol::ApiKey;
use ottla_protocol::ErrorCode::{
    self, CoordinatorLoadInProgress, CoordinatorNotAvailable, GroupIdNotFound, IllegalGeneration, KafkaStorageError,
    LeaderNotAvailable, NotCoordinator, NotLeaderOrFollower, OffsetNotAvailable, RebalanceInProgress,
};

/// A code that responses of `api` do not have in versions below `below`.
struct Replacement {
    api: ApiKey,
    below: i16,
    code: ErrorCode,
    by: ErrorCode,
}

/// In no version.
const NEVER: i16 = i16::MAX;

const REPLACEMENTS: &[Replacement] = &[
    // The versions are those of Kafka 1.0, which brought the code, or the next ones. After the replacement, too, clients ask for the leader
    // and try again. Source for Fetch: Kafka `KafkaApis.maybeDownConvertStorageError`.
    replace(ApiKey::Produce, 4, KafkaStorageError, NotLeaderOrFollower),
    replace(ApiKey::Fetch, 6, KafkaStorageError, NotLeaderOrFollower),
    replace(ApiKey::ListOffsets, 3, KafkaStorageError, NotLeaderOrFollower),
    // KIP-207.
    replace(ApiKey::ListOffsets, 5, OffsetNotAvailable, LeaderNotAvailable),
    // After the replacement, admin clients ask for the leader and try again.
    replace(ApiKey::DeleteRecords, NEVER, OffsetNotAvailable, NotLeaderOrFollower),
    // The codes that a producer knows for a member that has lost its partitions. Source: Kafka
    // `OffsetMetadataManager.validateTransactionalOffsetCommit`.
    replace(ApiKey::TxnOffsetCommit, 6, GroupIdNotFound, IllegalGeneration),
    replace(ApiKey::TxnOffsetCommit, 6, ErrorCode::StaleMemberEpoch, IllegalGeneration),
    // Older Java producers give up (KAFKA-7296).
    replace(ApiKey::TxnOffsetCommit, 2, CoordinatorLoadInProgress, CoordinatorNotAvailable),
    // The client knows nothing of the coordinator's partition.
    replace(ApiKey::TxnOffsetCommit, NEVER, NotLeaderOrFollower, NotCoordinator),
    replace(ApiKey::TxnOffsetCommit, NEVER, KafkaStorageError, CoordinatorNotAvailable),
    // KIP-588.
    replace(ApiKey::InitProducerId, 4, ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch),
    replace(ApiKey::AddPartitionsToTxn, 2, ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch),
    replace(ApiKey::AddOffsetsToTxn, 2, ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch),
    replace(ApiKey::EndTxn, 2, ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch),
    // While its coordinator loads, a member keeps its place and goes on. Source: Kafka `GroupCoordinatorService.heartbeat`.
    replace(ApiKey::Heartbeat, NEVER, CoordinatorLoadInProgress, ErrorCode::None),
    // The rebalance that the member takes part in was lost with the previous coordinator. Source: Kafka 3
    // `GroupCoordinator.handleSyncGroup`; Kafka 4 returns the code, at which its own clients give up.
    replace(ApiKey::SyncGroup, NEVER, CoordinatorLoadInProgress, RebalanceInProgress),
    // Java consumers up to 3.8 give up. Source: Kafka `GroupCoordinatorService.handleOffsetFetchException`.
    replace(ApiKey::OffsetFetch, NEVER, CoordinatorNotAvailable, NotCoordinator),
    // The coordinator's disk is full. A committing member tries again at the same coordinator: if it had to look for another one after each
    // attempt, librdkafka would send no heartbeats, and lose its place. A joining member tries again after a pause.
    replace(ApiKey::OffsetCommit, NEVER, KafkaStorageError, CoordinatorLoadInProgress),
    replace(ApiKey::JoinGroup, NEVER, KafkaStorageError, NotCoordinator),
    replace(ApiKey::SyncGroup, NEVER, KafkaStorageError, NotCoordinator),
    replace(ApiKey::ConsumerGroupHeartbeat, NEVER, KafkaStorageError, CoordinatorLoadInProgress),
    replace(ApiKey::ShareGroupHeartbeat, NEVER, KafkaStorageError, CoordinatorLoadInProgress),
    replace(ApiKey::StreamsGroupHeartbeat, NEVER, KafkaStorageError, CoordinatorLoadInProgress),
    // A classic member of a consumer group, whose heartbeat is due to record an assignment, keeps its partitions and goes on.
    replace(ApiKey::Heartbeat, NEVER, KafkaStorageError, ErrorCode::None),
    // The disk has no room for the topic that the client would create. At other codes librdkafka gives up the records that wait for the
    // topic; at this one it asks again.
    replace(ApiKey::Metadata, NEVER, KafkaStorageError, LeaderNotAvailable),
];

const fn replace(api: ApiKey, below: i16, code: ErrorCode, by: ErrorCode) -> Replacement {
    Replacement { api, below, code, by }
}

/// The code that a response of `api` in `version` has for `code`.
pub(crate) fn expected_code(api: ApiKey, version: i16, code: i16) -> i16 {
    let replaces = |replacement: &&Replacement| {
        replacement.api == api && replacement.code.code() == code && version < replacement.below
    };
    REPLACEMENTS.iter().find(replaces).map_or(code, |replacement| replacement.by.code())
}

#[cfg(test)]
mod tests {
    use ottla_broker::error::Failure;
    use ottla_coordinator::{AppendError, Error};

    use super::*;
    use crate::api::table::served_versions;

    const GROUP_APIS: [ApiKey; 10] = [
        ApiKey::JoinGroup,
        ApiKey::SyncGroup,
        ApiKey::Heartbeat,
        ApiKey::LeaveGroup,
        ApiKey::OffsetCommit,
        ApiKey::OffsetFetch,
        ApiKey::OffsetDelete,
        ApiKey::DescribeGroups,
        ApiKey::ListGroups,
        ApiKey::DeleteGroups,
    ];

    /// Asserts that every API of groups has `code` for `cause` in each version, except for the rows of `exceptions`: an API, the version
    /// below which it has another code, and that code.
    #[track_caller]
    fn check(cause: impl Into<Failure>, code: ErrorCode, exceptions: &[(ApiKey, i16, ErrorCode)]) {
        let cause = cause.into().code;
        for api in GROUP_APIS {
            for version in served_versions(api) {
                let exception = exceptions.iter().find(|(of, below, _)| *of == api && version < *below);
                let expected = exception.map_or(code, |(.., code)| *code);
                let found = ErrorCode::from_code(expected_code(api, version, cause.code()));
                assert_eq!(found, Some(expected), "{api} {version} for {cause}");
            }
        }
    }

    /// The codes are those of Kafka 4.3: `GroupCoordinatorService`, `CoordinatorOperationExceptionHelper`, `GroupMetadataManager` and
    /// `OffsetMetadataManager`. A comment tells where Kafka has no such error, or another code.
    #[test]
    fn every_error_of_a_group_coordinator_has_kafkas_code_in_each_api_and_version() {
        let loading = [
            (ApiKey::Heartbeat, NEVER, ErrorCode::None),
            // Kafka 3's code: see the table.
            (ApiKey::SyncGroup, NEVER, RebalanceInProgress),
        ];
        check(CoordinatorLoadInProgress, CoordinatorLoadInProgress, &loading);
        check(NotCoordinator, NotCoordinator, &[]);
        // The records were not acknowledged in time.
        let to_offset_fetch = [(ApiKey::OffsetFetch, NEVER, NotCoordinator)];
        check(CoordinatorNotAvailable, CoordinatorNotAvailable, &to_offset_fetch);

        check(Error::EmptyGroupId, ErrorCode::InvalidGroupId, &[]);
        // DescribeGroups below version 6 describes a dead group instead.
        check(Error::GroupNotFound, GroupIdNotFound, &[]);
        check(Error::NonEmptyGroup, ErrorCode::NonEmptyGroup, &[]);
        check(Error::UnknownMember, ErrorCode::UnknownMemberId, &[]);
        check(Error::MemberIdRequired { member_id: String::new() }, ErrorCode::MemberIdRequired, &[]);
        check(Error::FencedInstance, ErrorCode::FencedInstanceId, &[]);
        check(Error::IllegalGeneration { current: 1 }, IllegalGeneration, &[]);
        check(Error::InconsistentProtocol, ErrorCode::InconsistentGroupProtocol, &[]);
        check(Error::InvalidSessionTimeout { session_timeout_ms: 1 }, ErrorCode::InvalidSessionTimeout, &[]);
        check(Error::GroupFull, ErrorCode::GroupMaxSizeReached, &[]);
        // Kafka has no bound.
        check(Error::MemberMemoryFull, CoordinatorNotAvailable, &to_offset_fetch);
        check(Error::RebalanceInProgress, RebalanceInProgress, &[]);
        // Kafka never answers the request.
        check(Error::Superseded, RebalanceInProgress, &[]);
        let topic = ottla_base::TopicName::new("t").unwrap();
        check(Error::SubscribedToTopic { topic }, ErrorCode::GroupSubscribedToTopic, &[]);
        check(Error::OffsetMetadataTooLarge, ErrorCode::OffsetMetadataTooLarge, &[]);
        // Kafka fails to write the record.
        check(Error::FieldTooLong { field: "client id" }, ErrorCode::InvalidRequest, &[]);
        check(Error::NotCoordinator, NotCoordinator, &[]);
        check(Error::Append(AppendError::NotLeader), NotCoordinator, &[]);
        check(Error::Append(AppendError::Storage), NotCoordinator, &[]);
        // Kafka's log directory goes offline instead, and it returns NOT_COORDINATOR everywhere.
        let to_members = [
            (ApiKey::OffsetCommit, NEVER, CoordinatorLoadInProgress),
            (ApiKey::JoinGroup, NEVER, NotCoordinator),
            (ApiKey::SyncGroup, NEVER, NotCoordinator),
            (ApiKey::Heartbeat, NEVER, ErrorCode::None),
        ];
        check(Error::Append(AppendError::DiskFull), KafkaStorageError, &to_members);
        check(Error::Append(AppendError::NotEnoughReplicas), CoordinatorNotAvailable, &to_offset_fetch);
        check(Error::Append(AppendError::TooLarge), ErrorCode::UnknownServerError, &[]);
    }

    #[test]
    fn a_producer_keeps_its_records_while_there_is_no_room_for_their_topic() {
        for version in served_versions(ApiKey::Metadata) {
            let code = expected_code(ApiKey::Metadata, version, KafkaStorageError.code());
            assert_eq!(ErrorCode::from_code(code), Some(LeaderNotAvailable), "version {version}");
        }
    }

    #[test]
    fn old_versions_get_codes_that_their_clients_know() {
        let check = |api, versions: [i16; 2], code: ErrorCode, before| {
            let found = versions.map(|version| ErrorCode::from_code(expected_code(api, version, code.code())));
            assert_eq!(found, [Some(before), Some(code)], "{api}");
        };
        check(ApiKey::Produce, [3, 4], KafkaStorageError, NotLeaderOrFollower);
        check(ApiKey::Fetch, [5, 6], KafkaStorageError, NotLeaderOrFollower);
        check(ApiKey::ListOffsets, [2, 3], KafkaStorageError, NotLeaderOrFollower);
        check(ApiKey::TxnOffsetCommit, [5, 6], GroupIdNotFound, IllegalGeneration);
        check(ApiKey::TxnOffsetCommit, [5, 6], ErrorCode::StaleMemberEpoch, IllegalGeneration);
        check(ApiKey::ListOffsets, [4, 5], OffsetNotAvailable, LeaderNotAvailable);
    }
}
