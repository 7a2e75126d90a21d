//! Finds the time and the place of the first unread record in either tier, for lag and its alerts. It never waits for the bucket.

use std::ops::Range;

use ottla_base::Offset;
use ottla_storage::RecordLocation;

use crate::{Isolation, Partition};

/// The first record in a range of offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstRecord {
    /// Its location, which is an estimate if it is evicted.
    At(RecordLocation),
    /// The range has none.
    None,
    /// Only the bucket can tell.
    Unknown,
}

impl Partition {
    /// The first record within `offsets` that a reader with `isolation` gets. Blocks. Errors: those of
    /// [`ottla_storage::LogReader::locate`].
    pub fn first_record(&self, offsets: Range<Offset>, isolation: Isolation) -> ottla_storage::Result<FirstRecord> {
        let local = match isolation {
            Isolation::ReadUncommitted => self.log().locate(offsets.clone())?,
            Isolation::ReadCommitted => self.log().locate_committed(offsets.clone())?,
        };

        // This comes second, so that it has what an eviction has hidden from the search above.
        let evicted = self.evicted_offsets();
        let from = offsets.start.max(evicted.start);
        let evicted_count = offsets.end.min(evicted.end) - from;
        if evicted_count <= 0 {
            return Ok(local.map_or(FirstRecord::None, FirstRecord::At));
        }

        // A consumer that has read everything may stand before a transaction marker, whose age would be a false alarm.
        let may_be_marker = evicted_count == 1;
        let estimate = if may_be_marker { None } else { self.estimate(from..evicted.end)? };

        // Without an estimate, the first local record still gives a lower bound.
        Ok(estimate.or(local).map_or(FirstRecord::Unknown, FirstRecord::At))
    }

    /// The location of the first of the `evicted` offsets, which end where the log begins.
    fn estimate(&self, evicted: Range<Offset>) -> ottla_storage::Result<Option<RecordLocation>> {
        let local_bytes = self.log().bytes_from(evicted.end)?;
        let estimate = self.remote().ok().and_then(|remote| remote.estimate(self, evicted));
        Ok(estimate.map(|it| RecordLocation { bytes_to_end: it.bytes_to_end + local_bytes, ..it }))
    }
}
