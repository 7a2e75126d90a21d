//! [`Refusal`]: an error code of a broker, explained to the user.

use std::fmt;

use ottla_client::BrokerError;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::StrBytes;

/// A response's error.
#[derive(Debug)]
pub(super) struct Refusal {
    /// The number on the wire.
    code: i16,
    /// The broker's message, if it sent one.
    words: Option<String>,
}

impl std::error::Error for Refusal {}

/// Shows the broker's message, or else our own, and the name of the code. For a topic that does not exist the message is always our own,
/// because Kafka's speaks of what "this server" does not host.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.code().map_or_else(|| format!("error {}", self.code), |code| code.name().to_owned());
        let brokers = self.words.as_deref().filter(|_| self.code() != Some(ErrorCode::UnknownTopicOrPartition));
        match brokers.or_else(|| self.code().and_then(plain_words)) {
            Some(words) => write!(f, "{} ({name})", words.trim_end_matches('.')),
            None => f.write_str(&name),
        }
    }
}

impl Refusal {
    /// The refusal of a response with `code`; `None` if the code is 0.
    pub(super) fn of(code: i16, words: Option<&StrBytes>) -> Option<Refusal> {
        let words = words.map(|words| words.to_string()).filter(|words| !words.is_empty());
        (code != ErrorCode::None.code()).then_some(Refusal { code, words })
    }

    /// Returns an error if `code` is one.
    pub(super) fn check(code: i16, words: Option<&StrBytes>) -> Result<(), Refusal> {
        Refusal::of(code, words).map_or(Ok(()), Err)
    }

    /// The refusal for a partition that has no leader in the metadata, with the code that a broker would return.
    pub(super) fn no_leader() -> Refusal {
        Refusal { code: ErrorCode::LeaderNotAvailable.code(), words: None }
    }

    /// The broker's message, if it sent one.
    pub(super) fn words(&self) -> Option<&str> {
        self.words.as_deref()
    }

    /// The code, if it is in Kafka's table.
    pub(super) fn code(&self) -> Option<ErrorCode> {
        ErrorCode::from_code(self.code)
    }

    /// Returns true if a retry may succeed. A topic that does not exist is retriable for Kafka's clients, because it may be created soon;
    /// for a user it is a mistake.
    pub(super) fn is_transient(&self) -> bool {
        self.is_retriable() && self.code() != Some(ErrorCode::UnknownTopicOrPartition)
    }

    /// Returns true if Kafka's clients retry after this code.
    pub(super) fn is_retriable(&self) -> bool {
        self.code().is_some_and(|code| code.is_retriable() || code == ErrorCode::ConcurrentTransactions)
    }
}

/// Our messages for the most frequent codes, for responses that have only the code.
fn plain_words(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::UnknownTopicOrPartition => "there is no such topic or partition",
        ErrorCode::LeaderNotAvailable => "the partition has no leader",
        ErrorCode::MessageTooLarge => "larger than the topic's max.message.bytes",
        ErrorCode::NotEnoughReplicas => "fewer replicas are in sync than min.insync.replicas asks for",
        ErrorCode::InvalidReplicationFactor => "there are fewer brokers than default.replication.factor asks for",
        ErrorCode::RequestTimedOut => "not in time",
        ErrorCode::KafkaStorageError => "the broker's disk failed or is full",
        ErrorCode::InvalidTopic => "no legal name for a topic",
        ErrorCode::CoordinatorNotAvailable => "no broker coordinates the group now",
        ErrorCode::CoordinatorLoadInProgress => "the group's coordinator is still loading it",
        ErrorCode::NotCoordinator => "the broker does not coordinate the group now, or its disk takes no records",
        ErrorCode::InvalidGroupId => "no legal name for a group",
        ErrorCode::GroupIdNotFound => "there is no such group",
        ErrorCode::NonEmptyGroup => "it has members: stop them first",
        ErrorCode::GroupSubscribedToTopic => "a member of the group subscribes to the topic: stop it first",
        ErrorCode::GroupMaxSizeReached => "it has as many members as group.max.size allows",
        ErrorCode::InconsistentGroupProtocol => {
            "its members assign partitions in no way that this command knows (range)"
        }
        ErrorCode::ConcurrentTransactions => "the last transaction of the id has not ended yet",
        ErrorCode::UnstableOffsetCommit => "a transaction has committed the offset, and has not ended yet",
        ErrorCode::TopicAuthorizationFailed => "the ACLs of the topic do not allow this",
        ErrorCode::GroupAuthorizationFailed => "the ACLs of the group do not allow this",
        ErrorCode::TransactionalIdAuthorizationFailed => "the ACLs of the transactional id do not allow this",
        ErrorCode::ClusterAuthorizationFailed => "the ACLs of the cluster do not allow this",
        ErrorCode::UnsupportedVersion => "the broker is too old for this",
        _ => return None,
    })
}

/// Returns true if the broker is too old for a request.
pub(super) fn is_not_served(error: &anyhow::Error) -> bool {
    let of_broker = |error: &BrokerError| matches!(error, BrokerError::NotServed { .. });
    let of_cluster = |error: &ottla_client::ClusterError| match error {
        ottla_client::ClusterError::Broker(error) => of_broker(error),
        ottla_client::ClusterError::NoBroker(_) => false,
    };
    let refused = error.downcast_ref().and_then(Refusal::code) == Some(ErrorCode::UnsupportedVersion);
    refused || error.downcast_ref().is_some_and(of_broker) || error.downcast_ref().is_some_and(of_cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(code: ErrorCode, words: Option<&'static str>) -> Refusal {
        let words = words.map(StrBytes::from_static_str);
        Refusal::of(code.code(), words.as_ref()).expect("an error")
    }

    #[test]
    fn the_brokers_words_come_first_and_the_code_is_named() {
        let exists = refusal(ErrorCode::TopicAlreadyExists, Some("Topic 'a' already exists."));
        assert_eq!(exists.to_string(), "Topic 'a' already exists (TOPIC_ALREADY_EXISTS)");
        let missing =
            refusal(ErrorCode::UnknownTopicOrPartition, Some("This server does not host this topic-partition."));
        assert_eq!(missing.to_string(), "there is no such topic or partition (UNKNOWN_TOPIC_OR_PARTITION)");
        let silent = refusal(ErrorCode::MessageTooLarge, None);
        assert_eq!(silent.to_string(), "larger than the topic's max.message.bytes (MESSAGE_TOO_LARGE)");
        assert_eq!(refusal(ErrorCode::InvalidTimestamp, Some("")).to_string(), "INVALID_TIMESTAMP");
        assert_eq!(Refusal::of(9999, None).expect("an error").to_string(), "error 9999");
    }

    #[test]
    fn success_is_no_refusal() {
        assert!(Refusal::of(0, None).is_none());
    }

    #[test]
    fn a_missing_topic_is_not_retried() {
        assert!(refusal(ErrorCode::LeaderNotAvailable, None).is_transient());
        assert!(!refusal(ErrorCode::UnknownTopicOrPartition, None).is_transient());
        assert!(refusal(ErrorCode::UnknownTopicOrPartition, None).is_retriable());
    }
}
