//! `ottla quorum recover` on a controller that has missed the last decisions.

use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::messages::InitProducerIdRequest;
use sim::NodeEvent;

use super::cluster::{Cluster, PATIENCE, check, run};

#[test]
fn a_survivor_that_is_an_epoch_behind_elects_the_newest_log_and_gives_out_nothing_twice() {
    run(async |cluster| {
        cluster.start(&[1, 2, 3, 4, 5]).await;
        cluster.create_topic(&[4, 5], 1).await;
        assert_eq!(cluster.produce(4, "first").await, Ok(0));
        let known = cluster.watch(1, |_| true).await.expect("the survivor hears of the topic");
        cluster.crash(&[1]).await;

        // The survivor misses an election, a block of producer ids and a registration. The leader that it knows has the longer log.
        cluster.cut(4, &[5]);
        for offset in [1, 2] {
            assert_eq!(cluster.produce_with(4, "never replicated", 1).await, Ok(offset));
        }
        cluster.node(4).kill().await;
        let missed = cluster.wait_until_leads(5).await;
        assert!(missed.leader_epoch > known.leader_epoch);
        assert_eq!(cluster.produce(5, "second").await, Ok(1));
        let missed_producer_id = new_producer_id(cluster, 5).await;
        cluster.start(&[4]).await;

        cluster.crash(&[2, 3]).await;
        cluster.node(1).recover_quorum().unwrap();
        cluster.start(&[1]).await;
        let Some(NodeEvent::Failed(reason)) = cluster.next_event(4).await else { panic!("node 4 runs unregistered") };
        assert!(reason.to_string().contains("`ottla quorum recover`"), "{reason}");
        cluster.node(4).kill().await;
        let led = cluster.watch(1, |partition| partition.leader.is_some()).await;
        assert_eq!(led, None, "a leader is elected before all logs are compared");

        cluster.heal(4, &[5]);
        cluster.start(&[4]).await;
        assert!(cluster.wait_until_leads(5).await.leader_epoch.0 > known.leader_epoch.0 + 1_000_000);
        assert!(new_producer_id(cluster, 1).await >= missed_producer_id + (1 << 40));
        assert_eq!(cluster.produce(5, "third").await, Ok(2));
        cluster.assert_converges(5, &["first", "second", "third"]).await;
    });
}

async fn new_producer_id(cluster: &mut Cluster, id: i32) -> i64 {
    let (begin, request) = (timer::now(), InitProducerIdRequest::default().with_transactional_id(None));
    loop {
        let response = cluster.call(id, 4, &request).await;
        match check(response.error_code) {
            Ok(()) => return response.producer_id.0,
            Err(error) => assert!(error.is_retriable() && begin.elapsed() < PATIENCE, "no producer id: {error}"),
        }
        timer::sleep(Duration::from_millis(100)).await;
    }
}
