//! [`CleanerCheckpoint`]: the extent to which a log is compacted, and the file `compaction-checkpoint` in its folder.
//!
//! Format, version 0, text: a line each with the version, the first dirty offset, the earliest delete horizon or -1, and the CRC-32C of the
//! lines before. Without a valid file the whole log counts as dirty, which costs time and nothing else.

use std::path::Path;

use ottla_base::{Offset, Timestamp};

use crate::disk::{self, Cause, Disk, atomic_write, remove_if_there};
use crate::formats::survey::Survey;

const FILE_NAME: &str = "compaction-checkpoint";

/// The result of a log's last compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CleanerCheckpoint {
    /// Below this offset, no key has two records.
    pub(crate) first_dirty: Offset,
    /// The time at which the next tombstone may go.
    pub(crate) delete_horizon: Option<Timestamp>,
}

impl CleanerCheckpoint {
    /// The progress of a log that was never compacted.
    pub(crate) const NONE: CleanerCheckpoint = CleanerCheckpoint { first_dirty: Offset::ZERO, delete_horizon: None };

    pub(crate) fn read(disk: &dyn Disk, survey: &Survey) -> disk::Result<CleanerCheckpoint> {
        if !survey.has(FILE_NAME) {
            return Ok(CleanerCheckpoint::NONE);
        }
        match disk::read_file(disk, &survey.directory.join(FILE_NAME), 128) {
            Err(error) if matches!(error.cause(), Cause::TooLarge { .. }) => Ok(CleanerCheckpoint::NONE),
            bytes => Ok(bytes?.and_then(|bytes| CleanerCheckpoint::decode(&bytes)).unwrap_or(CleanerCheckpoint::NONE)),
        }
    }

    pub(crate) fn write(&self, disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
        atomic_write(disk, &directory.join(FILE_NAME), self.encode().as_bytes())
    }

    /// Removes the file, durably.
    pub(crate) fn remove(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
        remove_if_there(disk, &directory.join(FILE_NAME))?;
        disk.sync_dir(directory)
    }

    fn encode(&self) -> String {
        let lines =
            format!("0\n{}\n{}\n", self.first_dirty, self.delete_horizon.map_or(-1, |horizon| horizon.0.max(0)));
        format!("{lines}{}\n", crc32c::crc32c(lines.as_bytes()))
    }

    fn decode(bytes: &[u8]) -> Option<CleanerCheckpoint> {
        let mut numbers = str::from_utf8(bytes).ok()?.lines().skip(1).map_while(|line| line.parse::<i64>().ok());
        let (first_dirty, horizon) = (Offset(numbers.next()?), numbers.next()?);
        let progress = CleanerCheckpoint { first_dirty, delete_horizon: (horizon >= 0).then_some(Timestamp(horizon)) };
        (progress.encode().as_bytes() == bytes).then_some(progress)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_flipped_bit_is_not_believed() {
        for delete_horizon in [None, Some(Timestamp(i64::MAX))] {
            let progress = CleanerCheckpoint { first_dirty: Offset(1234), delete_horizon };
            let bytes = progress.encode().into_bytes();
            assert_eq!(CleanerCheckpoint::decode(&bytes), Some(progress));
            for bit in 0..8 * bytes.len() {
                let mut flipped = bytes.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(CleanerCheckpoint::decode(&flipped), None, "bit {bit}");
            }
        }
    }
}
