//! Serves clients' requests: dispatch, and one file for each API key.
//!
//! - `dispatch/`: [`Dispatcher`], which hands each frame to the handler of its API.
//! - `api/`: one file for each API key; `api/table.rs` is the table that dispatch, ApiVersions and the documentation derive from.
//! - `broker.rs`: [`Broker`], the state that the handlers share. `decide.rs`: submits requests to the active controller.
//! - `cluster/`: brokers, endpoints and leaders as a client sees them.
//! - `topics/`: creates topics. `configs/`: alters settings and the levels of [`Loggers`]. `log_dirs/`: disk space and replica moves.
//! - `fetch/`: the long poll of Fetch, and fetch sessions.
//! - `coordinators/`: [`Coordinators`], which hosts the coordinators of this node. `groups/`, `transactions/`: their two kinds.
//! - `quotas/`: [`Quotas`], which throttle clients. `telemetry/`: [`Telemetry`], the metrics that clients push.
//! - `audit/`: reports changes to the audit log, and writes that log to a topic. `metrics/`: request times and errors, by API.
//! - `error.rs`: maps every cause to one of Kafka's error codes. `wire.rs`: converts names and ids to those in messages and back.
//!
//! **Architecture invariant:** server knows no segment and no index, and keeps no state that must survive a restart.

mod api;
mod audit;
mod broker;
mod cluster;
mod configs;
mod coordinators;
mod decide;
mod dispatch;
mod error;
mod fetch;
mod groups;
mod log_dirs;
mod metrics;
mod quotas;
mod telemetry;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
mod wire;

pub use audit::topic::AuditTopic;
pub use broker::{Broker, BrokerParts, PublishedImage};
pub use cluster::lost_leaders::LostLeaders;
pub use configs::{Loggers, dynamic_configs};
pub use coordinators::{CoordinatorSeams, Coordinators};
pub use dispatch::Dispatcher;
pub use groups::GroupMetrics;
pub use log_dirs::move_queue::MoveQueue;
pub use log_dirs::unserved::Unserved;
pub use metrics::request_errors::RequestErrors;
pub use metrics::request_times::RequestTimes;
pub use quotas::{QuotaMetrics, Quotas};
pub use telemetry::{Report, Series, Telemetry};
pub use topics::internal::is_internal;
pub use transactions::{TransactionMetrics, end_transactions};
