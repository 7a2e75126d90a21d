//! Single jobs on the wire: [`JobStatus`], the reply of a queue's leader, and [`AckNote`], which a worker adds to an
//! acknowledgement. Both are JSON in tagged fields. **The names of fields are on the wire.**

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::{Offset, PartitionIndex, Timestamp};
use serde::{Deserialize, Serialize};

use crate::dead::Keep;
use crate::{json_field, tags};

/// The most bytes of a reason or a result. A longer one is truncated.
pub const NOTE_BYTES_MAX: usize = 4096;

/// The longest delay of a release: 30 days.
pub const RELEASE_DELAY_MS_MAX: u64 = 30 * 24 * 3600 * 1000;

/// Replaces a reason for which a queue has no room. Without any, a worker could not tell a failure from a crash.
pub const REASON_FORGOTTEN: &str = "(forgotten)";

/// The end of a truncated text.
const ELLIPSIS: &str = "…";

/// What a queue knows of the record at one offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobStatus {
    /// The offset.
    pub offset: Offset,
    /// The job's state.
    pub state: JobState,
    /// Its deliveries so far; `None` if the queue no longer knows.
    pub attempts: Option<u16>,
    /// The last reason that a worker gave for a failure. A client needs READ on the topic to get it.
    pub reason: Option<String>,
    /// The result with which it was accepted. A client needs READ on the topic to get it.
    pub result: Option<String>,
    /// The last progress that a worker has reported. A client needs READ on the topic to get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The place of a dead job's letter, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub letter: Option<(PartitionIndex, Offset)>,
}

impl JobStatus {
    /// The status of a job of which nothing else is known.
    pub fn new(offset: Offset, state: JobState, attempts: Option<u16>) -> JobStatus {
        JobStatus { offset, state, attempts, reason: None, result: None, progress: None, letter: None }
    }
}

/// The state of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobState {
    /// It is due, and waits for a worker or for an earlier job of its key.
    Waiting,
    /// It is not due yet.
    Delayed {
        /// Its due time.
        until: Timestamp,
    },
    /// A member holds it.
    Active {
        /// The member.
        member_id: String,
        /// The end of its lock.
        until: Timestamp,
    },
    /// It waits for the end of its backoff.
    Retrying {
        /// The end of the backoff.
        until: Timestamp,
    },
    /// It waits to be written to the dead-letter topic.
    Dying,
    /// A worker has accepted it.
    Completed,
    /// It was rejected, or has used up its attempts.
    Dead,
    /// It was cancelled.
    Cancelled,
    /// It is never delivered: it repeats a unique id, is for another group, or its transaction was aborted.
    Skipped,
    /// It will not be delivered, and the queue does not know how it ended: it was purged, or has left the history.
    Finished,
    /// The partition has no job at this offset: none yet, or a transaction marker.
    Missing,
}

/// What a worker says about the records of one acknowledgement batch. Kafka ignores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AckNote {
    /// The reason for a release or a reject, the result of an accept, or the progress of a renewal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// For a release: the pause before the next attempt, in place of the backoff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    /// For a release: true if the delivery does not count as an attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_deferral: bool,
    /// For a reject: the dead jobs that stay.
    #[serde(skip_serializing_if = "Keep::is_all")]
    pub keep: Keep,
}

/// Returns true if `text` is what [`AckNote::bounded`] leaves of a longer one.
pub fn is_truncated(text: &str) -> bool {
    text.len() > NOTE_BYTES_MAX - char::MAX.len_utf8() && text.ends_with(ELLIPSIS)
}

impl AckNote {
    /// For a release: the records are ready again at once, and lose no attempt.
    pub fn deferral() -> AckNote {
        AckNote { is_deferral: true, delay_ms: Some(0), ..AckNote::default() }
    }

    /// Adds the note to the tagged `fields` of an acknowledgement batch, unless it is empty.
    pub fn add_to(&self, fields: &mut BTreeMap<i32, Bytes>) {
        if *self != AckNote::default() {
            fields.insert(tags::ACK_NOTE, json_field::encode(&self.clone().bounded()));
        }
    }

    /// The note among the tagged `fields` of an acknowledgement batch, within its limits. It is empty if there is none.
    pub fn of(fields: &BTreeMap<i32, Bytes>) -> AckNote {
        json_field::decode(fields, tags::ACK_NOTE).map(AckNote::bounded).unwrap_or_default()
    }

    /// The note within its limits.
    #[must_use]
    pub fn bounded(mut self) -> AckNote {
        if let Some(text) = self.text.as_mut().filter(|text| text.len() > NOTE_BYTES_MAX) {
            text.truncate(text.floor_char_boundary(NOTE_BYTES_MAX - ELLIPSIS.len()));
            text.push_str(ELLIPSIS);
        }
        AckNote { delay_ms: self.delay_ms.map(|millis| millis.min(RELEASE_DELAY_MS_MAX)), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_truncated_between_characters() {
        let note = AckNote { text: Some("ä".repeat(NOTE_BYTES_MAX)), delay_ms: Some(u64::MAX), ..AckNote::default() };
        let note = AckNote::of(&[(tags::ACK_NOTE, json_field::encode(&note))].into());
        assert_eq!(note.text, Some("ä".repeat(2046) + "…"));
        assert!(is_truncated(note.text.as_ref().unwrap()) && !is_truncated("so…"));
        assert_eq!(note.delay_ms, Some(RELEASE_DELAY_MS_MAX));
    }

    #[test]
    fn an_empty_note_is_not_sent() {
        let mut fields = BTreeMap::new();
        AckNote::default().add_to(&mut fields);
        assert!(fields.is_empty());
    }
}
