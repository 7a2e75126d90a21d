//! Serves clients' requests: dispatch, and one file for each API key.
//!
//! - `dispatch/`: [`Dispatcher`], which hands each frame to the handler of its API.
//! - `api/`: the handlers, by subject; `api/table.rs` is the table that dispatch, ApiVersions and the documentation derive from.
//! - `broker.rs`: [`Broker`], which holds the parts that the handlers share. Each part is in the module of its subject:
//!   - `cluster/`: [`ClusterView`], the applied metadata, and the cluster as clients see it.
//!   - `partitions.rs`: [`Partitions`], the lookup of replicas. `log_dirs/`: [`LogDirs`], their log directories.
//!   - `authorization.rs`: [`Authorization`], the rights of a request. `audit/`: reports changes to the audit log, and writes its topic.
//!   - `controller_channel.rs`: [`ControllerChannel`], for requests to the active controller. `topics/`: creates topics.
//!   - `configs/`: [`BrokerConfig`], and the altering of configs and of the levels of [`Loggers`].
//!   - `fetch/`: fetch sessions and the long poll of Fetch.
//!   - `coordinators/`: [`Coordinators`], which hosts the coordinators of this node. `groups/`, `transactions/`: their two kinds.
//!   - `queues/`: [`Queues`], the progress of share groups in the partitions that this broker leads.
//!   - `streams/`: the Redis streams that it leads, and [`StreamClient`], by which a Redis connection reaches any stream.
//!   - `quotas/`: [`Quotas`], which throttle clients. `telemetry/`: [`Telemetry`], the metrics that clients push.
//!   - `metrics/`: [`RequestMetrics`], the durations and errors of requests. `reports/`: [`Reports`], lag, rates and their history.
//! - `forwarding.rs`: [`Forwarder`], which reaches all brokers with the rights of an HTTP client.
//! - `error.rs`: maps every cause to one of Kafka's error codes. `wire.rs`: converts names and ids to those in messages and back.
//!
//! **Architecture invariant:** server knows no segment and no index, and keeps no state that must survive a restart.

mod api;
mod audit;
mod authorization;
mod broker;
mod cluster;
mod configs;
mod controller_channel;
mod coordinators;
mod dispatch;
mod error;
mod fetch;
mod forwarding;
mod groups;
mod log_dirs;
mod metrics;
mod partitions;
mod queues;
mod quotas;
mod reports;
mod streams;
mod telemetry;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
mod wire;

pub use audit::topic::AuditTopic;
pub use authorization::Authorization;
pub use broker::{Broker, BrokerParts};
pub use cluster::lost_leaders::LostLeaders;
pub use cluster::{ClusterView, PublishedImage};
pub use configs::{BrokerConfig, Loggers, dynamic_configs};
pub use controller_channel::ControllerChannel;
pub use coordinators::{CoordinatorSeams, Coordinators};
pub use dispatch::Dispatcher;
pub use forwarding::Forwarder;
pub use groups::tend_queues;
pub use log_dirs::LogDirs;
pub use log_dirs::move_queue::MoveQueue;
pub use log_dirs::unserved::Unserved;
pub use metrics::RequestMetrics;
pub use metrics::request_errors::RequestErrors;
pub use metrics::request_times::RequestTimes;
pub use partitions::Partitions;
pub use queues::{Queues, load_job_queues};
pub use quotas::{QuotaMetrics, Quotas};
pub use reports::{Lags, Readers, Reports, keep_history, lags_within, redis_groups_within};
pub use streams::{StreamClient, UnknownOutcome};
pub use telemetry::{Report, Series, Telemetry};
pub use topics::internal::is_internal;
pub use transactions::{TransactionMetrics, end_transactions};
