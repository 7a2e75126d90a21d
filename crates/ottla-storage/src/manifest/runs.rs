//! [`Runs`]: the last runs of a broker on a log directory.
//!
//! An old copy that has run again repeats the start counters of the original, but never its incarnations.

use ottla_base::Incarnation;
use serde::{Deserialize, Serialize};

/// The most runs that are kept. Before those, only the counters are compared.
const RUNS_MAX: usize = 64;

/// The runs on one log directory from the oldest, each with its first start counter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs(Vec<(u64, Incarnation)>);

impl Runs {
    /// Adds the newest run.
    #[must_use]
    pub fn followed_by(mut self, incarnation: Incarnation, start_counter: u64) -> Runs {
        // Later ones are left from before a backup was unpacked over the directory.
        self.0.retain(|(earlier, _)| *earlier < start_counter);
        self.0.drain(..self.0.len().saturating_sub(RUNS_MAX - 1));
        self.0.push((start_counter, incarnation));
        self
    }

    /// False if the directory was copied before the run `incarnation` had raised the counter to `start_counter`.
    pub fn have_reached(&self, incarnation: Incarnation, start_counter: u64) -> bool {
        let next = self.0.iter().position(|(_, run)| *run == incarnation).map_or(0, |at| at + 1);
        self.0.get(next).is_none_or(|(first_of_next, _)| start_counter < *first_of_next)
    }
}

impl FromIterator<(u64, Incarnation)> for Runs {
    fn from_iter<I: IntoIterator<Item = (u64, Incarnation)>>(runs: I) -> Runs {
        let mut runs = Vec::from_iter(runs);
        runs.sort_unstable();
        Runs(runs)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;

    fn run(number: u8) -> Incarnation {
        Incarnation(Uuid([number; 16]))
    }

    #[test]
    fn a_copy_lacks_the_runs_of_the_original_however_far_it_counts() {
        let copied = Runs::default().followed_by(run(1), 10);
        let original = copied.clone().followed_by(run(2), 31).followed_by(run(3), 42);
        let copy = copied.followed_by(run(4), 21).followed_by(run(5), 1000);

        let seen = [(run(0), 9), (run(1), 20), (run(1), 30), (run(2), 41), (run(3), 500)];
        let reached = |runs: &Runs| seen.map(|(run, counter)| runs.have_reached(run, counter));
        assert_eq!(reached(&original), [true; 5]);
        assert_eq!(reached(&copy), [true, true, false, false, false]);
    }

    #[test]
    fn runs_that_no_longer_fit_still_count_as_reached() {
        let runs = (1..=200).fold(Runs::default(), |runs, number| runs.followed_by(run(number), number.into()));

        assert_eq!(runs.0.len(), RUNS_MAX);
        assert!((1..=200).all(|number| runs.have_reached(run(number), number.into())));
    }
}
