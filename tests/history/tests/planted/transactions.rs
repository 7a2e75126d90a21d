//! The anomalies of transactions, and the excuse that stray requests are for some of them.

use std::time::Duration;

use history::{
    Action, Ends, FetchedOffset, Key, MicroOp, Offset, OffsetKey, Outcome, Process, RequestKind, Send, SentOffset,
    Value,
};

use crate::records::{KEY, only_finds, report_after};
use crate::simulated::Run;

const OTHER_KEY: Key = Key(1);
const OFFSET_KEY: OffsetKey = OffsetKey(0);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Performs a transaction with an offset and a record for each of two keys, of which consumers get the first `visible`. Returns the offset.
fn transact(run: &mut Run, process: Process, outcome: Outcome, visible: usize) -> Value {
    let mut micro_ops = Vec::new();
    for (number, key) in [KEY, OTHER_KEY].into_iter().enumerate() {
        let value = run.value();
        let offset = if number < visible { run.append(key, value) } else { run.reserve(key) };
        micro_ops.push(MicroOp::Send(Send { key, value, offset: Some(offset) }));
    }
    let value = run.value();
    micro_ops.push(MicroOp::SendOffset(SentOffset { key: OFFSET_KEY, value }));
    run.perform(process, outcome, Action::Txn(micro_ops));
    value
}

/// Like [`transact`], by a new process.
fn transact_once(run: &mut Run, outcome: Outcome, visible: usize) -> Value {
    let process = run.process();
    transact(run, process, outcome, visible)
}

fn observe(run: &mut Run, seen: MicroOp) {
    let process = run.process();
    run.perform(process, Outcome::Ok, Action::Poll(vec![seen]));
}

fn fetch(run: &mut Run, value: Option<Value>) {
    observe(run, MicroOp::FetchOffset(FetchedOffset { key: OFFSET_KEY, value }));
}

fn see_ends(run: &mut Run, last_stable_offset: i64, high_watermark: i64) {
    let (last_stable_offset, high_watermark) = (Offset(last_stable_offset), Offset(high_watermark));
    observe(run, MicroOp::Ends(Ends { key: KEY, last_stable_offset, high_watermark }));
}

/// The different names of the forbidden anomalies after `plant`, and of the excused ones.
fn verdict(plant: impl Fn(&mut Run)) -> (Vec<&'static str>, Vec<&'static str>) {
    let report = report_after(0, plant);
    let [forbidden, excused] = [report.anomalies, report.excused].map(|anomalies| {
        let mut names: Vec<_> = anomalies.iter().map(|anomaly| anomaly.name()).collect();
        names.dedup();
        names
    });
    (forbidden, excused)
}

#[test]
fn whole_transactions_of_every_outcome_have_no_anomalies() {
    let found = verdict(|run| {
        fetch(run, None);
        let committed = transact_once(run, Outcome::Ok, 2);
        transact_once(run, Outcome::Fail, 0);
        transact_once(run, Outcome::Info, 0);
        fetch(run, Some(committed));
        let in_doubt = transact_once(run, Outcome::Info, 2);
        fetch(run, Some(committed));
        fetch(run, Some(in_doubt));
    });
    assert_eq!(found, (vec![], vec![]));
}

#[test]
fn finds_the_read_of_an_aborted_transaction() {
    only_finds("G1a", |run| _ = transact_once(run, Outcome::Fail, 1));
}

#[test]
fn finds_a_committed_transaction_that_is_gone() {
    assert_eq!(verdict(|run| _ = transact_once(run, Outcome::Ok, 0)).0, ["lost-write"]);
}

#[test]
fn finds_a_transaction_with_only_some_of_its_records() {
    only_finds("torn-transaction", |run| _ = transact_once(run, Outcome::Ok, 1));
    only_finds("torn-transaction", |run| _ = transact_once(run, Outcome::Info, 1));
}

#[test]
fn finds_a_transaction_with_only_its_offset() {
    let found = verdict(|run| {
        let offset = transact_once(run, Outcome::Info, 0);
        fetch(run, Some(offset));
    });
    assert_eq!(found.0, ["torn-transaction"]);
}

#[test]
fn finds_an_offset_that_nobody_sent() {
    only_finds("phantom-offset", |run| fetch(run, Some(Value(7))));
}

#[test]
fn finds_the_offset_of_an_aborted_transaction() {
    only_finds("aborted-offset", |run| {
        let offset = transact_once(run, Outcome::Fail, 0);
        fetch(run, Some(offset));
    });
}

#[test]
fn finds_an_offset_that_goes_back() {
    only_finds("nonmonotonic-offset", |run| {
        let (older, newer) = (transact_once(run, Outcome::Ok, 2), transact_once(run, Outcome::Info, 2));
        fetch(run, Some(newer));
        fetch(run, Some(older));
    });
}

#[test]
fn finds_a_committed_transaction_without_its_offset() {
    only_finds("missing-offset", |run| {
        transact_once(run, Outcome::Ok, 2);
        fetch(run, None);
    });
    only_finds("missing-offset", |run| {
        let older = transact_once(run, Outcome::Ok, 2);
        let first = Offset(run.reserve(KEY).0 + 1);
        transact_once(run, Outcome::Info, 2);
        let read = run.records(KEY, first, 1);
        observe(run, MicroOp::Poll(read));
        fetch(run, Some(older));
    });
}

#[test]
fn finds_a_last_stable_offset_that_is_held_past_the_timeout() {
    only_finds("hanging-transaction", |run| {
        run.heal(TIMEOUT);
        see_ends(run, 5, 6);
        run.wait(TIMEOUT);
        see_ends(run, 5, 9);
    });
}

#[test]
fn a_last_stable_offset_may_be_held_under_faults_and_by_one_transaction_after_another() {
    let found = verdict(|run| {
        see_ends(run, 5, 6);
        run.wait(TIMEOUT);
        run.heal(TIMEOUT);
        see_ends(run, 5, 6);
        run.wait(TIMEOUT);
        see_ends(run, 6, 9);
        run.fault();
        run.wait(TIMEOUT);
        see_ends(run, 6, 9);
    });
    assert_eq!(found, (vec![], vec![]));
}

/// A producer's first transaction, and a request of it that is under way.
struct LateRequest {
    producer: Process,
    offset: Value,
    process: Process,
    action: Action,
}

impl LateRequest {
    fn send(run: &mut Run, kind: RequestKind) -> LateRequest {
        let (producer, process, transaction) = (run.process(), run.process(), run.history.events().len() as u64);
        let (outcome, visible) = if kind == RequestKind::Commit { (Outcome::Ok, 2) } else { (Outcome::Fail, 0) };
        let offset = transact(run, producer, outcome, visible);
        let action = Action::Request { producer, transaction, kind };
        run.invoke(process, action.clone());
        LateRequest { producer, offset, process, action }
    }

    fn end(&self, run: &mut Run, outcome: Outcome) {
        run.complete(self.process, outcome, self.action.clone());
    }
}

/// The verdict on a transaction during which a request of the previous one is accepted.
fn verdict_with_stray(kind: RequestKind, outcome: Outcome, visible: usize) -> (Vec<&'static str>, Vec<&'static str>) {
    verdict(|run| {
        let late = LateRequest::send(run, kind);
        transact(run, late.producer, outcome, visible);
        late.end(run, Outcome::Ok);
    })
}

#[test]
fn a_stray_end_excuses_only_what_it_can_cause() {
    assert_eq!(verdict_with_stray(RequestKind::Commit, Outcome::Fail, 1), (vec![], vec!["G1a"]));
    assert_eq!(verdict_with_stray(RequestKind::Abort, Outcome::Ok, 1), (vec![], vec!["torn-transaction"]));
    assert_eq!(verdict_with_stray(RequestKind::Abort, Outcome::Ok, 0), (vec![], vec!["lost-write"]));

    assert_eq!(verdict_with_stray(RequestKind::Abort, Outcome::Fail, 1), (vec!["G1a"], vec![]));
    assert_eq!(verdict_with_stray(RequestKind::Commit, Outcome::Ok, 1), (vec!["torn-transaction"], vec![]));
    assert_eq!(verdict_with_stray(RequestKind::Offsets, Outcome::Ok, 0), (vec!["lost-write"], vec![]));
}

#[test]
fn a_stray_commit_excuses_a_missing_offset_only_until_the_real_one() {
    let fetching = |is_early: bool| {
        verdict(|run| {
            let (late, key) = (LateRequest::send(run, RequestKind::Commit), Key(99));
            let (value, sent) = (run.value(), MicroOp::SendOffset(SentOffset { key: OFFSET_KEY, value: run.value() }));
            let action = |offset| Action::Txn(vec![MicroOp::Send(Send { key, value, offset }), sent.clone()]);
            run.invoke(late.producer, action(None));
            let offset = run.append(key, value);
            late.end(run, Outcome::Ok);
            let records = run.records(key, offset, 1);
            observe(run, MicroOp::Poll(records));
            if is_early {
                fetch(run, Some(late.offset));
            }
            run.complete(late.producer, Outcome::Ok, action(Some(offset)));
            if !is_early {
                fetch(run, Some(late.offset));
            }
        })
    };
    assert_eq!(fetching(true), (vec![], vec!["missing-offset"]));
    assert_eq!(fetching(false), (vec!["missing-offset"], vec![]));
}

#[test]
fn a_stray_offset_excuses_only_its_own_fetch() {
    let fetching = |is_stray: bool| {
        verdict(|run| {
            let late = LateRequest::send(run, RequestKind::Offsets);
            transact(run, late.producer, Outcome::Ok, 2);
            late.end(run, Outcome::Ok);
            fetch(run, is_stray.then_some(late.offset));
        })
    };
    assert_eq!(fetching(true), (vec![], vec!["aborted-offset", "missing-offset"]));
    assert_eq!(fetching(false), (vec!["missing-offset"], vec![]));
}

#[test]
fn a_request_that_was_refused_is_no_excuse() {
    only_finds("G1a", |run| {
        let late = LateRequest::send(run, RequestKind::Commit);
        transact(run, late.producer, Outcome::Fail, 1);
        late.end(run, Outcome::Fail);
    });
}

#[test]
fn a_request_that_was_answered_before_the_transaction_is_no_excuse() {
    only_finds("G1a", |run| {
        let late = LateRequest::send(run, RequestKind::Commit);
        late.end(run, Outcome::Ok);
        transact(run, late.producer, Outcome::Fail, 1);
    });
}

#[test]
fn a_request_of_another_epoch_is_no_excuse() {
    only_finds("G1a", |run| {
        let late = LateRequest::send(run, RequestKind::Commit);
        transact_once(run, Outcome::Fail, 1);
        late.end(run, Outcome::Ok);
    });
}
