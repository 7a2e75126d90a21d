//! [`MirrorMetrics`]: a broker's status of a mirror in numbers. Each partition counts on its leader only, so the
//! numbers of all brokers can be added.

use std::collections::BTreeMap;

use ottla_admin::mirrors::{MirrorStatus, PartitionStatus, Problem, Progress, TopicStatus};
use ottla_metadata::{MirrorState, TopicState};

/// The metrics of one mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorMetrics {
    /// Its name.
    pub name: String,
    /// The topics of which this broker leads a partition, by name.
    pub topics: Vec<TopicMetrics>,
    /// The number of problems of the mirror and of its partitions, by the name of their kind.
    pub problems: BTreeMap<String, usize>,
}

/// The metrics of those partitions of a mirrored topic that this broker leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetrics {
    /// The topic's name.
    pub name: String,
    /// Their number by state. They are `unknown` if they are meant to be copied, and their lag is unknown.
    pub partitions: BTreeMap<&'static str, usize>,
    /// The sum of their lags; `None` if one is unknown.
    pub lag: Option<u64>,
    /// The largest of their lags in time; `None` if one is unknown.
    pub lag_ms: Option<u64>,
}

impl MirrorMetrics {
    pub(crate) fn of(status: &MirrorStatus) -> MirrorMetrics {
        let of_partitions = status.topics.iter().flat_map(led).filter_map(|(_, progress)| progress.problem.as_ref());
        let mut problems = BTreeMap::new();
        for problem in status.problems.iter().chain(of_partitions) {
            *problems.entry(kind_of(problem)).or_default() += 1;
        }
        let topics = status.topics.iter().filter(|topic| led(topic).next().is_some());
        let topics = topics.map(|topic| TopicMetrics::of(status.mirror.state, topic)).collect();
        MirrorMetrics { name: status.mirror.name.clone(), topics, problems }
    }
}

impl TopicMetrics {
    fn of(mirror: MirrorState, topic: &TopicStatus) -> TopicMetrics {
        let mut partitions = BTreeMap::new();
        for (partition, progress) in led(topic) {
            let state = match topic.topic.state {
                TopicState::Promoted(_) => "promoted",
                TopicState::Stopping(_) => "stopping",
                TopicState::Mirroring if partition.stored.failure.is_some() => "failed",
                TopicState::Mirroring if mirror == MirrorState::Paused => "paused",
                TopicState::Mirroring if progress.lag.is_none() => "unknown",
                TopicState::Mirroring => "mirroring",
            };
            *partitions.entry(state).or_default() += 1;
        }
        let lag_ms = led(topic).try_fold(0, |max: u64, (_, progress)| Some(max.max(progress.lag_ms?)));
        TopicMetrics {
            name: topic.name.to_string(),
            partitions,
            lag: led(topic).try_fold(0, |sum: u64, (_, progress)| Some(sum.saturating_add(progress.lag?))),
            lag_ms: lag_ms.filter(|_| topic.topic.state == TopicState::Mirroring),
        }
    }

    /// True if a partition has failed, or its lag is unknown.
    pub fn is_in_trouble(&self) -> bool {
        self.partitions.contains_key("failed") || self.partitions.contains_key("unknown")
    }
}

fn led(topic: &TopicStatus) -> impl Iterator<Item = (&PartitionStatus, &Progress)> {
    topic.partitions.iter().filter_map(|partition| Some((partition, partition.progress.as_ref()?)))
}

/// The name that the kind has in JSON.
fn kind_of(problem: &Problem) -> String {
    serde_json::json!(problem.kind).as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use ottla_admin::mirrors::ProblemKind;
    use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, Uuid};
    use ottla_metadata::{MirroredPartition, MirroredTopic};

    use super::*;

    fn topic(lags: &[Option<u64>]) -> TopicStatus {
        let partition = |lag: &Option<u64>| {
            let progress = Progress {
                leader_epoch: LeaderEpoch(0),
                log_start: Offset::ZERO,
                high_watermark: Offset::ZERO,
                source_end: None,
                source_end_age_ms: None,
                lag: *lag,
                lag_ms: *lag,
                catch_up_rate: None,
                problem: None,
            };
            let stored = MirroredPartition::default();
            PartitionStatus { partition: PartitionIndex(0), stored, progress: Some(progress) }
        };
        let state = TopicState::Mirroring;
        TopicStatus {
            name: TopicName::new("orders").unwrap(),
            topic_id: TopicId(Uuid([1; 16])),
            topic: MirroredTopic { mirror_id: Uuid([2; 16]), source_topic_id: None, keep_ms: None, state },
            partition_count: lags.len(),
            partitions: lags.iter().map(partition).collect(),
        }
    }

    #[test]
    fn a_topic_has_a_lag_only_if_all_its_partitions_have_one() {
        let known = TopicMetrics::of(MirrorState::Mirroring, &topic(&[Some(3), Some(4)]));
        assert_eq!((known.lag, known.lag_ms, known.is_in_trouble()), (Some(7), Some(4), false));
        let partly = TopicMetrics::of(MirrorState::Mirroring, &topic(&[Some(0), None]));
        assert_eq!((partly.lag, partly.lag_ms), (None, None));
        assert_eq!(partly.partitions, BTreeMap::from([("mirroring", 1), ("unknown", 1)]));
        assert!(!TopicMetrics::of(MirrorState::Paused, &topic(&[None])).is_in_trouble());
    }

    #[test]
    fn a_kind_has_its_name_from_json() {
        assert_eq!(kind_of(&Problem::new(ProblemKind::AccessDenied, "")), "access_denied");
    }
}
