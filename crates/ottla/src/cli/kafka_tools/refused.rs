//! [`Refused`]: a broker's refusal as Kafka's tools print it. Scripts look for the names of Java's exceptions and for the broker's words.

use std::fmt;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::StrBytes;

use crate::cli::refusal::Refusal;

/// The package of Java's exceptions for errors of a broker.
const PACKAGE: &str = "org.apache.kafka.common.errors";

/// A permanent refusal.
#[derive(Debug)]
pub(super) struct Refused {
    exception: &'static str,
    /// The broker's words, or our own if it sent none.
    pub(super) words: String,
}

impl std::error::Error for Refused {}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PACKAGE}.{}: {}", self.exception, self.words)
    }
}

impl Refused {
    /// Returns an error if `code` is one. Transient errors stay refusals, which `Session::retrying` retries.
    pub(super) fn check(code: i16, words: Option<&StrBytes>) -> anyhow::Result<()> {
        match Refusal::of(code, words) {
            None => Ok(()),
            Some(refusal) if refusal.is_transient() => Err(refusal.into()),
            Some(refusal) => Err(Refused::of(&refusal).into()),
        }
    }

    /// The refusal with the broker's words, if it has them.
    pub(super) fn of(refusal: &Refusal) -> Refused {
        Refused {
            exception: exception(refusal.code()),
            words: refusal.words().map_or_else(|| refusal.to_string(), str::to_owned),
        }
    }

    /// Puts a broker's refusal into these words. Other errors stay as they are.
    pub(super) fn translate(error: anyhow::Error) -> anyhow::Error {
        error.downcast::<Refusal>().map_or_else(|other| other, |refusal| Refused::of(&refusal).into())
    }

    /// A refusal that no broker has sent.
    pub(super) fn new(code: ErrorCode, words: String) -> Refused {
        Refused { exception: exception(Some(code)), words }
    }
}

/// The words for the user about any error: the broker's own if it was one that refused.
pub(super) fn words(error: &anyhow::Error) -> String {
    error.downcast_ref::<Refused>().map_or_else(|| format!("{error:#}"), |refused| refused.words.clone())
}

/// The name of Java's exception for an error code. Source: Kafka `Errors`.
fn exception(code: Option<ErrorCode>) -> &'static str {
    match code {
        Some(ErrorCode::TopicAlreadyExists) => "TopicExistsException",
        Some(ErrorCode::UnknownTopicOrPartition) => "UnknownTopicOrPartitionException",
        Some(ErrorCode::InvalidTopic) => "InvalidTopicException",
        Some(ErrorCode::OffsetOutOfRange) => "OffsetOutOfRangeException",
        Some(ErrorCode::PolicyViolation) => "PolicyViolationException",
        Some(ErrorCode::RequestTimedOut) => "TimeoutException",
        Some(ErrorCode::InvalidPartitions) => "InvalidPartitionsException",
        Some(ErrorCode::InvalidReplicationFactor) => "InvalidReplicationFactorException",
        Some(ErrorCode::InvalidReplicaAssignment) => "InvalidReplicaAssignmentException",
        Some(ErrorCode::InvalidRequest) => "InvalidRequestException",
        Some(ErrorCode::InvalidConfig) => "InvalidConfigurationException",
        Some(ErrorCode::GroupIdNotFound) => "GroupIdNotFoundException",
        Some(ErrorCode::NonEmptyGroup) => "GroupNotEmptyException",
        Some(ErrorCode::GroupSubscribedToTopic) => "GroupSubscribedToTopicException",
        Some(ErrorCode::PreferredLeaderNotAvailable) => "PreferredLeaderNotAvailableException",
        Some(ErrorCode::EligibleLeadersNotAvailable) => "EligibleLeadersNotAvailableException",
        Some(ErrorCode::TopicAuthorizationFailed) => "TopicAuthorizationException",
        Some(ErrorCode::GroupAuthorizationFailed) => "GroupAuthorizationException",
        Some(ErrorCode::ClusterAuthorizationFailed) => "ClusterAuthorizationException",
        Some(ErrorCode::SecurityDisabled) => "SecurityDisabledException",
        Some(ErrorCode::ResourceNotFound) => "ResourceNotFoundException",
        Some(ErrorCode::UnacceptableCredential) => "UnacceptableCredentialException",
        _ => "ApiException",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_javas_exception_and_has_the_brokers_words() {
        let told = StrBytes::from_static_str("Topic 't' already exists.");
        let refused = Refused::check(ErrorCode::TopicAlreadyExists.code(), Some(&told)).unwrap_err();
        assert_eq!(words(&refused), "Topic 't' already exists.");
        let expected = "org.apache.kafka.common.errors.TopicExistsException: Topic 't' already exists.";
        assert_eq!(refused.to_string(), expected);
        let transient = Refused::check(ErrorCode::NotController.code(), None).unwrap_err();
        assert!(transient.is::<Refusal>());
    }
}
