//! Controllers that join a quorum later, or come back to one that was recovered.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, SeededEntropy};
use ottla_controller::{QuorumDescription, QuorumRequest, QuorumResponse, Submit, recover};
use ottla_net::transport::Endpoint;
use ottla_net::{TaskScope, timer};
use tokio::runtime;

use crate::ConfiguredVoter;
use crate::testing::{Cluster, Directory, PORT, address, options, seams, simulate};

/// Repeats a request about the quorum until it is answered as `expected`.
async fn ask<T>(
    submissions: &dyn Submit,
    request: QuorumRequest,
    expected: impl Fn(&QuorumResponse) -> Option<T>,
) -> T {
    let deadline = timer::now() + Duration::from_secs(60);
    loop {
        let answer = submissions.ask_quorum(request.clone()).await;
        if let Some(answer) = answer.as_ref().ok().and_then(&expected) {
            return answer;
        }
        assert!(timer::now() < deadline, "{request:?}: {answer:?}");
        timer::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits for a quorum with these voters and observers, as the node of `submissions` hears of it.
async fn members(submissions: &dyn Submit, voters: &[i32], observers: &[i32]) -> QuorumDescription {
    ask(submissions, QuorumRequest::Describe, |response| {
        let QuorumResponse::Description(found) = response else { return None };
        let ids =
            |members: &[ottla_controller::QuorumMember]| members.iter().map(|it| it.node_id.0).collect::<Vec<_>>();
        (ids(&found.voters) == voters && ids(&found.observers) == observers).then(|| found.clone())
    })
    .await
}

async fn change(submissions: &dyn Submit, request: QuorumRequest) {
    ask(submissions, request, |response| (*response == QuorumResponse::Changed(Ok(()))).then_some(())).await;
}

#[test]
fn a_new_controller_is_an_observer_until_it_gets_a_vote() {
    simulate(1, async {
        let mut cluster = Cluster::of_three(1).await;
        cluster.active().await;
        cluster.boot(4, Directory::new(4)).await;
        let submissions = cluster.nodes[&2].submissions.clone();
        members(&*submissions, &[1, 2, 3], &[4]).await;
        let (node_id, directory_id) = (BrokerId(4), None);
        change(&*submissions, QuorumRequest::AddVoter { node_id, directory_id }).await;
        members(&*submissions, &[1, 2, 3, 4], &[]).await;

        let active = BrokerId(cluster.active().await);
        change(&*submissions, QuorumRequest::RemoveVoter { node_id: active, directory_id }).await;
        let quorum = ask(&*submissions, QuorumRequest::Describe, |response| match response {
            QuorumResponse::Description(found) => Some(found.clone()),
            QuorumResponse::Changed(_) => None,
        });
        let quorum = quorum.await;
        assert_eq!((quorum.voters.len(), quorum.observers[0].node_id), (3, active));
    });
}

#[test]
fn one_name_for_all_controllers_founds_one_quorum() {
    simulate(2, async {
        let mut cluster = Cluster::new(2, false);
        cluster.voters = vec![ConfiguredVoter { node_id: None, endpoint: Endpoint::new("all", PORT) }];
        for node_id in [1, 2, 3] {
            cluster.network.add_to_name("all", address(node_id));
            cluster.boot(node_id, Directory::new(node_id as u8)).await;
            timer::sleep(Duration::from_secs(2)).await;
        }
        assert!(cluster.nodes[&1].handle.is_empty().await, "others may follow");
        cluster.active().await;
        members(&*cluster.nodes[&3].submissions, &[1, 2, 3], &[]).await;
    });
}

#[test]
fn a_controller_that_missed_a_recovery_gets_the_metadata_anew() {
    simulate(3, async {
        let mut cluster = Cluster::of_three(3).await;
        cluster.active().await;
        for node in cluster.nodes.values() {
            let mut images = node.handle.images();
            let registered = images.wait_for(|image| image.controllers.len() == 3);
            timer::timeout(Duration::from_secs(20), registered).await.expect("all register").expect("it runs");
        }
        let mut directories = Vec::new();
        for node_id in [1, 2, 3] {
            directories.push(cluster.kill(node_id).await);
        }
        let survivor = directories.remove(0);
        let scope = TaskScope::new("recovery", runtime::Handle::current(), Arc::new(SeededEntropy::new(3)));
        recover(&options(1, survivor.directory_id), &seams(&scope, survivor.disk.clone()), Default::default())
            .expect("it has the metadata");
        cluster.boot(1, survivor).await;
        assert_eq!(cluster.active().await, 1);

        cluster.boot(2, directories.remove(0)).await;
        let failed = cluster.nodes[&2].handle.failed();
        let failure = timer::timeout(Duration::from_secs(20), failed).await.expect("it hears of the recovery");
        assert!(failure.reason.contains("recovered without this node"), "{failure}");
        let directory = cluster.kill(2).await;
        cluster.boot(2, directory).await;
        let newest = cluster.nodes[&1].handle.image();
        let mut images = cluster.nodes[&2].handle.images();
        let recovered = images.wait_for(|image| image.generation == newest.generation);
        timer::timeout(Duration::from_secs(20), recovered).await.expect("it gets the metadata").expect("it runs");
        let submissions = cluster.nodes[&2].submissions.clone();
        change(&*submissions, QuorumRequest::AddVoter { node_id: BrokerId(2), directory_id: None }).await;
        members(&*submissions, &[1, 2], &[]).await;
    });
}
