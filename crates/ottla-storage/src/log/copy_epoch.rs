//! The *copy epoch* of a compacted log that a follower fills from its beginning: the leader epoch in which its records were fetched.
//!
//! It stands in the file `copy-epoch` until the replica is in sync. Format, text: a line with the epoch.

use std::path::Path;

use ottla_base::LeaderEpoch;

use crate::disk::{self, Cause, Disk, atomic_write};
use crate::formats::survey::Survey;

pub(super) const FILE_NAME: &str = "copy-epoch";

/// Writes the copy epoch in `directory`, durably.
pub(super) fn write(disk: &dyn Disk, directory: &Path, epoch: LeaderEpoch) -> disk::Result<()> {
    atomic_write(disk, &directory.join(FILE_NAME), format!("{}\n", epoch.0).as_bytes())
}

/// Reads the copy epoch in the directory of `survey`. A damaged file stands for an epoch that no leader has.
pub(super) fn read(disk: &dyn Disk, survey: &Survey) -> disk::Result<Option<LeaderEpoch>> {
    if !survey.has(FILE_NAME) {
        return Ok(None);
    }
    let decode = |bytes: &[u8]| str::from_utf8(bytes).ok()?.trim_end().parse().ok().map(LeaderEpoch);
    match disk::read_file(disk, &survey.directory.join(FILE_NAME), 16) {
        Err(error) if matches!(error.cause(), Cause::TooLarge { .. }) => Ok(Some(LeaderEpoch::NONE)),
        bytes => Ok(bytes?.map(|bytes| decode(&bytes).unwrap_or(LeaderEpoch::NONE))),
    }
}
