//! The clients of transactions. They follow the rules of Kafka's Java client and of librdkafka.
//!
//! - `application.rs` starts one producer after another, and leaves the old ones running as zombies.
//! - `producer.rs`: the transactions of one producer. `session.rs`: its requests, in both generations of the protocol.
//! - `courier.rs` sends requests, some of them late or twice. `coordinator.rs` finds their coordinators.
//! - `reader.rs` reads committed records and offsets. `ledger.rs`: the history that all of them write.

mod application;
mod coordinator;
mod courier;
mod ledger;
mod producer;
mod reader;
mod session;

use std::time::Duration;

use history::OffsetKey;
use ottla_base::Entropy;

pub use session::{Protocol, Session};

pub(crate) use application::Application;
pub(crate) use coordinator::{Subject, find_coordinator};
pub(crate) use ledger::Ledger;
pub(crate) use reader::Reader;

/// The topic that transactions write to, and commit offsets for.
pub(crate) const TOPIC: &str = "payments";

/// More than the topic has partitions.
const PARTITIONS_MAX: u32 = 10;

/// The group in which an application commits offsets under its `number`th transactional id. Applications share groups, but not partitions.
fn group_name(number: u32) -> String {
    format!("group-{number}")
}

fn offset_key(group: u32, partition: i32) -> OffsetKey {
    OffsetKey(group * PARTITIONS_MAX + partition.unsigned_abs())
}

/// Draws a time of whole milliseconds, up to `max`.
pub(super) fn draw_span(entropy: &dyn Entropy, max: Duration) -> Duration {
    Duration::from_millis(entropy.below(u64::try_from(max.as_millis()).expect("a short time") + 1))
}
