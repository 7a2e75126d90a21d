//! The judge of a simulated cluster: after every step it looks at the replica that has changed.
//!
//! | what must hold | in |
//! |---|---|
//! | The ISR and the eligible replicas have every record that a leader's high watermark has passed, with equal bytes. | `check_members` |
//! | An acknowledged batch is below the high watermark, as its leader wrote it. | `check_acknowledged` |
//! | At one offset, readers below the high watermark see one record, from whichever leader, at any time. | `commit` |
//! | Log start ≤ last stable offset ≤ high watermark ≤ log end. | `observe` |
//! | Batches of one offset and leader epoch are equal on all replicas, and so are the epochs that the logs remember. | `check_log` |
//! | Leader epochs do not fall along a log, and are at most that of the replica. One broker appends in each. | `check_log`, `on_append` |
//! | Without an unclean election, no replica's high watermark or log end falls below a high watermark that it knew. | `observe` |
//! | The high watermark of a leader rests while the ISR is below its minimum. | `observe` |

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::{BrokerId, LeaderEpoch, Offset};
use ottla_metadata::ReplicaCondition;

use super::controller::Controller;
use super::node::{Node, Running, read_batches};
use crate::AppendResult;

/// A batch as a log has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredBatch {
    pub(super) base_offset: Offset,
    pub(super) end_offset: Offset,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) bytes: Bytes,
}

/// A replica at the last look.
#[derive(Clone, Debug)]
struct Replica {
    start: u64,
    generation: u64,
    leader_epoch: LeaderEpoch,
    log_start: Offset,
    high_watermark: Offset,
    /// The leader epoch in which the high watermark was learned.
    learned_in: LeaderEpoch,
    /// True if the replica will tell the controller that it has lost records.
    is_lacking: bool,
    batches: Vec<StoredBatch>,
}

#[derive(Default)]
pub(super) struct Judge {
    replicas: BTreeMap<BrokerId, Replica>,
    /// Every batch that was ever seen.
    seen: BTreeMap<(Offset, LeaderEpoch), Bytes>,
    /// The batches below the high watermark of any leader, by base offset.
    committed: BTreeMap<Offset, StoredBatch>,
    appended_by: BTreeMap<LeaderEpoch, BrokerId>,
    /// The number of unclean elections whose loss of records is accounted for.
    rebased: usize,
}

impl Judge {
    pub(super) fn on_append(&mut self, broker_id: BrokerId, leader_epoch: LeaderEpoch) {
        let first = *self.appended_by.entry(leader_epoch).or_insert(broker_id);
        assert_eq!(first, broker_id, "one broker appends in {leader_epoch:?}");
    }

    /// Looks at a replica after a step.
    pub(super) fn observe(&mut self, node: &Node, controller: &Controller) {
        let Some(Running { partition, applied, .. }) = &node.running else { return };
        let Some(assignment) = controller.assignment(*applied, node.broker_id) else { return };
        let (log_start, log_end) = (partition.log().local_start().offset(), partition.log().log_end_offset());
        let (high_watermark, generation) = (partition.high_watermark(), partition.log().generation());
        let last_stable_offset = partition.last_stable_offset();
        assert!(
            log_start <= high_watermark && last_stable_offset <= high_watermark && high_watermark <= log_end,
            "{log_start} <= {last_stable_offset} <= {high_watermark} <= {log_end}"
        );
        let before = self.replicas.remove(&node.broker_id).filter(|before| before.start == node.starts);
        if let Some(before) = &before {
            let was_unclean = |epoch: &LeaderEpoch| *epoch > before.learned_in && *epoch <= assignment.leader_epoch;
            // A leader cannot tell the history of an empty replica that may not lead, and has it begin at its own log start.
            let members = controller.partition();
            let may_lead = members.isr.contains(&node.broker_id) || members.elr.contains(&node.broker_id);
            let has_begun_anew = !may_lead && before.batches.is_empty() && log_start < before.log_start;
            if !has_begun_anew && !controller.unclean_epochs.iter().any(was_unclean) {
                let known = before.high_watermark;
                assert!(high_watermark >= known, "the high watermark went back from {known} to {high_watermark}");
            }
            let in_sync = assignment.replicas.iter().filter(|replica| replica.is_in_sync).count();
            assert!(
                partition.leader_epoch().is_err()
                    || in_sync >= assignment.min_in_sync_replicas
                    || high_watermark == before.high_watermark,
                "the high watermark moved with {in_sync} in-sync replicas"
            );
        }
        let learned_in = match &before {
            Some(before) if before.high_watermark == high_watermark => before.learned_in,
            Some(_) => assignment.leader_epoch,
            None => LeaderEpoch::NONE,
        };
        let batches = match before {
            Some(before) if before.generation == generation => {
                let mut batches = before.batches;
                batches.retain(|batch| batch.end_offset > log_start);
                let from = batches.last().map_or(log_start, |last| last.end_offset);
                batches.extend(read_batches(partition, from));
                batches
            }
            _ => read_batches(partition, log_start),
        };
        let leader_epoch = assignment.leader_epoch;
        let start = node.starts;
        let is_lacking = partition.report().condition == ReplicaCondition::Lacking;
        let replica =
            Replica { start, generation, leader_epoch, log_start, high_watermark, learned_in, is_lacking, batches };
        self.check_log(&replica);
        partition.with_log(|log| {
            for batch in replica.batches.iter().filter(|batch| batch.end_offset <= high_watermark) {
                // The epochs of deleted records are forgotten, even if a power cut brings their segments back.
                let epoch = log.epoch_at(batch.end_offset + -1);
                assert!(epoch.is_none_or(|epoch| epoch == batch.leader_epoch), "{epoch:?} at {}", batch.base_offset);
            }
        });
        if partition.leader_epoch().is_ok() {
            self.commit(&replica, controller);
        }
        self.replicas.insert(node.broker_id, replica);
        self.check_members(controller);
    }

    fn check_log(&mut self, replica: &Replica) {
        let mut newest = LeaderEpoch::NONE;
        for batch in &replica.batches {
            assert!(batch.leader_epoch >= newest, "leader epochs do not fall along a log");
            newest = batch.leader_epoch;
            let seen = self.seen.entry((batch.base_offset, batch.leader_epoch)).or_insert_with(|| batch.bytes.clone());
            assert_eq!(*seen, batch.bytes, "one batch at {} in {newest:?}", batch.base_offset);
        }
        assert!(newest <= replica.leader_epoch, "no record is of a future epoch");
    }

    /// Adds the records that the leader's high watermark has passed.
    fn commit(&mut self, leader: &Replica, controller: &Controller) {
        let unclean_epochs = &controller.unclean_epochs;
        if unclean_epochs.last().is_some_and(|epoch| leader.leader_epoch < *epoch) {
            // A deposed leader may still hand out what the unclean election gave up.
            return;
        }
        if self.rebased < unclean_epochs.len() {
            self.rebased = unclean_epochs.len();
            self.committed.retain(|_, batch| leader.batches.contains(batch));
        }
        for batch in leader.batches.iter().filter(|batch| batch.end_offset <= leader.high_watermark) {
            let committed = self.committed.entry(batch.base_offset).or_insert_with(|| batch.clone());
            assert_eq!(committed, batch, "consumers see one record at an offset");
        }
    }

    /// Checks that each replica that may be elected has all committed records.
    fn check_members(&self, controller: &Controller) {
        if self.rebased < controller.unclean_epochs.len() {
            return;
        }
        let partition = controller.partition();
        for member in partition.isr.iter().chain(&partition.elr) {
            let Some(replica) = self.replicas.get(member) else { continue };
            if replica.is_lacking && controller.is_fenced(*member) {
                // It cannot lead before the controller knows.
                continue;
            }
            let mut batches = replica.batches.iter();
            for committed in self.committed.values().filter(|batch| batch.end_offset > replica.log_start) {
                let is_there = batches.any(|batch| batch == committed);
                assert!(is_there, "{member:?} may lead, and lacks the record at {}", committed.base_offset);
            }
        }
    }

    /// Checks a batch that its leader has acknowledged.
    pub(super) fn check_acknowledged(&self, appended: &AppendResult, controller: &Controller) {
        let AppendResult { base_offset, end_offset, leader_epoch, .. } = *appended;
        if controller.unclean_epochs.last().is_none_or(|unclean| *unclean <= leader_epoch) {
            let committed = self.committed.get(&base_offset).map(|batch| (batch.end_offset, batch.leader_epoch));
            assert_eq!(committed, Some((end_offset, leader_epoch)), "consumers read what was acknowledged");
        }
    }

    /// Forgets a replica that does not run.
    pub(super) fn forget(&mut self, broker_id: BrokerId) {
        self.replicas.remove(&broker_id);
    }

    /// Checks that all replicas have the same records and high watermark.
    pub(super) fn check_equal(&self) {
        let mut replicas = self.replicas.values();
        let one = replicas.next().expect("they run");
        for other in replicas {
            assert_eq!(one.high_watermark, other.high_watermark);
            let shared = one.batches.len().min(other.batches.len());
            let tail = |replica: &Replica| replica.batches[replica.batches.len() - shared..].to_vec();
            assert_eq!(tail(one), tail(other), "the replicas have the same records");
        }
    }
}
