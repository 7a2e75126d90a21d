//! Crash tests of the log: whatever a crash at any I/O leaves on the disk must open as a log that keeps its guarantees.
//!
//! A *workload* is a series of steps that a seed chooses: appends of all kinds, flushes, checkpoints, rolls, snapshots, truncations,
//! deletions, restarts. After each crash the log must be a prefix of the appended batches that contains all durable ones and none that were
//! truncated or deleted. Its producers, epochs and indexes must match a replay of that prefix.
//!
//! `TEST_CASES=FIRST..END` sets the range of seeds to test (`cargo xtask soak crash-images`).

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::testing::chosen_cases;
use ottla_base::{Entropy, LeaderEpoch, Offset, SeededEntropy};
use ottla_records::{EndTxnMarker, Header, TransactionResult, Validated};

use super::fixture::*;
use crate::disk::sim::judge::{Judge, Promises, Verdict};
use crate::disk::sim::{CarelessDisk, SimDisk, SimOptions, SyncCall};
use crate::disk::{self, Disk, Open, atomic_write, ensure_dir};
use crate::index::txn::AbortedTxn;
use crate::log::epochs::LeaderEpochs;
use crate::producers::Producers;
use crate::{Log, LogConfig, LogOpenOptions, RecoveryReport};

const RECOVERY_POINT: &str = "/data/recovery-point";
const LOG_START: &str = "/data/log-start";
const STEPS: u64 = 24;
const TRIES_PER_POINT: usize = 12;

/// A batch that was appended, or is about to be.
#[derive(Clone, Debug)]
struct AppendedBatch {
    header: Header,
    marker: Option<EndTxnMarker>,
    value: String,
}

/// The guarantees that the log must keep in a crash.
#[derive(Clone, Debug, Default)]
struct Guarantees {
    /// All batches from offset 0 on, including deleted ones.
    batches: Vec<AppendedBatch>,
    /// All records below this offset survive.
    durable: i64,
    /// The offset of a truncation under way: records above it may survive or not.
    cutting_to: Option<i64>,
    /// The smallest log start offset that is allowed.
    log_start_min: i64,
    /// The largest log start offset that is allowed.
    log_start_max: i64,
    /// The offset at which a complete truncation under way restarts the log: the log may be found empty, or with some of its old batches.
    restarting_at: Option<i64>,
    /// The step under way.
    step: Step,
}

/// The kinds of steps, for counting the checks of each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    #[default]
    Create,
    Append,
    AppendReplicated,
    Flush,
    Checkpoint,
    Roll,
    Snapshot,
    Truncate,
    StartAnew,
    Retention,
    Restart,
}

const STEP_KINDS: usize = Step::Restart as usize + 1;

/// A bug that the tests add on purpose, and must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PlantedBug {
    None,
    /// Folders are never synced.
    NoDirectorySync,
    /// Files are never synced.
    NoFileSync,
    /// The recovery point checkpoint holds the log end offset, although not all records are durable.
    EarlyRecoveryPoint,
    /// Recovery trusts the indexes as they are, even entries that were never synced.
    IndexTrustedTooFar,
}

struct Workload {
    disk: Arc<dyn Disk>,
    log: Log,
    entropy: SeededEntropy,
    promises: Promises<Guarantees>,
    bug: PlantedBug,
    sequences: [i32; 3],
    /// True while producer 2 has an open transaction.
    in_transaction: bool,
    epoch: i32,
    /// The number of batches with a value so far.
    appended: u64,
}

fn config() -> LogConfig {
    LogConfig { retention_ms: None, ..small_segments(1200) }
}

impl Workload {
    fn begin(sim: &Arc<SimDisk>, promises: &Promises<Guarantees>, seed: u64, bug: PlantedBug) -> Workload {
        let disk: Arc<dyn Disk> = match bug {
            PlantedBug::NoDirectorySync => CarelessDisk::new(sim.clone(), |call, _| call == SyncCall::Folder),
            PlantedBug::NoFileSync => CarelessDisk::new(sim.clone(), |call, _| call == SyncCall::File),
            _ => sim.clone(),
        };
        let log = open(&disk).unwrap().0;
        let (entropy, promises) = (SeededEntropy::new(seed), promises.clone());
        let (sequences, in_transaction) = ([0; 3], false);
        Workload { disk, log, entropy, promises, bug, sequences, in_transaction, epoch: 0, appended: 0 }
    }

    fn step(&mut self) {
        match self.entropy.below(44) {
            0..9 => self.run(Step::Append, Workload::append_plain),
            9..17 => self.run(Step::Append, Workload::append_sequenced),
            17..21 => self.run(Step::Append, Workload::append_transactional),
            21..23 => self.run(Step::AppendReplicated, Workload::append_replicated),
            23..29 => self.run(Step::Flush, Workload::flush),
            29..31 => self.run(Step::Checkpoint, Workload::checkpoint),
            31..33 => self.run(Step::Roll, |workload| workload.log.roll(NOW).unwrap()),
            33..35 => self.run(Step::Snapshot, |workload| workload.log.take_snapshot().unwrap()),
            35..38 => self.run(Step::Truncate, Workload::truncate),
            38..41 => self.run(Step::Retention, Workload::delete),
            41 => self.run(Step::StartAnew, Workload::start_anew),
            _ => self.run(Step::Restart, Workload::restart),
        }
        if self.entropy.one_in(8) {
            self.epoch += 1;
        }
    }

    fn run(&mut self, step: Step, action: impl FnOnce(&mut Workload)) {
        self.promises.update(|promised| promised.step = step);
        action(self);
    }

    fn append(&mut self, batch: &Validated, marker: Option<EndTxnMarker>) {
        let base_offset = self.log.log_end_offset();
        let leader_epoch = LeaderEpoch(self.epoch);
        let header = Header { base_offset, leader_epoch, ..*batch.batch.header() };
        self.promise(batch, header, marker);
        let done = self.log.append(batch, leader_epoch, NOW).unwrap();
        assert_eq!((done.base_offset, done.duplicate), (base_offset, false));
    }

    fn promise(&self, batch: &Validated, header: Header, marker: Option<EndTxnMarker>) {
        let record = batch.batch.records(1 << 20).next().unwrap().unwrap();
        let appended =
            AppendedBatch { header, marker, value: String::from_utf8_lossy(&record.value.unwrap()).into_owned() };
        self.promises.update(|promised| promised.batches.push(appended));
    }

    /// Draws a timestamp. Timestamps do not ascend, so that the time index has few entries and each matters.
    fn timestamp(&self) -> i64 {
        NOW.0 - 50 + self.entropy.below(100) as i64
    }

    /// Draws a value that no other batch of the workload has, so that a truncated batch cannot be taken for its successor.
    fn value(&mut self) -> String {
        self.appended += 1;
        "v".repeat(self.entropy.below(300) as usize) + &self.appended.to_string()
    }

    /// Appends a batch that already has its offset and leader epoch, as a follower does.
    fn append_replicated(&mut self) {
        let value = self.value();
        let batch = batch_at(self.timestamp(), &value);
        let (base_offset, leader_epoch) = (self.log.log_end_offset(), LeaderEpoch(self.epoch));
        let header = Header { base_offset, leader_epoch, ..*batch.batch.header() };
        self.promise(&batch, header, None);
        let patched = batch.batch.patched_header(base_offset, leader_epoch);
        let bytes = [&patched[..], batch.batch.payload()].concat();
        self.log.append_replicated(bytes.into(), NOW).unwrap().expect("it is a whole batch");
    }

    /// Truncates the whole log and continues at another offset, as a follower does if its leader's log starts above its own log end offset.
    fn start_anew(&mut self) {
        let offset = self.log.log_end_offset().0 + self.entropy.below(4) as i64;
        self.promises.update(|promised| {
            (promised.durable, promised.restarting_at) = (0, Some(offset));
            promised.log_start_max = promised.log_start_max.max(offset);
        });
        self.log.truncate_fully_and_start_at(Offset(offset), DIVERGED, NOW).unwrap();
        self.promises.update(|promised| {
            (promised.durable, promised.restarting_at) = (offset, None);
            promised.log_start_min = offset;
            promised.batches.clear();
        });
        (self.sequences, self.in_transaction) = ([0; 3], false);
    }

    fn append_plain(&mut self) {
        let value = self.value();
        self.append(&batch_at(self.timestamp(), &value), None);
    }

    fn append_sequenced(&mut self) {
        let producer = self.entropy.below(2) as usize;
        let value = self.value();
        let batch = sequenced(producer as i64, 0, self.sequences[producer], &[&value]);
        self.append(&batch, None);
        self.sequences[producer] += 1;
    }

    fn append_transactional(&mut self) {
        if std::mem::replace(&mut self.in_transaction, false) {
            let result = if self.entropy.one_in(2) { TransactionResult::Abort } else { TransactionResult::Commit };
            let mark = EndTxnMarker { result, coordinator_epoch: 1 };
            return self.append(&marker(2, result), Some(mark));
        }
        let value = self.value();
        self.append(&transactional(2, self.sequences[2], &[&value]), None);
        self.sequences[2] += 1;
        self.in_transaction = true;
    }

    fn flush(&mut self) {
        let Some(plan) = self.log.begin_flush() else {
            return;
        };
        // Records that are appended during a sync are not covered by it.
        if self.entropy.one_in(3) {
            self.append_plain();
        }
        sync(&*self.disk, &plan);
        self.log.on_flushed(plan.ticket);
        self.promise_durable();
    }

    fn promise_durable(&self) {
        let durable = self.log.durable_offset().0;
        self.promises.update(|promised| promised.durable = promised.durable.max(durable));
    }

    fn checkpoint(&mut self) {
        let recovery_point = self.log.recovery_point();
        let offset = match self.bug {
            PlantedBug::EarlyRecoveryPoint => self.log.log_end_offset(),
            _ => recovery_point.offset,
        };
        atomic_write(&*self.disk, Path::new(RECOVERY_POINT), offset.to_string().as_bytes()).unwrap();
        self.log.on_checkpointed(recovery_point).unwrap();
    }

    fn truncate(&mut self) {
        let (start, end) = (self.log.log_start_offset().0, self.log.log_end_offset().0);
        let offset = start + self.entropy.below((end - start) as u64 + 1) as i64;
        self.promises.update(|promised| {
            promised.cutting_to = Some(offset);
            promised.durable = promised.durable.min(offset);
        });
        self.log.truncate_to(Offset(offset), DIVERGED, NOW).unwrap();
        self.promises.update(|promised| {
            promised.cutting_to = None;
            promised.batches.retain(|batch| batch.header.base_offset.0 < offset);
        });
        self.promise_durable();
        // Producers continue from their last batch that is still in the log.
        let batches = self.promises.get().batches;
        let last = |producer: i64| {
            let mut own = batches.iter().rev().filter(|batch| batch.header.producer_id.0 == producer);
            own.find(|batch| batch.marker.is_none()).map_or(0, |batch| batch.header.last_sequence() + 1)
        };
        self.sequences = [last(0), last(1), last(2)];
        let newest = batches.iter().rev().find(|batch| batch.header.producer_id.0 == 2);
        self.in_transaction = newest.is_some_and(|batch| batch.marker.is_none());
    }

    fn delete(&mut self) {
        let (start, durable) = (self.log.log_start_offset().0, self.log.durable_offset().0);
        if self.entropy.one_in(2) && durable > start {
            let offset = start + self.entropy.below((durable - start) as u64 + 1) as i64;
            self.promises.update(|promised| promised.log_start_max = promised.log_start_max.max(offset));
            self.log.advance_log_start_offset(Offset(offset), Offset(durable), REQUESTED).unwrap();
            atomic_write(&*self.disk, Path::new(LOG_START), offset.to_string().as_bytes()).unwrap();
            self.promises.update(|promised| promised.log_start_min = promised.log_start_min.max(offset));
        } else {
            self.log.set_config(LogConfig { retention_bytes: Some(self.entropy.below(3000)), ..config() });
        }
        let deletion = self.log.delete_old_segments(Offset(durable), NOW).unwrap();
        let log_start = self.log.log_start_offset().0;
        self.promises.update(|promised| promised.log_start_max = promised.log_start_max.max(log_start));
        deletion.rename().unwrap();
        self.promises.update(|promised| promised.log_start_min = promised.log_start_min.max(log_start));
        deletion.remove().unwrap();
    }

    /// Stops the log cleanly or kills the process, and opens the log again.
    fn restart(&mut self) {
        let is_clean = self.entropy.one_in(2);
        if is_clean {
            self.log.close().unwrap();
            self.promise_durable();
            self.checkpoint();
        }
        let options = LogOpenOptions { was_clean: is_clean, ..open_options(&self.disk).unwrap() };
        let environment = environment(self.disk.clone());
        let (log, recovered) = Log::open(&environment, Path::new(DIRECTORY), options).unwrap();
        assert_eq!(
            (recovered.cut, recovered.corrupt_at, recovered.missing),
            (None, None, vec![]),
            "the machine goes on"
        );
        assert_eq!(log.log_end_offset(), self.log.log_end_offset());
        self.log = log;
    }
}

fn open_options(disk: &Arc<dyn Disk>) -> Result<LogOpenOptions, String> {
    let read = |path: &str| {
        let bytes = disk::read_file(&**disk, Path::new(path), 100).map_err(|error| error.to_string())?;
        let text = String::from_utf8(bytes.unwrap_or_else(|| b"0".to_vec())).map_err(|error| error.to_string())?;
        text.parse().map(Offset).map_err(|error| format!("{path}: {error}"))
    };
    Ok(LogOpenOptions {
        config: config(),
        topic_id: None,
        log_start_offset: read(LOG_START)?,
        recovery_point: read(RECOVERY_POINT)?,
        was_clean: false,
        now: NOW,
    })
}

/// Opens the log after a crash.
fn open(disk: &Arc<dyn Disk>) -> Result<(Log, RecoveryReport), String> {
    Log::open(&environment(disk.clone()), Path::new(DIRECTORY), open_options(disk)?).map_err(|error| error.to_string())
}

/// Opens the log after a crash like a recovery that never repairs indexes: it puts back the index files from before the recovery.
fn open_with_untouched_indexes(disk: &Arc<dyn Disk>) -> Result<(Log, RecoveryReport), String> {
    let indexes = index_files(&**disk);
    let (mut log, recovered) = open(disk)?;
    log.close().map_err(|error| error.to_string())?;
    for (path, bytes) in indexes.iter().filter(|(path, _)| disk.entry(path).is_ok_and(|entry| entry.is_some())) {
        let file = disk.open(path, Open::Write).unwrap();
        file.set_len(0).unwrap();
        file.write_all_at(&[IoSlice::new(bytes)], 0).unwrap();
    }
    let options = LogOpenOptions { was_clean: true, ..open_options(disk)? };
    let (log, _) =
        Log::open(&environment(disk.clone()), Path::new(DIRECTORY), options).map_err(|error| error.to_string())?;
    Ok((log, recovered))
}

fn index_files(disk: &dyn Disk) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = disk.list(Path::new(DIRECTORY)).unwrap_or_default();
    let indexes = entries.into_iter().filter(|entry| entry.name.ends_with("index"));
    let paths = indexes.map(|entry| Path::new(DIRECTORY).join(entry.name));
    paths.map(|path| (path.clone(), disk::read_file(disk, &path, 1 << 20).unwrap().unwrap())).collect()
}

/// Checks that the log on the disk `image` keeps its guarantees after a crash.
fn check(image: Arc<SimDisk>, promised: &Guarantees, bug: PlantedBug) -> Result<(), String> {
    let disk: Arc<dyn Disk> = image.clone();
    let (mut log, recovered) = match bug {
        PlantedBug::IndexTrustedTooFar => open_with_untouched_indexes(&disk)?,
        _ => open(&disk)?,
    };
    if !recovered.missing.is_empty() && promised.restarting_at.is_none() {
        return Err(format!("{:?} are missed, and the disk has kept what was durable", recovered.missing));
    }
    match recovered.corrupt_at {
        None => {}
        // The crash interrupted a complete truncation, so any of its files may be missing. The replica truncates the rest.
        Some(at) if promised.restarting_at.is_some() => {
            log.truncate_to(at, DIVERGED, NOW).map_err(|error| error.to_string())?;
        }
        Some(at) => return Err(format!("rot at {at}, and the disk has kept what was durable")),
    }
    check_content(&mut log, promised)?;
    let records = read_all(&log.reader());

    // The log accepts appends, and a second crash loses nothing that was flushed.
    log.append(&batch(&["after"]), LeaderEpoch(1000), NOW).map_err(|error| error.to_string())?;
    flush(&*disk, &mut log);
    let end = log.log_end_offset();
    let again: Arc<dyn Disk> = image.crash(1);
    let (log, recovered) = open(&again)?;
    if recovered.corrupt_at.is_some()
        || log.log_end_offset() != end
        || read_all(&log.reader())[..records.len()] != records
    {
        return Err("the second crash lost what was flushed".to_owned());
    }
    Ok(())
}

fn check_content(log: &mut Log, promised: &Guarantees) -> Result<(), String> {
    let (start, end) = (log.log_start_offset().0, log.log_end_offset().0);
    if promised.restarting_at.is_some_and(|offset| start == end && start <= offset) {
        return log.check_indexes();
    }
    let survived: Vec<&AppendedBatch> =
        promised.batches.iter().filter(|batch| batch.header.base_offset.0 < end).collect();
    let expected_end = survived.last().map_or(0, |last| last.header.next_offset().0).max(start);
    if end != expected_end || end < promised.durable {
        return Err(format!("it ends at {end}, {} were durable", promised.durable));
    }
    let log_start_min = promised.log_start_min.min(promised.cutting_to.unwrap_or(i64::MAX));
    if start < log_start_min || start > promised.log_start_max.max(log_start_min) {
        return Err(format!("it begins at {start}, not {}..={}", promised.log_start_min, promised.log_start_max));
    }
    let expected = survived.iter().filter(|batch| batch.header.base_offset.0 >= start);
    let found = read_all(&log.reader());
    if !expected
        .map(|batch| (batch.header.base_offset.0, batch.value.as_str()))
        .eq(found.iter().map(|(offset, value)| (*offset, value.as_str())))
    {
        return Err("the records are others".to_owned());
    }
    // During a complete truncation, the snapshots may be removed before the batches that need them.
    if promised.restarting_at.is_none() {
        check_replay(log, &survived)?;
    }
    log.check_indexes()
}

/// Checks that producers, epochs and aborted transactions match a replay of the surviving batches.
fn check_replay(log: &mut Log, survived: &[&AppendedBatch]) -> Result<(), String> {
    let (mut producers, mut epochs) = (Producers::default(), LeaderEpochs::default());
    let mut aborted: Vec<AbortedTxn> = Vec::new();
    for AppendedBatch { header, marker, .. } in survived {
        aborted.extend(marker.and_then(|marker| producers.would_abort(header, &marker)));
        producers.on_appended(header, *marker);
        epochs.assign(header.leader_epoch, header.base_offset);
    }
    producers.last_stable_offset(Offset::MAX);
    log.producers.last_stable_offset(Offset::MAX);
    if producers != log.producers {
        return Err(format!("producers are {:?}, not {producers:?}", log.producers));
    }
    epochs.truncate_from_start(log.log_start_offset());
    // An empty log may lack the epoch: it has no batch to rebuild it from, and no record that could differ from another replica's.
    let is_empty = log.log_start_offset() == log.log_end_offset() && log.epochs == LeaderEpochs::default();
    if epochs != log.epochs && !is_empty {
        return Err(format!("epochs are {:?}, not {epochs:?}", log.epochs));
    }
    let segments_start = log.segments()[0].base_offset();
    aborted.retain(|aborted| aborted.last_offset >= segments_start);
    let found = log.reader().aborted_transactions(segments_start..Offset::MAX).map_err(|error| error.to_string())?;
    if found != aborted { Err(format!("aborted are {found:?}, not {aborted:?}")) } else { Ok(()) }
}

/// The result of the crash tests, with the number of checks during each kind of step.
#[derive(Default)]
struct JudgeReport {
    verdict: Verdict,
    checks: BTreeMap<Step, usize>,
}

/// Tests the workloads of `seeds` until `images` distinct images were checked or a guarantee was broken.
fn judge(seeds: impl Iterator<Item = u64>, images: usize, bug: PlantedBug) -> JudgeReport {
    let mut report = JudgeReport::default();
    for seed in seeds {
        if report.verdict.images.len() >= images || !report.verdict.violations.is_empty() {
            break;
        }
        let disk = SimDisk::new(SimOptions { seed, ..SimOptions::default() });
        ensure_dir(&*disk, Path::new(DIRECTORY)).unwrap();
        let scenario = |disk: &Arc<SimDisk>, promises: &Promises<Guarantees>| {
            let mut workload = Workload::begin(disk, promises, seed, bug);
            for _ in 0..STEPS {
                workload.step();
            }
        };
        let judge = Judge { seed, tries_per_point: TRIES_PER_POINT };
        let check = |image, promised: &Guarantees| {
            *report.checks.entry(promised.step).or_default() += 1;
            check(image, promised, bug)
        };
        let verdict = judge.run(&disk, Guarantees::default(), scenario, check);
        if let Some(violation) = verdict.violations.first() {
            println!("workload {seed}: {violation}");
        }
        report.verdict.absorb(verdict);
    }
    report
}

#[test]
fn every_crash_leaves_a_log_that_keeps_its_promises() {
    let chosen = chosen_cases();
    let JudgeReport { verdict, checks } = match chosen.clone() {
        Some(seeds) => judge(seeds, usize::MAX, PlantedBug::None),
        None => judge(1.., IMAGES_FOR_EVERY_DAY, PlantedBug::None),
    };
    println!("figure: images {}", verdict.images.len());
    println!("figure: crash points {}", verdict.crash_points);
    println!("checks within each kind of step: {checks:?}");
    verdict.assert_kept(if chosen.is_some() { 1 } else { IMAGES_FOR_EVERY_DAY });
    assert!(chosen.is_some() || checks.len() == STEP_KINDS, "a kind of step was never interrupted");
}

/// These seeds once found bugs: a snapshot that was rewritten at the same offset, and a segment that came back from a deletion without its
/// transaction index.
#[test]
fn seeds_that_once_found_a_bug_pass() {
    judge([281, 301].into_iter(), usize::MAX, PlantedBug::None).verdict.assert_kept(1);
}

/// The number of images in a normal test run. Together with those of the controller's log there are 20,000.
const IMAGES_FOR_EVERY_DAY: usize = 17_000;

/// The number of images within which each planted bug must be found.
const IMAGES_TO_FIND_A_BUG: usize = 20_000;

fn assert_found(bug: PlantedBug) {
    let JudgeReport { verdict, .. } = judge(1.., IMAGES_TO_FIND_A_BUG, bug);
    println!("{bug:?}: found by image {}", verdict.images.len());
    assert!(!verdict.violations.is_empty(), "{bug:?} was not found");
}

#[test]
fn a_directory_that_is_not_synced_is_found() {
    assert_found(PlantedBug::NoDirectorySync);
}

#[test]
fn a_file_that_is_not_synced_is_found() {
    assert_found(PlantedBug::NoFileSync);
}

#[test]
fn a_recovery_point_that_is_written_early_is_found() {
    assert_found(PlantedBug::EarlyRecoveryPoint);
}

#[test]
fn an_index_that_is_trusted_past_its_sync_is_found() {
    assert_found(PlantedBug::IndexTrustedTooFar);
}

/// Checks that putting back the index files breaks nothing by itself, so that [`PlantedBug::IndexTrustedTooFar`] is found for the right
/// reason.
#[test]
fn untouched_indexes_are_valid_without_a_crash() {
    for seed in 1..=20 {
        let disk = SimDisk::new(SimOptions { seed, ..SimOptions::default() });
        ensure_dir(&*disk, Path::new(DIRECTORY)).unwrap();
        let judge = Judge { seed, tries_per_point: 1 };
        let mut last = None;
        let scenario = |disk: &Arc<SimDisk>, promises: &Promises<Guarantees>| {
            let mut workload = Workload::begin(disk, promises, seed, PlantedBug::None);
            (0..STEPS).for_each(|_| workload.step());
            last = Some(promises.get());
        };
        let verdict = judge.run(&disk, Guarantees::default(), scenario, |_, _| Ok(()));
        assert!(verdict.crash_points > 0);
        check(disk.kill(), &last.expect("the scenario ran"), PlantedBug::IndexTrustedTooFar).unwrap();
    }
}
