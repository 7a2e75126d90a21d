//! [`VerifiedRanges`]: the offsets of a log whose batches were found sound not long ago, by their append or by a checked read.

use std::ops::Range;

use ottla_base::Offset;

/// The number of calls of [`VerifiedRanges::age`] in a period. A range is forgotten at the end of the period after its own.
pub(crate) const AGES_PER_PERIOD: u64 = 300;

/// The most ranges that are kept. Readers that follow one another extend the same one.
const RANGES_MAX: usize = 32;

/// A bounded set of offsets, which expire.
#[derive(Debug, Default)]
pub(super) struct VerifiedRanges {
    /// Disjoint, in the order of their offsets.
    ranges: Vec<Verified>,
    ages: u64,
}

#[derive(Clone, Debug)]
struct Verified {
    offsets: Range<Offset>,
    period: u64,
}

impl VerifiedRanges {
    /// True if all of `offsets` are in the set.
    pub(super) fn covers(&self, offsets: Range<Offset>) -> bool {
        let extend = |end, range: &Verified| if range.offsets.contains(&end) { range.offsets.end } else { end };
        self.ranges.iter().fold(offsets.start, extend) >= offsets.end
    }

    /// Adds `offsets`. If that makes too many ranges, the shortest is forgotten.
    pub(super) fn insert(&mut self, offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        self.remove(offsets.clone());
        let at = self.ranges.partition_point(|range| range.offsets.start < offsets.start);
        self.ranges.insert(at, Verified { offsets, period: self.ages / AGES_PER_PERIOD });
        self.ranges.dedup_by(|next, range| {
            let is_continued = range.offsets.end == next.offsets.start && range.period == next.period;
            if is_continued {
                range.offsets.end = next.offsets.end;
            }
            is_continued
        });
        self.trim();
    }

    /// Removes `offsets`.
    pub(super) fn remove(&mut self, offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        let outside = |Verified { offsets: Range { start, end }, period }| {
            [start..end.min(offsets.start), start.max(offsets.end)..end].map(|offsets| Verified { offsets, period })
        };
        self.ranges = self.ranges.drain(..).flat_map(outside).filter(|range| !range.offsets.is_empty()).collect();
        self.trim();
    }

    /// Lets time pass, and forgets the ranges that have expired.
    pub(super) fn age(&mut self) {
        self.ages += 1;
        self.ranges.retain(|range| range.period + 1 >= self.ages / AGES_PER_PERIOD);
    }

    /// Forgets the shortest range if there is one too many.
    fn trim(&mut self) {
        if self.ranges.len() > RANGES_MAX {
            let len = |at: &usize| self.ranges[*at].offsets.end - self.ranges[*at].offsets.start;
            self.ranges.remove((0..self.ranges.len()).min_by_key(len).expect("there are ranges"));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn offsets(range: Range<i64>) -> Range<Offset> {
        Offset(range.start)..Offset(range.end)
    }

    proptest! {
        /// Offsets below 32 never make more ranges than are kept.
        #[test]
        fn it_is_a_set_whose_offsets_expire(steps in prop::collection::vec((0..5_u8, 0..32_i64, 0..32_i64), 0..40)) {
            let (mut set, mut period, mut inserted_in) = (VerifiedRanges::default(), 0, [None; 32]);
            for (kind, start, end) in steps {
                match kind {
                    0 => {
                        (0..AGES_PER_PERIOD).for_each(|_| set.age());
                        period += 1;
                    }
                    1 => {
                        set.remove(offsets(start..end));
                        (start..end).for_each(|offset| inserted_in[offset as usize] = None);
                    }
                    _ => {
                        set.insert(offsets(start..end));
                        (start..end).for_each(|offset| inserted_in[offset as usize] = Some(period));
                    }
                }
                let has = |offset: i64| inserted_in[offset as usize].is_some_and(|inserted| inserted + 1 >= period);
                for range in (0..32).map(|offset| offset..offset + 1).chain([end..start, start / 2..end]) {
                    prop_assert_eq!(set.covers(offsets(range.clone())), range.into_iter().all(has));
                }
            }
        }
    }

    #[test]
    fn scattered_reads_do_not_displace_a_long_range() {
        let mut set = VerifiedRanges::default();
        (0..1000).for_each(|offset| set.insert(offsets(offset..offset + 1)));
        (1000..2000).for_each(|n| set.insert(offsets(2 * n..2 * n + 1)));
        assert!(set.covers(offsets(0..1000)));
        assert_eq!(set.ranges.len(), RANGES_MAX);
    }
}
