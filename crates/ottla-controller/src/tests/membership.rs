//! The members of the quorum: their progress, and changes of the membership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, DirectoryId, Entropy, Incarnation, Offset, Uuid};
use ottla_metadata::{RegisterController, RegisterControllerRecord, supported_features};
use ottla_net::timer;
use parking_lot::Mutex;

use crate::testing::{Cluster, Node, directory_id, new_disk, options, registration, simulate};
use crate::tests::quorum::{Client, check_convergence, handles_of};
use crate::{Error, Handle, MembershipError, Options, QuorumDescription, QuorumMember};

impl Cluster {
    /// Submits a request that writes a record, until it is answered.
    pub(crate) async fn write(&self, start: u64) {
        while self.nodes[&self.active().await].handle.submit(registration(start)).await.is_err() {
            timer::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Registers a controller until that is answered, and asserts the answer.
    pub(crate) async fn register(&self, node_id: i32, directory_id: DirectoryId) {
        let registration = RegisterControllerRecord {
            controller_id: BrokerId(node_id),
            directory_id,
            incarnation: Incarnation(directory_id.0),
            start_counter: 1,
            features: supported_features(),
            listeners: Vec::new(),
            is_broker: true,
        };
        let request = RegisterController { registration };
        loop {
            match self.nodes[&self.active().await].handle.submit(request.clone()).await {
                Ok(registered) => return registered.expect("no other directory is registered"),
                Err(_) => timer::sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// Changes the voters until the change was made, as an operator would who repeats the command. `change` gets the active controller.
    async fn change<F>(&self, change: impl Fn(Handle) -> F) -> Result<(), MembershipError>
    where
        F: Future<Output = Result<Result<(), MembershipError>, Error>>,
    {
        let deadline = timer::now() + Duration::from_secs(60);
        let mut is_repeated = false;
        loop {
            match change(self.nodes[&self.active().await].handle.clone()).await {
                // An earlier attempt has changed the voters, and its answer did not come.
                Ok(Err(MembershipError::DuplicateVoter { .. } | MembershipError::VoterNotFound { .. }))
                    if is_repeated =>
                {
                    return Ok(());
                }
                Ok(Err(error @ (MembershipError::LagsBehind { .. } | MembershipError::NoSuccessor { .. }))) => {
                    assert!(timer::now() < deadline, "{error}");
                }
                Ok(changed) => return changed,
                Err(error) => {
                    is_repeated = true;
                    assert!(timer::now() < deadline, "{error}");
                }
            }
            timer::sleep(Duration::from_millis(100)).await;
        }
    }

    pub(crate) async fn add(&self, node_id: i32) -> Result<(), MembershipError> {
        self.change(async |active| active.add_voter(BrokerId(node_id), None).await).await
    }

    async fn remove(&self, node_id: i32) -> Result<(), MembershipError> {
        self.change(async |active| active.remove_voter(BrokerId(node_id), None).await).await
    }

    /// The voters, as the active controller sees them.
    async fn voters(&self) -> Vec<i32> {
        self.described(|_| true).await.voters.iter().map(|voter| voter.node_id.0).collect()
    }

    /// Describes the quorum once `is_expected`.
    async fn described(&self, is_expected: impl Fn(&QuorumDescription) -> bool) -> QuorumDescription {
        let deadline = timer::now() + Duration::from_secs(20);
        loop {
            let described = self.nodes[&self.active().await].handle.describe().await;
            if let Ok(found) = &described
                && is_expected(found)
            {
                return found.clone();
            }
            assert!(timer::now() < deadline, "{described:?}");
            timer::sleep(Duration::from_millis(20)).await;
        }
    }
}

fn member(quorum: &QuorumDescription, node_id: i32) -> QuorumMember {
    let mut members = quorum.voters.iter().chain(&quorum.observers);
    *members.find(|member| member.node_id == BrokerId(node_id)).expect("a member")
}

#[test]
fn the_active_controller_knows_how_far_each_voter_is() {
    simulate(1, async {
        let mut cluster = Cluster::of_three(1).await;
        cluster.write(1).await;
        let is_level = |quorum: &QuorumDescription| {
            let end = Some(quorum.high_watermark);
            quorum.voters.iter().all(|voter| voter.log_end_offset == end && voter.last_caught_up == voter.last_fetch)
        };
        let quorum = cluster.described(is_level).await;
        let active = cluster.active().await;
        assert_eq!((quorum.leader_id, quorum.voters.len(), quorum.observers.len()), (BrokerId(active), 3, 0));
        assert!(quorum.leader_epoch.0 > 0 && quorum.high_watermark > Offset(2));

        let away = 1 + active % 3;
        cluster.crash(away).await;
        timer::sleep(Duration::from_secs(5)).await;
        cluster.write(2).await;
        timer::sleep(Duration::from_secs(10)).await;
        let later = cluster
            .described(|quorum| quorum.high_watermark > member(quorum, away).log_end_offset.expect("it has answered"))
            .await;
        let (gone, leader) = (member(&later, away), member(&later, active));
        assert_eq!(gone.log_end_offset, Some(quorum.high_watermark));
        let ago = |then: Option<ottla_base::Timestamp>| {
            leader.last_fetch.expect("the leader has the time").0 - then.expect("known").0
        };
        assert!((15_000..17_000).contains(&ago(gone.last_fetch)), "{gone:?}");
        assert!((10_000..11_000).contains(&ago(gone.last_caught_up)), "it lacked nothing before the last write");

        let other = cluster.nodes.iter().find(|(id, _)| **id != active).expect("two are left").1;
        assert_eq!(other.handle.describe().await, Err(Error::NotActive { active: Some(BrokerId(active)) }));
    });
}

/// Grows a quorum from one voter to three while a client writes and messages are lost, then has one of them fail.
async fn grow_under_load(seed: u64) {
    let mut cluster = Cluster::start(seed, [(1, new_disk())].into()).await;
    let founder = BTreeMap::from([(BrokerId(1), directory_id(1))]);
    assert!(cluster.nodes[&1].handle.found(&founder).await.expect("its disk is sound"));
    let (handles, acknowledged) = (Arc::new(Mutex::new(handles_of(&cluster))), Arc::new(Mutex::new((0, 0))));
    let client = Client { handles: handles.clone(), acknowledged: acknowledged.clone() };
    let growth = async {
        timer::sleep(Duration::from_secs(1)).await;
        for node_id in [2, 3] {
            cluster.boot(node_id, new_disk()).await;
            *handles.lock() = handles_of(&cluster);
            cluster.register(node_id, directory_id(node_id)).await;
            cluster.add(node_id).await.expect("it is there");
            if cluster.entropy.one_in(2) {
                let disk = cluster.crash(node_id).await;
                cluster.boot(node_id, disk).await;
                *handles.lock() = handles_of(&cluster);
            }
        }
        assert_eq!(cluster.voters().await, [1, 2, 3]);
        let active = cluster.active().await;
        let disk = cluster.crash(active).await;
        *handles.lock() = handles_of(&cluster);
        let before = acknowledged.lock().0;
        // A message that is lost here holds up its connection for five seconds.
        timer::sleep(Duration::from_secs(15)).await;
        assert!(acknowledged.lock().0 > before + 5, "the other two go on");
        cluster.boot(active, disk).await;
    };
    tokio::select! {
        biased;
        () = growth => (),
        () = client.run() => unreachable!("the client has no end"),
    }
    let acknowledged = *acknowledged.lock();
    check_convergence(&cluster, acknowledged).await;
}

#[test]
fn a_quorum_grows_from_one_voter_to_three_under_load() {
    for seed in 0..8 {
        simulate(seed, grow_under_load(seed));
    }
}

#[test]
fn a_wiped_voter_is_another_one_and_takes_part_after_remove_and_add() {
    for seed in 0..4 {
        simulate(seed, async {
            let mut cluster = Cluster::of_three(seed).await;
            cluster.write(1).await;
            let wiped = 1 + cluster.entropy.below(3) as i32;
            let (old, new) = (directory_id(wiped), DirectoryId(Uuid([99; 16])));
            cluster.register(wiped, old).await;
            cluster.crash(wiped).await;
            cluster.boot_in(new, wiped, new_disk()).await;
            timer::sleep(Duration::from_secs(3)).await;
            assert!(cluster.nodes[&wiped].handle.is_empty().await, "the log is for the voter that it was");
            assert_eq!(
                cluster.add(wiped).await,
                Err(MembershipError::DuplicateVoter { node_id: BrokerId(wiped), directory_id: old })
            );

            cluster.remove(wiped).await.expect("the other two are there");
            cluster.register(wiped, new).await;
            cluster.add(wiped).await.expect("it is there");
            let quorum = cluster.described(|quorum| quorum.voters.len() == 3).await;
            assert_eq!(member(&quorum, wiped).directory_id, new);
            let other = 1 + wiped % 3;
            cluster.crash(other).await;
            cluster.write(2).await;
        });
    }
}

#[test]
fn the_active_controller_hands_over_before_it_is_removed_and_goes_on_as_an_observer() {
    simulate(3, async {
        let cluster = Cluster::of_three(3).await;
        for node_id in [1, 2, 3] {
            cluster.register(node_id, directory_id(node_id)).await;
        }
        let first = cluster.active().await;
        cluster.remove(first).await.expect("another one takes over");
        assert_ne!(cluster.active().await, first);
        cluster.write(1).await;
        let quorum = cluster.described(|quorum| quorum.observers.len() == 1).await;
        assert_eq!((quorum.voters.len(), quorum.observers[0].node_id), (2, BrokerId(first)));
        let newest = cluster.nodes[&cluster.active().await].handle.image();
        let mut images = cluster.nodes[&first].handle.images();
        images.wait_for(|image| image.metadata_offset >= newest.metadata_offset).await.expect("it runs");
        cluster.add(first).await.expect("it is there");
        assert_eq!(cluster.voters().await, [1, 2, 3]);
    });
}

#[test]
fn a_change_that_would_stop_the_quorum_is_refused() {
    simulate(4, async {
        let mut cluster = Cluster::of_three(4).await;
        cluster.write(1).await;
        let active = cluster.active().await;
        let (other, away) = (1 + active % 3, 1 + (active + 1) % 3);
        cluster.crash(away).await;
        timer::sleep(Duration::from_secs(5)).await;
        assert_eq!(cluster.remove(other).await, Err(MembershipError::NoMajority { silent: vec![BrokerId(away)] }));
        assert_eq!(cluster.remove(9).await, Err(MembershipError::VoterNotFound { node_id: BrokerId(9) }));
        let found = directory_id(away);
        let by_directory = async |active: Handle| active.remove_voter(BrokerId(away), Some(directory_id(9))).await;
        let refused = MembershipError::OtherDirectory { node_id: BrokerId(away), found };
        assert_eq!(cluster.change(by_directory).await, Err(refused));

        cluster.remove(away).await.expect("it is gone anyway");
        cluster.remove(active).await.expect("the other one takes over");
        let left = cluster.active().await;
        assert_eq!(cluster.remove(left).await, Err(MembershipError::LastVoter { node_id: BrokerId(left) }));
        assert_eq!(
            cluster.add(left).await,
            Err(MembershipError::DuplicateVoter { node_id: BrokerId(left), directory_id: directory_id(left) })
        );
        assert_eq!(cluster.add(9).await, Err(MembershipError::Unknown { node_id: BrokerId(9) }));
    });
}

#[test]
fn a_sole_voter_whose_directory_has_another_id_says_so_to_the_quorum() {
    simulate(5, async {
        let node = Node::start(new_disk(), 5, options(1)).await.expect("a new disk");
        let disk = node.stop().await;
        let directory_id = DirectoryId(Uuid([99; 16]));
        let node = Node::start(disk, 5, Options { directory_id, ..options(1) }).await.expect("its disk is sound");
        let begin = timer::now();
        while node.handle.voters()[&BrokerId(1)] != directory_id {
            assert!(begin.elapsed() < Duration::from_secs(5), "others would call a voter that there is not");
            timer::sleep(Duration::from_millis(10)).await;
        }
    });
}
