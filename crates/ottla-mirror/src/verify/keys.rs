//! [`Keys`]: tells whether compaction explains the records that only one side has.
//!
//! Compaction removes a record only for a later one with its key, and a tombstone only after all earlier ones. So a
//! *lone* record, which one side holds, is a difference if it is its key's last and
//!
//! - it has a value, or
//! - it is a tombstone, and the other side's last record of the key has a value.
//!
//! Keys are known by their hashes. If too many are pending, a pass keeps to a range of hashes, and further passes over
//! the partition check the others.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use super::Fault;
use super::window::{Entry, Side};

/// The most pending keys. Each takes about 40 bytes in the state of a step.
pub(super) const PENDING_MAX: usize = if cfg!(test) { 64 } else { 32_768 };

/// The same for a state that stays in one broker's memory.
const PENDING_IN_MEMORY_MAX: usize = 1 << 20;

/// The most passes that seem worth their time. Each takes at least half of [`PENDING_MAX`].
pub(super) const PASSES_MAX: u64 = 32;

/// The lone records that no later record has replaced so far.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Keys {
    /// The hashes that this pass checks, both included.
    first: u64,
    last: u64,
    pending: BTreeMap<u64, Lone>,
    #[serde(skip)]
    pub(super) is_in_memory: bool,
}

/// The offset of a lone record, its holder, and its verdict so far.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Lone(i64, Side, Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    Value,
    Tombstone,
    /// A tombstone whose key has a value on the other side.
    MissedTombstone,
}

impl Keys {
    pub(super) fn new() -> Keys {
        Keys { first: 0, last: u64::MAX, pending: BTreeMap::new(), is_in_memory: false }
    }

    pub(super) fn is_first_pass(&self) -> bool {
        self.first == 0
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Notes a record that both sides have.
    pub(super) fn on_shared(&mut self, key: &[u8]) {
        self.pending.remove(&hash(key));
    }

    /// Notes a committed record that only `holder` has.
    pub(super) fn on_lone(&mut self, holder: Side, entry: &Entry) {
        let Some(hash) = entry.compaction_key().map(hash).filter(|it| (self.first..=self.last).contains(it)) else {
            return;
        };
        let kind = if entry.record.value.is_some() { Kind::Value } else { Kind::Tombstone };
        self.pending.insert(hash, Lone(entry.record.offset.0, holder, kind));
        let pending_max = if self.is_in_memory { PENDING_IN_MEMORY_MAX } else { PENDING_MAX };
        if self.pending.len() > pending_max
            && let Some(median) = self.pending.keys().nth(pending_max / 2).copied()
        {
            self.last = median;
            self.pending.retain(|hash, _| *hash <= median);
        }
    }

    /// True if `side` lacks a pending record, so that its later records must be searched for the key.
    pub(super) fn is_lacking(&self, side: Side) -> bool {
        self.pending.values().any(|Lone(_, holder, _)| *holder != side)
    }

    /// True if `side` lacks a pending tombstone, so that its earlier records must be searched too.
    pub(super) fn lacks_tombstone(&self, side: Side) -> bool {
        self.pending.values().any(|Lone(_, holder, kind)| *holder != side && *kind != Kind::Value)
    }

    /// Notes a record that a search of `side` has met.
    pub(super) fn on_searched(&mut self, side: Side, entry: &Entry) {
        let Some(hash) = entry.compaction_key().map(hash) else { return };
        match self.pending.get_mut(&hash).filter(|Lone(_, holder, _)| *holder != side) {
            Some(Lone(offset, ..)) if *offset < entry.record.offset.0 => {
                self.pending.remove(&hash);
            }
            Some(Lone(_, _, kind)) if *kind != Kind::Value => {
                *kind = if entry.record.value.is_some() { Kind::MissedTombstone } else { Kind::Tombstone };
            }
            _ => {}
        }
    }

    /// Forgets the records below `offset`, which a side has deleted.
    pub(super) fn forget_below(&mut self, offset: i64) {
        self.pending.retain(|_, lone| lone.0 >= offset);
    }

    /// Ends the searches of a pass. Returns the offset and the holder of each record that is a difference.
    pub(super) fn take_differences(&mut self) -> Vec<(i64, Side)> {
        let pending = std::mem::take(&mut self.pending).into_values();
        pending.filter(|lone| lone.2 != Kind::Tombstone).map(|Lone(offset, holder, _)| (offset, holder)).collect()
    }

    /// Turns to the next range of hashes. Returns false if none is left. Errors: too many passes would be needed.
    pub(super) fn begin_next_pass(&mut self) -> Result<bool, Fault> {
        let Some(first) = self.last.checked_add(1) else { return Ok(false) };
        if first.saturating_sub(self.first) < u64::MAX / PASSES_MAX {
            return Err(
                "the records that both sides have were compared, but too many keys are compacted on one side only: \
                repeat this when both are compacted"
                    .to_owned(),
            );
        }
        (self.first, self.last) = (first, u64::MAX);
        Ok(true)
    }
}

fn hash(key: &[u8]) -> u64 {
    SipHasher13::new().hash(key)
}
