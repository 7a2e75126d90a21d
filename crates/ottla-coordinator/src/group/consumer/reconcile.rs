//! A member's way to its target assignment. It gets a partition only when no other member may be reading that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::Instant;

use super::ConsumerGroup;
use crate::Topics;
use crate::partitions::Partitions;
use crate::record::{CurrentAssignment, Held, Progress};

/// The longest wait for a member to say that it reads what it was given. Kafka leaves it as much time, by its heartbeat interval.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

impl ConsumerGroup {
    /// Notes what a member says that it reads, and returns true if it is to lose partitions and must not hear of that yet.
    ///
    /// Nothing is taken from a member before it has confirmed what it was given. A Java consumer that does not name a partition may be just
    /// about to read it, and librdkafka never confirms that it has given up what it had not begun to read.
    pub(crate) fn awaits_confirmation(
        &mut self,
        member_id: &Arc<str>,
        owned: Option<&Partitions>,
        topics: &dyn Topics,
        now: Instant,
    ) -> bool {
        match owned {
            Some(owned) if self.is_confirmed_by(member_id, owned) => _ = self.unconfirmed.remove(member_id),
            Some(_) => _ = self.unconfirmed.entry(member_id.clone()).or_insert(now + CONFIRMATION_TIMEOUT),
            None => {}
        }
        let is_to_lose = || {
            let target = self.subscribed_target(member_id, topics);
            self.current(member_id).assigned.keys().any(|it| !target.contains(it))
        };
        self.unconfirmed.get(member_id).is_some_and(|until| now < *until) && is_to_lose()
    }

    /// Notes that a member is being told its partitions.
    pub(crate) fn on_told(&mut self, member_id: &Arc<str>, owned: Option<&Partitions>, now: Instant) {
        if !owned.is_some_and(|owned| self.is_confirmed_by(member_id, owned)) {
            self.unconfirmed.insert(member_id.clone(), now + CONFIRMATION_TIMEOUT);
        }
    }

    fn is_confirmed_by(&self, member_id: &str, owned: &Partitions) -> bool {
        self.current(member_id).assigned.keys().all(|partition| owned.contains(partition))
    }

    /// The member's next step, if it can take one, and true if that changes the partitions that it may read. `owned` are the partitions
    /// that it reads, and `named_epoch` is the epoch that it believes to have, if it has said so.
    pub(crate) fn reconcile(
        &self,
        member_id: &Arc<str>,
        owned: Option<&Partitions>,
        named_epoch: Option<i32>,
        topics: &dyn Topics,
    ) -> Option<(CurrentAssignment<Held>, bool)> {
        let (current, epoch) = (self.current(member_id), self.assignment_epoch());
        let reads_any = |held: &Held| held.keys().any(|partition| owned.is_none_or(|owned| owned.contains(partition)));
        if self.has_arrived(member_id) && !self.may_target_be_outdated(member_id) {
            return None;
        }
        if reads_any(&current.revoking) {
            return self.extend_revocation(member_id, topics).map(|next| (next, true));
        }
        let target = self.subscribed_target(member_id, topics);
        let (mut assigned, mut revoking): (Held, Held) =
            current.assigned.iter().partition(|(it, _)| target.contains(it));
        if self.unconfirmed.contains_key(member_id) {
            // A client may never have learnt the name of a topic that was deleted meanwhile. It then sees no change, and confirms none.
            revoking.retain(|(topic_id, _), _| topics.name_of(*topic_id).is_some());
        }
        // The member's own epoch stays valid, however many responses it misses.
        let previous_epoch = named_epoch.unwrap_or(current.epoch);
        let next = if reads_any(&revoking) {
            CurrentAssignment {
                epoch: current.epoch,
                previous_epoch,
                progress: Progress::Unrevoked,
                assigned,
                revoking,
            }
        } else {
            for partition in
                target.iter().filter(|it| self.own.index.owners.get(it).is_none_or(|owner| owner == member_id))
            {
                assigned.entry(*partition).or_insert(epoch);
            }
            let progress = if assigned.len() == target.len() { Progress::Stable } else { Progress::Unreleased };
            CurrentAssignment { epoch, previous_epoch, progress, assigned, revoking: Held::new() }
        };
        let is_new = !next.assigned.keys().eq(current.assigned.keys());
        (is_new || (next.epoch, next.progress) != (current.epoch, current.progress)).then_some((next, is_new))
    }

    /// Adds the topics that a member has unsubscribed from, if any, to the revocation that it is in the middle of.
    fn extend_revocation(&self, member_id: &str, topics: &dyn Topics) -> Option<CurrentAssignment<Held>> {
        let subscribed: BTreeSet<_> = self.topics_of(self.member(member_id)?).collect();
        let is_kept = |topic_id| topics.name_of(topic_id).is_none_or(|name| subscribed.contains(&*name));
        let current = self.current(member_id);
        let (assigned, mut revoking): (Held, Held) = current.assigned.iter().partition(|((id, _), _)| is_kept(*id));
        if revoking.is_empty() {
            return None;
        }
        revoking.extend(&current.revoking);
        Some(CurrentAssignment { assigned, revoking, ..*current })
    }

    /// True if another member may be reading a partition of this one's target.
    pub(super) fn awaits_release(&self, member_id: &str) -> bool {
        self.target(member_id).iter().any(|it| self.own.index.owners.get(it).is_some_and(|owner| **owner != *member_id))
    }
}
