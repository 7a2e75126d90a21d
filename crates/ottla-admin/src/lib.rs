//! Typed operations that administer a cluster through the Kafka protocol.
//!
//! [`Admin`] is the handle. Its operations are methods, in one module for each subject, and they all fail with [`Error`]. The command line,
//! Kafka's tool names and the console are thin fronts on this crate, and share the wording in [`text`].
//! `examples/group_lag.rs` is a whole program.
//!
//! **Architecture invariant:** an operation returns a typed result, and neither prints nor prompts. It reaches the cluster only through the
//! [`Transport`](ottla_net::transport::Transport) that the caller supplies, as any client would, so the caller's ACLs, quotas and audit
//! log apply. Its future is `Send`. Results hold no wire messages, and errors name no command or flag: advice is the front's job.
//!
//! The `Serialize` form of a result is the JSON of the command line, which is a stable interface.

mod admin;
mod coordinator;
mod error;
mod partition;
#[cfg(test)]
mod send;

pub mod acls;
pub mod backup;
pub mod brokers;
pub mod cluster;
pub mod configs;
pub mod elections;
pub mod features;
pub mod groups;
pub mod log_dirs;
pub mod losses;
pub mod mirrors;
pub mod offsets;
pub mod queues;
pub mod quorum;
pub mod quotas;
pub mod reassignments;
pub mod records;
pub mod reports;
pub mod schemas;
pub mod strays;
pub mod text;
pub mod topics;
pub mod transactions;
pub mod users;

pub use admin::{Admin, Options};
pub use coordinator::Coordinator;
pub use error::{Error, Result};
pub use ottla_client::Rejection;
pub use partition::{ByPartition, Partitions, TopicPartition};
