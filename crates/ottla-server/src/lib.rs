//! Serves clients' requests: dispatch, and one file for each API key.
//!
//! - `dispatch.rs`: [`Dispatcher`], which hands each frame to the handler of its API.
//! - `api/`: one file for each API key; `api/table.rs` is the table that dispatch, ApiVersions and the documentation derive from.
//! - `broker.rs`: [`Broker`], the state that the handlers share. `decide.rs`: submits requests to the active controller.
//! - `audit.rs`: reports the outcomes of changes to the audit log. `audit_topic.rs`: writes that log to a topic.
//! - `topic_creation.rs`: creates topics, in a starting cluster once their brokers are there.
//! - `configs/`: alters settings and the levels of [`Loggers`].
//! - `fetch/`: the long poll of Fetch.
//! - `coordinators/`: [`Coordinators`], which hosts the coordinators of this node. `groups/`, `transactions/`: their two kinds.
//! - `quotas/`: [`Quotas`], which slow down clients that take too much. `telemetry/`: [`Telemetry`], the metrics that clients push.
//! - `request_times.rs`: [`RequestTimes`], durations by API. `request_errors.rs`: [`RequestErrors`], error counts by API.
//! - `endpoints.rs`: the endpoints of brokers as one client sees them. `known_brokers.rs`: the brokers that clients know.
//! - `error.rs`: maps every cause to one of Kafka's error codes. `wire.rs`: converts names and ids to those in messages and back.
//!
//! **Architecture invariant:** server knows no segment and no index, and keeps no state that must survive a restart.

mod api;
mod audit;
mod audit_topic;
mod auto_creation;
mod broker;
mod configs;
mod coordinators;
mod decide;
mod dispatch;
mod endpoints;
mod error;
mod fetch;
mod groups;
mod internal_topics;
mod known_brokers;
mod lost_leaders;
mod move_queue;
mod producer_ids;
mod quotas;
mod refusals;
mod request_errors;
mod request_times;
mod room;
#[cfg(test)]
mod stories;
mod telemetry;
#[cfg(test)]
mod testing;
mod topic_creation;
mod transactions;
mod unserved;
mod wire;

pub use audit_topic::AuditTopic;
pub use broker::{Broker, BrokerParts, PublishedImage};
pub use configs::{Loggers, dynamic_configs};
pub use coordinators::{CoordinatorSeams, Coordinators};
pub use dispatch::Dispatcher;
pub use groups::GroupFigures;
pub use internal_topics::is_internal;
pub use lost_leaders::LostLeaders;
pub use move_queue::MoveQueue;
pub use quotas::{QuotaFigures, Quotas};
pub use request_errors::RequestErrors;
pub use request_times::RequestTimes;
pub use telemetry::{Report, Series, Telemetry};
pub use transactions::{TransactionFigures, end_transactions};
pub use unserved::Unserved;
