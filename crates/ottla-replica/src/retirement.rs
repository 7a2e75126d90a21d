//! The part of a partition in the verification of a [retired replica](ottla_storage::RetiredReplica).

use std::path::Path;

use ottla_base::{LeaderEpoch, Offset};
use ottla_storage::{Access, EvictedRecords, Inventory, ReadRequest, Retirement, SetAside};

use crate::Partition;

/// The bytes that are verified for one inventory.
const INVENTORY_BYTES: usize = 1 << 20;

impl Partition {
    /// The state of this stopped replica. `in_sync_epoch` is the last leader epoch, if it was in the ISR.
    pub fn retirement(&self, in_sync_epoch: Option<LeaderEpoch>) -> Retirement {
        let state = self.lock();
        Retirement {
            name: self.topic_partition().clone(),
            topic_id: self.topic_id(),
            acknowledged: state.log.local_start().offset()..state.acknowledged_end(),
            leader_epoch: in_sync_epoch.or(state.epoch_before(state.log.log_end_offset())).unwrap_or(LeaderEpoch::NONE),
            was_in_sync: in_sync_epoch.is_some(),
        }
    }

    /// Verifies some batches from `from` on. Corruption that this finds is repaired like any other. `None` while
    /// they are on their way from the bucket. Blocks.
    pub fn inventory(&self, from: Offset) -> Option<Inventory> {
        let read = self.log().inventory(from, INVENTORY_BYTES).map_err(|error| self.on_read_error(from, error));
        let mut inventory = read.unwrap_or(Inventory::Unreadable);
        if matches!(inventory, Inventory::DeletedBelow(_)) && !self.evicted_offsets().is_empty() {
            return self.evicted_inventory(from);
        }

        // The gap of a loss must not pass for compaction.
        if self.config().rules.is_compacted
            && let Inventory::Intact(headers) = &mut inventory
            && let Some(lost_from) = self.losses().iter().filter(|lost| lost.end > from).map(|lost| lost.start).min()
        {
            headers.retain(|header| header.base_offset < lost_from);
        }
        Some(inventory)
    }

    /// A retired replica that was out of sync may have other records than the bucket.
    fn evicted_inventory(&self, from: Offset) -> Option<Inventory> {
        let log_start = self.log_start_offset();
        if from < log_start {
            return Some(Inventory::DeletedBelow(log_start));
        }
        let request = ReadRequest {
            from,
            up_to: Offset::MAX,
            bytes_max: INVENTORY_BYTES,
            at_least_one_batch: true,
            access: Access::Copy,
        };
        EvictedRecords::read(self, request).map(|read| Inventory::of_batches(read.bytes))
    }

    /// The set-aside records that are yet to be compared with the bucket. Blocks.
    pub fn records_awaiting_bucket(&self) -> Vec<SetAside> {
        self.set_aside.all().into_iter().filter(SetAside::awaits_bucket).collect()
    }

    /// Offers the records of this broker's retired replica for the repair of other replicas.
    pub fn add_repair_source(&self, records: SetAside) {
        self.set_aside.retired.lock().insert(records.path().to_owned(), records);
    }

    /// Undoes [`Partition::add_repair_source`].
    pub fn remove_repair_source(&self, path: &Path) {
        self.set_aside.retired.lock().remove(path);
    }
}
