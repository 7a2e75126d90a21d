//! Sequences that would bring a deleted record back or hide a new one, and that random steps hardly ever bring about. The test plays the
//! controller.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_base::{
    BrokerEpoch, BrokerId, ClockDoubt, Instant, LeaderEpoch, Offset, PartitionEpoch, ProducerEpoch, ProducerId,
    Timestamp,
};
use ottla_records::{BatchBuilder, EndTxnMarker, TransactionResult, batches};
use ottla_storage::{CompactionConfig, CompactionOptions, CompactionReason, CompactionStep};

use super::node::{End, Node, Running, config, read_batches};
use crate::{
    AckLevel, AssignedReplica, Assignment, Error, FollowerFetch, Partition, PartitionConfig, ProduceOptions,
    ReplicaRead, RequiredAcks,
};

pub(super) const NOW: Timestamp = Timestamp(1_000);

/// Brokers 0 to 2. Records are written as `key=value`, and tombstones as `key`.
pub(super) struct Script {
    pub(super) nodes: Vec<Node>,
    config: PartitionConfig,
    pub(super) assignment: Assignment,
}

impl Script {
    /// Broker 0 leads.
    pub(super) fn new(config: PartitionConfig, isr: &[usize]) -> Script {
        let replica = |id| AssignedReplica {
            broker_id: BrokerId(id),
            broker_epoch: BrokerEpoch(0),
            is_in_sync: false,
            is_eligible: false,
            is_active: true,
            may_join: true,
            is_added: false,
        };
        let assignment = Assignment {
            broker_id: BrokerId(0),
            leader: None,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            replicas: (0..3).map(replica).collect(),
            min_in_sync_replicas: 1,
            ack_level: AckLevel::Durable,
            accepts_unclean_losses: false,
            is_recovering: false,
            writer: Default::default(),
        };
        let mut script = Script { nodes: (0..3).map(|id| Node::new(BrokerId(id))).collect(), config, assignment };
        (0..3).for_each(|at| script.start(at));
        script.elect(0, isr);
        script
    }

    fn compacted(isr: &[usize]) -> Script {
        let mut config = config(false);
        config.log.compaction =
            Some(CompactionConfig { dirty_ppm_min: 0, lag_ms_min: 0, lag_ms_max: u64::MAX, delete_retention_ms: 0 });
        Script::new(config, isr)
    }

    fn start(&mut self, at: usize) {
        let (partition, workers) = self.nodes[at].open(NOW);
        partition.reconfigure(self.config.clone());
        self.nodes[at].running = Some(Running { partition, workers, broker_epoch: BrokerEpoch(0), applied: 0 });
        self.apply(at);
    }

    fn restart(&mut self, at: usize) {
        self.nodes[at].end(End::PowerCut { seed: 1 });
        self.start(at);
    }

    fn running(&self, at: usize) -> &Running {
        self.nodes[at].running.as_ref().unwrap()
    }

    pub(super) fn partition(&self, at: usize) -> &Arc<Partition> {
        &self.running(at).partition
    }

    fn leader(&self) -> usize {
        self.assignment.leader.unwrap().0 as usize
    }

    fn apply(&self, at: usize) {
        let assignment = Assignment { broker_id: self.nodes[at].broker_id, ..self.assignment.clone() };
        self.partition(at).apply_role(&assignment, Instant::default());
        self.running(at).workers.run_all();
    }

    pub(super) fn elect(&mut self, leader: usize, isr: &[usize]) {
        self.assignment.leader = Some(self.nodes[leader].broker_id);
        self.assignment.leader_epoch.0 += 1;
        self.assignment.partition_epoch.0 += 1;
        for (at, replica) in self.assignment.replicas.iter_mut().enumerate() {
            replica.is_in_sync = isr.contains(&at);
        }
        (0..3).for_each(|at| self.apply(at));
    }

    pub(super) fn append(&self, records: &str) -> Result<(), Error> {
        let options = ProduceOptions {
            acks: RequiredAcks::Leader,
            zstd_is_allowed: true,
            may_block: true,
            now: NOW,
            doubt: ClockDoubt::NONE,
        };
        for record in records.split(' ') {
            let (key, value) = record.split_once('=').map_or((record, None), |(key, value)| (key, Some(value)));
            let mut builder = BatchBuilder::default();
            builder.append(NOW, Some(key.as_bytes()), value.map(str::as_bytes));
            self.partition(self.leader()).append(builder.build().bytes(), &options)?;
        }
        self.running(self.leader()).workers.run_all();
        Ok(())
    }

    /// Has a follower fetch one batch, or do what else its leader says.
    pub(super) fn fetch(&self, at: usize) {
        self.try_fetch(at).unwrap();
    }

    fn try_fetch(&self, at: usize) -> Result<(), Error> {
        let Running { partition, workers, broker_epoch, .. } = self.running(at);
        let (broker_id, position) = (self.nodes[at].broker_id, partition.fetch_position().unwrap());
        let fetch =
            FollowerFetch { broker_id, broker_epoch: *broker_epoch, position, bytes_max: 1, at_least_one_batch: true };
        let applied = match self.partition(self.leader()).read_as_replica(&fetch, Instant::default()) {
            Ok(ReplicaRead::Fetched(fetched)) => partition.append_fetched(&position, fetched, NOW),
            Ok(ReplicaRead::Diverging(divergence)) => partition.truncate_for(&position, divergence, NOW),
            Err(Error::OffsetOutOfRange { log_start, .. }) => partition.restart_at(&position, log_start, NOW),
            Err(error) => Err(error),
        };
        workers.run_all();
        applied
    }

    pub(super) fn catch_up(&self, at: usize) {
        (0..10).for_each(|_| self.fetch(at));
    }

    /// Compacts all records of a replica until its tombstones are gone.
    fn compact(&mut self, at: usize) {
        let partition = self.partition(at).clone();
        partition.with_log(|log| log.roll(NOW)).unwrap();
        self.nodes[at].checkpoint();
        let options = CompactionOptions {
            reason: CompactionReason::CleanupPolicy,
            clock_lead: Duration::ZERO,
            key_map_bytes: 1 << 16,
            step_bytes: 400,
            removes_tombstones: true,
            now: NOW,
        };
        while let Some(mut compaction) = partition.plan_compaction(options).unwrap() {
            while compaction.next_step() != CompactionStep::Done {
                partition.compact(&mut compaction).unwrap();
            }
        }
    }

    /// The keys of a replica's records.
    pub(super) fn keys(&self, at: usize) -> String {
        let stored = read_batches(self.partition(at), self.partition(at).log().local_start().offset());
        let found = stored.into_iter().flat_map(|stored| batches(stored.bytes)).map(Result::unwrap);
        let records = found.flat_map(|batch| batch.records(1 << 20).map(Result::unwrap).collect::<Vec<_>>());
        records.map(|record| String::from_utf8_lossy(&record.key.unwrap()).into_owned()).collect()
    }

    /// Broker 0 deletes three records that only it has. Then broker 1 is elected uncleanly.
    fn after_a_deletion_is_given_up() -> Script {
        let mut script = Script::new(config(false), &[0]);
        script.append("x=1 y=1 z=1").unwrap();
        drop(script.partition(0).delete_records(None).unwrap());
        script.nodes[0].checkpoint();
        script.elect(1, &[1]);
        script.append("a=1 b=1 c=1 d=1").unwrap();
        script
    }

    /// Deletes the key `a`. Broker 1 removes its value and its tombstone, and the leader neither.
    fn delete_key(&mut self) {
        self.append("a c=1").unwrap();
        self.catch_up(1);
        self.compact(1);
        assert_eq!([self.keys(0), self.keys(1)], ["abac", "bc"]);
    }
}

#[test]
fn a_new_replica_keeps_no_value_whose_tombstone_the_next_leader_has_removed() {
    for restarts in [false, true] {
        let mut script = Script::compacted(&[0, 1]);
        script.append("a=1 b=1").unwrap();
        script.delete_key();
        script.fetch(2);
        if restarts {
            script.restart(2);
        }
        script.fetch(2);
        assert_eq!(script.keys(2), "ab", "it goes on with the same leader");
        script.elect(1, &[1]);
        script.catch_up(2);
        assert_eq!(script.keys(2), "bc");
    }
}

#[test]
fn a_replica_that_is_added_again_keeps_no_value_that_was_deleted_meanwhile() {
    let mut script = Script::compacted(&[0, 1, 2]);
    script.append("a=1 b=1").unwrap();
    script.catch_up(2);
    script.elect(0, &[0, 1]);
    script.delete_key();
    script.assignment.replicas[2].is_added = true;
    script.elect(1, &[1]);
    script.catch_up(2);
    assert_eq!(script.keys(2), "bc");
}

#[test]
fn a_replica_that_has_been_in_sync_keeps_its_compacted_log_when_it_falls_behind() {
    let mut script = Script::compacted(&[0, 1]);
    script.append("a=1 b=1").unwrap();
    script.catch_up(1);
    script.catch_up(2);
    script.elect(0, &[0, 1, 2]);
    script.restart(2);
    script.elect(1, &[1]);
    script.append("c=1 d=1").unwrap();
    script.fetch(2);
    assert_eq!(script.keys(2), "abc");
}

#[test]
fn a_checkpointed_log_start_from_before_an_unclean_election_hides_no_later_record() {
    let mut script = Script::after_a_deletion_is_given_up();
    for _ in 0..2 {
        script.catch_up(0);
        script.restart(0);
        assert_eq!(script.partition(0).log().local_start().offset().0, 0);
    }
    script.nodes[0].checkpoint();
    script.catch_up(0);
    script.restart(0);
    assert_eq!(script.keys(0), "abcd");
}

#[test]
fn a_leader_takes_no_records_that_its_checkpoint_would_hide() {
    let mut script = Script::after_a_deletion_is_given_up();
    script.fetch(0);
    script.elect(0, &[0]);
    assert!(matches!(script.append("e=1"), Err(Error::NotLeader)));
    script.nodes[0].checkpoint();
    script.append("e=1").unwrap();
    script.restart(0);
    assert_eq!(script.keys(0), "e");
}

#[test]
fn a_follower_that_has_deleted_other_records_gets_all_of_a_later_leader() {
    let mut script = Script::after_a_deletion_is_given_up();
    script.elect(1, &[1]);
    script.fetch(0);
    script.nodes[0].checkpoint();
    script.catch_up(0);
    assert_eq!(script.keys(0), "abcd");
}

#[test]
fn a_restarted_follower_hides_a_transaction_before_it_truncates_its_marker() {
    let mut script = Script::new(config(false), &[0, 1]);
    let (producer_id, epoch) = (ProducerId(9), ProducerEpoch(0));
    let mut records = BatchBuilder::default().producer(producer_id, epoch, 0).transactional();
    records.append(NOW, None, Some(b"aborted"));
    script.partition(0).append_as_coordinator(records.build().bytes(), LeaderEpoch(1), NOW).unwrap();
    script.running(0).workers.run_all();
    script.catch_up(1);
    let marker =
        EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 }.to_batch(producer_id, epoch, NOW);
    script.partition(0).append_as_coordinator(marker.bytes(), LeaderEpoch(1), NOW).unwrap();
    script.nodes[0].end(End::Stop);
    script.start(0);
    script.elect(1, &[0, 1]);
    assert_eq!(script.partition(0).last_stable_offset().0, 1, "the snapshot does not tell where the marker is");

    let (follower, seen) = (script.partition(0).clone(), Arc::new(AtomicI64::new(-1)));
    let during_truncation = seen.clone();
    script.nodes[0]
        .disk
        .before_next_read(Box::new(move || seen.store(follower.last_stable_offset().0, Ordering::SeqCst)));
    script.fetch(0);
    assert_eq!((during_truncation.load(Ordering::SeqCst), script.partition(0).log().log_end_offset().0), (0, 1));
    assert_eq!(script.partition(0).last_stable_offset().0, 0);
}

/// Broker 1 leads after a crash, and lacks a record that broker 0 has acknowledged.
fn outdated_leader() -> Script {
    let mut script = Script::new(config(false), &[0]);
    script.append("a=1").unwrap();
    script.fetch(1);
    script.append("b=1").unwrap();
    script.restart(1);
    script.partition(1).on_unclean_shutdown();
    script.elect(1, &[1]);
    script
}

#[test]
fn a_leader_that_has_crashed_hands_over_to_a_longer_log_and_acknowledges_nothing_more() {
    let script = outdated_leader();
    assert!(matches!(script.try_fetch(0), Err(Error::NotLeader)));
    let change = script.partition(1).isr_change(Duration::MAX, Instant::default()).unwrap();
    assert_eq!((change.successor, change.isr.len()), (Some(BrokerId(0)), 2));
    script.append("c=1").unwrap();
    assert_eq!((script.partition(1).high_watermark().0, script.keys(0).as_str()), (1, "ab"));
}

#[test]
fn a_follower_sets_acknowledged_records_aside_if_it_is_too_late_for_a_handover() {
    for accepts_unclean_losses in [false, true] {
        let mut script = outdated_leader();
        script.assignment.accepts_unclean_losses = accepts_unclean_losses;
        script.apply(0);
        script.append("c=1").unwrap();
        script.catch_up(0);
        assert_eq!(script.keys(0), "ac");
        assert_eq!(script.partition(0).has_set_aside(), !accepts_unclean_losses);
    }
}

#[test]
fn a_follower_sets_aside_what_it_truncates_from_before_an_unclean_election() {
    for (unclean_epoch, is_set_aside) in [(1, false), (2, true)] {
        let mut script = Script::new(config(false), &[0, 2]);
        script.append("a=1").unwrap();
        script.fetch(1);
        script.append("b=1").unwrap();
        for _ in 0..3 {
            script.elect(1, &[1]);
            script.append("c=1").unwrap();
        }
        script.partition(0).on_unclean_election(LeaderEpoch(unclean_epoch));
        script.catch_up(0);
        assert_eq!((script.keys(0).as_str(), script.partition(0).has_set_aside()), ("accc", is_set_aside));
    }
}

#[test]
fn a_successor_does_not_hand_back_for_records_that_were_appended_during_the_handover() {
    let mut script = outdated_leader();
    script.restart(0);
    script.partition(0).on_unclean_shutdown();
    script.elect(1, &[0, 1]);
    script.append("x=1 y=1").unwrap();
    assert!(matches!(script.try_fetch(0), Err(Error::NotLeader)));
    script.elect(0, &[0, 1]);
    script.catch_up(1);
    assert_eq!(script.keys(1), "ab");
}

#[test]
fn a_transaction_that_is_open_at_an_unclean_election_does_not_end_like_the_next_one() {
    let append = |script: &Script, at: usize, batch: ottla_records::Batch| {
        let epoch = script.assignment.leader_epoch;
        let append = |log: &mut ottla_storage::Log| {
            log.append_replicated(batch.with_position(log.log_end_offset(), epoch).bytes(), NOW)
        };
        script.partition(at).with_log(append).unwrap();
    };
    let record = |base_sequence| {
        let mut builder =
            BatchBuilder::default().producer(ProducerId(7), ProducerEpoch(0), base_sequence).transactional();
        builder.append(NOW, Some(b"k"), None);
        builder.build()
    };
    let marker = |result| EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(ProducerId(7), ProducerEpoch(0), NOW);
    let mut script = Script::new(config(false), &[0]);
    append(&script, 0, record(0));
    script.fetch(1);
    append(&script, 0, marker(TransactionResult::Abort));

    script.partition(1).abort_open_transactions(LeaderEpoch(2), NOW).unwrap();
    script.restart(1);
    script.elect(1, &[1]);
    append(&script, 1, record(1));
    append(&script, 1, marker(TransactionResult::Commit));
    script.catch_up(2);

    for at in [1, 2] {
        let aborted = script.partition(at).log().aborted_transactions(Offset(0)..Offset(4)).unwrap();
        let aborted = Vec::from_iter(aborted.iter().map(|it| (it.first_offset, it.last_offset)));
        assert_eq!(aborted, [(Offset(0), Offset(1))]);
    }
    assert_eq!(script.partition(1).losses(), [Offset(0)..Offset(1)]);
}

#[test]
fn a_leader_reports_its_recovery_without_a_change_of_the_isr() {
    let mut script = Script::new(config(false), &[0]);
    script.assignment.is_recovering = true;
    script.elect(1, &[1]);
    let proposal = |script: &Script| script.partition(1).isr_change(Duration::MAX, Instant::default());
    assert_eq!(proposal(&script), None);

    script.partition(1).on_recovered();
    assert_eq!(proposal(&script).unwrap().isr, [(BrokerId(1), BrokerEpoch(0))]);

    script.assignment.is_recovering = false;
    script.assignment.partition_epoch.0 += 1;
    script.apply(1);
    assert_eq!(proposal(&script), None);
}
