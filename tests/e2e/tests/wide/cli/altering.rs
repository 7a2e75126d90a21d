//! `ottla config alter` and `ottla topic alter`, and the effect of what they change on running nodes.

use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, wait};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn run(cli: &OttlaCli, line: &str) -> String {
    cli.run(&words(line), b"").expect("it succeeds")
}

/// Produces a record of 5,000 bytes to the topic `t`. Returns false if that is too large.
fn takes_large_record(cli: &OttlaCli, partition: u32) -> bool {
    let line = format!("produce t --partition {partition}");
    let produced = cli.run_to_end(&words(&line), &[b'x'; 5000]).expect("it ends");
    assert!(produced.code == Some(0) || produced.stderr.contains("MESSAGE_TOO_LARGE"), "{}", produced.stderr);
    produced.code == Some(0)
}

#[test]
fn defaults_reach_the_partitions_of_every_node_and_outlast_a_crash() {
    let mut cluster = ClusterPlan::dedicated(2, 1).start().expect("a cluster");
    let cli = OttlaCli::new(cluster.bootstrap());
    run(&cli, "config alter --cluster --set num.partitions=2 --set default.replication.factor=1");
    assert_eq!(run(&cli, "topic create t"), "created topic t: partitions 2, replication factor 1\n");
    let takers = || [0, 1].map(|partition| takes_large_record(&cli, partition));
    let wait_for = |expected| wait::until("the limit is in effect", || (takers() == expected).then_some(()));
    wait_for([true, true]);

    run(&cli, "config alter --cluster --set message.max.bytes=2000");
    wait_for([false, false]);
    run(&cli, &format!("config alter --broker {} --set message.max.bytes=9000", cluster.leader("t", 1)));
    assert_eq!(takers(), [false, true]);

    cluster.ids().for_each(|id| cluster.node(id).kill().expect("it ends"));
    cluster.ids().for_each(|id| cluster.node(id).spawn().expect("it starts"));
    cluster.wait_until_joined().expect("the nodes find each other");
    assert_eq!(takers(), [false, true]);
    run(&cli, "topic alter t --set max.message.bytes=9000");
    wait_for([true, true]);
}

#[test]
fn a_shorter_retention_deletes_stored_records() {
    let broker = Launcher::default().setting("log.retention.check.interval.ms", 100).start().expect("a broker");
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, "topic create t");
    cli.run(&["produce", "t"], b"old\n").expect("produced");
    let stored = || cli.run(&words("consume t --from beginning --exit"), b"").ok();
    assert_eq!(stored().as_deref(), Some("old\n"));
    run(&cli, "config alter --cluster --set log.retention.ms=1");
    wait::until("the record is gone", || stored().filter(String::is_empty));
    broker.wait_for_log("log.retention.ms (1) deletes records");
}

#[test]
fn a_limit_on_connections_holds_at_once_and_after_a_restart() {
    let mut broker = Broker::start_default().expect("a broker");
    run(&OttlaCli::new(broker.bootstrap()), "config alter --broker 1 --set max.connections=5");
    let five_of_eight_are_served = |broker: &Broker| {
        let mut clients: Vec<_> = (0..8).filter_map(|_| broker.client().ok()).collect();
        (clients.iter_mut().filter_map(|client| client.api_versions().ok()).count() == 5).then_some(())
    };
    wait::until("the limit holds", || five_of_eight_are_served(&broker));
    broker.stop().and_then(|()| broker.start()).expect("it restarts");
    wait::until("the limit holds again", || five_of_eight_are_served(&broker));
}

#[test]
fn the_level_of_a_logger_changes_what_is_logged() {
    let broker = Launcher::default().variable("OTTLA_LOG", "info").start().expect("a broker");
    let cli = OttlaCli::new(broker.bootstrap());
    let is_logged = || broker.stderr().contains("closed connection");
    assert!(!is_logged());
    run(&cli, "config alter --loggers 1 --set ottla_net=DEBUG --set root=WARN");
    wait::until("the end of a connection is logged", || is_logged().then_some(()));
    run(&cli, "config alter --cluster --set log.roll.ms=9000");
    assert!(!broker.stderr().contains("altered configs"));
    assert_eq!(
        run(&cli, "config alter --loggers 1 --delete ottla_net"),
        "ottla_net is WARN (logger), was DEBUG (logger)\n"
    );
}

#[test]
fn a_topic_is_altered_wholly_or_not_at_all() {
    let broker = Broker::start_default().expect("a broker");
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, "topic create t --partitions 2");
    for (options, reason) in [
        ("--partitions 3 --set retention.ms=soon", "Not a number"),
        ("--partitions 1 --set retention.ms=5000", "the count cannot be reduced"),
        ("--partitions 99999 --set retention.ms=5000", "POLICY_VIOLATION"),
        ("--set retention.ms=5000 --delete retention.ms", "given twice"),
    ] {
        let refusal = cli.refusal(&words(&format!("topic alter t {options}")), b"").expect("it is refused");
        assert!(refusal.contains(reason), "{options}: {refusal}");
    }
    run(&cli, "topic alter t --partitions 4 --set retention.ms=5000 --dry-run");
    let expected = "topic t has 3 partitions, had 2\nretention.ms is 9000 (topic), was 604800000 (default)\n";
    assert_eq!(run(&cli, "topic alter t --partitions 3 --set retention.ms=9000"), expected);
    assert!(takes_large_record(&cli, 2));
}
