//! A follower's truncations. All go through [`Partition::truncate`], which keeps the records that it removes.

use ottla_base::{Offset, OffsetWatch, Timestamp};
use ottla_storage::{Condition, Log, SetAsideReason};

use super::{diverging_offset, durable_and_whole, last_batch};
use crate::partition::{ReplicaRole, State};
use crate::{Divergence, Error, FetchPosition, Partition};

/// The records to remove.
#[derive(Clone, Copy, Debug)]
pub(super) enum Truncation {
    /// Those from this offset on.
    To(Offset),
    /// All. The log continues at the leader's log start offset.
    Restart(Offset),
}

impl Partition {
    /// Cuts off the records that the leader does not have, durably. Blocks for the disk, and holds the partition's lock
    /// meanwhile.
    ///
    /// If the leader's epoch is unknown here, the cut is at the end of the epoch before it, and the next Fetch finds
    /// the rest. Source: Kafka `AbstractFetcherThread.getOffsetTruncationState`. Errors: `Deleted`, `DirectoryOffline`,
    /// `Log`.
    pub fn truncate_for(&self, position: &FetchPosition, divergence: Divergence, now: Timestamp) -> Result<(), Error> {
        let offset = self.with_log(|log| diverging_offset(log, position.offset, divergence));
        self.cut(position, Truncation::To(offset), SetAsideReason::Diverged, now)
    }

    /// Removes all records and continues at the leader's log start, durably, because the leader has no records at
    /// `position`. Blocks like [`Partition::truncate_for`]. Errors: `Deleted`, `DirectoryOffline`, `Log`.
    pub fn restart_at(&self, position: &FetchPosition, leader_log_start: Offset, now: Timestamp) -> Result<(), Error> {
        let is_whole = self.with_log(|log| log.is_whole());
        let reason = if is_whole { SetAsideReason::Diverged } else { SetAsideReason::Refetched };
        self.cut(position, Truncation::Restart(leader_log_start), reason, now)
    }

    /// Takes the [producers](Partition::evicted_producers) of its leader, after a restart at that one's `log_start`. Blocks. Errors:
    /// `Deleted`, `Log`.
    pub fn inherit_producers(&self, position: &FetchPosition, log_start: Offset, snapshot: &[u8]) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        if state.fetch_position().is_none_or(|current| current.leader_epoch != position.leader_epoch) {
            return Ok(());
        }
        let inherited = state.log.inherit_producers(log_start, snapshot);
        drop(state);
        inherited.map_err(|error| self.on_log_error(error))
    }

    /// Truncates the log if it still ends at `position`.
    pub(super) fn cut(
        &self,
        position: &FetchPosition,
        truncation: Truncation,
        reason: SetAsideReason,
        now: Timestamp,
    ) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        if state.following_from(position).is_none() {
            return Ok(());
        }
        self.withdraw_last_stable_offset();
        let result = self.truncate(&mut state, truncation, reason, now);
        let durable_offset = durable_and_whole(&state.log);
        if let State { log, replica_role: ReplicaRole::Follow(following), .. } = &mut *state {
            following.last_batch = last_batch(log, following.leader_epoch);
            std::mem::replace(&mut following.durable_offset, OffsetWatch::new(durable_offset)).interrupt();
            following.deferred_offset = OffsetWatch::new(durable_offset);
            following.has_caught_up = false;
        }
        self.bound_high_watermark(&mut state);
        state.high_watermark = state.high_watermark.max(state.log.local_start().offset());
        self.publish_progress(state);
        result.map_err(|error| self.on_log_error(error))
    }

    /// Saves the records below a leader's log start. That leader may never have had them, or may have been restored
    /// with an outdated retention, which would leave this replica with the last copy.
    pub(super) fn save_deleted_head(
        &self,
        log: &mut Log,
        leader_log_start: Offset,
        now: Timestamp,
    ) -> ottla_storage::Result<()> {
        if let Some(aside) = log.set_head_aside(leader_log_start, now)? {
            tracing::error!(
                code = "records-set-aside",
                partition = %self.topic_partition(),
                path = %aside.path().display(),
                "set aside records that the leader has deleted"
            );
        }
        Ok(())
    }

    pub(super) fn truncate(
        &self,
        state: &mut State,
        truncation: Truncation,
        reason: SetAsideReason,
        now: Timestamp,
    ) -> ottla_storage::Result<()> {
        let was_passed_over = state.has_missed_unclean_election();
        // While deletion is paused, only clients move the log start of a leader that this replica already follows.
        let is_aligned = matches!(&state.replica_role, ReplicaRole::Follow(following) if following.is_aligned);
        let saves_head = (state.log.config().saves_deleted_head && !is_aligned) || was_passed_over;
        let from = match truncation {
            Truncation::To(offset) => state.log.independent_end(offset),
            Truncation::Restart(offset) if saves_head => {
                self.save_deleted_head(&mut state.log, offset, now)?;
                offset
            }
            Truncation::Restart(offset) if is_aligned => offset,
            // A tiered leader has no epochs below its local start, so it has not compared the records there.
            Truncation::Restart(offset) => offset.min(self.tier.start()),
        };
        let truncate = |log: &mut Log, preserved| match truncation {
            Truncation::To(_) => log.truncate_to(from, preserved, now).map(drop),
            Truncation::Restart(offset) => log.truncate_fully_and_start_at(offset, preserved, now),
        };

        let has_diverged = reason == SetAsideReason::Diverged;
        let own_start = from.max(state.log.local_start().offset());
        let is_evicted =
            has_diverged && matches!(truncation, Truncation::Restart(offset) if from < offset && own_start < offset);
        let reason = if is_evicted { SetAsideReason::Evicted } else { reason };
        // A loss that the operator has accepted raises no alarm.
        let is_accepted = has_diverged && state.accepts_unclean_losses;
        let high_watermark = if is_accepted { Offset::ZERO } else { state.acknowledged_end() };
        let aside = state.log.preserving(from, high_watermark, reason, truncate)?;
        state.checkpointed_high_watermark = Offset::ZERO;
        let partition = self.topic_partition();
        let Some(aside) = aside else {
            tracing::info!(%partition, offset = from.0, "truncated the log to follow the leader");
            return Ok(());
        };
        let path = aside.path().display();
        if is_evicted {
            tracing::info!(%partition, offset = own_start.0, %path, "set records aside until they are found in the bucket");
        } else if has_diverged && from < high_watermark {
            if was_passed_over {
                // A comparison would excuse the records once the leader has deleted its own at their offsets.
                aside.keep()?;
            }
            tracing::error!(
                code = "records-set-aside",
                %partition,
                offset = from.0,
                high_watermark = high_watermark.0,
                %path,
                "the leader lacks acknowledged records of this replica; set them aside and truncated the log"
            );
        } else {
            tracing::info!(%partition, offset = from.0, %path, "set records aside until they are re-replicated");
        }
        self.add_set_aside(aside);
        Ok(())
    }
}

impl State {
    /// True if a leader was elected without this sound log, and no record has been replicated since.
    fn has_missed_unclean_election(&self) -> bool {
        let is_later = |epoch| self.log.end_offset_before(epoch) == self.log.log_end_offset();
        !self.accepts_unclean_losses
            && self.log.condition() == Condition::Sound
            && self.unclean_epoch.is_some_and(is_later)
    }
}
