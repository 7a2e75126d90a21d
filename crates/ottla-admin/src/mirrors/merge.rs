//! Derives a [`MirrorDescription`] from what each broker knows. States come from the broker with the newest metadata,
//! and a partition's progress from its leader.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{CollectMap as _, PartitionIndex, TopicId};
use ottla_metadata::{Mirror, MirrorState, MirroredPartition};

use super::{
    CopyState, MirrorDescription, MirrorProblem, MirrorStatus, MirrorSummary, PartitionCopy, Progress, TopicCopy,
    TopicStatus,
};
use crate::text::counted;

/// The progress of each partition whose leader has responded.
type Leaders<'a> = BTreeMap<(TopicId, PartitionIndex), &'a Progress>;

/// The sums over some partitions that are being copied. A sum with an unknown part is unknown.
#[derive(Clone, Copy)]
struct Totals {
    copied: Option<u64>,
    lag: Option<u64>,
    /// The largest, not the sum.
    lag_ms: Option<u64>,
    catch_up_rate: Option<i64>,
}

/// Describes the mirror of `statuses`, which all have its name; `None` if there are none.
pub(super) fn describe(statuses: &[MirrorStatus], unresponsive: &[i32]) -> Option<MirrorDescription> {
    let MirrorStatus { mirror, topics, .. } = newest(statuses)?;
    // A broker that is behind may have an earlier mirror of this name.
    let statuses = Vec::from_iter(statuses.iter().filter(|status| status.mirror.mirror_id == mirror.mirror_id));
    let leaders = leaders(&statuses);
    let (topics, totals): (Vec<_>, Vec<_>) = topics.iter().map(|topic| describe_topic(mirror, topic, &leaders)).unzip();
    let totals = Totals::sum(totals);
    let groups = statuses.iter().filter_map(|status| status.groups).min_by_key(|groups| groups.age_ms);
    let extra_acls = statuses.iter().map(|status| &status.extra_acls).max_by_key(|acls| acls.count);
    let summary = MirrorSummary {
        name: mirror.name.clone(),
        source: mirror.spec.source.clone(),
        source_cluster_id: mirror.source_cluster_id.clone(),
        state: state_of(mirror, &topics),
        topic_count: topics.len(),
        partition_count: topics.iter().map(|topic| topic.partitions.len()).sum(),
        lag: totals.lag,
        lag_ms: totals.lag_ms,
        progress_percent: totals.progress_percent(),
        time_left_ms: totals.time_left_ms(),
        problems: problems(mirror, &statuses, &topics),
    };
    Some(MirrorDescription {
        summary,
        options: mirror.spec.clone(),
        group_count: groups.map(|groups| groups.count),
        groups_age_ms: groups.map(|groups| groups.age_ms),
        extra_acls: extra_acls.cloned().unwrap_or_default(),
        topics,
        unresponsive_brokers: unresponsive.to_vec(),
    })
}

/// The status with the newest states.
pub(super) fn newest(statuses: &[MirrorStatus]) -> Option<&MirrorStatus> {
    statuses.iter().max_by_key(|status| status.metadata_offset)
}

/// All partitions of `topic`, each with its state in the metadata if it has any.
pub(super) fn stored_partitions(topic: &TopicStatus) -> impl Iterator<Item = (i32, Option<&MirroredPartition>)> {
    let stored = topic.partitions.iter().map(|it| (it.partition.0, &it.stored)).collect_map();
    (0..).take(topic.partition_count).map(move |partition| (partition, stored.get(&partition).copied()))
}

fn leaders<'a>(statuses: &[&'a MirrorStatus]) -> Leaders<'a> {
    let mut leaders = Leaders::new();
    for topic in statuses.iter().copied().flat_map(|status| &status.topics) {
        for partition in &topic.partitions {
            let Some(progress) = &partition.progress else { continue };
            let known = leaders.entry((topic.topic_id, partition.partition)).or_insert(progress);
            if known.leader_epoch < progress.leader_epoch {
                *known = progress;
            }
        }
    }
    leaders
}

fn state_of(mirror: &Mirror, topics: &[TopicCopy]) -> CopyState {
    match mirror.state {
        MirrorState::Mirroring if topics.iter().any(|topic| topic.state == CopyState::Failed) => CopyState::Failed,
        MirrorState::Mirroring => CopyState::Mirroring,
        MirrorState::Paused => CopyState::Paused,
        MirrorState::Stopping => CopyState::Stopping,
        MirrorState::Promoted => CopyState::Promoted,
    }
}

/// The topic, and its totals unless its copy has ended.
fn describe_topic(mirror: &Mirror, topic: &TopicStatus, leaders: &Leaders<'_>) -> (TopicCopy, Option<Totals>) {
    let state = match CopyState::of_topic(topic.topic.state) {
        CopyState::Mirroring if mirror.state == MirrorState::Paused => CopyState::Paused,
        state => state,
    };
    let describe = |(index, stored): (i32, Option<&MirroredPartition>)| {
        let progress = leaders.get(&(topic.topic_id, PartitionIndex(index))).copied();
        let mut partition = describe_partition(index, state, stored, progress);
        partition.problem = problem_of(mirror, topic.name.as_str(), &partition, progress);
        let totals = (!state.has_ended()).then(|| Totals::of(&partition, progress));
        (partition, totals)
    };
    let (partitions, totals): (Vec<_>, Vec<_>) = stored_partitions(topic).map(describe).unzip();
    let totals = Totals::sum(totals);
    let has_failed = partitions.iter().any(|partition| partition.state == CopyState::Failed);
    let copy = TopicCopy {
        name: topic.name.to_string(),
        state: if has_failed { CopyState::Failed } else { state },
        lag: totals.lag,
        lag_ms: totals.lag_ms,
        progress_percent: totals.progress_percent(),
        partitions,
    };
    (copy, (!state.has_ended()).then_some(totals))
}

/// The partition without its problem. `state` is that of its topic, failures aside.
fn describe_partition(
    partition: i32,
    state: CopyState,
    stored: Option<&MirroredPartition>,
    progress: Option<&Progress>,
) -> PartitionCopy {
    let failure = stored.and_then(|stored| stored.failure).filter(|_| !state.has_ended());
    let state = if failure.is_some() { CopyState::Failed } else { state };
    let end = stored.and_then(|stored| stored.end.as_ref());
    let source_end = progress.and_then(|it| it.source_end).or(end.and_then(|end| end.source_end));
    PartitionCopy {
        partition,
        state,
        high_watermark: progress.map(|it| it.high_watermark.0),
        source_end: source_end.map(|offset| offset.0),
        source_end_age_ms: progress.and_then(|it| it.source_end_age_ms),
        // The leader may not know yet that it has to stop.
        lag: progress.and_then(|it| it.lag).filter(|_| state == CopyState::Mirroring),
        lag_ms: progress.and_then(|it| it.lag_ms).filter(|ms| match state {
            CopyState::Mirroring => true,
            CopyState::Paused | CopyState::Failed => *ms > 0,
            CopyState::Stopping | CopyState::Promoted => false,
        }),
        mirrored_end: end.map(|end| end.mirrored_end.0),
        problem: None,
        failure,
    }
}

fn problem_of(
    mirror: &Mirror,
    topic: &str,
    partition: &PartitionCopy,
    progress: Option<&Progress>,
) -> Option<MirrorProblem> {
    match (partition.state, progress) {
        (CopyState::Failed, _) => Some(MirrorProblem::of_failure(partition.failure?, &mirror.name, topic)),
        (CopyState::Mirroring, Some(progress)) => Some(progress.problem.as_ref()?.with_remedy(&mirror.spec.source)),
        (CopyState::Mirroring, None) => Some(MirrorProblem::no_leader()),
        (CopyState::Stopping, None) if partition.mirrored_end.is_none() => Some(MirrorProblem::no_leader()),
        (CopyState::Paused | CopyState::Stopping | CopyState::Promoted, _) => None,
    }
}

/// The problems of all brokers, and one for each kind that partitions have, so that thousands of them make one line.
fn problems(mirror: &Mirror, statuses: &[&MirrorStatus], topics: &[TopicCopy]) -> Vec<MirrorProblem> {
    let of_brokers = BTreeSet::from_iter(statuses.iter().flat_map(|status| &status.problems));
    let mut problems = Vec::from_iter(of_brokers.into_iter().map(|it| it.with_remedy(&mirror.spec.source)));

    let mut by_kind = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            if let Some(problem) = &partition.problem
                && !problems.contains(problem)
            {
                let first = SharedProblem { topic: &topic.name, partition: partition.partition, problem, count: 0 };
                by_kind.entry(problem.kind).or_insert(first).count += 1;
            }
        }
    }

    // The kinds are listed in the order of the names that users see.
    let mut of_partitions = Vec::from_iter(by_kind.values().map(SharedProblem::summary));
    of_partitions.sort_by_cached_key(|problem| serde_json::to_string(&problem.kind).ok());
    problems.extend(of_partitions);
    problems
}

/// The first of `count` partitions that have the same kind of problem.
struct SharedProblem<'a> {
    topic: &'a str,
    partition: i32,
    problem: &'a MirrorProblem,
    count: usize,
}

impl SharedProblem<'_> {
    fn summary(&self) -> MirrorProblem {
        let mut partitions = format!("{}-{}", self.topic, self.partition);
        if self.count > 1 {
            partitions += &format!(" (and {})", counted(self.count - 1, "more partition", "more partitions"));
        }
        MirrorProblem { message: format!("{partitions}: {}", self.problem.message), ..self.problem.clone() }
    }
}

impl Totals {
    const UNKNOWN: Totals = Totals { copied: None, lag: None, lag_ms: None, catch_up_rate: None };

    fn of(partition: &PartitionCopy, progress: Option<&Progress>) -> Totals {
        let copied = progress.map(|it| u64::try_from(it.high_watermark.0.saturating_sub(it.log_start.0)).unwrap_or(0));
        // A partition that has nothing to catch up on must not hide the time that the others need.
        let catch_up_rate = progress.and_then(|it| it.catch_up_rate).or((partition.lag == Some(0)).then_some(0));
        Totals { copied, lag: partition.lag, lag_ms: partition.lag_ms, catch_up_rate }
    }

    /// The sum of the parts that there are; unknown if there is none.
    fn sum(parts: Vec<Option<Totals>>) -> Totals {
        let add = |one: Totals, other: Totals| Totals {
            copied: one.copied.zip(other.copied).map(|(one, other)| one.saturating_add(other)),
            lag: one.lag.zip(other.lag).map(|(one, other)| one.saturating_add(other)),
            lag_ms: one.lag_ms.zip(other.lag_ms).map(|(one, other)| one.max(other)),
            catch_up_rate: one.catch_up_rate.zip(other.catch_up_rate).map(|(one, other)| one.saturating_add(other)),
        };
        parts.into_iter().flatten().reduce(add).unwrap_or(Totals::UNKNOWN)
    }

    fn progress_percent(&self) -> Option<u8> {
        let (copied, lag) = (u128::from(self.copied?), u128::from(self.lag?));
        u8::try_from((100 * copied).checked_div(copied + lag).unwrap_or(100)).ok()
    }

    /// The partitions share the network, so those that are done leave their rate to the others.
    fn time_left_ms(&self) -> Option<u64> {
        match self.lag? {
            0 => Some(0),
            lag => lag.saturating_mul(1000).checked_div(u64::try_from(self.catch_up_rate?).ok()?).map(|ms| ms.max(1)),
        }
    }
}
