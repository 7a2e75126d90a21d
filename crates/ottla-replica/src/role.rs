//! Changes of a partition's role, leader, follower or neither, and of its settings.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Instant, LeaderEpoch};
use ottla_metadata::{LogPosition, ReplicaCondition, ReplicaReport};
use ottla_storage::{Condition, DirectoryFailure};
use parking_lot::MutexGuard;

use crate::follower::Following;
use crate::leader::Leader;
use crate::partition::{ReplicaRole, Role, State};
use crate::{AckLevel, Assignment, Partition, PartitionConfig};

impl Partition {
    /// Makes this node the leader or a follower, or applies changed metadata to the role that it has. Waits of an earlier leader epoch are
    /// interrupted, and within an epoch the leader keeps what it knows of its followers.
    ///
    /// The image must have the current registration of this broker: in an older one it may lead in an epoch that a power cut has ended, and
    /// would append other records at the same offsets. Does nothing if the partition has newer metadata, is deleted, or its directory is
    /// offline.
    pub fn apply_role(self: &Arc<Self>, assignment: &Assignment, now: Instant) {
        let mut state = self.lock();
        let is_over = matches!(**self.role.load(), Role::Offline(_) | Role::Deleted);
        if is_over || assignment.partition_epoch < state.partition_epoch {
            return;
        }
        state.partition_epoch = assignment.partition_epoch;
        state.assigned_ack_level = assignment.ack_level;
        state.accepts_unclean_losses = assignment.accepts_unclean_losses;
        self.promotion.follow(assignment.writer);
        self.is_mirrored.store(assignment.writer.admit_client().is_err(), Ordering::Release);
        let is_new_epoch = match &mut state.replica_role {
            ReplicaRole::Lead(leader) if leader.assignment().leader_epoch == assignment.leader_epoch => {
                leader.assign(assignment.clone(), now);
                false
            }
            ReplicaRole::Follow(following) if following.leader_epoch() == assignment.leader_epoch => false,
            _ => {
                self.take_role(&mut state, assignment, now);
                true
            }
        };
        state.set_ack_level(self.config().write_caching);
        self.log().set_checked(assignment.replicas.len() > 1);
        let own = assignment.own_replica();
        self.is_added.store(own.is_added, Ordering::Relaxed);
        self.is_in_sync.store(own.is_in_sync, Ordering::Relaxed);
        self.faults.set_spare(!own.is_in_sync && assignment.has_enough_in_sync());
        // The change that unfenced this broker has taken a replica with lost records out of the ISR. If it is a member now, it has joined.
        let is_sound = assignment.leader.is_some() && own.is_in_sync && own.is_active;
        let repaired = if is_sound { self.on_in_sync(&mut state) } else { Ok(false) };
        self.publish_and_flush(state);
        if is_new_epoch {
            self.interrupt_waits();
        }
        match repaired {
            Ok(true) => {
                self.faults.on_corruption_removed();
                self.request_flush();
            }
            Ok(false) => {}
            Err(error) => drop(self.on_log_error(error)),
        }
    }

    /// The state of this replica, for the controller: it must know of lost records before this node may lead, and of the log's end if the
    /// partition has no leader.
    pub fn report(&self) -> ReplicaReport {
        let state = self.lock();
        // Records behind a gap count: if a shorter log led, they would be truncated.
        let end_offset = state.log.log_end_offset();
        let leader_epoch = state.epoch_before(end_offset).unwrap_or(LeaderEpoch::NONE);
        let position =
            if state.log.is_placeholder() { LogPosition::MISSING } else { LogPosition { leader_epoch, end_offset } };
        ReplicaReport {
            topic_id: self.topic_id(),
            partition: self.topic_partition().partition,
            leader_epoch: state.leader_epoch(),
            position,
            condition: match state.log.condition() {
                Condition::Sound if self.log().damaged_from().is_some() => ReplicaCondition::Suspect,
                Condition::Sound => ReplicaCondition::Sound,
                Condition::Suspect => ReplicaCondition::Suspect,
                Condition::Lacking => ReplicaCondition::Lacking,
            },
        }
    }

    /// Has appends fail with `NotLeader`, so that producers retry, or ends that. None is under way when this returns.
    pub fn set_sealed(&self, is_sealed: bool) {
        self.lock().is_sealed = is_sealed;
    }

    /// Like [`Partition::set_sealed`], but for good: the broker is about to stop. Reads and replication go on.
    pub fn close_to_appends(&self) {
        self.lock().is_closed_to_appends = true;
    }

    /// Notes that the log is from before an unclean shutdown, and may have lost its end without a trace.
    pub fn on_unclean_shutdown(&self) {
        self.lock().may_be_outdated = true;
    }

    /// Begins a leader epoch, as leader or as follower.
    fn take_role(&self, state: &mut State, assignment: &Assignment, now: Instant) {
        state.log.invalidate_flushes();
        state.may_be_outdated &= match &state.replica_role {
            ReplicaRole::Lead(leader) => state.high_watermark <= leader.epoch_start(),
            ReplicaRole::Follow(following) => !following.has_caught_up(),
            ReplicaRole::None => true,
        };
        let first_epoch = *state.first_epoch.get_or_insert(assignment.leader_epoch);
        let (replica_role, role) = if assignment.leader == Some(assignment.broker_id) {
            if assignment.is_recovering && assignment.replicas.len() > 1 {
                tracing::warn!(
                    code = "unclean-election",
                    partition = %self.topic_partition(),
                    log_end_offset = state.log.log_end_offset().0,
                    "elected as leader although no replica is known to have all acknowledged records"
                );
            }
            state.log.assign_epoch(assignment.leader_epoch);
            let mut leader =
                Leader::new(assignment.clone(), self.log().confirmed_log_start()..state.log.log_end_offset(), now);
            if state.may_be_outdated {
                leader.allow_handover(first_epoch, now);
            }
            (ReplicaRole::Lead(leader), Role::Leader(assignment.leader_epoch))
        } else {
            state.log.forget_unused_epochs();
            let following = Following::new(assignment.leader_epoch, &state.log);
            (ReplicaRole::Follow(following), Role::Follower(assignment.leader_epoch))
        };
        state.replace_duty(replica_role);
        self.unsynced.set_follows_own_disk(false);
        self.role.store(Arc::new(role));
    }

    /// Applies changed settings. `min.insync.replicas` comes with the next [`Assignment`], together with the ISR.
    pub fn reconfigure(self: &Arc<Self>, config: PartitionConfig) {
        let mut state = self.lock();
        state.log.set_config(config.log.clone());
        state.set_ack_level(config.write_caching);
        self.replace_config(config);
        self.publish_and_flush(state);
    }

    /// Publishes the progress, and requests a flush if there are records that count only once they are durable. Releases the lock.
    pub(crate) fn publish_and_flush(self: &Arc<Self>, state: MutexGuard<'_, State>) {
        let is_dirty = state.log.durable_offset() < state.log.log_end_offset();
        let holds_log_start = state.log.durable_offset() < state.log.local_start().offset();
        let is_awaited = (state.ack_level == AckLevel::Durable || holds_log_start)
            && !matches!(state.replica_role, ReplicaRole::None);
        self.publish_progress(state);
        if is_dirty && is_awaited {
            self.request_flush();
        }
    }

    /// Stops serving because the partition is deleted. When this returns, no upkeep works on its files any more, so that the caller can
    /// move its folder away.
    pub fn delete(&self) {
        let _folder = self.lock_folder();
        self.step_down(Role::Deleted);
        self.lock().log.release_files();
    }

    /// Stops serving because the node stops. Waits for work on the files that is under way.
    pub fn stop(&self) {
        let _folder = self.lock_folder();
        self.step_down(Role::NotLeader);
    }

    /// Stops serving because the log directory has failed.
    pub fn go_offline(&self, failure: &DirectoryFailure) {
        self.step_down(Role::Offline(failure.clone()));
    }

    fn step_down(&self, role: Role) {
        let mut state = self.lock();
        state.replace_duty(ReplicaRole::None);
        self.unsynced.set_follows_own_disk(false);
        state.log.invalidate_flushes();
        if !self.is_deleted() {
            self.role.store(Arc::new(role));
        }
        self.check_invariants(&state);
        drop(state);
        self.interrupt_waits();
    }
}

impl State {
    /// The epoch in which this replica leads or follows; [`LeaderEpoch::NONE`] if it has no role.
    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        match &self.replica_role {
            ReplicaRole::Lead(leader) => leader.assignment().leader_epoch,
            ReplicaRole::Follow(following) => following.leader_epoch(),
            ReplicaRole::None => LeaderEpoch::NONE,
        }
    }

    /// Replaces the duty, and ends the waits for progress in the old one.
    fn replace_duty(&mut self, replica_role: ReplicaRole) {
        match std::mem::replace(&mut self.replica_role, replica_role) {
            ReplicaRole::Lead(leader) => leader.interrupt(),
            ReplicaRole::Follow(following) => following.durable_offset().interrupt(),
            ReplicaRole::None => {}
        }
    }

    /// Applies the setting `write.caching`. If it is off, only durable records count from now on, so that the metadata can promise durable
    /// acks once the earlier records are durable too.
    fn set_ack_level(&mut self, write_caching: bool) {
        self.ack_level = if write_caching { self.assigned_ack_level } else { AckLevel::Durable };
        // Buffered records may now be acknowledged before their flush, which meets any error of this again.
        if self.ack_level == AckLevel::Appended {
            _ = self.log.drain_write_buffer();
        }
        if let ReplicaRole::Lead(leader) = &mut self.replica_role {
            leader.set_ack_level(self.ack_level);
        }
    }
}
