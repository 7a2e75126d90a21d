//! [`Error`]: a failed request, with the `error_code` that Confluent's clients know.

use hyper::StatusCode;
use ottla_protocol::registry::{self, ErrorKind};

pub(super) type Result<T, E = Error> = std::result::Result<T, E>;

/// It differs from the HTTP API's error in keeping the code and the whole message of a [`registry::Error`].
#[derive(Debug)]
pub(super) struct Error(pub(super) crate::error::Error);

impl Error {
    /// An error for a request that reaches no broker.
    pub(super) fn of(kind: ErrorKind, message: impl Into<String>) -> Error {
        registry::Error::new(kind, message).into()
    }

    /// An error whose code is its status.
    pub(super) fn new(status: StatusCode, message: impl ToString) -> Error {
        Error(crate::error::Error::new(status, message).with_code(status.as_u16().into()))
    }

    pub(super) fn invalid(message: impl ToString) -> Error {
        Error(crate::error::Error::invalid(message))
    }
}

impl From<crate::error::Error> for Error {
    fn from(error: crate::error::Error) -> Error {
        Error(error)
    }
}

impl From<registry::Error> for Error {
    fn from(registry::Error { kind, message }: registry::Error) -> Error {
        let code = kind as u16;
        let status = StatusCode::from_u16(if code < 1000 { code } else { code / 100 });
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Error(crate::error::Error { status, error_code: code.into(), message, denied: None })
    }
}
