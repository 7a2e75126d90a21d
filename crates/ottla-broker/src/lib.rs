//! The services of a broker. Kafka's handlers (`ottla-server`) and the Redis front end (`ottla-resp`) call them.
//!
//! `broker.rs` assembles them into a [`Broker`]. These parts are shared, and a service holds those that it uses:
//!
//! - `cluster/`: [`ClusterView`], the applied metadata, and the connections to other brokers.
//! - `partitions.rs`: [`Partitions`], the lookup of replicas. `log_dirs/`: [`LogDirs`], their log directories.
//! - `authorization.rs`: [`Authorization`], the rights of a request. `audit/`: the audit log and its topic.
//! - `controller_channel.rs`: [`ControllerChannel`], for requests to the active controller. `topics/`: creates topics.
//! - `configs/`: [`BrokerConfig`], and the altering of configs and of the levels of [`Loggers`].
//! - `coordinators/`: hosts shards of any kind. `node_coordinators.rs`: [`Coordinators`], all those of this node.
//! - `state_store/`: the leased state of queues and streams. `internal_append.rs`: appends the broker's own records.
//! - `error.rs`: maps lower crates' errors to Kafka's codes. `wire.rs`: converts the names and ids in messages.
//!
//! The services:
//!
//! - `fetch/`: fetch sessions and the long poll of Fetch.
//! - `groups/`: the group coordinators. `transactions/`: [`Transactions`], their coordinators and markers.
//! - `queues/`: [`Queues`], the progress of share groups in the partitions that this broker leads.
//! - `streams/`: the Redis streams that it leads, and [`StreamClient`], by which a connection reaches any stream.
//! - `registry/`: the schema registry, and the shard of `__schemas` if this broker leads it.
//! - `validation/`: checks that the records of a topic name schemas of its subjects.
//! - `quotas/`: [`Quotas`], which throttle clients. `telemetry/`: [`Telemetry`], the metrics that clients push.
//! - `metrics/`: [`RequestMetrics`]. `reports/`: [`Reports`], lag, rates and their history.
//! - `forwarding.rs`: [`Forwarder`], which reaches all brokers with the rights of an HTTP client.
//! - `strays/`: the adoption of set-aside records.
//! - `hooks.rs`: [`Hook`], which hands calls to `ottla-mirror` and `ottla-backup`.
//!
//! **Architecture invariant:** a service knows neither a handler nor the whole [`Broker`]. It knows no segment and no
//! index, and keeps no state that must survive a restart.

pub mod audit;
mod authorization;
mod broker;
pub mod cluster;
pub mod configs;
mod controller_channel;
pub mod coordinators;
pub mod error;
pub mod fetch;
pub mod forwarding;
pub mod groups;
mod hooks;
mod internal_append;
mod log_dirs;
mod metrics;
mod node_coordinators;
pub mod partitions;
pub mod queues;
pub mod quotas;
pub mod registry;
pub mod reports;
pub mod state_copy;
pub mod state_store;
pub mod strays;
pub mod streams;
pub mod telemetry;
pub mod topics;
pub mod transactions;
pub mod validation;
pub mod wire;

pub use audit::topic::AuditTopic;
pub use authorization::Authorization;
pub use broker::{Broker, BrokerParts};
pub use cluster::inter_broker::InterBroker;
pub use cluster::lost_leaders::LostLeaders;
pub use cluster::{ClusterView, PublishedImage};
pub use configs::{BrokerConfig, Loggers, dynamic_configs};
pub use controller_channel::ControllerChannel;
pub use coordinators::CoordinatorSeams;
pub use forwarding::Forwarder;
pub use groups::tend_queues;
pub use hooks::{BackupService, Hook, MirrorService, ProblemSource};
pub use log_dirs::LogDirs;
pub use log_dirs::move_queue::MoveQueue;
pub use log_dirs::unserved::Unserved;
pub use metrics::RequestMetrics;
pub use metrics::request_errors::RequestErrors;
pub use metrics::request_times::RequestTimes;
pub use node_coordinators::Coordinators;
pub use partitions::Partitions;
pub use queues::{Queues, delete_places, load_job_queues};
pub use quotas::{QuotaMetrics, Quotas, admit_login};
pub use reports::{Lags, Readers, Reports, keep_history, lags_within, redis_groups_within};
pub use streams::{StreamClient, UnknownOutcome};
pub use telemetry::{Report, Series, Telemetry};
pub use topics::creation::TopicCreator;
pub use topics::internal::is_internal;
pub use transactions::{TransactionMetrics, Transactions, end_transactions};
