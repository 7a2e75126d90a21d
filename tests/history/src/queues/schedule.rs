//! [`Schedule`]: the observations of a repeating job.
//!
//! A tick is a time of the leader's wall clock. It is negative if that clock was late enough.

use std::collections::BTreeMap;

use super::event::{Group, Span};
use crate::event::{Key, Offset, Outcome};

/// A schedule whose ticks are evenly spaced. It is always set with the same ticks, and not after its first deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// The group of its queue.
    pub group: Group,
    /// The partition of its jobs.
    pub key: Key,
    /// The time from one tick to the next.
    pub period_ns: u64,
    /// All requests to set it, in order. The outcome is `Ok` if one was confirmed, and `Info` otherwise.
    pub sets: Vec<(Span, Outcome)>,
    /// The same for the requests to delete it.
    pub deletions: Vec<(Span, Outcome)>,
    /// What leaders have reported of it before the first of those.
    pub progress: Vec<Progress>,
    /// Its jobs that any client has seen.
    pub jobs: BTreeMap<Offset, Tick>,
    /// True if the whole partition was read at the end.
    pub has_all_jobs: bool,
}

/// The job of a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tick {
    /// The tick in its headers.
    pub at_ns: i64,
    /// The time at which it was first seen.
    pub seen_ns: u64,
}

/// A leader's report of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The request.
    pub span: Span,
    /// The next tick.
    pub next_ns: i64,
    /// The last tick that has a job, and that job's offset.
    pub last_job: Option<(i64, Offset)>,
}

impl Schedule {
    /// A schedule without observations.
    pub fn new(group: Group, key: Key, period_ns: u64) -> Schedule {
        Schedule {
            group,
            key,
            period_ns,
            sets: Vec::new(),
            deletions: Vec::new(),
            progress: Vec::new(),
            jobs: BTreeMap::new(),
            has_all_jobs: false,
        }
    }
}
