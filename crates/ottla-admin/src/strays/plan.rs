//! [`Plan`]: the strays that an adoption takes, and the partitions that may get them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, PartitionIndex, TopicId, TopicName};
use ottla_protocol::strays::{Content, Listing, LiveReplica, Location, Stray, Target};

use super::{Adoption, Error};

/// The choice among the listings of all brokers.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) name: TopicName,
    pub(super) topic_id: TopicId,
    pub(super) creates_topic: bool,
    /// The strays of each partition, with their brokers.
    pub(super) strays: BTreeMap<PartitionIndex, Vec<(i32, Location)>>,
    replicas: Vec<LiveReplica>,
}

/// A stray that has been read.
pub(super) struct Candidate {
    pub(super) broker: i32,
    pub(super) location: Location,
    pub(super) content: Content,
}

impl Plan {
    pub(super) fn new(
        adoption: &Adoption,
        name: TopicName,
        listings: &[(i32, Listing)],
        unresponsive: Vec<i32>,
    ) -> Result<Plan, Error> {
        let mut found = Vec::from_iter(listings.iter().flat_map(|(id, it)| it.strays.iter().map(|stray| (*id, stray))));
        let is_single = found.iter().any(|(_, stray)| stray.location.name == adoption.source);
        if !is_single && !unresponsive.is_empty() {
            return Err(Error::Unresponsive(unresponsive));
        }

        let target_id = listings.iter().find_map(|(_, listing)| listing.target_id);
        let mut source_id = None;
        if is_single {
            found.retain(|(broker, _)| adoption.broker.is_none_or(|wanted| wanted == *broker));
        } else {
            source_id = choose_topic(&found, adoption.topic_id, target_id)?;
            found.retain(|(_, stray)| stray.topic_id == source_id);
        }
        let Some((_, first)) = found.first() else { return Err(Error::NotFound(adoption.source.clone())) };
        if is_single && found.len() > 1 {
            return Err(Error::SeveralBrokers(found.iter().map(|(broker, _)| *broker).collect()));
        }

        let topic_id = match source_id {
            _ if adoption.new_name.is_some() && (is_single || source_id.is_some()) => listings[0].1.unused_id,
            Some(topic_id) => topic_id,
            None => return Err(Error::NeedsNewTopic(first.location.name.clone())),
        };
        if target_id.is_some_and(|existing| existing != topic_id) {
            return Err(Error::NameTaken(name.to_string()));
        }

        let mut strays = BTreeMap::<PartitionIndex, Vec<_>>::new();
        for (broker, stray) in found {
            strays.entry(stray.partition).or_default().push((broker, stray.location.clone()));
        }
        // Of equal copies the first leads, so this spreads the leaders.
        for (partition, copies) in &mut strays {
            let first = partition.0 as usize % copies.len();
            copies.rotate_left(first);
        }
        let replicas = listings.iter().flat_map(|(_, listing)| listing.replicas.clone()).collect();
        Ok(Plan { name, topic_id, creates_topic: target_id.is_none(), strays, replicas })
    }

    pub(super) fn target(&self, partition: PartitionIndex) -> Target {
        Target { name: self.name.clone(), topic_id: self.topic_id, partition }
    }

    /// True if `content` would replace records of the partition, or make it issue offsets again.
    pub(super) fn is_occupied(&self, partition: PartitionIndex, content: &Content) -> bool {
        let mut replicas = self.replicas.iter().filter(|replica| replica.partition == partition);
        replicas.any(|replica| replica.has_records || replica.end_offset > content.offsets.end)
    }
}

/// The id of the topic that is meant. Leftovers of deleted topics count only if there is nothing else.
fn choose_topic(
    found: &[(i32, &Stray)],
    wanted: Option<TopicId>,
    existing: Option<TopicId>,
) -> Result<Option<TopicId>, Error> {
    let all = BTreeSet::from_iter(found.iter().filter_map(|(_, stray)| stray.topic_id));
    if let Some(topic_id) = wanted.or(existing.filter(|id| all.contains(id))) {
        return Ok(Some(topic_id));
    }
    let needed = BTreeSet::from_iter(found.iter().filter(|(_, it)| it.has_reason).filter_map(|(_, it)| it.topic_id));
    let ids = Vec::from_iter(if needed.is_empty() { all } else { needed });
    if ids.len() > 1 {
        return Err(Error::SeveralTopics(ids));
    }
    Ok(ids.first().copied())
}

/// Puts the copy that is to lead first. As in an election, the last epoch counts before the offset.
pub(super) fn rank(candidates: &mut [Candidate]) {
    // A log that retention has emptied has no epoch. One that ends before it would reuse offsets.
    let emptied = candidates.iter().filter(|it| it.content.leader_epoch == LeaderEpoch::NONE);
    let end_min = emptied.map(|it| it.content.offsets.end).max();
    candidates.sort_by_key(|Candidate { content, .. }| {
        let is_whole = content.is_replica && !content.offsets.is_empty();
        let length = (Some(content.offsets.end) >= end_min, is_whole, content.leader_epoch, content.offsets.end);
        (Reverse(length), content.skipped_bytes, content.offsets.start)
    });
}

#[cfg(test)]
mod tests {
    use ottla_base::{DirectoryId, Offset, Uuid};

    use super::*;

    const PARTITION: PartitionIndex = PartitionIndex(0);

    fn id(byte: u8) -> TopicId {
        TopicId(Uuid([byte; 16]))
    }

    fn location() -> Location {
        Location { directory: DirectoryId(Uuid::ZERO), name: "t-0.1-stray".to_owned() }
    }

    fn content(is_replica: bool, epoch: i32, end: i64, skipped_bytes: u64) -> Content {
        Content { is_replica, offsets: Offset::ZERO..Offset(end), leader_epoch: LeaderEpoch(epoch), skipped_bytes }
    }

    fn plan(strays: &[(u8, bool)], target: Option<u8>, down: &[i32]) -> Result<Plan, Error> {
        let stray = |&(byte, has_reason): &(u8, bool)| Stray {
            location: location(),
            topic_id: Some(id(byte)),
            partition: PARTITION,
            has_reason,
        };
        let replicas = vec![LiveReplica { partition: PARTITION, has_records: false, end_offset: Offset(5) }];
        let strays = strays.iter().map(stray).collect();
        let listing = Listing { strays, target_id: target.map(id), replicas, unused_id: id(9) };
        Plan::new(&Adoption::of("t"), TopicName::new("t").unwrap(), &[(1, listing)], down.to_vec())
    }

    #[test]
    fn the_topic_is_never_guessed() {
        assert_eq!(plan(&[(1, false), (2, true)], None, &[]).unwrap().topic_id, id(2));
        assert_eq!(plan(&[(1, true), (2, true)], None, &[]).unwrap_err(), Error::SeveralTopics(vec![id(1), id(2)]));
        assert_eq!(plan(&[(1, true)], Some(2), &[]).unwrap_err(), Error::NameTaken("t".to_owned()));
        assert_eq!(plan(&[(1, true)], None, &[3]).unwrap_err(), Error::Unresponsive(vec![3]));
    }

    #[test]
    fn an_empty_partition_does_not_go_back() {
        let plan = plan(&[(1, true)], Some(1), &[]).unwrap();
        assert!(plan.is_occupied(PARTITION, &content(true, 0, 4, 0)));
        assert!(!plan.is_occupied(PARTITION, &content(true, 0, 5, 0)));
    }

    #[test]
    fn the_longest_intact_replica_leads() {
        let contents =
            [content(false, 3, 99, 0), content(true, 1, 50, 0), content(true, 2, 9, 7), content(true, 2, 9, 0)];
        let candidate = |(broker, content)| Candidate { broker, location: location(), content };
        let mut candidates = Vec::from_iter((1..).zip(contents).map(candidate));
        rank(&mut candidates);
        assert_eq!(Vec::from_iter(candidates.iter().map(|it| it.broker)), [4, 3, 2, 1]);
    }
}
