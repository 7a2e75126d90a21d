//! The checks of a topology that do not depend on the cluster. They also bound its memory, and the time to lay it out.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::layout;
use crate::Error;
use crate::record::{STRING_LEN_MAX, Subtopology, Topology};

/// The largest topology. Its record fits into a batch of the default size, together with that of a member.
const TOPOLOGY_BYTES_MAX: usize = 768 * 1024;

/// The most subtopologies.
const SUBTOPOLOGIES_MAX: usize = 1000;

/// The longest id of a subtopology. Kafka Streams numbers them.
const ID_LEN_MAX: usize = 255;

/// Errors: `InvalidTopology`.
pub(super) fn check(topology: &Topology) -> Result<(), Error> {
    flaw(topology).map_or(Ok(()), |flaw| Err(Error::InvalidTopology { flaw }))
}

fn flaw(topology: &Topology) -> Option<String> {
    let subtopologies = &topology.subtopologies;
    if subtopologies.len() > SUBTOPOLOGIES_MAX || topology.encoded_len() > TOPOLOGY_BYTES_MAX {
        return Some(format!(
            "The topology has more than {SUBTOPOLOGIES_MAX} subtopologies or {TOPOLOGY_BYTES_MAX} bytes."
        ));
    }
    if topology.epoch < 0 {
        return Some("The topology's epoch is negative.".to_owned());
    }
    if let Some(flaw) = subtopologies.iter().find_map(flaw_of_subtopology) {
        return Some(flaw);
    }

    if let Some(id) = repeated(subtopologies.iter().map(|it| &it.id)) {
        return Some(format!("Subtopology {id} is defined twice."));
    }
    // So a group has no more tasks than the cluster has partitions, and each partition belongs to one task.
    if let Some(name) = repeated(subtopologies.iter().flat_map(Subtopology::inputs)) {
        return Some(format!("Topic {name} is read twice."));
    }

    // A cycle is fine if a source topic feeds it, as in a foreign-key join.
    let sized = layout::size_inputs(topology, |_| 1);
    let unfed = subtopologies.iter().flat_map(Subtopology::inputs).find(|name| !sized.contains_key(*name))?;
    Some(format!("The number of partitions of repartition topic {unfed} does not follow from any source topic."))
}

fn flaw_of_subtopology(subtopology: &Subtopology) -> Option<String> {
    let id = &subtopology.id;
    let configs = subtopology.internal_topics().flat_map(|topic| &topic.configs);
    if id.len() > ID_LEN_MAX || configs.into_iter().any(|(name, value)| name.len().max(value.len()) > STRING_LEN_MAX) {
        return Some("A subtopology's id or a topic's config is too long.".to_owned());
    }

    if let Some(topic) = subtopology.changelog_topics.iter().find(|topic| topic.partitions != 0) {
        let (name, partitions) = (&topic.name, topic.partitions);
        return Some(format!(
            "Changelog topic {name} must have an undefined partition count, but it is set to {partitions}."
        ));
    }
    if let Some(topic) = subtopology.repartition_sources.iter().find(|topic| topic.partitions < 0) {
        return Some(format!("Repartition topic {} has a negative partition count.", topic.name));
    }
    if subtopology.inputs().next().is_none() {
        return Some(format!("No source topics found for subtopology {id}."));
    }

    let are_within = |positions: &[i16], len| positions.iter().all(|it| usize::try_from(*it).is_ok_and(|it| it < len));
    let are_known = subtopology.copartition_groups.iter().all(|group| {
        are_within(&group.source_topics, subtopology.source_topics.len())
            && are_within(&group.repartition_sources, subtopology.repartition_sources.len())
    });
    (!are_known).then(|| format!("A copartition group of subtopology {id} refers to a topic that it does not read."))
}

fn repeated<'a>(mut names: impl Iterator<Item = &'a Arc<str>>) -> Option<&'a Arc<str>> {
    let mut seen = BTreeSet::new();
    names.find(|name| !seen.insert(*name))
}
