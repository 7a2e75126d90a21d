//! The ids and epochs with which a cluster continues after its state may have been rolled back.
//!
//! Adding a constant would give the same ids at the second restore of one backup. The wall clock is not restored, and
//! runs faster than a cluster uses ids, so it gives a floor. Ids only have to differ, and also get a random gap in case
//! the clock is wrong. Epochs have to rise: the logs correct them (`fencing.rs`).

use ottla_base::{Entropy, LeaderEpoch, PartitionEpoch, ProducerId, Timestamp};

use crate::{Image, Partition, Topic};

/// The time at which the floors are zero: the beginning of 2025.
const ORIGIN: Timestamp = Timestamp(1_735_689_600_000);

/// No skip goes beyond this value, so that a clock far in the future cannot use up 31 bits.
const FLOOR_MAX: i32 = 2_000_000_000;

/// The least number of epochs or schema ids that are skipped.
pub(super) const MARGIN: i32 = 10_000;

/// Above the floor, a skip grows by this step each second, and starts over after this cycle.
const CYCLE_STEP: i32 = 32;
const CYCLE_SECONDS: i32 = 4096;

/// The bound of the random gap in schema ids.
const SCHEMA_ID_GAP: u64 = 1_000_000;

/// The rise of the floor of producer ids. They stay below 2^53, which JSON readers can hold.
const PRODUCER_IDS_PER_SECOND: i64 = 1 << 21;

/// The least number of producer ids that are skipped, and the bound of their random gap.
const PRODUCER_ID_MARGIN: i64 = 1 << 40;

impl Image {
    /// A bound between the producer ids from before the last rollback and those since. It needs no record: a skip
    /// is wider than all the ids that a cluster ever allocates.
    pub fn producer_id_min(&self) -> ProducerId {
        ProducerId(self.next_producer_id.0.saturating_sub(PRODUCER_ID_MARGIN))
    }
}

impl Topic {
    /// The highest leader epoch, if a rollback or an adoption may have skipped to it. The topic may then have had more
    /// partitions, all in lower epochs.
    pub fn skipped_epoch(&self) -> Option<LeaderEpoch> {
        self.partitions.iter().filter_map(|partition| partition.skipped_epoch()).max()
    }
}

impl Partition {
    /// The leader epoch, if a rollback or an adoption may have skipped to it.
    pub fn skipped_epoch(&self) -> Option<LeaderEpoch> {
        Some(self.leader_epoch).filter(|epoch| epoch.0 >= MARGIN)
    }

    /// True if epochs were skipped since the time at which [`Partition::skipped_epoch`] was `then`. A second restore of one backup may
    /// go unnoticed.
    pub fn has_skipped_since(&self, then: Option<LeaderEpoch>) -> bool {
        self.leader_epoch.0.saturating_sub(then.map_or(0, |epoch| epoch.0)) >= MARGIN
    }

    /// An epoch below those of all rollbacks since [`Partition::skipped_epoch`] was `then`, so that any higher one has only newer
    /// records; `None` if the partition has had no rollback.
    pub fn epoch_before_rollbacks(&self, then: Option<LeaderEpoch>) -> Option<LeaderEpoch> {
        let now = self.skipped_epoch()?;
        Some(match then {
            None => LeaderEpoch(MARGIN - 1),
            Some(then) if then < now => then,
            // An abandoned restore of the same backup had skipped further.
            Some(_) => LeaderEpoch(now.0 - MARGIN),
        })
    }
}

/// The first producer id of a new cluster. A producer may keep its id from another cluster at the same address, and
/// its batches would pass for duplicates of a namesake's. The id is too low to count as a skip.
pub(super) fn draw_first_producer_id(entropy: &dyn Entropy) -> ProducerId {
    ProducerId(entropy.below(PRODUCER_ID_MARGIN as u64 / 2) as i64)
}

/// An epoch beyond all that may have followed `epoch` until `now`.
pub fn skip_epoch(epoch: i32, now: Timestamp) -> i32 {
    let floor = seconds_at(now);
    let mut skipped = epoch.saturating_add(MARGIN).max(floor);
    if skipped > floor {
        // An earlier skip has passed the floor. The time must still make a difference.
        skipped = skipped.saturating_add(floor % CYCLE_SECONDS * CYCLE_STEP);
    }
    skipped.min(FLOOR_MAX).max(epoch.saturating_add(1))
}

/// A schema id beyond all that may have followed `schema_id` until `now`.
pub fn skip_schema_id(schema_id: i32, now: Timestamp, entropy: &dyn Entropy) -> i32 {
    let floor = skip_epoch(schema_id, now);
    let gap = entropy.below(SCHEMA_ID_GAP) as i32;
    floor.saturating_add(gap).min(FLOOR_MAX).max(floor)
}

/// A producer id beyond all that may have followed `producer_id` until `now`.
pub(super) fn skip_producer_id(producer_id: ProducerId, now: Timestamp, entropy: &dyn Entropy) -> ProducerId {
    let floor = producer_id.0.max(i64::from(seconds_at(now)) * PRODUCER_IDS_PER_SECOND);
    let gap = PRODUCER_ID_MARGIN + entropy.below(PRODUCER_ID_MARGIN as u64) as i64;
    ProducerId(floor.saturating_add(gap))
}

/// `partition` with both epochs skipped.
pub(super) fn skip_epochs(partition: &Partition, now: Timestamp) -> Partition {
    Partition {
        leader_epoch: LeaderEpoch(skip_epoch(partition.leader_epoch.0, now)),
        partition_epoch: PartitionEpoch(skip_epoch(partition.partition_epoch.0, now)),
        ..partition.clone()
    }
}

/// `partition` with a leader epoch beyond `logged`, the epoch of a batch in one of its logs.
pub(super) fn skip_logged_epoch(partition: &Partition, logged: LeaderEpoch) -> Partition {
    let leader_epoch = LeaderEpoch(logged.0.min(FLOOR_MAX)).max(partition.leader_epoch);
    skip_epochs(&Partition { leader_epoch, ..partition.clone() }, ORIGIN)
}

fn seconds_at(now: Timestamp) -> i32 {
    (now.0.saturating_sub(ORIGIN.0) / 1000).clamp(0, FLOOR_MAX.into()) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_rise_with_any_clock_and_are_not_used_up() {
        let day = |n: i64| Timestamp(ORIGIN.0 + n * 86_400_000);
        assert_eq!([skip_epoch(7, day(1)), skip_epoch(7, day(2))], [86_400, 172_800]);
        assert!(skip_epoch(86_400, Timestamp(day(1).0 + 1000)) > skip_epoch(86_400, day(1)) + 10);
        assert_eq!(skip_epoch(7, Timestamp(0)), 7 + MARGIN);
        assert_eq!(skip_epoch(7, Timestamp(i64::MAX)), FLOOR_MAX);
        assert_eq!(skip_epoch(FLOOR_MAX, day(1)), FLOOR_MAX + 1);
    }
}
