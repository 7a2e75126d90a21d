//! The reads and appends of queues. Unlike a Fetch, they look into the batches that they read, so they get copies.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{Offset, Timestamp};
use ottla_records::{Rules, validate};
use ottla_storage::{AbortedTxn, Access, ReadRequest};

use crate::transactions::Admission;
use crate::{AppendResult, Error, Isolation, Partition, RequiredAcks};

impl Partition {
    /// The end of the records that a reader with `isolation` may see.
    pub fn visible_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark(),
            Isolation::ReadCommitted => self.last_stable_offset(),
        }
    }

    /// Copies about `bytes_max` of the batches that end within `offsets`, or else the one visible batch that reaches beyond them. For
    /// `read_committed` it also returns their aborted transactions. Blocks. Errors: those of [`Partition::read`].
    pub fn read_batches(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        isolation: Isolation,
    ) -> Result<(Bytes, Vec<AbortedTxn>), Error> {
        self.leader_epoch()?;
        let (from, end) = (offsets.start, self.visible_end(isolation));
        let read = |up_to, bytes_max| {
            let request = ReadRequest { from, up_to, bytes_max, at_least_one_batch: true, access: Access::Copy };
            let read = match isolation {
                Isolation::ReadUncommitted => self.log().read(request).map(|read| (read, Vec::new())),
                Isolation::ReadCommitted => self.log().read_with_aborted(request),
            };
            read.map(|(read, aborted)| (read.bytes, aborted)).map_err(|error| self.on_read_error(from, error))
        };
        let within = read(offsets.end.min(end), bytes_max)?;
        if within.0.is_empty() { read(end, 0) } else { Ok(within) }
    }

    /// Adds records that a queue has delivered to the traffic.
    pub fn count_delivery(&self, bytes: usize, records: u64) {
        self.traffic.add_read(bytes as u64, records);
    }

    /// Appends a batch of dead letters, as [`Partition::append`] does for [`RequiredAcks::InSyncReplicas`]. `max.message.bytes` does not
    /// apply: a letter is larger than its record, and must not be lost for that. Blocks.
    pub fn append_dead_letters(self: &Arc<Self>, records: Bytes, now: Timestamp) -> Result<AppendResult, Error> {
        let rules = self.config().rules.clone();
        let max_message_bytes = rules.segment_bytes;
        let decoded_bytes_max = rules.decoded_bytes_max.max(max_message_bytes);
        let validated = validate(records, &Rules { max_message_bytes, decoded_bytes_max, ..rules }, now)?;
        self.leader_epoch()?;
        self.check_room(validated.batch.size_in_bytes(), now)?;
        self.append_validated(&validated, RequiredAcks::InSyncReplicas, Admission::Free, true, now)
    }
}
