//! The file `clock_jumps`: the jumps of the clock that do not count yet, for the next run.
//!
//! Every log directory has one after a jump, in JSON. It needs no checksum, because it can only delay deletion.

use ottla_storage::disk::read_file;
use ottla_storage::{LogDirectory, ReplaceError};

use super::clock_jumps::StoredJump;

const FILE_NAME: &str = "clock_jumps";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Returns no jumps if the file is missing or unreadable. Blocks.
pub(crate) fn read(directory: &LogDirectory) -> Vec<StoredJump> {
    let json = read_file(&**directory.disk(), &directory.path().join(FILE_NAME), FILE_BYTES_MAX);
    json.ok().flatten().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

/// Blocks.
pub(super) fn write(directory: &LogDirectory, jumps: &[StoredJump]) -> Result<(), ReplaceError> {
    directory.replace_file(FILE_NAME, &serde_json::to_vec(jumps).expect("they are numbers"))
}
