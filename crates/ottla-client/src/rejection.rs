//! [`Rejection`]: the error code of a response, with the broker's message.

use std::fmt;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::StrBytes;

/// The error code of a response, with the broker's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    code: i16,
    message: Option<String>,
    /// The broker's message about a single record (KIP-467).
    detail: Option<String>,
}

impl Rejection {
    /// The rejection of a response with `code`; `None` if the code is 0.
    pub fn of(code: i16, message: Option<&StrBytes>) -> Option<Rejection> {
        let message = message.map(|message| message.to_string()).filter(|message| !message.is_empty());
        (code != ErrorCode::None.code()).then_some(Rejection { code, message, detail: None })
    }

    /// Returns an error unless `code` is 0.
    pub fn check(code: i16, message: Option<&StrBytes>) -> Result<(), Rejection> {
        Rejection::of(code, message).map_or(Ok(()), Err)
    }

    /// Adds the broker's message about a single record.
    pub(crate) fn with_detail(self, detail: Option<&StrBytes>) -> Rejection {
        Rejection { detail: detail.map(|detail| detail.to_string()), ..self }
    }

    /// The broker's message, if it sent one.
    pub fn message(&self) -> Option<&str> {
        self.message.as_deref()
    }

    /// The code, if it is in Kafka's table.
    pub fn code(&self) -> Option<ErrorCode> {
        ErrorCode::from_code(self.code)
    }

    /// Returns true if Kafka's clients retry after this code.
    pub fn is_retriable(&self) -> bool {
        self.code().is_some_and(|code| code.is_retriable() || code == ErrorCode::ConcurrentTransactions)
    }

    /// Like [`Rejection::is_retriable`], but false for an unknown topic: Kafka's clients wait for its creation, while a user who named it
    /// has made a mistake.
    pub fn is_transient(&self) -> bool {
        self.is_retriable() && self.code() != Some(ErrorCode::UnknownTopicOrPartition)
    }
}

/// A rejection without a message, for a condition that the client detects before a broker would.
impl From<ErrorCode> for Rejection {
    fn from(code: ErrorCode) -> Rejection {
        Rejection { code: code.code(), message: None, detail: None }
    }
}

impl std::error::Error for Rejection {}

/// Shows the broker's message, or else a description of the code, and the code's name. An unknown topic always gets the description,
/// because Kafka's message speaks of what "this server" does not host.
impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.code().map_or_else(|| format!("error {}", self.code), |code| code.name().to_owned());
        let message = self.message().filter(|_| self.code() != Some(ErrorCode::UnknownTopicOrPartition));
        match message.or_else(|| self.code().and_then(description)) {
            Some(text) => write!(f, "{} ({name})", text.trim_end_matches('.'))?,
            None => f.write_str(&name)?,
        }
        self.detail.iter().try_for_each(|detail| write!(f, ": {detail}"))
    }
}

/// Describes the most frequent codes, for responses without a message.
fn description(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::UnknownTopicOrPartition => "there is no such topic or partition",
        ErrorCode::LeaderNotAvailable => "the partition has no leader",
        ErrorCode::MessageTooLarge => "larger than the topic's max.message.bytes",
        ErrorCode::NotEnoughReplicas => "the ISR is smaller than min.insync.replicas",
        ErrorCode::InvalidReplicationFactor => "there are fewer brokers than default.replication.factor requires",
        ErrorCode::RequestTimedOut => "the request timed out",
        ErrorCode::KafkaStorageError => "the broker's disk failed or is full, or its bucket fails",
        ErrorCode::InvalidTopic => "invalid topic name",
        ErrorCode::CoordinatorNotAvailable => "the coordinator is not available",
        ErrorCode::CoordinatorLoadInProgress => "the coordinator is still loading",
        ErrorCode::NotCoordinator => "the broker is not the coordinator, or cannot write to its disk",
        ErrorCode::InvalidGroupId => "invalid group id",
        ErrorCode::GroupIdNotFound => "there is no such group",
        ErrorCode::NonEmptyGroup => "it has members: stop them first",
        ErrorCode::GroupSubscribedToTopic => "a member of the group subscribes to the topic: stop it first",
        ErrorCode::GroupMaxSizeReached => "the group has reached group.max.size",
        ErrorCode::InconsistentGroupProtocol => "the group's members do not support the range assignor",
        ErrorCode::InvalidRecordState => "the consumer does not hold the record: its lock may have ended",
        ErrorCode::ShareSessionLimitReached => "the broker has reached group.share.max.share.sessions",
        ErrorCode::ConcurrentTransactions => "the previous transaction of this id has not completed",
        ErrorCode::UnstableOffsetCommit => "the offset is pending in an open transaction",
        ErrorCode::TopicAuthorizationFailed => "the ACLs of the topic do not allow this",
        ErrorCode::GroupAuthorizationFailed => "the ACLs of the group do not allow this",
        ErrorCode::TransactionalIdAuthorizationFailed => "the ACLs of the transactional id do not allow this",
        ErrorCode::ClusterAuthorizationFailed => "the ACLs of the cluster do not allow this",
        ErrorCode::UnsupportedVersion => "the broker is too old for this",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(code: ErrorCode, message: &'static str) -> String {
        Rejection::of(code.code(), Some(&StrBytes::from_static_str(message))).expect("an error").to_string()
    }

    #[test]
    fn the_brokers_message_is_preferred_and_the_code_is_named() {
        assert_eq!(
            shown(ErrorCode::TopicAlreadyExists, "Topic 'a' exists."),
            "Topic 'a' exists (TOPIC_ALREADY_EXISTS)"
        );
        assert_eq!(
            shown(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition."),
            "there is no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)"
        );
        assert_eq!(
            shown(ErrorCode::MessageTooLarge, ""),
            "larger than the topic's max.message.bytes (MESSAGE_TOO_LARGE)"
        );
        assert_eq!(shown(ErrorCode::InvalidTimestamp, ""), "INVALID_TIMESTAMP");
        assert_eq!(Rejection::of(9999, None).expect("an error").to_string(), "error 9999");
    }

    #[test]
    fn success_is_not_a_rejection() {
        assert_eq!(Rejection::of(0, None), None);
    }

    #[test]
    fn an_unknown_topic_is_retriable_but_not_transient() {
        assert!(Rejection::from(ErrorCode::LeaderNotAvailable).is_transient());
        assert!(!Rejection::from(ErrorCode::UnknownTopicOrPartition).is_transient());
        assert!(Rejection::from(ErrorCode::UnknownTopicOrPartition).is_retriable());
    }
}
