//! [`Marker`]: the empty file `<offset>-<log id>.journal` in a partition's folder, which admits entries of the journal to its segments.
//!
//! An entry names a random log id, not a partition. It is replayed only into a folder whose marker has that id, and only into segments from
//! the marker's offset on. So a log voids its entries without the journal's help, once their bytes are synced in its segments:
//!
//! | change | marker |
//! |---|---|
//! | truncation | renamed to a new id, durably, before the first byte is cut |
//! | compaction | its offset is raised above the compacted segments before they are swapped |
//! | deletion, or a move to another log directory | leaves with the folder; a new folder of the same name gets a new id |

use std::path::{Path, PathBuf};

use ottla_base::Offset;

use crate::formats::file_names::offset_of;

const SUFFIX: &str = ".journal";

/// Identifies a log in the journal, from one truncation to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogId(pub(crate) u64);

/// The name of a marker file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Marker {
    pub(crate) log_id: LogId,
    /// The lowest base offset of a segment that entries are replayed into.
    pub(crate) from: Offset,
}

impl Marker {
    pub(crate) fn parse(name: &str) -> Option<Marker> {
        let (from, log_id) = name.strip_suffix(SUFFIX)?.split_once('-')?;
        let marker = Marker { log_id: LogId(u64::from_str_radix(log_id, 16).ok()?), from: offset_of(from, "")? };
        (marker.name() == name).then_some(marker)
    }

    pub(crate) fn path(self, folder: &Path) -> PathBuf {
        folder.join(self.name())
    }

    pub(crate) fn name(self) -> String {
        format!("{:020}-{:016x}{SUFFIX}", self.from, self.log_id.0)
    }
}
