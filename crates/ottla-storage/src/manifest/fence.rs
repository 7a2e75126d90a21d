//! The file `.start_counter`: keeps releases without manifests out of a log directory. **This shapes bytes on disk.**
//!
//! ```text
//! 17 v3: this data needs Ottla 0.6 or later                        they reject this, and their error quotes it
//! +17                                                              they accept this: 0.6 has written their files too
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

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fence {
    /// True if a release without manifests has written it.
    pub(crate) is_of_older_release: bool,
    /// True if those releases reject it.
    pub(crate) is_closed: bool,
    /// The manifest has it too. This one counts only without that.
    pub(crate) start_counter: u64,
    pub(crate) journal: Option<u64>,
}

/// `None` if there is no file.
pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Fence>, ManifestError> {
    let path = directory.join(FENCE_FILE);
    let Some(bytes) = read_file(disk, &path, LEN_MAX)? else { return Ok(None) };

    let text = String::from_utf8_lossy(&bytes);
    let invalid = || ManifestError::StartCounter { path, found: text.chars().take(80).collect() };
    decode(&text).map(Some).ok_or_else(invalid)
}

/// Keeps older releases out, durably.
pub(super) fn close(disk: &dyn Disk, directory: &Path, start_counter: u64) -> disk::Result<()> {
    let text = format!("{start_counter}{CLOSED} this data needs Ottla 0.6 or later\n");
    atomic_write(disk, &directory.join(FENCE_FILE), text.as_bytes())
}

/// The text that must follow the number for journal `id` to count.
pub(crate) fn journal_text(id: u64) -> String {
    format!("{JOURNAL}{id:016x}:")
}

fn decode(text: &str) -> Option<Fence> {
    let is_closed = text.contains(CLOSED);
    let is_of_older_release = !is_closed && !text.starts_with('+');
    let journal = match text.split_once(JOURNAL) {
        Some((_, rest)) => Some(u64::from_str_radix(rest.split_once(':')?.0, 16).ok()?),
        None => None,
    };

    let start_counter = text.split_whitespace().next()?.parse().ok().filter(|counter| *counter < u64::MAX)?;
    Some(Fence { is_of_older_release, is_closed, start_counter, journal })
}
