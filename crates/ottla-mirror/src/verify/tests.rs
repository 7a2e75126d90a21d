//! Tests of the comparison of two logs in memory. Its state passes through JSON after every window.

use std::ops::Range;

use ottla_admin::mirrors::DifferenceKind::{self, Changed, MissingHere, MissingInSource, SourceEnds};
use ottla_admin::mirrors::StepFindings;
use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};
use ottla_records::{Batch, BatchBuilder, Compression, DecodedBatch, EndTxnMarker, TransactionResult};

use super::comparison::{Comparison, Stage};
use super::keys::{PASSES_MAX, PENDING_MAX};
use super::window::{Side, Window};

const PRODUCER: ProducerId = ProducerId(7);

/// One side.
#[derive(Clone, Default)]
struct Log {
    start: i64,
    end: i64,
    batches: Vec<Batch>,
    aborted: Vec<AbortedTransaction>,
}

/// Appends `records`, which are `key=value`, or `key` for a tombstone.
fn fill(mut builder: BatchBuilder, records: &str) -> Batch {
    for record in records.split(' ') {
        let (key, value) = record.split_once('=').map_or((record, None), |(key, value)| (key, Some(value)));
        builder.append(Timestamp(5), Some(key.as_bytes()), value.map(str::as_bytes));
    }
    builder.build()
}

impl Log {
    fn of(batches: &[&str]) -> Log {
        batches.iter().fold(Log::default(), |log, records| log.with(fill(BatchBuilder::new(Compression::Lz4), records)))
    }

    fn with(mut self, batch: Batch) -> Log {
        let batch = batch.with_position(Offset(self.end), LeaderEpoch(0));
        self.end = batch.header().next_offset().0;
        self.batches.push(batch);
        self
    }

    fn with_aborted(mut self, records: &str) -> Log {
        let aborted = AbortedTransaction::default().with_producer_id(PRODUCER.0.into());
        self.aborted.push(aborted.with_first_offset(self.end));
        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
        self.with(fill(BatchBuilder::default().producer(PRODUCER, ProducerEpoch(0), 0).transactional(), records))
            .with(marker.to_batch(PRODUCER, ProducerEpoch(0), Timestamp(5)))
    }

    /// The log without the records at `offsets`. Every other emptied batch stays.
    fn without(&self, offsets: impl IntoIterator<Item = i64>) -> Log {
        let removed = Vec::from_iter(offsets);
        let filter = |batch: &Batch| {
            let header = batch.header();
            let is_kept =
                Vec::from_iter((header.base_offset.0..header.next_offset().0).map(|it| !removed.contains(&it)));
            match (is_kept.contains(&true), is_kept.contains(&false)) {
                (true, true) => Some(DecodedBatch::new(batch, usize::MAX).unwrap().filtered(&is_kept, None).unwrap()),
                (true, false) => Some(batch.clone()),
                (false, _) => (header.base_offset.0 % 2 == 0).then(|| Batch::without_records(header)),
            }
        };
        Log { batches: self.batches.iter().filter_map(filter).collect(), ..self.clone() }
    }

    fn offsets(&self) -> Range<i64> {
        self.start..self.end
    }

    /// Up to `count` batches from `offset` on, with a leader epoch that the other side does not have.
    fn fetch(&self, offset: i64, count: usize) -> Window {
        if offset < self.start {
            return Window::deleted(self.start);
        }
        let batches = self.batches.iter().filter(|batch| batch.header().next_offset().0 > offset).take(count);
        let stamp = |batch: &Batch| batch.clone().with_position(batch.header().base_offset, LeaderEpoch(count as i32));
        let records = Vec::from_iter(batches.flat_map(|batch| stamp(batch).bytes()));
        let data = PartitionData::default().with_last_stable_offset(self.end).with_records(Some(records.into()));
        Window::new(offset, data.with_aborted_transactions(Some(self.aborted.clone())), true).unwrap()
    }
}

/// Compares logs that had the offsets `at_first`, here and in the source.
fn run(here: &Log, source: &Log, at_first: [Range<i64>; 2], is_compacted: bool) -> StepFindings {
    let mut findings = StepFindings::default();
    let [ours, theirs] = at_first;
    let mut comparison = Comparison::new(0, ours, theirs, is_compacted, &mut findings);
    let log = |side| if side == Side::Here { here } else { source };
    loop {
        let stage = comparison.next_stage(&mut findings);
        let offset = comparison.next_offset();
        match stage {
            Ok(Some(Stage::Compare)) => {
                comparison.compare(here.fetch(offset, 2), source.fetch(offset, 3), &mut findings).unwrap();
            }
            Ok(Some(Stage::FindEnd(side))) => comparison.begin_search(side, log(side).end),
            Ok(Some(Stage::Search(side))) => comparison.search(side, log(side).fetch(offset, 2)).unwrap(),
            end => return StepFindings { failure: end.err(), ..findings },
        }
        comparison = serde_json::from_str(&serde_json::to_string(&comparison).unwrap()).unwrap();
    }
}

fn findings(here: &Log, source: &Log, is_compacted: bool) -> StepFindings {
    run(here, source, [here.offsets(), source.offsets()], is_compacted)
}

fn differences(here: &Log, source: &Log, is_compacted: bool) -> Vec<(i64, DifferenceKind)> {
    let findings = findings(here, source, is_compacted);
    assert_eq!(findings.failure, None);
    findings.differences.iter().map(|difference| (difference.offset, difference.kind)).collect()
}

#[test]
fn only_the_offsets_of_both_sides_are_compared() {
    let source = Log::of(&["a=0 a=1 a=2", "a=3", "a=4", "a=5 a=6", "a=7"]);
    let here = Log { start: 2, ..Log::of(&["x=0 x=1 a=2", "a=3", "a=4"]) };
    let expected = StepFindings { compared: 3, not_copied: 3, not_kept: 2, ..StepFindings::default() };
    assert_eq!(findings(&here, &source, false), expected);
    assert_eq!(differences(&source, &here, false), [(5, SourceEnds)]);

    let late = Log { start: 4, ..source.clone() };
    assert_eq!(findings(&Log::default(), &late, false), StepFindings { not_copied: 4, ..StepFindings::default() });
    let overtaken = run(&source, &late, [0..8, 0..8], false);
    assert_eq!(overtaken, StepFindings { compared: 4, ..StepFindings::default() });
}

#[test]
fn every_part_of_a_record_counts_and_the_codec_does_not() {
    let log = |compression, time, key: &[u8], value: Option<&[u8]>, header: &[u8]| {
        let mut builder = BatchBuilder::new(compression);
        builder.append_with_headers(Timestamp(time), Some(key), value, &[("h", Some(header))]);
        Log::of(&["a=0"]).with(builder.build())
    };
    let source = log(Compression::None, 1, b"k", Some(b""), b"x");
    assert_eq!(differences(&log(Compression::Gzip, 1, b"k", Some(b""), b"x"), &source, false), []);
    for here in [
        log(Compression::None, 2, b"k", Some(b""), b"x"),
        log(Compression::None, 1, b"K", Some(b""), b"x"),
        log(Compression::None, 1, b"k", None, b"x"),
        log(Compression::None, 1, b"k", Some(b""), b"y"),
    ] {
        assert_eq!([differences(&here, &source, false), differences(&here, &source, true)], [[(1, Changed)]; 2]);
    }
}

#[test]
fn missing_record_is_a_difference_unless_compaction_explains_it() {
    let whole = Log::of(&["a=0 b=1", "a=2", "b=3 c=4", "c", "a=6 d=7"]);
    let compacted = whole.without([0, 1, 2, 4, 5]);
    assert_eq!(differences(&whole.without([1, 2]), &whole, false), [(1, MissingHere), (2, MissingHere)]);
    assert_eq!([differences(&compacted, &whole, true), differences(&whole, &compacted, true)], [[]; 2]);
    assert_eq!(differences(&whole.without([0, 4]), &whole.without([1, 2]), true), []);
    assert_eq!(differences(&whole.without([1, 3]), &whole, true), [(3, MissingHere)]);
    assert_eq!(differences(&whole, &whole.without([7]), true), [(7, MissingInSource)]);
}

#[test]
fn key_that_is_deleted_on_one_side_only_is_a_difference() {
    let whole = Log::of(&["a=0 b=1", "a", "b=3"]);
    assert_eq!(differences(&whole.without([2]), &whole.without([0, 2]), true), [(0, MissingInSource)]);
    assert_eq!(differences(&whole.without([2]), &whole.without([0]), true), [(2, MissingHere)]);
    assert_eq!(differences(&whole.without([2]), &whole, true), [(2, MissingHere)]);
    assert_eq!(differences(&whole.without([0, 2]), &whole, true), []);
}

#[test]
fn record_beyond_the_compared_offsets_explains_a_removal_on_its_own_side() {
    let here = Log::of(&["a=0 b=1"]);
    let source = Log::of(&["a=0 b=1", "c=2", "c=3", "a=4"]);
    assert_eq!(differences(&here, &source.without([0]), true), []);
    assert_eq!(differences(&here, &source.without([0, 1]), true), [(1, MissingInSource)]);
    assert_eq!(differences(&here.without([0]), &source, true), [(0, MissingHere)]);
}

#[test]
fn aborted_record_may_be_removed_and_replaces_nothing() {
    let whole = Log::of(&["a=0"]).with_aborted("a=1 b=2");
    assert_eq!(differences(&whole, &whole.without([1, 2, 3]), true), []);
    assert_eq!(differences(&whole, &whole.without([0]), true), [(0, MissingInSource)]);
    assert_eq!(differences(&whole.without([3]), &whole, false), [(3, MissingHere)]);
}

#[test]
fn many_keys_take_several_passes_and_too_many_are_never_equal() {
    let compare = |count: usize, replaced: usize| {
        let records = |count| Vec::from_iter((0..count).map(|key| format!("{key}=v"))).join(" ");
        let whole = Log::of(&[&records(count), &records(replaced)]);
        findings(&whole, &Log { batches: whole.batches[1..].to_vec(), ..whole.clone() }, true)
    };
    let count = 4 * PENDING_MAX;
    assert_eq!(compare(count, count), StepFindings { compared: 2 * count as u64, ..StepFindings::default() });
    let lacking = compare(count, count - 30);
    assert_eq!((lacking.difference_count, lacking.differences[0].offset), (30, count as i64 - 30));

    let too_many = 2 * PENDING_MAX * PASSES_MAX as usize;
    assert!(compare(too_many, too_many).failure.unwrap().contains("too many keys"));
}

#[test]
fn unreadable_batch_is_a_fault_and_no_gap() {
    let mut old_format = Log::of(&["a=0"]).batches[0].bytes().to_vec();
    old_format[16] = 1;
    let data = PartitionData::default().with_high_watermark(1).with_records(Some(old_format.into()));
    assert!(Window::new(0, data, false).unwrap_err().starts_with("an unreadable batch at offset 0"));
}
