//! The end of a mirrored log. No coordinator here knows the source's transactions, and both clusters may count producer ids
//! from 0, so the leader aborts the open transactions and appends a [producer reset](EndTxnMarker::PRODUCER_RESET).
//! Each new leader can do that again until clients have written.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{EndTxnMarker, TransactionResult};
use ottla_storage::Log;

use super::Writer;
use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// The outcome of [`Partition::end_mirror`]. It stands once the high watermark reaches `writable_from` in `leader_epoch`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorEnd {
    /// The epoch in which the markers were appended.
    pub leader_epoch: LeaderEpoch,
    /// The offset after the last mirrored record.
    pub mirrored_end: Offset,
    /// The offset after the producer reset.
    pub writable_from: Offset,
    /// The producer and first offset of each transaction that this leader or an earlier one has aborted.
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl Partition {
    /// Appends the markers of a promotion, behind any lost end if the copy `may_be_short`. The disk's reserve does not hold them up.
    /// Blocks.
    ///
    /// Errors: `NotLeader`, also if no promotion is under way, `Deleted`, `DirectoryOffline`, `NotEnoughReplicas`, `Log`.
    pub fn end_mirror(self: &Arc<Self>, may_be_short: bool, now: Timestamp) -> Result<MirrorEnd, Error> {
        let mut state = self.lock_for_append(true)?;
        let leader_epoch = self.leader_epoch()?;
        let State { log, replica_role: ReplicaRole::Lead(leader), .. } = &mut *state else {
            return Err(Error::NotLeader);
        };
        let stop_epoch = match leader.assignment().writer {
            Writer::Promotion { stop_epoch } if !log.has_stale_log_start() => stop_epoch,
            _ => return Err(Error::NotLeader),
        };
        leader.check_in_sync_replicas()?;
        let last_mirrored = log.end_offset_for_epoch(LeaderEpoch(stop_epoch.0 - 1));
        let mirrored_end = last_mirrored.map_or(log.log_end_offset(), |(_, end)| end);

        let skipped = if may_be_short { log.skip_unmirrored_end(leader_epoch, now) } else { Ok(()) };
        *self.losses.lock() = log.losses();
        let appended = skipped.and_then(|()| append_markers(log, leader_epoch, Offset::ZERO, now));
        let writable_from = log.log_end_offset();
        self.publish_and_flush(state);
        appended.map_err(|error| self.on_append_error(error, now))?;

        let aborted = self.log().aborted_transactions(mirrored_end..writable_from)?;
        let aborted = aborted.iter().map(|it| (it.producer_id, it.first_offset)).collect();
        Ok(MirrorEnd { leader_epoch, mirrored_end, writable_from, aborted })
    }

    /// Appends the markers again if the log [lacks them](Writer::lacks_producer_reset). Returns the error with which the
    /// append that has found this out is retried.
    #[cold]
    pub(crate) fn restore_producer_reset(self: &Arc<Self>, may_block: bool, now: Timestamp) -> Error {
        let mut state = match if may_block { self.lock_for_append(true) } else { Err(Error::WouldBlock) } {
            Ok(state) => state,
            Err(error) => return error,
        };
        let State { log, replica_role: ReplicaRole::Lead(leader), .. } = &mut *state else { return Error::NotLeader };
        let assignment = leader.assignment();
        let appended = match assignment.writer {
            writer @ Writer::Promoted { writable_from, .. } if writer.lacks_producer_reset(log) => {
                append_markers(log, assignment.leader_epoch, writable_from, now)
            }
            _ => Ok(()),
        };
        self.publish_and_flush(state);
        appended.map_or_else(|error| self.on_append_error(error, now), |()| Error::NotLeader)
    }
}

/// Aborts the open transactions, and resets the producers. The log then ends at `end_min` or later.
fn append_markers(
    log: &mut Log,
    leader_epoch: LeaderEpoch,
    end_min: Offset,
    now: Timestamp,
) -> ottla_storage::Result<()> {
    let abort = |log: &mut Log, (producer_id, producer_epoch), offset| {
        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
        let batch = marker.to_batch(producer_id, producer_epoch, now).with_position(offset, leader_epoch);
        log.append_replicated(batch.bytes(), now).map(drop)
    };
    for open in log.active_producers().iter().filter(|producer| producer.transaction.is_some()) {
        let offset = log.log_end_offset();
        abort(log, (open.producer_id, open.producer_epoch), offset)?;
    }
    let offset = log.log_end_offset().max(end_min + -1);
    abort(log, (EndTxnMarker::PRODUCER_RESET, ProducerEpoch(0)), offset)
}
