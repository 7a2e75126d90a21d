//! Compaction against a model, with a crash at every I/O. The model is the list of all batches that were appended.
//!
//! A seed chooses keys, tombstones, codecs, transactions or truncations, the size of the key map, and what happens between the steps of a
//! compaction. Whatever a crash leaves, a consumer must get the model's table from it, also from a replica that copies it, and a last
//! compaction must leave exactly that table.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::testing::chosen_cases;
use ottla_base::{Entropy, LeaderEpoch, Offset, ProducerEpoch, ProducerId, SeededEntropy, Timestamp};
use ottla_records::{Batch, BatchBuilder, Compression, EndTxnMarker, Record, TransactionResult};
use parking_lot::Mutex;

use super::compacting::{EAGER, advance, all_batches, compact, options};
use super::fixture::*;
use crate::disk::sim::judge::{Judge, Promises, Verdict};
use crate::disk::sim::{CarelessDisk, SimDisk, SimOptions, SyncCall};
use crate::disk::{Disk, ensure_dir};
use crate::log::epochs::LeaderEpochs;
use crate::producers::Producers;
use crate::{Compaction, CompactionOptions, Error, Log, LogConfig, LogOpenOptions};

const STEPS: usize = 70;
const KEYS: u64 = 7;

/// Producer 0 is idempotent, and the others are transactional.
const PRODUCERS: usize = 3;

/// Tells which syncs a disk skips: a bug that a test adds on purpose.
type SkipsSync = fn(SyncCall, &Path) -> bool;

#[derive(Clone, Debug)]
struct Model {
    batches: Vec<Batch>,
    /// The checkpointed recovery point.
    recovery_point: Offset,
    /// The end of the records that must survive.
    durable: Offset,
    now: Timestamp,
}

struct Workload {
    disk: Arc<dyn Disk>,
    log: Mutex<Log>,
    compaction: Option<Compaction>,
    model: Promises<Model>,
    entropy: SeededEntropy,
    /// A workload has producers or truncations: their state is lost if a log is cut within its compacted part.
    has_producers: bool,
    sequences: [i32; PRODUCERS],
    leader_epoch: i32,
}

fn open(disk: &Arc<dyn Disk>, recovery_point: Offset) -> Log {
    let config = LogConfig { compaction: Some(EAGER), delete_old_segments: false, ..small_segments(700) };
    let options = LogOpenOptions {
        config,
        topic_id: None,
        log_start_offset: Offset::ZERO,
        recovery_point,
        was_clean: false,
        now: NOW,
    };
    let (log, report) = Log::open(&environment(disk.clone()), Path::new(DIRECTORY), options).unwrap();
    assert_eq!((report.corrupt_at, report.missing), (None, vec![]));
    log.reader().set_checked(true);
    log
}

impl Workload {
    fn step(&mut self) {
        match self.entropy.below(40) {
            0..18 => self.append_records(),
            18..25 if self.has_producers => self.end_transaction(),
            18 => self.truncate(),
            19..29 => self.checkpoint(),
            29..37 => self.compact_a_little(),
            37 => self.leader_epoch += 1,
            38 => self.log.lock().roll(NOW).unwrap(),
            _ => (self.compaction, *self.log.get_mut()) = (None, open(&self.disk, self.model.get().recovery_point)),
        }
        self.model.update(|model| model.now.0 += self.entropy.below(200) as i64);
    }

    fn append_records(&mut self) {
        let codecs = [Compression::None, Compression::None, Compression::Snappy];
        let mut builder = BatchBuilder::new(codecs[self.entropy.below(3) as usize]);
        let (count, producer) = (1 + self.entropy.below(3), self.entropy.below(PRODUCERS as u64 + 1) as usize);
        if let Some(sequence) = self.sequences.get_mut(producer).filter(|_| self.has_producers) {
            builder = builder.producer(ProducerId(producer as i64), ProducerEpoch(0), *sequence);
            builder = if producer > 0 { builder.transactional() } else { builder };
            *sequence += count as i32;
        }
        for _ in 0..count {
            let value = (!self.entropy.one_in(3)).then(|| self.entropy.next_u64().to_string());
            builder.append(
                self.model.get().now,
                Some(&[self.entropy.below(KEYS) as u8]),
                value.as_deref().map(str::as_bytes),
            );
        }
        self.append(builder.build());
    }

    fn end_transaction(&mut self) {
        let result = if self.entropy.one_in(2) { TransactionResult::Abort } else { TransactionResult::Commit };
        self.append(marker(1 + self.entropy.below(2) as i64, result).batch);
    }

    fn append(&mut self, batch: Batch) {
        let (log, leader_epoch) = (self.log.get_mut(), LeaderEpoch(self.leader_epoch));
        self.model.update(|model| model.batches.push(batch.clone().with_position(log.log_end_offset(), leader_epoch)));
        assert!(!log.append(&validated(batch), leader_epoch, NOW).unwrap().duplicate);
    }

    fn checkpoint(&mut self) {
        let log = self.log.get_mut();
        flush(&*self.disk, log);
        let point = log.recovery_point();
        self.model.update(|model| (model.recovery_point, model.durable) = (point.offset, point.offset));
        log.on_checkpointed(point).unwrap();
    }

    /// Cuts the log anywhere, as after an unclean election. That brings back no record that compaction has removed.
    fn truncate(&mut self) {
        let log = self.log.get_mut();
        let (offset, left) = (Offset(self.entropy.below(log.log_end_offset().0 as u64 + 1) as i64), all_batches(log));
        let end =
            left.iter().map(|batch| batch.header().next_offset()).rfind(|end| *end <= offset).unwrap_or(Offset::ZERO);
        self.model.update(|model| (model.batches, model.durable) = (left, model.durable.min(end)));
        log.truncate_to(offset, DIVERGED, NOW).unwrap();
        assert_eq!(log.log_end_offset(), end);
        self.model.update(|model| model.batches.retain(|batch| batch.header().base_offset < end));
    }

    fn compact_a_little(&mut self) {
        if self.compaction.is_none() {
            let key_map_bytes = 25 * self.entropy.below(2 * KEYS) as usize;
            let (log, options) =
                (self.log.get_mut(), CompactionOptions { key_map_bytes, ..options(self.model.get().now) });
            self.compaction = log.plan_compaction(log.durable_offset(), options).unwrap();
        }
        for _ in 0..self.entropy.below(16) {
            self.compaction.take_if(|compaction| match advance(compaction, &self.log) {
                // The log was truncated under the compaction.
                Err(Error::OffsetOutOfRange { .. } | Error::CorruptBatch { .. }) if !self.has_producers => true,
                goes_on => !goes_on.unwrap(),
            });
        }
    }
}

fn records(batch: &Batch) -> impl Iterator<Item = Record> + use<> {
    assert!(batch.crc_is_valid());
    batch.records(1 << 20).map(Result::unwrap)
}

/// The records of `batches` that count, which the markers alone tell.
fn committed(batches: &[Batch]) -> Vec<Record> {
    let counts = |(at, batch): &(usize, &Batch)| {
        let header = batch.header();
        let is_marker = |b: &&Batch| b.header().attributes.is_control() && b.header().producer_id == header.producer_id;
        let result = batches[*at..].iter().find(is_marker).map(|marker| EndTxnMarker::of(marker).unwrap().result);
        !header.attributes.is_control()
            && (!header.attributes.is_transactional() || result != Some(TransactionResult::Abort))
    };
    batches.iter().enumerate().filter(counts).flat_map(|(_, batch)| records(batch)).collect()
}

/// The records that a `read_committed` consumer passes on, which goes by the index of aborted transactions.
fn consumed(log: &Log) -> Vec<Record> {
    let mut aborted = log.reader().aborted_transactions(Offset::ZERO..Offset::MAX).unwrap();
    let (mut skipped, mut found) = (BTreeSet::new(), Vec::new());
    for batch in all_batches(log) {
        let header = batch.header();
        skipped
            .extend(aborted.extract_if(.., |txn| txn.first_offset <= header.last_offset()).map(|txn| txn.producer_id));
        if header.attributes.is_control() {
            skipped.remove(&header.producer_id);
        } else if !skipped.contains(&header.producer_id) {
            found.extend(records(&batch));
        }
    }
    found
}

/// The newest record of each key, without tombstones that may have expired at `now`.
fn table(records: &[Record], now: Timestamp) -> BTreeMap<&Option<Bytes>, &Record> {
    let mut table = BTreeMap::new();
    for record in records {
        table.insert(&record.key, record);
    }
    table.retain(|_, record| record.value.is_some() || now.0 < record.timestamp.0 + EAGER.delete_retention_ms as i64);
    table
}

fn assert_like_model(log: &mut Log, appended: &[Batch], now: Timestamp) {
    let (found, expected) = (consumed(log), committed(appended));
    assert!(found.is_sorted_by(|one, next| one.offset < next.offset));
    assert_eq!(found.iter().find(|record| !expected.contains(record)), None);
    assert_eq!(table(&found, now), table(&expected, now));
    let (mut producers, mut epochs) = (Producers::default(), LeaderEpochs::default());
    for batch in appended {
        let header = batch.header();
        producers.on_appended(header, header.attributes.is_control().then(|| EndTxnMarker::of(batch).unwrap()));
        epochs.assign(header.leader_epoch, header.base_offset);
    }
    assert_eq!(log.epochs, epochs);
    assert!(log.producers.remembered_batches().eq(producers.remembered_batches()));
    assert_eq!(log.last_stable_offset(Offset::MAX), producers.last_stable_offset(Offset::MAX));
    log.check_indexes().unwrap();
}

fn check(image: &Arc<SimDisk>, model: &Model) {
    let disk: Arc<dyn Disk> = image.clone();
    let mut log = open(&disk, model.recovery_point);
    assert!(log.log_end_offset() >= model.durable);
    let mut appended = model.batches.clone();
    appended.retain(|batch| batch.header().base_offset < log.log_end_offset());
    assert_like_model(&mut log, &appended, model.now);

    for producer in 1..PRODUCERS as i64 {
        let abort = marker(producer, TransactionResult::Abort);
        let offset = log.append(&abort, LeaderEpoch(1000), NOW).unwrap().base_offset;
        appended.push(abort.batch.with_position(offset, LeaderEpoch(1000)));
    }
    log.roll(NOW).unwrap();
    flush(&*disk, &mut log);
    log.on_checkpointed(log.recovery_point()).unwrap();
    let (end, log, later) = (log.log_end_offset(), Mutex::new(log), Timestamp(model.now.0 + 10_000));
    assert!(compact(&log, options(model.now)).unwrap());
    compact(&log, options(later)).unwrap();

    let mut log = open(&(image.crash(1) as Arc<dyn Disk>), end);
    assert_like_model(&mut log, &appended, later);
    let data = all_batches(&log).into_iter().filter(|batch| !batch.header().attributes.is_control());
    assert_eq!(data.flat_map(|batch| records(&batch)).count(), table(&committed(&appended), later).len());

    let mut copy = Fixture::new().create();
    for batch in all_batches(&log) {
        copy.append_replicated(batch.bytes(), NOW).unwrap();
    }
    assert_like_model(&mut copy, &appended, later);
}

/// Judges the workloads of `seeds`, up to the first one with a violation.
fn judge(seeds: std::ops::Range<u64>, skips_sync: SkipsSync) -> Verdict {
    let mut verdict = Verdict::default();
    for seed in seeds {
        let disk = SimDisk::new(SimOptions { seed, ..SimOptions::default() });
        ensure_dir(&*disk, Path::new(DIRECTORY)).unwrap();
        let scenario = |disk: &Arc<SimDisk>, model: &Promises<Model>| {
            let disk: Arc<dyn Disk> = CarelessDisk::new(disk.clone(), skips_sync);
            let mut workload = Workload {
                log: Mutex::new(open(&disk, Offset::ZERO)),
                disk,
                compaction: None,
                model: model.clone(),
                entropy: SeededEntropy::new(seed),
                has_producers: seed % 2 == 0,
                sequences: [0; PRODUCERS],
                leader_epoch: 0,
            };
            (0..STEPS).for_each(|_| workload.step());
        };
        let model = Model { batches: Vec::new(), recovery_point: Offset::ZERO, durable: Offset::ZERO, now: NOW };
        verdict.absorb(Judge { seed, tries_per_point: 4 }.run(&disk, model, scenario, |image, model| {
            check(&image, model);
            Ok(())
        }));
        if !verdict.violations.is_empty() {
            println!("workload {seed} fails");
            break;
        }
    }
    verdict
}

#[test]
fn every_crash_leaves_the_table_of_the_model() {
    let verdict = judge(chosen_cases().unwrap_or(0..16), |_, _| false);
    println!("figure: images {}", verdict.images.len());
    verdict.assert_kept(100);
}

#[test]
fn a_staged_file_that_is_not_synced_is_found() {
    let verdict = judge(0..16, |_, path| path.to_string_lossy().ends_with(".log.staged"));
    assert!(!verdict.violations.is_empty());
}
