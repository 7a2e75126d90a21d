//! Decides which parts run, with which cases, and how a failed round is replayed. It runs nothing itself.

use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;

use super::Options;
use super::method::Method;
use super::parts::{Part, Role};

/// A fuzzer gets this long even if the time is up. To libFuzzer, 0 would mean for ever.
const FUZZ_SECONDS_MIN: u64 = 10;

/// The amount of one part that a run includes.
#[derive(Debug)]
pub(super) enum Amount {
    /// One round, with the cases that the tests choose themselves.
    Once,
    Cases(Range<u64>),
    /// One round, and then as many as fit into `share`.
    Timed {
        first_seed: u64,
        share: Duration,
    },
}

/// One execution of a part's command.
#[derive(Debug)]
pub(super) struct Round {
    /// `None` leaves the choice to the tests.
    pub(super) cases: Option<Range<u64>>,
}

impl Amount {
    pub(super) fn of(part: &Part, options: &Options, first_seed: u64, share: Duration) -> Amount {
        if let Some(cases) = &options.cases {
            return Amount::Cases(cases.clone());
        }
        if matches!(part.method, Method::Fuzz { .. }) {
            let seconds = if options.full { part.full } else { share.as_secs().max(FUZZ_SECONDS_MIN) };
            return Amount::Cases(0..seconds);
        }

        match part.role {
            Role::Fresh if options.full => Amount::Cases(first_seed..first_seed + part.full),
            Role::Fresh => Amount::Timed { first_seed, share },
            Role::Once | Role::Named | Role::Benchmark if options.full => Amount::Cases(0..part.full),
            Role::Once | Role::Named | Role::Benchmark => Amount::Once,
        }
    }

    /// The next round after `done` rounds that took `elapsed`; `None` at the end.
    pub(super) fn round(&self, part: &Part, done: u32, elapsed: Duration) -> Option<Round> {
        // A world checks that its seeds have used every feature, which a round of a few cannot show.
        let is_one_round = part.role == Role::Fresh;
        let skipped = u64::from(done) * part.round;

        let cases = match self {
            Amount::Once => return (done == 0).then_some(Round { cases: None }),
            Amount::Cases(all) if is_one_round => return (done == 0).then(|| Round { cases: Some(all.clone()) }),
            Amount::Cases(all) => all.start + skipped..all.end.min(all.start + skipped + part.round),
            Amount::Timed { share, .. } if done > 0 && elapsed + elapsed / done > *share => return None,
            Amount::Timed { first_seed, .. } => first_seed + skipped..first_seed + skipped + part.round,
        };
        (!cases.is_empty()).then_some(Round { cases: Some(cases) })
    }
}

/// The parts that `options` choose, in the order of `all`. Errors: a name matches no part.
pub(super) fn choose(all: &'static [Part], options: &Options) -> anyhow::Result<Vec<&'static Part>> {
    let names = &options.choice.names;
    if names.is_empty() {
        let wants_all = options.full || options.choice.list;
        return Ok(all.iter().filter(|part| wants_all || part.role != Role::Named).collect());
    }

    for name in names {
        ensure!(all.iter().any(|part| part.matches(name)), "there is no part {name}; --list shows them");
    }
    Ok(all.iter().filter(|part| names.iter().any(|name| part.matches(name))).collect())
}

/// The command line that repeats a failed round.
pub(super) fn replay(part: &Part, round: &Round, options: &Options) -> String {
    if let Method::Fuzz { target } = part.method {
        let inputs = format!("tests/fuzz/artifacts/{target}/*");
        return format!(
            "RUSTC_BOOTSTRAP=1 cargo fuzz run --fuzz-dir tests/fuzz {target} {inputs} -- -malloc_limit_mb=0"
        );
    }
    if part.role == Role::Benchmark {
        return format!("cargo xtask bench limits {}", part.name);
    }

    let mut line = format!("cargo xtask soak {}", part.name);
    if let Some(cases) = &round.cases {
        line += &format!(" --cases {cases:?}");
    }
    for (flag, is_set) in [(" --full", options.full), (" --dev", options.dev), (" --busy", options.busy)] {
        if is_set {
            line += flag;
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::soak::parts::SOAK;

    fn options(line: &str) -> Options {
        Options::try_parse_from(line.split(' ')).unwrap()
    }

    fn names(line: &str) -> Vec<&'static str> {
        choose(SOAK, &options(line)).unwrap().iter().map(|part| part.name).collect()
    }

    /// The cases of each round, if one takes ten seconds and the fresh seeds begin at 1000.
    fn rounds(line: &str, share_seconds: u64) -> Vec<Option<Range<u64>>> {
        let options = options(line);
        let part = choose(SOAK, &options).unwrap()[0];
        let amount = Amount::of(part, &options, 1000, Duration::from_secs(share_seconds));
        (0..).map_while(|done| amount.round(part, done, Duration::from_secs(10) * done)).map(|it| it.cases).collect()
    }

    #[test]
    fn a_plain_soak_leaves_out_what_continuous_integration_runs() {
        for name in ["upgrade", "migration", "world-mirror", "crash-images", "fuzz-resp"] {
            assert!(names("soak").contains(&name), "{name}");
        }
        assert!(!names("soak").contains(&"queue-held"));
        assert_eq!(names("soak --full").len(), SOAK.len());
    }

    #[test]
    fn names_and_patterns_choose_each_part_once() {
        assert_eq!(
            names("soak fuzz-re* fuzz-resp world queue-held"),
            ["queue-held", "world", "fuzz-resp", "fuzz-recovery"]
        );
        assert!(choose(SOAK, &options("soak world wrold")).is_err());
    }

    #[test]
    fn fresh_seeds_and_fuzzers_fill_their_share() {
        assert_eq!(rounds("soak world", 25), [Some(1000..1010), Some(1010..1020)]);
        assert_eq!(rounds("soak fuzz-resp", 900), [Some(0..900)]);
        assert_eq!(rounds("soak upgrade", 900), [None]);
    }

    #[test]
    fn every_part_runs_even_if_the_time_is_up() {
        assert_eq!(rounds("soak world", 0), [Some(1000..1010)]);
        assert_eq!(rounds("soak fuzz-resp", 0), [Some(0..FUZZ_SECONDS_MIN)]);
        assert_eq!(rounds("soak upgrade", 0), [None]);
    }

    #[test]
    fn full_sizes_and_given_cases_have_no_time_budget() {
        assert_eq!(rounds("soak world --full", 0), [Some(1000..3000)]);
        assert_eq!(rounds("soak upgrade --full", 0), [Some(0..1), Some(1..2), Some(2..3)]);
        assert_eq!(rounds("soak kill --cases 5..30", 0), [Some(5..25), Some(25..30)]);
    }

    #[test]
    fn cases_need_a_name_and_are_never_empty() {
        for line in ["soak --cases 1..2", "soak world --cases 2..2", "soak world --cases 2"] {
            assert!(Options::try_parse_from(line.split(' ')).is_err(), "{line}");
        }
    }

    #[test]
    fn a_replay_runs_the_failed_round_with_the_same_switches() {
        let options = options("soak kill --full --dev");
        let line = replay(choose(SOAK, &options).unwrap()[0], &Round { cases: Some(20..40) }, &options);
        assert_eq!(line, "cargo xtask soak kill --cases 20..40 --full --dev");
        assert_eq!(rounds(line.trim_start_matches("cargo xtask "), 0), [Some(20..40)]);
    }
}
