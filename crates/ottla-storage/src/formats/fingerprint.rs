//! [`Fingerprints`]: the first batch with records of each segment of a log.
//!
//! One is created with the segment's first records, and removed, durably, before its log gives the segment other ones.
//! [`Marker::FingerprintsCurrent`] vouches for both. A log lacks it when it is new or brought in, or has failed to take a fingerprint.

use std::path::Path;

use ottla_base::Offset;

use super::marker::{Fingerprint, Marker};
use crate::disk::{Disk, Result};

/// The fingerprints in the directory of one log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fingerprints {
    /// In the order of their segments.
    pub(crate) all: Vec<Fingerprint>,
    /// See [`Marker::FirstControlBatch`].
    pub(crate) first_markers: Vec<(Offset, u32)>,
    /// False if some may be missing or outdated.
    pub(crate) are_current: bool,
}

impl Fingerprints {
    /// Removes those that meet `is_void`, durably.
    pub(crate) fn void(disk: &dyn Disk, directory: &Path, is_void: impl Fn(&Fingerprint) -> bool) -> Result<()> {
        Marker::void(disk, directory, |marker| matches!(marker, Marker::Fingerprint(it) if is_void(it)))
    }

    /// Notes that none is outdated. A failure costs only the evidence.
    pub(crate) fn mark_as_current(disk: &dyn Disk, directory: &Path) {
        _ = Marker::FingerprintsCurrent.create(disk, directory);
    }

    /// Those of the segment at `base_offset`. A backup that was copied over the directory may have brought a second one.
    pub(crate) fn of(&self, base_offset: Offset) -> &[Fingerprint] {
        let from = &self.all[self.all.partition_point(|it| it.base_offset < base_offset)..];
        &from[..from.partition_point(|it| it.base_offset == base_offset)]
    }

    /// True if the segment at `base_offset` is known to begin with another batch than that of `crc`.
    pub(crate) fn rule_out(&self, base_offset: Offset, crc: u32) -> bool {
        let known = self.of(base_offset);
        self.are_current && !known.is_empty() && known.iter().all(|it| it.crc != crc)
    }
}
