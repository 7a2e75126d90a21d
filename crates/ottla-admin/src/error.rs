//! [`Error`]: the causes for which an operation fails.

use ottla_client::{BrokerError, ClusterError, CoordinatorError};
use ottla_net::CallError;
use ottla_net::transport::Endpoint;
use ottla_protocol::messages::MetadataResponse;
use ottla_protocol::{ApiKey, ErrorCode};

use crate::users::ScramMechanism;
use crate::{Rejection, TopicPartition, log_dirs, mirrors, queues, reassignments, strays};

/// The result of an operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The cause of a failed operation. Messages state the cause only; a front adds advice in its own terms.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No response arrived: a broker is unreachable, closed the connection, timed out, or does not support the request.
    #[error(transparent)]
    Network(#[from] ClusterError),
    /// The listener requires SASL, and the transport does not authenticate.
    #[error("{endpoint} requires SASL authentication")]
    AuthenticationRequired {
        /// The listener.
        endpoint: Endpoint,
        /// The mechanisms that it has enabled.
        mechanisms: Vec<String>,
    },
    /// A broker responded with an error code.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A broker responded with an error code for one of several resources in a request.
    #[error("{resource}: {rejection}")]
    ResourceRejected {
        /// The resource, such as a partition.
        resource: String,
        /// The error code.
        rejection: Rejection,
    },
    /// An operation of the underlying client failed for a cause that has no variant here.
    #[error(transparent)]
    Client(ottla_client::Error),
    /// A response does not match its request, or holds an illegal value.
    #[error("the broker sent an invalid {0} response")]
    InvalidResponse(ApiKey),
    /// No live broker has this id.
    #[error("broker {id} is not running (live brokers: {})", comma_separated(.live))]
    UnknownBroker {
        /// The requested id.
        id: i32,
        /// The ids of the live brokers.
        live: Vec<i32>,
    },
    /// The node to decommission is the only voter of the quorum.
    #[error("node {0} is the only voter")]
    OnlyVoter(i32),
    /// The cluster lacks the feature that holds Ottla's metadata version.
    #[error("this is not an Ottla cluster")]
    NotOttla,
    /// A single node cannot grow into a cluster until it has these entries in `advertised.listeners`, with a real `HOST`.
    #[error("this node advertises no address at which other nodes can reach it")]
    NotAdvertised(Vec<String>),
    /// A reassignment cannot be planned, or did not reach its goal.
    #[error(transparent)]
    Reassignment(#[from] reassignments::Error),
    /// Replicas cannot move to another log directory.
    #[error(transparent)]
    Relocation(#[from] log_dirs::Error),
    /// Set-aside records cannot be adopted.
    #[error(transparent)]
    Adoption(#[from] strays::Error),
    /// An operation on a queue cannot be carried out.
    #[error(transparent)]
    Queue(#[from] queues::Error),
    /// A call about the backup has failed.
    #[error(transparent)]
    Backup(#[from] crate::backup::CallError),
    /// A call about mirrors has failed.
    #[error(transparent)]
    Mirror(#[from] mirrors::CallError),
    /// The broker does not know calls about mirrors.
    #[error("this cluster has no mirrors: it runs Apache Kafka")]
    MirrorsUnsupported,
    /// A promotion or a failover has begun, but the brokers could not be asked for its outcome.
    #[error("the promotion has begun and goes on by itself, but its state cannot be read")]
    PromotionUnconfirmed(#[source] Box<Error>),
    /// An ACL has a resource type, pattern type, operation or permission from a newer version.
    #[error("the cluster has a type of ACL that this version does not support")]
    UnknownAclType,
    /// A quota has an entity type from a newer version.
    #[error("this version does not support quotas for the entity type {0}")]
    UnknownQuotaEntity(String),
    /// A new password took effect for some mechanisms only.
    #[error("the password was changed, but not for {mechanism}")]
    PartialPassword {
        /// The first mechanism that may still have the old password.
        mechanism: ScramMechanism,
        /// The error of its request.
        source: Box<Error>,
    },
    /// The topic does not exist.
    #[error("topic {0} does not exist")]
    UnknownTopic(String),
    /// The topic exists, but has fewer partitions.
    #[error("topic {topic} has no partition {partition}: it has {count}, numbered from 0")]
    UnknownPartition {
        /// The topic.
        topic: String,
        /// The requested partition.
        partition: i32,
        /// The topic's partition count.
        count: usize,
    },
    /// The requested partition count is lower than the current one.
    #[error("topic {topic} has {count} partitions, and the count cannot be reduced")]
    FewerPartitions {
        /// The topic.
        topic: String,
        /// The topic's partition count.
        count: usize,
    },
    /// The offset is greater than the high watermark.
    #[error("partition {} of {} ends at offset {end}, before {offset}", .partition.partition, .partition.topic)]
    OffsetBeyondEnd {
        /// The partition.
        partition: TopicPartition,
        /// The requested offset.
        offset: i64,
        /// The high watermark.
        end: i64,
    },
    /// The group does not exist.
    #[error("group {0} does not exist")]
    UnknownGroup(String),
    /// The offsets of the group cannot be reset, because it has members.
    #[error("group {0} has active members")]
    ActiveGroup(String),
    /// The group has no committed offset to shift.
    #[error("there is no committed offset to shift in partition {} of {}", .0.partition, .0.topic)]
    NoCommittedOffset(TopicPartition),
    /// The group has no committed offset in the partition, or has read all of it.
    #[error("group {group} has no unread record after a committed offset in partition {} of {}", .partition.partition, .partition.topic)]
    NothingToSkip {
        /// The group's id.
        group: String,
        /// The partition.
        partition: TopicPartition,
    },
    /// The partition has no record at the offset: it is deleted, compacted away, a transaction marker, or not written yet.
    #[error("partition {} of {} has no record at offset {offset}", .partition.partition, .partition.topic)]
    UnknownRecord {
        /// The partition.
        partition: TopicPartition,
        /// The requested offset.
        offset: i64,
    },
    /// The partition has records from the offset on, but they have not arrived in time.
    #[error("timed out reading offset {offset} of partition {} of {}: {delay}", .partition.partition, .partition.topic)]
    RecordsDelayed {
        /// The partition.
        partition: TopicPartition,
        /// The first offset that was not read.
        offset: i64,
        /// The reason.
        delay: crate::records::Delay,
    },
    /// A record is needed whole, and cannot be read within the reader's limits.
    #[error("the record at offset {offset} cannot be read whole: {reason}")]
    RecordTooLarge {
        /// The record's offset.
        offset: i64,
        /// The limit.
        reason: String,
    },
    /// The transactional id does not exist.
    #[error("transactional id {0} does not exist")]
    UnknownTransactionalId(String),
    /// The transactional id has nothing to abort.
    #[error("{transactional_id} has no transaction that can be aborted: its state is {state}")]
    NoOngoingTransaction {
        /// The transactional id.
        transactional_id: String,
        /// Kafka's name of its state.
        state: String,
    },
    /// No open transaction starts at the offset.
    #[error("no open transaction starts at offset {start_offset} in partition {} of {}", .partition.partition, .partition.topic)]
    NoOpenTransaction {
        /// The partition.
        partition: TopicPartition,
        /// The requested offset.
        start_offset: i64,
    },
    /// A coordinator knows the transaction and will complete it, so it must not be aborted in a single partition.
    #[error("the transaction is not hanging")]
    NotHanging {
        /// The transaction's id.
        transactional_id: String,
    },
    /// A transaction cannot be proven to hang, because not all coordinators could be queried.
    #[error("cannot query all transaction coordinators, and an unavailable one may still commit")]
    CoordinatorsUnavailable(#[source] Box<Error>),
    /// One request changes the same config twice.
    #[error("{0} is given twice: a config can be changed only once per request")]
    DuplicateConfig(String),
}

impl Error {
    /// The broker's rejection, if that is the cause.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Error::Rejected(rejection) | Error::ResourceRejected { rejection, .. } => Some(rejection),
            Error::Client(error) => error.rejection(),
            _ => None,
        }
    }

    /// The broker's error code, if a rejection is the cause.
    pub fn code(&self) -> Option<ErrorCode> {
        self.rejection()?.code()
    }

    /// Returns true if no response arrived, and a retry may get one.
    pub fn is_network_failure(&self) -> bool {
        matches!(self, Error::Network(error) if error.is_retriable())
    }

    /// Returns true if records were rejected because their topic is mirrored.
    pub fn is_read_only_mirror(&self) -> bool {
        let message = self.rejection().and_then(Rejection::message);
        message.is_some_and(|message| message.starts_with(ottla_metadata::Topic::READ_ONLY))
    }

    /// Returns true if the broker is too old for the request.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Error::Network(ClusterError::Broker(BrokerError::NotServed { .. })))
            || self.code() == Some(ErrorCode::UnsupportedVersion)
    }

    /// Returns true if a retry may succeed, at this broker or another.
    pub(crate) fn is_transient(&self) -> bool {
        self.is_network_failure()
            || self.rejection().is_some_and(Rejection::is_transient)
            || matches!(self, Error::RecordsDelayed { .. })
            || matches!(self, Error::Backup(crate::backup::CallError::Unavailable(_)))
    }

    /// Returns true if no broker accepted a connection.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(self, Error::Network(ClusterError::NoBroker(_)))
    }

    /// The broker that closed its connection during a request, if that is the cause.
    pub(crate) fn closed_endpoint(&self) -> Option<&Endpoint> {
        match self {
            Error::Network(ClusterError::Broker(BrokerError::Call { endpoint, source: CallError::Closed, .. })) => {
                Some(endpoint)
            }
            _ => None,
        }
    }

    /// The error that a broker would send for a partition that has no leader in the metadata. It is transient.
    pub(crate) fn no_leader() -> Error {
        Rejection::from(ErrorCode::LeaderNotAvailable).into()
    }

    /// The error for the `rejection` of one `resource`.
    pub(crate) fn rejected(resource: impl ToString, rejection: Rejection) -> Error {
        Error::ResourceRejected { resource: resource.to_string(), rejection }
    }

    /// Names the `resource` of a rejection. Other errors already name the broker at fault, and stay as they are.
    pub(crate) fn about(self, resource: impl ToString) -> Error {
        match self {
            Error::Rejected(rejection) => Error::rejected(resource, rejection),
            other => other,
        }
    }

    /// The error for a broker that `metadata` does not list.
    pub(crate) fn unknown_broker(id: i32, metadata: &MetadataResponse) -> Error {
        Error::UnknownBroker { id, live: metadata.brokers.iter().map(|broker| broker.node_id.0).collect() }
    }
}

impl From<ottla_client::Error> for Error {
    fn from(error: ottla_client::Error) -> Error {
        match error {
            ottla_client::Error::Cluster(error) => Error::Network(error),
            ottla_client::Error::Rejected(rejection) => Error::Rejected(rejection),
            other => Error::Client(other),
        }
    }
}

impl From<BrokerError> for Error {
    fn from(error: BrokerError) -> Error {
        Error::Network(error.into())
    }
}

impl From<CoordinatorError> for Error {
    fn from(error: CoordinatorError) -> Error {
        ottla_client::Error::from(error).into()
    }
}

pub(crate) fn comma_separated(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}
