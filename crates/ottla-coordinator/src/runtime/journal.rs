//! [`Journal`]: appends a state machine's records to its partition and applies them, which is the only way in which they take effect.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_records::{Batch, BatchBuilder, NO_SEQUENCE, TransactionResult};

use super::{PartitionWriter, Producer, StateMachine};
use crate::AppendError;
use crate::record::Encoded;

/// Size in bytes at which [`Journal::append_in_parts`] closes a batch and begins the next. It is well below any `max.message.bytes`.
const PART_BYTES: usize = 256 << 10;

/// Delay after which a deadline is handled again if its record could not be appended.
pub(crate) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The log of one state machine, for one leader epoch of its partition. [`Journal::load`] makes it.
#[derive(Debug)]
pub(crate) struct Journal<W> {
    pub(crate) writer: W,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) end_offset: Offset,
}

impl<W: PartitionWriter> Journal<W> {
    /// The offset after the last applied record.
    pub(crate) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Appends all of `records` as one batch and applies them, or does neither.
    pub(crate) fn append<M: StateMachine>(
        &mut self,
        machine: &mut M,
        records: Vec<M::Record>,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        self.append_front(machine, &mut records.into(), usize::MAX, None, now)
    }

    /// Appends all of `records` as one batch of the transaction of `producer`, and hands them to the machine as pending, or does neither.
    pub(crate) fn append_pending<M: StateMachine>(
        &mut self,
        machine: &mut M,
        records: Vec<M::Record>,
        producer: Producer,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        self.append_front(machine, &mut records.into(), usize::MAX, Some(producer), now)
    }

    /// Has `append` write the marker that ends the transaction of `producer_id`, and applies it. `append` must refuse unless the partition
    /// is led in the epoch that it is given, and returns the offset after the marker. So does this.
    pub(crate) fn append_marker<E>(
        &mut self,
        machine: &mut impl StateMachine,
        producer_id: ProducerId,
        result: TransactionResult,
        append: impl FnOnce(LeaderEpoch) -> Result<Offset, E>,
    ) -> Result<Offset, E> {
        let end_offset = append(self.leader_epoch)?;
        self.end_offset = self.end_offset.max(end_offset);
        machine.apply_marker(producer_id, result);
        Ok(end_offset)
    }

    /// Appends any number of records, in several batches if necessary. After an error the batches already appended hold, and the caller
    /// can try again.
    pub(crate) fn append_in_parts<M: StateMachine>(
        &mut self,
        machine: &mut M,
        records: Vec<M::Record>,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let mut records = VecDeque::from(records);
        while !records.is_empty() {
            self.append_front(machine, &mut records, PART_BYTES, None, now)?;
        }
        Ok(())
    }

    /// Takes records from the front until their batch has `size` bytes, appends the batch and applies the records.
    fn append_front<M: StateMachine>(
        &mut self,
        machine: &mut M,
        records: &mut VecDeque<M::Record>,
        size: usize,
        producer: Option<Producer>,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let mut batch = match producer {
            // The producer numbers only the batches that it makes itself.
            Some(Producer { id, epoch }) => BatchBuilder::default().producer(id, epoch, NO_SEQUENCE).transactional(),
            None => BatchBuilder::default(),
        };
        for record in records.iter() {
            if batch.size_in_bytes() >= size {
                break;
            }
            let Encoded { key, value } = M::encode(record);
            batch.append(now, Some(&key), value.as_deref());
        }
        let count = batch.record_count();
        if count == 0 {
            return Ok(());
        }
        let base_offset = self.write(batch.build())?;
        for (delta, record) in (0..).zip(records.drain(..count)) {
            let offset = base_offset + delta;
            match producer {
                Some(it) => machine.apply_pending(record, offset, it).expect("the machine has decided on the record"),
                None => machine.apply(record, offset),
            }
        }
        Ok(())
    }

    /// Returns the offset of the batch's first record.
    fn write(&mut self, batch: Batch) -> Result<Offset, AppendError> {
        let count = i64::from(batch.header().record_count);
        let end_offset = self.writer.append(self.leader_epoch, batch)?;
        assert!(end_offset - self.end_offset >= count, "what was appended follows what was applied");
        self.end_offset = end_offset;
        Ok(Offset(end_offset.0 - count))
    }
}
