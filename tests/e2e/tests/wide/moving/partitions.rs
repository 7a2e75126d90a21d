//! Partitions move under load, at the rate of their throttle, and while nodes are killed.

use e2e::{Load, TOPIC, under_load};
use testkit::{Cluster, ClusterPlan, proof, wait};

use super::support::{RECORD_BYTES, contents, expect_throttle, fill, json, moving, ottla, spawn, succeed};

const BROKERS: u8 = 4;

#[test]
fn brokers_are_drained_and_filled_while_nodes_are_killed() {
    // Each broker has three quarters of the partitions.
    let (partitions, records) = if proof::is_full_size() { (400, 200_000) } else { (16, 4_000) };
    for case in proof::cases(1) {
        let node = |turn: u64| u8::try_from((case + turn) % u64::from(BROKERS)).expect("a small number") + 1;
        let mut cluster = ClusterPlan::combined(BROKERS).start().expect("the cluster starts");
        ottla(&cluster, &format!("topic create bulk --partitions {partitions} --replication-factor 3"));
        fill(&cluster, "bulk", records);
        let written = contents(&cluster, "bulk");
        assert_eq!(written.len(), records);
        under_load(&mut cluster, "moving-partitions", |cluster, load| {
            // The clients' JVM starts while the other tests of this file take the machine.
            wait::for_up_to(wait::TIMEOUT * 4, || load.time_to_work(200, 5).ok()).expect("the clients begin");
            ottla(cluster, &format!("topic alter {TOPIC} --replication-factor 3 --yes"));

            let drain = format!("broker drain {}", node(0));
            let drained = json(cluster, &format!("{drain} --dry-run"))["moves"].as_array().expect("a list").len();
            assert!(drained >= partitions * 3 / 4, "{drained}");
            move_with_kills(cluster, load, &drain, [node(1), node(0)]);
            proof::report("partitions drained", drained as u128);
            assert_eq!(
                json(cluster, "cluster rebalance --dry-run")["brokers"][usize::from(node(0) - 1)]["after"]["replicas"],
                0
            );
            ottla(cluster, &format!("config alter --broker {} --delete cordoned.log.dirs", node(0)));
            move_with_kills(cluster, load, "cluster rebalance", [node(2), node(0)]);

            ottla(cluster, &format!("topic alter {TOPIC} --replication-factor {BROKERS} --yes"));
            load.wait_for_work(200, 5);
            ["leader", "follower"].into_iter().for_each(|side| check_rate(cluster, side));
            assert!(contents(cluster, "bulk") == written, "the moves have changed records");
        });
    }
}

/// Runs `command` with a throttle that lets next to nothing pass, interrupts it, and runs it again. One node is killed during each run.
fn move_with_kills(cluster: &mut Cluster, load: &Load, command: &str, victims: [u8; 2]) {
    load.recorder().fault(command);
    let slow = spawn(cluster, &format!("{command} --yes --throttle 1K"));
    let has_begun = || {
        json(cluster, &format!("{command} --dry-run"))["moves"]
            .as_array()?
            .iter()
            .all(|it| it["under_way"] == true)
            .then_some(())
    };
    wait::until("all moves have begun", has_begun);
    // This would take a minute if the throttle held back in-sync replicas.
    load.wait_for_work(500, 5);
    kill_and_start(cluster, load, victims[0]);
    slow.interrupt().expect("it still runs");
    let ended = slow.end().expect("it ends");
    assert!(ended.code == Some(1) && ended.stderr.contains("run the same command again"), "{ended:?}");
    expect_throttle(cluster, "bulk", true);

    let before = moving(cluster);
    let fast = spawn(cluster, &format!("{command} --throttle 20M"));
    wait::until("a quarter has moved", || (moving(cluster) <= before * 3 / 4).then_some(()));
    kill_and_start(cluster, load, victims[1]);
    succeed(fast);
    let is_done = || ottla(cluster, &format!("{command} --dry-run")) == "no partition has to move\n";
    wait::until("every broker knows that nothing is left", || is_done().then_some(()));
    let is_throttled = || ottla(cluster, "config describe --changed --topic bulk").contains("throttled");
    wait::until("the throttle is gone", || (!is_throttled()).then_some(()));
}

fn kill_and_start(cluster: &mut Cluster, load: &Load, node: u8) {
    let is_moving = moving(cluster) > 0;
    load.recorder().fault(&format!("kill -9 of node {node}"));
    cluster.node(node).kill().expect("it ran until it was killed");
    cluster.node(node).start().expect("it starts again");
    cluster.wait_until_joined().expect("it is back");
    proof::report("kills during moves", is_moving.into());
}

/// Times a copy with only the throttle of one `side`: a leader that sends to two brokers, or a follower that receives from two.
fn check_rate(cluster: &Cluster, side: &str) {
    let (rate, seconds) = if proof::is_full_size() { (5_000_000, 20) } else { (2_000_000, 2) };
    let place = |brokers: [u8; 2]| {
        ottla(cluster, &format!("partition reassign {side} --partition 0,1,2,3 --to {}", brokers[0]));
        ottla(cluster, &format!("partition reassign {side} --partition 4,5,6,7 --to {}", brokers[1]));
        let leaders = brokers.map(|id| [Some(id); 4]).concat();
        let has_arrived =
            |id| cluster.partitions(id, side).is_ok_and(|all| all.iter().map(|it| it.leader).eq(leaders.clone()));
        wait::until("the partitions have moved", || cluster.broker_ids().all(has_arrived).then_some(()));
    };
    let (from, to) = if side == "leader" { ([1, 1], [2, 3]) } else { ([2, 3], [1, 1]) };
    ottla(
        cluster,
        &format!(
            "topic create {side} --partitions 8 --replication-factor 1 --config {side}.replication.throttled.replicas=*"
        ),
    );
    wait::until("all brokers know it", || {
        cluster.broker_ids().try_for_each(|id| cluster.partitions(id, side).ok().map(drop))
    });
    place(from);
    fill(cluster, side, rate * seconds / RECORD_BYTES);
    let bytes = &json(cluster, &format!("topic alter {side} --replication-factor 2 --dry-run"))["bytes_to_copy"];

    let begun = wait::now();
    ottla(cluster, &format!("config alter --broker 1 --set {side}.replication.throttled.rate={rate}"));
    place(to);
    let share = bytes.as_f64().expect("a number") / (wait::now() - begun).as_secs_f64() / rate as f64;
    println!("the {side}'s throttle let {:.1} % of its rate pass", share * 100.0);
    // A busy machine is slower, and in a short run the last batches count for much.
    let expected = if proof::has_time_limits() && proof::is_full_size() { 0.9..1.1 } else { 0.0..1.5 };
    assert!(expected.contains(&share), "{share} of the {side}'s rate");
    ottla(cluster, &format!("topic delete {side}"));
}
