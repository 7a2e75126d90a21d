//! [`Layout`]: the tasks of a topology and the sizes of its internal topics, which follow from the sizes of its source topics.
//!
//! The sizes must be those that Kafka Streams computes under the classic protocol, or an application could not switch and keep its topics.
//! Source: Kafka `RepartitionTopics`, `CopartitionedTopicsEnforcer`, `ChangelogTopics`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::CollectMap as _;

use super::{StatusCode, StreamsStatus};
use crate::Topics;
use crate::group::consumer::Hash;
use crate::record::{CopartitionGroup, InternalTopic, Subtopology, Topology};

/// The most topics that a status names.
const NAMED_MAX: usize = 3;

/// The number of partitions of each topic.
type Sizes = BTreeMap<Arc<str>, i32>;

/// A topology in a cluster.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The [`hash_topics`] of the topics that it was computed from.
    pub(super) topics_hash: i64,
    /// The sizes of all inputs and changelogs. It is empty if the topics allow none.
    pub(super) sizes: Sizes,
    /// The internal topics that have to be created, with their sizes.
    pub(super) missing: Vec<InternalTopic>,
    /// The reason for which no task can run.
    pub(super) obstacle: Option<StreamsStatus>,
}

impl Layout {
    pub(super) fn of(topology: &Topology, topics: &dyn Topics) -> Layout {
        let layout = Layout::try_of(topology, topics);
        let layout = layout.unwrap_or_else(|obstacle| Layout { obstacle: Some(obstacle), ..Layout::default() });
        Layout { topics_hash: hash_topics(topology, topics), ..layout }
    }

    fn try_of(topology: &Topology, topics: &dyn Topics) -> Result<Layout, StreamsStatus> {
        let existing = |name: &str| topics.find(name).map(|(_, partitions)| partitions);
        let sources = topology.subtopologies.iter().flat_map(|it| &it.source_topics);
        let absent = BTreeSet::from_iter(sources.filter(|name| existing(name).is_none()));
        if !absent.is_empty() {
            let detail = format!("Source topics {} are missing.", summary(absent.into_iter()));
            return Err(StreamsStatus { code: StatusCode::MissingSourceTopics, detail });
        }

        let mut sizes = size_inputs(topology, |name| existing(name).unwrap_or_default());
        for subtopology in &topology.subtopologies {
            subtopology.copartition_groups.iter().try_for_each(|group| align(subtopology, group, &mut sizes))?;
        }
        size_changelogs(topology, &mut sizes);

        let mut missing = BTreeMap::new();
        for topic in topology.subtopologies.iter().flat_map(Subtopology::internal_topics) {
            let (name, partitions) = (&topic.name, sizes.get(&topic.name).copied().unwrap_or_default());
            match existing(name) {
                None => _ = missing.insert(name, InternalTopic { partitions, ..topic.clone() }),
                Some(found) if found == partitions => {}
                Some(found) => {
                    return Err(incorrectly_partitioned(format!(
                        "Existing topic {name} has different number of partitions: expected {partitions}, found {found}"
                    )));
                }
            }
        }

        let obstacle = (!missing.is_empty()).then(|| StreamsStatus {
            code: StatusCode::MissingInternalTopics,
            detail: format!("Internal topics are missing: {}", summary(missing.keys().copied())),
        });
        Ok(Layout { sizes, missing: missing.into_values().collect(), obstacle, topics_hash: 0 })
    }

    /// The number of a subtopology's tasks; 0 while no task can run.
    pub(super) fn task_count(&self, subtopology: &Subtopology) -> i32 {
        width(subtopology, &self.sizes).filter(|_| self.obstacle.is_none()).unwrap_or(0)
    }
}

/// A hash of the ids and sizes of a topology's topics.
pub(super) fn hash_topics(topology: &Topology, topics: &dyn Topics) -> i64 {
    let mut hash = Hash::default();
    for (topic_id, partitions) in topology.topic_names().filter_map(|name| topics.find(name)) {
        hash.add(&topic_id.0.0);
        hash.add(&partitions.to_be_bytes());
    }
    hash.0
}

/// The sizes of all inputs that a source topic feeds. A repartition topic without a size of its own gets that of its widest writer, as far
/// as that is known when its turn comes.
pub(super) fn size_inputs(topology: &Topology, size_of_source: impl Fn(&str) -> i32) -> Sizes {
    let subtopologies = &topology.subtopologies;
    let mut sizes = Sizes::new();
    let mut unsized_readers = BTreeMap::new();
    let mut writers = BTreeMap::<_, Vec<usize>>::new();
    for (at, subtopology) in subtopologies.iter().enumerate() {
        sizes.extend(subtopology.source_topics.iter().map(|name| (name.clone(), size_of_source(name))));
        for topic in &subtopology.repartition_sources {
            match topic.partitions {
                0 => _ = unsized_readers.insert(&topic.name, at),
                fixed => _ = sizes.insert(topic.name.clone(), fixed),
            }
        }
        subtopology.repartition_sinks.iter().for_each(|name| writers.entry(name).or_default().push(at));
    }

    // Each subtopology has one turn, once the size of one of its inputs is known.
    let mut widths = Vec::from_iter(subtopologies.iter().map(|it| width(it, &sizes)));
    let mut waiting = Vec::from_iter(0..subtopologies.len());
    while let Some(turn) = waiting.iter().position(|at| widths[*at].is_some()) {
        for name in &subtopologies[waiting.remove(turn)].repartition_sinks {
            let Some(reader) = unsized_readers.remove(name) else { continue };
            let size = writers[name].iter().filter_map(|writer| widths[*writer]).max();
            sizes.extend(size.map(|size| (name.clone(), size)));
            widths[reader] = widths[reader].max(size);
        }
    }
    sizes
}

/// Gives the topics of `group` one size. Only repartition topics without a size of their own can adapt.
fn align(subtopology: &Subtopology, group: &CopartitionGroup, sizes: &mut Sizes) -> Result<(), StreamsStatus> {
    let sources = picked(&subtopology.source_topics, &group.source_topics);
    let (flexible, fixed): (Vec<_>, Vec<_>) =
        picked(&subtopology.repartition_sources, &group.repartition_sources).partition(|topic| topic.partitions == 0);
    let rigid = sources.chain(fixed.into_iter().map(|topic| &topic.name));
    let rigid = rigid.filter_map(|name| Some((name, *sizes.get(name)?))).collect_map();

    if rigid.values().min() != rigid.values().max() {
        let listed = Vec::from_iter(rigid.iter().map(|(name, size)| format!("{name}={size}"))).join(", ");
        return Err(incorrectly_partitioned(format!(
            "Following topics do not have the same number of partitions: [{{{listed}}}]"
        )));
    }

    let widest = || flexible.iter().filter_map(|topic| sizes.get(&topic.name)).max();
    if let Some(size) = rigid.values().next().or_else(widest).copied() {
        sizes.extend(flexible.into_iter().map(|topic| (topic.name.clone(), size)));
    }
    Ok(())
}

/// Gives each changelog a partition for each task. An input that serves as its own changelog stays as it is.
fn size_changelogs(topology: &Topology, sizes: &mut Sizes) {
    let mut changelogs = Sizes::new();
    for subtopology in &topology.subtopologies {
        let task_count = width(subtopology, sizes).unwrap_or(0);
        for topic in subtopology.changelog_topics.iter().filter(|topic| !sizes.contains_key(&topic.name)) {
            let size = changelogs.entry(topic.name.clone()).or_default();
            *size = task_count.max(*size);
        }
    }
    sizes.append(&mut changelogs);
}

/// The size of the widest input that has one.
fn width(subtopology: &Subtopology, sizes: &Sizes) -> Option<i32> {
    subtopology.inputs().filter_map(|name| sizes.get(name)).max().copied()
}

fn picked<'a, T>(items: &'a [T], positions: &'a [i16]) -> impl Iterator<Item = &'a T> {
    positions.iter().filter_map(|position| items.get(usize::try_from(*position).ok()?))
}

fn incorrectly_partitioned(detail: String) -> StreamsStatus {
    StreamsStatus { code: StatusCode::IncorrectlyPartitionedTopics, detail }
}

/// The first names, and the number of the others.
fn summary<'a>(names: impl ExactSizeIterator<Item = &'a Arc<str>>) -> String {
    let others = names.len().saturating_sub(NAMED_MAX);
    let named = Vec::from_iter(names.take(NAMED_MAX).map(Arc::as_ref)).join(", ");
    if others == 0 { named } else { format!("{named} and {others} additional topics") }
}
