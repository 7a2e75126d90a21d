//! A replica that cannot do its part, because its disk is full or its log is damaged.
//!
//! ```text
//!   a read finds damage ──► take_fault ──► begin_repair ──► another replica: read_for_repair ──► finish_repair
//!                                 └──► or else out of the ISR, in a new epoch ──► discard_damaged ──► fetch again
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering};

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_metadata::ReplicaFault;
use ottla_storage::{Access, ReadRequest, Repair, SetAside};

use crate::{Error, Partition};

/// The most repairs in place of one replica while the node runs. A disk that needs more should not lead.
const REPAIRS_MAX: u32 = 100;

/// What a replica remembers of corruption and of a full disk. Used without the partition's lock.
pub(crate) struct Faults {
    has_logged_corruption: AtomicBool,
    repair_count: AtomicU32,
    /// The leader epoch in which a repair in place has last failed.
    repair_failed_in: AtomicI32,
    /// True if an append has found the disk full since the last [`Partition::take_fault`].
    was_disk_full: AtomicBool,
    /// True from such an append until the disk has space again.
    awaits_disk_space: AtomicBool,
    /// True if this replica is out of the ISR, and the partition can do without it.
    is_spare: AtomicBool,
}

impl Faults {
    pub(crate) fn new() -> Faults {
        Faults {
            has_logged_corruption: AtomicBool::new(false),
            repair_count: AtomicU32::new(0),
            repair_failed_in: AtomicI32::new(i32::MIN),
            was_disk_full: AtomicBool::new(false),
            awaits_disk_space: AtomicBool::new(false),
            is_spare: AtomicBool::new(false),
        }
    }

    /// The next corruption that a read finds is logged again.
    pub(crate) fn on_corruption_removed(&self) {
        self.has_logged_corruption.store(false, Ordering::Relaxed);
    }

    pub(crate) fn on_disk_full(&self) {
        self.was_disk_full.store(true, Ordering::Relaxed);
        self.awaits_disk_space.store(true, Ordering::Relaxed);
    }

    pub(crate) fn on_disk_space_available(&self) {
        self.awaits_disk_space.store(false, Ordering::Relaxed);
    }

    pub(crate) fn set_spare(&self, is_spare: bool) {
        self.is_spare.store(is_spare, Ordering::Relaxed);
    }
}

impl Partition {
    /// The reason why this replica should leave the partition to the others, if there is one: damage, or an append
    /// since the last call that found the disk full. Takes no lock.
    pub fn take_fault(&self) -> Option<ReplicaFault> {
        let was_disk_full = self.faults.was_disk_full.swap(false, Ordering::Relaxed);
        let damaged = self.log().damaged_from().map(|_| ReplicaFault::Damaged);
        damaged.or(was_disk_full.then_some(ReplicaFault::Unwritable))
    }

    /// True if this replica should stay out of the ISR although it may have all records: its disk is still full, and
    /// the partition can do without it. It would otherwise rejoin at once, get the lead back from the next full
    /// replica, and resign again.
    pub fn waits_for_disk_space(&self) -> bool {
        if !self.faults.awaits_disk_space.load(Ordering::Relaxed) {
            return false;
        }
        let durability = &self.binding.load().durability;
        let space = durability.health.room();
        let is_full = if durability.space_guard.is_some() { space.full.is_some() } else { space.is_exhausted() };
        self.faults.awaits_disk_space.fetch_and(is_full, Ordering::Relaxed);
        is_full && self.faults.is_spare.load(Ordering::Relaxed)
    }

    /// Checks that `log.dir.min.free.bytes` leaves disk space for `bytes` of records. Errors: that of a full disk.
    pub(crate) fn check_disk_space(&self, bytes: usize, now: Timestamp) -> Result<(), Error> {
        let binding = self.binding.load();
        let Some(guard) = &binding.durability.space_guard else { return Ok(()) };
        guard.admit(bytes, now).inspect_err(|_| self.faults.on_disk_full()).map_err(|error| Error::Log(error.into()))
    }

    /// Begins to repair the damage in place. `None` if there is none, or if the replica has to be re-replicated
    /// instead. Blocks.
    pub fn begin_repair(&self) -> Option<Repair> {
        if self.repair_count() >= REPAIRS_MAX {
            return None;
        }
        self.log().begin_repair().ok().flatten()
    }

    /// Writes and syncs a complete repair. Returns false if that has failed, or if the log has changed meanwhile.
    /// Blocks.
    pub fn finish_repair(&self, repair: &Repair) -> bool {
        // Counted first: the scrub looks at the count as soon as the damage is gone.
        self.faults.repair_count.fetch_add(1, Ordering::SeqCst);
        let applied = self.with_log(|log| repair.apply(log));
        let synced = applied.and_then(|is_applied| repair.sync().map(|()| is_applied));
        if !synced.map_err(|error| self.on_log_error(error)).unwrap_or(false) {
            return false;
        }
        self.faults.on_corruption_removed();
        tracing::warn!(
            code = "replica-repair",
            partition = %self.topic_partition(),
            bytes = repair.size_in_bytes(),
            "replaced corrupt batches with those of another replica"
        );
        true
    }

    /// The number of repairs in place since the log was opened.
    pub fn repair_count(&self) -> u32 {
        self.faults.repair_count.load(Ordering::SeqCst)
    }

    /// About `bytes_max` bytes of batches from `from` on, for the repair of another replica, which checks that they are
    /// its own. Empty if there are none. Blocks.
    pub fn read_for_repair(&self, from: Offset, bytes_max: usize) -> Bytes {
        let request =
            ReadRequest { from, up_to: Offset::MAX, bytes_max, at_least_one_batch: true, access: Access::Copy };
        match self.log().read(request).map_err(|error| self.on_read_error(from, error)) {
            Ok(read) if !read.bytes.is_empty() => read.bytes,
            // The re-replication of this replica may be stuck at the very batch that its leader asks for.
            _ => self.set_aside.read(from, bytes_max).unwrap_or_default(),
        }
    }

    /// Notes that the damage could not be repaired in place, although the partition has a leader in `leader_epoch`.
    pub fn on_repair_failed(&self, leader_epoch: LeaderEpoch) {
        self.faults.repair_failed_in.store(leader_epoch.0, Ordering::SeqCst);
    }

    /// Discards damaged records and all later ones, so that they are fetched again. In `leader_epoch`, another replica
    /// must lead, and this one must be in neither ISR nor ELR.
    ///
    /// Does nothing once the replica has a role in that epoch: the leader may then know of the records, and count on
    /// them. Nor does it before a repair in place has failed.
    pub fn discard_damaged(&self, leader_epoch: LeaderEpoch) {
        let mut state = self.lock();
        let has_repair_failed = self.faults.repair_failed_in.load(Ordering::SeqCst) == state.leader_epoch().0;
        if state.leader_epoch() < leader_epoch
            && (has_repair_failed || self.log().has_damaged_epochs())
            && let Some(from) = state.log.discard_damaged()
        {
            tracing::warn!(
                code = "replica-repair",
                partition = %self.topic_partition(),
                offset = from.0,
                "cannot repair corrupt records in place; re-replicating them from the leader"
            );
        }
    }

    /// Reads about `bytes_max` bytes from `from` on, only to find damage. Returns their number and the offset at which
    /// to go on; `None` at the end, and if the records cannot be read. Blocks.
    pub fn scrub(&self, from: Offset, bytes_max: usize) -> Option<(usize, Offset)> {
        let from = from.max(self.log().local_start().offset());
        let request =
            ReadRequest { from, up_to: Offset::MAX, bytes_max, at_least_one_batch: true, access: Access::Copy };
        let read = self.log().read(request).map_err(|error| self.on_read_error(from, error)).ok()?;
        (read.end_offset > from).then_some((read.bytes.len(), read.end_offset))
    }

    /// Converts the error of a read from `from` on, and logs damage for the operator. Only once, as a consumer that
    /// cannot get past it retries for ever.
    pub(crate) fn on_read_error(&self, from: Offset, error: ottla_storage::Error) -> Error {
        // If the partition was deleted meanwhile, its files are gone.
        if let Err(ended) = self.replica_epoch() {
            return ended;
        }
        if !error.is_damage() {
            return error.into();
        }
        let partition = self.topic_partition();
        let has_others = self.log().is_checked();
        if !self.faults.has_logged_corruption.swap(true, Ordering::Relaxed) {
            match has_others {
                true => {
                    tracing::error!(
                        code = "log-corrupt",
                        %partition,
                        offset = from.0,
                        %error,
                        "found corrupt records; repairing them from another replica"
                    )
                }
                false => {
                    tracing::error!(
                        code = "log-corrupt",
                        %partition,
                        offset = from.0,
                        %error,
                        "found corrupt records; consumers cannot read past them"
                    )
                }
            }
        }
        // Clients give up on a corrupt batch, and look for another leader after an error of the storage.
        if has_others { ottla_storage::Error::Corruption { at: from }.into() } else { error.into() }
    }

    /// Adds records that were set aside, perhaps before the restart.
    pub fn add_set_aside(&self, aside: SetAside) {
        self.set_aside.add(aside);
    }

    /// True if [`Partition::verify_set_aside`] has work.
    pub fn has_set_aside(&self) -> bool {
        !self.set_aside.is_empty()
    }

    /// Compares some more set-aside records with the log. Returns true if the next call need not wait. For one caller
    /// at a time. Blocks.
    pub fn verify_set_aside(self: &Arc<Self>) -> bool {
        self.set_aside.verify(self)
    }
}
