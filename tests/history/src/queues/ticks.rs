//! The jobs of a schedule: one for each tick, from its creation to its deletion.
//!
//! A leader that has missed ticks adds one job, for the latest. The log alone cannot tell that from a skipped tick, but
//! the leader's reports can: whatever it has missed, the tick before the one that it waits for must have a job.

use std::collections::BTreeSet;

use super::anomaly::{Flaw, QueueAnomaly};
use super::doubts::Doubts;
use super::event::{Place, Span};
use super::schedule::{Progress, Schedule, Tick};
use crate::event::{Offset, Outcome};

/// The least error of the clocks after which a schedule may return to an earlier tick.
const JUMP_MIN_NS: u64 = 60_000_000_000;

/// Finds the anomalies of one schedule.
pub(super) fn find(schedule: &Schedule, doubts: &Doubts<'_>, found: &mut Vec<QueueAnomaly>) {
    let mut report = |flaw: Flaw, offset: Offset, evidence: String| {
        found.push(flaw.at(Place { group: schedule.group, key: schedule.key, offset }, evidence));
    };
    let (mut before, mut earlier) = (None, BTreeSet::new());
    for (offset, tick) in &schedule.jobs {
        let is_repeat = !earlier.insert(tick.at_ns);
        if let Some(flaw) = judge(schedule, doubts, before, tick, is_repeat) {
            report(flaw, *offset, format!("{tick:?} follows {before:?}"));
        }
        before = Some(tick);
    }
    if let Some(progress) = first_without_job(schedule, doubts) {
        let offset = progress.last_job.map_or(Offset(0), |(_, offset)| offset);
        report(Flaw::MissingTick, offset, format!("the log lacks a job from before {progress:?}"));
    }
}

/// Judges the job of `tick`, which follows that of `before` in the log.
fn judge(
    schedule: &Schedule,
    doubts: &Doubts<'_>,
    before: Option<&Tick>,
    tick: &Tick,
    is_repeat: bool,
) -> Option<Flaw> {
    let begun_ns = schedule.sets.first().map_or(0, |(set, _)| set.begun_ns);
    let is_after = |time_ns| is_later(tick.at_ns, Span { begun_ns, ended_ns: time_ns }, doubts);
    if is_after(tick.seen_ns) {
        return Some(Flaw::EarlyTick);
    }
    // A request without a response may arrive after a deletion. It then creates a schedule that knows no earlier tick.
    let may_be_new = schedule.sets.iter().any(|(_, outcome)| *outcome != Outcome::Ok)
        && schedule.deletions.iter().any(|(deletion, _)| deletion.begun_ns < tick.seen_ns);
    let life = Span { begun_ns, ended_ns: tick.seen_ns };
    let goes_back = before.is_some_and(|before| tick.at_ns < before.at_ns) && doubts.clock_error_ns(life) < JUMP_MIN_NS;
    if (is_repeat || goes_back) && !(may_be_new && doubts.is_skewed(life)) {
        return Some(Flaw::RepeatedTick);
    }
    let is_deleted = first_confirmed(&schedule.deletions).is_some_and(|deletion| is_after(deletion.ended_ns));
    (is_deleted && !may_be_new).then_some(Flaw::DeletedTick)
}

/// The first report that names a job which the log lacks, or has passed a tick without one.
fn first_without_job<'a>(schedule: &'a Schedule, doubts: &Doubts<'_>) -> Option<&'a Progress> {
    let set = first_confirmed(&schedule.sets).filter(|_| schedule.has_all_jobs)?;
    let creation = set.with(schedule.sets.first()?.0);
    let ticks: BTreeSet<_> = schedule.jobs.values().map(|tick| tick.at_ns).collect();
    let is_in_log = |(at_ns, offset): (i64, Offset)| schedule.jobs.get(&offset).is_some_and(|it| it.at_ns == at_ns);
    schedule.progress.iter().find(|progress| {
        let passed_ns = progress.next_ns.saturating_sub_unsigned(schedule.period_ns);
        // A next tick that has come may be the latest of several that were missed.
        let is_waiting = is_later(progress.next_ns, creation.with(progress.span), doubts);
        let is_skipped = is_waiting && is_later(passed_ns, creation, doubts) && !ticks.contains(&passed_ns);
        is_skipped || !progress.last_job.is_none_or(is_in_log)
    })
}

fn first_confirmed(requests: &[(Span, Outcome)]) -> Option<Span> {
    requests.iter().find(|(_, outcome)| *outcome == Outcome::Ok).map(|(span, _)| *span)
}

/// True if no node's wall clock has reached `tick_ns` during `span`.
fn is_later(tick_ns: i64, span: Span, doubts: &Doubts<'_>) -> bool {
    u64::try_from(tick_ns).is_ok_and(|tick_ns| tick_ns > span.ended_ns.saturating_add(doubts.clock_error_ns(span)))
}
