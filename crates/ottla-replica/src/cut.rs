//! [`Cut`]: a leader's part in a restore point.
//!
//! Whatever depends on a record waits for its high watermark. So all high watermarks at one instant are a state that a power failure
//! could leave. A [`Hold`] makes such an instant: it stops them until every broker has read its own. Appends continue meanwhile.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use ottla_base::{LeaderEpoch, Offset};

use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// Stops the high watermarks of the partitions that were cut with it, until it is released.
#[derive(Debug, Default)]
pub struct Hold {
    is_released: AtomicBool,
}

/// The committed records of a partition at one instant.
#[derive(Clone, Debug)]
pub struct Cut {
    /// The leader epoch. The cut means nothing in a later one.
    pub leader_epoch: LeaderEpoch,
    /// The local start and the high watermark.
    pub offsets: Range<Offset>,
    /// The log start offset, if the partition is tiered.
    pub tiered_from: Option<Offset>,
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// Keeps the records readable.
    pub pin: Arc<Pin>,
}

/// Limits what a leader removes from its log, until it is dropped. Retention is not delayed.
#[derive(Debug)]
pub struct Pin {
    /// The segments from here on outlast a move of the log start.
    kept_from: AtomicI64,
    /// No new compaction reaches beyond this offset.
    compaction_end: AtomicI64,
}

/// The cuts of one leadership.
#[derive(Debug, Default)]
pub(crate) struct Cuts {
    holds: Vec<Arc<Hold>>,
    pins: Vec<Weak<Pin>>,
}

impl Hold {
    /// Ends the hold, and returns true if it has lasted until now. [`Partition::end_hold`] has to follow.
    pub fn release(&self) -> bool {
        !self.is_released.swap(true, Ordering::SeqCst)
    }

    fn is_in_force(&self) -> bool {
        !self.is_released.load(Ordering::SeqCst)
    }
}

impl Pin {
    /// Lets new compactions reach up to `end`.
    pub fn limit_compaction(&self, end: Offset) {
        self.compaction_end.store(end.0, Ordering::SeqCst);
    }

    /// Lets the segments below the log start go.
    pub fn release_segments(&self) {
        self.kept_from.store(i64::MAX, Ordering::SeqCst);
    }
}

impl Cuts {
    #[inline]
    pub(crate) fn holds_high_watermark(&self) -> bool {
        self.holds.iter().any(|hold| hold.is_in_force())
    }
}

impl State {
    /// The offset below which the pins let segments be deleted.
    pub(crate) fn kept_for_backup(&self) -> Offset {
        Some(self.least_of_pins(|pin| &pin.kept_from))
            .filter(|it| *it < self.log.local_start().offset())
            .unwrap_or(Offset::MAX)
    }

    /// The offset below which the pins let records be compacted.
    pub(crate) fn compaction_end(&self) -> Offset {
        self.least_of_pins(|pin| &pin.compaction_end)
    }

    fn least_of_pins(&self, limit: fn(&Pin) -> &AtomicI64) -> Offset {
        let ReplicaRole::Lead(leader) = &self.replica_role else { return Offset::MAX };
        let pins = leader.cuts.iter().flat_map(|cuts| &cuts.pins).filter_map(Weak::upgrade);
        pins.map(|pin| Offset(limit(&pin).load(Ordering::SeqCst))).fold(Offset::MAX, Ord::min)
    }
}

impl Partition {
    /// Cuts the partition at its high watermark, which stays there until `hold` is released.
    ///
    /// Errors: `NotLeader`, `WouldBlock`, and `OffsetNotAvailable` while a new leader does not know what was acknowledged.
    pub fn take_cut(&self, hold: &Arc<Hold>, may_block: bool) -> Result<Cut, Error> {
        let mut state = if may_block { self.lock() } else { self.try_lock().ok_or(Error::WouldBlock)? };
        let high_watermark = state.high_watermark;
        let start = state.log.local_start().offset().min(high_watermark);
        let leader = state.leader().ok_or(Error::NotLeader)?;
        if high_watermark < leader.epoch_start() {
            return Err(Error::OffsetNotAvailable { high_watermark, epoch_start: leader.epoch_start() });
        }

        let pin = Arc::new(Pin { kept_from: start.0.into(), compaction_end: high_watermark.0.into() });
        let Cuts { holds, pins } = &mut **leader.cuts.get_or_insert_default();
        holds.retain(|hold| hold.is_in_force());
        holds.push(hold.clone());
        pins.retain(|pin| pin.strong_count() > 0);
        pins.push(Arc::downgrade(&pin));

        let leader_epoch = leader.assignment().leader_epoch;
        let (tiered_from, last_stable_offset) =
            (self.recorded_start().map(|it| it.offset.min(start)), self.last_stable_offset());
        Ok(Cut { leader_epoch, offsets: start..high_watermark, tiered_from, last_stable_offset, pin })
    }

    /// Lets the high watermark catch up after a [`Hold::release`]. Errors: `WouldBlock`.
    pub fn end_hold(&self, may_block: bool) -> Result<(), Error> {
        self.publish_progress(if may_block { self.lock() } else { self.try_lock().ok_or(Error::WouldBlock)? });
        Ok(())
    }
}
