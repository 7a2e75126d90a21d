//! Clusters with default settings on slow disks, and far apart.

use std::time::Duration;

use ottla_base::BrokerId;
use ottla_metadata::AllocateProducerIds;
use ottla_net::timer;
use sim::Climate;

use super::cluster::{Cluster, run_in};

fn climate(sync_ms: u64, round_trip_ms: u64) -> Climate {
    Climate { sync: Duration::from_millis(sync_ms), round_trip: Duration::from_millis(round_trip_ms) }
}

#[test]
fn the_active_controller_is_replaced_on_slow_disks() {
    run_in(climate(250, 0), 5, async |cluster| fail_over(cluster, Duration::from_secs(12)).await);
}

#[test]
fn the_active_controller_is_replaced_on_slower_disks_far_apart() {
    run_in(climate(500, 200), 3, async |cluster| fail_over(cluster, Duration::from_secs(30)).await);
}

/// Cuts the power of the node that has the active controller and leads the partition. Its successor acknowledges a record `within`.
async fn fail_over(cluster: &mut Cluster, within: Duration) {
    cluster.start(&[1, 2, 3]).await;
    let active = cluster.watch_quorum(1, |_| true).await.expect("there is a quorum").leader_id.0;
    let successor = active % 3 + 1;
    cluster.create_topic(&[active, successor, successor % 3 + 1], 2).await;
    assert_eq!(cluster.produce(active, "before").await, Ok(0));
    cluster.crash(&[active]).await;
    let begin = timer::now();
    while cluster.produce(successor, "after").await.is_err() {
        assert!(begin.elapsed() < within, "nothing has failed over");
        timer::sleep(Duration::from_millis(100)).await;
    }
    println!("a record is acknowledged after {:?}", begin.elapsed());
}

#[test]
fn a_quorum_keeps_its_leader_over_a_distance_and_through_slow_syncs() {
    for climate in [climate(0, 200), climate(500, 200)] {
        run_in(climate, 1, async |cluster| {
            cluster.start(&[1, 2, 3, 4]).await;
            let term = cluster.watch_quorum(1, |_| true).await.expect("there is a quorum").leader_epoch;
            cluster.take_log();
            let begin = timer::now();
            while begin.elapsed() < Duration::from_secs(60) {
                let broker_id = BrokerId(4);
                let broker_epoch = cluster.image(1).brokers.get(broker_id).expect("registered").broker_epoch;
                let request = AllocateProducerIds { broker_id, broker_epoch };
                cluster.submit(4, request).await.expect("the broker is registered");
            }
            assert_eq!(cluster.watch_quorum(1, |_| true).await.expect("there is a quorum").leader_epoch, term);
            assert!(!cluster.take_log().contains("fenced"));
        });
    }
}
