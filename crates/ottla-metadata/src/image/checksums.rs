//! [`EntryChecksums`]: the history of an image below level 4, whose log has no records that tell forks apart.
//!
//! All nodes get the same bytes for a committed entry, whichever version has written it. So two nodes that have applied
//! different entries at one offset have forked. No snapshot holds the checksums: a controller gets them back when it
//! replays its log, and an offset beyond their range proves nothing.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_base::Offset;
use serde::{Deserialize, Serialize};

/// The number of checksums that an image keeps. Each entry copies them.
pub(super) const CHECKSUMS_MAX: usize = 10_000;

/// The number of checksums in a position. One would not do: both forks may fence the same broker at the same offset.
const NEWEST_MAX: usize = 16;

/// An entry of the metadata log. **The names of fields are on disk and on the wire.**
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryChecksum {
    /// The metadata offset.
    pub offset: Offset,
    /// The CRC-32C of the encoded records.
    pub crc: u32,
}

/// The consecutive entries that an image has applied last, the oldest first.
#[derive(Clone, Debug, Default)]
pub struct EntryChecksums(Arc<VecDeque<EntryChecksum>>);

impl EntryChecksums {
    pub(super) fn push(&mut self, offset: Offset, records: &[u8]) {
        let entries = Arc::make_mut(&mut self.0);
        if entries.len() == CHECKSUMS_MAX {
            entries.pop_front();
        }
        entries.push_back(EntryChecksum { offset, crc: crc32c::crc32c(records) });
    }

    pub(super) fn newest(&self) -> Vec<EntryChecksum> {
        self.0.range(self.0.len().saturating_sub(NEWEST_MAX)..).copied().collect()
    }

    /// Returns true if the image is known to have passed the offset of `entry` without applying it.
    pub(super) fn contradict(&self, entry: &EntryChecksum) -> bool {
        match self.0.binary_search_by_key(&entry.offset, |own| own.offset) {
            Ok(found) => self.0[found].crc != entry.crc,
            Err(next) => 0 < next && next < self.0.len(),
        }
    }
}

/// The checksums are not part of the metadata: an image from a snapshot equals the one from the log.
impl PartialEq for EntryChecksums {
    fn eq(&self, _: &EntryChecksums) -> bool {
        true
    }
}
