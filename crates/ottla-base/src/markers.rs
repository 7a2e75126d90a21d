//! [`Markers`]: the offsets of a partition that the promotions of mirrors have taken. No count of records includes them.

use std::ops::Range;

use crate::Offset;

/// Ranges that do not overlap. Most partitions have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Markers(Vec<Range<Offset>>);

impl Markers {
    /// The number of `offsets` that are markers.
    pub fn count_in(&self, offsets: Range<Offset>) -> i64 {
        let overlap = |markers: &Range<Offset>| {
            markers.end.min(offsets.end).0.saturating_sub(markers.start.max(offsets.start).0).max(0)
        };
        self.0.iter().map(overlap).sum()
    }
}

impl FromIterator<Range<Offset>> for Markers {
    fn from_iter<I: IntoIterator<Item = Range<Offset>>>(ranges: I) -> Markers {
        Markers(Vec::from_iter(ranges))
    }
}
