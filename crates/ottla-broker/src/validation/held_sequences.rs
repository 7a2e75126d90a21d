//! [`HeldSequences`]: keeps an idempotent producer's batches in order while the registry is unavailable.
//!
//! A partition accepts any sequence from a producer that it does not know. If the first batch failed for the registry
//! and the second one, already in flight, was appended, every retry of the first would be out of order. So the later
//! batches of that connection fail too, until the first one is back.

use std::collections::BTreeMap;

use ottla_base::{LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TopicId};
use ottla_net::ConnectionId;
use ottla_records::Header;
use ottla_replica::Partition;
use parking_lot::Mutex;

use super::Halt;
use crate::error::Failure;
use crate::registry::Unavailable;

/// The most holds. Those of closed connections are never released, so the older half is dropped at this number.
const HOLDS_MAX: u64 = 20_000;

/// On another connection, or after another leader, a producer begins again with its oldest unacknowledged batch.
type Key = (ConnectionId, TopicId, PartitionIndex, LeaderEpoch, ProducerId, ProducerEpoch);

/// The batches that producers must retry before any later ones.
#[derive(Debug, Default)]
pub struct HeldSequences(Mutex<Holds>);

#[derive(Debug, Default)]
struct Holds {
    by_key: BTreeMap<Key, Hold>,
    /// The number of holds so far.
    count: u64,
}

#[derive(Debug)]
struct Hold {
    base_sequence: i32,
    serial: u64,
}

impl HeldSequences {
    /// Runs `check` for a batch, unless an earlier one is held. Holds the batch if the registry is unavailable.
    /// Errors: also those of a partition that this broker does not lead.
    pub fn in_order(
        &self,
        connection: ConnectionId,
        partition: &Partition,
        records: &[u8],
        check: impl FnOnce() -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        let leader_epoch = partition.leader_epoch().map_err(Failure::from)?;
        let header = Header::read(records).ok().filter(|header| header.producer_id > ProducerId::NONE);
        let Some(Header { producer_id, producer_epoch, base_sequence, .. }) = header else { return check() };
        let index = partition.topic_partition().partition;
        let key = (connection, partition.topic_id(), index, leader_epoch, producer_id, producer_epoch);
        let held = self.0.lock().by_key.get(&key).map(|hold| hold.base_sequence);
        if held.is_some_and(|held| is_after(base_sequence, held)) {
            let cause = "The schema registry was not available for an earlier batch, which must be retried first";
            return Err(Halt::Unavailable(Unavailable(cause.to_owned())));
        }
        let checked = check();
        match checked {
            Err(Halt::Unavailable(_)) => self.0.lock().insert(key, base_sequence),
            Ok(()) | Err(Halt::Rejected(_)) if held.is_some() => drop(self.0.lock().by_key.remove(&key)),
            Ok(()) | Err(Halt::Rejected(_) | Halt::WouldBlock | Halt::Unresolved) => (),
        }
        checked
    }
}

impl Holds {
    fn insert(&mut self, key: Key, base_sequence: i32) {
        self.count += 1;
        if self.by_key.len() as u64 >= HOLDS_MAX {
            self.by_key.retain(|_, hold| hold.serial + HOLDS_MAX / 2 > self.count);
        }
        self.by_key.insert(key, Hold { base_sequence, serial: self.count });
    }
}

/// Sequences wrap around after `i32::MAX`.
fn is_after(sequence: i32, other: i32) -> bool {
    (1..=i32::MAX / 2).contains(&(sequence.wrapping_sub(other) & i32::MAX))
}
