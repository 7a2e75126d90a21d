//! [`Error`]: the failures of the backup, by who can remedy them.

use ottla_admin::backup::CallError;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// A broker or the controller does not respond. It passes by itself, or is a health problem of its own.
    #[error("{0}")]
    Unavailable(String),
    /// One log cannot be read or written now.
    #[error("{0}")]
    Log(String),
    /// A request to the store has failed, which says nothing about the objects.
    #[error("{0}")]
    Store(String),
    /// An object is corrupt or missing.
    #[error("object {key} {fault}")]
    Damaged { key: String, fault: &'static str },
    /// Evicted records are not in the bucket, although it is the cluster's own.
    #[error("{0}")]
    Lost(String),
    /// The bucket is not as this cluster has left it.
    #[error("{0}")]
    Conflict(String),
    /// The request or the configuration is wrong.
    #[error("{0}")]
    Rejected(String),
}

impl Error {
    pub(crate) fn missing(key: &str) -> Error {
        Error::Damaged { key: key.to_owned(), fault: "is missing" }
    }

    pub(crate) fn corrupt(key: &str) -> Error {
        Error::Damaged { key: key.to_owned(), fault: "is corrupt" }
    }

    pub(crate) fn log(cause: impl ToString) -> Error {
        Error::Log(cause.to_string())
    }

    pub(crate) fn stopping() -> Error {
        Error::Unavailable("the broker is shutting down".to_owned())
    }

    /// True if it is a health problem at once. The others count only through the age of the newest point.
    pub(crate) fn is_problem(&self) -> bool {
        !matches!(self, Error::Unavailable(_) | Error::Log(_))
    }
}

impl From<Error> for CallError {
    fn from(error: Error) -> CallError {
        match error {
            Error::Unavailable(message) => CallError::Unavailable(message),
            other => CallError::Failed(other.to_string()),
        }
    }
}

/// Separates the fault of an object from the errors that say nothing about it.
pub(crate) fn unless_damaged<T>(result: Result<T>) -> Result<Result<T, &'static str>> {
    match result {
        Err(Error::Damaged { fault, .. }) => Ok(Err(fault)),
        other => other.map(Ok),
    }
}
