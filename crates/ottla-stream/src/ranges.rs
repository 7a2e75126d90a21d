//! [`Ranges`]: a set of offsets that mostly lie next to each other.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_base::Offset;

/// A set of offsets, as ranges that neither overlap nor touch.
///
/// Methods that change it call `on_change` with the start of each range that they remove or add, since ranges are stored by their starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ranges {
    /// The end of each range, by its start.
    ends: BTreeMap<Offset, Offset>,
    offset_count: i64,
}

impl Ranges {
    pub(crate) fn range_count(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn offset_count(&self) -> i64 {
        self.offset_count
    }

    /// The range that has `offset`.
    pub(crate) fn around(&self, offset: Offset) -> Option<Range<Offset>> {
        let (&start, &end) = self.ends.range(..=offset).next_back()?;
        (offset < end).then_some(start..end)
    }

    pub(crate) fn contains(&self, offset: Offset) -> bool {
        self.around(offset).is_some()
    }

    /// The first offset from `offset` on that is not in the set.
    pub(crate) fn skip_forward(&self, offset: Offset) -> Offset {
        self.around(offset).map_or(offset, |range| range.end)
    }

    /// The end of the last offset below `end` that is not in the set.
    pub(crate) fn skip_backward(&self, end: Offset) -> Offset {
        self.around(end + -1).map_or(end, |range| range.start)
    }

    /// The ranges that begin in `starts`.
    pub(crate) fn starting_in(&self, starts: Range<Offset>) -> impl DoubleEndedIterator<Item = Range<Offset>> {
        self.ends.range(starts.start..starts.end.max(starts.start)).map(|(&start, &end)| start..end)
    }

    /// The number of offsets of the set within `offsets`.
    pub(crate) fn count_in(&self, offsets: Range<Offset>) -> i64 {
        if offsets.is_empty() {
            return 0;
        }
        let first = self.around(offsets.start).map_or(offsets.start, |range| range.start);
        self.starting_in(first..offsets.end)
            .map(|range| range.end.min(offsets.end) - range.start.max(offsets.start))
            .sum()
    }

    /// Adds `offsets`, which are not empty.
    pub(crate) fn insert(&mut self, mut offsets: Range<Offset>, mut on_change: impl FnMut(Offset)) {
        while let Some((&start, &end)) = self.ends.range(..=offsets.end).next_back()
            && end >= offsets.start
        {
            self.remove_range(start..end, &mut on_change);
            offsets = offsets.start.min(start)..offsets.end.max(end);
        }
        self.add_range(offsets, &mut on_change);
    }

    /// Removes all offsets outside `kept`.
    pub(crate) fn retain(&mut self, kept: Range<Offset>, mut on_change: impl FnMut(Offset)) {
        while let Some((&start, &end)) = self.ends.first_key_value()
            && start < kept.start
        {
            self.remove_range(start..end, &mut on_change);
            self.add_range(kept.start..end, &mut on_change);
        }
        while let Some((&start, &end)) = self.ends.last_key_value()
            && end > kept.end
        {
            self.remove_range(start..end, &mut on_change);
            self.add_range(start..kept.end, &mut on_change);
        }
    }

    fn add_range(&mut self, range: Range<Offset>, on_change: &mut impl FnMut(Offset)) {
        if !range.is_empty() {
            self.ends.insert(range.start, range.end);
            self.offset_count += range.end - range.start;
            on_change(range.start);
        }
    }

    fn remove_range(&mut self, range: Range<Offset>, on_change: &mut impl FnMut(Offset)) {
        self.ends.remove(&range.start);
        self.offset_count -= range.end - range.start;
        on_change(range.start);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_behave_like_a_set(inserts in prop::collection::vec((0_i64..40, 1_i64..5), 0..12), kept in (0_i64..20, 15_i64..50)) {
            let (mut ranges, mut set) = (Ranges::default(), BTreeSet::new());
            for (start, len) in inserts {
                ranges.insert(Offset(start)..Offset(start + len), |_| ());
                set.extend(start..start + len);
            }
            ranges.retain(Offset(kept.0)..Offset(kept.1), |_| ());
            set.retain(|offset| (kept.0..kept.1).contains(offset));

            prop_assert_eq!(ranges.offset_count(), set.len() as i64);
            prop_assert_eq!(ranges.range_count(), set.iter().filter(|&offset| !set.contains(&(offset - 1))).count());
            for offset in 0..50 {
                prop_assert_eq!(ranges.contains(Offset(offset)), set.contains(&offset));
                prop_assert_eq!(ranges.count_in(Offset(offset)..Offset(offset + 7)), set.range(offset..offset + 7).count() as i64);
            }
        }
    }
}
