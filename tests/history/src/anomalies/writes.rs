//! Durability and atomicity of writes: a record that was definitely written is read by some consumer once all have read to the end, and so
//! is every record of a transaction of which anything was seen.

use super::Anomaly;
use crate::event::{Outcome, Send};
use crate::index::Index;

/// Finds torn-transaction, lost-write and unseen. A missing value is reported as the first of these that applies: *unseen* means that no
/// read has passed the value, so that the cause may be the consumers as well as the log.
pub(super) fn find(index: &Index<'_>) -> Vec<Anomaly> {
    let mut found = Vec::new();
    for (id, operation) in index.operations.iter().enumerate().filter(|(_, it)| it.outcome() != Outcome::Fail) {
        let writer = operation.event().index;
        for &Send { key, value, .. } in operation.action().sends() {
            let partition = &index.partitions[&key];
            if partition.readers.contains_key(&value) {
                continue;
            }
            if index.first_seen.contains_key(&id) {
                found.push(Anomaly::Torn { key, value, writer });
            } else if let Some(&offset) = partition.lost.get(&value) {
                found.push(Anomaly::LostWrite { key, offset, value, writer });
            } else if operation.is_ok() {
                found.push(Anomaly::Unseen { key, value, writer });
            }
        }
    }
    found
}
