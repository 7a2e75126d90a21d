//! Nodes whose disks are full, or whose clock is wrong.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::cluster::Problem;
use ottla_admin::{Admin, Options};
use ottla_base::{BrokerId, Clock, Timestamp};
use ottla_net::timer;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_records::BatchBuilder;
use testkit::requests;

use super::cluster::{Cluster, TOPIC, check, run_seeds};

const NODES: [i32; 3] = [1, 2, 3];
const MINUTE: Duration = Duration::from_secs(60);
const DAY_MS: i64 = 86_400_000;

async fn start_with(cluster: &mut Cluster, setting: &str) {
    for id in NODES {
        cluster.node(id).settings_mut().push(setting.to_owned());
    }
    cluster.start(&NODES).await;
}

async fn leader(cluster: &mut Cluster) -> i32 {
    let partition = cluster.watch(3, |partition| partition.leader.is_some()).await;
    partition.and_then(|partition| partition.leader).expect("a leader is elected").0
}

#[test]
fn replicas_on_full_disks_resign_once_and_rejoin_when_needed_or_with_room() {
    run_seeds(1, async |cluster| {
        start_with(cluster, "log.dir.min.free.bytes=16000000").await;
        cluster.create_topic(&NODES, 2).await;
        assert_eq!(cluster.produce(1, "before").await, Ok(0));
        for id in NODES {
            let used = cluster.node(id).used_bytes();
            cluster.node(id).disk().set_capacity(Some(used + 12_000_000));
        }
        // A measurement of the free space counts for a second.
        timer::sleep(Duration::from_secs(1)).await;
        for _ in 0..50 {
            let leader = leader(cluster).await;
            cluster.produce(leader, "rejected").await.expect_err("there is no room");
            timer::sleep(Duration::from_millis(100)).await;
        }
        let partition = cluster.wait_until_leads(2).await;
        assert_eq!((partition.isr.to_vec(), partition.partition_epoch.0), (vec![BrokerId(2), BrokerId(3)], 1));

        cluster.node(3).stop().await;
        cluster.watch(2, |partition| partition.isr.contains(&BrokerId(1))).await.expect("the partition needs it");
        cluster.start(&[3]).await;
        for id in NODES {
            let capacity = cluster.world.options.disk.capacity;
            cluster.node(id).disk().set_capacity(capacity);
        }
        assert_eq!(cluster.produce(2, "after").await, Ok(1));
        cluster.assert_converges(2, &["before", "after"]).await;
    });
}

#[test]
fn a_node_whose_clock_is_days_ahead_deletes_nothing_by_age_and_says_so() {
    run_seeds(1, async |cluster| {
        const DAYS_MS: i64 = 2 * DAY_MS;
        start_with(cluster, "log.retention.check.interval.ms=1000").await;
        let request = requests::create_topic(TOPIC, 1, &[("retention.ms", "120000")]);
        assert_eq!(cluster.call(1, requests::CREATE_TOPICS_VERSION, &request).await.topics[0].error_code, 0);
        let leader = leader(cluster).await;
        cluster.wait_until_leads(leader).await;
        let now = cluster.node(leader).clock().wall();
        assert_eq!(produce_at(cluster, leader, now).await, Ok(()));
        timer::sleep(Duration::from_secs(6)).await;

        cluster.node(leader).clock().set_skew_ms(DAYS_MS);
        timer::sleep(Duration::from_secs(61)).await;
        assert_eq!(cluster.fetch(leader).await, Ok(vec!["new".to_owned()]));
        assert_eq!(cluster.take_log().matches("clock skew detected").count(), 1);

        for id in NODES {
            cluster.node(id).clock().set_skew_ms(DAYS_MS);
        }
        timer::sleep(Duration::from_secs(8)).await;
        assert_eq!(cluster.fetch(leader).await, Ok(vec!["new".to_owned()]), "all clocks may be wrong");

        timer::sleep(Duration::from_secs(50)).await;
        cluster.fetch(leader).await.expect_err("the record has expired without the jump too");
    });
}

/// Starts node 1 alone, with one record that is to last four hours.
async fn start_alone(cluster: &mut Cluster) {
    let settings = cluster.node(1).settings_mut();
    settings.retain(|line| !line.starts_with("controller.quorum.voters"));
    settings.push("log.retention.check.interval.ms=10000".to_owned());
    cluster.start(&[1]).await;

    let request = requests::create_topic(TOPIC, 1, &[("retention.ms", "14400000")]);
    assert_eq!(cluster.call(1, requests::CREATE_TOPICS_VERSION, &request).await.topics[0].error_code, 0);
    cluster.wait_until_leads(1).await;
    let now = cluster.node(1).clock().wall();
    assert_eq!(produce_at(cluster, 1, now).await, Ok(()));
}

async fn produce_at(cluster: &mut Cluster, id: i32, timestamp: Timestamp) -> Result<(), ErrorCode> {
    let mut batch = BatchBuilder::default();
    batch.append(timestamp, None, Some(b"new"));
    let request = requests::produce(TOPIC, 0, batch.build().bytes(), -1);
    let response = cluster.call(id, requests::PRODUCE_VERSION, &request).await;
    check(response.responses[0].partition_responses[0].error_code)
}

fn admin(cluster: &mut Cluster) -> Admin {
    let host = cluster.world.network.host("operator", [10, 0, 2, 2].into());
    let address = cluster.node(1).address();
    let options = Options::new(vec![Endpoint::new(address.ip().to_string(), address.port())]);
    Admin::new(Arc::new(host), options, cluster.world.clients.clone())
}

#[test]
fn a_sleep_counts_for_retention_at_once() {
    run_seeds(1, async |cluster| {
        start_alone(cluster).await;
        cluster.node(1).clock().sleep(14 * 60 * MINUTE);
        assert_eq!(admin(cluster).unconfirmed_time().await.unwrap(), None);

        timer::sleep(MINUTE).await;
        cluster.fetch(1).await.expect_err("the record has expired");
        assert!(!cluster.take_log().contains("clock-jump"));
    });
}

#[test]
fn the_wait_after_a_jump_is_reported_until_an_operator_confirms_the_time() {
    run_seeds(1, async |cluster| {
        start_alone(cluster).await;
        let admin = admin(cluster);
        cluster.node(1).clock().set_skew_ms(2 * DAY_MS);
        let problems = admin.health().await.unwrap().problems;
        assert!(problems.iter().any(|problem| matches!(problem, Problem::ClockJump(_))), "{problems:?}");

        let time = admin.unconfirmed_time().await.unwrap().expect("retention waits");
        admin.confirm_time(time).await.unwrap();
        timer::sleep(MINUTE).await;
        assert_eq!(admin.unconfirmed_time().await.unwrap(), None);
        cluster.fetch(1).await.expect_err("the record has expired");
    });
}

#[test]
fn a_node_whose_clock_has_jumped_back_accepts_records_with_the_right_time() {
    run_seeds(1, async |cluster| {
        start_alone(cluster).await;
        let now = cluster.node(1).clock().wall();
        cluster.node(1).clock().set_skew_ms(-DAY_MS);
        assert_eq!(produce_at(cluster, 1, now).await, Ok(()));
        assert_eq!(produce_at(cluster, 1, Timestamp(now.0 + DAY_MS)).await, Err(ErrorCode::InvalidTimestamp));
    });
}

#[test]
fn a_single_node_deletes_nothing_for_a_jump_of_its_clock_nor_for_an_hour_after_a_start() {
    run_seeds(1, async |cluster| {
        start_alone(cluster).await;
        cluster.node(1).clock().set_skew_ms(2 * DAY_MS);
        timer::sleep(MINUTE).await;
        assert_eq!(cluster.fetch(1).await, Ok(vec!["new".to_owned()]));
        assert_eq!(cluster.take_log().matches("clock-jump").count(), 1);

        cluster.crash(&[1]).await;
        cluster.start(&[1]).await;
        timer::sleep(61 * MINUTE).await;
        assert_eq!(cluster.fetch(1).await, Ok(vec!["new".to_owned()]), "a restart does not end the wait");

        cluster.node(1).clock().set_skew_ms(0);
        timer::sleep(MINUTE).await;
        cluster.crash(&[1]).await;
        cluster.take_log();

        cluster.node(1).clock().set_skew_ms(4 * DAY_MS);
        cluster.start(&[1]).await;
        timer::sleep(59 * MINUTE).await;
        assert_eq!(cluster.fetch(1).await, Ok(vec!["new".to_owned()]));
        assert_eq!(cluster.take_log().matches("clock-jump").count(), 1);

        timer::sleep(2 * MINUTE).await;
        cluster.fetch(1).await.expect_err("the node may have been down for four days");
    });
}
