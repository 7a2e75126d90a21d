//! Implementations of the seams that a test controls step by step. They are behind the feature `testing`, which only tests enable.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use parking_lot::Mutex;

use crate::{Clock, Completion, Instant, Job, Lane, Saturated, Timestamp, Workers};

/// The variable that chooses the cases of a randomised test, as `FIRST..END`. A case is a seed, a kill or a round.
pub const CASES: &str = "TEST_CASES";

/// The cases that [`CASES`] chooses; `None` if it is not set.
///
/// # Panics
/// If its value is not a range.
pub fn chosen_cases() -> Option<Range<u64>> {
    let text = std::env::var(CASES).ok()?;
    Some(parse_cases(&text).unwrap_or_else(|| panic!("{CASES} is FIRST..END, not {text}")))
}

/// Parses `FIRST..END`. An empty range is `None` too, because a test without cases would pass.
pub fn parse_cases(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..")?;
    let cases = first.parse().ok()?..end.parse().ok()?;
    (!cases.is_empty()).then_some(cases)
}

/// Workers that run each job, and deliver each completion, only when the test calls for it.
#[derive(Default)]
pub struct HandWorkers {
    jobs: Mutex<VecDeque<Job>>,
    completions: Mutex<VecDeque<Completion>>,
}

impl HandWorkers {
    /// Runs the job that has waited longest and queues its completion.
    pub fn run_job(&self) {
        let job = self.jobs.lock().pop_front().expect("a job waits");
        let completion = job();
        self.completions.lock().push_back(completion);
    }

    /// Delivers the completion that has waited longest.
    pub fn complete(&self) {
        let completion = self.completions.lock().pop_front().expect("a completion waits");
        completion();
    }

    /// Runs jobs, each followed by a completion, until no job waits.
    pub fn run_all(&self) {
        while self.jobs_waiting() > 0 {
            self.run_job();
            self.complete();
        }
    }

    /// The number of jobs that wait.
    pub fn jobs_waiting(&self) -> usize {
        self.jobs.lock().len()
    }

    /// The number of completions that wait.
    pub fn completions_waiting(&self) -> usize {
        self.completions.lock().len()
    }
}

impl Workers for HandWorkers {
    fn submit(&self, _: Lane, job: Job) -> Result<(), Saturated> {
        self.jobs.lock().push_back(job);
        Ok(())
    }
}

impl fmt::Debug for HandWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HandWorkers")
    }
}

/// Workers that run each job and its completion within [`Workers::submit`].
#[derive(Debug)]
pub struct InlineWorkers;

impl Workers for InlineWorkers {
    fn submit(&self, _: Lane, job: Job) -> Result<(), Saturated> {
        job()();
        Ok(())
    }
}

/// A clock that the test sets. Its wall-clock time begins at 0 and always equals its monotonic time.
#[derive(Debug, Default)]
pub struct HandClock {
    now: Mutex<Instant>,
}

impl HandClock {
    /// Sets the time to `since_start` after the clock's start, which must not be before the present time.
    pub fn set(&self, since_start: Duration) {
        *self.now.lock() = Instant(since_start);
    }

    /// Moves the time forward by `span`.
    pub fn advance(&self, span: Duration) {
        let mut now = self.now.lock();
        *now = *now + span;
    }
}

impl Clock for HandClock {
    fn now(&self) -> Instant {
        *self.now.lock()
    }

    fn wall(&self) -> Timestamp {
        let millis = self.now.lock().0.as_millis();
        Timestamp(i64::try_from(millis).expect("a test ends before that"))
    }
}
