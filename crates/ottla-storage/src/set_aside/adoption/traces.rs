//! [`Traces`]: what the names of a stray replica's files tell of the records that it once had.

use std::ops::Range;

use ottla_base::Offset;

use crate::formats::loss_marker::LossState;
use crate::formats::survey::Survey;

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
    pub(super) fn of(survey: &Survey) -> Traces {
        let mut traces =
            Traces { deleted_end: survey.log_start(), former: survey.former_losses.clone(), ..Traces::default() };
        for loss in survey.losses.iter().filter(|loss| !loss.offsets.is_empty()) {
            let known = if loss.state == LossState::Acknowledged { &mut traces.accepted } else { &mut traces.reported };
            known.push(loss.offsets.clone());
        }

        let first_records = survey.fingerprints.all.iter().map(|fingerprint| fingerprint.base_offset + 1);
        let lost_ends = traces.reported.iter().map(|lost| lost.end);
        let ends = first_records.chain(lost_ends).chain(survey.flushed.iter().copied());
        traces.known_end = ends.fold(survey.named_end(), Ord::max);
        traces
    }

    /// True if an operator has accepted that `gap` has no records.
    pub(super) fn has_accepted(&self, gap: &Range<Offset>) -> bool {
        self.accepted.iter().any(|it| it.start <= gap.start && gap.end <= it.end)
    }
}
