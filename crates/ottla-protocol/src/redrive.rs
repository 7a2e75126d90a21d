//! [`Place`]: the letters in a partition of a dead-letter topic that a group is done with, because they were redriven or purged.
//!
//! It is the committed offset of the consumer group `GROUP.redrive`, and never expires. **Its metadata is stored**: the distances from that
//! offset of the later letters that were redriven one by one, in decimal, with commas between them.

use std::collections::BTreeSet;
use std::ops::Range;

/// The default of `offset.metadata.max.bytes`.
const METADATA_BYTES_MAX: usize = 4096;

/// The letters that are done with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Place {
    /// All letters before this offset.
    next: i64,
    /// Single letters after it.
    singles: BTreeSet<i64>,
}

impl Place {
    /// The offsets of `log` from the first letter that is not done with.
    pub fn rest(&self, log: &Range<i64>) -> Range<i64> {
        self.next.max(log.start).min(log.end)..log.end
    }

    /// The number of offsets in `log` that are not done with.
    pub fn count_left(&self, log: &Range<i64>) -> u64 {
        let rest = self.rest(log);
        rest.end.abs_diff(rest.start) - self.singles.range(rest).count() as u64
    }

    /// True if the letter at `offset` is done with.
    pub fn contains(&self, offset: i64) -> bool {
        offset < self.next || self.singles.contains(&offset)
    }

    /// Adds all letters before `offset`.
    pub fn advance(&mut self, offset: i64) {
        self.next = self.next.max(offset);
        self.singles = self.singles.split_off(&self.next);
        while self.singles.remove(&self.next) {
            self.next += 1;
        }
    }

    /// Adds one letter. Returns false if the place is then too large to be committed.
    #[must_use]
    pub fn insert(&mut self, offset: i64) -> bool {
        self.singles.insert(offset);
        self.advance(self.next);
        self.metadata().len() <= METADATA_BYTES_MAX
    }

    /// The place that a committed offset stands for.
    pub fn read(offset: i64, metadata: &str) -> Place {
        let next = offset.max(0);
        let distances = metadata.split(',').filter_map(|distance| distance.parse::<u32>().ok());
        Place { next, singles: distances.map(|distance| next.saturating_add(distance.into())).collect() }
    }

    /// The offset to commit.
    pub fn offset(&self) -> i64 {
        self.next
    }

    /// The metadata to commit.
    pub fn metadata(&self) -> String {
        Vec::from_iter(self.singles.iter().map(|offset| (offset - self.next).to_string())).join(",")
    }
}

/// The consumer group that holds the places of `share_group`.
pub fn place_group(share_group: &str) -> String {
    format!("{share_group}.redrive")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_letters_are_remembered_until_the_place_reaches_them() {
        let mut place = Place::read(10, "");
        assert!(place.insert(12));
        assert!(place.insert(15));
        assert_eq!((place.metadata().as_str(), place.count_left(&(0..20))), ("2,5", 8));
        assert_eq!(Place::read(10, "2,5"), place);
        assert_eq!([9, 10, 12].map(|offset| place.contains(offset)), [true, false, true]);

        assert!(place.insert(11));
        assert!(place.insert(10));
        assert_eq!(place, Place::read(13, "2"));
        place.advance(18);
        assert_eq!(place, Place::read(18, ""));
    }

    #[test]
    fn only_letters_in_the_log_are_counted() {
        let place = Place::read(10, "2,5");
        assert_eq!([14..20, 0..4, 30..30].map(|log| place.count_left(&log)), [5, 0, 0]);
    }

    #[test]
    fn the_metadata_has_a_limit() {
        let mut place = Place::default();
        assert_eq!((1..).find(|offset| !place.insert(*offset)), Some(1041));
    }
}
