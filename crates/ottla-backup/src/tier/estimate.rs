//! Estimates the time and the place of an evicted record from the root, so that lag is known without the store.

use std::ops::Range;

use ottla_base::{Offset, Timestamp};
use ottla_storage::RecordLocation;

use super::chunks::Chunks;
use crate::format::Extent;
use crate::state::cache::Need;

/// The location of the first of `offsets`, with the size of them all.
///
/// Its time is that of the newest record in its chunk. Retention goes by the same, and no consumer seems further behind than it is.
pub(super) fn estimate(chunks: &Chunks<'_>, offsets: Range<Offset>) -> Option<RecordLocation> {
    let archive = chunks.archive;
    let timestamp = match chunks.at(offsets.start, Need::Soon) {
        Ok(chunk) => chunk?.max_timestamp,
        // The page is on its way, or the store is down.
        Err(_) => time_in_pages(&archive.pages, offsets.start)?,
    };

    let bytes_to_end = archive.bytes_from(offsets.start).saturating_sub(archive.bytes_from(offsets.end));
    Some(RecordLocation { timestamp, bytes_to_end })
}

/// Interpolates between the newest records of two pages, because one may cover weeks.
fn time_in_pages(pages: &[Extent], offset: Offset) -> Option<Timestamp> {
    let index = pages.partition_point(|page| page.offsets.end <= offset);
    let page = pages.get(index)?;
    let last = page.max_timestamp;
    let before = pages[..index].last().map(|before| before.max_timestamp);
    let Some(first) = before.filter(|first| (Timestamp(0)..last).contains(first)) else { return Some(last) };

    let passed = (offset - page.offsets.start).max(0) as f64 / (page.offsets.end - page.offsets.start).max(1) as f64;
    Some(Timestamp(first.0.saturating_add(((last.0 - first.0) as f64 * passed) as i64)))
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;
    use crate::format::Object;

    #[test]
    fn a_time_lies_between_those_of_two_pages_if_they_rise() {
        let object = Object { root: 1, id: Uuid::ZERO, document_bytes: 0, batch_bytes: 0 };
        let page = |(start, time)| Extent {
            object,
            offsets: Offset(start)..Offset(start + 100),
            bytes: 0,
            max_timestamp: Timestamp(time),
        };
        let pages = [(0, 1000), (100, 3000), (200, 2000), (300, -1), (400, 5000)].map(page);

        let cases = [(50, 1000), (100, 1000), (150, 2000), (250, 2000), (350, -1), (450, 5000)];
        for (offset, time) in cases {
            assert_eq!(time_in_pages(&pages, Offset(offset)), Some(Timestamp(time)), "offset {offset}");
        }
        assert_eq!(time_in_pages(&pages, Offset(500)), None);
    }
}
