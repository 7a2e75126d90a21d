//! Transactions of librdkafka (the older protocol) and of Java (the newer one) while nodes are killed and cut off. The history checker
//! judges them, and excuses nothing.

mod clients;
mod observers;
mod workload;

use std::thread;
use std::time::Duration;

use e2e::keep;
use history::waits::waits;
use testkit::network::{Network, Protocol, in_own_network};
use testkit::{ClientProgram, Cluster, ClusterPlan, proof, requests, wait};

use clients::{Java, Librdkafka};
use observers::{Prober, Reader};
use workload::{PARTITIONS, TIMEOUT, Workload};

/// Number of runs by default.
const FEW_RUNS: u64 = 3;

/// Time for which a transaction may outlast its timeout on a busy machine.
const GRACE: Duration = Duration::from_secs(5);

const NODES: [u8; 3] = [1, 2, 3];
const TRANSACTION_STATE: &str = "__transaction_state";
const OFFSETS: &str = "__consumer_offsets";

#[test]
fn transactions_stay_whole_while_nodes_are_killed_and_cut_off() {
    in_own_network(
        || ClientProgram::Java.install().expect("the JVM's clients can be installed"),
        || {
            let network = Network::new(3, Protocol::V4).expect("a network");
            let plan = ClusterPlan::combined(3)
                .within(&network)
                .setting("transaction.state.log.num.partitions", 1)
                .setting("offsets.topic.num.partitions", 1)
                .setting("transaction.abort.timed.out.transaction.cleanup.interval.ms", 500);
            let mut cluster = plan.start().expect("the cluster starts");
            let with_faults =
                |case| run(&mut cluster, case, |cluster, workload| inject_faults(cluster, &network, workload, case));
            let committed: usize = proof::cases(FEW_RUNS).map(with_faults).sum();
            proof::report("committed transactions", committed as u128);
        },
    );
}

/// Runs and judges a workload on a topic of its own. Returns the number of committed transactions.
pub(super) fn run(cluster: &mut Cluster, case: u64, faults: impl FnOnce(&mut Cluster, &Workload)) -> usize {
    let workload = Workload::new(cluster.bootstrap(), format!("payments-{case}"));
    let mut client = cluster.node(1).client().expect("it listens");
    requests::make_replicated_topic(
        &mut client,
        &workload.topic,
        PARTITIONS.cast_signed(),
        3,
        &[("min.insync.replicas", "2")],
    );
    thread::scope(|scope| {
        let _ending = workload.ending();
        scope.spawn(|| workload.write::<Librdkafka>(0));
        scope.spawn(|| workload.write::<Java>(1));
        scope.spawn(|| Reader::new(&workload).run());
        scope.spawn(|| Prober::new(&workload).run());
        faults(cluster, &workload);
    });
    workload.recorder.heal(TIMEOUT + proof::limit(GRACE));
    let is_stable = Prober::new(&workload).wait_until_stable();
    Reader::new(&workload).read_to_end();

    let (history, _) = workload.recorder.into_recorded();
    let report = history::check(&history);
    for wait in waits(&history) {
        println!("{}: a transaction took up to {:?}", wait.fault, wait.longest);
    }
    println!("run {case}: {report}");
    assert!(
        report.is_clean() && is_stable,
        "stable: {is_stable}; kept as {:?}",
        keep(&history, "cluster-transactions")
    );
    report.measures.transactions
}

/// Kills one node and cuts another off. From case to case, they coordinate the transactions, coordinate the group, or lead a partition.
fn inject_faults(cluster: &mut Cluster, network: &Network, workload: &Workload, case: u64) {
    let topics = [TRANSACTION_STATE, OFFSETS, workload.topic.as_str()];
    let victim = |cluster: &Cluster, turn: u64| cluster.leader(topics[(turn % 3) as usize], 0);
    let wait_until_whole = |cluster: &Cluster| topics.iter().for_each(|topic| cluster.wait_until_in_sync(topic));
    workload.wait_for_commits();

    let killed = victim(cluster, case);
    workload.recorder.fault(&format!("kill -9 of node {killed}"));
    cluster.node(killed).kill().expect("it ran until it was killed");
    workload.wait_for_commits();
    cluster.node(killed).start().expect("it starts again");
    wait_until_whole(cluster);

    // Clients still reach this node, which goes on as their leader or coordinator until it notices.
    let cut_off = victim(cluster, case + 1);
    let others: Vec<_> = NODES.into_iter().filter(|node| *node != cut_off).collect();
    workload.recorder.fault(&format!("no packets between node {cut_off} and the others"));
    network.cut(cut_off, &others).expect("a cut");
    wait::until("another node takes over", || (victim(cluster, case + 1) != cut_off).then_some(()));
    network.heal().expect("no cut");
    wait_until_whole(cluster);
    workload.wait_for_commits();
}
