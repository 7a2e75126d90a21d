//! Mirrors: copies of another cluster's topics and groups, in which each record keeps its offset.
//!
//! - `service.rs`: [`Mirrors`], a broker's part in all mirrors. `jobs.rs` starts and ends its tasks as the metadata
//!   changes. `calls.rs` authorizes and serves the operators' calls, and `audit.rs` reports them.
//! - `context.rs`: the parts that all tasks share. `sources.rs`: the clients of the sources.
//! - `copy/`: each leader fetches the records of its partitions.
//! - `topics/`, `selection.rs`, `groups/`: one broker chooses and follows the source's topics and groups.
//! - `state/`: the same broker copies queues, schedules and Redis groups.
//! - `ending/`: promotion and failover. `verify`: the comparison of both sides.
//! - `queries.rs`: the offsets and epochs that a leader knows. `divergence.rs`: the check for a truncated source.
//! - `problem.rs`, `health.rs`: the causes that hold a mirror up. `status.rs`, `metrics.rs`: its state, for operators.
//!
//! **Architecture invariant:** nothing is ever written to a source. All that must survive a restart is in the metadata
//! or in the logs, so any broker can take over from another.

mod audit;
mod calls;
mod context;
mod copy;
mod divergence;
mod ending;
mod groups;
mod health;
mod jobs;
mod metrics;
mod problem;
mod queries;
mod selection;
mod service;
mod sources;
mod state;
mod status;
mod topics;
mod verify;

pub use metrics::{MirrorMetrics, TopicMetrics};
pub use service::{Mirrors, Parts};
