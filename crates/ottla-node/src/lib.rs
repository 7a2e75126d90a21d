//! One node's life: it starts, serves, follows the metadata, keeps its logs in order, and stops.
//!
//! - `node.rs`: [`Node`], a node from start to stop, built on the seams of an [`Environment`]. `starting.rs`: the steps of its start.
//! - `quorum.rs`: the node's part in the metadata quorum. `join.rs`: registration, and the steps until the node is let in.
//!   `member.rs`: one of several brokers, from then on. `newcomers.rs`: a single node takes in a broker.
//! - `logs/`: the logs of all log directories. `directory_failures.rs`: the consequences for the node when a directory fails.
//! - `publish.rs`: turns new metadata into replicas and their roles. `opening.rs`: opens and removes replicas. `role.rs`: makes them
//!   leaders and followers. `partition_config.rs`: turns a topic's settings into its partitions' configuration.
//! - `isr.rs`: proposes other in-sync replicas to the controller. `replica_watch.rs`: hands over replicas that are full or damaged.
//! - `housekeeping.rs`: periodic work: checkpoints, retention, the check for overdue syncs. `cleaner.rs`: compaction.
//!   `cluster_clock.rs`: compares the clock that they delete by with those of other brokers.
//! - `credentials.rs`: adds the initial users, and has expired delegation tokens removed.
//! - `mover.rs`: copies replicas from one log directory to another.
//! - `listen.rs`: binds the listeners. `advertise.rs`: the addresses by which others find them. `data_threads.rs`: the threads that serve
//!   connections. `security.rs`: the listeners' TLS, and the secured ways to other nodes.
//! - `admin/`: `/metrics` and `/healthz`. `audit/`: writes the audit log.
//!
//! **Architecture invariant:** a node composes the crates below it. Nothing is global, so any number of nodes can run in one process, and a
//! node reaches the outside world only through the seams of its environment.

mod admin;
mod audit;
mod background;
mod broker;
mod lifecycle;
mod listeners;
mod logs;
mod quorum;
mod reconcile;
mod replication;
mod security;
#[cfg(test)]
mod testing;

pub use lifecycle::{Environment, Node};
pub use listeners::ListenError;
pub use listeners::data_threads::DataThreads;
pub use ottla_server::Loggers;
pub use quorum::recover::recover_quorum;
pub use security::{sasl_errors, security_warnings, tls_errors};
