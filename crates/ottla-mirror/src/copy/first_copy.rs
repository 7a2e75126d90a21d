//! The check of a compacted partition's first copy, if that has come from more than one replica of the source.
//!
//! Replicas compact independently. A copy may have got a value from one, and then gone on with another that had long
//! removed both the value and its tombstone. Gaps cannot tell this from ordinary compaction, so once the copy has caught
//! up, its leader compares it with the source key by key. Until a copy is confirmed, its `synced_end` is unset, and it
//! cannot be promoted.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{DifferenceKind, Problem, ProblemKind};
use ottla_base::{LeaderEpoch, Offset};
use ottla_client::offsets::{self, Position};
use ottla_metadata::{CopyEvent, CopyFailure, CopyReport, Topic, TopicState};
use ottla_net::timer;
use ottla_replica::Partition;

use super::cursor::log_failure;
use super::link::Link;
use crate::notes::Subject;
use crate::{problem, verify};

/// The shortest pause between two passes over the partitions.
const INTERVAL: Duration = Duration::from_secs(1);

/// The time in which a copy that has caught up must do so again.
const CATCH_UP_MAX: Duration = Duration::from_secs(30);

/// The replicas of the source that a first copy has come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    /// Perhaps several, and the copy has not caught up yet.
    #[default]
    Several,
    /// Only the leader of this epoch so far.
    One(LeaderEpoch),
    /// Only one, with which it has caught up.
    Whole,
    /// Perhaps several, and it has caught up.
    Spliced,
}

/// A copy that this broker leads, and has to compare.
struct Suspect {
    topic: Arc<Topic>,
    replica: Arc<Partition>,
    leader_epoch: LeaderEpoch,
}

impl Origin {
    /// The origin after a response of the leader in `epoch`.
    pub(super) fn after_response(self, epoch: LeaderEpoch, is_empty: bool) -> Origin {
        match self {
            Origin::Several | Origin::One(_) if is_empty => Origin::One(epoch),
            Origin::One(first) if first != epoch => Origin::Several,
            origin => origin,
        }
    }

    /// The origin once the copy has caught up. All later tombstones are new, and stay on every replica for a while.
    pub(super) fn caught_up(self) -> Origin {
        match self {
            Origin::One(_) | Origin::Whole => Origin::Whole,
            Origin::Several | Origin::Spliced => Origin::Spliced,
        }
    }
}

/// Checks the spliced copies of `link`, one at a time, for as long as the future lives.
pub(super) async fn check_all(link: Arc<Link>) {
    let mut pause = INTERVAL;
    loop {
        timer::sleep(pause).await;
        let mut problems = Vec::new();
        pause = INTERVAL;
        for suspect in suspects(&link) {
            let began_at = timer::now();
            if let Err(Problem { kind, message }) = suspect.check(&link).await {
                let partition = suspect.replica.topic_partition();
                problems.push(Problem::new(kind, format!("failed to check the first copy of {partition}: {message}")));
                // A comparison that fails late must not keep the source busy.
                pause = pause.max(began_at.elapsed());
            }
        }
        link.context.notes.set(link.mirror.mirror_id, Subject::FirstCopies, problems);
    }
}

fn suspects(link: &Link) -> Vec<Suspect> {
    let image = link.context.cluster.image();
    let suspect = |(topic_id, index)| {
        let topic = image.topics.by_id(topic_id)?;
        let copy = topic.mirror.as_ref().filter(|copy| copy.topic.mirror_id == link.mirror.mirror_id)?;
        let stored = copy.partition(index);
        let is_open = copy.topic.state == TopicState::Mirroring && stored.start.is_some() && stored.failure.is_none();
        let replica = link.context.partitions.get_by_id(topic_id, index).ok()?;
        let leader_epoch = replica.leader_epoch().ok()?;
        let is_due = is_open && stored.synced_end.is_none() && replica.config().rules.is_compacted;
        is_due.then(|| Suspect { topic: topic.clone(), replica, leader_epoch })
    };
    link.context.board.spliced().into_iter().filter_map(suspect).collect()
}

impl Suspect {
    /// Confirms the copy, or fails it.
    async fn check(&self, link: &Link) -> Result<(), Problem> {
        let (topic_id, partition) = (self.topic.topic_id, self.replica.topic_partition().partition);
        let began_at = link.context.clock.wall();
        let source_stable_end = self.source_offset(link, Position::StableEnd).await?;
        let source_end = self.source_offset(link, Position::End).await?;
        _ = timer::timeout(CATCH_UP_MAX, self.replica.wait_for_high_watermark(source_end)).await;
        if self.replica.high_watermark() < source_end {
            return Err(Problem::new(ProblemKind::Other, "it has fallen behind again"));
        }
        let lacks_marker = self.replica.last_stable_offset() < source_stable_end;
        let event = if lacks_marker || self.has_other_keys(link).await? {
            log_failure(&self.replica, CopyFailure::TombstonesMissed);
            CopyEvent::Failed(CopyFailure::TombstonesMissed)
        } else {
            CopyEvent::Synced(began_at, source_end)
        };
        link.report(vec![CopyReport { topic_id, partition, leader_epoch: self.leader_epoch, event }]).await;
        Ok(())
    }

    async fn source_offset(&self, link: &Link, position: Position) -> Result<Offset, Problem> {
        let partition = self.replica.topic_partition().partition.0;
        let found = offsets::find(&link.source, self.topic.name.as_str(), &[partition], position).await;
        let offset = found.map_err(|error| problem::of_client(&error))?.remove(&partition);
        offset.map(Offset).ok_or_else(|| Problem::new(ProblemKind::Other, "the source has not told its offsets"))
    }

    async fn has_other_keys(&self, link: &Link) -> Result<bool, Problem> {
        let partition = self.replica.topic_partition().partition;
        let throttle = |bytes| link.throttle(bytes);
        let differences =
            verify::compare_partition(&link.context, &link.mirror, &self.topic, partition, &throttle).await?;
        if differences.iter().any(|it| matches!(it.kind, DifferenceKind::Changed | DifferenceKind::SourceEnds)) {
            // The fetcher finds out why.
            return Err(Problem::new(ProblemKind::Other, "the source has another log"));
        }
        Ok(!differences.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The origin of a copy that catches up after responses with these epochs, each with true if the log was empty.
    fn origin_after(responses: &[(i32, bool)]) -> Origin {
        let respond =
            |origin: Origin, (epoch, is_empty): &(i32, bool)| origin.after_response(LeaderEpoch(*epoch), *is_empty);
        responses.iter().fold(Origin::default(), respond).caught_up()
    }

    #[test]
    fn copy_is_whole_only_if_one_leader_is_known_to_have_sent_all_records() {
        assert_eq!(origin_after(&[(1, true), (2, true), (2, false)]), Origin::Whole);
        assert_eq!(origin_after(&[(1, true), (1, false), (2, false)]), Origin::Spliced);
        assert_eq!(origin_after(&[(1, false), (1, false)]), Origin::Spliced);
    }

    #[test]
    fn election_after_catching_up_changes_nothing() {
        assert_eq!(Origin::Whole.after_response(LeaderEpoch(9), false).caught_up(), Origin::Whole);
    }
}
