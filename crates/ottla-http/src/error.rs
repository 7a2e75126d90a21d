//! [`Error`]: a failed request, with its status code. Its JSON has the form that Confluent's REST proxy has.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use ottla_admin::backup;
use ottla_admin::mirrors::CallError;
use ottla_admin::queues;
use ottla_admin::text::with_causes;
use ottla_protocol::ErrorCode;
use ottla_security::sasl::LoginError;
use schemars::JsonSchema;
use serde::Serialize;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The longest message, in bytes. It may repeat what the client has sent.
const MESSAGE_BYTES_MAX: usize = 1000;

/// The cause of a failed request.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Error {
    #[serde(skip)]
    pub(crate) status: StatusCode,
    /// The HTTP status and two more digits: 40401 for an unknown topic, 40402 for an unknown partition.
    pub(crate) error_code: u32,
    /// The cause in words.
    pub(crate) message: String,
    /// The kind of resource whose ACLs have denied the request, in the words of a route's needs.
    #[serde(skip)]
    pub(crate) denied: Option<&'static str>,
}

impl Error {
    pub(crate) fn new(status: StatusCode, message: impl ToString) -> Error {
        let mut message = message.to_string();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        let detail = if status == StatusCode::NOT_FOUND { 0 } else { 1 };
        Error { status, error_code: u32::from(status.as_u16()) * 100 + detail, message, denied: None }
    }

    pub(crate) fn invalid(message: impl ToString) -> Error {
        Error::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn forbidden(message: impl ToString) -> Error {
        Error::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn with_code(self, error_code: u32) -> Error {
        Error { error_code, ..self }
    }

    /// Adds to a denial those ACLs among the route's `needs` that may be missing.
    pub(crate) fn naming_acls(self, needs: &[&str]) -> Error {
        let Some(resource) = self.denied else { return self };
        let acls = Vec::from_iter(needs.iter().copied().filter(|need| need.ends_with(resource)));
        // An operation knows better what it needs on the resources that the path does not name.
        if acls.is_empty() || self.message.contains("the request needs") {
            return self;
        }
        Error { message: format!("{}: the request needs {}", self.message, acls.join(" and ")), ..self }
    }

    /// The whole response, for a connection on which hyper does not write one.
    pub(crate) fn to_raw(&self) -> Vec<u8> {
        let body = crate::json::to_line(self);
        let head =
            format!("HTTP/1.1 {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n", self.status, body.len());
        [head.as_bytes(), b"connection: close\r\n\r\n", &body].concat()
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let content_type = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        let mut response = (self.status, content_type, crate::json::to_line(&self)).into_response();
        if matches!(self.status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl From<ottla_admin::Error> for Error {
    fn from(error: ottla_admin::Error) -> Error {
        use ottla_admin::Error as Cause;
        let status = match &error {
            Cause::UnknownTopic(_) => return Error::new(StatusCode::NOT_FOUND, error).with_code(40401),
            Cause::UnknownPartition { .. } => return Error::new(StatusCode::NOT_FOUND, error).with_code(40402),
            Cause::ActiveGroup(_) => return Error::new(StatusCode::CONFLICT, format_args!("{error}: stop them first")),
            Cause::UnknownGroup(_) | Cause::UnknownRecord { .. } | Cause::UnknownTransactionalId(_) => {
                StatusCode::NOT_FOUND
            }
            Cause::NothingToSkip { .. } | Cause::Reassignment(_) => StatusCode::CONFLICT,
            Cause::Queue(queues::Error::UnknownQueue(_)) => {
                return Error::new(StatusCode::NOT_FOUND, format_args!("{error}: `ottla queue create` makes it one"));
            }
            Cause::Queue(
                queues::Error::UnknownDeadJob { .. }
                | queues::Error::UnknownJob(_)
                | queues::Error::UnknownId(_)
                | queues::Error::UnknownSchedule { .. },
            ) => StatusCode::NOT_FOUND,
            Cause::Queue(
                queues::Error::InvalidSchedule(_)
                | queues::Error::InternalTopic(_)
                | queues::Error::OwnDeadLetterTopic(_),
            ) => StatusCode::BAD_REQUEST,
            Cause::Queue(_) => StatusCode::CONFLICT,
            Cause::RecordTooLarge { .. } => {
                return Error::new(
                    StatusCode::UNPROCESSABLE_ENTITY,
                    format_args!("{error}; use the command line or a Kafka client"),
                );
            }
            _ if error.is_read_only_mirror() => StatusCode::CONFLICT,
            Cause::Backup(backup::CallError::Unauthorized) | Cause::Mirror(CallError::Unauthorized) => {
                StatusCode::FORBIDDEN
            }
            Cause::Mirror(CallError::UnknownMirror(_)) => StatusCode::NOT_FOUND,
            Cause::Network(_) | Cause::Backup(_) | Cause::Mirror(CallError::Unavailable(_)) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Cause::RecordsDelayed { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Cause::InvalidResponse(_) => StatusCode::BAD_GATEWAY,
            _ if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                return Error::new(StatusCode::NOT_FOUND, with_causes(&error)).with_code(40401);
            }
            _ => match error.code() {
                Some(code) => status_of(code),
                None if matches!(error, Cause::Client(_)) => StatusCode::SERVICE_UNAVAILABLE,
                None => StatusCode::BAD_REQUEST,
            },
        };
        Error { denied: error.code().and_then(denied_resource), ..Error::new(status, with_causes(&error)) }
    }
}

impl From<ottla_client::Error> for Error {
    fn from(error: ottla_client::Error) -> Error {
        ottla_admin::Error::from(error).into()
    }
}

impl From<ottla_protocol::registry::Error> for Error {
    /// The first three digits of the registry's code are the status. The others mean something else in this API.
    fn from(error: ottla_protocol::registry::Error) -> Error {
        let code = error.kind as u16;
        let status = StatusCode::from_u16(if code < 1000 { code } else { code / 100 });
        Error::new(status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), error)
    }
}

impl From<LoginError> for Error {
    fn from(error: LoginError) -> Error {
        let status = match error {
            LoginError::Password | LoginError::Token(_) | LoginError::SignOn(_) => StatusCode::UNAUTHORIZED,
            LoginError::NotAdmitted(_) => StatusCode::FORBIDDEN,
            LoginError::TooManyFailures => StatusCode::TOO_MANY_REQUESTS,
            LoginError::NoKeys | LoginError::Provider => StatusCode::SERVICE_UNAVAILABLE,
        };
        Error::new(status, error)
    }
}

fn denied_resource(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::TopicAuthorizationFailed => Some("topic"),
        ErrorCode::GroupAuthorizationFailed => Some("group"),
        ErrorCode::ClusterAuthorizationFailed => Some("cluster"),
        ErrorCode::TransactionalIdAuthorizationFailed => Some("transactional id"),
        _ => None,
    }
}

fn status_of(code: ErrorCode) -> StatusCode {
    match code {
        _ if denied_resource(code).is_some() => StatusCode::FORBIDDEN,
        ErrorCode::TopicAlreadyExists | ErrorCode::NonEmptyGroup | ErrorCode::ReassignmentInProgress => {
            StatusCode::CONFLICT
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        ErrorCode::ThrottlingQuotaExceeded => StatusCode::TOO_MANY_REQUESTS,
        ErrorCode::UnknownServerError => StatusCode::INTERNAL_SERVER_ERROR,
        _ if code.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    }
}

#[cfg(test)]
mod tests {
    use ottla_admin::Rejection;
    use ottla_protocol::messages::StrBytes;

    use super::*;

    #[test]
    fn a_denial_names_the_acls_of_its_resource() {
        let message = |code: ErrorCode| {
            let error = ottla_admin::Error::from(Rejection::of(code.code(), None).unwrap());
            Error::from(error).naming_acls(&["READ on group", "ALTER_CONFIGS on group", "READ on topic"]).message
        };
        assert!(message(ErrorCode::TopicAuthorizationFailed).ends_with(": the request needs READ on topic"));
        assert!(message(ErrorCode::GroupAuthorizationFailed).ends_with("READ on group and ALTER_CONFIGS on group"));
        assert!(!message(ErrorCode::InvalidConfig).contains("needs"));
    }

    #[test]
    fn write_to_a_mirrored_topic_is_a_conflict() {
        let message = StrBytes::from_static_str("the topic is a read-only mirror: write to its source");
        let rejection = Rejection::of(ErrorCode::PolicyViolation.code(), Some(&message)).unwrap();
        let error = Error::from(ottla_admin::Error::from(rejection));
        assert_eq!(error.status, StatusCode::CONFLICT);
        assert!(error.message.starts_with(message.as_str()), "{}", error.message);
    }
}
