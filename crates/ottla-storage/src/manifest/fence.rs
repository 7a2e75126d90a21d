//! The file `.start_counter`: keeps releases without manifests out of a log directory. **This shapes bytes on disk.**
//!
//! ```text
//! 17 v3: first run `ottla log downgrade` of the newer release      they reject this, and their error quotes it
//! +17                                                              they accept this: their files are exported
//! 18                                                               one of them has run
//! 18 journal=5f0c1d2e3a4b6978: …                                   and has crashed
//! ```
//!
//! They write no plus sign. So it tells their own files from those that `rm -r data/*` has left behind.

use std::path::Path;

use super::copies::ManifestError;
use crate::disk::{self, Disk, atomic_write, read_file};

pub(crate) const FENCE_FILE: &str = ".start_counter";

const LEN_MAX: u64 = 64 << 10;
const CLOSED: &str = " v3:";
const JOURNAL: &str = " journal=";

/// Makes releases before 0.5 reject a journal under its alternate names.
const ALTERNATE_NAMES: &str = " v2";

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fence {
    pub(super) state: FenceState,
    /// The manifest has it too. This one counts only without that.
    pub(super) start_counter: u64,
    pub(super) journal: Option<u64>,
}

/// Who has written the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FenceState {
    /// This release, at a start.
    Closed,
    /// This release, for an older one.
    Lifted,
    /// An older release.
    Passed,
}

/// `None` if there is no file.
pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Fence>, ManifestError> {
    let path = directory.join(FENCE_FILE);
    let Some(bytes) = read_file(disk, &path, LEN_MAX)? else { return Ok(None) };

    let text = String::from_utf8_lossy(&bytes);
    let invalid = || ManifestError::StartCounter { path, found: text.chars().take(80).collect() };
    decode(&text).map(Some).ok_or_else(invalid)
}

/// Keeps older releases out, durably.
pub(super) fn close(disk: &dyn Disk, directory: &Path, start_counter: u64) -> disk::Result<()> {
    let text = format!("{start_counter}{CLOSED} first run `ottla log downgrade` of the newer release\n");
    atomic_write(disk, &directory.join(FENCE_FILE), text.as_bytes())
}

/// Lets older releases in, durably.
pub(super) fn lift(
    disk: &dyn Disk,
    directory: &Path,
    start_counter: u64,
    journal: Option<u64>,
    has_alternate_names: bool,
) -> disk::Result<()> {
    let version = if has_alternate_names { ALTERNATE_NAMES } else { "" };
    let text = match journal {
        None => format!("+{start_counter}\n"),
        Some(id) => format!("+{start_counter}{version}{} start and stop the newer Ottla first\n", journal_text(id)),
    };
    atomic_write(disk, &directory.join(FENCE_FILE), text.as_bytes())
}

/// The text that must follow the number for journal `id` to count.
pub(crate) fn journal_text(id: u64) -> String {
    format!("{JOURNAL}{id:016x}:")
}

fn decode(text: &str) -> Option<Fence> {
    let state = match text {
        _ if text.contains(CLOSED) => FenceState::Closed,
        _ if text.starts_with('+') => FenceState::Lifted,
        _ => FenceState::Passed,
    };
    let journal = match text.split_once(JOURNAL) {
        Some((_, rest)) => Some(u64::from_str_radix(rest.split_once(':')?.0, 16).ok()?),
        None => None,
    };

    let start_counter = text.split_whitespace().next()?.parse().ok().filter(|counter| *counter < u64::MAX)?;
    Some(Fence { state, start_counter, journal })
}
