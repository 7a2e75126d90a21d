//! Runs of seeds, shared by the tests of all workloads. Each seed is a whole world. `cargo test` runs a sample, and a proof
//! (`PROVE_CASES`) as many as it asks for.

use clap::ValueEnum;
use sim::{Kind, Outcome, Summary, Workload, first_difference, record_panics, run_guarded, run_seeds};
use testkit::proof;

const THREADS: usize = 2;

fn print_violations(flags: &str, outcome: &Outcome) {
    if !outcome.violations.is_empty() {
        println!("seed {} (cargo run -p sim -- {flags}--seed {0} --trace):", outcome.seed);
        outcome.violations.iter().take(10).for_each(|violation| println!("  {violation}"));
    }
}

/// Runs the seeds of a proof, or else the first `few`, and asserts that none has violations. A run without operations or without faults is
/// a violation too.
pub(crate) fn assert_no_violations(workload: Workload, few: u64) {
    record_panics();
    let Workload { kind, nodes } = workload;
    let flags = format!("--nodes {nodes} --kind {} ", kind.to_possible_value().expect("none is hidden").get_name());
    let seeds = proof::cases(few);
    let summary = run_seeds(workload, seeds, THREADS, |outcome| {
        print_violations(&flags, outcome);
        true
    });
    let Summary { seeds, failed, simulated, acknowledged, polled, committed, excused, faults } = summary;
    println!(
        "{seeds} seeds, {simulated:?} simulated: {acknowledged} records acknowledged, {polled} read, {faults} faults"
    );
    proof::report("simulated seconds", simulated.as_secs().into());
    proof::report("faults", faults as u128);
    if kind == Kind::Groups {
        proof::report("commits", committed as u128);
    }
    if kind == Kind::Transactions {
        proof::report("committed transactions", committed as u128);
        proof::report("anomalies of the older protocol's flaw", excused as u128);
    }
    assert!(failed.is_empty(), "violations in {} of {seeds} seeds", failed.len());
}

/// Runs each of `seeds` twice and compares the traces. This is enough to detect a dependency on real time, threads or hash order.
pub(crate) fn assert_deterministic(workload: Workload, seeds: &[u64]) {
    for seed in seeds {
        let (one, other) = (run_guarded(workload, *seed, false), run_guarded(workload, *seed, false));
        if let Some((line, one, other)) = first_difference(&one.trace, &other.trace) {
            panic!("seed {seed} differs at line {line}:\n{one}\n{other}");
        }
        assert_eq!(one.trace_hash, other.trace_hash, "seed {seed}");
    }
}
