//! Automatic balancing on real processes. Its rules are tested with the planner, and under faults in `tests/sim`.

use anyhow::Result;
use testkit::{ClusterPlan, OttlaCli, wait};

#[test]
fn an_empty_broker_is_pointed_out_filled_under_a_throttle_and_replaced_when_it_is_gone() -> Result<()> {
    let plan =
        ClusterPlan::combined(3).setting("auto.balance.interval.ms", 200).setting("auto.balance.disk.max.percent", 100);
    let mut cluster = plan.start()?;
    let cli = OttlaCli::new(cluster.node(1).bootstrap());
    let run = |line: &str| cli.run(&Vec::from_iter(line.split(' ')), b"");
    let wait_for_note = |text: &str| wait::until(text, || run("cluster describe").ok().filter(|it| it.contains(text)));

    run("broker drain 3 --yes")?;
    run("topic create t --partitions 6 --replication-factor 2")?;
    let records = format!("{}\n", "x".repeat(1000)).repeat(3000);
    for partition in 0..6 {
        cli.run(&["produce", "t", "--partition", &partition.to_string()], records.as_bytes())?;
    }
    assert!(!run("cluster describe")?.contains("not balanced"), "a cordon explains it");
    run("config alter --broker 3 --delete cordoned.log.dirs")?;
    wait_for_note("broker 3 has 0: run `ottla cluster rebalance`");

    run("config alter --broker 1 --set auto.balance.enable=true").expect_err("any broker may be the one that plans");

    // At this rate, no move ends before it is cancelled.
    run("config alter --cluster --set auto.balance.enable=true --set auto.balance.throttled.rate=1")?;
    wait_for_note("to even out the numbers of replicas");
    run("config alter --cluster --set auto.balance.enable=false")?;
    wait_for_note("broker 3 has 0");

    run("config alter --cluster --set auto.balance.enable=true --delete auto.balance.throttled.rate")?;
    let in_sync_on = |cluster: &testkit::Cluster, id| {
        Some(cluster.partitions(1, "t").ok()?.iter().filter(|it| it.in_sync_replicas.contains(&id)).count())
    };
    wait::until("each broker has four replicas", || {
        (1..=3).all(|id| in_sync_on(&cluster, id) == Some(4)).then_some(())
    });

    cluster.node(3).kill()?;
    cluster.node(1).wait_for_log("automatic balancing waits for broker 3");
    run("config alter --cluster --set auto.balance.broker.timeout.ms=0")?;
    wait::until("the replicas are restored", || (1..=2).all(|id| in_sync_on(&cluster, id) == Some(6)).then_some(()));
    assert_eq!(run("consume t --from beginning --exit")?.len(), 6 * records.len());
    Ok(())
}
