//! [`Streams`]: the Redis streams whose partitions this broker leads, and the way to all others. The rules are in `ottla-stream`.
//!
//! ```text
//!   StreamClient ──► route ──┬──────────────────────► LedStream ──► its task: run, wait for the log, write the state, reply
//!   rights, quotas           └─► another broker ────►
//! ```
//!
//! - `client.rs`: [`StreamClient`], the commands of one Redis connection. `rights.rs`: the ACLs that they need.
//! - `keys.rs`: finds, creates and deletes the topic of a key. `route.rs`: reaches its leader, through elections.
//! - `remote.rs`: both ends of a call to another broker.
//! - `led.rs`: [`LedStream`], the inbox of one stream. `driver.rs`: its task. `watchers.rs`: the blocked reads that the task wakes.
//! - `partition_log.rs`: the partition as the rules see it. `errors.rs`: Redis' errors for Kafka's.
//! - `groups.rs`: the groups of a stream, for reports.

mod client;
mod driver;
mod errors;
pub(crate) mod groups;
mod keys;
mod led;
mod partition_log;
mod remote;
mod rights;
mod route;
mod watchers;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::BrokerId;
use ottla_coordinator::PartitionId;
use ottla_net::Client;
use parking_lot::Mutex;

pub use client::{StreamClient, UnknownOutcome};
pub use keys::is_marked;
pub use led::await_load;
pub use remote::serve_call;

use self::led::LedStream;

/// The streams that a broker has loaded, and its connections to the leaders of others. Both are empty until a stream is used.
#[derive(Default)]
pub struct Streams {
    led: Mutex<BTreeMap<PartitionId, Arc<LedStream>>>,
    /// The connections that have no call under way.
    idle: Mutex<BTreeMap<BrokerId, Vec<Client>>>,
}
