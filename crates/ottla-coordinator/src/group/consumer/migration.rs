//! A classic group becomes a consumer group when the first member of the newer protocol joins, and a classic one again when the last has
//! left. Members keep their ids, generations and partitions.

use std::sync::Arc;

use ottla_base::{CollectMap as _, PartitionIndex, Timestamp};
use ottla_protocol::consumer::{Assignment, Subscription};

use super::ConsumerGroup;
use super::members::distinct;
use super::target::hash_topics;
use crate::group::assigned::PAUSE_EPOCH;
use crate::group::classic::{CONSUMER, ClassicGroup, Inheritance};
use crate::partitions::Partitions;
use crate::record::{
    ClassicMember, ConsumerMember, ConsumerRecord, CurrentAssignment, GroupEpoch, GroupMetadata, MemberMetadata,
    TargetEpoch,
};
use crate::{ConsumerConfig, Error, GroupState, Protocol, Topics};

/// The assignors that come with clients. A member does not miss what they may add to its assignment.
const STANDARD_PROTOCOLS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// The records of the consumer group that takes the place of `classic`. Errors: `CannotUpgrade`, `GroupFull`.
pub(crate) fn upgrade(
    classic: &ClassicGroup,
    topics: &dyn Topics,
    config: &ConsumerConfig,
    now: Timestamp,
) -> Result<Vec<ConsumerRecord>, Error> {
    let members = classic.migrating_members();
    let refusal = |reason| Error::CannotUpgrade { reason };
    if !members.is_empty() && !config.may_upgrade {
        return Err(refusal("group.consumer.migration.policy forbids it"));
    }
    if !members.is_empty() && !classic.is_consumer_group() {
        return Err(refusal("its members are not consumers"));
    }
    if members.len() > config.members_max {
        return Err(Error::GroupFull);
    }
    let mut decoded = Vec::new();
    for (member, protocols) in members {
        let (subscription, assignment) =
            (Subscription::decode(&member.subscription), Assignment::decode(&member.assignment));
        let (Ok(subscription), Ok(assignment)) = (subscription, assignment) else {
            return Err(refusal("a subscription or an assignment is malformed"));
        };
        if assignment.has_user_data && !protocols.iter().any(|it| STANDARD_PROTOCOLS.contains(&&*it.name)) {
            return Err(refusal("its assignor uses custom user data"));
        }
        let owned = topics.identify(&subscription.owned);
        decoded.push((
            member.member_id.clone(),
            topics.identify(&assignment.partitions),
            owned,
            upgraded(member, protocols, subscription),
        ));
    }
    // In the middle of a rebalance, a member may read partitions that no assignment has: those that it named when it joined.
    let mut taken = Partitions::new();
    decoded.iter_mut().for_each(|(_, assigned, ..)| assigned.retain(|partition| taken.insert(*partition)));
    let epoch = if decoded.is_empty() { 1 } else { classic.generation_id().max(1) };
    // With the hash of no topics, the first heartbeat brings a new assignment. A stable group that reads all its topics needs none.
    let names = distinct(decoded.iter().flat_map(|(.., member)| member.topics.iter().cloned()));
    let subscribed = names.iter().filter_map(|name| topics.find(name));
    let all: Partitions =
        subscribed.flat_map(|(id, count)| (0..count).map(move |it| (id, PartitionIndex(it)))).collect();
    let has_racks = decoded.iter().any(|(.., member)| member.rack_id.is_some());
    let is_assigned = classic.state() == GroupState::Stable && taken == all;
    let topics_hash = if is_assigned { hash_topics(topics, names.iter(), has_racks) } else { 0 };
    let mut records = vec![
        ConsumerRecord::GroupEpoch(Some(GroupEpoch::new(epoch, topics_hash))),
        ConsumerRecord::TargetEpoch(Some(TargetEpoch { epoch, timestamp: now })),
    ];
    for (member_id, mut held, owned, member) in decoded {
        let member_epoch = classic.generation_of(&member_id);
        held.extend(owned.into_iter().filter(|partition| taken.insert(*partition)));
        let assigned = held.iter().map(|partition| (*partition, member_epoch)).collect_map();
        let current =
            CurrentAssignment { epoch: member_epoch, previous_epoch: member_epoch, assigned, ..Default::default() };
        records.push(ConsumerRecord::Member(member_id.clone(), Some(Arc::new(member))));
        records.push(ConsumerRecord::Target(member_id.clone(), Some(held)));
        records.push(ConsumerRecord::Current(member_id, Some(current)));
    }
    Ok(records)
}

fn upgraded(member: MemberMetadata, protocols: Arc<[Protocol]>, subscription: Subscription) -> ConsumerMember {
    ConsumerMember {
        instance_id: member.group_instance_id,
        rack_id: subscription.rack_id,
        client_id: member.client_id,
        client_host: member.client_host,
        topics: distinct(subscription.topics),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        classic: Some(ClassicMember { session_timeout_ms: member.session_timeout_ms, protocols }),
        ..ConsumerMember::default()
    }
}

impl ConsumerGroup {
    /// True if no member speaks the newer protocol.
    pub(crate) fn has_only_classic_members(&self) -> bool {
        self.own.index.classic_count == self.recorded.members.len()
    }

    /// True if a classic group of at most `members_max` members can take this one's place.
    pub(crate) fn fits_classic_group(&self, members_max: usize) -> bool {
        self.has_only_classic_members()
            && (1..=members_max).contains(&self.recorded.members.len())
            && self.own.too_large_at != Some(self.group_epoch().epoch)
    }

    /// The classic group that takes this one's place. Unless this one is stable, it has no leader and so rebalances.
    pub(crate) fn downgraded(&self, generation_id: i32, topics: &dyn Topics, now: Timestamp) -> Option<GroupMetadata> {
        let (leader, first) = self.recorded.members.first_key_value()?;
        let protocol = &first.classic.as_ref()?.protocols.iter().find(|protocol| self.is_common(&protocol.name))?.name;
        let member = |(member_id, member): (&Arc<str>, &Arc<ConsumerMember>)| {
            let classic = member.classic.as_ref()?;
            Some(MemberMetadata {
                member_id: member_id.clone(),
                group_instance_id: member.instance_id.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                subscription: classic.protocols.iter().find(|own| own.name == *protocol)?.metadata.clone(),
                assignment: self.classic_assignment(member_id, classic, topics),
            })
        };
        Some(GroupMetadata {
            protocol_type: CONSUMER.into(),
            generation_id,
            protocol_name: Some(protocol.clone()),
            leader: (self.state() == GroupState::Stable).then(|| leader.clone()),
            state_timestamp: Some(now),
            members: self.recorded.members.iter().map(member).collect::<Option<_>>()?,
        })
    }

    /// The state that the classic group keeps besides its record.
    pub(crate) fn inheritance(&self, topics: &dyn Topics) -> Inheritance {
        let running = self.recorded.currents.iter().filter(|(_, current)| current.epoch != PAUSE_EPOCH);
        let members = self.recorded.members.iter();
        let protocols = members.filter_map(|(id, it)| Some((id.clone(), it.classic.as_ref()?.protocols.clone())));
        Inheritance {
            epochs: running.map(|(member_id, current)| (member_id.clone(), current.epoch)).collect_map(),
            protocols: protocols.collect_map(),
            topics: self.own.index.topics.keys().map(|name| (name.clone(), topics.find(name))).collect_map(),
        }
    }

    /// Notes that the records of [`ConsumerGroup::downgraded`] do not fit into a batch. The group stays as it is until it changes.
    pub(crate) fn on_too_large(&mut self) {
        self.own.too_large_at = Some(self.group_epoch().epoch);
    }
}
