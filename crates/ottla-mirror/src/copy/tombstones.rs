//! The check that the source's compaction has not overtaken a copy.
//!
//! The source removes a tombstone or marker `delete.retention.ms` after the records that it ends. A copy that has such
//! a record, and comes to the tombstone's offset later than that, would keep a deleted key or an open transaction for
//! ever. So a gap in fetched records is safe only if one of these holds:
//!
//! - The copy was empty, or lacked nothing, less than `delete.retention.ms` ago. For an empty copy, that holds only
//!   as long as it stays with one replica: see `first_copy.rs`.
//! - The source still has all records of the copy. Only a small copy is compared.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::{Lane, Offset, Timestamp};
use ottla_client::BrokerClient;
use ottla_metadata::CopyEvent;
use ottla_net::offload;
use ottla_replica::Partition;
use ottla_storage::{Access, ReadRequest};

use super::cursor::Cursor;
use super::link::Link;
use super::peek;
use super::scan::headers;

/// The largest copy that is compared with the source, and the size of each read.
const COMPARED_BYTES_MAX: usize = 64 << 20;
const READ_BYTES: usize = 1 << 20;

/// The shortest interval at which the metadata learns that a copy is intact.
const REPORT_INTERVAL_MIN_MS: i64 = 60_000;

/// The number of records in each batch, by its base offset.
type RecordCounts = BTreeMap<Offset, i32>;

/// True if a gap at `now` may be a tombstone that the copy needs.
pub(super) fn is_overdue(cursor: &Cursor, now: Timestamp) -> bool {
    let is_reached = cursor.stored.synced_end.is_none_or(|end| cursor.replica.log().log_end_offset() >= end);
    let intact_at = cursor.intact_at.max(cursor.stored.synced_at.filter(|_| is_reached));
    retention_ms(cursor).is_some_and(|retention_ms| intact_at.is_none_or(|at| now.0 - at.0 >= retention_ms))
}

/// The report that confirms a first copy, or that our next leader needs for [`is_overdue`], if one is due.
pub(super) fn due_report(cursor: &Cursor) -> Option<CopyEvent> {
    let (intact_at, stored_at) = cursor.intact_at.zip(cursor.stored.synced_at)?;
    let interval_ms = REPORT_INTERVAL_MIN_MS.max(retention_ms(cursor)? / 8);
    let is_due = match cursor.stored.synced_end {
        Some(_) => intact_at.0 - stored_at.0 >= interval_ms,
        None => cursor.observations.origin().is_whole(),
    };
    is_due.then(|| CopyEvent::Synced(intact_at, cursor.replica.high_watermark()))
}

fn retention_ms(cursor: &Cursor) -> Option<i64> {
    cursor.replica.config().log.compaction.map(|config| i64::try_from(config.delete_retention_ms).unwrap_or(i64::MAX))
}

/// True if the source is seen to have all records of the copy below `end`. It has then removed none of their tombstones.
pub(super) async fn source_has_all(
    link: &Link,
    broker: &BrokerClient,
    cursor: &Cursor,
    end: Offset,
) -> Result<bool, Problem> {
    let replica = cursor.replica.clone();
    let start = replica.log_start_offset().max(cursor.source_log_start);
    let counted = offload(&*link.context.workers, Lane::ColdRead, move || count_records(&replica, start..end)).await;
    let Some(mut unseen) = counted.map_err(|error| Problem::new(ProblemKind::Other, error))? else { return Ok(false) };
    let mut offset = start;
    while offset < end && !unseen.is_empty() {
        let before = offset;
        for header in peek::batches(link, broker, cursor, offset, READ_BYTES).await? {
            if unseen.get(&header.base_offset).is_some_and(|count| *count <= header.record_count) {
                unseen.remove(&header.base_offset);
            }
            offset = header.next_offset();
        }
        if offset <= before {
            return Err(Problem::new(ProblemKind::Other, format!("the source returned no records at offset {before}")));
        }
    }
    Ok(unseen.is_empty())
}

/// The batches with data in `offsets`; `None` if they are too many.
fn count_records(replica: &Partition, offsets: Range<Offset>) -> ottla_storage::Result<Option<RecordCounts>> {
    let mut counts = RecordCounts::new();
    let mut from = offsets.start;
    let mut bytes = 0;
    while from < offsets.end && bytes <= COMPARED_BYTES_MAX {
        let request = ReadRequest {
            from,
            up_to: offsets.end,
            bytes_max: READ_BYTES,
            at_least_one_batch: true,
            access: Access::Copy,
        };
        let read = replica.log().read(request)?;
        if read.bytes.is_empty() {
            break;
        }
        let with_data = headers(&read.bytes).filter(|it| it.record_count > 0 && !it.attributes.is_control());
        counts.extend(with_data.map(|header| (header.base_offset, header.record_count)));
        bytes += read.bytes.len();
        from = read.end_offset;
    }
    Ok((from >= offsets.end).then_some(counts))
}
