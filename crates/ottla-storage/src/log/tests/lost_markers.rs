//! Random transactions and a random loss: no surviving record changes its outcome without a report.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{
    BrokerId, Entropy, LeaderEpoch, Offset, PartitionIndex, ProducerId, SeededEntropy, TopicId, TopicName,
    TopicPartition, Uuid,
};
use ottla_records::EndTxnMarker;
use ottla_records::TransactionResult::{self, Abort, Commit};
use parking_lot::Mutex;

use super::compacting::{all_batches, compact, options};
use super::fixture::*;
use super::losses::{History, history, open};
use super::salvaging::flip;
use crate::disk::{atomic_write, remove_if_there};
use crate::{
    CompactionConfig, Log, LogConfig, LogDirectory, LogDirectoryOptions, LogOpenOptions, Redundancy, Salvage, Staging,
    StraySource,
};

const SEEDS: u64 = 500;
const PRODUCERS: i64 = 3;

/// A log's files, and the truth about its transactions.
struct Story {
    seed: u64,
    entropy: SeededEntropy,
    fixture: Fixture,
    /// The results of transactional batches, by base offset.
    results: BTreeMap<Offset, TransactionResult>,
    open: BTreeMap<i64, Vec<Offset>>,
    /// The base offsets of the segments, and the log end offset.
    bounds: Vec<i64>,
    /// False if the gap may be too narrow for a marker of each open transaction.
    has_room: bool,
}

impl Story {
    fn write(seed: u64) -> Story {
        let (entropy, fixture) = (SeededEntropy::new(seed), Fixture::with_small_segments(1 << 20));
        let mut log = open(&fixture, 0, history(Redundancy::None));
        let (results, open) = Default::default();
        let mut story = Story { seed, entropy, fixture, results, open, bounds: vec![0], has_room: true };
        for _ in 0..5 {
            log.roll(NOW).unwrap();
            for _ in 0..=story.below(10) {
                story.step(&mut log);
            }
            story.bounds.push(log.log_end_offset().0);
        }
        log.close().unwrap();
        log.reader().check_fingerprints().unwrap();
        story
    }

    fn below(&self, end: usize) -> usize {
        (self.entropy.next_u64() % end as u64) as usize
    }

    fn step(&mut self, log: &mut Log) {
        let producer = self.below(PRODUCERS as usize) as i64;
        if self.open.contains_key(&producer) && self.below(2) == 0 {
            return self.end(log, producer);
        }
        let sequence = log.producer(ProducerId(producer)).map_or(0, |it| it.last_sequence + 1);
        let batch = transactional(producer, sequence, &["a", "b"][self.below(2)..]);
        self.open.entry(producer).or_default().push(log.append(&batch, LeaderEpoch(0), NOW).unwrap().base_offset);
    }

    fn end(&mut self, log: &mut Log, producer: i64) {
        let result = [Abort, Commit][self.below(2)];
        log.append(&marker(producer, result), log.latest_epoch().unwrap_or(LeaderEpoch(0)), NOW).unwrap();
        self.results.extend(self.open.remove(&producer).into_iter().flatten().map(|offset| (offset, result)));
    }

    /// Ends the transactions that are really open, as their coordinator does.
    fn finish(&mut self, log: &mut Log) {
        for producer in Vec::from_iter(self.open.keys().copied()) {
            self.end(log, producer);
        }
    }

    /// Removes each file with one of `suffixes`, or leaves it, at random.
    fn remove_some(&self, offsets: &[i64], suffixes: &[&str]) {
        let names = offsets.iter().flat_map(|offset| suffixes.iter().map(move |it| format!("{offset:020}.{it}")));
        for name in names.filter(|_| self.below(3) == 0) {
            remove_if_there(&*self.fixture.disk, &self.fixture.path(&name)).unwrap();
        }
    }

    /// Removes adjacent segments and some side files. Returns the segments.
    fn lose_segments(&mut self) -> Vec<(String, Vec<u8>)> {
        let first = self.below(5);
        let end = (first + 1 + self.below(2)).min(5);
        self.remove_some(&self.bounds[first..=end], &["txnindex", "snapshot", "index"]);
        self.has_room = self.bounds[end] - self.bounds[first] >= PRODUCERS
            || self.fixture.names().contains(&format!("{:020}.snapshot", self.bounds[end]));
        let mut removed = Vec::new();
        for name in self.bounds[first..end].iter().map(|offset| format!("{offset:020}.log")) {
            removed.push((name.clone(), self.fixture.read_file(&name)));
            remove_if_there(&*self.fixture.disk, &self.fixture.path(&name)).unwrap();
        }
        removed
    }

    /// Checks the log, and a new replica that copies it.
    #[track_caller]
    fn check(&self, log: &mut Log) {
        let (seed, losses, end) = (self.seed, log.losses(), log.log_end_offset());
        let seen = outcomes(log);
        for (offset, result) in &seen {
            let is_reported = losses.iter().any(|lost| lost.contains(offset));
            let is_excused = is_reported && (*result == Abort || !self.has_room);
            assert!(*result == self.results[offset] || is_excused, "seed {seed}: {result:?} at {offset}, {losses:?}");
        }

        let mut follower = Fixture::new().create();
        for batch in all_batches(log) {
            follower.append_replicated(batch.bytes().clone(), NOW).unwrap();
        }
        assert_eq!(outcomes(&follower), seen, "seed {seed}");
        let stable = log.last_stable_offset(end);
        assert_eq!(follower.last_stable_offset(end), stable, "seed {seed}");
        assert!(stable == end || (!self.has_room && losses.iter().any(|lost| lost.contains(&stable))), "seed {seed}");
    }
}

/// The result of each transactional batch, as a `read_committed` consumer finds it.
fn outcomes(log: &Log) -> BTreeMap<Offset, TransactionResult> {
    let mut aborted = log.reader().aborted_transactions(log.log_start_offset()..log.log_end_offset()).unwrap();
    let (mut aborting, mut outcomes) = (BTreeSet::new(), BTreeMap::new());
    for batch in all_batches(log) {
        let header = batch.header();
        aborting.extend(aborted.extract_if(.., |it| it.first_offset <= header.last_offset()).map(|it| it.producer_id));
        if header.attributes.is_control() {
            if EndTxnMarker::of(&batch).unwrap().result == Abort {
                aborting.remove(&header.producer_id);
            }
        } else if header.attributes.is_transactional() && header.record_count > 0 {
            outcomes.insert(header.base_offset, if aborting.contains(&header.producer_id) { Abort } else { Commit });
        }
    }
    outcomes
}

fn salvage(fixture: &Fixture, end: i64) -> Log {
    let (disk, directory) = (&*fixture.disk, Path::new(DIRECTORY));
    let salvage =
        Salvage { disk, directory, log_start_offset: Offset(0), recovery_point: Offset(end), was_clean: true };
    salvage.run(Path::new("/data/stray")).unwrap();
    open(fixture, end, history(Redundancy::None))
}

#[test]
fn a_sole_replica_keeps_or_reports_each_outcome_and_returned_files_restore_it() {
    for seed in 0..SEEDS {
        let mut story = Story::write(seed);
        let removed = story.lose_segments();
        let was_clean = story.below(3) > 0;
        let mut log = open(&story.fixture, story.bounds[5], History { was_clean, ..history(Redundancy::None) });
        story.finish(&mut log);
        story.check(&mut log);

        story.fixture.flush(&mut log);
        let (before, end) = (outcomes(&log), log.log_end_offset().0);
        story.fixture = story.fixture.after_power_cut(seed);
        let mut log = open(&story.fixture, end, History { was_clean: false, ..history(Redundancy::None) });
        assert_eq!(outcomes(&log), before, "seed {seed}");
        story.check(&mut log);

        log.close().unwrap();
        for (name, bytes) in removed {
            atomic_write(&*story.fixture.disk, &story.fixture.path(&name), &bytes).unwrap();
        }
        let mut log = open(&story.fixture, end, history(Redundancy::None));
        story.check(&mut log);
        // After a crash, nothing shows that the returned files were the last ones.
        if was_clean {
            assert_eq!((outcomes(&log), log.losses()), (story.results, vec![]), "seed {seed}");
        }
    }
}

#[test]
fn an_elected_replica_keeps_or_reports_each_outcome() {
    for seed in 0..SEEDS {
        let mut story = Story::write(seed);
        story.lose_segments();
        let mut log = open(&story.fixture, story.bounds[5], history(Redundancy::Replicas));
        assert!(!story.bounds.iter().any(|offset| log.has_restored_marker_at(Offset(*offset))), "seed {seed}");

        log.skip_lost_end(LeaderEpoch(1), NOW).unwrap();
        log.settle_losses(Some(LeaderEpoch(1))).unwrap();
        story.finish(&mut log);
        story.check(&mut log);
    }
}

#[test]
fn a_salvage_keeps_or_reports_each_outcome() {
    for seed in 0..2 * SEEDS {
        let mut story = Story::write(seed);
        let segment = story.below(5);
        story.remove_some(&story.bounds[segment..segment + 2], &["txnindex", "snapshot"]);
        let name = format!("{:020}.log", story.bounds[segment]);
        let mut bytes = story.fixture.read_file(&name);
        let position = story.below(bytes.len());
        if seed % 2 == 0 {
            bytes[position] ^= 1 << story.below(8);
        } else {
            bytes.iter_mut().skip(position).take(story.below(500)).for_each(|byte| *byte = 0);
        }
        atomic_write(&*story.fixture.disk, &story.fixture.path(&name), &bytes).unwrap();

        let mut log = salvage(&story.fixture, story.bounds[5]);
        let last_loss = log.losses().into_iter().max_by_key(|lost| lost.end);
        story.has_room = last_loss.is_none_or(|lost| lost.end - lost.start >= PRODUCERS);
        story.finish(&mut log);
        story.check(&mut log);
    }
}

/// A closed log with a record each of the producers 0 to 2. In the segment at 3, producer 0 commits and producer 1
/// aborts. In that at 5, producer 2 commits.
fn three_transactions(fixture: &Fixture) {
    let mut log = open(fixture, 0, history(Redundancy::None));
    let records = Vec::from_iter((0..3).map(|producer| transactional(producer, 0, &["a"])));
    for segment in [records, vec![marker(0, Commit), marker(1, Abort)], vec![marker(2, Commit)]] {
        log.roll(NOW).unwrap();
        for batch in segment {
            log.append(&batch, LeaderEpoch(0), NOW).unwrap();
        }
    }
    log.close().unwrap();
}

fn open_without(fixture: &Fixture, suffixes: &[&str]) -> Log {
    for suffix in suffixes {
        remove_if_there(&*fixture.disk, &fixture.path(&format!("{:020}.{suffix}", 3))).unwrap();
    }
    open(fixture, 6, history(Redundancy::None))
}

#[track_caller]
fn check(log: &Log, results: [TransactionResult; 3], reported: Range<i64>) {
    assert_eq!(Vec::from_iter(outcomes(log).into_values()), results);
    let offsets = log.losses().into_iter().flat_map(|lost| lost.start.0..lost.end.0);
    assert_eq!(BTreeSet::from_iter(offsets), BTreeSet::from_iter(reported));
}

#[test]
fn an_adoption_as_another_topic_changes_no_outcome_without_a_report_and_knows_no_producer() {
    for seed in 0..SEEDS {
        let mut story = Story::write(seed);
        let mut original = open(&story.fixture, story.bounds[5], history(Redundancy::None));
        story.finish(&mut original);
        original.close().unwrap();
        story.lose_segments();

        let mut adopted = adopt(&story.fixture);

        story.check(&mut adopted);
        assert!(adopted.active_producers().is_empty(), "seed {seed}");
    }
}

fn adopt(fixture: &Fixture) -> Log {
    let (disk, entropy) = (fixture.disk.clone(), Arc::new(SeededEntropy::new(1)));
    let options = LogDirectoryOptions { path: "/other".into(), node_id: BrokerId(1), ballast_bytes: 0 };
    let directory = Arc::new(LogDirectory::open(disk.clone(), options, Some("cluster"), &*entropy).unwrap());
    let source = StraySource::open(disk.clone(), Path::new(DIRECTORY)).unwrap();
    let partition = TopicPartition::new(TopicName::new("new").unwrap(), PartitionIndex(0));
    let topic_id = TopicId(Uuid([7; 16]));

    let mut staging = Staging::begin(directory, source, (&partition, topic_id), LeaderEpoch(1), entropy, NOW).unwrap();
    let staged = staging.step(NOW).unwrap().expect("it is small");

    let options = LogOpenOptions { topic_id: Some(topic_id), ..fixture.open_options(staged.offsets.end.0) };
    Log::open(&environment(disk), &staged.path, options).unwrap().0
}

#[test]
fn the_side_files_of_a_lost_segment_leave_no_doubt() {
    let fixture = Fixture::new();
    three_transactions(&fixture);
    check(&open_without(&fixture, &["log"]), [Commit, Abort, Commit], 3..5);
}

#[test]
fn a_flipped_bit_in_a_record_or_a_marker_leaves_no_doubt() {
    for position in [18, 50, 69, 75] {
        let fixture = Fixture::new();
        three_transactions(&fixture);
        flip(&fixture, "00000000000000000005.log", position, 1);
        check(&salvage(&fixture, 6), [Commit, Abort, Commit], 5..6);
    }

    let fixture = Fixture::new();
    three_transactions(&fixture);
    remove_if_there(&*fixture.disk, &fixture.path("00000000000000000003.snapshot")).unwrap();
    flip(&fixture, "00000000000000000000.log", 2 * 69 - 2, 1);
    assert_eq!(Vec::from_iter(outcomes(&salvage(&fixture, 6)).into_values()), [Commit, Commit]);
}

#[test]
fn records_in_doubt_are_compacted_only_after_the_acknowledgement() {
    let compaction = CompactionConfig { dirty_ppm_min: 0, lag_ms_min: 0, lag_ms_max: u64::MAX, delete_retention_ms: 0 };
    let fixture = Fixture::with(LogConfig { compaction: Some(compaction), ..LogConfig::default() });
    three_transactions(&fixture);
    let log = Mutex::new(open_without(&fixture, &["log", "txnindex"]));
    log.lock().on_in_sync().unwrap();

    compact(&log, options(NOW)).unwrap();
    check(&log.lock(), [Abort, Abort, Commit], 0..5);

    log.lock().acknowledge_losses().unwrap()().unwrap();
    assert!(compact(&log, options(NOW)).unwrap());
}

#[test]
fn a_queue_keeps_reporting_the_jobs_that_were_in_doubt_when_its_files_are_back() {
    for seed in 0..SEEDS {
        let mut story = Story::write(seed);
        let removed = story.lose_segments();
        let mut log = open(&story.fixture, story.bounds[5], history(Redundancy::None));
        let (reported, end) = (log.losses(), log.log_end_offset().0);
        log.close().unwrap();
        for (name, bytes) in removed {
            atomic_write(&*story.fixture.disk, &story.fixture.path(&name), &bytes).unwrap();
        }

        let log = open(&story.fixture, end, History { is_queue: true, ..history(Redundancy::None) });
        assert!(reported.iter().all(|lost| log.losses().contains(lost)), "seed {seed}");
    }
}
