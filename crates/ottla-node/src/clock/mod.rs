//! The time by which a node stamps and deletes records. `background/clock_monitor.rs` supplies what it is compared with.
//!
//! - `cluster_clock.rs`: [`ClusterClock`], the node's wall clock, unless most brokers agree on another time.
//! - `clock_jumps.rs`: keeps a jump of the clock from deleting records where no other broker can be asked.
//! - `stored_jumps.rs`: keeps those jumps for the next run.

mod clock_jumps;
mod cluster_clock;
pub(crate) mod stored_jumps;

pub(crate) use clock_jumps::DOWNTIME_MAX;
pub(crate) use cluster_clock::{ClusterClock, ExpiryTime, Reading};
