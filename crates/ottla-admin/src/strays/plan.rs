//! [`Plan`]: the strays that an adoption takes, and the partitions that may get them.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};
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
    /// The offsets that vanished replicas of forgotten partitions had reached.
    pub(super) vanished_ends: BTreeMap<PartitionIndex, Offset>,
    /// A broker that is up.
    pub(super) first_broker: i32,
    /// The number of partitions that the metadata has.
    partition_count: usize,
    replicas: Vec<(i32, LiveReplica)>,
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
        let partition_count = listings.iter().map(|(_, listing)| listing.partition_count).max().unwrap_or(0);
        let mut vanished_ends = BTreeMap::<_, Offset>::new();
        for (_, stray) in found.iter().filter(|(_, stray)| stray.vanished_end > Offset::ZERO) {
            if adoption.new_name.is_none() && stray.partition.0 as usize >= partition_count {
                let end = vanished_ends.entry(stray.partition).or_default();
                *end = stray.vanished_end.max(*end);
            }
        }

        let mut source_id = None;
        if is_single {
            found.retain(|(broker, _)| adoption.broker.is_none_or(|wanted| wanted == *broker));
        } else {
            source_id = choose_topic(&found, adoption.topic_id, target_id)?;
            if found.is_empty() || !vanished_ends.is_empty() {
                source_id = source_id.or(target_id);
            }
            found.retain(|(_, stray)| stray.topic_id == source_id);
        }
        // An existing topic may have forgotten partitions of which no copy is left.
        let is_existing = adoption.new_name.is_none() && source_id.is_some() && source_id == target_id;
        if found.is_empty() && !is_existing {
            return Err(Error::NotFound(adoption.source.clone()));
        }
        if is_single && found.len() > 1 {
            return Err(Error::SeveralBrokers(found.iter().map(|(broker, _)| *broker).collect()));
        }

        let topic_id = match source_id {
            _ if adoption.new_name.is_some() && (is_single || source_id.is_some()) => listings[0].1.unused_id,
            Some(topic_id) => topic_id,
            None => return Err(Error::NeedsNewTopic(found[0].1.location.name.clone())),
        };
        if target_id.is_some_and(|existing| existing != topic_id) {
            return Err(Error::NameTaken(name.to_string()));
        }

        let first_broker = found.first().map_or(listings[0].0, |(broker, _)| *broker);
        let mut strays = BTreeMap::<PartitionIndex, Vec<_>>::new();
        for (broker, stray) in found {
            strays.entry(stray.partition).or_default().push((broker, stray.location.clone()));
        }
        // Of equal copies the first leads, so this spreads the leaders.
        for (partition, copies) in &mut strays {
            let first = partition.0 as usize % copies.len();
            copies.rotate_left(first);
        }
        let replicas =
            listings.iter().flat_map(|(id, it)| it.replicas.iter().map(|live| (*id, live.clone()))).collect();
        Ok(Plan {
            name,
            topic_id,
            creates_topic: target_id.is_none(),
            strays,
            vanished_ends,
            first_broker,
            partition_count,
            replicas,
        })
    }

    /// True if `partition` is neither in the metadata nor set aside.
    pub(super) fn has_no_copy_of(&self, partition: PartitionIndex) -> bool {
        partition.0 as usize >= self.partition_count && !self.strays.contains_key(&partition)
    }

    pub(super) fn target(&self, partition: PartitionIndex) -> Target {
        Target { name: self.name.clone(), topic_id: self.topic_id, partition }
    }

    /// True if `content`, a stray on `broker`, would replace other records of the partition, make it issue offsets
    /// again, or add nothing to that broker's replica.
    pub(super) fn is_occupied(&self, partition: PartitionIndex, broker: i32, content: &Content) -> bool {
        self.replicas.iter().filter(|(_, replica)| replica.partition == partition).any(|(id, replica)| {
            if !replica.has_records {
                return replica.offsets.end > content.offsets.end;
            }
            !is_older_state(replica, content) || (*id == broker && replica.offsets.end == content.offsets.end)
        })
    }

    /// The brokers whose replicas of `partition` have records.
    pub(super) fn brokers_with_records(&self, partition: PartitionIndex) -> Vec<i32> {
        let replicas = self.replicas.iter().filter(|(_, it)| it.partition == partition && it.has_records);
        replicas.map(|(broker, _)| *broker).collect()
    }
}

/// True if `stray` continues the log of `replica`. As in replication, logs that agree on the epoch of an offset agree
/// up to it. Retention or compaction may have taken that very record from the stray, so the epochs around it decide.
fn is_older_state(replica: &LiveReplica, stray: &Content) -> bool {
    let Some(last_epoch) = replica.last_epoch else { return false };
    if !stray.is_replica || stray.skipped_bytes > 0 || last_epoch > stray.leader_epoch {
        return false;
    }
    if replica.offsets.start > stray.offsets.start || replica.offsets.end > stray.offsets.end {
        return false;
    }
    // The replica would keep those records only until it is replaced.
    let mut gaps = stray.missing.iter().chain(&stray.lost);
    if gaps.any(|gap| gap.start < replica.offsets.end && replica.offsets.start < gap.end) {
        return false;
    }
    stray.epochs.iter().all(|(epoch, offsets)| match epoch.cmp(&last_epoch) {
        Ordering::Less => offsets.end < replica.offsets.end,
        Ordering::Equal => true,
        Ordering::Greater => offsets.start >= replica.offsets.end,
    })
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
        let gaps = content.missing.iter().chain(&content.lost);
        let missing = gaps.fold(0, |sum: i64, gap| sum.saturating_add(gap.end - gap.start));
        (Reverse(length), missing, content.skipped_bytes, content.offsets.start)
    });
}

#[cfg(test)]
mod tests {
    use ottla_base::{DirectoryId, Uuid};

    use super::*;

    const PARTITION: PartitionIndex = PartitionIndex(0);

    fn id(byte: u8) -> TopicId {
        TopicId(Uuid([byte; 16]))
    }

    fn location() -> Location {
        Location { directory: DirectoryId(Uuid::ZERO), name: "t-0.1-stray".to_owned() }
    }

    fn content(is_replica: bool, epoch: i32, end: i64, skipped_bytes: u64) -> Content {
        let (leader_epoch, offsets) = (LeaderEpoch(epoch), Offset::ZERO..Offset(end));
        Content {
            is_replica,
            epochs: vec![(leader_epoch, offsets.clone())],
            offsets,
            leader_epoch,
            skipped_bytes,
            missing: Vec::new(),
            lost: Vec::new(),
            has_append_time: false,
        }
    }

    fn plan(strays: &[(u8, bool)], target: Option<u8>, down: &[i32]) -> Result<Plan, Error> {
        let stray = |&(byte, has_reason): &(u8, bool)| Stray {
            location: location(),
            topic_id: Some(id(byte)),
            partition: PARTITION,
            has_reason,
            vanished_end: Offset::ZERO,
        };
        let replicas = vec![LiveReplica {
            partition: PARTITION,
            has_records: false,
            offsets: Offset(5)..Offset(5),
            last_epoch: None,
        }];
        let strays = strays.iter().map(stray).collect();
        let listing = Listing {
            strays,
            target_id: target.map(id),
            partition_count: target.iter().len(),
            replicas,
            unused_id: id(9),
        };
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
        assert!(plan.is_occupied(PARTITION, 1, &content(true, 0, 4, 0)));
        assert!(!plan.is_occupied(PARTITION, 1, &content(true, 0, 5, 0)));
    }

    #[test]
    fn only_an_older_state_of_the_stray_is_replaced() {
        let epochs = vec![(LeaderEpoch(1), Offset(5)..Offset(10)), (LeaderEpoch(3), Offset(10)..Offset(30))];
        let stray = Content { epochs, offsets: Offset(5)..Offset(30), ..content(true, 3, 30, 0) };
        let live = |start, end, epoch| LiveReplica {
            partition: PARTITION,
            has_records: true,
            offsets: Offset(start)..Offset(end),
            last_epoch: Some(LeaderEpoch(epoch)),
        };
        for older in [live(0, 4, 0), live(0, 10, 1), live(5, 11, 3), live(5, 30, 3)] {
            assert!(is_older_state(&older, &stray), "{older:?}");
            assert!(!is_older_state(&older, &Content { skipped_bytes: 1, ..stray.clone() }));
            let gaps = Vec::from([older.offsets.clone()]);
            assert!(!is_older_state(&older, &Content { missing: gaps.clone(), ..stray.clone() }));
            assert!(!is_older_state(&older, &Content { lost: gaps, ..stray.clone() }));
            assert!(!is_older_state(&older, &Content { is_replica: false, ..stray.clone() }));
            assert!(!is_older_state(&LiveReplica { last_epoch: None, ..older }, &stray));
        }
        for changed in [live(0, 11, 1000), live(0, 11, 1), live(0, 10, 2), live(0, 31, 3), live(6, 10, 1)] {
            assert!(!is_older_state(&changed, &stray), "{changed:?}");
        }
    }

    #[test]
    fn the_longest_intact_replica_leads() {
        let with_gap = Content { missing: Vec::from([Offset(3)..Offset(5)]), ..content(true, 2, 9, 0) };
        let contents = [
            content(false, 3, 99, 0),
            content(true, 1, 50, 0),
            with_gap,
            content(true, 2, 9, 7),
            content(true, 2, 9, 0),
        ];
        let candidate = |(broker, content)| Candidate { broker, location: location(), content };
        let mut candidates = Vec::from_iter((1..).zip(contents).map(candidate));
        rank(&mut candidates);
        assert_eq!(Vec::from_iter(candidates.iter().map(|it| it.broker)), [5, 4, 3, 2, 1]);
    }
}
