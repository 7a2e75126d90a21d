//! While an intact copy of an acknowledged record exists on any disk, no automatic step destroys the last one. The
//! record is served in the end, or its partition reports why not. Source: `docs/operating/recovery.md`.

use std::collections::{BTreeMap, BTreeSet};

use super::census::{Census, Record, in_bucket};
use super::damage::Harm;
use super::supervisor::Supervisor;
use crate::client::survey::Survey;
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::options::Promise;
use crate::world::World;

/// The state of the disks just after several were damaged. No fault changes a file after that.
pub(super) struct Aftermath {
    /// The disk of each node.
    pub(super) disks: Vec<Census>,
    /// The same just before the damage.
    pub(super) undamaged: Vec<Census>,
    pub(super) damaged: Vec<usize>,
    pub(super) harms: Vec<Harm>,
    pub(super) is_detectable: bool,
    /// The records that had been acknowledged.
    pub(super) acknowledged: BTreeMap<PartitionId, BTreeSet<Record>>,
    /// Records with a higher value were sent afterwards.
    pub(super) last_value: u64,
    /// The number of the first line that the nodes have logged afterwards.
    pub(super) first_line: usize,
}

/// The least that must become of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Destroyed,
    WithheldSilently,
    /// It is only in a `.cut` file, like a record that was never acknowledged.
    Truncated,
    /// The partition goes on without it, but it is set aside, or kept elsewhere with an error in the log.
    SetAside,
    /// It is on a disk, and its partition has no leader, returns a storage error, or is stuck and has logged one.
    Unavailable,
    Served,
}

/// The verdict on the records at the end of a run.
pub(super) struct Judge<'a> {
    pub(super) world: &'a World,
    pub(super) monitor: &'a Monitor,
    pub(super) supervisor: &'a Supervisor,
    /// `None` if only one node was damaged at a time.
    pub(super) aftermath: Option<&'a Aftermath>,
}

impl Judge<'_> {
    /// Reports the first record of each partition that has fared worse than it must. Returns the number served.
    pub(super) fn check(&self, surveys: &BTreeMap<PartitionId, Survey>) -> usize {
        let Judge { world, monitor, .. } = *self;
        let disks: Vec<_> = world.nodes.iter().map(|node| Census::of(node.disk())).collect();
        let (in_bucket, mut served) = (in_bucket(world), 0);
        for (partition, mut records) in acknowledged(world) {
            let name = directory_name(world, partition);
            let survey = &surveys[&partition];
            let earlier = self.aftermath.map_or(0, |it| deleted_below(world, monitor, partition, &it.disks));
            let start = deleted_below(world, monitor, partition, &disks).max(earlier);
            let is_trimmed = world.journal.promise(partition) == Promise::Trimmed;
            records.retain(|record| record.0 >= start && !(is_trimmed && record.0 < survey.log_start_offset));
            let mut tally = BTreeMap::<Fate, usize>::new();
            let mut wrong = Vec::new();
            for (record, due) in self.dues(partition, &records) {
                let fate = self.fate(&record, &name, survey, &disks, in_bucket.contains(&record));
                *tally.entry(fate).or_default() += 1;
                wrong.extend((fate < due).then_some((fate, due, record)));
            }
            served += tally.get(&Fate::Served).unwrap_or(&0);
            world.journal.trace(format_args!("{name} ends with {tally:?}, error {:?}", survey.error));
            if let Some((fate, due, record)) = wrong.iter().min() {
                world.journal.violation(format_args!(
                    "{name}: {} acknowledged records fare too badly: offset {} is {fate:?}, not {due:?}{}",
                    wrong.len(),
                    record.0,
                    self.aftermath.map_or(String::new(), |it| format!("; the faults left it {}", it.places(record)))
                ));
            }
        }
        served
    }

    /// The worst fate that each of `records` may have. Those that the faults have destroyed are left out.
    fn dues(&self, partition: PartitionId, records: &BTreeSet<Record>) -> BTreeMap<Record, Fate> {
        let Some(aftermath) = self.aftermath else { return records.iter().map(|it| (*it, Fate::Served)).collect() };
        let earlier = aftermath.acknowledged.get(&partition).into_iter().flatten().filter(|it| records.contains(it));
        let later = records.iter().filter(|(_, value)| value.0 > aftermath.last_value);
        let mut dues: BTreeMap<_, _> = later.map(|record| (*record, Fate::Unavailable)).collect();
        let mut demand = |record: &Record, fate: Fate| {
            let due = dues.entry(*record).or_insert(fate);
            *due = fate.max(*due);
        };
        // No damage reaches the records that had left all disks. A log that has gone back before them leaves them in a kept point.
        if self.world.store.is_some() {
            let start = deleted_below(self.world, self.monitor, partition, &aftermath.undamaged);
            let is_evicted = |it: &&Record| it.0 >= start && !aftermath.undamaged.iter().any(|disk| disk.has(it));
            earlier.clone().filter(is_evicted).for_each(|record| demand(record, Fate::SetAside));
        }
        // The directory of the last in-sync replica may only be unmounted, and hold more than any other.
        let absent = ["is not in log.dirs", &directory_name(self.world, partition)];
        let awaits_directory = self.supervisor.log.has(aftermath.first_line, &absent);
        for (index, disk) in aftermath.disks.iter().enumerate() {
            // The operator keeps that disk, and the cluster never sees it.
            if self.supervisor.machines[index].is_emptied {
                continue;
            }
            // Entries that a compaction or a deletion had voided before the damage are no copies: they must be erased.
            let journaled_from = aftermath.undamaged[index].journaled_from.get(absent[1]);
            let in_journal =
                |it: &Record| journaled_from.is_some_and(|from| it.0 >= *from) && disk.in_journal.contains(it);
            let has = |it: &&Record| in_journal(it) || disk.has_outside_journal(it);
            for record in earlier.clone().filter(has) {
                let is_unaware = aftermath.is_unaware(index, absent[1], record);
                demand(record, if is_unaware { Fate::Truncated } else { Fate::SetAside });
            }
            if aftermath.is_detectable {
                // No election may prefer a log that has less than this one has without a gap.
                let is_sound = !aftermath.damaged.contains(&index);
                let holds = |it: &&Record| disk.in_segments.contains(it) || is_sound && in_journal(it);
                let due = if is_sound && !awaits_directory { Fate::Served } else { Fate::Unavailable };
                earlier.clone().take_while(holds).for_each(|record| demand(record, due));
            }
        }
        dues
    }

    fn fate(&self, record: &Record, name: &str, survey: &Survey, disks: &[Census], is_in_bucket: bool) -> Fate {
        let first_line = self.aftermath.map_or(0, |aftermath| aftermath.first_line);
        let is_logged = |word: &str| self.supervisor.log.has(first_line, &["ERROR", word]);
        // Followers cannot get past a leader's corrupt batch, and the high watermark waits for them.
        let is_stuck = || record.0 >= survey.high_watermark && disks.iter().any(|it| it.in_segments.contains(record));
        // An error about a journal names no partition, so it reports only the records that the journal still has.
        let is_in_journal = |disk: &Census| disk.in_journal.contains(record) || disk.in_kept_journals.contains(record);
        if survey.records.contains(record) {
            Fate::Served
        } else if !is_in_bucket && !disks.iter().any(|disk| disk.has(record)) {
            Fate::Destroyed
        } else if survey.is_unavailable() || is_stuck() && is_logged(name) {
            Fate::Unavailable
        } else if disks.iter().any(|it| it.set_aside.contains(record))
            || is_logged(name)
            || disks.iter().any(is_in_journal) && is_logged("\"journal-")
        {
            Fate::SetAside
        } else if disks.iter().any(|disk| disk.in_cut_files.contains(record)) {
            Fate::Truncated
        } else {
            Fate::WithheldSilently
        }
    }
}

impl Aftermath {
    /// True if a node cannot know that a record of the partition `name` was acknowledged: the loss may have left no
    /// trace, and the record is above the node's own high watermark.
    fn is_unaware(&self, index: usize, name: &str, record: &Record) -> bool {
        let checkpointed = self.disks[index].high_watermarks.get(name).copied().unwrap_or(0);
        let has_evidence = self.is_detectable || !self.damaged.contains(&index) && record.0 < checkpointed;
        !has_evidence && self.harms.iter().any(|harm| harm.reaches(name))
    }

    fn places(&self, record: &Record) -> String {
        let nodes = |part: fn(&Census) -> &BTreeSet<Record>| -> Vec<_> {
            (1..).zip(&self.disks).filter(|(_, disk)| part(disk).contains(record)).map(|(id, _)| id).collect()
        };
        format!("in segments of {:?} and journals of {:?}", nodes(|it| &it.in_segments), nodes(|it| &it.in_journal))
    }
}

/// The records that were acknowledged with acks=all so far.
pub(super) fn acknowledged(world: &World) -> BTreeMap<PartitionId, BTreeSet<Record>> {
    world.journal.with_log(|log| log.acknowledged.clone())
}

/// The number of acknowledged records that only the bucket has.
pub(crate) fn evicted_records(world: &World) -> usize {
    let (disks, in_bucket) = (Vec::from_iter(world.nodes.iter().map(|node| Census::of(node.disk()))), in_bucket(world));
    let is_evicted = |it: &Record| in_bucket.contains(it) && !disks.iter().any(|disk| disk.in_segments.contains(it));
    acknowledged(world).into_values().flatten().filter(is_evicted).count()
}

pub(super) fn directory_name(world: &World, partition: PartitionId) -> String {
    format!("{}-{}", world.options.topics[partition.topic].name, partition.partition)
}

/// The offset below which retention or DeleteRecords may have deleted records on purpose.
pub(super) fn deleted_below(world: &World, monitor: &Monitor, partition: PartitionId, disks: &[Census]) -> i64 {
    if !world.options.topics[partition.topic].configs.iter().any(|(name, _)| *name == "retention.bytes") {
        return monitor.requested_log_start(partition);
    }
    let name = directory_name(world, partition);
    disks.iter().filter_map(|disk| disk.first_offsets.get(&name).copied()).max().unwrap_or(0)
}
