//! [`Timeline`]: the slowest acknowledgements of a long life, beside its events and the stalls of the probe.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::metric::{milliseconds, number};
use crate::probe::Stalls;

const SHOWN_ACKS: usize = 5;
/// For each acknowledgement.
const SHOWN_EVENTS: usize = 3;

/// Its text is the report for people.
pub(super) struct Timeline {
    start: Instant,
    /// The acknowledgements that took longest beyond the probe, the worst first. None overlaps another, so each is a stall of its own.
    worst: Vec<Ack>,
    longest: Option<Ack>,
    events: Vec<Event>,
}

#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) kind: Kind,
    pub(super) during: Range<Instant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Roll,
    /// The rolled segments leave their logs.
    Retention,
    /// Their files leave the disk.
    Removal,
    Compaction,
    Snapshot,
    CachedSync,
    RestorePoint,
    TopicCreation {
        partitions: usize,
    },
    TopicDeletion {
        partitions: usize,
    },
}

#[derive(Debug, Clone)]
struct Ack {
    wait: Range<Instant>,
    /// The part of the wait in which the probe was stalled too.
    probe: Duration,
}

impl Timeline {
    /// `waits` are the times from when a record was due to its acknowledgement, in a window that began at `start`.
    pub(super) fn new(start: Instant, waits: &[Range<Instant>], stalls: &Stalls, events: Vec<Event>) -> Timeline {
        let mut acks = Vec::from_iter(waits.iter().map(|wait| Ack { wait: wait.clone(), probe: stalls.within(wait) }));
        let longest = acks.iter().max_by_key(|ack| ack.latency()).cloned();

        acks.sort_by_key(|ack| Reverse(ack.beyond_probe()));
        let mut worst: Vec<Ack> = Vec::new();
        for ack in acks {
            let is_shown = worst.iter().any(|worse| distance(&worse.wait, &ack.wait).is_zero());
            if worst.len() < SHOWN_ACKS && !is_shown {
                worst.push(ack);
            }
        }
        Timeline { start, worst, longest, events }
    }

    pub(super) fn longest(&self) -> Duration {
        self.longest.as_ref().map_or(Duration::ZERO, Ack::latency)
    }

    pub(super) fn longest_beyond_probe(&self) -> Duration {
        self.worst.first().map_or(Duration::ZERO, Ack::beyond_probe)
    }

    fn describe_ack(&self, ack: &Ack) -> String {
        let mut nearest = Vec::from_iter(&self.events);
        nearest.sort_by_key(|event| distance(&event.during, &ack.wait));
        let nearest = Vec::from_iter(nearest.iter().take(SHOWN_EVENTS).map(|event| self.describe_event(event)));

        format!(
            "at {:.2} s: {} ms, probe {} ms, beyond it {} ms; nearest: {}",
            self.seconds_at(ack.wait.start),
            number(milliseconds(ack.latency())),
            number(milliseconds(ack.probe)),
            number(milliseconds(ack.beyond_probe())),
            nearest.join(", "),
        )
    }

    fn describe_event(&self, event: &Event) -> String {
        let Event { kind, during } = event;
        format!("{kind} ({:.2} to {:.2} s)", self.seconds_at(during.start), self.seconds_at(during.end))
    }

    fn seconds_at(&self, time: Instant) -> f64 {
        time.saturating_duration_since(self.start).as_secs_f64()
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut by_kind = BTreeMap::<Kind, Vec<&Event>>::new();
        for event in &self.events {
            by_kind.entry(event.kind).or_default().push(event);
        }
        writeln!(f, "the events, with the time of the first:")?;
        for events in by_kind.values() {
            writeln!(f, "    {} × {}", events.len(), self.describe_event(events[0]))?;
        }

        writeln!(f, "the longest acknowledgements beyond the probe:")?;
        for ack in &self.worst {
            writeln!(f, "    {}", self.describe_ack(ack))?;
        }

        if let Some(ack) = &self.longest {
            writeln!(f, "the longest of all:\n    {}", self.describe_ack(ack))?;
        }
        Ok(())
    }
}

impl Event {
    /// An event that ends now.
    pub(super) fn since(began_at: Instant, kind: Kind) -> Event {
        Event { kind, during: began_at..Instant::now() }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Kind::Roll => f.write_str("roll"),
            Kind::Retention => f.write_str("retention"),
            Kind::Removal => f.write_str("removal of expired files"),
            Kind::Compaction => f.write_str("compaction"),
            Kind::Snapshot => f.write_str("producer snapshot"),
            Kind::CachedSync => f.write_str("sync of the cached topic"),
            Kind::RestorePoint => f.write_str("restore point"),
            Kind::TopicCreation { partitions } => write!(f, "creation of {partitions} partitions"),
            Kind::TopicDeletion { partitions } => write!(f, "deletion of {partitions} partitions"),
        }
    }
}

impl Ack {
    fn latency(&self) -> Duration {
        self.wait.end - self.wait.start
    }

    fn beyond_probe(&self) -> Duration {
        self.latency().saturating_sub(self.probe)
    }
}

/// The time between two spans; zero if they overlap.
fn distance(one: &Range<Instant>, other: &Range<Instant>) -> Duration {
    one.start.max(other.start).saturating_duration_since(one.end.min(other.end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_excuses_only_the_acknowledgements_that_it_overlaps() {
        let start = Instant::now();
        let span = |from, to| start + Duration::from_millis(from)..start + Duration::from_millis(to);
        let mut stalls = Stalls::default();
        stalls.on_write(span(1_010, 1_300));
        let waits = [span(1_000, 1_305), span(5_000, 5_080), span(5_005, 5_081)];
        let roll = Event { kind: Kind::Roll, during: span(4_900, 5_200) };

        let timeline = Timeline::new(start, &waits, &stalls, vec![roll]);

        assert_eq!(timeline.longest(), Duration::from_millis(305));
        assert_eq!(timeline.longest_beyond_probe(), Duration::from_millis(80));
        assert_eq!(timeline.worst.len(), 2);
        let line = "at 5.00 s: 80 ms, probe 0 ms, beyond it 80 ms; nearest: roll (4.90 to 5.20 s)";
        assert!(timeline.to_string().contains(line), "{timeline}");
    }
}
