//! Tiered partitions, whose older records are only in the bucket.
//!
//! ```text
//!     log start                 local start                                 log end
//!   ──────┼────── bucket only ───────┼────────── log, and the backup ──────────┤
//!    in the metadata          ottla_storage::LocalStart
//! ```
//!
//! Only the metadata deletes records of such a partition: its leader first has a new log start recorded, and then follows it. Otherwise
//! the local start moves only by an eviction. So the offsets between the two are in the bucket, or their absence is an error.
//!
//! Metadata that has gone back may not know that a partition is tiered. No record then counts as deleted if the log has noted an eviction,
//! or until the bucket has denied one.
//!
//! - `remote.rs`: reads them. `locate.rs`: estimates their age.
//! - `expiry.rs`: the leader's part in moving the log start. `eviction.rs`: moves the local start.

mod eviction;
mod expiry;
mod locate;
mod remote;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_base::{LeaderEpoch, Offset};
use ottla_metadata::LogStart;
use ottla_storage::Log;
use parking_lot::Mutex;

pub use self::eviction::Eviction;
pub use self::expiry::Expiry;
pub use self::locate::FirstRecord;
pub(crate) use self::remote::RemoteHook;
pub use self::remote::{RemoteLogs, TimeSearch};
use crate::{Partition, TieringConfig};

/// A partition's knowledge of its other tier.
pub(crate) struct Tier {
    /// The log start offset for readers; `i64::MAX` if that is the local start.
    start: AtomicI64,
    state: Mutex<TierState>,
    remote: OnceLock<Arc<RemoteHook>>,
}

#[derive(Default)]
struct TierState {
    recorded: Option<LogStart>,
    doubt: Doubt,
    may_be_forgotten: bool,
    /// [`Log::has_evicted`].
    has_evicted: bool,
    /// The epoch in which this leader has proposed the first log start, which may be recorded at any moment.
    proposed_in: Option<LeaderEpoch>,
    /// The offset below which the source of a mirror has had the records deleted.
    deleted_at_source: Offset,
}

/// The doubt that a partition without a recorded log start has no evicted records.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Doubt {
    /// The metadata has not gone back.
    #[default]
    None,
    /// The bucket has not denied it.
    Open,
    Cleared,
}

impl TierState {
    fn is_start_in_doubt(&self) -> bool {
        self.recorded.is_none() && (self.doubt == Doubt::Open || (self.has_evicted && self.may_be_forgotten))
    }
}

impl Tier {
    pub(crate) fn new(config: TieringConfig, has_evicted: bool) -> Tier {
        let state = Mutex::new(TierState { has_evicted, ..TierState::default() });
        let tier = Tier { start: AtomicI64::new(i64::MAX), state, remote: OnceLock::new() };
        tier.configure(config);
        tier
    }

    /// The log start offset; [`Offset::MAX`] if that is the local start.
    #[inline]
    pub(crate) fn start(&self) -> Offset {
        Offset(self.start.load(Ordering::Acquire))
    }

    pub(crate) fn configure(&self, config: TieringConfig) {
        self.update(|state| {
            state.may_be_forgotten = config.may_be_forgotten;
            match state.doubt {
                _ if !(config.may_be_forgotten && config.is_possible) => state.doubt = Doubt::None,
                Doubt::None => state.doubt = Doubt::Open,
                Doubt::Open | Doubt::Cleared => {}
            }
        });
    }

    pub(crate) fn attach(&self, remote: &Arc<RemoteHook>) {
        self.remote.get_or_init(|| remote.clone());
    }

    pub(crate) fn on_deleted_at_source(&self, offset: Offset) {
        self.state.lock().deleted_at_source = offset;
    }

    fn update(&self, change: impl FnOnce(&mut TierState)) {
        let mut state = self.state.lock();
        change(&mut state);
        let unrecorded = if state.is_start_in_doubt() { 0 } else { i64::MAX };
        self.start.store(state.recorded.map_or(unrecorded, |start| start.offset.0), Ordering::Release);
    }
}

impl Partition {
    /// The first offset that clients can read. [`Partition::log`] starts later if the partition is tiered.
    #[inline]
    pub fn log_start_offset(&self) -> Offset {
        self.log().local_start().offset().min(self.tier.start())
    }

    /// The offsets that are only in the bucket.
    pub fn evicted_offsets(&self) -> Range<Offset> {
        self.log_start_offset()..self.log().local_start().offset()
    }

    /// The log start in the metadata, which only a tiered partition has.
    pub fn recorded_start(&self) -> Option<LogStart> {
        self.tier.state.lock().recorded
    }

    /// Takes [`Partition::recorded_start`] from the metadata.
    pub fn set_recorded_start(&self, start: Option<LogStart>) {
        self.tier.update(|state| {
            if std::mem::replace(&mut state.recorded, start).is_some() {
                state.proposed_in = None;
                // The metadata may have gone back once more.
                state.doubt = if state.doubt == Doubt::None { Doubt::None } else { Doubt::Open };
            }
        });
    }

    /// True if the metadata may have forgotten that the offsets below the local start are in the bucket. Reads of them fail meanwhile.
    pub fn is_start_in_doubt(&self) -> bool {
        self.tier.state.lock().is_start_in_doubt()
    }

    /// [`Log::has_evicted`]. After the deletion of those records, it stays true until the next retention check.
    pub fn has_evicted(&self) -> bool {
        self.tier.state.lock().has_evicted
    }

    /// Updates [`Log::has_evicted`]. A failure is left to the next call, because a full disk must still delete segments.
    pub(crate) fn note_evictions(&self, log: &mut Log) {
        let has_evicted = match self.recorded_start() {
            Some(recorded) => recorded.offset < log.local_start().offset(),
            None => log.has_evicted() && self.is_start_in_doubt(),
        };
        if has_evicted != log.has_evicted() && log.set_has_evicted(has_evicted).is_ok() {
            self.tier.update(|state| state.has_evicted = has_evicted);
        }
    }

    /// Notes that the bucket has no evicted records of which the metadata does not know.
    pub fn confirm_start(&self) {
        self.tier.update(|state| state.doubt = if state.doubt == Doubt::None { Doubt::None } else { Doubt::Cleared });
    }

    /// True if only the metadata can delete its records.
    pub fn is_tiered(&self) -> bool {
        let state = self.tier.state.lock();
        let is_proposed = |epoch| self.leader_epoch().is_ok_and(|led| led == epoch) && self.may_evict();
        state.recorded.is_some() || state.proposed_in.is_some_and(is_proposed)
    }

    /// True if its settings allow evictions.
    pub fn may_evict(&self) -> bool {
        self.config().log.local_retention.is_some()
    }
}
