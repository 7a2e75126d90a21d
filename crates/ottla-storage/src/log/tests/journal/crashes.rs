//! The journal against a model, with a power cut at every I/O: no durable record is lost, and no truncated or deleted one comes back.
//!
//! Three logs, one of them compacted, share a journal of a few pages, which is recycled many times. A seed chooses appends, truncations,
//! retention, compaction, deletions, erasures, a full disk and restarts, and how far flushes and the syncs behind them lag. Most batches
//! are buffered, and segments roll without a sync.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::testing::chosen_cases;
use ottla_base::{Entropy, LeaderEpoch, Offset, SeededEntropy};
use ottla_records::BatchBuilder;

use super::node::Node;
use crate::disk::sim::judge::{Judge, Promises, Verdict};
use crate::disk::sim::{SimDisk, SimOptions};
use crate::log::tests::compacting::{EAGER, compact, options};
use crate::log::tests::fixture::*;
use crate::{Condition, Log, LogConfig};

const LOGS: usize = 3;
const COMPACTED: usize = 2;
const JOURNAL_BYTES: u64 = 32 << 10;
const STEPS: usize = 70;

/// The seeds that catch a planted bug, or have found one.
const PINNED_SEEDS: [u64; 3] = [16, 23, 143];

/// What one log must have after a crash.
#[derive(Clone, Debug, Default)]
struct Model {
    /// The key and value of the record at each offset, also of deleted ones.
    records: Vec<(u64, String)>,
    durable: usize,
    log_start_max: i64,
}

type Models = [Model; LOGS];

struct Workload {
    disk: Arc<SimDisk>,
    /// `None` only during a restart.
    node: Option<Node>,
    models: Promises<Models>,
    entropy: SeededEntropy,
    appended: u64,
}

fn start(disk: Arc<SimDisk>, seed: u64) -> Result<Node, String> {
    let plain = LogConfig { retention_ms: None, retention_bytes: Some(1000), ..small_segments(2500) };
    let compacted = LogConfig { compaction: Some(EAGER), delete_old_segments: false, ..plain.clone() };
    Node::start(disk, &[plain.clone(), plain, compacted], JOURNAL_BYTES, seed).map_err(|error| error.to_string())
}

impl Workload {
    fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    fn step(&mut self) {
        let index = self.entropy.below(LOGS as u64) as usize;
        match self.entropy.below(58) {
            0..22 => self.append(index),
            22..28 => self.advance_flush(),
            28..34 => self.write_back(),
            34..36 => self.node().checkpoint(),
            36 => self.node().log(index).roll(NOW).unwrap(),
            53..56 => self.node().log(index).roll_without_sync(NOW).unwrap(),
            56 => _ = self.node().environment.buffer_pool().drain_old(),
            37..41 => self.truncate(index),
            41..43 => self.retain(index),
            43..46 => self.compact(),
            46 => self.recreate(index),
            47..49 => self.append_on_full_disk(index),
            49 => _ = self.node().journal().begin_erasure(),
            50..53 => (0..3).for_each(|_| _ = self.node().journal().erase()),
            _ => self.restart(),
        }
        if !self.entropy.one_in(3) {
            self.finish_flushes();
        }
        let durable = [0, 1, 2].map(|index| self.node().log(index).durable_offset().0 as usize);
        self.models
            .update(|models| models.iter_mut().zip(durable).for_each(|(it, end)| it.durable = it.durable.max(end)));
    }

    fn append(&mut self, index: usize) {
        self.appended += 1;
        let key = if index == COMPACTED { self.entropy.below(2) } else { self.appended };
        let value = "v".repeat(self.entropy.below(500) as usize) + &self.appended.to_string();
        let mut builder = BatchBuilder::default();
        builder.append(NOW, Some(&key.to_be_bytes()[..]), Some(value.as_bytes()));
        self.models.update(|models| models[index].records.push((key, value)));

        let append = if self.entropy.one_in(6) { Log::append } else { Log::append_for_flush };
        let leader_epoch = LeaderEpoch(self.appended as i32 / 8);
        let appended = append(&mut self.node().log(index), &validated(builder.build()), leader_epoch, NOW);
        if let Err(error) = appended {
            assert!(error.is_no_space(), "{error}");
            self.models.update(|models| drop(models[index].records.pop()));
        }
        self.node().request(index);
    }

    fn append_on_full_disk(&mut self, index: usize) {
        self.disk.set_capacity(Some(0));
        self.append(index);
        self.finish_flushes();
        self.disk.set_capacity(None);
    }

    /// Runs the syncs behind the journal, and one step of the deferred syncs of some logs.
    fn write_back(&self) {
        (0..LOGS).filter(|_| self.entropy.one_in(2)).for_each(|index| self.node().request_background(index));
        self.node().workers.write_back.run_all();
    }

    /// Runs a flush or delivers its result, so that other steps come between the two.
    fn advance_flush(&self) {
        match &self.node().workers.flush {
            flush if flush.completions_waiting() > 0 => flush.complete(),
            flush if flush.jobs_waiting() > 0 => flush.run_job(),
            _ => {}
        }
    }

    fn finish_flushes(&self) {
        let flush = &self.node().workers.flush;
        while flush.jobs_waiting() + flush.completions_waiting() > 0 {
            self.advance_flush();
        }
    }

    fn truncate(&self, index: usize) {
        let mut log = self.node().log(index);
        let first =
            if index == COMPACTED { log.compacted.first_dirty } else { Offset::ZERO }.max(log.log_start_offset());
        let offset = (log.log_end_offset().0 - 1 - self.entropy.below(3) as i64).max(first.0);
        self.models.update(|models| models[index].durable = models[index].durable.min(offset as usize));
        log.truncate_to(Offset(offset), DIVERGED, NOW).unwrap();
        self.models.update(|models| models[index].records.truncate(offset as usize));
    }

    fn retain(&self, index: usize) {
        let mut log = self.node().log(index);
        let durable = log.durable_offset();
        let deletion = log.delete_old_segments(durable, NOW).unwrap();
        self.models.update(|models| models[index].log_start_max = log.log_start_offset().0);
        deletion.rename().unwrap();
        deletion.remove().unwrap();
    }

    /// Compacts all but the next records, with or without the flush that a roll asks for.
    fn compact(&self) {
        self.finish_flushes();
        self.node().log(COMPACTED).roll(NOW).unwrap();
        if !self.entropy.one_in(3) {
            self.node().request(COMPACTED);
            self.finish_flushes();
        }
        self.node().checkpoint();
        compact(&self.node().logs[COMPACTED].log, options(NOW)).unwrap();
    }

    fn recreate(&mut self, index: usize) {
        self.finish_flushes();
        self.models.update(|models| models[index].durable = 0);
        self.node.as_mut().unwrap().recreate(index);
        self.models.update(|models| models[index] = Model::default());
    }

    /// Stops cleanly or kills the process, and starts again.
    fn restart(&mut self) {
        let node = self.node.take().unwrap();
        if self.entropy.one_in(2) {
            node.close();
        }
        drop(node);
        self.node = Some(start(self.disk.clone(), self.entropy.next_u64()).unwrap());

        // A kill loses the buffered records that were not durable.
        let ends = [0, 1, 2].map(|index| self.node().log(index).log_end_offset().0 as usize);
        let forget = |(model, end): (&mut Model, usize)| model.records.truncate(end.max(model.durable));
        self.models.update(|models| models.iter_mut().zip(ends).for_each(forget));
    }
}

fn check(image: Arc<SimDisk>, models: &Models) -> Result<(), String> {
    let node = start(image, 0)?;
    if node.replayed.is_damaged {
        return Err("the journal counts as damaged, and the disk has kept what was durable".to_owned());
    }
    // An interrupted creation leaves a directory without a marker, which voided entries may seem to belong to.
    if !node.replayed.set_aside.is_empty() && models.iter().all(|model| model.durable > 0) {
        return Err("entries were set aside, and no file is lost".to_owned());
    }
    let check_log =
        |(index, model)| check_log(&node.log(index), model).map_err(|problem| format!("log {index}: {problem}"));
    models.iter().enumerate().try_for_each(check_log)
}

fn check_log(log: &Log, model: &Model) -> Result<(), String> {
    let (start, end) = (log.log_start_offset().0, log.log_end_offset().0 as usize);
    // These logs have no topic id, so an empty one always counts as lacking.
    if log.condition() == Condition::Lacking && end as i64 > start || log.corrupt_at().is_some() {
        return Err(format!("it lacks durable records, and has {start}..{end}"));
    }
    if !(model.durable..=model.records.len()).contains(&end) || start > model.log_start_max {
        return Err(format!(
            "it has {start}..{end}; {} of {} records were durable",
            model.durable,
            model.records.len()
        ));
    }
    let found: BTreeMap<_, _> = read_all(&log.reader()).into_iter().collect();
    if let Some((offset, _)) = found.iter().find(|(offset, value)| model.records[**offset as usize].1 != **value) {
        return Err(format!("the record at {offset} is another"));
    }
    let newest_of_key: BTreeMap<_, _> =
        (start..end as i64).map(|offset| (model.records[offset as usize].0, offset)).collect();
    match newest_of_key.values().find(|offset| !found.contains_key(offset)) {
        Some(offset) => Err(format!("the record at {offset} is missing")),
        None => log.check_indexes().and_then(|()| check_epochs(log)),
    }
}

fn check_epochs(log: &Log) -> Result<(), String> {
    log.check_epochs(LeaderEpoch(i32::MAX));
    log.reader().damaged_from().map_or(Ok(()), |offset| Err(format!("the leader epoch at {offset} is wrong")))
}

fn judge(seed: u64) -> Verdict {
    let (has_syncfs, has_allocate) = (seed.is_multiple_of(2), !seed.is_multiple_of(3));
    let disk = SimDisk::new(SimOptions { seed, has_syncfs, has_allocate, ..SimOptions::default() });
    let node = Some(start(disk.clone(), seed).unwrap());
    let scenario = |disk: &Arc<SimDisk>, models: &Promises<Models>| {
        let (disk, models, entropy) = (disk.clone(), models.clone(), SeededEntropy::new(seed));
        let mut workload = Workload { disk, node, models, entropy, appended: 0 };
        (0..STEPS).for_each(|_| workload.step());
    };
    Judge { seed, tries_per_point: 5 }.run(&disk, Models::default(), scenario, check)
}

#[test]
fn a_power_cut_loses_no_journaled_record_and_brings_back_none() {
    let mut all = Verdict::default();
    for seed in chosen_cases().map_or_else(|| (0..12).chain(PINNED_SEEDS).collect(), Vec::from_iter) {
        let verdict = judge(seed);
        assert!(verdict.violations.is_empty(), "seed {seed}: {}", verdict.violations[0]);
        all.absorb(verdict);
    }
    println!("figure: images {}", all.images.len());
    println!("figure: crash points {}", all.crash_points);
    all.assert_kept(100);
}
