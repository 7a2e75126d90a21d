//! A member's way to its target assignment. It gets a task only when that keeps the task active in one member, and once in a process.
//!
//! A task changes its role in place, because the client closes one that it is not assigned, and that loses a store in memory. A standby
//! stays until it can become active. An active task is a standby at once, and also counts as active until the member reports the change.
//!
//! Source: Kafka `CurrentAssignmentBuilder` (KAFKA-20665).

use ottla_base::Instant;

use super::{StreamsGroup, StreamsHeartbeat};
use crate::StreamsConfig;
use crate::record::{CurrentTasks, HeldTasks, Progress};
use crate::tasks::{Role, Task, Tasks};

impl StreamsGroup {
    /// Notes if the sender of `request` runs all tasks that it was given. `is_told` is true if the response has new ones.
    pub(crate) fn track_confirmation(
        &mut self,
        request: &StreamsHeartbeat,
        is_told: bool,
        config: &StreamsConfig,
        now: Instant,
    ) {
        let (member_id, until) = (&request.member_id, now + config.session_timeout);
        let assigned = &self.current(member_id).assigned;
        let runs_all = |owned: &Tasks| assigned.iter().all(|(task, (role, _))| owned.get(task) == Some(role));
        match request.owned.as_ref().map(runs_all) {
            Some(true) => _ = self.unconfirmed.remove(member_id),
            _ if is_told => _ = self.unconfirmed.insert(member_id.clone(), until),
            Some(false) => _ = self.unconfirmed.entry(member_id.clone()).or_insert(until),
            None => {}
        }
    }

    /// The next step of the sender of `request`, if it can take one.
    pub(crate) fn reconcile(&self, request: &StreamsHeartbeat, now: Instant) -> Option<CurrentTasks> {
        let member_id = &*request.member_id;
        let current = self.current(member_id);
        if self.has_arrived(member_id) || runs_revoked(request, &current.assigned, &current.revoking) {
            return None;
        }

        let (target, epoch) = (self.target(member_id), self.assignment_epoch());
        let (mut assigned, revoking) = keep_and_revoke(&current.assigned, target, epoch);
        // Nothing is taken before the member has confirmed what it was given: one that does not name a task may be about to start it.
        if !revoking.is_empty() && self.unconfirmed.get(member_id).is_some_and(|until| now < *until) {
            return None;
        }

        // The member's own epoch stays valid, however many responses it misses.
        let previous_epoch = request.member_epoch;
        if runs_revoked(request, &assigned, &revoking) {
            let progress = Progress::Unrevoked;
            return Some(CurrentTasks { epoch: current.epoch, previous_epoch, progress, assigned, revoking });
        }

        let mut progress = Progress::Stable;
        for (task, role) in target {
            if assigned.get(task).is_some_and(|(held_as, _)| held_as == role) {
                continue;
            }
            if self.is_free(task, *role, member_id) {
                assigned.insert(task.clone(), (*role, epoch));
            } else {
                progress = Progress::Unreleased;
            }
        }
        let is_step = (epoch, progress, &assigned) != (current.epoch, current.progress, &current.assigned);
        is_step.then_some(CurrentTasks { epoch, previous_epoch, progress, assigned, revoking: HeldTasks::new() })
    }

    /// True if no other member keeps this one from running `task` in `role`. The threads of a process would share the task's directory.
    pub(super) fn is_free(&self, task: &Task, role: Role, member_id: &str) -> bool {
        let process_of = |member_id: &str| self.recorded.members.get(member_id).map(|member| &member.process_id);
        let mut others = self.own.holders.get(task).into_iter().flatten().filter(|(holder, _)| ***holder != *member_id);
        others.all(|(holder, held_as)| {
            (role, *held_as) != (Role::Active, Role::Active) && process_of(holder) != process_of(member_id)
        })
    }
}

/// Divides the `held` tasks into those that stay, and those to release. An active task that becomes a standby in `epoch` is in both.
fn keep_and_revoke(held: &HeldTasks, target: &Tasks, epoch: i32) -> (HeldTasks, HeldTasks) {
    let (mut kept, mut revoked) = (HeldTasks::new(), HeldTasks::new());
    for (task, &(role, since)) in held {
        match (role, target.get(task)) {
            (_, None) => _ = revoked.insert(task.clone(), (role, since)),
            (Role::Active, Some(Role::Standby)) => {
                kept.insert(task.clone(), (Role::Standby, epoch));
                revoked.insert(task.clone(), (role, since));
            }
            (_, Some(_)) => _ = kept.insert(task.clone(), (role, since)),
        }
    }
    (kept, revoked)
}

/// True if the sender of `request` may still run one of the `revoked` tasks, other than in the role in which it is `assigned`.
fn runs_revoked(request: &StreamsHeartbeat, assigned: &HeldTasks, revoked: &HeldTasks) -> bool {
    let Some(owned) = &request.owned else { return !revoked.is_empty() };
    let is_assigned = |task: &Task, role: &Role| assigned.get(task).is_some_and(|(held_as, _)| held_as == role);
    revoked.keys().any(|task| owned.get(task).is_some_and(|role| !is_assigned(task, role)))
}
