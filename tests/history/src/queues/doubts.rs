//! [`Doubts`]: the times in which a member's session may have ended, and those in which clocks were wrong.

use std::collections::BTreeMap;

use super::event::{Member, QueueHistory, Skew, Span};

/// The error of a time that a broker has rounded to milliseconds, stored and loaded.
const ROUNDING_NS: u64 = 3_000_000;

/// The interruptions and skews of a history.
pub(super) struct Doubts<'a> {
    /// For each member, and under `None` for all of them: ascending spans that do not meet.
    interruptions: BTreeMap<Option<Member>, Vec<Span>>,
    skews: &'a [Skew],
}

impl Doubts<'_> {
    pub(super) fn of(history: &QueueHistory) -> Doubts<'_> {
        let mut sorted = history.interruptions.clone();
        sorted.sort_by_key(|interruption| interruption.span.begun_ns);
        let mut interruptions: BTreeMap<_, Vec<Span>> = BTreeMap::new();
        for interruption in sorted {
            let spans = interruptions.entry(interruption.member).or_default();
            match spans.last_mut() {
                Some(last) if last.meets(interruption.span) => *last = last.with(interruption.span),
                _ => spans.push(interruption.span),
            }
        }
        Doubts { interruptions, skews: &history.skews }
    }

    /// The first time from `from_ns` on at which a session of `member` may have ended; `u64::MAX` if there is none.
    pub(super) fn next_interruption_ns(&self, member: Member, from_ns: u64) -> u64 {
        let next = |whose: Option<Member>| {
            let spans = self.interruptions.get(&whose)?;
            spans.get(spans.partition_point(|span| span.ended_ns < from_ns)).map(|span| span.begun_ns.max(from_ns))
        };
        [None, Some(member)].into_iter().filter_map(next).min().unwrap_or(u64::MAX)
    }

    /// True if a node's wall clock was wrong during `span`.
    pub(super) fn is_skewed(&self, span: Span) -> bool {
        self.skews.iter().any(|skew| skew.span.meets(span))
    }

    /// The time by which a deadline may have come early during `span`. A new leader reads the deadline by its own wall clock, so the
    /// errors of several clocks add up.
    pub(super) fn clock_error_ns(&self, span: Span) -> u64 {
        let skews = self.skews.iter().filter(|skew| skew.span.meets(span));
        skews.fold(ROUNDING_NS, |sum, skew| sum.saturating_add(skew.lead_ns.unsigned_abs()))
    }
}
