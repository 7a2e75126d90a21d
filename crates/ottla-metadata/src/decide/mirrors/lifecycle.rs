//! CreateMirror and AlterMirror.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, TopicName, Uuid};
use serde::{Deserialize, Serialize};

use super::{MirrorError, decision, find, partition_record, topic_record};
use crate::{
    Context, CopyFailure, Decide, Decision, Ending, Image, Mirror, MirrorSpec, MirrorState, MirroredPartition,
    PartitionChangeRecord, Record, RemoveMirrorRecord, RemoveTopicRecord, Topic, TopicMirror, TopicState,
};

/// The most mirrors of a cluster.
const MIRRORS_MAX: usize = 100;

/// The most bytes of all names and patterns of one mirror.
const SELECTION_BYTES_MAX: usize = 1 << 20;

/// The largest [`MirrorSpec::connections`].
const CONNECTIONS_MAX: u16 = 128;

/// Creates a mirror. A repetition succeeds without effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateMirror {
    /// Its name, which has the characters of a topic's.
    pub name: String,
    /// The id that the source has given.
    pub source_cluster_id: String,
    /// Its choices. The caller has checked the patterns.
    pub spec: MirrorSpec,
}

/// Changes the state of a mirror. A repetition succeeds without effect, except that of a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterMirror {
    /// The mirror.
    pub mirror_id: Uuid,
    /// The change.
    pub change: MirrorChange,
}

/// See [`AlterMirror`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorChange {
    /// Takes the selections, the rate and the connections of this spec. The caller has checked the patterns.
    Options(Box<MirrorSpec>),
    /// Stops copying for now.
    Pause,
    /// Copies again.
    Resume {
        /// True if partitions with a [skippable](CopyFailure::is_skippable) failure begin anew.
        skips_gaps: bool,
    },
    /// Begins the promotion, which the leaders of the partitions complete. The caller has checked that it is safe.
    Stop {
        /// The topics. Without any, the whole mirror ends.
        topics: Vec<TopicName>,
        /// The way in which they end.
        ending: Ending,
    },
    /// Completes a stopping mirror whose topics are all promoted.
    Finish,
    /// Removes the mirror. Its promoted topics stay.
    Delete {
        /// True if its other topics are deleted. Otherwise it must have none.
        deletes_topics: bool,
    },
}

impl CreateMirror {
    /// Returns true if the mirror exists already. Errors: the request would be rejected.
    pub fn check(&self, image: &Image) -> Result<bool, MirrorError> {
        if let Some(existing) = image.mirrors.get(&self.name) {
            let is_same = existing.spec == self.spec && existing.source_cluster_id == self.source_cluster_id;
            return match existing.state.is_open() {
                true if is_same => Ok(true),
                false if is_same => Err(MirrorError::Ended),
                _ => Err(MirrorError::Exists(self.name.clone())),
            };
        }
        self.flaw(image).map_or(Ok(false), |flaw| Err(MirrorError::Invalid(flaw)))
    }

    fn flaw(&self, image: &Image) -> Option<String> {
        let spec = &self.spec;

        if TopicName::new(&self.name).is_err() {
            Some("a mirror's name has 1 to 249 letters, digits, '.', '_' and '-'".to_owned())
        } else if image.cluster_id.is_some_and(|own| own.to_string() == self.source_cluster_id) {
            Some(format!("the source '{}' is this cluster, or has its cluster id", spec.source))
        } else if image.mirrors.len() >= MIRRORS_MAX {
            Some(format!("a cluster has at most {MIRRORS_MAX} mirrors"))
        } else if let Some(flaw) = flaw_of_options(spec) {
            Some(flaw)
        } else {
            let brokers = image.expected_brokers();
            let is_possible = |factor: i16| usize::try_from(factor).is_ok_and(|it| (1..=brokers).contains(&it));
            let factor = spec.replication_factor.filter(|factor| !is_possible(*factor))?;
            Some(format!("the replication factor {factor} is not between 1 and the number of brokers, {brokers}"))
        }
    }
}

impl Decide for CreateMirror {
    type Response = Result<(), MirrorError>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mirror = || Mirror {
            name: self.name.clone(),
            mirror_id: Uuid::random(context.entropy),
            source_cluster_id: self.source_cluster_id.clone(),
            spec: self.spec.clone(),
            state: MirrorState::Mirroring,
            promoted: BTreeSet::new(),
        };
        let records = |exists| if exists { Vec::new() } else { vec![Record::Mirror(Arc::new(mirror()))] };
        decision(self.check(context.image).map(records))
    }
}

impl Decide for AlterMirror {
    type Response = Result<(), MirrorError>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let image = context.image;
        decision(find(image, self.mirror_id).and_then(|mirror| match &self.change {
            MirrorChange::Options(_) | MirrorChange::Pause | MirrorChange::Resume { .. } if !mirror.state.is_open() => {
                Err(MirrorError::Ended)
            }
            MirrorChange::Options(spec) => set_options(mirror, spec),
            MirrorChange::Pause => Ok(enter(mirror, MirrorState::Paused)),
            MirrorChange::Resume { skips_gaps } => Ok(resume(image, mirror, *skips_gaps)),
            MirrorChange::Stop { topics, ending } => stop(image, mirror, topics, *ending),
            MirrorChange::Finish if mirror.state.is_open() => {
                Err(MirrorError::Invalid("it is not stopping".to_owned()))
            }
            MirrorChange::Finish => check_promoted(image, mirror).map(|()| enter(mirror, MirrorState::Promoted)),
            MirrorChange::Delete { deletes_topics } => delete(image, mirror, *deletes_topics),
        }))
    }
}

/// The record that gives `mirror` its `state`, unless it has that.
fn enter(mirror: &Mirror, state: MirrorState) -> Vec<Record> {
    Vec::from_iter((mirror.state != state).then(|| Record::Mirror(Arc::new(Mirror { state, ..mirror.clone() }))))
}

fn set_options(mirror: &Mirror, wanted: &MirrorSpec) -> Result<Vec<Record>, MirrorError> {
    let MirrorSpec { topics, groups, rate_max, connections, .. } = wanted.clone();
    let spec = MirrorSpec { topics, groups, rate_max, connections, ..mirror.spec.clone() };
    if let Some(flaw) = flaw_of_options(&spec) {
        return Err(MirrorError::Invalid(flaw));
    }
    Ok(Vec::from_iter((spec != mirror.spec).then(|| Record::Mirror(Arc::new(Mirror { spec, ..mirror.clone() })))))
}

fn flaw_of_options(spec: &MirrorSpec) -> Option<String> {
    let lists = [&spec.topics, &spec.groups].into_iter().flat_map(|it| [&it.names, &it.patterns, &it.excluded]);
    if lists.flatten().map(|text| text.len() + 1).sum::<usize>() > SELECTION_BYTES_MAX {
        return Some(format!("the names and patterns of a mirror have at most {SELECTION_BYTES_MAX} bytes"));
    }
    if !(1..=CONNECTIONS_MAX).contains(&spec.connections) {
        return Some(format!("a mirror has 1 to {CONNECTIONS_MAX} connections to each broker"));
    }
    (spec.rate_max == Some(0)).then(|| "the rate limit must be above 0".to_owned())
}

fn resume(image: &Image, mirror: &Mirror, skips_gaps: bool) -> Vec<Record> {
    let mut records = enter(mirror, MirrorState::Mirroring);
    for (topic, copy) in image.topics_of_mirror(mirror.mirror_id) {
        if skips_gaps && copy.topic.state == TopicState::Mirroring {
            let failed = copy.partitions.iter().filter(|(_, it)| it.failure.is_some_and(CopyFailure::is_skippable));
            records.extend(failed.map(|(index, _)| partition_record(topic.topic_id, *index, Default::default())));
        }
    }
    records
}

fn stop(image: &Image, mirror: &Mirror, names: &[TopicName], ending: Ending) -> Result<Vec<Record>, MirrorError> {
    let names = BTreeSet::from_iter(names.iter().cloned());
    let mut unseen = names.clone();
    let mut records = Vec::new();
    for (topic, copy) in image.topics_of_mirror(mirror.mirror_id) {
        if (unseen.remove(&topic.name) || names.is_empty()) && copy.topic.state == TopicState::Mirroring {
            stop_topic(topic, copy, ending, &mut records);
        }
    }
    if let Some(foreign) = unseen.pop_first() {
        return Err(MirrorError::ForeignTopic(foreign));
    }
    if mirror.state.is_open() && names.is_empty() {
        records.extend(enter(mirror, MirrorState::Stopping));
    } else if mirror.state.is_open() && !names.is_subset(&mirror.promoted) {
        records.push(Record::Mirror(Arc::new(Mirror { promoted: &mirror.promoted | &names, ..mirror.clone() })));
    }
    Ok(records)
}

/// Begins a leader epoch in each partition. It fences late appends, and marks the end of the mirrored records.
fn stop_topic(topic: &Topic, copy: &TopicMirror, ending: Ending, records: &mut Vec<Record>) {
    records.push(topic_record(topic.topic_id, copy.topic, TopicState::Stopping(ending)));
    for (index, partition) in topic.indexed_partitions() {
        // A partition without a leader gets this epoch with its next one.
        let stop_epoch = Some(LeaderEpoch(partition.leader_epoch.0 + 1));
        let state = MirroredPartition { stop_epoch, ..copy.partition(index).clone() };
        records.push(partition_record(topic.topic_id, index, state));
        if partition.leader.is_some() {
            let unchanged = PartitionChangeRecord::of(topic.topic_id, index);
            records
                .push(Record::PartitionChange(PartitionChangeRecord { leader: Some(partition.leader), ..unchanged }));
        }
    }
}

fn delete(image: &Image, mirror: &Mirror, deletes_topics: bool) -> Result<Vec<Record>, MirrorError> {
    if !deletes_topics {
        check_promoted(image, mirror)?;
    }
    let removal = |topic: &Topic| Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.topic_id });
    let of_mirror = Record::RemoveMirror(RemoveMirrorRecord { name: mirror.name.clone() });
    Ok(unpromoted(image, mirror).map(removal).chain([of_mirror]).collect())
}

fn check_promoted(image: &Image, mirror: &Mirror) -> Result<(), MirrorError> {
    unpromoted(image, mirror).next().map_or(Ok(()), |topic| Err(MirrorError::NotPromoted(topic.name.clone())))
}

fn unpromoted<'a>(image: &'a Image, mirror: &Mirror) -> impl Iterator<Item = &'a Topic> + use<'a> {
    image.topics_of_mirror(mirror.mirror_id).map(|(topic, _)| &**topic).filter(|topic| topic.is_mirrored())
}
