//! Searches the offsets of a loss for records that only the source has, with a few reads however many they are.
//!
//! A copy lacks all of a loss, or its end if the mirror had got into it, or either end if only some files were put back.

use std::ops::Range;

use ottla_records::Header;

use super::Fault;

/// A partition on one side.
pub(super) trait Batches: Sync {
    /// The first batch that has records or a marker, and any of `offsets`.
    fn first_in(&self, offsets: Range<i64>) -> impl Future<Output = Result<Option<Header>, Fault>> + Send;
}

/// The meaning of a marker that the source has and the copy lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Markers {
    /// The copy has lost the offsets, and may have guessed the outcome of their transactions.
    Compared,
    /// The source has lost them, so the guess may be the source's.
    Ignored,
}

/// The offset of a batch in `offsets` that `source` has and `here` lacks.
pub(super) async fn find_missing(
    here: &impl Batches,
    source: &impl Batches,
    offsets: Range<i64>,
    markers: Markers,
) -> Result<Option<i64>, Fault> {
    if source.first_in(offsets.clone()).await?.is_none() {
        return Ok(None);
    }

    for mut hole in holes(here, offsets).await? {
        while let Some(theirs) = source.first_in(hole.clone()).await? {
            let offset = theirs.base_offset.0;
            if !theirs.attributes.is_control() {
                return Ok(Some(offset));
            }
            if markers == Markers::Compared && !has_batch(here, &theirs).await? {
                return Ok(Some(offset));
            }
            hole.start = theirs.next_offset().0;
        }
    }
    Ok(None)
}

/// True if `here` has records at both ends of `offsets`, so that it has copied them before they were lost.
pub(super) async fn has_both_ends(here: &impl Batches, offsets: Range<i64>) -> Result<bool, Fault> {
    let Range { start, end } = offsets;
    Ok(first_records(here, start..start + 1).await?.is_some() && first_records(here, end - 1..end).await?.is_some())
}

/// The parts of `offsets` before the first record of `here`, and after its last.
async fn holes(here: &impl Batches, offsets: Range<i64>) -> Result<[Range<i64>; 2], Fault> {
    let Some(first) = first_records(here, offsets.clone()).await? else { return Ok([offsets, Range::default()]) };

    // There is a record just below `low`, and none from `high` on.
    let (mut low, mut high) = (first.next_offset().0, offsets.end);
    while low < high {
        let middle = low + (high - low) / 2;
        match first_records(here, middle..high).await? {
            Some(found) => low = found.next_offset().0,
            None => high = middle,
        }
    }
    Ok([offsets.start..first.base_offset.0, low..offsets.end])
}

/// Skips markers, because a log writes them into its gaps.
async fn first_records(side: &impl Batches, mut offsets: Range<i64>) -> Result<Option<Header>, Fault> {
    loop {
        match side.first_in(offsets.clone()).await? {
            Some(found) if found.attributes.is_control() => offsets.start = found.next_offset().0,
            found => return Ok(found),
        }
    }
}

async fn has_batch(side: &impl Batches, batch: &Header) -> Result<bool, Fault> {
    let found = side.first_in(batch.base_offset.0..batch.next_offset().0).await?;
    Ok(found.is_some_and(|found| found.crc == batch.crc))
}

#[cfg(test)]
mod tests {
    use ottla_base::{LeaderEpoch, Offset, Timestamp};
    use ottla_records::BatchBuilder;

    use super::*;

    /// A log with a character for each offset: `r` is a record, `C` and `A` are markers, and `.` is missing.
    struct Sketch(&'static str);

    impl Batches for Sketch {
        async fn first_in(&self, offsets: Range<i64>) -> Result<Option<Header>, Fault> {
            let found = (0..).zip(self.0.bytes()).find(|(offset, kind)| offsets.contains(offset) && *kind != b'.');
            let Some((offset, kind)) = found else { return Ok(None) };

            let builder = BatchBuilder::default().position(Offset(offset), LeaderEpoch(0));
            let mut builder = if kind == b'r' { builder } else { builder.control() };
            builder.append(Timestamp(0), None, Some(&[kind]));
            Ok(Some(*builder.build().header()))
        }
    }

    async fn missing(here: &'static str, source: &'static str, markers: Markers) -> Option<i64> {
        find_missing(&Sketch(here), &Sketch(source), 1..7, markers).await.unwrap()
    }

    #[tokio::test]
    async fn records_that_only_the_source_has_are_found() {
        for (here, source, expected) in [
            ("r......r", "rrrrrrrr", Some(1)),
            ("rrrr...r", "rrrrrrrr", Some(4)),
            ("rrrrrr.r", "rrrrrrrr", Some(6)),
            ("r..rrrrr", "rrrrrrrr", Some(1)),
            ("rrr...Ar", "rrrrrrrr", Some(3)),
            ("r......r", "r...Crrr", Some(5)),
            ("rrrrrrrr", "rrrrrrrr", None),
            ("rrrrrrrr", "r......r", None),
            ("rrr....r", "rrr....r", None),
            ("r......r", "r......r", None),
        ] {
            assert_eq!(missing(here, source, Markers::Ignored).await, expected, "{here} of {source}");
        }
    }

    #[tokio::test]
    async fn a_marker_counts_only_if_the_copy_has_lost_it() {
        assert_eq!(missing("rrrrrrAr", "rrrrrrCr", Markers::Compared).await, Some(6));
        assert_eq!(missing("rCrrrrCr", "rCrrrrCr", Markers::Compared).await, None);
        assert_eq!(missing("rrrrrrCr", "r.....Ar", Markers::Ignored).await, None);
    }

    #[tokio::test]
    async fn a_copy_that_has_passed_a_gap_lacks_one_of_its_ends() {
        for (here, expected) in
            [("rrrrr", true), ("r...r", false), ("rr..r", false), ("rr.Ar", false), ("r..rr", false)]
        {
            assert_eq!(has_both_ends(&Sketch(here), 1..4).await.unwrap(), expected, "{here}");
        }
    }
}
