//! [`Cursor`]: the offsets that are left to read in each partition, with a text form for links and HTTP clients.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

/// The end of a range that follows its partition for ever.
pub(super) const OPEN: i64 = i64::MAX;

/// The offsets that are left to read, in the order in which the partitions are visited.
///
/// As a text it is `PARTITION:OFFSET` or `PARTITION:OFFSET-END` for each, with commas between them. `END` is exclusive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor(pub(super) VecDeque<(i32, Range<i64>)>);

/// A text that is no cursor.
#[derive(Debug, thiserror::Error)]
#[error("a cursor is PARTITION:OFFSET for each partition, with commas between them, as in 0:120,1:97")]
pub struct InvalidCursor;

impl Cursor {
    /// Returns true if nothing is left.
    pub fn is_finished(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if a partition is read without an end.
    pub fn is_open(&self) -> bool {
        self.0.iter().any(|(_, offsets)| offsets.end == OPEN)
    }

    /// The number of offsets that are left in the partitions that have an end.
    pub fn remaining(&self) -> i64 {
        let bounded = self.0.iter().filter(|(_, offsets)| offsets.end != OPEN);
        bounded.fold(0, |sum, (_, offsets)| sum.saturating_add(offsets.end - offsets.start))
    }

    /// A cursor for each partition.
    pub fn split(self) -> impl Iterator<Item = Cursor> {
        self.0.into_iter().map(|range| Cursor([range].into()))
    }

    /// The offsets of each partition.
    pub(crate) fn into_ranges(self) -> impl Iterator<Item = (i32, Range<i64>)> {
        self.0.into_iter()
    }

    /// The numbers of the partitions.
    pub fn partitions(&self) -> Vec<i32> {
        self.0.iter().map(|(partition, _)| *partition).collect()
    }
}

/// Leaves out the partitions in which nothing is left.
impl FromIterator<(i32, Range<i64>)> for Cursor {
    fn from_iter<T: IntoIterator<Item = (i32, Range<i64>)>>(ranges: T) -> Cursor {
        Cursor(ranges.into_iter().filter(|(_, offsets)| !offsets.is_empty()).collect())
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, Range { start, end })) in self.0.iter().enumerate() {
            write!(f, "{}{partition}:{start}", if index == 0 { "" } else { "," })?;
            if *end != OPEN {
                write!(f, "-{end}")?;
            }
        }
        Ok(())
    }
}

impl FromStr for Cursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Cursor, InvalidCursor> {
        let mut seen = BTreeSet::new();
        let range = |text: &str| {
            let (partition, offsets) = text.trim().split_once(':')?;
            let (start, end) = offsets.split_once('-').map_or((offsets, None), |(start, end)| (start, Some(end)));
            let partition = partition.parse().ok().filter(|partition| *partition >= 0 && seen.insert(*partition))?;
            Some((partition, start.parse().ok()?..end.map_or(Ok(OPEN), str::parse).ok()?))
        };
        text.split(',').map(range).collect::<Option<_>>().ok_or(InvalidCursor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_keeps_the_order_and_drops_finished_partitions() {
        let cursor: Cursor = "2:5-9,0:7,1:3-3".parse().unwrap();
        assert_eq!((cursor.to_string().as_str(), cursor.remaining(), cursor.is_open()), ("2:5-9,0:7", 4, true));
        for wrong in ["", "0", "0:", "-1:5", "0:-5", "0:1,0:2", "0:1-x", "0:99999999999999999999"] {
            assert!(wrong.parse::<Cursor>().is_err(), "{wrong}");
        }
    }
}
