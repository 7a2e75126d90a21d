//! Gathers what this broker knows of mirrors, without a request to anybody.

use ottla_admin::mirrors::{CallError, MirrorStatus, PartitionStatus, TopicStatus};
use ottla_base::PartitionIndex;
use ottla_metadata::{Image, Mirror, MirrorState, Topic, TopicMirror, TopicState};

use crate::context::Context;

/// The status of each mirror, by name.
pub(crate) fn of_all(context: &Context) -> Vec<MirrorStatus> {
    let image = context.cluster.image();
    image.mirrors.values().map(|mirror| of_mirror(context, &image, mirror)).collect()
}

/// The status of the mirror with this `name`.
pub(crate) fn of_one(context: &Context, name: &str) -> Result<MirrorStatus, CallError> {
    let image = context.cluster.image();
    let mirror = image.mirrors.get(name).ok_or_else(|| CallError::UnknownMirror(name.to_owned()))?;
    Ok(of_mirror(context, &image, mirror))
}

fn of_mirror(context: &Context, image: &Image, mirror: &Mirror) -> MirrorStatus {
    let topics = image.topics_of_mirror(mirror.mirror_id).map(|(topic, copy)| of_topic(context, mirror, topic, copy));
    let mut topics = Vec::from_iter(topics);
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    MirrorStatus {
        metadata_offset: image.metadata_offset,
        mirror: mirror.clone(),
        topics,
        problems: context.health.problems(mirror.mirror_id),
        groups: context.health.groups(mirror.mirror_id),
        extra_acls: context.health.extra_acls(mirror.mirror_id),
    }
}

fn of_topic(context: &Context, mirror: &Mirror, topic: &Topic, copy: &TopicMirror) -> TopicStatus {
    let is_running = mirror.state == MirrorState::Mirroring && copy.topic.state == TopicState::Mirroring;
    let now = context.clock.wall();
    let of_partition = |partition: PartitionIndex| {
        let stored = copy.partition(partition);
        let is_copying = is_running && stored.failure.is_none();
        let replica = context.partitions.get_by_id(topic.topic_id, partition).ok();
        let progress = replica.and_then(|replica| context.progress.of(&replica, is_copying, now));
        let is_listed = progress.is_some() || stored.failure.is_some() || stored.end.is_some();
        is_listed.then(|| PartitionStatus { partition, stored: stored.clone(), progress })
    };
    TopicStatus {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        topic: copy.topic,
        partition_count: topic.indexed_partitions().count(),
        partitions: topic.indexed_partitions().filter_map(|(index, _)| of_partition(index)).collect(),
    }
}
