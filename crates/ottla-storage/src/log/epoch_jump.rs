//! Tells a log's records from those that a restore has abandoned, which have the same topic id and offsets.
//!
//! ```text
//!                   backup
//!   epoch 1  1  1  1  │  2  2  2          abandoned
//!                     └  90000  90000     restored: a restore skips leader epochs
//! ```
//!
//! Epochs only rise, so records with a lower epoch behind that jump are from files that an operator has brought back.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};

use super::{Log, Redundancy};
use crate::LogReader;
use crate::error::Result;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::loss_marker::{Loss, LossState};
use crate::segment::{Segment, segments_from};

/// The least number of epochs that a restore or a recovery skips.
const JUMP_MIN: i32 = 10_000;

/// The first batch of a log after a restore or a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochJump {
    /// Its offset.
    pub offset: Offset,
    /// Its leader epoch.
    pub leader_epoch: LeaderEpoch,
}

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

    /// Marks the segments that contradict `jump` as unverified, and records their losses durably. The owner calls this between
    /// [`Log::correct_gaps`] and [`Log::find_losses`]. Errors: `Disk`.
    pub fn find_abandoned_segments(&mut self, jump: EpochJump, redundancy: Redundancy) -> Result<()> {
        let (from, segments) = (jump.offset.max(self.log_start_offset()), self.segments());
        let mut accepted = Loss::list_former(self.disk(), &self.directory)?;
        accepted
            .extend(self.losses.iter().filter(|it| it.state == LossState::Acknowledged).map(|it| it.offsets.clone()));

        let is_abandoned = |segment: &&Arc<Segment>| {
            segment.first_records_in(self.disk(), from..Offset::MAX).is_some_and(|first| {
                first.leader_epoch < jump.leader_epoch && !accepted.iter().any(|it| it.contains(&first.last_offset()))
            })
        };
        let abandoned = Vec::from_iter(segments_from(&segments, from).iter().filter(is_abandoned));
        for segment in abandoned.into_iter().filter(|segment| !segment.is_unverified()) {
            self.report_unverified(segment, redundancy)?;
            // It matches, and would end the loss once this run has replaced the note of the jump.
            Fingerprints::void(self.disk(), &self.directory, |it| it.base_offset == segment.base_offset())?;
        }
        Ok(())
    }
}
