use ottla_base::{PartitionIndex, Uuid};

use super::*;
use crate::testing::MemoryLog;

const JOBS: PartitionId = (TopicId(Uuid([1; 16])), PartitionIndex(0));
const NOW: Timestamp = Timestamp(1000);

type Shard = QueueStateShard<MemoryLog>;

fn new_shard() -> Shard {
    Shard::load(MemoryLog::default(), LeaderEpoch(0)).unwrap().0
}

fn fail_over(shard: Shard) -> Shard {
    let (shard, report) = Shard::load(shard.journal.writer, LeaderEpoch(1)).unwrap();
    assert_eq!(report.skipped, []);
    shard
}

fn lease(shard: &mut Shard, leader_epoch: i32) -> Result<LeasedState, QueueStateError> {
    shard.lease(JOBS, LeaderEpoch(leader_epoch), Offset(10), NOW)
}

fn set(token: i64, sequence: i64, key: &'static str, value: &'static str) -> StateWrite {
    let changes = vec![(key.into(), Some(value.into()).filter(|value: &Bytes| !value.is_empty()))];
    StateWrite { token, sequence, changes, preceding: 0, is_partial: false }
}

fn entries(shard: &mut Shard) -> Vec<(Bytes, Bytes)> {
    lease(shard, 9).unwrap().entries
}

#[test]
fn a_load_fences_earlier_loads_and_older_leaders_also_after_a_failover() {
    let mut shard = new_shard();
    let old = lease(&mut shard, 3).unwrap().token;
    shard.write(JOBS, set(old, 1, "a", "1"), NOW).unwrap();
    let new = lease(&mut shard, 4).unwrap();
    assert_eq!(new.entries, [("a".into(), "1".into())]);

    let mut shard = fail_over(shard);
    assert_eq!(shard.write(JOBS, set(old, 2, "a", "2"), NOW), Err(QueueStateError::Fenced));
    assert_eq!(lease(&mut shard, 3), Err(QueueStateError::Fenced));
    shard.write(JOBS, set(new.token, 1, "a", ""), NOW).unwrap();
    assert_eq!(entries(&mut shard), []);
}

#[test]
fn a_late_write_does_not_undo_a_newer_one_also_after_a_failover() {
    let mut shard = new_shard();
    let token = lease(&mut shard, 0).unwrap().token;
    shard.write(JOBS, set(token, 1, "a", "1"), NOW).unwrap();
    shard.write(JOBS, set(token, 2, "a", "2"), NOW).unwrap();

    let mut shard = fail_over(shard);
    let end_offset = shard.end_offset();
    assert_eq!(shard.write(JOBS, set(token, 1, "a", "1"), NOW), Err(QueueStateError::Fenced));
    assert_eq!(shard.write(JOBS, set(token, 2, "a", "2"), NOW), Ok(()));
    assert_eq!(shard.end_offset(), end_offset);
    assert_eq!(entries(&mut shard), [("a".into(), "2".into())]);
}

#[test]
fn a_write_in_parts_applies_as_a_whole_or_not_at_all() {
    let mut shard = new_shard();
    let token = lease(&mut shard, 0).unwrap().token;
    let first = StateWrite { is_partial: true, ..set(token, 1, "a", "1") };
    let last = StateWrite { preceding: 1, ..set(token, 1, "b", "2") };
    shard.write(JOBS, first.clone(), NOW).unwrap();

    let mut shard = fail_over(shard);
    assert_eq!(shard.write(JOBS, last.clone(), NOW), Err(QueueStateError::Incomplete));
    assert!(shard.partitions.0[&JOBS].entries.is_empty());
    shard.write(JOBS, first, NOW).unwrap();
    shard.write(JOBS, last, NOW).unwrap();
    assert_eq!(entries(&mut shard).len(), 2);
}

#[test]
fn a_sweep_with_old_metadata_keeps_a_new_topic() {
    let mut shard = new_shard();
    let token = lease(&mut shard, 0).unwrap().token;
    shard.write(JOBS, set(token, 1, "a", "1"), NOW).unwrap();
    shard.sweep(Offset(9), |_| false, NOW).unwrap();
    shard.sweep(Offset(10), |_| true, NOW).unwrap();
    assert_eq!(shard.partitions.0[&JOBS].entries.len(), 1);

    shard.sweep(Offset(10), |_| false, NOW).unwrap();
    assert!(fail_over(shard).partitions.0.is_empty());
}
