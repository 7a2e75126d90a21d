//! [`ApiException`]: a broker's rejection as Kafka's tools print it. Scripts look for the name of Java's exception and the message.

use ottla_admin::Rejection;
use ottla_protocol::ErrorCode;

/// The package of Java's exceptions for errors of a broker.
const PACKAGE: &str = "org.apache.kafka.common.errors";

/// A permanent rejection.
#[derive(Debug, thiserror::Error)]
#[error("{PACKAGE}.{class}: {message}")]
pub(super) struct ApiException {
    class: &'static str,
    /// The broker's message, or our own if it sent none.
    pub(super) message: String,
}

impl ApiException {
    /// The exception for `rejection`.
    pub(super) fn of(rejection: &Rejection) -> ApiException {
        ApiException {
            class: class(rejection.code()),
            message: rejection.message().map_or_else(|| rejection.to_string(), str::to_owned),
        }
    }

    /// Converts a broker's rejection to this form. Other errors stay as they are.
    pub(super) fn translate(error: anyhow::Error) -> anyhow::Error {
        let of_admin = error.downcast_ref().and_then(ottla_admin::Error::rejection);
        of_admin.or(error.downcast_ref()).map(ApiException::of).map_or(error, Into::into)
    }

    /// Like [`ApiException::translate`], but a transient rejection that has outlasted the timeout stays as it is.
    pub(super) fn if_permanent(error: ottla_admin::Error) -> anyhow::Error {
        let permanent = error.rejection().filter(|rejection| !rejection.is_transient()).map(ApiException::of);
        permanent.map_or_else(|| error.into(), Into::into)
    }

    /// An exception for a condition that the tool detects itself.
    pub(super) fn new(code: ErrorCode, message: String) -> ApiException {
        ApiException { class: class(Some(code)), message }
    }
}

/// The message of any error, without the name of an exception.
pub(super) fn message(error: &anyhow::Error) -> String {
    error.downcast_ref::<ApiException>().map_or_else(|| format!("{error:#}"), |exception| exception.message.clone())
}

/// The name of Java's exception for an error code. Source: Kafka `Errors`.
fn class(code: Option<ErrorCode>) -> &'static str {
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
    fn a_permanent_rejection_names_javas_exception_and_has_the_brokers_message() {
        let converted = |code: ErrorCode| {
            ApiException::if_permanent(
                Rejection::of(code.code(), Some(&"Topic 't' already exists.".into())).unwrap().into(),
            )
        };
        let exists = converted(ErrorCode::TopicAlreadyExists);
        assert_eq!(message(&exists), "Topic 't' already exists.");
        assert_eq!(
            exists.to_string(),
            "org.apache.kafka.common.errors.TopicExistsException: Topic 't' already exists."
        );
        assert!(!converted(ErrorCode::NotController).is::<ApiException>());
    }
}
