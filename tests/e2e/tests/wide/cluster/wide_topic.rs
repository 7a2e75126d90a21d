//! A topic of 10,000 partitions with three replicas, and the restart of a node on a busy machine.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use testkit::{Cluster, ClusterPlan, OttlaCli, proof, wait};

const TOPIC: &str = "wide";
const BUSY_LOOPS: usize = 2;

/// The limit from the start of the node until every replica is in the ISR.
const IN_SYNC_MAX: Duration = Duration::from_secs(15);

/// The limit of the steps that are not measured.
const STEP_MAX: Duration = Duration::from_secs(300);

/// Waits until node `id` describes an ISR of `size` for every partition.
fn wait_for_isr(cluster: &Cluster, id: u8, size: usize) -> Option<()> {
    wait::for_up_to(STEP_MAX, || {
        wait::observe(Duration::from_millis(250), || None::<()>);
        let partitions = cluster.partitions(id, TOPIC).ok()?;
        partitions.iter().all(|it| it.leader.is_some() && it.in_sync_replicas.len() == size).then_some(())
    })
}

fn term(cli: &OttlaCli) -> serde_json::Value {
    let described = cli.run(&["quorum", "describe", "--json"], b"").expect("the quorum is described");
    described.parse::<serde_json::Value>().expect("JSON")["epoch"].clone()
}

#[test]
#[ignore = "a measurement: cargo xtask bench limits wide-topic"]
fn is_in_sync_soon_after_a_restart_without_an_election() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the nodes start");
    let cli = OttlaCli::new(cluster.bootstrap());
    // One request writes at most 10,000 metadata records, and the topic itself is one.
    cli.run(&["topic", "create", TOPIC, "--partitions", "5000", "--timeout", "300"], b"").expect("it is created");
    cli.run(&["topic", "alter", TOPIC, "--partitions", "10000", "--timeout", "300"], b"").expect("it grows");
    cluster.ids().for_each(|id| wait_for_isr(&cluster, id, 3).expect("the new topic is in sync"));
    for _ in proof::cases(1) {
        let active = cluster.active_controller(1);
        let (restarted, before) = (active % 3 + 1, term(&cli));
        cluster.node(restarted).kill().expect("it ran until it was killed");
        wait_for_isr(&cluster, active, 2).expect("it leaves the ISR");

        let (is_over, begin) = (AtomicBool::new(false), wait::now());
        cluster.node(restarted).spawn().expect("it starts again");
        let in_sync = thread::scope(|scope| {
            for _ in 0..BUSY_LOOPS {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        std::hint::black_box(())
                    }
                });
            }
            let in_sync = wait_for_isr(&cluster, active, 3);
            is_over.store(true, Ordering::Relaxed);
            in_sync
        });
        let took = wait::now() - begin;
        proof::report("ms from the start to a full ISR", took.as_millis());
        assert!(in_sync.is_some() && took <= IN_SYNC_MAX, "{took:?}");
        assert!(before.is_number() && term(&cli) == before, "there was an election");
    }
}
