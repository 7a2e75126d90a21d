//! The empty file `flushed-<offset>.tmp`: the records below the offset are durable, although no checkpoint says so yet.
//!
//! A sole replica has it from the first flush of a segment to the next checkpoint. After a crash in between, a segment that
//! somebody has removed would otherwise pass for one that never reached the disk. The file is not synced, because only its
//! presence proves something.

use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, Result};
use crate::formats::marker::Marker;

/// The markers of one log.
#[derive(Debug, Default)]
pub(super) struct FlushMarkers {
    /// `None` for a log that does not look for losses, and so has none.
    offsets: Option<Vec<Offset>>,
}

impl FlushMarkers {
    pub(super) fn found(offsets: Vec<Offset>) -> FlushMarkers {
        FlushMarkers { offsets: Some(offsets) }
    }

    /// False for a log that does not look for losses.
    pub(super) fn are_kept(&self) -> bool {
        self.offsets.is_some()
    }

    /// Zero if there is none.
    pub(super) fn highest(&self) -> Offset {
        self.offsets.iter().flatten().max().copied().unwrap_or_default()
    }

    /// A failure costs only the evidence.
    pub(super) fn add(&mut self, disk: &dyn Disk, directory: &Path, offset: Offset) {
        if let Some(offsets) = &mut self.offsets {
            _ = Marker::Flushed(offset).create(disk, directory);
            offsets.push(offset);
        }
    }

    /// Removes those up to `offset`. That is durable after the next sync of the directory.
    pub(super) fn remove_up_to(&mut self, disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<()> {
        let Some(offsets) = &mut self.offsets else { return Ok(()) };
        for passed in offsets.iter().filter(|marked| **marked <= offset) {
            Marker::Flushed(*passed).remove(disk, directory)?;
        }
        offsets.retain(|marked| *marked > offset);
        Ok(())
    }
}
