//! Random worlds. `cargo test -p sim` runs one seed of a few, `cargo xtask test` the fixed seeds of all, and `cargo xtask soak` the
//! first seeds and fresh ones.
//!
//! A seed that has found a bug is added to the fixed ones. A change to the nodes can make another world of it, so the bug also gets a
//! test of its own.

use std::collections::BTreeSet;
use std::thread;

use clap::ValueEnum;
use sim::{Kind, Outcome, Summary, Workload, first_difference, record_panics, run_guarded, run_seeds};
use testkit::proof;

const THREADS: usize = 2;

/// The fixed seeds that every world has.
const COMMON_SEEDS: [u64; 2] = [0, 1];

/// So many seeds must use every feature of their world, also on one node.
const SEEDS_FOR_ALL_FEATURES: usize = 10;

/// Makes two tests of each row. The fixed seeds are the common ones, those that have found a bug, and those that a planted bug
/// needs besides or that have host names. The `first` seeds are enough to use every feature of the world.
macro_rules! worlds {
    ($($name:ident: $kind:ident on $nodes:literal, found_bugs $found:expr, planted $planted:expr, first $first:literal;)+) => {
        mod fixed_seeds {
            $(#[test]
            #[ignore = "takes up to a minute: cargo xtask test"]
            fn $name() {
                let workload = sim::Workload { kind: sim::Kind::$kind, nodes: $nodes };
                super::check_fixed_seeds(workload, &$found, &$planted);
            })+
        }

        mod first_seeds {
            $(#[test]
            #[ignore = "takes up to minutes: cargo xtask soak world-features"]
            fn $name() {
                let workload = sim::Workload { kind: sim::Kind::$kind, nodes: $nodes };
                super::check_first_seeds(workload, &$found, $first);
            })+
        }
    };
}

worlds! {
    node_records: Records on 1, found_bugs [2, 9, 498, 841, 914, 971, 1920], planted [4, 69], first 40;
    node_groups: Groups on 1, found_bugs [], planted [2, 7], first 40;
    cluster_records: Records on 3, found_bugs [15, 40, 324, 622, 744, 779, 782, 976], planted [8], first 4;
    cluster_groups: Groups on 3, found_bugs [277, 297], planted [], first 3;
    cluster_moves: Moves on 4, found_bugs [15, 46], planted [], first 2;
    cluster_balancing: Balancing on 4, found_bugs [90], planted [], first 4;
    node_transactions: Transactions on 1, found_bugs [], planted [], first 20;
    cluster_transactions: Transactions on 3, found_bugs [1, 2, 35, 50, 102, 340], planted [5, 39], first 20;
    node_queues: Queues on 1, found_bugs [23], planted [4, 33], first 5;
    cluster_queues: Queues on 3, found_bugs [], planted [], first 10;
    node_streams: Streams on 1, found_bugs [], planted [3, 4], first 20;
    cluster_streams: Streams on 3, found_bugs [], planted [], first 5;
    cluster_registry: Registry on 3, found_bugs [7, 11], planted [14], first 2;
    clusters_mirror: Mirror on 3, found_bugs [133, 208, 237, 243], planted [], first 5;
    clusters_backup: Backup on 3, found_bugs [5, 6, 7], planted [8], first 5;
    clusters_tiering: Tiering on 3, found_bugs [12], planted [], first 20;
    node_tiering: Tiering on 1, found_bugs [5, 1_799_059_008_080], planted [9], first 4;
    power_cut: PowerCut on 3, found_bugs [62], planted [], first 10;
    power_cut_with_loss: PowerCutWithLoss on 3, found_bugs [62, 303], planted [], first 10;
    storage_records: StorageRecords on 3, found_bugs [23, 27, 33, 263], planted [], first 8;
    storage_moves: StorageMoves on 4, found_bugs [6, 103, 270], planted [], first 4;
    storage_transactions: StorageTransactions on 3, found_bugs [138], planted [], first 4;
    tiered_records: TieredRecords on 3, found_bugs [], planted [], first 4;
    tiered_moves: TieredMoves on 4, found_bugs [244], planted [], first 1;
    tiered_transactions: TieredTransactions on 3, found_bugs [104, 229], planted [], first 2;
    tiered_streams: TieredStreams on 3, found_bugs [], planted [], first 4;
    node_accidents: Accidents on 1, found_bugs [34], planted [2, 9, 10, 24], first 40;
    cluster_accidents: Accidents on 3, found_bugs [2, 35, 64, 69, 142], planted [5, 20], first 30;
    node_tiered_accidents: TieredAccidents on 1, found_bugs [1, 3, 7, 22, 62, 122, 1_799_039_405_975], planted [], first 12;
    cluster_tiered_accidents: TieredAccidents on 3, found_bugs [97, 121, 122, 139, 1_799_039_405_941], planted [], first 4;
}

#[test]
fn one_seed_of_each_workload() {
    let kinds = [Kind::Records, Kind::Groups, Kind::Queues, Kind::Streams, Kind::Registry, Kind::Mirror, Kind::Backup];
    thread::scope(|scope| {
        for kind in kinds {
            scope.spawn(move || assert_no_violations(Workload { kind, nodes: 1 }, vec![1]));
        }
    });
}

#[test]
fn one_seed_of_a_cluster_with_storage_faults() {
    assert_no_violations(Workload { kind: Kind::StorageTransactions, nodes: 3 }, vec![1]);
}

#[test]
fn a_few_seeds_with_accidents() {
    assert_no_violations(Workload { kind: Kind::Accidents, nodes: 1 }, (0..7).collect());
    assert_no_violations(Workload { kind: Kind::Accidents, nodes: 3 }, vec![1, 2]);
}

fn assert_no_violations(workload: Workload, seeds: Vec<u64>) {
    check_seeds(workload, seeds, |_| ());
}

fn check_fixed_seeds(workload: Workload, found_bugs: &[u64], planted: &[u64]) {
    let fixed = || without_repeats([&COMMON_SEEDS, planted, found_bugs].concat());
    let seeds = proof::chosen_cases().map_or_else(fixed, Vec::from_iter);

    // The other clusters take long, and repeat a seed only among their first ones.
    let last_repeated = u64::from(workload.nodes == 1 || workload.kind == Kind::Records);
    let unused = check_seeds(workload, seeds, |outcome| assert_deterministic(workload, outcome, last_repeated));

    // Each seed draws only some features, so a few may miss one.
    if proof::is_full_size() {
        assert_all_used(&unused);
    }
}

fn check_first_seeds(workload: Workload, found_bugs: &[u64], first: u64) {
    let seeds = without_repeats(found_bugs.iter().copied().chain(0..first));
    let are_enough = workload.nodes > 1 || seeds.len() >= SEEDS_FOR_ALL_FEATURES;

    // Worlds of one node take a fraction of the time.
    let last_repeated = if workload.nodes == 1 { 4 } else { 1 };
    let unused = check_seeds(workload, seeds, |outcome| assert_deterministic(workload, outcome, last_repeated));
    if are_enough {
        assert_all_used(&unused);
    }
}

fn without_repeats(seeds: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let mut seen = BTreeSet::new();
    seeds.into_iter().filter(|seed| seen.insert(*seed)).collect()
}

fn assert_all_used(unused: &[&str]) {
    assert!(unused.is_empty(), "the seeds prove nothing about {unused:?}: add one that uses them");
}

/// Returns the features that no seed has used.
///
/// A run without operations or without faults is a violation too. Only chosen seeds go on after the first violation.
fn check_seeds(workload: Workload, seeds: Vec<u64>, check_more: impl Fn(&Outcome)) -> Vec<&'static str> {
    record_panics();
    let summary = run_seeds(workload, seeds, THREADS, |outcome| {
        print_violations(workload, outcome);
        check_more(outcome);
        outcome.violations.is_empty() || proof::chosen_cases().is_some()
    });
    let Summary { seeds, failed, simulated, acknowledged, polled, committed, excused, faults, exercised } = summary;
    println!(
        "{seeds} seeds, {simulated:?} simulated: {acknowledged} records acknowledged, {polled} read, {faults} faults"
    );
    proof::report("simulated seconds", simulated.as_secs().into());
    proof::report("faults", faults as u128);
    if workload.kind == Kind::Groups {
        proof::report("commits", committed as u128);
    }
    if workload.kind == Kind::Queues {
        proof::report("jobs", acknowledged as u128);
        proof::report("deliveries", polled as u128);
    }
    if workload.kind == Kind::Streams {
        proof::report("entries", acknowledged as u128);
        proof::report("deliveries", polled as u128);
    }
    if workload.kind == Kind::Registry {
        proof::report("registrations", acknowledged as u128);
        proof::report("reads by id", polled as u128);
    }
    if workload.kind == Kind::Transactions {
        proof::report("committed transactions", committed as u128);
        proof::report("anomalies of the older protocol's flaw", excused as u128);
    }
    exercised.iter().for_each(|(feature, count)| proof::report(feature, *count as u128));
    assert!(failed.is_empty(), "violations in {} of {seeds} seeds", failed.len());
    exercised.into_iter().filter(|(_, count)| *count == 0).map(|(feature, _)| feature).collect()
}

fn print_violations(Workload { kind, nodes }: Workload, Outcome { seed, violations, .. }: &Outcome) {
    if !violations.is_empty() {
        violations.iter().take(10).for_each(|violation| println!("seed {seed}: {violation}"));
        let kind = kind.to_possible_value().expect("none is hidden");
        println!("to see it: cargo run -p sim -- --kind {} --nodes {nodes} --seed {seed} --trace", kind.get_name());
    }
}

/// Runs the seeds from 1 to `last_repeated` a second time, and compares the traces. This is enough to detect a dependency on real
/// time, threads or hash order.
fn assert_deterministic(workload: Workload, first: &Outcome, last_repeated: u64) {
    let seed = first.seed;
    if !(1..=last_repeated).contains(&seed) {
        return;
    }
    let second = run_guarded(workload, seed, false);
    if let Some((line, one, other)) = first_difference(&first.trace, &second.trace) {
        panic!("seed {seed} differs at line {line}:\n{one}\n{other}");
    }
    assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
}
