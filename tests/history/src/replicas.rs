//! The replicas of a partition, as their disks hold them after the end: below the high watermark they have the same batches, byte by byte,
//! and the same leader epochs. Each agrees with itself: its offsets have no gap, and its epoch file with its batches.
//!
//! Source: KIP-101 and KIP-279 for the epochs. Followers store the leader's batches unchanged.

use bytes::Bytes;

/// One replica of a partition.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    /// The number of its node.
    pub node: usize,
    /// The offset at which it ends if it has no batches, because all are evicted.
    pub first_offset: i64,
    /// All batches, in the order of the segments.
    pub batches: Vec<StoredBatch>,
    /// The entries of `leader-epoch-checkpoint`: each epoch and its start offset.
    pub epochs: Vec<(i32, i64)>,
}

/// A batch in a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    /// The offset of its first record.
    pub base_offset: i64,
    /// The offset of its last record.
    pub last_offset: i64,
    /// The epoch of the leader that appended it.
    pub leader_epoch: i32,
    /// The whole batch.
    pub bytes: Bytes,
}

/// Checks the replicas of a partition whose high watermark is at least `high_watermark`.
pub fn check(replicas: &[Replica], high_watermark: i64) -> Vec<String> {
    let alone = replicas.iter().filter_map(|replica| check_alone(replica).err());
    let pairs = replicas.windows(2).filter_map(|pair| compare(&pair[0], &pair[1], high_watermark).err());
    let end = |replica: &Replica| replica.batches.last().map_or(replica.first_offset, |batch| batch.last_offset + 1);
    let ends: Vec<_> = replicas.iter().map(end).collect();
    let is_whole = high_watermark == 0 || ends.iter().any(|end| *end >= high_watermark);
    let missing =
        (!is_whole).then(|| format!("the high watermark was {high_watermark}, and the replicas end at {ends:?}"));
    alone.chain(pairs).chain(missing).collect()
}

fn check_alone(replica: &Replica) -> Result<(), String> {
    let Replica { node, batches, epochs, .. } = replica;
    if !epochs.is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1) {
        return Err(format!("node {node} has the leader epochs {epochs:?}"));
    }
    let mut expected = batches.first().map_or(0, |batch| batch.base_offset);
    for StoredBatch { base_offset, last_offset, leader_epoch, .. } in batches {
        if *base_offset != expected {
            return Err(format!("node {node} has offset {base_offset} where {expected} should be"));
        }
        // The file begins at the log start, which may be after the first batch.
        let is_deleted = epochs.first().is_some_and(|(_, start)| base_offset < start);
        let epoch = epochs.iter().rev().find(|(_, start)| start <= base_offset).map(|(epoch, _)| *epoch);
        if epoch != Some(*leader_epoch) && !is_deleted {
            return Err(format!("node {node} has a batch of epoch {leader_epoch} at {base_offset}, in {epochs:?}"));
        }
        expected = last_offset + 1;
    }
    Ok(())
}

/// Compares two replicas from the later of their first offsets up to `high_watermark`.
fn compare(one: &Replica, other: &Replica, high_watermark: i64) -> Result<(), String> {
    let start = |replica: &Replica| replica.batches.first().map_or(high_watermark, |batch| batch.base_offset);
    let shared = start(one).max(start(other))..high_watermark;
    let batches = |replica: &Replica| {
        let shared = replica.batches.iter().filter(|batch| shared.contains(&batch.base_offset));
        shared.cloned().collect::<Vec<_>>()
    };
    let (left, right) = (batches(one), batches(other));
    let differs = (0..left.len().max(right.len())).find(|index| left.get(*index) != right.get(*index));
    let Some(index) = differs else { return Ok(()) };
    let describe = |batch: Option<&StoredBatch>| {
        batch.map_or("nothing".to_owned(), |batch| {
            let StoredBatch { base_offset, last_offset, leader_epoch, bytes } = batch;
            format!("{base_offset}..={last_offset} of epoch {leader_epoch} with {} bytes", bytes.len())
        })
    };
    Err(format!(
        "below the high watermark {high_watermark}, node {} has {} and node {} has {}",
        one.node,
        describe(left.get(index)),
        other.node,
        describe(right.get(index))
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offsets 0..8 in batches of two, of which epoch 3 wrote the first two and epoch 5 the others.
    fn replica(node: usize) -> Replica {
        let batch = |base_offset: i64| StoredBatch {
            base_offset,
            last_offset: base_offset + 1,
            leader_epoch: if base_offset < 4 { 3 } else { 5 },
            bytes: Bytes::from(vec![base_offset as u8; 70]),
        };
        Replica { node, first_offset: 0, batches: [0, 2, 4, 6].map(batch).to_vec(), epochs: vec![(3, 0), (5, 4)] }
    }

    /// Applies `plant` to one of three equal replicas with the high watermark 6, and returns the violations.
    fn after(plant: impl FnOnce(&mut Replica)) -> Vec<String> {
        let mut replicas = [replica(1), replica(2), replica(3)];
        plant(&mut replicas[2]);
        check(&replicas, 6)
    }

    fn assert_found(what: &str, plant: impl FnOnce(&mut Replica)) {
        let found = after(plant);
        assert!(found.iter().any(|violation| violation.contains(what)), "{found:?}");
    }

    #[test]
    fn replicas_may_differ_at_their_ends() {
        assert_eq!(after(|_| {}), Vec::<String>::new());
        assert_eq!(after(|replica| drop(replica.batches.pop())), Vec::<String>::new());
        assert_eq!(after(|replica| drop(replica.batches.remove(0))), Vec::<String>::new());
        assert_eq!(after(|replica| replica.batches[3].bytes = Bytes::from_static(b"other")), Vec::<String>::new());
    }

    #[test]
    fn finds_other_bytes_at_one_offset() {
        assert_found("has 2..=3", |replica| replica.batches[1].bytes = Bytes::from_static(b"other"));
    }

    #[test]
    fn finds_committed_records_that_no_replica_has() {
        assert!(check(&[], 1)[0].contains("end at []"));
        assert!(check(&[replica(1), replica(2)], 9)[0].contains("end at [8, 8]"));
    }

    #[test]
    fn finds_a_replica_without_committed_records() {
        assert_found("has nothing", |replica| replica.batches.truncate(2));
        assert_found("where 2 should be", |replica| drop(replica.batches.remove(1)));
    }

    #[test]
    fn finds_a_batch_of_another_epoch() {
        assert_found("of epoch 4", |replica| {
            replica.batches[2].leader_epoch = 4;
            replica.epochs = vec![(3, 0), (4, 4), (5, 6)];
        });
    }

    #[test]
    fn finds_an_epoch_file_that_contradicts_the_batches() {
        assert_found("a batch of epoch 5", |replica| replica.epochs.truncate(1));
        assert_found("a batch of epoch 5", |replica| replica.epochs[1].1 = 6);
        assert_found("the leader epochs", |replica| replica.epochs.reverse());
    }
}
