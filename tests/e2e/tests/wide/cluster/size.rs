//! Three nodes with 3,000 partitions of three replicas: their CPU time at rest, the failover of one node's leaders, and a restart of all.
//! The test prints its figures (see them with `--nocapture`), and asserts their limits as a benchmark.
//!
//! A partition has its leader back once that broker tells the partition's end offset. The time to the next record in every partition is
//! reported too. It has no limit, since it includes the disk's time for thousands of files.

use std::time::{Duration, Instant};

use e2e::{wait_until_led, write_to_each};
use testkit::{Cluster, ClusterPlan, CpuTime, ProcessUsage, proof, requests, wait};

const TOPIC: &str = "wide";
const PARTITIONS: i32 = 3_000;

/// The time for which the nodes are watched at rest.
const REST: Duration = Duration::from_secs(10);

/// CPU time limit for one second of a node at rest: 5 % of a core.
const IDLE_CPU: Duration = Duration::from_millis(50);
/// Time limit from the kill of a node until all its partitions have other leaders.
const FAILOVER: Duration = Duration::from_secs(1);
/// Time limit from the start of all nodes until all partitions have leaders.
const RESTART: Duration = Duration::from_secs(10);

/// Returns the CPU time that the busiest node takes in a second without clients.
fn rest(cluster: &mut Cluster) -> Duration {
    let pids: Vec<u32> = cluster.ids().map(|id| cluster.node(id).pid()).collect();
    let cpu_time = |pid: &u32| CpuTime::of(*pid).expect("the node runs");
    let before: Vec<CpuTime> = pids.iter().map(cpu_time).collect();
    wait::observe(REST, || None::<()>);
    let used = pids.iter().zip(&before).map(|(pid, before)| cpu_time(pid).since(before));
    let busiest = used.max().expect("there are nodes").div_f64(REST.as_secs_f64());
    proof::report("µs of CPU a second on the busiest node at rest", busiest.as_micros());
    let memory = pids.iter().map(|pid| ProcessUsage::of(*pid).expect("the node runs").anonymous_bytes);
    proof::report("MB of memory on the largest node", (memory.max().expect("there are nodes") / 1_000_000).into());
    busiest
}

/// Kills a node that has a third of the leaders and not the active controller, and returns the time until others lead. The cluster is whole
/// again afterwards.
fn fail_over(cluster: &mut Cluster) -> Duration {
    let controller = cluster.active_controller(1);
    let partitions = cluster.partitions(controller, TOPIC).expect("the topic is described");
    let led_by = |id: u8| partitions.iter().filter(|partition| partition.leader == Some(id)).count();
    let victim = cluster.ids().filter(|id| *id != controller).max_by_key(|id| led_by(*id)).expect("several nodes");
    assert!(led_by(victim) >= partitions.len() / 3, "node {victim} leads only {} partitions", led_by(victim));
    let killed_at = wait::now();
    cluster.node(victim).kill().expect("it ran until it was killed");
    let took = time_to_leaders(cluster, controller, "kill -9 of a node", killed_at);
    cluster.node(victim).start().expect("it starts again");
    cluster.wait_until_in_sync(TOPIC);
    took
}

/// Stops all nodes and starts them again. Returns the time from the start until all partitions have leaders.
fn restart(cluster: &mut Cluster) -> Duration {
    let stopped_at = wait::now();
    cluster.stop().expect("all nodes stop");
    let started_at = wait::now();
    proof::report("ms to stop all nodes", (started_at - stopped_at).as_millis());
    cluster.ids().for_each(|id| cluster.node(id).spawn().expect("it starts again"));
    time_to_leaders(cluster, 1, "the start of all nodes", started_at)
}

/// Reports the times from `event` to all leaders and to a record in each partition, and returns the first.
fn time_to_leaders(cluster: &mut Cluster, guide: u8, event: &str, happened_at: Instant) -> Duration {
    wait_until_led(cluster, guide, TOPIC, PARTITIONS);
    let took = wait::now() - happened_at;
    proof::report(&format!("ms from {event} to all leaders"), took.as_millis());
    write_to_each(cluster, guide, TOPIC, PARTITIONS);
    proof::report(&format!("ms from {event} to a record in each partition"), (wait::now() - happened_at).as_millis());
    took
}

#[test]
#[ignore = "needs the machine to itself: `cargo xtask bench limits cluster-size` runs it"]
fn thousands_of_partitions_rest_fail_over_and_restart() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    let mut client = cluster.node(1).client().expect("it listens");
    let created_at = wait::now();
    requests::make_replicated_topic(&mut client, TOPIC, PARTITIONS, 3, &[("retention.ms", "-1")]);
    time_to_leaders(&mut cluster, 1, "CreateTopics", created_at);
    cluster.wait_until_in_sync(TOPIC);

    let figures = [
        ("CPU time of a second at rest", rest(&mut cluster), IDLE_CPU),
        ("failover", fail_over(&mut cluster), FAILOVER),
        ("restart", restart(&mut cluster), RESTART),
    ];
    if proof::has_time_limits() {
        let missed: Vec<_> = figures.iter().filter(|(_, figure, limit)| figure >= limit).collect();
        assert!(missed.is_empty(), "figures above their limits: {missed:?}");
    }
}
