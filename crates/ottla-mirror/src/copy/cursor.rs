//! [`Cursor`]: the copy of one partition, in one of our leader epochs. It sends and appends nothing itself.
//!
//! ```text
//!   Locate ──► Probe ──► Report(Began) ──► Align ──► Verify ◄──► Copy
//!                                            ▲         │  ▲        │
//!                          an append fails ──┘         │  └── Diagnose
//!                                                      ▼           │
//!                                               Report(Failed) ◄───┘
//! ```
//!
//! Records are appended only in [`Step::Copy`], and every change of either leader leads through [`Step::Verify`].
//! Between the two comes [`Step::Compare`].

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::{LeaderEpoch, Offset, Timestamp, TopicId};
use ottla_metadata::{
    CopyEvent, CopyFailure, CopyReport, CopyStart, Image, MirroredPartition, SourceEpoch, TopicMirror, TopicState,
};
use ottla_net::timer::{self, Instant};
use ottla_protocol::messages::TopicName;
use ottla_replica::{Error, MirrorPosition, Partition};
use ottla_storage::is_epoch_jump;

use super::PartitionId;
use super::progress::{Observations, ProgressTable};
use crate::divergence::Agreement;
use crate::queries::Target;

/// The bounds on the delay before a step is repeated. It doubles with each failure.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(20);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);

/// The time for which the source must insist on a failure. A broker with stale metadata, or a leader that is about to
/// hand over to a replica with more records, says the same for a moment.
const CONFIRMATION_TIME: Duration = Duration::from_secs(5);

/// The next thing to do for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Ask for the source's log start offset.
    Locate,
    /// Fetch from that offset, to see if it lies inside a batch.
    Probe(Offset),
    /// Ask if the source ends at that offset. A new leader serves nothing until its high watermark has caught up, and only
    /// ListOffsets says so (KIP-207).
    ConfirmEmpty(Offset),
    /// Tell the controller, until the image shows the effect.
    Report(CopyEvent),
    /// Find the end of the local log.
    Align,
    /// Ask if the source's leader has all that was fetched so far.
    Verify(MirrorPosition),
    /// Fetch the last batch of the copy again, to see if it is still the same.
    Compare(MirrorPosition),
    /// Fetch and append.
    Copy(MirrorPosition),
    /// Ask for the source's offsets, because the position is not among them.
    Diagnose(MirrorPosition),
    /// Nothing: this broker does not copy the partition in this epoch any more.
    Gone,
}

/// The copy of one partition.
pub(super) struct Cursor {
    pub(super) replica: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) name: TopicName,
    pub(super) source_topic_id: Option<TopicId>,
    /// The epoch of the source's leader, which fences all requests.
    pub(super) source_leader_epoch: LeaderEpoch,
    /// The one in which [`Step::Compare`] has last passed.
    pub(super) compared_in: LeaderEpoch,
    pub(super) stored: MirroredPartition,
    pub(super) step: Step,
    pub(super) observations: Observations,
    /// The offset that the high watermark must reach before the next fetch: the end of the last append but one.
    pub(super) awaited: Offset,
    /// The source's log start offset in the last response, and the one that the replica knows.
    pub(super) source_log_start: Offset,
    noted_log_start: Offset,
    keeps_records: bool,
    /// True from the beginning of the copy until it has fetched a record or found none to fetch. Retention in the source
    /// only moves its beginning meanwhile.
    pub(super) is_untouched: bool,
    /// A time after which the source may have removed tombstones for the local records, and before which it has not.
    pub(super) intact_at: Option<Timestamp>,
    /// The [seam](MirroredPartition::seam) that further records make.
    pub(super) seam: Option<Offset>,
    retry_at: Option<Instant>,
    retry_delay: Duration,
    suspicion: Option<(CopyFailure, Instant)>,
}

impl Cursor {
    pub(super) fn new(
        replica: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        copy: &TopicMirror,
        progress: &ProgressTable,
    ) -> Cursor {
        let partition = replica.topic_partition().partition;
        let stored = copy.partition(partition).clone();
        Cursor {
            leader_epoch,
            name: ottla_client::topic_name(replica.topic_partition().topic.as_str()),
            source_topic_id: copy.topic.source_topic_id,
            source_leader_epoch: LeaderEpoch::NONE,
            compared_in: LeaderEpoch::NONE,
            step: first_step(&stored),
            stored,
            observations: progress.open(PartitionId::of(&replica)),
            awaited: Offset::ZERO,
            source_log_start: Offset::ZERO,
            noted_log_start: Offset::ZERO,
            keeps_records: copy.topic.keep_ms.is_some(),
            is_untouched: false,
            intact_at: None,
            seam: None,
            retry_at: None,
            retry_delay: RETRY_DELAY_MIN,
            suspicion: None,
            replica,
        }
    }

    pub(super) fn id(&self) -> PartitionId {
        PartitionId::of(&self.replica)
    }

    pub(super) fn partition(&self) -> i32 {
        self.replica.topic_partition().partition.0
    }

    pub(super) fn topic(&self) -> &str {
        self.replica.topic_partition().topic.as_str()
    }

    /// The partition in the source, fenced by the epoch of the leader that the cursor knows.
    pub(super) fn target(&self) -> Target<'_> {
        Target { topic: self.topic(), partition: self.partition(), leader_epoch: self.source_leader_epoch }
    }

    pub(super) fn is_gone(&self) -> bool {
        self.step == Step::Gone
    }

    /// The time before which the step is not repeated, if that is after `now`.
    pub(super) fn delayed_until(&self, now: Instant) -> Option<Instant> {
        self.retry_at.filter(|at| *at > now)
    }

    /// The step, unless it is delayed.
    pub(super) fn due_step(&self, now: Instant) -> Option<&Step> {
        self.delayed_until(now).is_none().then_some(&self.step)
    }

    /// Takes the partition's state from `image`. Returns false if the cursor is gone.
    pub(super) fn follow(&mut self, image: &Image) -> bool {
        let Some(stored) = self.state_in(image) else {
            self.step = Step::Gone;
            return false;
        };

        let has_new_start = stored.start != self.stored.start;
        self.stored.clone_from(stored);
        if has_new_start {
            self.advance(first_step(stored));
        }

        self.check_invariants();
        true
    }

    /// The partition's state in `image`; `None` if this cursor must not copy it any more.
    fn state_in<'a>(&self, image: &'a Image) -> Option<&'a MirroredPartition> {
        let PartitionId { topic_id, partition } = self.id();
        if self.is_gone() || image.partition(topic_id, partition)?.leader_epoch != self.leader_epoch {
            return None;
        }

        let copy = image.topics.by_id(topic_id)?.mirror.as_deref()?;
        let stored = copy.partition(partition);
        if copy.topic.state != TopicState::Mirroring || stored.failure.is_some() {
            return None;
        }
        Some(stored)
    }

    /// The offset to fetch for a log that ends at `position`.
    pub(super) fn fetch_offset(&self, position: MirrorPosition) -> Offset {
        self.stored.start.map_or(position.offset, |start| start.offset.max(position.offset))
    }

    pub(super) fn report(&self, event: CopyEvent) -> CopyReport {
        let PartitionId { topic_id, partition } = self.id();
        CopyReport { topic_id, partition, leader_epoch: self.leader_epoch, event }
    }

    /// The report of [`Step::Report`].
    pub(super) fn pending_report(&self) -> Option<CopyReport> {
        if let Step::Report(event) = &self.step { Some(self.report(event.clone())) } else { None }
    }

    /// The arguments for [`Partition::follow_log_start`], if that has anything to do.
    pub(super) fn log_starts_to_follow(&self, is_deletion_paused: bool) -> Option<(Offset, Offset)> {
        let keeps_records = self.keeps_records || is_deletion_paused;
        let log_start = if keeps_records { self.stored.start?.offset } else { self.source_log_start };
        let is_behind = self.replica.log_start_offset() < log_start.min(self.replica.high_watermark());
        (is_behind || self.noted_log_start != self.source_log_start).then_some((self.source_log_start, log_start))
    }

    /// Shows operators why the copy stands still, or that it does not.
    pub(super) fn show(&self, problem: Option<Problem>) {
        self.observations.set_problem(problem);
    }

    /// Goes on to `step` at once.
    pub(super) fn advance(&mut self, step: Step) {
        self.step = step;
        self.retry_at = None;
        self.check_invariants();
    }

    /// Repeats the step later. What was verified no longer is, because the source's leader may have changed.
    pub(super) fn retry(&mut self, problem: Option<Problem>) {
        self.doubt();
        self.retry_at = Some(timer::now() + self.retry_delay);
        self.retry_delay = (self.retry_delay * 2).min(RETRY_DELAY_MAX);
        self.check_invariants();

        if problem.is_some() {
            self.show(problem);
        }
    }

    pub(super) fn begin(&mut self, start: CopyStart, now: Timestamp) {
        self.is_untouched = true;
        self.observations.on_begin();
        self.advance(Step::Report(CopyEvent::Began(start, now)));
    }

    pub(super) fn fail(&mut self, failure: CopyFailure) {
        if matches!(self.step, Step::Report(CopyEvent::Failed(_)) | Step::Gone) {
            return;
        }
        log_failure(&self.replica, failure);
        self.show(Some(Problem::new(ProblemKind::Other, failure)));
        self.advance(Step::Report(CopyEvent::Failed(failure)));
    }

    /// The source has deleted the records from `position` to `log_start`. Like a follower, the copy drops its own and goes on
    /// there, unless it is meant to keep what the source deletes.
    pub(super) fn on_overtaken(&mut self, position: Offset, log_start: Offset, image: &Image) {
        if self.keeps_records || image.is_deletion_paused() {
            return self.fail(CopyFailure::Overtaken { position, log_start });
        }

        tracing::warn!(
        code = "mirror-records-skipped",
        partition = %self.replica.topic_partition(),
        from = position.0,
        to = log_start.0,
        "the source has deleted records before they were copied; continuing at its log start"
        );
        self.advance(Step::Probe(log_start));
    }

    /// Fails if the source has given cause for that during [`CONFIRMATION_TIME`], and retries until then.
    pub(super) fn suspect(&mut self, failure: CopyFailure) {
        let (_, since) = *self.suspicion.get_or_insert((failure, timer::now()));
        if timer::now() >= since + CONFIRMATION_TIME {
            self.fail(failure);
        } else {
            self.retry(Some(Problem::new(ProblemKind::Other, format!("checking whether {failure}"))));
        }
    }

    /// The source's metadata has the topic, and a leader in `epoch`.
    pub(super) fn on_routed(&mut self, epoch: LeaderEpoch) {
        self.suspicion.take_if(|(failure, _)| *failure == CopyFailure::Recreated);
        if std::mem::replace(&mut self.source_leader_epoch, epoch) != epoch {
            self.doubt();
            self.retry_at = None;
        }
        self.check_invariants();
    }

    /// The source's leader has said where the stored epoch ends.
    pub(super) fn on_epoch_end(&mut self, position: MirrorPosition, seen: SourceEpoch, found: SourceEpoch) {
        match Agreement::of(self.fetch_offset(position), seen, found) {
            Some(Agreement::Same) => self.on_verified(position),
            Some(Agreement::DiffersFrom(end)) => self.suspect(CopyFailure::Truncated { end }),
            None => {
                let message = format!("the source's leader does not know the epoch {} of fetched records", seen.epoch);
                self.retry(Some(Problem::new(ProblemKind::Other, message)));
            }
        }
    }

    pub(super) fn on_verified(&mut self, position: MirrorPosition) {
        self.suspicion = None;
        self.advance(Step::Compare(position));
    }

    /// The source has deleted the last batch of the copy, which ends at `end`, and its epoch with it. Nothing shows any more
    /// that the log is the same, if the source has no topic ids or was restored since.
    pub(super) fn on_last_batch_deleted(&mut self, end: Offset) {
        let known_epoch = self.stored.source_epoch.map(|seen| seen.epoch.max(self.compared_in));
        if known_epoch.is_some_and(|known| is_epoch_jump(known, self.source_leader_epoch)) {
            // It may have deleted other records at these offsets.
            self.fail(CopyFailure::Truncated { end });
        } else if self.source_topic_id.is_none() && self.keeps_records {
            self.seam = Some(end);
        }
    }

    /// The replica has appended what there was, and knows `source_log_start`.
    pub(super) fn on_appended(&mut self, before: MirrorPosition, after: MirrorPosition) {
        if after != before {
            self.awaited = before.offset;
        }
        self.noted_log_start = self.source_log_start;
        self.retry_delay = RETRY_DELAY_MIN;
        self.show(None);
        self.advance(Step::Copy(after));
    }

    pub(super) fn on_replica_error(&mut self, error: &Error) {
        let kind = match error {
            Error::NotLeader | Error::Deleted | Error::OffsetNotAvailable { .. } | Error::LogEndMoved => None,
            Error::NotEnoughReplicas(_) => Some(ProblemKind::NotEnoughReplicas),
            _ if error.is_no_space() => Some(ProblemKind::DiskFull),
            _ => Some(ProblemKind::Other),
        };
        self.step = Step::Align;
        self.retry(kind.map(|kind| Problem::new(kind, error)));
    }

    fn doubt(&mut self) {
        if let Step::Compare(position) | Step::Copy(position) | Step::Diagnose(position) = self.step {
            self.step = Step::Verify(position);
        }
    }

    /// Asserts, in debug builds, that the step agrees with the rest of the cursor. Called after every change of it.
    fn check_invariants(&self) {
        debug_assert!((RETRY_DELAY_MIN..=RETRY_DELAY_MAX).contains(&self.retry_delay), "the backoff is bounded");

        match &self.step {
            Step::Verify(position) | Step::Compare(position) | Step::Copy(position) | Step::Diagnose(position) => {
                debug_assert!(self.stored.start.is_some(), "nothing is copied before the metadata has the start");
                debug_assert_eq!(position.leader_epoch, self.leader_epoch, "the cursor's epoch fences each append");
                debug_assert!(self.awaited <= position.offset, "the cursor waits only for records that it has copied");
            }
            Step::Report(CopyEvent::Began(start, _)) => {
                debug_assert!(start.base_offset <= start.offset, "the log begins no later than the copy");
            }
            Step::Locate | Step::Probe(_) | Step::ConfirmEmpty(_) | Step::Report(_) | Step::Align | Step::Gone => {}
        }
    }
}

pub(super) fn log_failure(replica: &Partition, failure: CopyFailure) {
    tracing::error!(
        code = "mirror-partition-failed",
        partition = %replica.topic_partition(),
        reason = %failure,
        "stopped mirroring the partition; its records stay readable"
    );
}

fn first_step(stored: &MirroredPartition) -> Step {
    if stored.start.is_some() { Step::Align } else { Step::Locate }
}
