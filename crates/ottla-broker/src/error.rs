//! [`Failure`]: an error as a client gets it. Only this file maps causes to Kafka's error codes. The matches are
//! exhaustive, so that a new cause does not compile until it has a code.

use ottla_base::{InvalidTopicName, TopicName};
use ottla_controller::MembershipError;
use ottla_protocol::ErrorCode;
use ottla_records::ValidationError;

/// An error as a client gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Kafka's code.
    pub code: ErrorCode,
    /// An explanation for people, if the code alone does not say enough.
    pub message: Option<String>,
    /// The invalid records of a batch: each one's position in the batch and its error.
    pub record_errors: Vec<(i32, String)>,
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Failure {
        Failure { code, message: None, record_errors: Vec::new() }
    }
}

impl Failure {
    /// The error `code`, explained by `message`.
    pub fn new(code: ErrorCode, message: impl ToString) -> Failure {
        Failure { code, message: Some(message.to_string()), record_errors: Vec::new() }
    }

    /// The error `code` of a client that lacks a right. The messages are Kafka's (`Errors`).
    pub fn unauthorized(code: ErrorCode) -> Failure {
        match code {
            ErrorCode::TopicAuthorizationFailed => Failure::new(code, "Topic authorization failed."),
            ErrorCode::GroupAuthorizationFailed => Failure::new(code, "Group authorization failed."),
            ErrorCode::ClusterAuthorizationFailed => Failure::new(code, "Cluster authorization failed."),
            ErrorCode::TransactionalIdAuthorizationFailed => {
                Failure::new(code, "Transactional Id authorization failed.")
            }
            _ => code.into(),
        }
    }

    /// The error for a topic that does not exist. The message is Kafka's (`Errors`).
    pub fn unknown_topic() -> Failure {
        Failure::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
    }

    /// The error for a `name` that no topic can have. The message is Kafka's (`Topic.detectInvalidTopic`).
    pub fn invalid_topic_name(name: &str, invalid: &InvalidTopicName) -> Failure {
        let reason = match invalid {
            InvalidTopicName::Empty => "the empty string is not allowed".to_owned(),
            InvalidTopicName::Dots => format!("'{name}' is not allowed"),
            InvalidTopicName::TooLong { .. } => {
                format!("the length of '{name}' is longer than the max allowed length {}", TopicName::LENGTH_MAX)
            }
            InvalidTopicName::Character { .. } => {
                format!("'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'")
            }
        };
        Failure::new(ErrorCode::InvalidTopic, format!("Topic name is invalid: {reason}"))
    }
}

impl From<ottla_settings::Error> for Failure {
    fn from(error: ottla_settings::Error) -> Failure {
        use ottla_settings::Error;
        let code = match error {
            Error::Refused(_) => ErrorCode::InvalidRequest,
            Error::UnknownName { .. }
            | Error::InvalidValue { .. }
            | Error::Conflict(_)
            | Error::Several(_)
            | Error::Syntax { .. } => ErrorCode::InvalidConfig,
        };
        Failure::new(code, error)
    }
}

impl From<ottla_replica::Error> for Failure {
    fn from(error: ottla_replica::Error) -> Failure {
        use ottla_replica::Error;
        match error {
            Error::NotLeader | Error::StreamNotLoaded => ErrorCode::NotLeaderOrFollower.into(),
            Error::Deleted => ErrorCode::UnknownTopicOrPartition.into(),
            Error::FencedLeaderEpoch { .. } => ErrorCode::FencedLeaderEpoch.into(),
            Error::UnknownLeaderEpoch { .. } => ErrorCode::UnknownLeaderEpoch.into(),
            Error::NotEnoughReplicas(_) => Failure::new(ErrorCode::NotEnoughReplicas, error),
            Error::NotEnoughReplicasAfterAppend(_) => Failure::new(ErrorCode::NotEnoughReplicasAfterAppend, error),
            Error::WouldBlock | Error::LogEndMoved => ErrorCode::UnknownServerError.into(),
            Error::NoTransaction { .. } => Failure::new(ErrorCode::InvalidTxnState, error),
            Error::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange.into(),
            Error::OnlyCompacted
            | Error::SegmentsMissing
            | Error::SegmentsNotLoaded
            | Error::QueueFull { .. }
            | Error::Mirrored => Failure::new(ErrorCode::PolicyViolation, error),
            Error::StreamAhead => Failure::new(ErrorCode::InvalidTimestamp, error),
            Error::OffsetNotAvailable { .. } => ErrorCode::OffsetNotAvailable.into(),
            Error::DirectoryOffline(_) => ErrorCode::KafkaStorageError.into(),
            Error::Downloading => Failure::new(ErrorCode::OffsetNotAvailable, error),
            Error::LostFromBucket(_) | Error::BucketUnavailable(_) => Failure::new(ErrorCode::KafkaStorageError, error),
            Error::LogStartNotRecorded => Failure::new(ErrorCode::RequestTimedOut, error),
            Error::Invalid(invalid) => invalid.into(),
            Error::Log(error) => error.into(),
        }
    }
}

impl From<ottla_storage::Error> for Failure {
    fn from(error: ottla_storage::Error) -> Failure {
        use ottla_storage::Error;
        let code = match error {
            Error::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
            Error::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
            Error::InvalidTxnState { .. } => ErrorCode::InvalidTxnState,
            Error::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
            Error::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            Error::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            Error::Malformed(_) | Error::CorruptBatch { .. } | Error::InvalidControlRecord(_) => {
                ErrorCode::CorruptMessage
            }
            Error::UnexpectedOffset { .. }
            | Error::NotInMemory
            | Error::Corruption { .. }
            | Error::InvalidFile { .. }
            | Error::Disk(_)
            | Error::HalfRemoved(_)
            | Error::Sync(_) => ErrorCode::KafkaStorageError,
        };
        match code {
            // The client gets no message, because it may name files. The operator finds the error in the log.
            ErrorCode::KafkaStorageError => code.into(),
            _ => Failure::new(code, error),
        }
    }
}

/// Some APIs, or early versions of them, have other codes in their responses: see `api/expected_errors.rs`.
impl From<ottla_coordinator::Error> for Failure {
    fn from(error: ottla_coordinator::Error) -> Failure {
        use ottla_coordinator::{AppendError, Error};
        let code = match &error {
            Error::EmptyGroupId => ErrorCode::InvalidGroupId,
            Error::GroupNotFound | Error::OtherGroupType | Error::CannotUpgrade { .. } => ErrorCode::GroupIdNotFound,
            Error::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
            Error::FencedMemberEpoch { .. } => ErrorCode::FencedMemberEpoch,
            Error::StaleMemberEpoch { .. } => ErrorCode::StaleMemberEpoch,
            Error::UnsupportedAssignor { .. } => ErrorCode::UnsupportedAssignor,
            Error::InvalidTopology { .. } => ErrorCode::StreamsInvalidTopology,
            Error::NonEmptyGroup => ErrorCode::NonEmptyGroup,
            Error::UnknownMember => ErrorCode::UnknownMemberId,
            Error::MemberIdRequired { .. } => ErrorCode::MemberIdRequired,
            Error::FencedInstance => ErrorCode::FencedInstanceId,
            Error::IllegalGeneration { .. } => ErrorCode::IllegalGeneration,
            Error::CommitVersionTooOld => ErrorCode::UnsupportedVersion,
            Error::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
            Error::InvalidSessionTimeout { .. } => ErrorCode::InvalidSessionTimeout,
            Error::GroupFull => ErrorCode::GroupMaxSizeReached,
            Error::MemberMemoryFull | Error::PendingOffsetsFull | Error::DeletingQueues => {
                ErrorCode::CoordinatorNotAvailable
            }
            Error::RebalanceInProgress | Error::Superseded => ErrorCode::RebalanceInProgress,
            Error::SubscribedToTopic { .. } => ErrorCode::GroupSubscribedToTopic,
            Error::OffsetMetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
            Error::FieldTooLong { .. } | Error::InvalidHeartbeat { .. } => ErrorCode::InvalidRequest,
            Error::NotCoordinator | Error::Append(AppendError::NotLeader | AppendError::Storage) => {
                ErrorCode::NotCoordinator
            }
            Error::Append(AppendError::DiskFull) => ErrorCode::KafkaStorageError,
            Error::Append(AppendError::NotEnoughReplicas) => ErrorCode::CoordinatorNotAvailable,
            Error::Append(AppendError::TooLarge) => ErrorCode::UnknownServerError,
        };
        Failure::new(code, error)
    }
}

/// Source: Kafka `TransactionCoordinator`, `TransactionStateManager.appendTransactionToLog`.
impl From<ottla_coordinator::TransactionError> for Failure {
    fn from(error: ottla_coordinator::TransactionError) -> Failure {
        use ottla_coordinator::{AppendError, TransactionError as Error};
        let code = match error {
            Error::InvalidId => ErrorCode::InvalidRequest,
            Error::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
            Error::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
            Error::Fenced => ErrorCode::ProducerFenced,
            Error::Concurrent => ErrorCode::ConcurrentTransactions,
            Error::InvalidState => ErrorCode::InvalidTxnState,
            Error::NoProducerId => ErrorCode::CoordinatorLoadInProgress,
            // Producers would not retry after KAFKA_STORAGE_ERROR.
            Error::MemoryFull | Error::Append(AppendError::DiskFull) => ErrorCode::CoordinatorNotAvailable,
            Error::Append(cause) => return ottla_coordinator::Error::Append(cause).into(),
        };
        Failure::new(code, error)
    }
}

impl From<ottla_coordinator::QueueStateError> for Failure {
    fn from(error: ottla_coordinator::QueueStateError) -> Failure {
        use ottla_coordinator::QueueStateError as Error;
        match error {
            Error::Fenced => ErrorCode::FencedLeaderEpoch.into(),
            Error::Incomplete => ErrorCode::CoordinatorLoadInProgress.into(),
            Error::Append(cause) => ottla_coordinator::Error::Append(cause).into(),
        }
    }
}

impl From<ottla_queue::AckError> for Failure {
    fn from(error: ottla_queue::AckError) -> Failure {
        use ottla_queue::AckError as Error;
        let code = match error {
            Error::NotHeld(_) | Error::RenewDisabled => ErrorCode::InvalidRecordState,
            Error::NeverAcquired => ErrorCode::InvalidRequest,
        };
        Failure::new(code, error)
    }
}

impl From<ottla_controller::Error> for Failure {
    fn from(error: ottla_controller::Error) -> Failure {
        use ottla_controller::Error;
        match error {
            Error::NotActive { .. } => ErrorCode::NotController.into(),
            // Either way the request may have been carried out, and clients retry.
            Error::TimedOut { .. } | Error::Stopped => Failure::new(ErrorCode::RequestTimedOut, error),
            Error::DiskFull => Failure::new(ErrorCode::KafkaStorageError, error),
            Error::Unsupported => Failure::new(ErrorCode::UnsupportedVersion, error),
        }
    }
}

/// Source: Kafka `AddVoterHandler`, `RemoveVoterHandler`. Clients try again after REQUEST_TIMED_OUT.
impl From<MembershipError> for Failure {
    fn from(error: MembershipError) -> Failure {
        let code = match &error {
            MembershipError::VoterNotFound { .. } | MembershipError::OtherDirectory { .. } => ErrorCode::VoterNotFound,
            MembershipError::DuplicateVoter { .. } => ErrorCode::DuplicateVoter,
            MembershipError::LastVoter { .. } | MembershipError::NoMajority { .. } => ErrorCode::InvalidRequest,
            MembershipError::Unknown { .. }
            | MembershipError::LagsBehind { .. }
            | MembershipError::NoSuccessor { .. } => ErrorCode::RequestTimedOut,
        };
        Failure::new(code, error)
    }
}

impl From<ottla_metadata::Error> for Failure {
    fn from(error: ottla_metadata::Error) -> Failure {
        use ottla_metadata::Error;
        let code = match &error {
            Error::TopicExists { .. } => ErrorCode::TopicAlreadyExists,
            Error::TopicCollision { .. } => ErrorCode::InvalidTopic,
            Error::Restoring => ErrorCode::LeaderNotAvailable,
            Error::MirroredTopic => ErrorCode::PolicyViolation,
            Error::DuplicateTopic | Error::CountsBesideAssignment | Error::RegistryTopic => ErrorCode::InvalidRequest,
            Error::UnknownTopic { .. } | Error::UnknownPartition { .. } => ErrorCode::UnknownTopicOrPartition,
            Error::UnknownTopicId { .. } => ErrorCode::UnknownTopicId,
            Error::InvalidPartitionCount { .. } | Error::NoIncrease { .. } => ErrorCode::InvalidPartitions,
            Error::InvalidReplicationFactor { .. }
            | Error::TooFewBrokers { .. }
            | Error::TooFewUncordoned { .. }
            | Error::AllBrokersFenced => ErrorCode::InvalidReplicationFactor,
            Error::InvalidAssignment { .. } => ErrorCode::InvalidReplicaAssignment,
            Error::TooLarge | Error::TooManyAcls | Error::TooManyGroupConfigs => ErrorCode::PolicyViolation,
            Error::UnknownBroker { .. } => ErrorCode::BrokerIdNotRegistered,
            Error::StaleBrokerEpoch { .. } | Error::SupersededStart { .. } => ErrorCode::StaleBrokerEpoch,
            Error::DuplicateBroker { .. } => ErrorCode::DuplicateBrokerRegistration,
            Error::NoDirectory => ErrorCode::InvalidRegistration,
            Error::NotCaughtUp { .. } => ErrorCode::ReplicaNotAvailable,
            Error::FencedLeaderEpoch { .. } => ErrorCode::FencedLeaderEpoch,
            Error::NewerThanController => ErrorCode::NotController,
            Error::NotLeader { .. } | Error::InvalidIsr => ErrorCode::InvalidRequest,
            Error::StalePartitionEpoch { .. } => ErrorCode::InvalidUpdateVersion,
            Error::IneligibleReplica { .. } => ErrorCode::IneligibleReplica,
            Error::StaleConfigs => ErrorCode::RequestTimedOut,
            Error::UnknownCredential => ErrorCode::ResourceNotFound,
            Error::UnknownToken => ErrorCode::DelegationTokenNotFound,
            Error::NotTokenRenewer => ErrorCode::DelegationTokenOwnerMismatch,
            Error::TokenExpired => ErrorCode::DelegationTokenExpired,
            Error::TooManyTokens => ErrorCode::PolicyViolation,
            Error::AcksAreCached => ErrorCode::InvalidConfig,
            Error::ProducerIdsExhausted | Error::Unknown { .. } => ErrorCode::UnknownServerError,
            Error::BrokerIsRunning { .. } | Error::DuplicatePartition => ErrorCode::InvalidRequest,
            Error::DuplicateController { .. } => ErrorCode::DuplicateVoter,
            Error::UnknownController { .. } => ErrorCode::VoterNotFound,
            Error::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
            Error::PreferredLeaderNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
            Error::EligibleLeadersNotAvailable => ErrorCode::EligibleLeadersNotAvailable,
            Error::NoReassignmentInProgress => ErrorCode::NoReassignmentInProgress,
            Error::LevelTooLow { .. } => ErrorCode::UnsupportedVersion,
            Error::UnknownLevel { .. } | Error::LevelNotSupported { .. } | Error::LevelGoesBack { .. } => {
                ErrorCode::InvalidUpdateVersion
            }
        };
        Failure::new(code, error)
    }
}

impl From<ValidationError> for Failure {
    fn from(error: ValidationError) -> Failure {
        let code = match &error {
            ValidationError::NoBatch(_)
            | ValidationError::MoreThanOneBatch(_)
            | ValidationError::Magic(_)
            | ValidationError::BaseOffset(_)
            | ValidationError::RecordCount { .. }
            | ValidationError::ControlBatch
            | ValidationError::EntryIds
            | ValidationError::NegativeSequence { .. }
            | ValidationError::UnknownCompression(_)
            | ValidationError::Record { .. }
            | ValidationError::InvalidRecords(_) => ErrorCode::InvalidRecord,
            ValidationError::Length(_) | ValidationError::Crc { .. } => ErrorCode::CorruptMessage,
            ValidationError::TooLarge { .. } | ValidationError::DecodedTooLarge { .. } => ErrorCode::MessageTooLarge,
            ValidationError::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            // The caller retries on a worker; clients never see this error.
            ValidationError::EffortExceeded => ErrorCode::UnknownServerError,
            ValidationError::ZstdNotAllowed => ErrorCode::UnsupportedCompressionType,
            ValidationError::LogAppendTimeFromProducer | ValidationError::InvalidTimestamp(_) => {
                ErrorCode::InvalidTimestamp
            }
        };
        let message = Some(error.to_string());
        let record_errors = match error {
            ValidationError::InvalidTimestamp(records) | ValidationError::InvalidRecords(records) => {
                records.into_iter().map(|record| (record.index, record.cause.to_string())).collect()
            }
            _ => Vec::new(),
        };
        Failure { code, message, record_errors }
    }
}
