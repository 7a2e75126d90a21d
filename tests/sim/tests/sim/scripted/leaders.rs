//! Leaders that know less than the controller.

use std::time::Duration;

use ottla_base::{BrokerId, Lane, TopicName};
use ottla_metadata::{AlterConfigs, ConfigChange, ConfigResource, ResourceChange};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, MetadataRequest, OffsetFetchRequest, StrBytes};
use testkit::requests;

use super::cluster::{Cluster, PATIENCE, TOPIC, check, run};

/// The lane on which a node applies the metadata to its partitions.
const METADATA_LANE: Lane = Lane::Roles;

/// With the new minimum, the controller keeps the dropped follower eligible. A leader that used the new ISR with the old minimum would
/// acknowledge a record that this follower lacks.
#[test]
fn a_leader_that_shrinks_its_isr_while_min_isr_is_raised_acknowledges_nothing_alone() {
    run(async |cluster| {
        cluster.node(4).settings_mut().push("replica.lag.time.max.ms=2000".to_owned());
        cluster.start(&[1, 2, 3, 4, 5]).await;
        cluster.create_topic(&[4, 5], 1).await;
        assert_eq!(cluster.produce(4, "on both").await, Ok(0));

        cluster.node(4).workers().unwrap().hold(METADATA_LANE);
        let changes = vec![ConfigChange { name: "min.insync.replicas".to_owned(), value: Some("2".to_owned()) }];
        let resources = vec![ResourceChange {
            resource: ConfigResource::Topic(TopicName::new(TOPIC).unwrap()),
            changes,
            based_on: None,
        }];
        assert_eq!(cluster.submit(1, AlterConfigs { resources, validate_only: false }).await, [Ok(())]);
        cluster.cut(4, &[5]);
        let produced = cluster.produce(4, "on one").await;
        let shrunk =
            cluster.watch(1, |partition| partition.isr == [BrokerId(4)]).await.expect("the follower is dropped");
        assert_eq!(shrunk.elr, [BrokerId(5)]);
        assert!(produced.is_err(), "an eligible replica lacks an acknowledged record");
        assert_eq!(cluster.fetch(4).await.unwrap(), ["on both"]);
        let unaware = cluster.produce(4, "on one too").await;
        assert_eq!(unaware, Err(ErrorCode::RequestTimedOut), "the script keeps the metadata from the leader");

        cluster.crash(&[4]).await;
        cluster.wait_until_leads(5).await;
        cluster.heal(4, &[5]);
        cluster.start(&[4]).await;
        cluster.assert_converges(5, &["on both"]).await;
    });
}

#[test]
fn a_leader_that_only_its_clients_reach_sends_them_elsewhere_and_follows_afterwards() {
    run(async |cluster| {
        cluster.start(&[1, 2, 3]).await;
        let old = find_coordinator(cluster).await;
        let others = [old % 3 + 1, (old + 1) % 3 + 1];
        let new = others[0];
        cluster.create_topic(&[old, new, others[1]], 2).await;
        assert_eq!(cluster.produce(old, "before").await, Ok(0));

        cluster.cut(old, &others);
        assert!(cluster.produce(old, "cut off").await.is_err(), "a leader acknowledges without its followers");
        assert_eq!(cluster.produce_with(old, "refused", 1).await, Err(ErrorCode::NotLeaderOrFollower));
        assert_eq!(cluster.fetch(old).await, Err(ErrorCode::NotLeaderOrFollower));
        assert_eq!(fetch_offsets(cluster, old).await, Err(ErrorCode::NotCoordinator));
        let metadata =
            cluster.call(old, requests::METADATA_VERSION, &MetadataRequest::default().with_topics(None)).await;
        let topic = metadata.topics.iter().find(|topic| topic.name == Some(requests::topic_name(TOPIC))).unwrap();
        assert_eq!(check(topic.partitions[0].error_code), Err(ErrorCode::LeaderNotAvailable));
        cluster.wait_until_leads(new).await;
        assert_eq!(cluster.produce(new, "after").await, Ok(1));

        cluster.heal(old, &others);
        let rejoined = cluster.watch(new, |partition| partition.isr.contains(&BrokerId(old))).await;
        let produced = cluster.produce_with(old, "deposed", 1).await;
        assert_eq!(produced, Err(ErrorCode::NotLeaderOrFollower), "a deposed leader takes records");
        assert!(rejoined.is_some(), "the deposed leader does not catch up");
        cluster.assert_converges(new, &["before", "after"]).await;
    });
}

const GROUP: &str = "readers";

/// Returns the coordinator of [`GROUP`], once it answers.
async fn find_coordinator(cluster: &mut Cluster) -> i32 {
    let (begin, request) = (timer::now(), FindCoordinatorRequest::default().with_key(StrBytes::from_static_str(GROUP)));
    loop {
        let found = cluster.call(1, 3, &request).await;
        if found.error_code == 0 && fetch_offsets(cluster, found.node_id.0).await.is_ok() {
            return found.node_id.0;
        }
        assert!(begin.elapsed() < PATIENCE, "the group has no coordinator");
        timer::sleep(Duration::from_millis(100)).await;
    }
}

async fn fetch_offsets(cluster: &mut Cluster, id: i32) -> Result<(), ErrorCode> {
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(StrBytes::from_static_str(GROUP))).with_topics(None);
    check(cluster.call(id, 7, &request).await.error_code)
}
