//! The check of a compacted partition's first copy, if that has come from more than one replica of the source.
//!
//! Replicas compact independently. A copy may have got a value from one, and then gone on with another that had long
//! removed both the value and its tombstone. Gaps cannot tell this from ordinary compaction, so once the copy has caught
//! up, its leader compares it with the source key by key. Until a copy is confirmed, its `synced_end` is unset, and it
//! cannot be promoted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{Difference, DifferenceKind, Problem, ProblemKind};
use ottla_base::{LeaderEpoch, Offset};
use ottla_client::offsets::{self, Position};
use ottla_metadata::{CopyEvent, CopyFailure, CopyReport, Topic, TopicState};
use ottla_net::timer;
use ottla_replica::Partition;

use super::PartitionId;
use super::cursor::log_failure;
use super::link::Link;
use crate::health::Subject;
use crate::{problem, verify};

/// The shortest pause between two passes over the partitions, and between two reports of one verdict.
const INTERVAL: Duration = Duration::from_secs(1);

/// The time in which a copy that has caught up must do so again.
const CATCH_UP_MAX: Duration = Duration::from_secs(30);

/// The replicas of the source that a first copy has come from.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Origin {
    /// The epoch of the leader that has sent all of it; `None` if several may have.
    sole_leader: Option<LeaderEpoch>,
    /// This ends the first copy. All later tombstones are new, and stay on every replica for a while.
    pub(super) has_caught_up: bool,
}

/// A spliced copy that this broker leads.
struct Unconfirmed<'a> {
    link: &'a Link,
    id: PartitionId,
    topic: Arc<Topic>,
    replica: Arc<Partition>,
    leader_epoch: LeaderEpoch,
}

impl Origin {
    /// The source's leader of `epoch` has responded, to a copy that `is_empty` or not.
    pub(super) fn on_response(&mut self, epoch: LeaderEpoch, is_empty: bool) {
        if !self.has_caught_up {
            self.sole_leader = (is_empty || self.sole_leader == Some(epoch)).then_some(epoch);
        }
    }

    /// True if the first copy is over, and has come from one replica.
    pub(super) fn is_whole(self) -> bool {
        self.has_caught_up && self.sole_leader.is_some()
    }

    /// True if it is over, and may have come from several.
    pub(super) fn is_spliced(self) -> bool {
        self.has_caught_up && self.sole_leader.is_none()
    }
}

/// Checks the spliced copies of `link`, one at a time, for as long as the future lives.
pub(super) async fn check_all(link: Arc<Link>) {
    let mut problems = BTreeMap::new();
    let note = |problems: &BTreeMap<PartitionId, Problem>| {
        link.context.health.set_problems(
            link.mirror.mirror_id,
            Subject::FirstCopies,
            problems.values().cloned().collect(),
        );
    };
    loop {
        let mut pause = INTERVAL;
        for copy in link.context.progress.spliced().into_iter().filter_map(|id| Unconfirmed::find(&link, id)) {
            let began_at = timer::now();
            problems.remove(&copy.id);
            if let Err(Problem { kind, message }) = copy.check().await {
                let message =
                    format!("failed to check the first copy of {}: {message}", copy.replica.topic_partition());
                problems.insert(copy.id, Problem::new(kind, message));
                // A comparison that fails late must not keep the source busy.
                pause = pause.max(began_at.elapsed());
            }
            note(&problems);
        }
        timer::sleep(pause).await;
        problems.retain(|id, _| Unconfirmed::find(&link, *id).is_some());
        note(&problems);
    }
}

impl<'a> Unconfirmed<'a> {
    /// The copy of the partition `id`, if it needs a check now.
    fn find(link: &'a Link, id: PartitionId) -> Option<Unconfirmed<'a>> {
        let topic = link.context.cluster.image().topics.by_id(id.topic_id)?.clone();
        let copy = topic.mirror.as_ref().filter(|copy| copy.topic.mirror_id == link.mirror.mirror_id)?;
        let stored = copy.partition(id.partition);
        let is_copied = copy.topic.state == TopicState::Mirroring && stored.start.is_some() && stored.failure.is_none();
        let replica = link.context.partitions.get_by_id(id.topic_id, id.partition).ok()?;
        let leader_epoch = replica.leader_epoch().ok()?;
        // The replica's settings are at hand, but the comparison goes by those of the metadata.
        let is_compacted = replica.config().rules.is_compacted && link.context.is_compacted(&topic);
        (is_copied && stored.synced_end.is_none() && is_compacted).then_some(Unconfirmed {
            link,
            id,
            topic,
            replica,
            leader_epoch,
        })
    }

    /// Confirms the copy, or fails it.
    async fn check(&self) -> Result<(), Problem> {
        let began_at = self.link.context.clock.wall();
        let source_stable_end = self.source_offset(Position::StableEnd).await?;
        let source_start = self.source_offset(Position::Beginning).await?;
        let source_end = self.source_offset(Position::End).await?;
        _ = timer::timeout(CATCH_UP_MAX, self.replica.wait_for_high_watermark(source_end)).await;
        if self.replica.high_watermark() < source_end {
            return Err(Problem::new(ProblemKind::Other, "it has fallen behind again"));
        }
        // A last stable offset is never below the log start, even if a transaction is.
        let lacks_marker = self.replica.last_stable_offset().max(source_start) < source_stable_end;
        if !lacks_marker && !self.differs().await? {
            self.report(CopyEvent::Synced(began_at, source_end)).await;
        } else if self.is_current() {
            log_failure(&self.replica, CopyFailure::TombstonesMissed);
            self.report(CopyEvent::Failed(CopyFailure::TombstonesMissed)).await;
        }
        Ok(())
    }

    async fn source_offset(&self, position: Position) -> Result<Offset, Problem> {
        let partition = self.id.partition.0;
        let found = offsets::find(&self.link.source, self.topic.name.as_str(), &[partition], position).await;
        let offset = found.map_err(|error| problem::of_client(&error))?.remove(&partition);
        offset.map(Offset).ok_or_else(|| Problem::new(ProblemKind::Other, "the source has not told its offsets"))
    }

    /// A key that is deleted and compacted away during a comparison looks like a difference, but only in that one.
    async fn differs(&self) -> Result<bool, Problem> {
        let first = self.differences().await?;
        let second = if first.is_empty() { Vec::new() } else { self.differences().await? };
        match second.iter().any(|difference| first.contains(difference)) {
            false if !second.is_empty() => Err(Problem::new(ProblemKind::Other, "the source compacts it too quickly")),
            differs => Ok(differs),
        }
    }

    async fn differences(&self) -> Result<Vec<Difference>, Problem> {
        let Link { context, mirror, .. } = self.link;
        let throttle = |bytes| self.link.throttle(bytes);
        let differences = verify::compare_partition(context, mirror, &self.topic, self.id.partition, &throttle).await?;
        if differences.iter().any(|it| matches!(it.kind, DifferenceKind::Changed | DifferenceKind::SourceEnds)) {
            // The fetcher finds out why.
            return Err(Problem::new(ProblemKind::Other, "the source has another log"));
        }
        Ok(differences)
    }

    /// Repeats the report until it has an effect, because another check would read the whole partition again.
    async fn report(&self, event: CopyEvent) {
        let report = CopyReport {
            topic_id: self.id.topic_id,
            partition: self.id.partition,
            leader_epoch: self.leader_epoch,
            event,
        };
        loop {
            self.link.report(vec![report.clone()]).await;
            if !self.is_current() {
                return;
            }
            timer::sleep(INTERVAL).await;
        }
    }

    fn is_current(&self) -> bool {
        Unconfirmed::find(self.link, self.id).is_some_and(|now| now.leader_epoch == self.leader_epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The origin of a copy that catches up after responses with these epochs, each with true if the log was empty.
    fn origin_after(responses: &[(i32, bool)]) -> Origin {
        let mut origin = Origin::default();
        responses.iter().for_each(|(epoch, is_empty)| origin.on_response(LeaderEpoch(*epoch), *is_empty));
        assert!(!origin.is_whole() && !origin.is_spliced());
        Origin { has_caught_up: true, ..origin }
    }

    #[test]
    fn copy_is_whole_only_if_one_leader_is_known_to_have_sent_all_records() {
        assert!(origin_after(&[(1, true), (2, true), (2, false)]).is_whole());
        assert!(origin_after(&[(1, true), (1, false), (2, false), (2, false)]).is_spliced());
        assert!(origin_after(&[(1, false), (1, false)]).is_spliced());
    }

    #[test]
    fn election_after_catching_up_changes_nothing() {
        let mut origin = origin_after(&[(1, true)]);
        origin.on_response(LeaderEpoch(9), false);
        assert!(origin.is_whole());
    }
}
