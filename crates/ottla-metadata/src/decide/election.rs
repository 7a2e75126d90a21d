//! The only place that decides the ISR, the eligible leader replicas and the leader after a change.
//!
//! ```text
//! leave the ISR --> ISR still >= min ISR: no longer counted
//!              \-> ISR below min ISR: eligible (ELR), holds all that was acknowledged, since the high watermark stood still
//! data missing or in doubt --> neither
//! ```
//!
//! The leader is the first of these that there is:
//!
//! 1. the current leader, or else another sound member of the ISR,
//! 2. a sound member of the ELR,
//! 3. the [candidate](Partition::candidates) with the highest [`LogPosition`], once all replicas have reported theirs:
//!    an absent one may hold more. [`ElectionWait`] has the exceptions.
//!
//! Source: Kafka `PartitionChangeBuilder`, KIP-966. Unlike in Kafka, an ISR loses its last member only if that one's data is missing or in
//! doubt, and a replica without everything that was acknowledged is chosen by its log, not by its place in the assignment.

use ottla_base::{BrokerId, DirectoryId, LeaderEpoch, PartitionIndex};

use super::Context;
use super::settings::{effective_min_isr, unclean_election};
use crate::{
    Candidate, Defaults, Image, LeaderRecoveryState, LogPosition, Partition, PartitionChangeRecord, Record, Topic,
};

/// The replicas for which a partition without a sound member waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ElectionWait {
    /// All whose brokers are registered.
    All,
    /// They have had their time. That ends the wait only for topics whose settings accept a loss: with unclean
    /// elections, and with cached acks once the last leader is back.
    Over,
    /// None: an operator prefers any leader to lost records.
    Unclean,
}

/// A change of one partition under construction.
pub(super) struct Change<'a> {
    defaults: &'a Defaults,
    topic: &'a Topic,
    index: PartitionIndex,
    old: &'a Partition,
    /// The state to be. Its leader, ELR and last known leader are found last.
    new: Partition,
    /// Leaves the ISR if another sound member can lead.
    leaving: Option<BrokerId>,
    /// Is no longer known to have everything that was acknowledged.
    removed: Option<BrokerId>,
    /// Has lost records, so that it is not even worth waiting for.
    lacking: Option<BrokerId>,
    election_wait: ElectionWait,
    preferred: Option<BrokerId>,
}

/// The leader and the ISR after an election. `is_clean` is true if the leader has everything that was acknowledged.
struct Leadership {
    leader: BrokerId,
    isr: Vec<BrokerId>,
    is_clean: bool,
}

impl<'a> Change<'a> {
    pub(super) fn of(context: &Context<'a>, topic: &'a Topic, index: PartitionIndex, old: &'a Partition) -> Self {
        let (leaving, removed, lacking) = (None, None, None);
        let (defaults, new) = (context.defaults, old.clone());
        let (election_wait, preferred) = (ElectionWait::All, None);
        Change { defaults, topic, index, old, new, leaving, removed, lacking, election_wait, preferred }
    }

    /// Sets the ISR.
    pub(super) fn set_isr(&mut self, isr: Vec<BrokerId>) {
        self.new.isr = isr;
    }

    /// Removes `broker_id` from the ISR if that has another member that can lead.
    pub(super) fn leave_isr(&mut self, broker_id: BrokerId) {
        self.leaving = Some(broker_id);
    }

    /// Removes `broker_id` from the ISR, even as its last member, and from the ELR, because its data is in doubt.
    pub(super) fn remove_from_isr_and_elr(&mut self, broker_id: BrokerId) {
        self.new.isr.retain(|member| *member != broker_id);
        self.removed = Some(broker_id);
    }

    /// Removes `broker_id` from everywhere but the assignment, because records are missing.
    pub(super) fn lose_records(&mut self, broker_id: BrokerId) {
        self.remove_from_isr_and_elr(broker_id);
        self.lacking = Some(broker_id);
    }

    /// Makes a replica a candidate, in case that the partition finds no sound leader. As long as it is one, it does not count as sound. A
    /// candidate keeps its place, so that a report that says nothing new changes nothing.
    pub(super) fn add_candidate(&mut self, broker_id: BrokerId, position: LogPosition) {
        match self.new.candidates.iter_mut().find(|candidate| candidate.broker_id == broker_id) {
            Some(candidate) => candidate.position = position,
            None => self.new.candidates.push(Candidate { broker_id, position }),
        }
    }

    /// Sets the replicas for which the partition waits, if it has no sound leader.
    pub(super) fn set_patience(&mut self, election_wait: ElectionWait) {
        self.election_wait = election_wait;
    }

    /// Elects `broker_id`, if it is in the ISR.
    pub(super) fn prefer(&mut self, broker_id: Option<BrokerId>) {
        self.preferred = broker_id;
    }

    /// Records that the leader has recovered from its unclean election.
    pub(super) fn set_recovered(&mut self) {
        self.new.recovery_state = LeaderRecoveryState::Recovered;
    }

    /// Sets if acks are durable: see [`Partition::durable_acks`].
    pub(super) fn set_durable_acks(&mut self, durable: bool) {
        self.new.durable_acks = durable;
    }

    /// Assigns the replica on `broker_id` to another log directory.
    pub(super) fn set_directory(&mut self, broker_id: BrokerId, directory: DirectoryId) {
        if let Some(at) = self.new.replicas.iter().position(|replica| *replica == broker_id) {
            self.new.directories[at] = directory;
        }
    }

    /// The state to be, for changes of the assignment.
    pub(super) fn partition_mut(&mut self) -> &mut Partition {
        &mut self.new
    }

    /// Builds the record of the change, and elects a leader if the current one cannot go on. Returns `None` if nothing changes.
    ///
    /// `after` is the image that has the new state of the brokers and the settings.
    pub(super) fn build(mut self, after: &Image) -> Option<PartitionChangeRecord> {
        if let Some(leaving) = self.leaving
            && self.new.isr.iter().any(|id| *id != leaving && self.is_sound(*id) && self.may_lead(after, *id))
        {
            // Fenced members go with it. They would fill the ISR, and so keep this one out of the ELR.
            let stays = |id: &BrokerId| *id != leaving && is_active(after, &self.new, *id);
            self.new.isr = self.new.isr.iter().copied().filter(stays).collect();
        }
        self.complete_reassignment(after);
        match self.elect(after) {
            Some(Leadership { leader, isr, is_clean }) => {
                // The candidates are forgotten here, and a suspect one would pass for sound in the ELR.
                let eligible = self.eligible(after, &isr).into_iter();
                self.new.elr = eligible.filter(|id| is_clean && self.is_sound(*id)).collect();
                self.new.candidates.clear();
                self.new.last_known_elr.clear();
                if !is_clean {
                    self.new.recovery_state = LeaderRecoveryState::Recovering;
                }
                (self.new.leader, self.new.isr) = (Some(leader), isr);
            }
            None => {
                self.new.elr = self.eligible(after, &self.new.isr);
                self.new.last_known_elr = self.last_known();
                self.new.leader = None;
                let partition = self.new.clone();
                let may_wait = |id| after.metadata_level() >= 2 && is_active(after, &partition, id);
                self.new.candidates.retain(|candidate| may_wait(candidate.broker_id));
            }
        }
        self.record()
    }

    fn record(self) -> Option<PartitionChangeRecord> {
        fn changed<T: PartialEq>(old: &T, new: T) -> Option<T> {
            (*old != new).then_some(new)
        }
        let (old, new) = (self.old, self.new);
        let record = PartitionChangeRecord {
            topic_id: self.topic.topic_id,
            partition: self.index,
            isr: changed(&old.isr, new.isr),
            elr: changed(&old.elr, new.elr),
            last_known_elr: changed(&old.last_known_elr, new.last_known_elr),
            leader: changed(&old.leader, new.leader),
            recovery_state: changed(&old.recovery_state, new.recovery_state),
            durable_acks: changed(&old.durable_acks, new.durable_acks),
            replicas: changed(&old.replicas, new.replicas),
            directories: changed(&old.directories, new.directories),
            adding: changed(&old.adding, new.adding),
            removing: changed(&old.removing, new.removing),
            candidates: changed(&old.candidates, new.candidates),
        };
        (!record.is_empty()).then_some(record)
    }

    /// Ends a reassignment once the replicas that come are in sync, and those that stay can do without those that leave.
    fn complete_reassignment(&mut self, after: &Image) {
        let new = &self.new;
        if new.adding.is_empty() && new.removing.is_empty() {
            return;
        }
        let stays = |id: &BrokerId| !new.removing.contains(id);
        let staying: Vec<BrokerId> = new.isr.iter().copied().filter(stays).collect();
        let is_led = staying.iter().any(|id| self.is_sound(*id) && may_join(after, new, *id));
        // A fenced broker stays in the ISR if all were down at once, and may never return.
        let count_active = |isr: &[BrokerId]| isr.iter().filter(|id| is_active(after, new, **id)).count();
        let is_enough = count_active(&staying) >= self.min_isr(after).min(count_active(&new.isr));
        if !is_led || !is_enough || !new.adding.iter().all(|id| new.isr.contains(id)) {
            return;
        }
        let replicas = new.replicas.iter().copied().zip(new.directories.iter().copied());
        let (replicas, directories) = replicas.filter(|(id, _)| stays(id)).unzip();
        self.new.isr = staying;
        (self.new.replicas, self.new.directories) = (replicas, directories);
        self.new.adding.clear();
        self.new.removing.clear();
    }

    fn elect(&self, after: &Image) -> Option<Leadership> {
        let new = &self.new;
        let able: Vec<BrokerId> = new.replicas.iter().copied().filter(|id| may_join(after, new, *id)).collect();
        let first_of = |set: &[BrokerId]| able.iter().copied().find(|id| set.contains(id) && self.is_sound(*id));
        let current = new.leader.filter(|id| new.isr.contains(id) && is_active(after, new, *id));
        let preferred = first_of(self.preferred.as_slice()).filter(|id| new.isr.contains(id));
        // A leader that is about to stop goes on only if nobody can take over.
        let settled = current.filter(|id| able.contains(id));
        if let Some(leader) = preferred.or(settled).or_else(|| first_of(&new.isr)).or(current) {
            let isr = new.isr.iter().copied().filter(|id| self.is_sound(*id)).collect();
            return Some(Leadership { leader, isr, is_clean: true });
        }
        let complete = self.complete_replicas_outside(&[]);
        if let Some(leader) = first_of(&complete) {
            return Some(Leadership { leader, isr: vec![leader], is_clean: true });
        }
        self.elect_candidate(after, &able, &complete)
    }

    /// Elects by what the replicas hold. `complete` are the members of ISR and ELR, each of which is absent or suspect.
    fn elect_candidate(&self, after: &Image, able: &[BrokerId], complete: &[BrokerId]) -> Option<Leadership> {
        let are_back = |set: &[BrokerId]| set.iter().all(|id| able.contains(id) && self.position(*id).is_some());
        // Nobody waits for a broker that has left for good.
        let is_registered = |id: &BrokerId| after.brokers.get(*id).is_some();
        let expected: Vec<BrokerId> = self.new.replicas.iter().copied().filter(is_registered).collect();
        let are_all_back = are_back(&expected);
        let last_known = self.last_known();
        let best = if complete.is_empty() { &last_known } else { complete };
        let is_best_back = are_all_back && (best.is_empty() || best.iter().any(is_registered));

        // Level 1 has no candidates, so that there is nothing to wait for.
        let is_over = self.election_wait == ElectionWait::Over || after.metadata_level() < 2;
        let waits_for_all = self.new.durable_acks && after.metadata_level() >= 2;
        let is_last_leader_back = is_over && !waits_for_all && !last_known.is_empty() && are_back(&last_known);
        let may_lose =
            unclean_election(after, self.defaults, self.topic) && (are_all_back || (is_over && are_back(able)));
        let is_forced = self.election_wait == ElectionWait::Unclean;
        if !(is_best_back || is_last_leader_back || may_lose || is_forced) {
            return None;
        }
        let candidates: Vec<_> = able.iter().copied().filter(|id| is_forced || self.position(*id).is_some()).collect();
        let leader = self.longest_log(&candidates, complete)?;
        // The records may be on unmounted disks, or on the brokers of a reassignment that a recovery has undone.
        if self.position(leader) == Some(LogPosition::MISSING) && !is_forced {
            return None;
        }
        Some(Leadership { leader, isr: vec![leader], is_clean: are_all_back && complete.contains(&leader) })
    }

    /// The one of `candidates` that holds the most. Of equal logs, the first.
    fn longest_log(&self, candidates: &[BrokerId], complete: &[BrokerId]) -> Option<BrokerId> {
        // A log that retention has emptied has no epoch. One that ends before it would reuse offsets.
        let positions = candidates.iter().filter_map(|id| self.position(*id));
        let deleted = positions.filter(|it| it.leader_epoch == LeaderEpoch::NONE).map(|it| it.end_offset).max();
        let is_current = |id: &BrokerId| self.position(*id).is_none_or(|own| Some(own.end_offset) >= deleted);
        let candidates: Vec<_> =
            candidates.iter().copied().filter(|id| is_current(id) || complete.contains(id)).collect();
        // A log of unknown length is better than an empty one.
        let is_empty = |id| matches!(self.position(id), Some(LogPosition::NONE | LogPosition::MISSING));
        let rank = |id: &BrokerId| (!is_empty(*id), self.position(*id), complete.contains(id));
        // A replica that was out of sync may end in a later epoch in which nothing was acknowledged. So it beats a
        // suspect member only with a longer log of the same epoch.
        let member = complete.iter().filter(|id| candidates.contains(id)).filter_map(|id| self.position(*id)).max();
        let epoch = member.map(|member| member.leader_epoch).filter(|epoch| *epoch != LeaderEpoch::NONE);
        let is_comparable = |id: &BrokerId| epoch.is_none() || self.position(*id).map(|own| own.leader_epoch) == epoch;
        candidates.iter().copied().rev().filter(is_comparable).max_by_key(rank)
    }

    fn position(&self, broker_id: BrokerId) -> Option<LogPosition> {
        let candidate = self.new.candidates.iter().find(|candidate| candidate.broker_id == broker_id)?;
        Some(candidate.position).filter(|position| *position != LogPosition::UNKNOWN)
    }

    /// Returns true if a replica is no candidate, so that its place in ISR and ELR means what it says.
    fn is_sound(&self, broker_id: BrokerId) -> bool {
        !self.new.candidates.iter().any(|candidate| candidate.broker_id == broker_id)
    }

    /// Returns true for a replica that can take over, and for the leader as long as it is active. Another one that is about to stop is no
    /// reason for a member to leave the ISR: when a whole cluster stops, the one that returns first should be able to lead.
    fn may_lead(&self, after: &Image, broker_id: BrokerId) -> bool {
        let goes_on = self.new.leader == Some(broker_id) && is_active(after, &self.new, broker_id);
        goes_on || may_join(after, &self.new, broker_id)
    }

    fn min_isr(&self, after: &Image) -> usize {
        effective_min_isr(after, self.defaults, self.topic, &self.new)
    }

    /// The ELR beside the given ISR.
    fn eligible(&self, after: &Image, isr: &[BrokerId]) -> Vec<BrokerId> {
        if isr.len() >= self.min_isr(after) { Vec::new() } else { self.complete_replicas_outside(isr) }
    }

    /// The members of the old ISR and ELR that are neither removed nor in `isr`, in the order of the assignment.
    ///
    /// A replica that leaves the ISR with this very change is among them: nothing can have been acknowledged without it.
    fn complete_replicas_outside(&self, isr: &[BrokerId]) -> Vec<BrokerId> {
        let old = self.old;
        let has_all = |id: &BrokerId| old.isr.contains(id) || old.elr.contains(id);
        let stays = |id: &&BrokerId| has_all(id) && !isr.contains(id) && self.removed != Some(**id);
        self.new.replicas.iter().filter(stays).copied().collect()
    }

    /// The next [`Partition::last_known_elr`]: the last leader, or else the last member of ISR and ELR, if these are empty
    /// now and it has lost no records.
    fn last_known(&self) -> Vec<BrokerId> {
        let old = self.old;
        if !self.new.isr.is_empty() || !self.complete_replicas_outside(&[]).is_empty() {
            return Vec::new();
        }

        let mut last = old.last_known_elr.clone();
        if last.is_empty() {
            last.extend(old.leader.or(old.isr.iter().chain(&old.elr).next().copied()));
        }
        last.retain(|id| self.lacking != Some(*id));
        last
    }
}

fn is_active(image: &Image, partition: &Partition, broker_id: BrokerId) -> bool {
    partition.directory_of(broker_id).is_some_and(|directory| image.is_active(broker_id, directory))
}

pub(super) fn may_join(image: &Image, partition: &Partition, broker_id: BrokerId) -> bool {
    partition.directory_of(broker_id).is_some_and(|directory| image.may_join(broker_id, directory))
}

/// Applies `change` to every partition that has a replica on `broker_id`. `after` is the image that already has the broker's new state.
///
/// Visits all partitions of the cluster, which takes about a millisecond for ten thousand. Brokers come and go rarely.
pub(super) fn change_partitions_of(
    context: &Context<'_>,
    after: &Image,
    broker_id: BrokerId,
    mut change: impl FnMut(&Topic, PartitionIndex, &Partition, &mut Change<'_>),
) -> Vec<Record> {
    let mut records = Vec::new();
    for topic in context.image.topics.iter() {
        for (index, partition) in topic.indexed_partitions() {
            if !partition.replicas.contains(&broker_id) {
                continue;
            }
            let mut builder = Change::of(context, topic, index, partition);
            change(topic, index, partition, &mut builder);
            records.extend(builder.build(after).map(Record::PartitionChange));
        }
    }
    records
}
