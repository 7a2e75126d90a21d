//! A node starts again after a stop, a kill and a power cut, and leaves nothing behind.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, SeededEntropy};
use ottla_net::timer;
use ottla_net::transport::{SimNetwork, SimOptions};
use ottla_storage::disk::sim::{SimDisk, SimOptions as DiskOptions};
use sim::{NodeOptions, SimClock, SimNode};

fn machine() -> SimNode {
    let entropy = SeededEntropy::new(1);
    let network = SimNetwork::new(SimOptions::default(), Arc::new(entropy.fork()));
    let disk = SimDisk::new(DiskOptions::default());
    let address = [10, 0, 0, 1].into();
    SimNode::new(&network, address, disk, Arc::new(SimClock::new()), NodeOptions::default(), entropy.fork())
}

#[tokio::test(start_paused = true)]
async fn a_node_starts_again_after_a_stop_a_kill_and_a_power_cut() {
    let mut node = machine();
    for round in 0..4 {
        let started = timer::timeout(Duration::from_secs(30), Box::pin(node.start())).await;
        started.expect("in time").unwrap_or_else(|error| panic!("round {round}: {error:#}"));
        match round {
            0 => Box::pin(node.stop()).await,
            1 => Box::pin(node.kill()).await,
            _ => Box::pin(node.crash()).await,
        }
    }
}

/// Such a task would go on talking to other nodes, beside the machine's next node.
#[tokio::test(start_paused = true)]
async fn no_task_outlives_a_kill_during_a_stop() {
    let mut node = machine();
    Box::pin(node.start()).await.unwrap();
    node.workers().unwrap().hold(Lane::Background);
    let stopped = timer::timeout(Duration::from_secs(5), Box::pin(node.stop())).await;
    assert!(stopped.is_err(), "the stop does not wait for the lane");
    Box::pin(node.kill()).await;
    timer::sleep(Duration::from_secs(1)).await;
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
}
