//! [`Head`]: where a log should begin. If its first segment begins later, the offsets between are lost.

use ottla_base::Offset;

use super::facts::{Findings, LogHistory, Standing};
use crate::formats::survey::HeadSigns;

/// The offset at which a log should begin, by the witness that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Head {
    /// Its marker or a manifest has each deletion on record.
    Recorded(Offset),
    /// Only the checkpoint or a leftover index knows it, as in a log that has never had a marker, such as one of Kafka.
    Inferred(Offset),
    /// The same, but its last owner was deleting segments. It may have crashed before it wrote the checkpoint.
    Deleting(Offset),
    /// Nothing knows it, so the log begins with its first segment.
    Unknown,
}

impl Head {
    pub(super) fn of(history: &LogHistory, findings: &Findings, standing: Standing) -> Head {
        let checkpointed = history.log_start_offset;
        let recorded = |offset: Offset| Head::Recorded(offset.max(checkpointed.unwrap_or_default()));
        let (was_deleting, has_early_index) = match findings.head {
            HeadSigns::Marked(offset) => return recorded(offset),
            HeadSigns::Unmarked { was_deleting, has_early_index } => (was_deleting, has_early_index),
        };

        // The log may have lost its marker.
        if standing != Standing::New {
            match (history.deleted_end, checkpointed) {
                (Some(deleted_end), _) => return recorded(deleted_end),
                // No deletion is on record, so whatever is missing below the first segment is a loss.
                (None, None) => return recorded(Offset::ZERO),
                (None, Some(_)) => {}
            }
        }

        match checkpointed.or(has_early_index.then_some(Offset::ZERO)) {
            Some(start) if was_deleting => Head::Deleting(start),
            Some(start) => Head::Inferred(start),
            None => Head::Unknown,
        }
    }

    pub(super) fn is_recorded(self) -> bool {
        matches!(self, Head::Recorded(_))
    }
}
