//! The empty files `fingerprint-<base offset>-<leader epoch>-<CRC>`: the first batch with records of each segment of a log.
//!
//! One is created with the segment's first records, and removed, durably, before its log gives the segment other ones. Older
//! versions do neither, but they remove [`CURRENT`]. A segment that begins with a transaction marker also has a [`FirstMarker`].

use std::path::Path;

use ottla_base::{LeaderEpoch, Offset};

use crate::disk::{Disk, Open, Result, remove_if_there};

/// An empty file that exists while no fingerprint is outdated.
pub(crate) const CURRENT: &str = "fingerprints-current.tmp";

const PREFIX: &str = "fingerprint-";
const MARKER_PREFIX: &str = "first-marker-";

/// Stands in a name for a batch without a leader epoch.
const REWRITTEN: i32 = -1;

/// Identifies the first batch of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) base_offset: Offset,
    /// `None` unless the batch begins the segment, and is as its producer sent it.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) crc: u32,
}

impl Fingerprint {
    pub(crate) fn parse(name: &str) -> Option<Fingerprint> {
        let (base_offset, rest) = name.strip_prefix(PREFIX)?.split_once('-')?;
        let (leader_epoch, crc) = rest.rsplit_once('-')?;
        Some(Fingerprint {
            base_offset: Offset(base_offset.parse().ok()?),
            leader_epoch: Some(LeaderEpoch(leader_epoch.parse().ok()?)).filter(|epoch| epoch.0 != REWRITTEN),
            crc: u32::from_str_radix(crc, 16).ok()?,
        })
    }

    pub(crate) fn create(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        disk.open(&directory.join(self.name()), Open::CreateIfMissing).map(drop)
    }

    /// Durable after the next sync of the directory.
    pub(crate) fn remove(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        remove_if_there(disk, &directory.join(self.name()))
    }

    fn name(self) -> String {
        let leader_epoch = self.leader_epoch.map_or(REWRITTEN, |epoch| epoch.0);
        format!("{PREFIX}{}-{leader_epoch}-{:08x}", self.base_offset, self.crc)
    }
}

/// The empty file `first-marker-<base offset>-<CRC>`: the log itself has begun that segment with that transaction marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstMarker {
    pub(crate) base_offset: Offset,
    pub(crate) crc: u32,
}

impl FirstMarker {
    pub(crate) fn parse(name: &str) -> Option<FirstMarker> {
        let (base_offset, crc) = name.strip_prefix(MARKER_PREFIX)?.split_once('-')?;
        Some(FirstMarker { base_offset: Offset(base_offset.parse().ok()?), crc: u32::from_str_radix(crc, 16).ok()? })
    }

    pub(crate) fn create(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        disk.open(&directory.join(self.name()), Open::CreateIfMissing).map(drop)
    }

    pub(crate) fn remove(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        remove_if_there(disk, &directory.join(self.name()))
    }

    fn name(self) -> String {
        format!("{MARKER_PREFIX}{}-{:08x}", self.base_offset, self.crc)
    }
}

/// The fingerprints in the directory of one log.
#[derive(Debug, Default)]
pub(crate) struct Fingerprints {
    /// In the order of their segments.
    pub(crate) all: Vec<Fingerprint>,
    pub(crate) first_markers: Vec<FirstMarker>,
    /// False if an older version may have changed their segments.
    pub(crate) are_current: bool,
}

impl Fingerprints {
    pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Fingerprints> {
        let entries = disk.list(directory)?;
        let mut all = Vec::from_iter(entries.iter().filter_map(|entry| Fingerprint::parse(&entry.name)));
        all.sort_by_key(|it| it.base_offset);
        let first_markers = entries.iter().filter_map(|entry| FirstMarker::parse(&entry.name)).collect();
        Ok(Fingerprints { all, first_markers, are_current: entries.iter().any(|entry| entry.name == CURRENT) })
    }

    /// Removes those that meet `is_void`, durably.
    pub(crate) fn void(disk: &dyn Disk, directory: &Path, is_void: impl Fn(&Fingerprint) -> bool) -> Result<()> {
        let mut void = Fingerprints::read(disk, directory)?.all;
        void.retain(is_void);
        void.iter().try_for_each(|it| it.remove(disk, directory))?;
        if void.is_empty() { Ok(()) } else { disk.sync_dir(directory) }
    }

    /// Notes that none is outdated. A failure costs only the evidence.
    pub(crate) fn mark_as_current(disk: &dyn Disk, directory: &Path) {
        _ = disk.open(&directory.join(CURRENT), Open::CreateIfMissing);
    }

    /// Undoes that until the next start. Durable after the next sync of the directory.
    pub(crate) fn mark_as_outdated(disk: &dyn Disk, directory: &Path) -> Result<()> {
        remove_if_there(disk, &directory.join(CURRENT))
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
