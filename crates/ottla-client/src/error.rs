//! [`Error`]: the error of producers, consumers and offset lookups.

use ottla_protocol::{ApiKey, ErrorCode};

use crate::{BrokerError, ClusterError, CoordinatorError, Rejection};

/// The result of an operation of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason that an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No response arrived.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A broker rejected the request.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A broker rejected the request for one topic.
    #[error("topic {topic}")]
    Topic {
        /// The topic.
        topic: String,
        /// The broker's error.
        source: Rejection,
    },
    /// A broker rejected the request for one partition.
    #[error("partition {partition} of {topic}")]
    Partition {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The broker's error.
        source: Rejection,
    },
    /// The coordinator rejected a member for a reason that rejoining does not resolve.
    #[error("join group {group}")]
    Join {
        /// The group id.
        group: String,
        /// The coordinator's error.
        source: Rejection,
    },
    /// A producer's timeout expired before it could send a batch, or a share consumer's during a heartbeat.
    #[error("timed out waiting for {awaited}")]
    TimedOut {
        /// The thing that the client was waiting for.
        awaited: &'static str,
    },
    /// A consumer that stops at the end has got no records for its whole timeout, although it has not reached that.
    #[error(
        "timed out reading offset {offset} of partition {partition} of {topic}: its leader may be waiting for the bucket"
    )]
    RecordsDelayed {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The first offset that was not read.
        offset: i64,
    },
    /// A response lacks a topic or partition that the request named.
    #[error("the broker's {api} response is incomplete")]
    IncompleteResponse {
        /// The API.
        api: ApiKey,
    },
    /// A fetched batch cannot be decoded, or fails its CRC check.
    #[error("partition {partition}: the batch at offset {offset} is corrupt: {reason}")]
    CorruptBatch {
        /// The partition's index.
        partition: i32,
        /// The batch's base offset, or the fetch offset if its header is unreadable.
        offset: i64,
        /// The defect.
        reason: String,
    },
    /// An acquired record decompresses to more than this process reads.
    #[error("partition {partition}: the record at offset {offset} has more than {limit} bytes when it is decompressed")]
    RecordTooLarge {
        /// The partition's index.
        partition: i32,
        /// The record's offset.
        offset: i64,
        /// The limit in bytes.
        limit: usize,
    },
}

impl Error {
    /// The broker's error, if the operation failed with one.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Error::Rejected(source)
            | Error::Topic { source, .. }
            | Error::Partition { source, .. }
            | Error::Join { source, .. } => Some(source),
            Error::Cluster(_)
            | Error::TimedOut { .. }
            | Error::RecordsDelayed { .. }
            | Error::IncompleteResponse { .. }
            | Error::CorruptBatch { .. }
            | Error::RecordTooLarge { .. } => None,
        }
    }

    /// The broker's error code, if the operation failed with one that is in Kafka's table.
    pub fn code(&self) -> Option<ErrorCode> {
        self.rejection()?.code()
    }

    /// Returns true if no response arrived, and a retry may get one.
    pub fn is_network_failure(&self) -> bool {
        matches!(self, Error::TimedOut { .. }) || matches!(self, Error::Cluster(error) if error.is_retriable())
    }

    /// See [`ClusterError::is_abandoned`].
    pub fn is_abandoned(&self) -> bool {
        matches!(self, Error::Cluster(error) if error.is_abandoned())
    }

    /// Returns true if Kafka's clients retry after this error.
    pub fn is_retriable(&self) -> bool {
        self.is_network_failure() || self.rejection().is_some_and(Rejection::is_retriable)
    }

    /// Like [`Error::is_retriable`], but false for an unknown topic.
    pub fn is_transient(&self) -> bool {
        self.is_network_failure() || self.rejection().is_some_and(Rejection::is_transient)
    }
}

impl From<BrokerError> for Error {
    fn from(error: BrokerError) -> Error {
        Error::Cluster(error.into())
    }
}

impl From<CoordinatorError> for Error {
    fn from(error: CoordinatorError) -> Error {
        match error {
            CoordinatorError::Cluster(error) => error.into(),
            CoordinatorError::Refused { code, words } => {
                Rejection::of(code, words.as_ref()).unwrap_or(ErrorCode::UnknownServerError.into()).into()
            }
        }
    }
}

/// The message of `error` and of each of its causes, with colons between them.
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
