//! The obstacles that the end offsets of both sides show.

use std::mem::discriminant;

use ottla_admin::mirrors::{Obstacle, PartitionObstacle, TopicObstacle};

use super::end_offsets::{EndOffsets, PartitionFacts, TopicFacts};
use crate::divergence::Agreement;

/// The most obstacles of one kind in a reply.
const LISTED_MAX: usize = 10;

/// The obstacles at one time.
pub(super) fn differences(end_offsets: &EndOffsets) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for (topic, facts) in &end_offsets.topics {
        if let Some(cause) = of_topic(facts) {
            obstacles.push(Obstacle::Topic { topic: topic.clone(), cause });
            continue;
        }
        let causes = (0..).zip(&facts.partitions).filter_map(|(index, facts)| Some((index, of_partition(facts)?)));
        obstacles.extend(causes.map(|(partition, cause)| Obstacle::Partition {
            topic: topic.clone(),
            partition,
            cause,
        }));
    }
    obstacles
}

/// The changes of the source between two listings of its end offsets.
pub(super) fn changes(before: &EndOffsets, after: &EndOffsets) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for (topic, facts) in &after.topics {
        let Some(earlier) = before.topics.get(topic) else {
            obstacles.push(Obstacle::Topic { topic: topic.clone(), cause: TopicObstacle::New });
            continue;
        };
        let (here, source) = (earlier.partitions.len(), facts.partitions.len());
        if here != source {
            obstacles
                .push(Obstacle::Topic { topic: topic.clone(), cause: TopicObstacle::PartitionCount { here, source } });
        }
        for (partition, (earlier, later)) in (0..).zip(earlier.partitions.iter().zip(&facts.partitions)) {
            if let Some((from, to)) = earlier.source_end.zip(later.source_end).filter(|(from, to)| from != to) {
                let cause = PartitionObstacle::Growing { from, to };
                obstacles.push(Obstacle::Partition { topic: topic.clone(), partition, cause });
            }
        }
    }
    obstacles
}

/// The first obstacles of each kind, permanent ones first, and the number of the others.
pub(super) fn bounded(mut obstacles: Vec<Obstacle>) -> Vec<Obstacle> {
    obstacles.sort_by_key(|obstacle| !obstacle.is_permanent());
    let mut listed: Vec<Obstacle> = Vec::new();
    let mut left_out = 0;
    for obstacle in obstacles {
        if listed.iter().filter(|it| is_alike(it, &obstacle)).count() >= LISTED_MAX {
            left_out += 1;
        } else if !listed.contains(&obstacle) {
            listed.push(obstacle);
        }
    }
    listed.extend((left_out > 0).then_some(Obstacle::More(left_out)));
    listed
}

fn is_alike(one: &Obstacle, other: &Obstacle) -> bool {
    match (one, other) {
        (Obstacle::Partition { cause: one, .. }, Obstacle::Partition { cause: other, .. }) => {
            discriminant(one) == discriminant(other)
        }
        _ => discriminant(one) == discriminant(other),
    }
}

fn of_topic(facts: &TopicFacts) -> Option<TopicObstacle> {
    let Some(found) = facts.source else { return Some(TopicObstacle::Missing) };
    if !found.is(facts.source_topic_id) {
        return Some(TopicObstacle::Recreated);
    }
    let (here, source) = (facts.partitions.len(), found.partition_count);
    (here != source).then_some(TopicObstacle::PartitionCount { here, source })
}

fn of_partition(facts: &PartitionFacts) -> Option<PartitionObstacle> {
    if let Some(failure) = facts.failure {
        return Some(PartitionObstacle::Failed(failure));
    }
    let Some(end) = facts.end else { return Some(PartitionObstacle::UnknownEnd) };
    let (Some(source_end), Some(stable_end), Some(agreement)) =
        (facts.source_end, facts.source_stable_end, facts.agreement)
    else {
        return Some(PartitionObstacle::UnknownSourceEnd);
    };
    if !facts.has_begun {
        Some(PartitionObstacle::NotBegun)
    } else if end < source_end {
        Some(PartitionObstacle::Lag { end, source_end })
    } else if let Agreement::DiffersFrom(offset) = agreement {
        Some(PartitionObstacle::Diverged { offset: offset.0.min(source_end) })
    } else if source_end < end {
        Some(PartitionObstacle::Diverged { offset: source_end })
    } else if stable_end < source_end {
        Some(PartitionObstacle::OpenTransaction { first_offset: stable_end })
    } else if facts.is_unconfirmed {
        Some(PartitionObstacle::Unconfirmed)
    } else {
        // The last stable offset was read after the high watermark.
        (stable_end > source_end).then_some(PartitionObstacle::Growing { from: source_end, to: stable_end })
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Offset;
    use ottla_broker::wire;
    use ottla_metadata::CopyFailure;
    use ottla_protocol::messages::Uuid;

    use super::*;
    use crate::ending::end_offsets::SourceTopic;

    fn level_at(end: i64) -> PartitionFacts {
        let end = Some(end);
        PartitionFacts {
            has_begun: true,
            is_unconfirmed: false,
            failure: None,
            end,
            source_end: end,
            source_stable_end: end,
            agreement: Some(Agreement::Same),
        }
    }

    fn topic(ends: &[i64]) -> TopicFacts {
        let topic_id = wire::named_topic_id(Uuid::from_u128(1 << 64));
        let source = Some(SourceTopic { topic_id, partition_count: ends.len() });
        TopicFacts { source_topic_id: topic_id, source, partitions: ends.iter().copied().map(level_at).collect() }
    }

    fn end_offsets(topics: &[(&str, &[i64])]) -> EndOffsets {
        EndOffsets { topics: topics.iter().map(|(name, ends)| ((*name).to_owned(), topic(ends))).collect() }
    }

    #[test]
    fn a_partition_is_ready_only_if_all_its_ends_are_known_and_equal() {
        use PartitionObstacle::*;
        let level = level_at(9);
        assert_eq!(of_partition(&level), None);
        for (facts, expected) in [
            (PartitionFacts { failure: Some(CopyFailure::Recreated), ..level }, Failed(CopyFailure::Recreated)),
            (PartitionFacts { has_begun: false, ..level }, NotBegun),
            (PartitionFacts { is_unconfirmed: true, ..level }, Unconfirmed),
            (PartitionFacts { end: None, ..level }, UnknownEnd),
            (PartitionFacts { source_end: None, ..level }, UnknownSourceEnd),
            (PartitionFacts { source_stable_end: None, ..level }, UnknownSourceEnd),
            (PartitionFacts { agreement: None, ..level }, UnknownSourceEnd),
            (PartitionFacts { end: Some(8), ..level }, Lag { end: 8, source_end: 9 }),
            (PartitionFacts { end: Some(10), ..level }, Diverged { offset: 9 }),
            (PartitionFacts { agreement: Some(Agreement::DiffersFrom(Offset(7))), ..level }, Diverged { offset: 7 }),
            (PartitionFacts { source_stable_end: Some(5), ..level }, OpenTransaction { first_offset: 5 }),
            (PartitionFacts { source_stable_end: Some(11), ..level }, Growing { from: 9, to: 11 }),
        ] {
            assert_eq!(of_partition(&facts), Some(expected));
        }
    }

    #[test]
    fn a_topic_must_have_the_same_id_and_partition_count() {
        let same = topic(&[1, 2]);
        let with = |source| of_topic(&TopicFacts { source, ..same.clone() });
        let found = same.source.unwrap();
        assert_eq!(with(Some(SourceTopic { topic_id: None, ..found })), None);
        assert_eq!(with(None), Some(TopicObstacle::Missing));
        let topic_id = wire::named_topic_id(Uuid::from_u128(2 << 64));
        assert_eq!(with(Some(SourceTopic { topic_id, ..found })), Some(TopicObstacle::Recreated));
        let expected = TopicObstacle::PartitionCount { here: 2, source: 3 };
        assert_eq!(with(Some(SourceTopic { partition_count: 3, ..found })), Some(expected));
    }

    #[test]
    fn a_source_that_changes_between_the_listings_is_an_obstacle_even_without_lag() {
        let before = end_offsets(&[("a", &[1, 2])]);
        let after = end_offsets(&[("a", &[1, 3]), ("b", &[0])]);
        assert_eq!(differences(&after), []);
        assert_eq!(changes(&before, &before), []);
        let texts = Vec::from_iter(changes(&before, &after).iter().map(ToString::to_string));
        let growing = "partition 1 of a is still written in the source: its end has moved from offset 2 to 3";
        assert_eq!(texts, [growing, "topic b has just been created"]);
    }

    #[test]
    fn many_obstacles_of_one_kind_hide_no_other() {
        let of = |partition, cause| Obstacle::Partition { topic: "a".to_owned(), partition, cause };
        let mut obstacles = Vec::from_iter((0..25).map(|index| of(index, PartitionObstacle::NotBegun)));
        let failed = of(25, PartitionObstacle::Failed(CopyFailure::Recreated));
        obstacles.push(failed.clone());
        let listed = bounded(obstacles);
        assert_eq!(listed.len(), LISTED_MAX + 2);
        assert_eq!((listed.first(), listed.last()), (Some(&failed), Some(&Obstacle::More(15))));
    }
}
