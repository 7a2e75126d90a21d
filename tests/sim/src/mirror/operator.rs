//! [`Operator`]: administers the mirror and the source's topics, through `ottla-admin`. Every step retries until it
//! succeeds, so the caller sets a deadline.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use ottla_admin::Admin;
use ottla_admin::mirrors::{CopyState, MirrorDescription, Promotion};
use ottla_base::Entropy;
use ottla_metadata::MirrorSpec;
use ottla_net::timer;

use super::client::{Client, Isolation};
use super::plan::{ADDED, Course, FIRST, FRAGILE, LATE, MIRROR, PRUNED, Plan};
use super::site::Site;
use crate::client::topics;
use crate::journal::{Journal, PartitionId};
use crate::options::one_of;

/// The time for which one command waits for a failover.
const FAILOVER_WAIT: Duration = Duration::from_secs(3);

/// The default of `ottla mirror promote --wait`.
const PROMOTION_WAIT: Duration = Duration::from_secs(60);

const RETRY_DELAY: Duration = Duration::from_millis(300);

/// The operator of both clusters.
pub(super) struct Operator {
    pub(super) source: Client,
    pub(super) copy: Client,
    pub(super) source_admin: Admin,
    pub(super) admin: Admin,
    pub(super) journal: Journal,

    spec: MirrorSpec,
}

/// A change while the mirror runs.
#[derive(Clone, Copy, Debug)]
enum Chore {
    AddTopic,
    AddPartition,
    DeleteRecords,
    Pause,
}

impl Operator {
    pub(super) fn new(source: &Site, destination: &Site, keep_ms: Option<u64>) -> Operator {
        let connections = one_of(&destination.world.entropy, &[1, 1, 2]);
        Operator {
            source: source.new_client("operator"),
            copy: destination.new_client("operator"),
            source_admin: source.new_admin(),
            admin: destination.new_admin(),
            journal: source.world.journal.clone(),

            spec: MirrorSpec { connections, keep_ms, copies_schemas: true, ..MirrorSpec::of(MIRROR) },
        }
    }

    /// Creates the topic of `partition` in the source, with one partition.
    pub(super) async fn create_topic(&mut self, partition: PartitionId) {
        let topic = self.source.context.topics[partition.topic].clone();
        topics::create(&mut self.source.context.cluster, &self.journal, &topic.name, 1, &topic.configs).await;
    }

    /// Creates the mirror, and waits until it has its first topics.
    pub(super) async fn create_mirror(&self) {
        self.retry("create", || self.admin.create_mirror(MIRROR, &self.spec)).await;
        while self.describe().await.topics.len() < FIRST.len() {
            timer::sleep(RETRY_DELAY).await;
        }
    }

    /// Does up to `count` chores, in any order.
    pub(super) async fn do_chores(&mut self, count: usize) {
        let mut chores = vec![Chore::AddTopic, Chore::AddPartition, Chore::DeleteRecords, Chore::Pause];
        for _ in 0..count.min(chores.len()) {
            self.source.rest(1200).await;
            match chores.swap_remove(self.source.context.entropy.below(chores.len() as u64) as usize) {
                Chore::AddTopic => self.create_topic(LATE).await,
                Chore::AddPartition => self.add_partition().await,
                Chore::DeleteRecords => self.delete_copied_records().await,
                Chore::Pause => {
                    self.pause().await;
                    self.source.rest(2000).await;
                    self.resume(false).await;
                }
            }
        }
    }

    pub(super) async fn pause(&self) {
        self.retry("pause", || self.admin.pause_mirror(MIRROR)).await;
    }

    pub(super) async fn resume(&self, skips_gaps: bool) {
        self.retry("resume", || self.admin.resume_mirror(MIRROR, skips_gaps)).await;
    }

    pub(super) async fn describe(&self) -> MirrorDescription {
        self.retry("describe", || self.admin.describe_mirror(MIRROR)).await
    }

    /// Deletes the source's records below `offset`. It reads them first, for the comparison with the copy.
    pub(super) async fn delete_records(&mut self, partition: PartitionId, offset: i64) {
        self.source.read(partition, 0, Isolation::Uncommitted).await;
        self.source.ledger.lock().deleted.insert(partition, offset);
        let topic = self.source.context.topic_of(partition);
        let offsets = BTreeMap::from([(partition.partition, offset)]);
        loop {
            let results = self.retry("delete records", || self.source_admin.delete_records(topic, &offsets)).await;
            if results.values().all(Result::is_ok) {
                return;
            }
            timer::sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until the copy of `partition` has all that the source has acknowledged, and has followed its deletions.
    pub(super) async fn await_copy(&mut self, partition: PartitionId) {
        // With `--keep`, a copy drops records only when it skips a gap.
        let follows = self.spec.keep_ms.is_none() || partition == FRAGILE;
        let log_start_offset = if follows { self.source.ledger.lock().deleted_below(partition) } else { 0 };
        let end = self.source.ledger.lock().end(partition);
        for attempt in 1u32.. {
            let copy = self.copy.try_read(partition, i64::MAX, Isolation::Uncommitted).await;
            if copy.is_some_and(|copy| copy.high_watermark >= end && copy.log_start_offset >= log_start_offset) {
                return;
            }
            if attempt.is_multiple_of(8) {
                self.undo_late_pause().await;
            }
            timer::sleep(RETRY_DELAY).await;
        }
    }

    /// Makes one attempt at a promotion. Returns true if it has begun.
    pub(super) async fn try_promote(&self, wait: Duration) -> bool {
        let promotion = self.admin.promote_mirror(MIRROR, &[], false, wait).await;
        self.journal.trace(format_args!("promote: {promotion:?}"));
        matches!(promotion, Ok(Promotion::Begun(_)))
    }

    /// Begins the end that `plan` has for each topic.
    pub(super) async fn end_mirror(&self, plan: &Plan) {
        if plan.course != Course::Promote {
            self.source.rest(1500).await;
            return self.fail_over().await;
        }
        if plan.has_lasting_failure() {
            let topics = [self.copy.context.topic_of(FRAGILE).to_owned()];
            self.retry("failover of a topic", || self.admin.fail_over_mirror(MIRROR, &topics, FAILOVER_WAIT)).await;
        }
        while !self.try_promote(PROMOTION_WAIT).await {
            self.undo_late_pause().await;
            timer::sleep(RETRY_DELAY).await;
        }
    }

    /// Fails the whole mirror over.
    pub(super) async fn fail_over(&self) {
        self.retry("failover", || self.admin.fail_over_mirror(MIRROR, &[], FAILOVER_WAIT)).await;
    }

    /// Repeats `attempt` until it succeeds.
    pub(super) async fn retry<T, E: Debug, F>(&self, what: &str, attempt: impl Fn() -> F) -> T
    where
        F: Future<Output = Result<T, E>>,
    {
        loop {
            match Box::pin(attempt()).await {
                Ok(value) => {
                    self.journal.trace(format_args!("{what}: done"));
                    return value;
                }
                Err(error) => self.journal.trace(format_args!("{what}: {error:?}")),
            }
            timer::sleep(RETRY_DELAY).await;
        }
    }

    async fn add_partition(&self) {
        let (topic, count) = (self.source.context.topic_of(ADDED), Some(ADDED.partition + 1));
        self.retry("add a partition", || self.source_admin.alter_topic(topic, count, &[], false)).await;
    }

    /// Deletes only records that the copy has served, so its failure would have no cause.
    async fn delete_copied_records(&mut self) {
        let copied = self.copy.ledger.lock().end(PRUNED);
        let offset = copied - self.source.context.entropy.below(4) as i64;
        let log_start_offset = self.source.ledger.lock().deleted_below(PRUNED);
        if offset > log_start_offset {
            self.delete_records(PRUNED, offset).await;
        }
    }

    /// A request that a fault has held back may arrive after later ones.
    async fn undo_late_pause(&self) {
        let summary = self.describe().await.summary;
        self.journal.trace(format_args!("{summary:?}"));
        // The state of a paused mirror with a failed partition is that of the partition.
        if matches!(summary.state, CopyState::Paused | CopyState::Failed) {
            self.resume(false).await;
        }
    }
}
