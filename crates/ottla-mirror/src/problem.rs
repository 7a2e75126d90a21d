//! Turns the errors of a source into [`Problem`]s, whose kind determines the remedy.

use std::error::Error;
use std::io;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_client::{BrokerError, ClusterError, Rejection, with_causes};
use ottla_metadata::Mirror;
use ottla_net::CallError;
use ottla_protocol::messages::MetadataResponse;
use ottla_protocol::{ApiKey, ErrorCode};

use crate::sources::Unusable;

/// The problem of a broker that has not responded.
pub(crate) fn of_broker(error: &BrokerError) -> Problem {
    match error {
        BrokerError::Unreachable { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => {
            match source.get_ref().and_then(|cause| cause.downcast_ref::<Unusable>()) {
                Some(unusable) => Problem::new(ProblemKind::SourceNotConfigured, unusable),
                None => of(ProblemKind::AuthenticationFailed, "failed to authenticate to the source", error),
            }
        }
        BrokerError::Call { api: ApiKey::ApiVersions, source: CallError::Closed, .. } => {
            let summary = "the source closes new connections, as it does if security.protocol lacks its TLS";
            of(ProblemKind::SourceUnreachable, summary, error)
        }
        BrokerError::NotServed { .. } => of(ProblemKind::SourceTooOld, "the source's version does not fit", error),
        _ => of(ProblemKind::SourceUnreachable, "the source does not respond", error),
    }
}

/// The problem of a cluster that has not responded. Of several brokers, one that has rejected us says the most.
pub(crate) fn of_cluster(error: &ClusterError) -> Problem {
    match error {
        ClusterError::Broker(error) => of_broker(error),
        ClusterError::NoBroker(errors) => match errors.iter().min_by_key(|error| error.is_retriable()) {
            Some(error) => of_broker(error),
            None => of(ProblemKind::SourceUnreachable, "the source does not respond", error),
        },
    }
}

/// The problem of a failed operation of a client.
pub(crate) fn of_client(error: &ottla_client::Error) -> Problem {
    match error {
        ottla_client::Error::Cluster(error) => of_cluster(error),
        ottla_client::Error::TimedOut { .. } => {
            of(ProblemKind::SourceUnreachable, "the source does not respond", error)
        }
        _ => of_response(error.code(), error),
    }
}

/// The problem of a failed operation of an admin client.
pub(crate) fn of_admin(error: &ottla_admin::Error) -> Problem {
    match error {
        ottla_admin::Error::Network(error) => of_cluster(error),
        ottla_admin::Error::Client(error) => of_client(error),
        ottla_admin::Error::AuthenticationRequired { mechanisms, .. } => {
            let message = format!("the source's broker {error}, with one of: {}", mechanisms.join(", "));
            Problem::new(ProblemKind::AuthenticationFailed, message)
        }
        ottla_admin::Error::UnknownTopic(_) | ottla_admin::Error::UnknownPartition { .. } => {
            of_response(Some(ErrorCode::UnknownTopicOrPartition), error)
        }
        _ => of_response(error.code(), error),
    }
}

/// The problem of a response with this error code.
pub(crate) fn of_code(code: i16) -> Problem {
    let rejection = Rejection::of(code, None).unwrap_or(ErrorCode::UnknownServerError.into());
    of_response(rejection.code(), &rejection)
}

/// Checks that `response` comes from the cluster that `mirror` was created for.
pub(crate) fn check_cluster_id(mirror: &Mirror, response: &MetadataResponse) -> Result<(), Problem> {
    let expected = mirror.source_cluster_id.as_str();
    match response.cluster_id.as_deref().unwrap_or_default() {
        found if found == expected => Ok(()),
        found => {
            let message = format!("the source's address leads to the cluster '{found}', and not to '{expected}'");
            Err(Problem::new(ProblemKind::WrongCluster, message))
        }
    }
}

fn of_response(code: Option<ErrorCode>, error: &dyn Error) -> Problem {
    of(code.map_or(ProblemKind::Other, kind_of), "the source responds with an error", error)
}

fn kind_of(code: ErrorCode) -> ProblemKind {
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed => ProblemKind::AccessDenied,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => ProblemKind::TopicMissing,
        ErrorCode::UnsupportedVersion => ProblemKind::SourceTooOld,
        _ if code.is_retriable() => ProblemKind::SourceUnreachable,
        _ => ProblemKind::Other,
    }
}

/// A problem whose message has `summary`, `error` and all its causes.
fn of(kind: ProblemKind, summary: &str, error: &dyn Error) -> Problem {
    Problem { kind, message: format!("{summary}: {}", with_causes(error)) }
}

#[cfg(test)]
mod tests {
    use ottla_net::transport::Endpoint;

    use super::*;

    fn unreachable(host: &str, kind: io::ErrorKind, cause: &str) -> BrokerError {
        BrokerError::Unreachable { endpoint: Endpoint::new(host, 9092), source: io::Error::new(kind, cause) }
    }

    #[test]
    fn a_rejected_password_says_more_than_a_broker_that_is_down() {
        let down = || unreachable("a", io::ErrorKind::TimedOut, "timed out");
        let expected = "the source does not respond: connect to a:9092: timed out";
        assert_eq!(of_broker(&down()), Problem::new(ProblemKind::SourceUnreachable, expected));
        let both = ClusterError::NoBroker(vec![down(), unreachable("b", io::ErrorKind::PermissionDenied, "bad login")]);
        let expected = "failed to authenticate to the source: connect to b:9092: bad login";
        assert_eq!(of_admin(&both.into()), Problem::new(ProblemKind::AuthenticationFailed, expected));
    }

    #[test]
    fn an_error_code_has_the_kind_of_its_remedy() {
        for (code, kind) in [
            (ErrorCode::GroupAuthorizationFailed.code(), ProblemKind::AccessDenied),
            (ErrorCode::UnknownTopicId.code(), ProblemKind::TopicMissing),
            (ErrorCode::NotLeaderOrFollower.code(), ProblemKind::SourceUnreachable),
            (ErrorCode::InvalidRequest.code(), ProblemKind::Other),
            (30_000, ProblemKind::Other),
        ] {
            assert_eq!(of_code(code).kind, kind, "{code}");
        }
    }
}
