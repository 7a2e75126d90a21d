//! Compares the last batch of a copy with the source's, before the copy continues.
//!
//! Leader epochs (`divergence.rs`) do not show that a source was restored from a backup, because it uses them again.
//! Only two intact batches that contradict each other count: either side may have deleted or compacted its own.

use bytes::Bytes;
use ottla_admin::mirrors::Problem;
use ottla_base::{Lane, Offset};
use ottla_client::BrokerClient;
use ottla_metadata::CopyFailure;
use ottla_net::offload;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_records::{Header, batches};
use ottla_replica::Partition;
use ottla_storage::{Access, ReadRequest};

use super::cursor::{Cursor, Step};
use super::link::Link;
use super::peek;
use super::scan::headers;
use super::session::{Naming, Wanted};
use crate::problem;
use crate::queries::{self, LogEnd};

/// The size of the batches after which a Fetch takes no more partitions.
const FETCH_BYTES: usize = 1 << 20;

/// The errors of a source that cannot show the batch any more. It may still have those that follow.
const GONE: [ErrorCode; 3] = [ErrorCode::OffsetOutOfRange, ErrorCode::CorruptMessage, ErrorCode::KafkaStorageError];

/// A cursor, and the last batch of its copy.
type Pending<'a> = (&'a mut Cursor, Header);

/// Takes `cursors` beyond [`Step::Compare`].
pub(super) async fn compare(
    link: &Link,
    broker: &BrokerClient,
    naming: Naming,
    cursors: Vec<&mut Cursor>,
) -> Result<(), Problem> {
    let replicas = Vec::from_iter(cursors.iter().map(|cursor| cursor.replica.clone()));
    let read = move || Vec::from_iter(replicas.iter().map(|replica| read_last(replica)));
    let last_batches = offload(&*link.context.workers, Lane::ColdRead, read).await;
    let mut pending = Vec::new();
    for (cursor, header) in cursors.into_iter().zip(last_batches) {
        match header {
            Some(header) => pending.push((cursor, header)),
            None => accept(cursor),
        }
    }

    while !pending.is_empty() {
        let asked = take_some(&mut pending);
        let wanted = Vec::from_iter(asked.iter().map(|(cursor, copied)| (naming.key(cursor), wanted(cursor, copied))));
        let mut partitions = peek::fetch(link, broker, naming, &wanted).await?;
        // A response may leave out a batch that is cold or larger than ours, but only if it has something else.
        let is_final = !partitions.values().any(has_outcome);
        for ((cursor, copied), (key, _)) in asked.into_iter().zip(&wanted) {
            match partitions.remove(key) {
                Some(data) if is_final && is_downloading(broker, cursor, &copied, &data).await? => cursor.retry(None),
                Some(data) if is_final || has_outcome(&data) => judge(cursor, &copied, data),
                Some(_) => pending.push((cursor, copied)),
                None => cursor.retry(None),
            }
        }
    }
    Ok(())
}

/// `None` unless the log ends with an intact batch of records. Blocks.
fn read_last(replica: &Partition) -> Option<Header> {
    let log = replica.log();
    let end = log.log_end_offset();
    if end <= replica.log_start_offset() {
        return None;
    }
    let request =
        ReadRequest { from: end + -1, up_to: end, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
    first_intact(log.read(request).ok()?.bytes).filter(|header| header.record_count > 0)
}

fn take_some<'a>(pending: &mut Vec<Pending<'a>>) -> Vec<Pending<'a>> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while bytes < FETCH_BYTES
        && let Some((cursor, copied)) = pending.pop()
    {
        bytes += copied.size_in_bytes();
        taken.push((cursor, copied));
    }
    taken
}

fn wanted(cursor: &Cursor, copied: &Header) -> Wanted {
    Wanted { offset: last_offset(copied), leader_epoch: cursor.source_leader_epoch, bytes_max: copied.size_in_bytes() }
}

/// True if `data` has an error or a complete batch.
fn has_outcome(data: &PartitionData) -> bool {
    data.error_code != 0 || data.records.as_ref().is_some_and(|records| headers(records).next().is_some())
}

/// True if `data` has no batch only because the source is still getting it from its bucket. A restored tiered topic is all there.
async fn is_downloading(
    broker: &BrokerClient,
    cursor: &Cursor,
    copied: &Header,
    data: &PartitionData,
) -> Result<bool, Problem> {
    let offset = last_offset(copied);
    if offset >= Offset(data.high_watermark) {
        return Ok(false);
    }

    let evicted_ends = queries::offsets(broker, &[cursor.target()], LogEnd::EarliestLocal).await?;
    Ok(matches!(evicted_ends[..], [Ok(end)] if offset < end))
}

fn judge(cursor: &mut Cursor, copied: &Header, data: PartitionData) {
    if data.error_code != 0 && GONE.iter().all(|gone| gone.code() != data.error_code) {
        return cursor.retry(Some(problem::of_code(data.error_code)));
    }
    if data.error_code == ErrorCode::OffsetOutOfRange.code() {
        cursor.on_last_batch_deleted(copied.next_offset());
    }
    if data.records.and_then(first_intact).is_some_and(|found| contradicts(copied, &found)) {
        return cursor.fail(CopyFailure::Truncated { end: copied.base_offset });
    }
    accept(cursor);
}

fn accept(cursor: &mut Cursor) {
    if let Step::Compare(position) = cursor.step {
        cursor.compared_in = cursor.source_leader_epoch;
        cursor.advance(Step::Copy(position));
    }
}

fn first_intact(records: Bytes) -> Option<Header> {
    let batch = batches(records).next()?.ok()?;
    batch.crc_is_valid().then(|| *batch.header())
}

/// True if `found`, the source's first batch from the last offset of `copied` on, cannot have the same origin.
pub(crate) fn contradicts(copied: &Header, found: &Header) -> bool {
    if found.crc == copied.crc || found.record_count == 0 || found.base_offset > last_offset(copied) {
        return false;
    }
    // Compaction keeps the offsets of a batch.
    if (found.base_offset, found.last_offset_delta) != (copied.base_offset, copied.last_offset_delta) {
        return true;
    }
    if found.record_count.min(copied.record_count) <= copied.last_offset_delta {
        return false;
    }
    // It also rewrites a batch that keeps all records, with a delete horizon in place of the base timestamp.
    let may_be_rewritten = (found.attributes, found.base_timestamp) != (copied.attributes, copied.base_timestamp);
    found.max_timestamp != copied.max_timestamp || !may_be_rewritten
}

fn last_offset(header: &Header) -> Offset {
    header.next_offset() + -1
}

#[cfg(test)]
mod tests {
    use ottla_base::{LeaderEpoch, Timestamp};
    use ottla_records::BatchBuilder;

    use super::*;

    /// A batch of two records.
    fn batch(base_offset: i64, timestamp: i64, value: &[u8]) -> Header {
        let mut builder = BatchBuilder::default().position(Offset(base_offset), LeaderEpoch(0));
        builder.append(Timestamp(timestamp), None, Some(value));
        builder.append(Timestamp(timestamp), None, Some(value));
        *builder.build().header()
    }

    #[test]
    fn other_records_at_the_same_offset_contradict_the_copy() {
        for found in [batch(10, 1, b"b"), batch(10, 2, b"a"), batch(11, 1, b"b")] {
            assert!(contradicts(&batch(10, 1, b"a"), &found), "{found:?}");
        }
    }

    #[test]
    fn compaction_on_either_side_contradicts_nothing() {
        let original = batch(10, 1, b"a");
        let thinned = Header { crc: 1, record_count: 1, max_timestamp: Timestamp(0), ..original };
        let with_horizon = Header { crc: 2, base_timestamp: Timestamp(99), ..original };
        let emptied = Header { crc: 3, record_count: 0, ..original };
        for copied in [original, thinned, with_horizon] {
            for found in [original, thinned, with_horizon, emptied, batch(12, 2, b"b")] {
                assert!(!contradicts(&copied, &found), "{copied:?} {found:?}");
            }
        }
    }
}
