//! [`DiskSpace`]: the free space on a log directory's disk, and the decision if that counts as full.
//!
//! A disk is full from a write that it refuses, or from less than [`FREE_MIN`] of free space, until there is room again. A refused write
//! alone does not tell when that is: a smaller one may still succeed, and a quota may be used up while the disk has space.
//!
//! A disk is also full while it is *low*: while it has less free space than `log.dir.min.free.bytes`.

use std::time::Duration;

use ottla_base::Timestamp;

use crate::disk::{self, Space};

/// The least free space of a disk that does not count as full, in bytes: one batch of the largest size that is allowed by default. A full
/// disk counts as full until its free space has grown by this much, or until [`QUIET_MIN`] is over.
const FREE_MIN: u64 = 1 << 20;

/// The time without a refused write after which a disk with free space no longer counts as full.
const QUIET_MIN: Duration = Duration::from_secs(60);

/// Without `log.dir.min.free.bytes`, a hundredth of the disk is kept free, but no more than this.
const KEPT_BY_DEFAULT_MAX: u64 = 32 << 20;

/// The room on one disk, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// The space at the last measurement.
    pub space: Option<Space>,
    /// The state of a disk that is full.
    pub full: Option<FullDisk>,
    /// `log.dir.min.free.bytes`, if it is set.
    pub(crate) min_free_bytes: Option<u64>,
    is_low: bool,
}

/// The state of a disk that is full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FullDisk {
    /// The error of the first write that was refused; `None` if there was none yet.
    pub cause: Option<disk::Error>,
    /// The time of the last write that was refused, or of the measurement that found the disk full.
    pub refused_at: Timestamp,
    /// The least free space that was measured since.
    free_min: u64,
}

impl DiskSpace {
    /// The free space, in bytes, that records must leave.
    pub fn kept_free(&self) -> u64 {
        self.min_free_bytes.unwrap_or(self.space.map_or(0, |space| KEPT_BY_DEFAULT_MAX.min(space.total / 100)))
    }

    /// True if records can take less than a tenth of the disk.
    pub fn is_filling(&self) -> bool {
        self.full.is_some()
            || self.space.is_some_and(|space| space.free < self.kept_free().saturating_add(space.total / 10))
    }

    /// True if the last measurement has found less than [`DiskSpace::kept_free`].
    pub(crate) fn is_low(&self) -> bool {
        self.is_low
    }

    /// True if the disk is full even for the node's own topics, which may use the space that is kept free.
    pub fn is_exhausted(&self) -> bool {
        self.full.is_some() && !(self.is_low && self.space.is_some_and(|space| space.free >= FREE_MIN))
    }

    /// Notes that a write found no room. Returns true if the disk did not count as full before.
    pub(crate) fn on_refused(&mut self, cause: &disk::Error, now: Timestamp) -> bool {
        match &mut self.full {
            Some(full) => {
                full.refused_at = now;
                full.cause.get_or_insert_with(|| cause.clone());
                false
            }
            None => {
                // The next measurement may come after there is room again.
                let free_min = self.space.map_or(u64::MAX, |space| space.free);
                self.full = Some(FullDisk { cause: Some(cause.clone()), refused_at: now, free_min });
                true
            }
        }
    }

    /// Notes the disk's space. Returns true if the disk is full and did not count as full before.
    pub(crate) fn on_measured(&mut self, space: Space, now: Timestamp) -> bool {
        self.space = Some(space);
        let free = space.free;
        let was_low = self.is_low;
        self.is_low = free < self.kept_free();
        match &mut self.full {
            Some(full) => {
                full.free_min = full.free_min.min(free);
                let has_more = free - full.free_min >= FREE_MIN;
                let was_only_low = was_low && full.free_min >= FREE_MIN;
                let is_quiet = now.0.abs_diff(full.refused_at.0) >= QUIET_MIN.as_millis() as u64;
                if self.is_low {
                    full.refused_at = now;
                } else if has_more || was_only_low || (free >= FREE_MIN && is_quiet) {
                    self.full = None;
                }
                false
            }
            None if free < FREE_MIN || self.is_low => {
                self.full = Some(FullDisk { cause: None, refused_at: now, free_min: free });
                true
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::Cause;

    const MIB: u64 = 1 << 20;

    fn space(free: u64) -> Space {
        Space { free, total: 100 * MIB }
    }

    fn refusal() -> disk::Error {
        disk::Error::new("write", Path::new("/data/t-0"), Cause::Os(28))
    }

    /// Measures `free` bytes a second after `now`, and returns true if the disk is full.
    fn is_full(room: &mut DiskSpace, free: u64, now: &mut i64) -> bool {
        *now += 1000;
        room.on_measured(space(free), Timestamp(*now));
        room.full.is_some()
    }

    #[test]
    fn a_small_disk_keeps_little_free_by_default() {
        let kept_of = |total| DiskSpace { space: Some(Space { free: 0, total }), ..DiskSpace::default() }.kept_free();
        assert_eq!([0, 100 * MIB, u64::MAX].map(kept_of), [0, MIB, 32 * MIB]);
    }

    #[test]
    fn a_disk_is_full_from_a_refused_write_until_it_has_more_room() {
        let (mut room, mut now) = (DiskSpace::default(), 0_i64);
        assert!(!is_full(&mut room, 3 * MIB, &mut now));
        assert!(room.on_refused(&refusal(), Timestamp(now)));
        assert!(!room.on_refused(&refusal(), Timestamp(now)), "it is full already");
        assert!(is_full(&mut room, 3 * MIB, &mut now), "there is room for a smaller write, and it has not grown");
        assert!(is_full(&mut room, MIB / 2, &mut now));
        assert!(!is_full(&mut room, 2 * MIB, &mut now));
        assert_eq!(room, DiskSpace { space: Some(space(2 * MIB)), ..DiskSpace::default() });

        room.on_refused(&refusal(), Timestamp(now));
        assert!(!is_full(&mut room, 50 * MIB, &mut now), "room came before the first measurement");
    }

    #[test]
    fn a_disk_without_free_space_is_full_before_a_write_is_refused() {
        let (mut room, mut now) = (DiskSpace::default(), 0_i64);
        assert!(is_full(&mut room, 1000, &mut now));
        assert_eq!(room.full.as_ref().map(|full| full.cause.is_none()), Some(true));
        assert!(is_full(&mut room, MIB, &mut now));
        assert!(!is_full(&mut room, MIB + 1000, &mut now));
    }

    #[test]
    fn a_used_up_quota_counts_as_full_until_a_minute_has_passed_without_a_refusal() {
        let (mut room, mut now) = (DiskSpace::default(), 0_i64);
        for _ in 0..100 {
            room.on_refused(&refusal(), Timestamp(now));
            assert!(is_full(&mut room, 50 * MIB, &mut now));
        }
        for _ in 0..58 {
            assert!(is_full(&mut room, 50 * MIB, &mut now));
        }
        assert!(!is_full(&mut room, 50 * MIB, &mut now));
    }
}
