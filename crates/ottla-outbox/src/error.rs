//! [`Error`]: the reason that a relay stops, or starts over.

use std::io;
use std::time::Duration;

use ottla_client::{ClusterError, with_causes};
use ottla_protocol::ErrorCode;
use tokio_postgres::error::SqlState;

/// The result of an operation of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason that a relay stops. The text says what to do, and has no password.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL, a file or a name is wrong.
    #[error("{0}")]
    Settings(String),
    /// The table is missing, or lacks something that the relay needs.
    #[error("table {table} {problem}")]
    Table {
        /// The table's name.
        table: String,
        /// The rest of the sentence, and the remedy.
        problem: String,
    },
    /// A row cannot be published, and rows are not set aside.
    #[error(
        "row {id} of {table} cannot be published: {reason}\n\
         Correct or delete the row, or have such rows set aside with --set-aside. The rows before it are published."
    )]
    Row {
        /// The table's name.
        table: String,
        /// The row's primary key.
        id: String,
        /// The defect.
        reason: String,
    },
    /// PostgreSQL cannot be reached, or has rejected a statement.
    #[error("{operation}: {cause}")]
    Database {
        /// The step that failed.
        operation: String,
        /// The error of the server or of the connection.
        cause: String,
        /// True if a later attempt may succeed.
        is_transient: bool,
        /// True if the content of a single row can cause it.
        may_blame_row: bool,
    },
    /// The cluster cannot be reached, or has rejected a request.
    #[error(transparent)]
    Cluster(#[from] ottla_client::Error),
}

impl Error {
    pub(crate) fn transient(operation: &str, cause: String) -> Error {
        Error::Database { operation: operation.to_owned(), cause, is_transient: true, may_blame_row: false }
    }

    pub(crate) fn timed_out(operation: &str, timeout: Duration) -> Error {
        Error::transient(operation, format!("no response within {timeout:?}"))
    }

    pub(crate) fn of_socket(operation: &str, error: &io::Error) -> Error {
        let blames_settings = error.kind() == io::ErrorKind::InvalidInput && error.raw_os_error().is_none();
        let is_transient = may_pass(error) && !blames_settings;
        Error::Database {
            operation: operation.to_owned(),
            cause: error.to_string(),
            is_transient,
            may_blame_row: false,
        }
    }

    pub(crate) fn of_postgres(operation: &str, error: &tokio_postgres::Error) -> Error {
        let socket_error = std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<io::Error>());
        let (cause, is_transient) = match error.as_db_error() {
            // Without the detail, which may quote a row.
            Some(error) => {
                (format!("{} (SQLSTATE {})", error.message(), error.code().code()), is_temporary(error.code()))
            }
            None => (with_causes(error), error.is_closed() || socket_error.is_some_and(may_pass)),
        };
        let may_blame_row = error.code().is_some_and(concerns_value);
        Error::Database { operation: operation.to_owned(), cause, is_transient, may_blame_row }
    }

    /// The text with all causes, for the log.
    pub(crate) fn details(&self) -> String {
        match self {
            Error::Cluster(ottla_client::Error::Cluster(ClusterError::NoBroker(failures))) => {
                format!("{self}: {}", Vec::from_iter(failures.iter().map(|it| with_causes(it))).join("; "))
            }
            other => with_causes(other),
        }
    }

    /// Returns true if starting over, with new connections and a new producer, may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Error::Settings(_) | Error::Table { .. } | Error::Row { .. } => false,
            Error::Database { is_transient, .. } => *is_transient,
            Error::Cluster(error) => error.is_retriable() || error.code().is_some_and(ends_only_the_producer),
        }
    }
}

/// A certificate that was rejected would be rejected again.
fn may_pass(error: &io::Error) -> bool {
    error.kind() != io::ErrorKind::PermissionDenied
}

/// The classes are connection, rollback, resources, state, shutdown and system errors. A server is read-only during a failover.
fn is_temporary(state: &SqlState) -> bool {
    ["08", "40", "53", "55", "57", "58"].iter().any(|class| state.code().starts_with(class))
        || *state == SqlState::READ_ONLY_SQL_TRANSACTION
}

/// A value that cannot be converted or exceeds a limit, and a large object that is missing or may not be read.
fn concerns_value(state: &SqlState) -> bool {
    ["22", "54"].iter().any(|class| state.code().starts_with(class))
        || [SqlState::UNDEFINED_OBJECT, SqlState::INSUFFICIENT_PRIVILEGE].contains(state)
}

/// Fencing, a transaction or an id that has timed out, a topic that was created again, and brokers that are missing for now.
fn ends_only_the_producer(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::TransactionAbortable
            | ErrorCode::TransactionCoordinatorFenced
            | ErrorCode::UnknownProducerId
            | ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::InvalidReplicationFactor
            | ErrorCode::UnknownServerError
            // These come here only for a batch that may have been written before. The next producer finds the row.
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::InvalidRecord
    )
}
