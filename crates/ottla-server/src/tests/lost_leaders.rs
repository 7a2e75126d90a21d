//! Tests of Metadata requests that arrive just after a leader has died.

use ottla_base::BrokerId;
use ottla_metadata::FenceBroker;
use ottla_net::timer;
use ottla_protocol::messages::MetadataRequest;

use crate::testing::{TestBroker, run};

#[test]
fn metadata_waits_a_moment_for_the_successor_of_a_lost_leader() {
    run(async {
        let (broker, broker_id) = (TestBroker::start(&[]).await, BrokerId(2));
        let broker_epoch = broker.register(broker_id).await;
        broker.create_topic("t", 1, &[broker_id, BrokerId(1)]).await;
        broker.apply_metadata();
        let leader = async || {
            let begun = timer::now();
            let response = broker.call(12, MetadataRequest::default().with_topics(None)).await;
            (response.topics[0].partitions[0].leader_id.0, begun.elapsed().as_secs())
        };
        broker.lose_leader(BrokerId(3));
        assert_eq!(leader().await, (2, 0), "another broker was lost");
        broker.lose_leader(broker_id);
        assert_eq!([leader().await, leader().await], [(2, 2), (2, 0)], "the controller still hears from it");

        broker.lose_leader(broker_id);
        let fence = async {
            broker.decide(FenceBroker { broker_id, broker_epoch }).await.expect("it is registered");
            broker.apply_metadata();
        };
        assert_eq!(tokio::join!(leader(), fence).0, (1, 0));
    });
}
