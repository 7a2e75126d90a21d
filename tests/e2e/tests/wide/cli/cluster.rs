//! The commands that administer a cluster, on a node that is the whole cluster.

use serde_json::{Value, json};
use testkit::{Broker, OttlaCli};

fn run_json(cli: &OttlaCli, arguments: &[&str]) -> Value {
    let arguments: Vec<&str> = arguments.iter().copied().chain(["--json"]).collect();
    let written = cli.run(&arguments, b"").expect("it succeeds");
    serde_json::from_str(&written).expect("one JSON value")
}

#[test]
fn a_node_alone_is_a_healthy_cluster() {
    let broker = Broker::start_default().expect("a broker");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "2"], b"").expect("created");

    let cluster = run_json(&cli, &["cluster", "describe"]);
    assert_eq!((&cluster["problems"], &cluster["controller"]), (&json!([]), &json!(1)));
    assert_eq!((&cluster["brokers"][0]["fenced"], &cluster["quorum"]["active"]), (&json!(false), &json!(1)));
    assert!(cluster["brokers"][0]["clock_ahead_ms"].as_i64().is_some_and(|ahead| ahead.abs() < 1000), "{cluster}");
    let quorum = run_json(&cli, &["quorum", "describe"]);
    assert_eq!(quorum["controllers"].as_array().map(Vec::len), Some(1));

    let check = |arguments: &[&str], output: &str| {
        assert_eq!(cli.run(arguments, b"").expect("it succeeds"), output, "{arguments:?}");
    };
    check(&["partition", "reassignments"], "no reassignments in progress\n");
    check(&["partition", "elect-leader"], "elected the leaders of 0 partitions\n");
    check(&["partition", "reassign", "t", "--to", "1"], "started the reassignment of 2 partitions\n");
    check(&["partition", "reassignments"], "no reassignments in progress\n");
}

#[test]
fn what_a_cluster_cannot_do_is_refused_with_the_reason() {
    let broker = Broker::start_default().expect("a broker");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "t"], b"").expect("created");
    for (arguments, reason) in [
        (&["partition", "reassign", "t", "--to", "2"][..], "no such broker is registered"),
        (&["partition", "reassign", "t", "--partition", "4", "--to", "1"], "topic t has no partition 4"),
        (&["broker", "unregister", "7"], "(BROKER_ID_NOT_REGISTERED)"),
        (&["broker", "unregister", "1"], "stop it first"),
        (&["quorum", "remove", "1"], "is the last voter"),
        (&["quorum", "remove", "7"], "(VOTER_NOT_FOUND)"),
        (&["cluster", "upgrade"], "cannot be undone"),
    ] {
        let refusal = cli.refusal(arguments, b"").expect("it is refused");
        assert!(refusal.contains(reason), "{arguments:?}: {refusal}");
    }
}
