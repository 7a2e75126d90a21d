//! Evictions. The leader evicts by `local.retention.*`, and its followers follow its local start. Any replica evicts early from a
//! disk that is filling up.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_storage::{Log, LogStartReason, Retention};

use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// The least size of a segment that is closed so that it can be evicted early.
const EARLY_SEGMENT_BYTES_MIN: u64 = 1 << 20;

/// The segments that a replica wants to evict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// The epoch in which it leads or follows. Only an archive of that epoch is known to have its batches.
    pub leader_epoch: LeaderEpoch,
    /// The local start.
    pub start: Offset,
    /// The end offset and the size of each segment, the oldest first.
    pub segments: Vec<(Offset, u64)>,
}

impl Partition {
    /// The end of the closed segments that this leader wants in chunks, also if they stay on its disk. Blocks. Errors: those of
    /// [`Partition::leader_epoch`], `Log`.
    pub fn copy_end(&self, now: Timestamp) -> Result<Offset, Error> {
        self.leader_epoch()?;
        Ok(self.log().end_beyond_lag(self.config().tiering.copy_lag, self.last_stable_offset(), now)?)
    }

    /// The segments that are due, if there are any. If the disk `is_filling`, those are a quarter of the log or more. Blocks.
    ///
    /// Errors: those of [`Partition::leader_epoch`] for a replica without a role, `Log`.
    pub fn plan_eviction(self: &Arc<Self>, is_filling: bool, now: Timestamp) -> Result<Option<Eviction>, Error> {
        let Some(retention) = self.config().log.local_retention else { return Ok(None) };
        let retention = if self.leader_epoch().is_ok() { retention } else { Retention::default() };
        retention.ms.into_iter().for_each(|ms| self.log().check_time_indexes(ms, now));
        let promoted_from = self.kept_after_promotion(now).unwrap_or(Offset::MAX);

        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        let (leader_epoch, limit) = (self.replica_epoch()?, self.eviction_limit(&state).min(promoted_from));
        let start = state.log.local_start().offset();
        let due_end = due_end(&mut state.log, retention, limit, is_filling, now);
        self.publish_and_flush(state);

        let end = due_end.map_err(|error| self.on_log_error(error))?.min(limit);
        let segments = self.log().closed_segments().into_iter().map(|(offsets, bytes)| (offsets.end, bytes));
        let segments = Vec::from_iter(segments.filter(|(segment_end, _)| start < *segment_end && *segment_end <= end));
        Ok((!segments.is_empty()).then_some(Eviction { leader_epoch, start, segments }))
    }

    /// Evicts the segments of `plan` up to `end`. The caller has read their batches back from the bucket. Returns false if the plan
    /// is outdated. Blocks. Errors: as for [`Partition::plan_eviction`].
    pub fn evict(self: &Arc<Self>, plan: &Eviction, end: Offset) -> Result<bool, Error> {
        let _folder = self.lock_folder()?;
        // A full disk must still evict. Without the note, a takeover only knows less.
        let _ = self.log().note_last_evicted(end);

        let state = self.lock();
        let start = state.log.local_start().offset();
        let is_current = self.replica_epoch()? == plan.leader_epoch && start >= plan.start && self.may_evict();
        // Otherwise the records would count as deleted.
        let is_recorded = self.recorded_start().is_some_and(|recorded| recorded.offset <= start);
        if !is_current || !is_recorded || end > self.eviction_limit(&state) {
            return Ok(false);
        }
        self.advance_local_start(state, end, LogStartReason::Evicted).map(|()| true)
    }

    /// The offset from which on this replica must keep its records.
    fn eviction_limit(&self, state: &State) -> Offset {
        // The files of a loss may be put back, and another replica may have records that the bucket lacks.
        let first_loss = state.log.losses().iter().map(|lost| lost.start).min().unwrap_or(Offset::MAX);
        let limit = self.last_stable_offset().min(first_loss).min(state.log.durable_offset());
        match &state.replica_role {
            ReplicaRole::Lead(_) => limit.min(self.queue.kept_from(self)),
            // Without a record to compare, it would have to copy the leader's log again.
            ReplicaRole::Follow(following) if following.has_caught_up() && state.log.is_whole() => {
                limit.min(state.log.log_end_offset() + -1)
            }
            ReplicaRole::Follow(_) | ReplicaRole::None => Offset::ZERO,
        }
    }
}

/// The end of the segments that are due. It may close the active one.
fn due_end(
    log: &mut Log,
    retention: Retention,
    limit: Offset,
    is_filling: bool,
    now: Timestamp,
) -> ottla_storage::Result<Offset> {
    let mut end = retention.bytes.map_or(Offset::ZERO, |bytes| log.surplus_end(bytes, limit));
    if let Some(ms) = retention.ms {
        end = end.max(log.expired_end(ms, limit, now)?);
    }
    if !is_filling {
        return Ok(end);
    }

    let (reader, start) = (log.reader(), log.local_start().offset());
    let first_end = || reader.closed_segments().into_iter().map(|(offsets, _)| offsets.end).find(|end| *end > start);
    if first_end().is_none() && reader.bytes_from(start)? >= EARLY_SEGMENT_BYTES_MIN {
        log.roll_without_sync(now)?;
    }
    let quarter_end = log.surplus_end(reader.size_in_bytes() / 4 * 3, limit);
    Ok(end.max(quarter_end).max(first_end().unwrap_or(start)))
}
