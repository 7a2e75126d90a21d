//! Tells a log's records from those that a restore has abandoned, which have the same topic id and offsets.
//!
//! ```text
//!                   backup
//!   epoch 1  1  1  1  │  2  2  2          abandoned
//!                     └  90000  90000     restored: a restore skips leader epochs
//! ```
//!
//! Epochs only rise, so records with a lower epoch behind that jump are from files that an operator has brought back.

use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset};

use super::Log;
use crate::formats::loss_marker::LossState;
use crate::segment::Segment;
use crate::{EpochJump, LogReader};

/// The least number of epochs that a restore or a recovery skips.
const JUMP_MIN: i32 = 10_000;

/// True if a restore or a recovery lies between the two epochs.
pub fn is_epoch_jump(before: LeaderEpoch, after: LeaderEpoch) -> bool {
    after.0.saturating_sub(before.0) >= JUMP_MIN
}

impl LogReader {
    /// The last jump below `high_watermark`. One that retention has passed may seem to be at the log start offset.
    pub fn last_epoch_jump(&self, high_watermark: Offset) -> Option<EpochJump> {
        let epochs = self.shared.checks.epochs.load();
        let mut epochs = epochs.newest_first(high_watermark).peekable();
        while let Some((leader_epoch, offsets)) = epochs.next().filter(|(epoch, _)| epoch.0 >= JUMP_MIN) {
            if epochs.peek().is_none_or(|(before, _)| is_epoch_jump(*before, leader_epoch)) {
                return Some(EpochJump { offset: offsets.start, leader_epoch });
            }
        }
        None
    }
}

impl Log {
    /// The end of the records from before the recovery that has led to `epoch`. `None` if the partition is newer.
    pub fn end_before_recovery(&self, epoch: LeaderEpoch) -> Option<Offset> {
        (epoch.0 >= JUMP_MIN).then(|| self.end_offset_before(LeaderEpoch(epoch.0 - JUMP_MIN + 1)))
    }

    /// True if `segment` contradicts `jump`, and no operator has accepted it. `former` are the losses that have ended.
    pub(super) fn is_abandoned(&self, segment: &Segment, jump: EpochJump, former: &[Range<Offset>]) -> bool {
        let from = jump.offset.max(self.log_start_offset());
        if segment.published().end_offset <= from {
            return false;
        }

        let acknowledged = self.losses.iter().filter(|loss| loss.state == LossState::Acknowledged);
        let mut accepted = acknowledged.map(|loss| &loss.offsets).chain(former);
        segment.first_records_in(self.disk(), from..Offset::MAX).is_some_and(|first| {
            first.leader_epoch < jump.leader_epoch && !accepted.any(|it| it.contains(&first.last_offset()))
        })
    }
}
