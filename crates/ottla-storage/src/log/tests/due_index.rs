//! Tests of the due index: random histories against a model that looks at all records each time, and the cases that it cannot judge.

use std::collections::BTreeSet;

use ottla_base::queue_headers::{DELAY_MS, ID, ID_UNUSED_FROM, ONLY_GROUP, PRIORITY, UNIQUE};
use ottla_base::{Delayed, DueKey, Entropy, LeaderEpoch, Lookahead, Mark, Offset, SeededEntropy, Timestamp};
use ottla_records::{BatchBuilder, Compression};
use parking_lot::Mutex;

use super::compacting::{EAGER, compact, options};
use super::fixture::*;
use crate::disk::Disk;
use crate::disk::sim::{Fate, SimDisk};
use crate::{DueIndex, DueMerge, Error, Log, LogConfig, LogOpenOptions, LogOutline, Result, SetAsideReason};

const WINDOW_MS: i64 = 40;

/// The number of ids that an index remembers in these tests.
const IDS_MAX: usize = 12;

#[derive(Clone, Copy, Debug, Default)]
struct Job {
    offset: Offset,
    at: i64,
    delay: Option<i64>,
    unique: Option<u64>,
    is_for_group: bool,
}

fn append_jobs(log: &mut Log, epoch: i32, compression: Compression, jobs: &[Job]) {
    let mut builder = BatchBuilder::new(compression);
    for job in jobs {
        let texts = [
            (DELAY_MS, job.delay.map(|delay| delay.to_string())),
            (UNIQUE, job.unique.map(|id| id.to_string())),
            (ONLY_GROUP, job.is_for_group.then(|| "g".to_owned())),
        ];
        let headers: Vec<_> =
            texts.iter().filter_map(|(key, text)| Some((*key, Some(text.as_ref()?.as_bytes())))).collect();
        builder.append_with_headers(Timestamp(job.at), Some(b"key"), Some(b"job"), &headers);
    }
    log.append(&validated(builder.build()), LeaderEpoch(epoch), NOW).unwrap();
}

fn append_delayed(log: &mut Log, count: i64) {
    for delay in (0..count).rev() {
        append_jobs(log, 0, Compression::None, &[Job { delay: Some(delay), ..Job::default() }]);
    }
}

fn ready<'a>(slot: &'a mut Option<DueIndex>, log: &Log) -> Result<&'a mut DueIndex> {
    if !slot.as_ref().is_some_and(DueIndex::is_ready) {
        *slot = Some(DueIndex::prepare(slot.take(), &LogOutline::of(log))?);
    }
    Ok(slot.as_mut().unwrap())
}

fn catch_up(slot: &mut Option<DueIndex>, log: &Log, up_to: Offset) -> Result<()> {
    while ready(slot, log)?.extend(up_to, WINDOW_MS)? {}
    Ok(())
}

fn merge_all(slot: &mut Option<DueIndex>, log: &Log) -> Result<()> {
    while let Some(mut merge) = ready(slot, log)?.begin_merge()? {
        merge.write();
        ready(slot, log)?.finish_merge(merge)?;
    }
    Ok(())
}

fn everything(index: &mut DueIndex, high_watermark: Offset) -> Result<Lookahead> {
    index.look_ahead((Offset::ZERO, usize::MAX), (DueKey::MIN, usize::MAX), high_watermark)
}

fn run_names(fixture: &Fixture) -> Vec<String> {
    fixture.names().into_iter().filter(|name| name.ends_with(".due")).collect()
}

struct World {
    random: SeededEntropy,
    fixture: Fixture,
    log: Log,
    epoch: i32,
    clock: i64,
    index: Option<DueIndex>,
    merge: Option<DueMerge>,
    /// The records of the log, and those below its start.
    jobs: Vec<Job>,
    highest_log_start: Offset,
    seen: BTreeSet<&'static str>,
}

impl World {
    fn new(seed: u64) -> World {
        let fixture = Fixture::with_small_segments(4000);
        let mut log = fixture.create();
        fixture.flush(&mut log);
        let (random, (index, merge, jobs, highest_log_start, seen)) = (SeededEntropy::new(seed), Default::default());
        World { random, fixture, log, epoch: 0, clock: 0, index, merge, jobs, highest_log_start, seen }
    }

    fn below(&self, bound: i64) -> i64 {
        self.random.below(bound as u64) as i64
    }

    /// An offset of the log that is at most `distance` before its end.
    fn recent_offset(&self, distance: i64) -> Offset {
        (self.log.log_end_offset() + -self.below(distance + 1)).max(self.log.log_start_offset())
    }

    fn step(&mut self) {
        match self.below(100) {
            0..45 => self.append(),
            45..60 => self.check(),
            60..78 => self.tend().unwrap(),
            78..84 => self.fixture.flush(&mut self.log),
            84..87 => {
                self.log.truncate_to(self.recent_offset(30), DIVERGED, NOW).unwrap();
                self.on_records_lost();
            }
            87..90 => {
                let start = (self.log.log_start_offset() + self.below(40)).min(self.log.log_end_offset());
                self.log.advance_log_start_offset(start, Offset::MAX, REQUESTED).unwrap();
                self.highest_log_start = self.highest_log_start.max(start);
            }
            90 if self.random.one_in(4) => {
                self.log.truncate_fully_and_start_at(self.log.log_end_offset() + 3, DIVERGED, NOW).unwrap();
                self.jobs.clear();
            }
            90..93 => self.damage_a_run(),
            93..96 => self.tend_on_a_failing_disk(),
            _ => self.crash(),
        }
    }

    fn append(&mut self) {
        let first = self.jobs.len();
        for number in 0..1 + self.below(6) {
            self.clock += self.below(4);
            let is_for_group = self.random.one_in(10);
            self.jobs.push(Job {
                offset: self.log.log_end_offset() + number,
                at: self.clock,
                delay: (!is_for_group && !self.random.one_in(3)).then(|| self.below(300)),
                unique: self.random.one_in(2).then(|| self.random.below(25)),
                is_for_group,
            });
        }
        let compression = if self.random.one_in(5) { Compression::Snappy } else { Compression::None };
        append_jobs(&mut self.log, self.epoch, compression, &self.jobs[first..]);
    }

    /// Takes a step of indexing and one of a merge, which other events may interrupt.
    fn tend(&mut self) -> Result<()> {
        ready(&mut self.index, &self.log)?.extend(self.log.log_end_offset(), WINDOW_MS)?;
        let index = ready(&mut self.index, &self.log)?;
        if let Some(merge) = self.merge.take() {
            self.seen.insert("merge");
            return index.finish_merge(merge);
        }
        self.merge = index.begin_merge()?;
        self.merge.iter_mut().for_each(DueMerge::write);
        Ok(())
    }

    fn tend_on_a_failing_disk(&mut self) {
        match self.below(3) {
            0 => self.fixture.disk.set_capacity(Some(0)),
            _ => self.fixture.disk.fail_io_at(self.fixture.disk.io_count() + self.random.below(4)),
        }
        if (0..4).map(|_| self.tend()).filter(Result::is_err).count() > 0 {
            self.seen.insert("disk error");
        }
        self.fixture.disk.set_capacity(None);
        self.fixture.disk.fail_io_at(u64::MAX);
        self.merge = None;
    }

    fn damage_a_run(&mut self) {
        let names = run_names(&self.fixture);
        let Some(name) = names.get(self.below(names.len() as i64 + 1) as usize) else { return };
        match self.fixture.read_file(name).len() as u64 {
            len if len == 0 || self.random.one_in(3) => {
                self.fixture.disk.remove_file(&self.fixture.path(name)).unwrap()
            }
            len => self.fixture.disk.rot(&self.fixture.path(name), self.random.below(len), 1 << self.below(8)).unwrap(),
        }
    }

    /// Cuts the power in the middle of the work on the index. The log start may go back, as if it was not checkpointed yet.
    fn crash(&mut self) {
        self.fixture.disk.lose_power_at(self.fixture.disk.io_count() + self.random.below(12));
        let _ = (0..4).try_for_each(|_| self.tend());
        let start = self.log.log_start_offset().min(self.log.durable_offset());
        let log_start_offset = if self.random.one_in(4) { Offset::ZERO } else { start };
        self.fixture = self.fixture.after_power_cut(self.random.next_u64());
        (self.log, _) = self.fixture.open_with(LogOpenOptions { log_start_offset, ..self.fixture.open_options(0) });
        (self.index, self.merge) = (None, None);
        self.on_records_lost();
    }

    fn on_records_lost(&mut self) {
        self.epoch += 1;
        self.jobs.retain(|job| job.offset < self.log.log_end_offset());
    }

    fn check(&mut self) {
        let end = self.log.log_end_offset();
        let found = loop {
            catch_up(&mut self.index, &self.log, end).unwrap();
            match everything(self.index.as_mut().unwrap(), end) {
                Ok(found) => break found,
                Err(_) => self.seen.insert("damage"),
            };
        };
        let marks = self.expected_marks(&found);
        let keys = |marks: &[(Offset, Mark)]| {
            let key = |(offset, mark): &(Offset, Mark)| match mark {
                Mark::Due(at) => Some(DueKey { at: *at, offset: *offset }),
                Mark::Duplicate | Mark::OnlyFor(_) | Mark::Priority(_) => None,
            };
            marks.iter().filter_map(key).collect::<BTreeSet<_>>().into_iter()
        };
        assert_eq!(
            found,
            Lookahead { due: keys(&marks).collect(), marks: marks.clone(), marks_end: end, index_end: end }
        );

        let (high_watermark, from) = (self.recent_offset(20), Offset(self.below(end.0 + 1)));
        let after = DueKey { at: Timestamp(self.below(self.clock + 300)), offset: Offset(self.below(end.0 + 1)) };
        let (marks_max, due_max) = (self.below(12) as usize, self.below(12) as usize);
        let visible = &marks[..marks.partition_point(|(offset, _)| *offset < high_watermark)];
        let ahead = &visible[visible.partition_point(|(offset, _)| *offset < from)..];
        let expected = Lookahead {
            marks: ahead.iter().take(marks_max).copied().collect(),
            marks_end: ahead.get(marks_max).map_or(high_watermark, |(offset, _)| *offset),
            due: keys(visible).filter(|key| *key > after).take(due_max).collect(),
            index_end: high_watermark,
        };
        let later = || keys(ahead).filter(|key| *key > after);
        let delayed = Delayed { count: later().count() as u64, first_offset: later().map(|key| key.offset).min() };
        let index = self.index.as_mut().unwrap();
        // A damaged page may have come from the cache before.
        match index.look_ahead((from, marks_max), (after, due_max), high_watermark) {
            Ok(found) => assert_eq!(found, expected),
            Err(_) => assert!(!index.is_ready()),
        }
        match index.delayed_after(after, from, high_watermark) {
            Ok(found) => assert_eq!(found, delayed),
            Err(_) => assert!(!index.is_ready()),
        }
    }

    /// The marks by the rules. If the record that another repeats was deleted, `found` decides: it may have been indexed before or after.
    fn expected_marks(&mut self, found: &Lookahead) -> Vec<(Offset, Mark)> {
        let mut marks = Vec::new();
        for (at, job) in self.jobs.iter().enumerate().filter(|(_, job)| job.offset >= self.log.log_start_offset()) {
            let mut remembered = self.jobs[..at].iter().rev().filter(|earlier| earlier.unique.is_some()).take(IDS_MAX);
            let original =
                remembered.find(|earlier| earlier.unique == job.unique).filter(|it| job.at - it.at <= WINDOW_MS);
            let is_duplicate = original.is_some_and(|original| {
                original.offset >= self.highest_log_start || found.marks.contains(&(job.offset, Mark::Duplicate))
            });
            let mark = match job.delay {
                _ if is_duplicate => Some(Mark::Duplicate),
                Some(delay) => Some(Mark::Due(Timestamp(job.at + delay))),
                None => job.is_for_group.then(|| Mark::OnlyFor(Mark::group_hash(b"g"))),
            };
            self.seen.extend(is_duplicate.then_some("duplicate"));
            marks.extend(mark.map(|mark| (job.offset, mark)));
        }
        marks
    }
}

#[test]
fn the_index_equals_the_model_through_truncations_deletions_damage_and_crashes() {
    let mut seen = BTreeSet::new();
    for seed in 0..60 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        (0..400).for_each(|_| world.step());
        world.check();
        seen.append(&mut world.seen);
    }
    assert_eq!(Vec::from_iter(seen), ["damage", "disk error", "duplicate", "merge"]);
}

#[test]
fn priorities_and_ids_are_found_in_all_parts_of_the_index() {
    let (fixture, entropy) = (Fixture::new(), SeededEntropy::new(7));
    let (mut log, mut slot) = (fixture.create(), None);
    // The priority and the id of each record, unless it is a duplicate.
    let mut model: Vec<Option<(u8, u64)>> = Vec::new();
    for round in 0..120 {
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..=entropy.below(3) {
            let (priority, id) = (entropy.below(4) as u8, entropy.below(6));
            let unused_from = model.len().saturating_sub(entropy.below(8) as usize);
            let texts =
                [(PRIORITY, priority.to_string()), (ID, id.to_string()), (ID_UNUSED_FROM, unused_from.to_string())];
            builder.append_with_headers(
                NOW,
                None,
                None,
                &texts.each_ref().map(|(key, text)| (*key, Some(text.as_bytes()))),
            );
            let is_taken = model[unused_from..].iter().flatten().any(|(_, other)| *other == id);
            model.push((!is_taken).then_some((priority, id)));
        }
        log.append(&validated(builder.build()), LeaderEpoch(0), NOW).unwrap();
        let end = log.log_end_offset();
        slot.take_if(|_| round % 25 == 0);
        catch_up(&mut slot, &log, end).unwrap();
        if round % 10 == 0 {
            merge_all(&mut slot, &log).unwrap();
        }

        let (index, from) = (ready(&mut slot, &log).unwrap(), Offset(entropy.below(model.len() as u64) as i64));
        let jobs = || (0..).map(Offset).zip(&model).filter_map(|(offset, job)| Some((offset, (*job)?)));
        for id in 0..7_u64 {
            let last = jobs().filter(|(_, (_, other))| *other == id).last().map(|(offset, _)| offset);
            assert_eq!(index.last_with_id(id.to_string().as_bytes(), end).unwrap(), last);
        }
        for priority in 1..4 {
            let all =
                Vec::from_iter(jobs().filter(|(at, (other, _))| *at >= from && *other == priority).map(|(at, _)| at));
            let found = index.prioritized(priority, from, 3, end).unwrap();
            assert_eq!((&found.offsets[..], found.end), (&all[..all.len().min(3)], all.get(3).copied().unwrap_or(end)));
            assert_eq!(index.count_prioritized(priority..=priority, from..end).unwrap(), all.len() as u64);
        }
        assert_eq!(everything(index, end).unwrap().due, []);
    }
}

#[test]
fn merged_runs_are_few_and_survive_a_power_cut() {
    let fixture = Fixture::new();
    let (mut log, mut index) = (fixture.create(), None);
    append_delayed(&mut log, 200);
    fixture.flush(&mut log);
    catch_up(&mut index, &log, Offset(200)).unwrap();
    assert!(run_names(&fixture).len() > 20);
    merge_all(&mut index, &log).unwrap();
    assert!(run_names(&fixture).len() <= 8, "{:?}", run_names(&fixture));
    let synced = SimDisk::from_image(fixture.disk.crash_point().image_of(Fate::Lost), fixture.disk.options());
    let (log, _) = Fixture::on(synced, fixture.config.clone()).recover(200);
    let end = DueIndex::prepare(None, &LogOutline::of(&log)).unwrap().end();
    assert!(end >= Offset(175), "{end}");
}

#[test]
fn the_id_of_a_job_that_re_replication_does_not_bring_back_is_forgotten() {
    let append = |log: &mut Log, unique| append_jobs(log, 0, Compression::None, &[Job { unique, ..Job::default() }]);
    for is_loaded in [true, false] {
        let fixture = Fixture::new();
        let (mut log, mut index) = (fixture.create(), None);
        append(&mut log, Some(7));
        append_delayed(&mut log, 20);
        catch_up(&mut index, &log, Offset(21)).unwrap();
        index = index.filter(|_| is_loaded);

        // The leader has the same offsets in the same epoch, without the first job.
        let truncate = |log: &mut Log, reason| log.truncate_to(Offset::ZERO, reason, NOW).map(drop);
        log.preserving(Offset::ZERO, Offset(21), SetAsideReason::Refetched, truncate).unwrap();
        assert!(!fixture.names().iter().any(|name| name.ends_with(".due")), "a restart would load them");
        append(&mut log, None);
        append_delayed(&mut log, 20);

        append(&mut log, Some(7));
        catch_up(&mut index, &log, Offset(22)).unwrap();
        let found = everything(ready(&mut index, &log).unwrap(), Offset(22)).unwrap();
        assert_eq!(found.due.len(), 20);
        assert!(!found.marks.contains(&(Offset(21), Mark::Duplicate)));
    }
}

#[test]
fn runs_below_the_log_start_are_removed() {
    let fixture = Fixture::new();
    let (mut log, mut index) = (fixture.create(), None);
    append_delayed(&mut log, 60);
    catch_up(&mut index, &log, Offset(60)).unwrap();
    log.advance_log_start_offset(Offset(60), Offset::MAX, REQUESTED).unwrap();
    assert_eq!(everything(ready(&mut index, &log).unwrap(), Offset(60)).unwrap().due, []);
    assert_eq!(run_names(&fixture), [""; 0]);
}

#[test]
fn a_full_disk_leaves_the_index_in_memory_up_to_a_limit() {
    let fixture = Fixture::new();
    let (mut log, mut index) = (fixture.create(), None);
    append_delayed(&mut log, 150);
    fixture.disk.set_capacity(Some(0));
    catch_up(&mut index, &log, Offset(150)).unwrap();
    let found = everything(ready(&mut index, &log).unwrap(), Offset(150)).unwrap();
    assert!((100..110).contains(&found.due.len()), "{}", found.due.len());
    fixture.disk.set_capacity(None);
    (0..2).for_each(|_| catch_up(&mut index, &log, Offset(150)).unwrap());
    assert_eq!(everything(index.as_mut().unwrap(), Offset(150)).unwrap().due.len(), 150);
}

#[test]
fn the_index_of_a_compacted_log_does_not_grow_for_ever() {
    let fixture = Fixture::with(LogConfig { compaction: Some(EAGER), ..small_segments(500) });
    let (mut log, mut index) = (fixture.create(), None);
    append_delayed(&mut log, 100);
    catch_up(&mut index, &log, Offset(100)).unwrap();
    log.roll(NOW).unwrap();
    fixture.flush(&mut log);
    log.on_checkpointed(log.recovery_point()).unwrap();
    let log = Mutex::new(log);
    assert!(compact(&log, options(NOW)).unwrap());
    let mut log = log.into_inner();
    append_delayed(&mut log, 6);
    catch_up(&mut index, &log, Offset(106)).unwrap();
    let marks = everything(index.as_mut().unwrap(), Offset(106)).unwrap().marks;
    assert_eq!(marks.iter().map(|(offset, _)| offset.0).collect::<Vec<_>>(), Vec::from_iter(99..106));
}

#[test]
fn the_index_ends_before_a_corrupt_batch() {
    let fixture = Fixture::new();
    let (mut log, mut index) = (fixture.create(), None);
    append_delayed(&mut log, 3);
    let name = "00000000000000000000.log";
    fixture.disk.rot(&fixture.path(name), fixture.read_file(name).len() as u64 - 1, 1).unwrap();
    assert!(matches!(catch_up(&mut index, &log, Offset(3)), Err(Error::CorruptBatch { offset: Offset(2) })));
    assert_eq!(everything(index.as_mut().unwrap(), Offset(3)).unwrap().index_end, Offset(2));
}
