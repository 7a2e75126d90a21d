//! Gaining and losing a shard.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, SeededEntropy, Timestamp};
use ottla_records::{Batch, BatchBuilder};

use crate::testing::{
    Coordinator, MemoryLog, REBALANCE, SESSION, committing, committing_as, config, joining, partition, seconds, syncing,
};
use crate::{
    AppendError, Config, DecodeError, Encoded, Error, GroupShard, Now, ParkedReply, PartitionWriter, ReadError, Record,
    SkippedRecord,
};

#[test]
fn failover_keeps_the_group_and_restarts_its_sessions() {
    let mut coordinator = Coordinator::new();
    let joined = coordinator.stable_group(2);
    coordinator.commit(&committing_as(&joined[0], partition("orders", 0), 5)).unwrap();
    coordinator.advance(SESSION - seconds(1));
    let mut coordinator = coordinator.fail_over();
    coordinator.advance(SESSION - seconds(1));
    assert_eq!(coordinator.state(), "Stable", "every session begins anew");
    assert_eq!(coordinator.heartbeat(&joined[0]), Ok(()));
    assert_eq!(coordinator.commit(&committing_as(&joined[0], partition("orders", 0), 6)), Ok(vec![Ok(())]));
    let ticket = coordinator.sync(&syncing(&joined[1]));
    assert_eq!(coordinator.sync_result(ticket).unwrap().assignment, joined[1].member_id.as_bytes());
    coordinator.advance(SESSION + REBALANCE);
    assert_eq!((coordinator.state(), coordinator.committed(&partition("orders", 0))), ("Empty", Some(6)));
}

/// A log whose every read takes as long as a member's session.
struct SlowLog {
    log: MemoryLog,
    clock: Rc<Cell<Now>>,
}

impl PartitionWriter for SlowLog {
    fn append(&mut self, leader_epoch: LeaderEpoch, batch: Batch) -> Result<Offset, AppendError> {
        self.log.append(leader_epoch, batch)
    }

    fn read(&mut self, from: Offset) -> Result<Bytes, ReadError> {
        let now = self.clock.get();
        self.clock.set(Now { monotonic: now.monotonic + SESSION, ..now });
        self.log.read(from)
    }
}

#[test]
fn sessions_begin_when_the_shard_is_loaded_however_long_that_takes() {
    let mut coordinator = Coordinator::new();
    coordinator.stable_group(2);
    let clock = Rc::new(Cell::new(coordinator.now));
    let log = SlowLog { log: coordinator.shard.writer().clone(), clock: clock.clone() };
    let now = || clock.get();
    let (shard, _) = GroupShard::load(log, LeaderEpoch(1), config(), Arc::new(SeededEntropy::new(1)), now).unwrap();
    assert!(now().monotonic >= coordinator.now.monotonic + 2 * SESSION, "a session would have ended meanwhile");
    assert_eq!(shard.next_deadline(), now().monotonic + SESSION);
}

#[test]
fn failover_during_a_rebalance_restores_the_last_generation() {
    let mut coordinator = Coordinator::new();
    let joined = coordinator.stable_group(1);
    let newcomer = coordinator.member_id();
    let parked = coordinator.join(&joining(&newcomer, &["range"]));
    let mut coordinator = coordinator.fail_over();
    assert_eq!(coordinator.take(parked), Some(ParkedReply::Join(Err(Error::NotCoordinator))));
    assert_eq!(coordinator.state(), "Stable");
    assert_eq!(coordinator.heartbeat(&joined[0]), Ok(()));
}

#[test]
fn oversized_group_rebalances_after_a_load() {
    let mut coordinator = Coordinator::new();
    let joined = coordinator.stable_group(3);
    let mut coordinator = coordinator.fail_over_with(Config { members_max: 2, ..config() });
    assert_eq!(coordinator.state(), "PreparingRebalance");
    let results = [0, 1, 2].map(|i| coordinator.join(&joining(&joined[i].member_id, &["range"])));
    let results = results.map(|ticket| coordinator.join_result(ticket).map(|joined| joined.generation_id));
    assert_eq!(results, [Ok(2), Ok(2), Err(Error::GroupFull)]);
}

#[test]
fn failover_refuses_parked_syncs() {
    let mut coordinator = Coordinator::new();
    let requests = [(); 2].map(|()| joining(&coordinator.member_id(), &["range"]));
    let tickets = [0, 1].map(|i| coordinator.join(&requests[i]));
    coordinator.advance(seconds(6));
    let joined = tickets.map(|ticket| coordinator.join_result(ticket).unwrap());
    let follower = joined.iter().find(|member| member.leader != member.member_id).unwrap();
    let parked = coordinator.sync(&syncing(follower));
    let mut coordinator = coordinator.fail_over();
    assert_eq!(coordinator.sync_result(parked), Err(Error::NotCoordinator));
    assert_eq!(coordinator.state(), "Empty", "a first generation that was never recorded is lost");
}

#[test]
fn unknown_records_are_skipped_and_reported() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    let mut log: MemoryLog = coordinator.shard.writer().clone();
    let Encoded { key, .. } = Record::offset_tombstone(&"txn".into(), &partition("orders", 0)).encode();
    let mut plain = BatchBuilder::default();
    plain.append(Timestamp(1), Some(b"\0\x63new group"), Some(b"\0\0"));
    plain.append(Timestamp(1), None, Some(b"no key"));
    plain.append(Timestamp(1), Some(&key), Some(b"\0\x09"));
    log.push(plain.build());
    let producer = |batch: BatchBuilder| batch.producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
    let mut transactional = producer(BatchBuilder::default());
    transactional.append(Timestamp(1), Some(&key), None);
    log.push(transactional.build());
    let mut marker = producer(BatchBuilder::default()).control();
    marker.append(Timestamp(1), Some(b"\0\0\0\x01"), Some(b"\0\0\0\0\0\0"));
    log.push(marker.build());

    let entropy = Arc::new(SeededEntropy::new(1));
    let (shard, loaded) = GroupShard::load(log, LeaderEpoch(1), config(), entropy, || coordinator.now).unwrap();
    assert_eq!((loaded.record_count, shard.group_count(), loaded.skipped_count), (1, 1, 4));
    let skipped = |offset, reason| SkippedRecord { offset: Offset(offset), reason };
    let expected = [
        skipped(1, DecodeError::UnknownKeyVersion { version: 99 }),
        skipped(2, DecodeError::NoKey),
        skipped(3, DecodeError::UnknownValueVersion { version: 9 }),
        skipped(4, DecodeError::Transactional),
    ];
    assert_eq!(loaded.skipped, expected);
    assert_eq!(shard.list_groups().wait_for, Offset(6));
}

#[test]
fn many_tombstones_take_several_batches() {
    let mut coordinator = Coordinator::new();
    let mut request = committing(partition("orders", 0), 5);
    request.group_id = "g".repeat(1000);
    let offset = request.offsets.remove(0);
    for index in 0..600 {
        request.offsets.push(crate::OffsetToCommit { topic_partition: partition("orders", index), ..offset.clone() });
    }
    coordinator.commit(&request).unwrap();
    let batches_before = coordinator.shard.writer().batch_count();
    let outcome = coordinator.shard.delete_group(&request.group_id, coordinator.now);
    assert_eq!(coordinator.step(outcome), Ok(()));
    assert_eq!(coordinator.shard.writer().batch_count() - batches_before, 3);
    assert_eq!(coordinator.groups(), []);
}
