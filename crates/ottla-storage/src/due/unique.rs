//! [`UniqueIds`]: the recent records with a unique id, which decide whether the next one is a duplicate.
//!
//! They depend on the log alone, not on a clock, so that every replica finds the same duplicates.

use std::collections::{BTreeMap, VecDeque};

use ottla_base::{Offset, Timestamp};

use super::entry::Sighting;
use super::limits::UNIQUE_IDS_MAX;

#[derive(Debug, Default)]
pub(super) struct UniqueIds {
    /// In the order of the log.
    sightings: VecDeque<Sighting>,
    /// The number of sightings before the first of `sightings`.
    forgotten: u64,
    /// The number of the last sighting of each id, by one half of its hash. If two ids share that, a duplicate may go unnoticed.
    latest: BTreeMap<u64, u64>,
}

impl UniqueIds {
    /// Remembers `sighting`. Returns true if its id was last seen within `window_ms`.
    pub(super) fn is_repeat(&mut self, sighting: Sighting, window_ms: i64) -> bool {
        let earliest = sighting.timestamp.0.saturating_sub(window_ms);
        self.forget_while(|oldest| oldest.timestamp.0 < earliest);
        let last =
            self.latest.get(&sighting.id_hash.0).map(|number| self.sightings[(number - self.forgotten) as usize]);
        self.remember(sighting);
        last.is_some_and(|last| {
            last.id_hash == sighting.id_hash
                && last.timestamp.0.abs_diff(sighting.timestamp.0) <= window_ms.unsigned_abs()
        })
    }

    pub(super) fn remember(&mut self, sighting: Sighting) {
        if self.sightings.len() == UNIQUE_IDS_MAX {
            self.forget_oldest();
        }
        self.latest.insert(sighting.id_hash.0, self.forgotten + self.sightings.len() as u64);
        self.sightings.push_back(sighting);
    }

    /// Forgets the ids of deleted records.
    pub(super) fn forget_below(&mut self, offset: Offset) {
        self.forget_while(|oldest| oldest.offset < offset);
    }

    /// The offset of the oldest sighting that is remembered.
    pub(super) fn first_offset(&self) -> Option<Offset> {
        self.sightings.front().map(|oldest| oldest.offset)
    }

    pub(super) fn has_sighting_since(&self, time: Timestamp) -> bool {
        self.sightings.iter().rev().any(|sighting| sighting.timestamp >= time)
    }

    /// The sightings from `offset` on.
    pub(super) fn sightings_from(&self, offset: Offset) -> impl Iterator<Item = Sighting> {
        self.sightings.range(self.sightings.partition_point(|sighting| sighting.offset < offset)..).copied()
    }

    fn forget_while(&mut self, is_over: impl Fn(&Sighting) -> bool) {
        while self.sightings.front().is_some_and(&is_over) {
            self.forget_oldest();
        }
        if self.sightings.len() < self.sightings.capacity() / 4 {
            self.sightings.shrink_to_fit();
        }
    }

    fn forget_oldest(&mut self) {
        let Some(oldest) = self.sightings.pop_front() else { return };
        if self.latest.get(&oldest.id_hash.0) == Some(&self.forgotten) {
            self.latest.remove(&oldest.id_hash.0);
        }
        self.forgotten += 1;
    }
}
