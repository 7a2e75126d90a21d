//! A member's way to its target assignment. It gets a task only when that keeps the task active in one member, and once in a process.

use ottla_base::Instant;

use super::{StreamsGroup, StreamsHeartbeat};
use crate::StreamsConfig;
use crate::record::{CurrentTasks, HeldTasks, Progress};
use crate::tasks::{Role, Task};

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
        match request.owned.as_ref().map(|owned| assigned.keys().all(|task| owned.contains_key(task))) {
            Some(true) => _ = self.unconfirmed.remove(member_id),
            _ if is_told => _ = self.unconfirmed.insert(member_id.clone(), until),
            Some(false) => _ = self.unconfirmed.entry(member_id.clone()).or_insert(until),
            None => {}
        }
    }

    /// The next step of the sender of `request`, if it can take one. A task whose role changes is given up first, as in Kafka.
    pub(crate) fn reconcile(&self, request: &StreamsHeartbeat, now: Instant) -> Option<CurrentTasks> {
        let member_id = &*request.member_id;
        let current = self.current(member_id);
        let runs = |task| request.owned.as_ref().is_none_or(|owned| owned.contains_key(task));
        if self.has_arrived(member_id) || current.revoking.keys().any(runs) {
            return None;
        }

        let (target, epoch) = (self.target(member_id), self.assignment_epoch());
        let held = current.assigned.iter().map(|(task, holding)| (task.clone(), *holding));
        let (mut assigned, revoking): (HeldTasks, HeldTasks) =
            held.partition(|(task, (role, _))| target.get(task) == Some(role));
        // Nothing is taken before the member has confirmed what it was given: one that does not name a task may be about to start it.
        if !revoking.is_empty() && self.unconfirmed.get(member_id).is_some_and(|until| now < *until) {
            return None;
        }

        // The member's own epoch stays valid, however many responses it misses.
        let previous_epoch = request.member_epoch;
        if current.assigned.keys().filter(|task| revoking.contains_key(task)).any(runs) {
            let progress = Progress::Unrevoked;
            return Some(CurrentTasks { epoch: current.epoch, previous_epoch, progress, assigned, revoking });
        }

        for (task, role) in target.iter().filter(|(task, role)| self.is_free(task, **role, member_id)) {
            assigned.entry(task.clone()).or_insert((*role, epoch));
        }
        let progress = if assigned.len() == target.len() { Progress::Stable } else { Progress::Unreleased };
        let is_step = (epoch, progress, &assigned) != (current.epoch, current.progress, &current.assigned);
        is_step.then_some(CurrentTasks { epoch, previous_epoch, progress, assigned, revoking: HeldTasks::new() })
    }

    /// True if no other member keeps this one from running `task` in `role`. The threads of a process would share the task's directory.
    pub(super) fn is_free(&self, task: &Task, role: Role, member_id: &str) -> bool {
        let process_of = |member_id: &str| self.recorded.members.get(member_id).map(|member| &member.process_id);
        let mut others = self.holders.get(task).into_iter().flatten().filter(|(holder, _)| ***holder != *member_id);
        others.all(|(holder, held_as)| {
            (role, *held_as) != (Role::Active, Role::Active) && process_of(holder) != process_of(member_id)
        })
    }
}
