//! Reads the keys that an ordered queue needs from the log.

use std::ops::Range;

use ottla_base::{Offset, fnv1a};
use ottla_protocol::ErrorCode;
use ottla_queue::KeyHash;
use ottla_records::batches;
use ottla_replica::{Isolation, Partition};

use super::leader::{LeaderQueues, isolation_of};
use crate::error::Failure;
use crate::partitions::is_void;

/// The size of one read, and the most reads of one claim. A new leader may have the keys of all open records to read.
const READ_BYTES_MAX: usize = 1 << 20;
const READS_MAX: usize = 16;

/// The keys of consecutive records.
struct Keys {
    offsets: Range<Offset>,
    hashes: Vec<(Offset, KeyHash)>,
}

/// Gives a group's queue the next keys that it needs. Returns true if it has got any. Blocks.
pub(super) fn read_keys(leader: &LeaderQueues, group_id: &str) -> Result<bool, Failure> {
    for reads in 0..READS_MAX {
        let unread = leader.with_queue(group_id, |queue, _| Some((queue.unread_keys()?, isolation_of(queue.policy()))));
        let Some((offsets, isolation)) = unread.flatten() else { return Ok(reads > 0) };
        let Keys { offsets, hashes } = match keys_of(&leader.partition, offsets, isolation) {
            // The log start has moved, or a new leader does not see the records yet. A later claim reads them.
            Err(failure) if matches!(failure.code, ErrorCode::OffsetOutOfRange | ErrorCode::OffsetNotAvailable) => {
                return Ok(reads > 0);
            }
            keys => keys?,
        };
        leader.with_queue(group_id, |queue, _| queue.on_keys_read(offsets, &hashes));
    }
    Ok(true)
}

/// The keys of the first records of `wanted`, or of all.
fn keys_of(partition: &Partition, wanted: Range<Offset>, isolation: Isolation) -> Result<Keys, Failure> {
    let log_start_offset = partition.log_start_offset();
    if wanted.start < log_start_offset {
        // A member may still hold a record that the log has lost.
        return Ok(Keys { offsets: wanted.start..log_start_offset, hashes: Vec::new() });
    }
    let (bytes, aborted) = partition.read_batches(wanted.clone(), READ_BYTES_MAX, isolation)?;
    let mut keys = Keys { offsets: wanted.start..wanted.start, hashes: Vec::new() };
    for batch in batches(bytes) {
        let batch = batch.map_err(|_| ErrorCode::CorruptMessage)?;
        keys.offsets.end = batch.header().next_offset();
        if batch.header().attributes.is_control() || is_void(batch.header(), &aborted) {
            continue;
        }
        for record in batch.records(usize::MAX) {
            let record = record.map_err(|error| Failure::new(ErrorCode::CorruptMessage, error))?;
            keys.hashes.extend(record.key.map(|key| (record.offset, fnv1a(key.iter().copied()))));
        }
    }
    if keys.offsets.is_empty() { Err(ErrorCode::OffsetNotAvailable.into()) } else { Ok(keys) }
}
