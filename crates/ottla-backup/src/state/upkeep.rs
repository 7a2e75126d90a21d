//! [`Upkeep`]: the results of the sweeps, which become a health problem if they last.

use std::time::Duration;

use ottla_net::timer::Instant;

use crate::error::{Error, Result};
use crate::problem::Problem;

/// A failure that may pass is a problem after this many sweeps in a row, over this much time.
const FAILURES_MIN: u32 = 3;
const FAILING_MIN: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct Upkeep {
    pub(crate) problem: Option<Problem>,
    /// The sweeps that have failed in a row, and the time of the first.
    failures: u32,
    failing_since: Option<Instant>,
}

impl Upkeep {
    pub(crate) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// Takes the `outcome` of a sweep, which is the keys of missing objects. Returns the problem if that is new.
    pub(crate) fn on_sweep(&mut self, outcome: Result<Vec<String>>, now: Instant) -> Option<Problem> {
        let before = self.problem.clone();
        match outcome {
            Ok(missing) => {
                let problem = (!missing.is_empty()).then_some(Problem::ObjectsLost(missing));
                *self = Upkeep { problem, ..Upkeep::default() };
            }
            Err(error) => self.on_failure(error, now),
        }
        if self.problem == before { None } else { self.problem.clone() }
    }

    fn on_failure(&mut self, error: Error, now: Instant) {
        self.failures += 1;
        let since = *self.failing_since.get_or_insert(now);

        let has_lasted = self.failures >= FAILURES_MIN && now >= since + FAILING_MIN;
        if has_lasted || matches!(error, Error::Rejected(_)) {
            self.problem = Some(Problem::DeletionFails(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_a_problem_if_it_is_a_rejection_or_lasts() {
        let outage = || Err(Error::Store("503".to_owned()));
        let denied = || Err(Error::Rejected("403".to_owned()));

        // The outcomes of sweeps, the seconds between them, and true if a problem remains.
        let table = [
            (vec![denied()], 0, true),
            (vec![denied(), outage()], 0, true),
            (vec![denied(), Ok(vec![])], 0, false),
            (vec![outage(), outage()], 60, false),
            (vec![outage(), outage(), outage()], 1, false),
            (vec![outage(), outage(), outage()], 60, true),
            (vec![outage(), outage(), Ok(vec![]), outage()], 60, false),
            (vec![Ok(vec!["data/1".to_owned()])], 0, true),
        ];
        for (outcomes, seconds, is_problem) in table {
            let mut upkeep = Upkeep::default();
            for (turn, outcome) in (0..).zip(outcomes.clone()) {
                upkeep.on_sweep(outcome, timer::now() + Duration::from_secs(turn * seconds));
            }
            assert_eq!(upkeep.problem.is_some(), is_problem, "{outcomes:?}, {seconds} s apart");
        }
    }
}
