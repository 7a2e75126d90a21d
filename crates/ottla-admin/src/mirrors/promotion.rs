//! Promotes a mirror or fails it over, waits until clients can write, and reports the [`Outcome`].

use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_client::Retry;
use ottla_metadata::{CopyEnd, CopyFailure, MirrorState};
use ottla_net::timer;
use serde::Serialize;

use super::merge::{newest, stored_partitions};
use super::operations::{MISMATCH, Statuses, unknown};
use super::{
    Call, CallError, CopyState, MirrorDescription, MirrorStatus, Obstacle, PartitionCopy, ProblemKind, Reply,
    TopicStatus,
};
use crate::{Admin, Error, Result, TopicPartition};

/// The time for which a failover waits for the list of groups.
const LISTING_MAX: Duration = Duration::from_secs(2);

/// The result of [`Admin::promote_mirror`].
#[derive(Clone, Debug, PartialEq)]
pub enum Promotion {
    /// Nothing was changed, for these reasons.
    NotReady(Vec<Obstacle>),
    /// The promotion has begun, and is final.
    Begun(Outcome),
}

/// The state of a promotion or a failover that has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// True if all brokers that respond accept writes. Otherwise the promotion goes on by itself.
    pub is_complete: bool,
    /// The topics, by name.
    pub topics: Vec<String>,
    /// The partitions whose copy has ended.
    pub partitions: Vec<EndedPartition>,
    /// The others. Each needs a leader, enough in-sync replicas, and disk space.
    pub waiting_for: Vec<TopicPartition>,
    /// See [`MirrorDescription::omissions`], as of the beginning of a failover.
    pub omissions: Vec<String>,
}

/// The end of a partition's copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EndedPartition {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicPartition,
    /// The offset after the last mirrored record.
    pub mirrored_end: i64,
    /// The last known high watermark of the source, which may have taken more records since.
    pub source_end: Option<i64>,
    /// The age of that knowledge when a failover began.
    pub source_end_age_ms: Option<u64>,
    /// The offsets from `mirrored_end` to `source_end`. After a failover, at least these are missing here.
    pub missing: Option<u64>,
    /// The transactions that were open, and are aborted here; at most [`CopyEnd::ABORTED_MAX`].
    pub aborted_transactions: Vec<AbortedTransaction>,
}

/// A transaction that a failover has aborted. The source may have committed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct AbortedTransaction {
    /// Its producer's id in the source.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: i64,
}

impl Admin {
    /// Promotes `topics`, or the whole mirror if there are none, once no record would be lost or repeated. It waits up
    /// to `wait` for that, and as long again until clients can write.
    ///
    /// Errors: after [`Error::PromotionUnconfirmed`] the promotion has begun, and after a network failure it may have.
    pub async fn promote_mirror(
        &self,
        name: &str,
        topics: &[String],
        ignores_active_groups: bool,
        wait: Duration,
    ) -> Result<Promotion> {
        let call = Call::Promote { name: name.to_owned(), topics: topics.to_vec(), ignores_active_groups, wait };
        let mut retry = Retry::within(wait);
        loop {
            let (result, may_pass) = match self.call_mirror(call.clone()).await {
                Ok(Reply::Done) => return self.await_promotion(name, topics, None, wait).await.map(Promotion::Begun),
                Ok(Reply::NotReady(obstacles)) => {
                    let may_pass = !obstacles.iter().any(Obstacle::is_permanent);
                    (Ok(Promotion::NotReady(obstacles)), may_pass)
                }
                Ok(_) => return Err(MISMATCH),
                Err(error) => {
                    let may_pass = is_source_unreachable(&error);
                    (Err(error), may_pass)
                }
            };
            if !may_pass || !retry.pause().await {
                return result;
            }
        }
    }

    /// Promotes `topics`, or the whole mirror if there are none, without regard to the source. It waits up to `wait`
    /// until clients can write. Errors: as of [`Admin::promote_mirror`].
    pub async fn fail_over_mirror(&self, name: &str, topics: &[String], wait: Duration) -> Result<Outcome> {
        // Afterwards the leaders no longer know when the source last responded.
        let before = self.describe_mirror(name).await?;
        let used_groups = self.used_groups().await;
        self.change_mirror(Call::Failover { name: name.to_owned(), topics: topics.to_vec() }).await?;

        let mut outcome = self.await_promotion(name, topics, Some(&before), wait).await?;
        let named = Vec::from_iter(used_groups.iter().map(|group| format!("group {group}")));
        outcome.omissions.extend((!named.is_empty()).then(|| {
            format!("no offsets are copied to groups that have had members here, so check theirs: {}", named.join(", "))
        }));
        Ok(outcome)
    }

    /// The consumer groups that a mirror leaves alone. It reports them only while it can compare them with its source.
    async fn used_groups(&self) -> Vec<String> {
        let Ok(Ok(groups)) = timer::timeout(LISTING_MAX, self.list_groups()).await else { return Vec::new() };
        groups
            .into_iter()
            .filter(|it| matches!(it.protocol_type.as_str(), "consumer" | "streams"))
            .map(|it| it.group)
            .collect()
    }

    async fn await_promotion(
        &self,
        name: &str,
        topics: &[String],
        before: Option<&MirrorDescription>,
        wait: Duration,
    ) -> Result<Outcome> {
        let mut retry = Retry::within(wait);
        loop {
            let statuses = self.mirror_statuses(Some(name)).await;
            let result = statuses.and_then(|it| Outcome::of(&it, name, topics, before).ok_or_else(|| unknown(name)));
            if result.as_ref().is_ok_and(|outcome| outcome.is_complete) || !retry.pause().await {
                return result.map_err(|error| Error::PromotionUnconfirmed(Box::new(error)));
            }
        }
    }
}

impl Outcome {
    /// The sum of [`EndedPartition::missing`]; `None` if any is unknown, or a partition has not ended.
    pub fn missing(&self) -> Option<u64> {
        let sum = self.partitions.iter().try_fold(0, |sum: u64, it| Some(sum.saturating_add(it.missing?)));
        sum.filter(|_| self.waiting_for.is_empty())
    }

    /// The outcome for `chosen` topics, or for the whole mirror. `before` is the mirror ahead of a failover.
    pub(super) fn of(
        statuses: &Statuses,
        name: &str,
        chosen: &[String],
        before: Option<&MirrorDescription>,
    ) -> Option<Outcome> {
        let is_chosen = |topic: &&TopicStatus| chosen.is_empty() || chosen.iter().any(|it| it == topic.name.as_str());
        let topics = Vec::from_iter(newest(statuses.of(name))?.topics.iter().filter(is_chosen));
        let is_promoted = |status: &MirrorStatus| match chosen {
            [] => status.mirror.state == MirrorState::Promoted,
            _ => {
                let states = status.topics.iter().filter(is_chosen).map(|it| CopyState::of_topic(it.topic.state));
                states.filter(|state| *state == CopyState::Promoted).count() >= topics.len()
            }
        };
        let mut outcome = Outcome {
            is_complete: statuses.of(name).iter().filter(|status| is_promoted(status)).count() == statuses.responses,
            topics: topics.iter().map(|topic| topic.name.to_string()).collect(),
            partitions: Vec::new(),
            waiting_for: Vec::new(),
            omissions: before.map(MirrorDescription::omissions).unwrap_or_default(),
        };
        let before = before.into_iter().flat_map(MirrorDescription::partitions);
        let before = before.map(|(topic, it)| ((topic.name.as_str(), it.partition), it)).collect_map();
        for topic in &topics {
            for (index, stored) in stored_partitions(topic) {
                let partition = TopicPartition::new(topic.name.as_str(), index);
                let before = before.get(&(topic.name.as_str(), index)).copied();
                match stored.and_then(|stored| Some((stored.end.as_ref()?, stored.failure))) {
                    Some((end, failure)) => {
                        outcome.partitions.push(EndedPartition::new(partition, end, failure, before))
                    }
                    None => outcome.waiting_for.push(partition),
                }
            }
        }
        Some(outcome)
    }
}

impl EndedPartition {
    fn new(
        partition: TopicPartition,
        end: &CopyEnd,
        failure: Option<CopyFailure>,
        before: Option<&PartitionCopy>,
    ) -> EndedPartition {
        // A leader that was elected meanwhile knows less than its predecessor did.
        let source_end = end.source_end.map(|offset| offset.0).max(before.and_then(|it| it.source_end));
        // After these failures, the same offset may hold another record in the source.
        let has_diverged = matches!(failure, Some(CopyFailure::Truncated { .. } | CopyFailure::Recreated));
        let distance = |source_end: i64| u64::try_from(source_end.saturating_sub(end.mirrored_end.0)).unwrap_or(0);
        let aborted =
            end.aborted.iter().map(|(id, first)| AbortedTransaction { producer_id: id.0, first_offset: first.0 });
        EndedPartition {
            partition,
            mirrored_end: end.mirrored_end.0,
            source_end,
            source_end_age_ms: before.and_then(|it| it.source_end_age_ms),
            missing: source_end.filter(|_| !has_diverged).map(distance),
            aborted_transactions: aborted.collect(),
        }
    }
}

fn is_source_unreachable(error: &Error) -> bool {
    matches!(error, Error::Mirror(CallError::Source(problem)) if problem.kind == ProblemKind::SourceUnreachable)
}
