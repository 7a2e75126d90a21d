//! The outbox relay: publishes the rows of a PostgreSQL table as records.
//!
//! - `relay.rs`: [`Relay`], which wins the election among the relays of a table, and starts over after a failure. `options.rs` has its
//!   [`Options`], and `stop.rs` the request to end.
//! - `publisher.rs`: the winner's work. It reads unpublished rows, commits them as one transaction, and marks them. `topics.rs` decides on
//!   their topics.
//! - `table/`: finds the meaning of a table's columns, and has all statements on it.
//! - `postgres/`: [`Database`], with libpq's connection parameters.
//! - `backlog.rs` measures the age of the oldest unpublished row, and `metrics.rs` serves it with the other [`Metrics`].
//!
//! A relay keeps no position, because rows commit in another order than they are numbered. It always begins with the first unpublished
//! row, and never leaves a gap in a partition. So the first copies of a key's rows are in order whatever fails, even in aborted
//! transactions. Fencing adds that a relay which has been replaced commits no stale copies behind newer rows.
//!
//! **Architecture invariant:** a row is marked only after its record is committed. The relay is an ordinary client of Kafka's protocol and
//! of PostgreSQL's. Every name in a statement is quoted, and no password reaches a log or an error.

mod backlog;
mod error;
mod metrics;
mod options;
mod postgres;
mod publisher;
mod relay;
mod stop;
mod table;
mod topics;

pub use error::{Error, Result};
pub use metrics::Metrics;
pub use options::{ColumnNames, Options};
pub use postgres::{Database, DatabaseUrl};
pub use relay::Relay;
pub use table::TableName;
