//! The last look at each cluster, and the verdict on the destination.

use std::collections::{BTreeMap, BTreeSet};

use ottla_admin::{Admin, TopicPartition};
use ottla_base::PartitionIndex;
use ottla_metadata::{MirroredPartition, TopicState};
use ottla_records::{Batch, EndTxnMarker};

use super::client::{Contents, Isolation};
use super::plan::{COMPACTED, Course, FRAGILE, MISLED_GROUP, TABLE};
use super::verdict::Judge;
use super::{Run, tombstones};
use crate::journal::PartitionId;
use crate::run::judge_disks;
use crate::stored::read_replica;

/// The committed offset of each group in each partition.
type GroupOffsets = BTreeMap<(&'static str, PartitionId), i64>;

/// The state in which the source has ended.
pub(super) struct SourceEnd {
    high_watermarks: BTreeMap<PartitionId, i64>,
    offsets: GroupOffsets,
}

impl Run {
    /// Reads the source, checks that only its own clients have written to it, and stops it.
    pub(super) async fn close_source(&mut self) -> SourceEnd {
        self.source.abort_clients();
        let mut high_watermarks = BTreeMap::new();
        tombstones::read(&mut self.operator.source).await;
        for partition in self.source.partitions().into_iter().filter(|it| *it != TABLE) {
            let end = match partition == FRAGILE && self.plan.has_lasting_failure() {
                true => self.operator.source.ledger.lock().end(FRAGILE),
                false => self.operator.source.read(partition, 0, Isolation::Uncommitted).await.high_watermark,
            };
            high_watermarks.insert(partition, end);
        }
        let offsets = self.group_offsets(&self.operator.source_admin).await;
        if let Err(what) = self.check_source_is_unwritten(&offsets) {
            self.operator.journal.violation(format_args!("the source has {what}"));
        }
        self.source.await_replicas().await;
        let stopped = self.source.nemesis.stop_all(&mut self.source.world).await;
        let ends = high_watermarks.iter().filter(|(partition, _)| ![COMPACTED, FRAGILE].contains(partition));
        judge_disks(&self.source.world, &stopped, ends.map(|(partition, end)| (*partition, *end)));
        SourceEnd { high_watermarks, offsets }
    }

    /// Reads the destination through a consumer, stops it, and reads its disks.
    pub(super) async fn judge(&mut self, source_end: &SourceEnd) {
        let verdicts = [self.judge_table().await, self.judge_jobs().await, self.judge_schemas().await];
        for what in verdicts.into_iter().filter_map(Result::err) {
            self.operator.journal.violation(format_args!("in the destination, {what}"));
        }
        let mut served = BTreeMap::new();
        for partition in self.destination.partitions().into_iter().filter(|it| *it != TABLE) {
            // The last commit is acknowledged before its markers are written. The first read waits for them.
            self.operator.copy.read(partition, 0, Isolation::Committed).await;
            let contents = self.operator.copy.read(partition, 0, Isolation::Committed).await;
            served.insert(partition, (contents, self.copy_of(partition)));
        }
        let offsets = self.group_offsets(&self.operator.admin).await;
        let misled = self.operator.retry("fetch offsets", || self.operator.admin.committed_offsets(MISLED_GROUP)).await;
        if !misled.is_empty() {
            self.operator.journal.violation(format_args!("group {MISLED_GROUP} skips records: it is at {misled:?}"));
        }
        self.destination.await_replicas().await;
        let stopped = self.destination.nemesis.stop_all(&mut self.destination.world).await;
        let ends = served.iter().map(|(partition, (contents, _))| (*partition, contents.high_watermark));
        judge_disks(&self.destination.world, &stopped, ends.filter(|(partition, _)| *partition != COMPACTED));

        let missing = source_end.high_watermarks.keys().find(|partition| !served.contains_key(*partition));
        if let Some(partition) = missing.filter(|_| self.plan.course != Course::EarlyFailover) {
            self.operator.journal.violation(format_args!("{partition} is not mirrored"));
        }
        for (partition, (contents, copy)) in &served {
            let last_look = LastLook { partition: *partition, contents, offsets: &offsets, stopped: &stopped };
            if let Err(what) = self.judge_partition(&last_look, copy.as_ref(), source_end) {
                self.operator.journal.violation(format_args!("{partition}: {what}"));
            }
        }
    }

    /// The states of the topic and the partition in the destination's metadata, if a mirror has created them.
    pub(super) fn copy_of(&self, partition: PartitionId) -> Option<(TopicState, MirroredPartition)> {
        let image = self.destination.image();
        let copy = image.topics.by_name(self.operator.copy.context.topic_of(partition))?.mirror.as_ref()?;
        Some((copy.topic.state, copy.partition(PartitionIndex(partition.partition)).clone()))
    }

    /// The mirrored end of `partition`; `None` if a failover came before its topic. Errors: it has not ended well.
    pub(super) fn mirrored_end(&self, partition: PartitionId) -> Result<Option<i64>, String> {
        match self.copy_of(partition) {
            Some((_, MirroredPartition { end: Some(end), failure: None, .. })) => Ok(Some(end.mirrored_end.0)),
            None if self.plan.course == Course::EarlyFailover => Ok(None),
            copy => Err(format!("{partition} has ended as {copy:?}")),
        }
    }

    fn judge_partition(
        &mut self,
        look: &LastLook<'_>,
        copy: Option<&(TopicState, MirroredPartition)>,
        source_end: &SourceEnd,
    ) -> Result<(), String> {
        let (partition, ending) = (look.partition, self.plan.ending(look.partition));
        let (state, stored) = copy.ok_or("no mirror has created it")?;
        let end = stored.end.as_ref().filter(|_| *state == TopicState::Promoted(ending));
        let end = end.ok_or_else(|| format!("is {state:?} after a {ending:?}: {stored:?}"))?;
        if stored.failure.is_some() != (partition == FRAGILE && self.plan.has_lasting_failure()) {
            return Err(format!("has ended with the failure {:?}", stored.failure));
        }
        let (source, destination) = (self.source.client.ledger.lock(), self.destination.client.ledger.lock());
        let high_watermark = source_end.high_watermarks.get(&partition).copied().unwrap_or(0);
        let judge =
            Judge { partition, source: &source, destination: &destination, ending, end, source_end: high_watermark };
        *self.exercised.entry(super::COLLISIONS).or_default() += judge.collisions();
        *self.exercised.entry(super::ABORTS).or_default() += end.aborted.len();
        judge.check_served(look.contents)?;
        for node in look.stopped {
            let batches = self.stored_batches(*node, partition)?;
            judge
                .check_stored(&batches, look.contents.log_start_offset)
                .map_err(|what| format!("node {node}: {what}"))?;
        }
        for (key, attempts) in source.commits.iter().filter(|((_, of), _)| *of == partition) {
            // A failover raises an offset to the log start, where the group would go on anyway.
            let highest = attempts.iter().copied().fold(look.contents.log_start_offset, i64::max);
            let (offset, original) = (look.offsets.get(key).copied(), source_end.offsets.get(key).copied());
            judge.check_group(offset, original, highest).map_err(|what| format!("group {} {what}", key.0))?;
        }
        Ok(())
    }

    fn stored_batches(&self, node: usize, partition: PartitionId) -> Result<Vec<Batch>, String> {
        let name = format!("{}-{}", self.operator.copy.context.topic_of(partition), partition.partition);
        let replica = read_replica(self.destination.world.nodes[node].disk(), node, &name)?;
        let batches = replica.ok_or_else(|| format!("node {node} has no replica"))?.batches;
        batches.into_iter().map(|batch| Batch::parse(batch.bytes).map_err(|error| error.to_string())).collect()
    }

    /// The offsets, in the cluster of `admin`, of all groups that have committed in the source.
    pub(super) async fn group_offsets(&self, admin: &Admin) -> GroupOffsets {
        let context = &self.operator.source.context;
        let groups = BTreeSet::from_iter(self.source.client.ledger.lock().commits.keys().map(|(group, _)| *group));
        let mut offsets = GroupOffsets::new();
        for group in groups {
            let committed = self.operator.retry("fetch offsets", || admin.committed_offsets(group)).await;
            for partition in context.all_partitions() {
                let offset = committed.get(&TopicPartition::new(context.topic_of(partition), partition.partition));
                offsets.extend(offset.map(|offset| ((group, partition), *offset)));
            }
        }
        offsets
    }

    fn check_source_is_unwritten(&self, offsets: &GroupOffsets) -> Result<(), String> {
        let context = &self.operator.source.context;
        let ledger = self.source.client.ledger.lock();
        let planned = context.topics.iter().map(|topic| topic.name.as_str());
        let names =
            Vec::from_iter(planned.chain(["__consumer_offsets", "__transaction_state", "__queue_state", "__schemas"]));
        if let Some(topic) = self.source.image().topics.iter().find(|topic| !names.contains(&topic.name.as_str())) {
            return Err(format!("the topic {}", topic.name));
        }
        for partition in context.all_partitions() {
            if let Some(record) = ledger.records(partition).find(|(_, it)| ledger.fate(partition, *it).is_none()) {
                return Err(format!("the foreign record {record:?} in {partition}"));
            }
        }
        if let Some((partition, offset)) = ledger.omitted.first() {
            return Err(format!("a gap at {partition}@{offset}"));
        }
        let mut batches = ledger.batches.values().flat_map(BTreeMap::values);
        if batches.any(|batch| batch.header().producer_id == EndTxnMarker::PRODUCER_RESET) {
            return Err("a producer reset".to_owned());
        }
        let foreign =
            offsets.iter().find(|(key, offset)| ledger.commits.get(*key).is_none_or(|it| !it.contains(*offset)));
        foreign.map_or(Ok(()), |commit| Err(format!("the foreign commit {commit:?}")))
    }
}

/// All that was read of a partition of the destination.
struct LastLook<'a> {
    partition: PartitionId,
    contents: &'a Contents,
    offsets: &'a GroupOffsets,
    /// The nodes that ran until the end.
    stopped: &'a [usize],
}
