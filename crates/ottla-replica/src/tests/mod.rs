//! Replication, tested as a whole: brokers with real logs on simulated disks replicate one partition, the controller's real decisions elect
//! its leaders, and a judge looks at every step. A case is one seed.
//!
//! `TEST_CASES=FIRST..END` sets the range of seeds (`cargo xtask soak replication`).

mod cluster;
mod controller;
mod judge;
mod node;
mod scripted;
mod tiered;

use std::panic::{catch_unwind, resume_unwind};

use ottla_base::testing::chosen_cases;

use cluster::{Cluster, Counts, Event};

const STEPS: u64 = 3000;

/// Seeds that have found a bug.
const FOUND_BUGS: [u64; 2] = [12_668, 13_794];

#[test]
fn no_sequence_of_failures_loses_or_changes_a_committed_record() {
    let chosen = chosen_cases();
    let mut counts = Counts::new();
    for seed in chosen.clone().unwrap_or(0..300).chain(FOUND_BUGS) {
        match catch_unwind(|| run(seed)) {
            Ok(run) => run.into_iter().for_each(|(event, times)| *counts.entry(event).or_default() += times),
            Err(panic) => {
                println!("TEST_CASES={seed}..{} repeats this", seed + 1);
                resume_unwind(panic);
            }
        }
    }
    println!("{counts:?}");
    let has_happened = |event| counts.get(event).is_some_and(|times| *times > 0);
    assert!(chosen.is_some() || Event::ALL.iter().all(has_happened), "the seeds have every event: {counts:?}");
}

fn run(seed: u64) -> Counts {
    let mut cluster = Cluster::new(seed);
    (0..STEPS).for_each(|_| cluster.step());
    cluster.heal();
    cluster.counts
}
