//! The empty file `closed-<leader epoch>-<log end offset>`: the state of a sole replica at its last clean shutdown.
//!
//! The file travels with its directory, and each run of a broker leads in a new epoch. So it tells a log that was moved by
//! hand from a backup, even if the disk that they came from is gone. Older versions ignore it.

use std::path::{Path, PathBuf};

use ottla_base::{LeaderEpoch, Offset};

use crate::disk::{Disk, Open, Result};

const PREFIX: &str = "closed-";

/// The state in which a log was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClosedMarker {
    /// The last epoch in which it has led.
    pub leader_epoch: LeaderEpoch,
    /// Its log end offset.
    pub end_offset: Offset,
}

impl ClosedMarker {
    pub(crate) fn parse(name: &str) -> Option<ClosedMarker> {
        let (epoch, end) = name.strip_prefix(PREFIX)?.split_once('-')?;
        Some(ClosedMarker { leader_epoch: LeaderEpoch(epoch.parse().ok()?), end_offset: Offset(end.parse().ok()?) })
    }

    /// The newest marker in `directory`. There are several if a backup was unpacked over it.
    pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<ClosedMarker>> {
        Ok(disk.list(directory)?.iter().filter_map(|entry| ClosedMarker::parse(&entry.name)).max())
    }

    /// Replaces the newest marker. That needs no sync, because an outdated one only raises a doubt.
    pub(crate) fn write(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        match ClosedMarker::read(disk, directory)? {
            Some(old) if old == self => Ok(()),
            Some(old) => disk.rename(&old.path(directory), &self.path(directory)),
            None => disk.open(&self.path(directory), Open::CreateIfMissing).map(drop),
        }
    }

    fn path(self, directory: &Path) -> PathBuf {
        directory.join(format!("{PREFIX}{}-{}", self.leader_epoch, self.end_offset))
    }
}
