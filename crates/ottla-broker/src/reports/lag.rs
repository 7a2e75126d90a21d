//! Measures the lag of the groups that this node coordinates.
//!
//! ```text
//!   log start        advance.from     processed     committed                  high watermark
//!       |=================|===============|=============|============================|
//!                          `── the last commit covered ─'`── lag.records; lag.age_ms is the age of the first ──'
//! ```
//!
//! Everything follows from the committed offsets and the timestamps in the log, so a new coordinator or leader measures
//! the same.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use ottla_base::{Lane, Timestamp};
use ottla_coordinator::{GroupProgress, PartitionProgress};
use ottla_net::offload;
use ottla_protocol::report::{GroupReport, Lag, Position, Probe, TopicLag};

use super::{Reports, dead_jobs, positions};

/// A partition's processing latency no longer counts for its topic if another one has had a commit this much later.
const RECENT_MS: i64 = 60_000;

/// The lag of groups at one time.
#[derive(Debug, Default)]
pub struct Lags {
    /// The groups, sorted by id.
    pub groups: Vec<GroupReport>,
    /// The number of dead jobs of each share group, sorted by id; empty in the measurement of a single group.
    pub dead_jobs: Vec<(String, u64)>,
    /// False if a shard was left out.
    pub(super) is_complete: bool,
    pub(super) offset_count: usize,
}

/// The groups that a measurement covers.
pub(super) enum Scope {
    All,
    /// One group, with its partitions.
    Group(String),
    /// The groups with committed offsets in this topic.
    Topic(String),
}

/// The lag of all groups. If measuring takes longer than `within`, it continues, and this returns the result before.
pub async fn lags_within(reports: &Arc<Reports>, within: Duration) -> Arc<Lags> {
    let measuring = reports.clone();
    let task = reports.scope.spawn(async move { of_all(&measuring).await });
    reports.lag.within(within, task).await
}

/// The lag of all groups, without their partitions.
pub(super) async fn of_all(reports: &Arc<Reports>) -> Arc<Lags> {
    let measurement = async {
        let (lags, dead_jobs) = join(measure(reports, Scope::All), dead_jobs::count(reports)).await;
        Lags { dead_jobs, ..lags }
    };
    reports.lag.get(measurement).await
}

/// Measures the groups of `scope` now.
pub(super) async fn measure(reports: &Arc<Reports>, scope: Scope) -> Lags {
    if reports.coordinators.groups.all().is_empty() {
        return Lags { is_complete: true, ..Lags::default() };
    }
    let with_partitions = matches!(scope, Scope::Group(_));
    let reading = reports.clone();
    let (groups, is_complete, probes) = offload(&*reports.workers, Lane::Reports, move || {
        let group_id = if let Scope::Group(group_id) = &scope { Some(group_id.as_str()) } else { None };
        let (mut groups, is_complete) = reading.coordinators.group_progress(group_id, &reading.cluster.image());
        if let Scope::Topic(topic) = &scope {
            groups.retain(|group| group.offsets.iter().any(|it| it.topic_partition.topic.as_str() == topic));
        }
        let probes = Vec::from_iter(groups.iter().flat_map(|group| &group.offsets).map(probe));
        (groups, is_complete, probes)
    })
    .await;
    let offset_count = probes.len();
    let now = reports.clock.wall();
    let mut positions = positions::in_cluster(reports, probes).await.into_iter();
    offload(&*reports.workers, Lane::Reports, move || {
        let mut groups = Vec::from_iter(groups.iter().map(|it| report(it, &mut positions, now, with_partitions)));
        groups.sort_by(|one, other| one.group.cmp(&other.group));
        Lags { groups, dead_jobs: Vec::new(), is_complete, offset_count }
    })
    .await
}

/// Asks for the middle record of the last commit, whose latency is the median of that commit, or for the last record of
/// a first commit.
fn probe(PartitionProgress { topic_partition, offset, advance, .. }: &PartitionProgress) -> Probe {
    let last = offset.0.saturating_sub(1);
    Probe {
        topic: topic_partition.topic.to_string(),
        partition: topic_partition.partition.0,
        committed: offset.0,
        processed: advance.map(|advance| advance.from.map_or(last, |from| from.0.midpoint(last))),
        leader_epoch: None,
    }
}

/// Takes one of `positions` for each offset of `group`.
fn report(
    group: &GroupProgress,
    positions: &mut impl Iterator<Item = Option<Position>>,
    now: Timestamp,
    with_partitions: bool,
) -> GroupReport {
    let topic = |offsets: &[PartitionProgress]| {
        let latest = offsets.iter().filter_map(|offset| offset.advance).map(|advance| advance.at.0).max().unwrap_or(0);
        let mut topic = TopicLag { topic: offsets[0].topic_partition.topic.to_string(), ..TopicLag::default() };
        for offset in offsets {
            let Some(position) = positions.next().flatten() else {
                topic.lag.is_partial = true;
                continue;
            };
            let lag = lag(offset, position, now);
            let is_recent = offset.advance.is_some_and(|advance| advance.at.0 >= latest.saturating_sub(RECENT_MS));
            topic.lag = topic.lag.merge(Lag { processing_ms: lag.processing_ms.filter(|_| is_recent), ..lag });
            topic.partitions.extend(with_partitions.then_some((offset.topic_partition.partition.0, lag)));
        }
        topic
    };
    let by_topic = group.offsets.chunk_by(|one, other| one.topic_partition.topic == other.topic_partition.topic);
    GroupReport {
        group: group.group_id.to_string(),
        state: group.state.as_str().to_owned(),
        members: group.members,
        topics: by_topic.map(topic).collect(),
        history: Vec::new(),
    }
}

fn lag(progress: &PartitionProgress, position: Position, now: Timestamp) -> Lag {
    // Clients may commit any offset, and records may have no timestamp.
    let committed = progress.offset.0;
    let since = |timestamp: i64, until: Timestamp| (timestamp >= 0).then(|| until.0.saturating_sub(timestamp).max(0));
    let age_ms = match position.unread {
        // An age of 0 means that all is read, which a producer's clock must not feign.
        Some((timestamp, _)) => since(timestamp, now).map(|age_ms| age_ms.max(1)),
        None => (!position.is_shallow || committed >= position.end).then_some(0),
    };
    let share = |used: u64, limit: u64| used as f32 / limit.max(1) as f32;
    let by_time = age_ms.zip(position.retention_ms).map(|(age_ms, limit)| share(age_ms.unsigned_abs(), limit));
    let unread_bytes = position.unread.map_or(0, |(_, bytes)| bytes);
    let by_size = position.retention_bytes.filter(|_| !position.is_shallow).map(|limit| share(unread_bytes, limit));
    // A consumer that has read everything may have committed the offset of a transaction marker, so one offset is no
    // loss.
    let deleted = position.start.saturating_sub(committed);
    Lag {
        records: position.end.saturating_sub(committed).saturating_sub(position.markers).max(0),
        markers: position.markers,
        age_ms,
        processing_ms: position.processed_at.zip(progress.advance).and_then(|(timestamp, it)| since(timestamp, it.at)),
        retention_used: by_time.into_iter().chain(by_size).reduce(f32::max),
        lost_records: if deleted > 1 { (deleted - position.void_offsets).max(0) } else { 0 },
        is_partial: position.is_stale,
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, PartitionIndex, TopicName, TopicPartition};
    use ottla_coordinator::{Advance, GroupState};

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn committed(partition: i32, from: Option<i64>, to: i64, at: i64) -> PartitionProgress {
        PartitionProgress {
            topic_partition: TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(partition)),
            topic_id: None,
            offset: Offset(to),
            advance: Some(Advance { from: from.map(Offset), at: Timestamp(at) }),
        }
    }

    #[test]
    fn the_probe_names_the_middle_of_the_last_commit() {
        let processed = |from, to| probe(&committed(0, from, to, 0)).processed;
        assert_eq!(
            [processed(Some(10), 11), processed(Some(10), 21), processed(None, 21)],
            [Some(10), Some(15), Some(20)]
        );
    }

    #[test]
    fn retention_counts_by_time_or_by_size_whichever_is_nearer() {
        let position = Position { start: 12, end: 30, unread: Some((400_000, 500)), ..Position::default() };
        let used = |retention_ms, retention_bytes| {
            lag(&committed(0, None, 10, 0), Position { retention_ms, retention_bytes, ..position }, NOW).retention_used
        };
        assert_eq!(
            [used(None, None), used(Some(800_000), Some(1000)), used(Some(800_000), Some(250))],
            [None, Some(0.75), Some(2.0)]
        );
        let lag = lag(&committed(0, None, 10, 0), position, NOW);
        assert_eq!((lag.records, lag.age_ms, lag.lost_records), (20, Some(600_000), 2));
        assert_eq!(super::lag(&committed(0, None, 11, 0), position, NOW).lost_records, 0);
    }

    #[test]
    fn deleted_aborted_records_are_no_loss() {
        let position = |start| Position { start, end: 30, void_offsets: 5, ..Position::default() };
        assert_eq!(
            [13, 15, 16].map(|start| lag(&committed(0, None, 10, 0), position(start), NOW).lost_records),
            [0, 0, 1]
        );
    }

    #[test]
    fn neither_a_follower_nor_a_future_timestamp_proves_that_all_is_read() {
        let known = |position| {
            let lag = lag(&committed(0, None, 10, 0), position, NOW);
            (lag.known_records(), lag.known_age_ms())
        };
        assert_eq!(known(Position { end: 10, is_stale: true, ..Position::default() }), (None, None));
        assert_eq!(known(Position { end: 11, unread: Some((i64::MAX, 1)), ..Position::default() }), (Some(1), Some(1)));
    }

    #[test]
    fn a_trailing_marker_has_no_age_and_an_unread_log_an_unknown_one() {
        let age = |is_shallow| {
            lag(&committed(0, None, 9, 0), Position { end: 10, is_shallow, ..Position::default() }, NOW).age_ms
        };
        assert_eq!([age(false), age(true)], [Some(0), None]);
    }

    #[test]
    fn a_topic_has_the_worst_recent_latency_and_tells_of_missing_leaders() {
        let offsets =
            vec![committed(0, Some(0), 1, 100_000), committed(1, Some(0), 1, 900_000), committed(2, None, 1, 0)];
        let group = GroupProgress { group_id: "g".into(), state: GroupState::Empty, members: 0, offsets };
        let at = |timestamp| Some(Position { end: 3, processed_at: Some(timestamp), ..Position::default() });
        let report = report(&group, &mut [at(0), at(899_750), None].into_iter(), NOW, true);
        let TopicLag { lag, partitions, .. } = &report.topics[0];
        assert_eq!((lag.records, lag.processing_ms, lag.is_partial), (4, Some(250), true));
        assert_eq!(Vec::from_iter(partitions.iter().map(|(_, lag)| lag.processing_ms)), [Some(100_000), Some(250)]);
    }
}
