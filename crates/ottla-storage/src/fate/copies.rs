//! [`Copies`]: the other copies of a log, and the doubt that this replica is still the one that they know.

use ottla_base::Offset;

use super::facts::{Assignment, Findings, LogHistory, Place, Redundancy, Standing};
use crate::formats::condition::Condition;

/// The copies that can make up for a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copies {
    /// There are none, so each loss is final.
    Sole,
    /// The source of its mirror has the end again.
    Mirrored,
    /// An election compares it with other replicas.
    Replicated {
        /// The doubt that it is the log that was in sync.
        doubt: Condition,
        /// True if it is empty, and only stands in for the log on a missing disk.
        is_placeholder: bool,
    },
}

impl Copies {
    pub(super) fn of(history: &LogHistory, findings: &Findings, assignment: &Assignment) -> Copies {
        match assignment.redundancy {
            Redundancy::None => Copies::Sole,
            Redundancy::MirrorSource => Copies::Mirrored,
            Redundancy::ForgottenReplica => Copies::Replicated { doubt: Condition::Sound, is_placeholder: false },
            Redundancy::Replicas => {
                let has_lost_disk = assignment.standing != Standing::New && history.place == Place::Stranded;
                let is_placeholder = has_lost_disk && findings.offsets.end == Offset::ZERO;
                Copies::Replicated { doubt: doubt_replica(history, findings, assignment), is_placeholder }
            }
        }
    }

    pub(super) fn doubt(self) -> Condition {
        match self {
            Copies::Sole | Copies::Mirrored => Condition::Sound,
            Copies::Replicated { doubt, .. } => doubt,
        }
    }

    pub(super) fn is_replicated(self) -> bool {
        matches!(self, Copies::Replicated { .. })
    }

    pub(super) fn is_placeholder(self) -> bool {
        matches!(self, Copies::Replicated { is_placeholder: true, .. })
    }
}

/// Row 2.
fn doubt_replica(history: &LogHistory, findings: &Findings, assignment: &Assignment) -> Condition {
    if findings.is_created {
        return if assignment.standing == Standing::New { Condition::Sound } else { Condition::Lacking };
    }

    let is_short = assignment.has_durable_acks && Some(findings.offsets.end) < history.high_watermark;
    if is_short {
        return Condition::Lacking;
    }

    match history.place {
        Place::Assigned => Condition::Sound,
        Place::Moved { .. } => Condition::Suspect,
        Place::Stranded => Condition::Lacking,
    }
}
