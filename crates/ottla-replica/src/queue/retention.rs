//! Retention that waits for queues, and the checks of a batch for a queue.
//!
//! | rule | leaves |
//! |---|---|
//! | `retention.ms` with `queue.headers` | records until their due time is that old, and those that are not indexed yet |
//! | `retention.ms` and `retention.bytes` with `retention.until.finished` | records from [`Partition::keep_from`] on |
//! | the same, while a loss is reported | all records |
//! | the same, with `queue.headers` too | the unique ids that a new or an unfinished record may repeat |
//!
//! DeleteRecords and compaction wait for none of these.

use ottla_base::{Offset, Timestamp};
use ottla_records::{Batch, check_queue_headers};

use super::QueueState;
use crate::{Error, Partition, PartitionConfig};

impl QueueState {
    /// The offset from which on retention deletes nothing, for any reason but the log start.
    pub(crate) fn kept_from(&self, partition: &Partition) -> Offset {
        if !partition.config().queue.retains_until_finished {
            return Offset::MAX;
        }
        // Queues pass lost jobs as if they were finished, and their files may be put back.
        if !partition.losses().is_empty() {
            return Offset::ZERO;
        }
        self.unfinished_from(partition).unwrap_or(Offset::ZERO)
    }

    /// The offset from which retention leaves the log for its unique ids. The due index forgets those of deleted
    /// records, and when it is rebuilt, it must again find the duplicates that a queue has yet to pass. Blocks.
    pub(crate) fn unique_window_from(&self, partition: &Partition, now: Timestamp) -> Offset {
        let queue = &partition.config().queue;
        let has_window = queue.obeys_headers && queue.retains_until_finished;
        if !has_window {
            return Offset::MAX;
        }
        let find = || {
            let unfinished =
                partition.log().locate(self.unfinished_from(partition)?..partition.high_watermark()).ok()?;
            let window_end = unfinished.map_or(now, |first| first.timestamp.min(now));
            let window_start = Timestamp(window_end.0.saturating_sub(queue.unique_window_ms).max(0));
            self.indexer.unique_ids_from(partition, window_start).ok()
        };
        find().unwrap_or(Offset::ZERO)
    }

    /// The offset from which on no record is older than `retention_ms`, counted from its due time. Blocks.
    pub(crate) fn unexpired_from(&self, partition: &Partition, retention_ms: u64, now: Timestamp) -> Offset {
        if !partition.config().queue.obeys_headers {
            return Offset::MAX;
        }
        let last_expired = Timestamp(now.0.saturating_sub_unsigned(retention_ms).saturating_sub(1));
        // An error is reported where it arises. Without the index, any record may be a job that waits.
        self.indexer.first_due_after(partition, last_expired).unwrap_or(Offset::ZERO)
    }

    /// Checks a producer's validated batch. Errors: `Invalid` for its queue headers, `QueueFull`, `Log`.
    pub(crate) fn check_batch(
        &self,
        partition: &Partition,
        batch: &Batch,
        config: &PartitionConfig,
        now: Timestamp,
    ) -> Result<(), Error> {
        if config.queue.obeys_headers {
            check_queue_headers(batch, config.queue.delay_max_ms, now)?;
        }
        let is_limited = config.queue.retains_until_finished && config.log.delete_old_segments;
        let Some(retention_bytes) = config.log.retention_bytes.filter(|_| is_limited) else { return Ok(()) };
        // A new leader's log is usually as large as the limit, and mostly finished.
        let Some(from) = self.unfinished_from(partition) else { return Ok(()) };
        let unfinished_bytes =
            partition.log().bytes_from(from).map_err(|error| partition.on_read_error(from, error))?;
        let is_full = unfinished_bytes > 0 && unfinished_bytes >= retention_bytes;
        // A producer that retries must learn that its batch is stored.
        if is_full && !partition.with_log(|log| log.is_duplicate(batch.header())) {
            return Err(Error::QueueFull { unfinished_bytes, retention_bytes });
        }
        Ok(())
    }

    fn unfinished_from(&self, partition: &Partition) -> Option<Offset> {
        let (leader_epoch, offset) = (*self.unfinished_from.lock())?;
        partition.leader_epoch().is_ok_and(|current| current == leader_epoch).then_some(offset)
    }
}
