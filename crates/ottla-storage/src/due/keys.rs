//! The three kinds of keys in the list that a due index sorts by [`DueKey`]. **They are stored.**
//!
//! ```text
//!   `at`:   i64::MIN ── ids ──► -2^62 ········· -255 ── priorities ──► 0 ── due times ──►
//! ```
//!
//! So the records of one id or one priority lie together, in the order of the log, and take no memory.

use std::hash::Hasher as _;

use ottla_base::{DueKey, Offset, Timestamp};
use siphasher::sip::SipHasher13;

/// Sorts before all due times, and after all other keys.
pub(super) const BEFORE_DUE_TIMES: DueKey = DueKey::last_due_at(Timestamp(-1));

/// The `at` of the records with a priority, which is not 0.
pub(super) fn of_priority(priority: u8) -> Timestamp {
    Timestamp(i64::from(priority) - 256)
}

/// The `at` of the records with an id: 62 bits of its SipHash-1-3, with a key of zeros.
pub(super) fn of_id(id: &[u8]) -> Timestamp {
    let mut hasher = SipHasher13::new();
    hasher.write(id);
    Timestamp(i64::MIN + (hasher.finish() >> 2).cast_signed())
}

/// Sorts just before the key of a record with `at` at `offset`.
pub(super) fn before(at: Timestamp, offset: Offset) -> DueKey {
    DueKey { at, offset: offset + -1 }
}
