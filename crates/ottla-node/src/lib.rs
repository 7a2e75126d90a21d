//! Assembles a node from units, and starts and stops them in order.
//!
//! A *unit* is one role or service: a plain struct or module with a `start` whose arguments name the units that it needs, and a `stop` if
//! ending its tasks is not enough. A new service is a new unit, with a line in `lifecycle/start.rs` and perhaps one in `lifecycle/stop.rs`.
//!
//! - `lifecycle/`: [`Node`], and the startup and shutdown sequences.
//! - `context.rs`: what every unit gets. `environment.rs`: the [`Environment`] in it. `clock/`: the clock in it.
//! - `logs/`: the log directories, their logs and the node's replicas; failed and full disks.
//! - `quorum/`: the node's controller or metadata feed, and its channel to the active controller.
//! - `broker/`: the broker's registration, its membership in the cluster, and its controlled shutdown.
//! - `reconcile/`: applies the metadata to replicas: creates and deletes them, and makes them leaders or followers.
//! - `replication/`: the traffic between brokers, and ISR changes. `replica_monitor/`: finds and repairs faulty replicas.
//! - `coordinators.rs`: the group and transaction coordinators.
//! - `server.rs`: the handlers of Kafka requests. `redis.rs`: the listeners for Redis clients.
//! - `registry.rs`: the REST listener of the schema registry. `mirrors.rs`: the copies of other clusters.
//! - `balancer/`: automatic balancing. `backup.rs`: the backup in a bucket.
//! - `listeners/`: sockets, advertised addresses, and connection limits. `data_threads.rs`: the [`DataThreads`].
//! - `descriptors.rs`: the shares of segments and connections in the limit on open files.
//! - `security/`: TLS, SASL and the authorizer. `credentials.rs`: initial users and delegation tokens.
//! - `background/`: checkpoints, retention, compaction, moves between log directories, and the clock check.
//! - `deletion/`: what holds retention and compaction back.
//! - `admin/`: `/metrics`, `/healthz` and `/readyz`. `problems.rs`: the problems that it shares with `ottla cluster describe`.
//! - `name_monitor.rs`: looks up the names of the other nodes, and reports when DNS fails.
//! - `audit/`: the audit log.
//!
//! **Architecture invariant:** a node composes the crates below it. Nothing but the memory limit is global, so any number of nodes can run
//! in one process, and a node reaches the outside world only through the seams of its environment.

mod admin;
mod audit;
mod background;
mod backup;
mod balancer;
mod broker;
mod clock;
mod context;
mod coordinators;
mod credentials;
mod data_threads;
mod deletion;
mod descriptors;
mod environment;
mod lifecycle;
mod listeners;
mod logs;
mod mirrors;
mod name_monitor;
mod problems;
mod quorum;
mod reconcile;
mod redis;
mod registry;
mod replica_monitor;
mod replication;
mod restore_gate;
mod security;
mod server;
#[cfg(test)]
mod testing;

pub use data_threads::{DataThreads, RuntimeStarter};
pub use environment::Environment;
pub use lifecycle::Node;
pub use listeners::ListenError;
pub use logs::salvage_partition;
pub use ottla_broker::Loggers;
pub use quorum::{RebuildOptions, Rebuilt, rebuild_metadata, recover_quorum};
pub use security::{bucket_errors, sasl_errors, security_warnings, tls_errors};
