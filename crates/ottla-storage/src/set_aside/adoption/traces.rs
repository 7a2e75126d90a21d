//! [`Traces`]: what the names of a stray replica's files tell of the records that it once had.

use std::ops::Range;
use std::path::Path;

use ottla_base::Offset;

use crate::disk::{self, Disk};
use crate::formats::file_names::{LOG, SNAPSHOT, offset_of};
use crate::formats::fingerprint::Fingerprint;
use crate::formats::log_start_marker;
use crate::formats::loss_marker::{Loss, LossState};
use crate::log::flush_marker::FlushMarkers;

/// The evidence in a stray directory. It is empty for anything but a whole replica.
#[derive(Debug, Default)]
pub(super) struct Traces {
    /// The segments below this offset were deleted on purpose.
    pub(super) deleted_end: Option<Offset>,
    /// The log has reached this offset.
    pub(super) known_end: Offset,
    /// The losses that no operator has acknowledged.
    pub(super) reported: Vec<Range<Offset>>,
    /// The losses that an operator has acknowledged.
    pub(super) accepted: Vec<Range<Offset>>,
    /// The losses that have ended. Their offsets may have been skipped within a segment.
    pub(super) former: Vec<Range<Offset>>,
}

impl Traces {
    pub(super) fn read(disk: &dyn Disk, path: &Path) -> disk::Result<Traces> {
        let mut traces = Traces { former: Loss::list_former(disk, path)?, ..Traces::default() };
        for name in disk.list(path)?.iter().map(|entry| entry.name.as_str()) {
            let reached = offset_of(name, LOG).or(offset_of(name, SNAPSHOT)).or(FlushMarkers::parse(name));
            let first_record = Fingerprint::parse(name).map(|fingerprint| fingerprint.base_offset + 1);
            traces.known_end = traces.known_end.max(reached.or(first_record).unwrap_or_default());
            traces.deleted_end = traces.deleted_end.max(log_start_marker::offset_of(name));
            match Loss::parse(name).filter(|loss| !loss.offsets.is_empty()) {
                Some(Loss { offsets, state: LossState::Acknowledged }) => traces.accepted.push(offsets),
                Some(Loss { offsets, .. }) => traces.reported.push(offsets),
                None => {}
            }
        }

        traces.known_end = traces.reported.iter().map(|lost| lost.end).fold(traces.known_end, Ord::max);
        Ok(traces)
    }

    /// True if an operator has accepted that `gap` has no records.
    pub(super) fn has_accepted(&self, gap: &Range<Offset>) -> bool {
        self.accepted.iter().any(|it| it.start <= gap.start && gap.end <= it.end)
    }
}
