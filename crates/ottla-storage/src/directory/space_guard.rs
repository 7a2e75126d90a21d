//! [`SpaceGuard`]: refuses records before the disk is really full, so that the rest serves the writes that keep the node going.
//!
//! A fast producer fills any reserve between two ticks of a timer. So appends themselves measure the free space, the more often the less
//! there is.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_base::Timestamp;
use rustix::io::Errno;

use crate::directory::health::DirectoryHealth;
use crate::disk::{self, Cause, FileSystem};

/// The next measurement comes when this fraction of the spare room has been written. It is small because a short write may allocate
/// megabytes ahead of itself.
const SHARE: u64 = 1024;

/// The time for which a measurement counts, in milliseconds. Other programs may fill the disk too.
const AGE_MAX_MS: u64 = 1000;

/// The guard of `log.dir.min.free.bytes` in one log directory.
#[derive(Debug)]
pub struct SpaceGuard {
    path: PathBuf,
    file_system: Arc<dyn FileSystem>,
    health: DirectoryHealth,
    /// The bytes that are admitted without another measurement.
    allowance: AtomicI64,
    measured_at: AtomicI64,
}

impl SpaceGuard {
    pub(crate) fn new(path: &Path, file_system: Arc<dyn FileSystem>, health: DirectoryHealth) -> SpaceGuard {
        let (allowance, measured_at) = Default::default();
        SpaceGuard { path: path.to_owned(), file_system, health, allowance, measured_at }
    }

    /// Applies `log.dir.min.free.bytes`; `None` if it is not set.
    pub fn keep_free(&self, bytes: Option<u64>) {
        self.health.keep_free(bytes);
        self.allowance.store(0, Ordering::Relaxed);
    }

    /// Checks that `bytes` of records may be written. Errors: that of a full disk.
    pub fn admit(&self, bytes: usize, now: Timestamp) -> disk::Result<()> {
        let is_recent = now.0.abs_diff(self.measured_at.load(Ordering::Relaxed)) < AGE_MAX_MS;
        if bytes == 0 || (self.allowance.fetch_sub(bytes as i64, Ordering::Relaxed) >= bytes as i64 && is_recent) {
            return Ok(());
        }
        // If the space cannot be told, the write itself shows what is wrong.
        let room = self.health.measure_disk_space(&*self.file_system, now).unwrap_or_default();
        let spare = room.space.map_or(u64::MAX, |space| space.free.saturating_sub(room.kept_free()));
        self.allowance.store((spare / SHARE) as i64, Ordering::Relaxed);
        self.measured_at.store(now.0, Ordering::Relaxed);
        if room.is_low() {
            let cause = Cause::Os(Errno::NOSPC.raw_os_error());
            return Err(disk::Error::new("keep log.dir.min.free.bytes free in", &self.path, cause));
        }
        Ok(())
    }

    /// True if `bytes` of records leave half of the room that is kept free.
    pub fn leaves_half_of_reserve(&self, bytes: usize, now: Timestamp) -> bool {
        let room = self.health.measure_disk_space(&*self.file_system, now).unwrap_or_default();
        room.space.is_some_and(|space| space.free >= room.kept_free() / 2 + bytes as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Disk, Open};

    const MIB: u64 = 1 << 20;

    #[test]
    fn records_are_refused_at_the_limit_though_no_time_passes() {
        let disk = SimDisk::new(SimOptions { capacity: Some(16 * MIB), ..SimOptions::default() });
        let (path, health) = (Path::new("/"), DirectoryHealth::default());
        let guard = SpaceGuard::new(path, disk.file_system(path).unwrap(), health.clone());
        guard.keep_free(Some(4 * MIB));
        let (file, mut len) = (disk.open(Path::new("/log"), Open::CreateNew).unwrap(), 0);
        while guard.admit(4096, Timestamp(0)).is_ok() {
            len += 4096;
            file.allocate(0..len).unwrap();
        }
        assert_eq!(len, 12 * MIB + 4096);
        assert!(health.room().full.is_some());
        assert_eq!([1 << 20, 2 << 20].map(|bytes| guard.leaves_half_of_reserve(bytes, Timestamp(0))), [true, false]);

        guard.keep_free(Some(2 * MIB));
        guard.admit(4096, Timestamp(0)).unwrap();
        assert_eq!(health.room().full, None);
    }
}
