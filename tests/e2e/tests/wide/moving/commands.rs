//! The commands that move partitions, as an operator uses them.

use std::io::{BufRead as _, BufReader, Write as _};

use testkit::{ClusterPlan, KafkaTools, OttlaCli, wait};

use super::support::{contents, expect_throttle, fill, json, moving, ottla, spawn, succeed};

#[test]
fn a_cluster_grows_from_one_node_and_then_does_without_it() {
    let mut cluster = ClusterPlan::combined(3)
        .founded_by_one()
        .setting("offsets.topic.num.partitions", 3)
        .spawn()
        .expect("the nodes start");
    cluster.node(1).wait_until_ready().expect("the first node founds a cluster");
    ottla(&cluster, "topic create orders --partitions 6");
    fill(&cluster, "orders", 100);
    let written = contents(&cluster, "orders");
    let read_in_group = "consume orders --group billing --exit";
    assert_eq!(ottla(&cluster, read_in_group).lines().count(), 100);
    ottla(&cluster, "cluster upgrade --yes");
    cluster.wait_until_joined().expect("the others join");

    let cli = OttlaCli::new(cluster.bootstrap());
    let refuses = |command: &str, reason: &str| {
        let refusal = cli.refusal(&Vec::from_iter(command.split(' ')), b"").expect(command);
        assert!(refusal.contains(reason), "{command}: {refusal}");
    };
    refuses("cluster rebalance", "2 topics have replication factor 1 (__consumer_offsets, orders)");
    refuses("broker drain 1", "This moves 9 partitions. If that is what you want, add --yes");
    refuses("broker drain 7", "there is no broker 7");
    refuses("broker decommission 1", "node 1 is the only voter");
    refuses("topic alter orders --replication-factor 4", "exceeds the number of available brokers (3)");

    ottla(&cluster, "cluster rebalance --min-replication-factor 2 --throttle 10M --yes");
    expect_throttle(&cluster, "orders", false);
    for broker in json(&cluster, "cluster rebalance")["brokers"].as_array().expect("a list") {
        assert!(broker["before"]["replicas"] == 6 && broker["before"]["preferred_leaders"] == 3, "{broker}");
    }
    assert_eq!((0..6).filter(|partition| cluster.leader("orders", *partition) == 1).count(), 2);

    ottla(&cluster, "quorum add 2");
    let mut decommission = spawn(&cluster, "broker decommission 1 --yes");
    let mut notes =
        BufReader::new(decommission.stderr()).lines().map_while(Result::ok).inspect(|note| println!("{note}"));
    assert!(notes.any(|note| note.contains("stop it now")));
    refuses("topic create late --replication-factor 3", "broker 1 is cordoned");
    cluster.node(1).stop().expect("it stops");
    notes.for_each(drop);
    assert!(succeed(decommission).ends_with("unregistered broker 1\n"));
    assert_eq!(contents(&cluster, "orders"), written);
    assert_eq!(ottla(&cluster, read_in_group), "", "the group's offsets have moved, too");
}

#[test]
fn a_broker_that_was_away_gets_the_throttle_when_it_is_back() {
    let mut cluster = ClusterPlan::combined(3).start().expect("it starts");
    ottla(&cluster, "topic create t --partitions 1 --replication-factor 1");
    ottla(&cluster, "partition reassign t --partition 0 --to 1 --throttle 20M");
    fill(&cluster, "t", 4_000);
    // At this rate the move would take an hour.
    ottla(&cluster, "config alter --broker 3 --set follower.replication.throttled.rate=1000");
    cluster.node(3).stop().expect("it stops");

    let reassign = spawn(&cluster, "partition reassign t --partition 0 --to 1,3 --throttle 20M");
    wait::until("the move has begun", || (moving(&cluster) == 1).then_some(()));
    cluster.node(3).start().expect("it starts again");
    succeed(reassign);
    expect_throttle(&cluster, "t", false);
}

#[test]
fn kafkas_tool_and_ours_understand_each_others_throttles() {
    let (tools, cluster) =
        (KafkaTools::get().expect("Kafka's tools"), ClusterPlan::combined(2).start().expect("it starts"));
    ottla(&cluster, "topic create t --replication-factor 1");
    fill(&cluster, "t", 4_000);
    let other = 3 - cluster.leader("t", 0);
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    write!(file, r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":[{other}]}}]}}"#).expect("room");
    let kafkas = |action: &str| {
        let (bootstrap, file) = (cluster.bootstrap(), file.path().display().to_string());
        let mut arguments = vec!["--bootstrap-server", &bootstrap, "--reassignment-json-file", &file];
        arguments.extend(action.split(' '));
        tools.run_class("org.apache.kafka.tools.reassign.ReassignPartitionsCommand", &arguments, b"").expect(action)
    };
    kafkas("--execute --throttle 1000");
    expect_throttle(&cluster, "t", true);
    assert!(kafkas("--verify").contains("t-0 is still in progress"));
    assert_eq!(ottla(&cluster, "partition reassign --cancel"), "cancelled the reassignment of 1 partition\n");
    expect_throttle(&cluster, "t", false);

    let ours = spawn(&cluster, &format!("partition reassign t --to {other} --throttle 1K"));
    wait::until("it moves", || (moving(&cluster) == 1).then_some(()));
    ours.interrupt().and_then(|()| ours.end()).expect("it ends");
    kafkas("--execute --additional --throttle 100000000");
    wait::until("it has moved", || kafkas("--verify").contains("Clearing topic-level throttles").then_some(()));
    expect_throttle(&cluster, "t", false);
    assert_eq!(cluster.leader("t", 0), other);
}
