//! A controller that leaves the cluster for good.

use std::time::Duration;

use ottla_base::BrokerId;
use ottla_controller::QuorumRequest;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::UnregisterControllerRequest;

use super::cluster::{Cluster, check, run_seeds};

#[test]
fn a_controller_is_unregistered_only_without_a_vote_and_after_its_stop() {
    run_seeds(1, async |cluster| {
        cluster.start(&[1, 2, 3]).await;
        cluster.watch_quorum(1, |quorum| quorum.voters.len() == 3).await.expect("all have a vote");
        assert_eq!(unregister(cluster).await, Err(ErrorCode::InvalidRequest), "it is a voter");

        cluster.change_quorum(QuorumRequest::RemoveVoter { node_id: BrokerId(3), directory_id: None }).await;
        timer::sleep(Duration::from_secs(2)).await;
        assert_eq!(unregister(cluster).await, Err(ErrorCode::InvalidRequest), "it is running");

        cluster.crash(&[3]).await;
        timer::sleep(Duration::from_secs(10)).await;
        assert_eq!(unregister(cluster).await, Ok(()));
        timer::sleep(Duration::from_secs(1)).await;
        assert_eq!(unregister(cluster).await, Err(ErrorCode::ControllerIdNotRegistered));
    });
}

async fn unregister(cluster: &mut Cluster) -> Result<(), ErrorCode> {
    check(cluster.call(1, 0, &UnregisterControllerRequest::default().with_controller_id(3)).await.error_code)
}
