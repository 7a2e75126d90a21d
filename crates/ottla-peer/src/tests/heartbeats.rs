//! Brokers and three controllers on a simulated network: heartbeats find the active controller, and a broker that is gone is fenced.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, SeededEntropy};
use ottla_controller::{Error, QuorumRequest, RegistrationState, Submit};
use ottla_metadata::{Image, Listener, RegisterBroker, RequestType, UnfenceBroker, supported_features};
use ottla_net::transport::{Transport, accept};
use ottla_net::{TaskScope, timer};
use tokio::runtime;
use tokio::sync::watch;

use crate::testing::{Cluster, Directory, address, identity, name, simulate, voters};
use crate::{Connections, Heartbeats, LocalNode, Submissions};

const CLIENT_PORT: u16 = 9092;
const NOBODY: [i32; 0] = [];
/// The longest time until a broker is fenced whose process has ended: two dials, the pause between them, and the record.
const FENCED_AT_ONCE: Duration = Duration::from_millis(400);

/// A broker as the tests need it, on a controller's node or alone.
struct Broker<'a> {
    connections: &'a Connections,
    local: &'a LocalNode,
    scope: &'a TaskScope,
    submissions: &'a dyn Submit,
    images: watch::Receiver<Arc<Image>>,
}

impl Broker<'_> {
    /// Registers the broker, begins its heartbeats, and has it unfenced.
    async fn join(&self) -> Heartbeats {
        let identity = self.local.identity();
        let broker_id = identity.node_id;
        let registration = RegisterBroker {
            broker_id,
            incarnation: identity.incarnation,
            start_counter: identity.start_counter,
            clean_shutdown: false,
            directories: identity.directories.clone(),
            listeners: vec![Listener {
                name: "PLAINTEXT".into(),
                host: name(broker_id.0),
                port: CLIENT_PORT,
                security_protocol: None,
            }],
            rack: None,
            features: supported_features(),
            is_dialable: false,
            deletion_defaults: None,
        };
        let broker_epoch = self.submit(registration).await.expect("a new start").broker_epoch;
        let (connections, local) = (self.connections.clone(), self.local.clone());
        let heartbeats = Heartbeats::start(connections, local, broker_epoch, self.images.clone(), self.scope);
        self.unfence(broker_id, broker_epoch).await;
        heartbeats
    }

    async fn unfence(&self, broker_id: BrokerId, broker_epoch: BrokerEpoch) {
        let mut images = self.images.clone();
        let image = images.wait_for(|image| image.metadata_offset.0 >= broker_epoch.0).await.expect("it runs").clone();
        let (metadata_offset, generation) = (image.metadata_offset, image.generation_id());
        let request = UnfenceBroker { broker_id, broker_epoch, metadata_offset, generation, replicas: Vec::new() };
        self.submit(request).await.expect("it has caught up");
    }

    /// Has a request decided that may be repeated.
    async fn submit<R: RequestType + Clone>(&self, request: R) -> R::Response {
        loop {
            match self.submissions.submit(request.clone()).await {
                Ok(answer) => return answer.response,
                Err(Error::NotActive { .. } | Error::TimedOut { .. }) => (),
                Err(error) => panic!("no answer: {error}"),
            }
        }
    }
}

/// Has the brokers of all nodes join.
async fn join_all(cluster: &Cluster) -> Vec<Heartbeats> {
    let mut heartbeats = Vec::new();
    for node in cluster.nodes.values() {
        let broker = Broker {
            connections: &node.connections,
            local: &node.local,
            scope: &node.scope,
            submissions: &*node.submissions,
            images: node.handle.images(),
        };
        heartbeats.push(broker.join().await);
    }
    heartbeats
}

/// The ids of the fenced brokers, as the active controller knows them.
async fn fenced(cluster: &Cluster) -> Vec<i32> {
    let image = cluster.nodes[&cluster.active().await].handle.image();
    image.brokers.iter().filter(|broker| broker.fenced).map(|broker| broker.broker_id.0).collect()
}

/// Waits until a broker is fenced, and returns the time that it took.
async fn until_fenced(cluster: &Cluster, broker_id: i32) -> Duration {
    let begin = timer::now();
    while !fenced(cluster).await.contains(&broker_id) {
        assert!(begin.elapsed() < Duration::from_secs(20), "broker {broker_id} is not fenced");
        timer::sleep(Duration::from_millis(10)).await;
    }
    begin.elapsed()
}

#[test]
fn heartbeats_find_the_next_active_controller() {
    for seed in 0..5 {
        simulate(seed, async {
            let mut cluster = Cluster::of_three(seed).await;
            let heartbeats = join_all(&cluster).await;
            let lost = cluster.active().await;
            cluster.crash(lost).await;
            timer::sleep(Duration::from_secs(10)).await;
            assert_eq!(fenced(&cluster).await, [lost]);
            for (heartbeats, node_id) in heartbeats.iter().zip(1..) {
                let last = heartbeats.answers().borrow().expect("a controller was active");
                if node_id == lost {
                    assert!(last.sent_at.elapsed() > Duration::from_secs(9));
                } else {
                    assert_eq!(last.answer.standing, RegistrationState::Active);
                    assert!(last.sent_at.elapsed() < Duration::from_secs(1));
                }
            }
        });
    }
}

#[test]
fn a_broker_whose_process_ends_is_fenced_at_once_and_one_that_is_silent_has_its_session() {
    for seed in 0..5 {
        simulate(seed, async {
            let mut cluster = Cluster::of_three(seed).await;
            let _heartbeats = join_all(&cluster).await;
            timer::sleep(Duration::from_secs(1)).await;
            let other = 1 + cluster.active().await % 3;
            let directory = cluster.kill(other).await;
            let after = until_fenced(&cluster, other).await;
            assert!(after < FENCED_AT_ONCE, "seed {seed}: {after:?}");

            cluster.boot(other, directory).await;
            let _heartbeats = join_all(&cluster).await;
            assert_eq!(fenced(&cluster).await, NOBODY);
            timer::sleep(Duration::from_secs(1)).await;
            let other = 1 + cluster.active().await % 3;
            cluster.crash(other).await;
            let after = until_fenced(&cluster, other).await;
            assert!(after > Duration::from_secs(2) && after < Duration::from_secs(4), "seed {seed}: {after:?}");
        });
    }
}

#[test]
fn an_active_controller_whose_process_ends_is_replaced_and_fenced_within_its_lease() {
    for seed in 0..20 {
        simulate(seed, async {
            let mut cluster = Cluster::of_three(seed).await;
            let _heartbeats = join_all(&cluster).await;
            timer::sleep(Duration::from_secs(1)).await;

            let active = cluster.active().await;
            cluster.kill(active).await;

            let after = until_fenced(&cluster, active).await;
            assert!(after < Duration::from_millis(750), "seed {seed}: {after:?}");
        });
    }
}

#[test]
fn a_firewall_between_one_voter_and_the_active_controller_causes_no_election() {
    for seed in 0..10 {
        simulate(seed, async {
            let cluster = Cluster::of_three(seed).await;
            let _heartbeats = join_all(&cluster).await;
            let active = cluster.active().await;
            cluster.calls.lock().clear();

            for refused in [1, 2, 3].into_iter().filter(|voter| *voter != active) {
                cluster.network.set_refusing(address(refused), address(active), true);
                (1..=3).for_each(|voter| cluster.network.reset(address(voter), address(active)));
                timer::sleep(Duration::from_secs(2)).await;
                cluster.network.set_refusing(address(refused), address(active), false);
            }

            let calls = cluster.calls.lock().clone();
            assert!(calls.contains_key("pre-vote") && !calls.contains_key("vote"), "seed {seed}: {calls:?}");
        });
    }
}

#[test]
fn a_live_controller_that_a_firewall_has_replaced_does_not_trust_its_lease() {
    for seed in 0..10 {
        simulate(seed, async {
            let cluster = Cluster::of_three(seed).await;
            let _heartbeats = join_all(&cluster).await;
            timer::sleep(Duration::from_secs(1)).await;
            let old = cluster.active().await;

            for voter in (1..=3).filter(|voter| *voter != old) {
                cluster.network.set_refusing(address(voter), address(old), true);
                cluster.network.set_refusing(address(old), address(voter), true);
                cluster.network.reset(address(voter), address(old));
            }
            let begin = timer::now();
            while cluster.nodes.values().filter(|node| node.handle.is_active()).count() < 2 {
                assert!(begin.elapsed() < Duration::from_millis(600), "seed {seed}: nobody takes over");
                timer::sleep(Duration::from_millis(10)).await;
            }

            let described = cluster.nodes[&old].handle.ask_quorum(QuorumRequest::Describe).await;
            assert!(matches!(described, Err(Error::NotActive { .. })), "seed {seed}: {described:?}");
        });
    }
}

#[test]
fn broken_connections_fence_no_broker_that_is_there() {
    simulate(1, async {
        let cluster = Cluster::of_three(1).await;
        let _heartbeats = join_all(&cluster).await;
        for _ in 0..20 {
            for (one, other) in [(1, 2), (2, 3), (3, 1)] {
                cluster.network.reset(address(one), address(other));
            }
            timer::sleep(Duration::from_millis(300)).await;
            assert_eq!(fenced(&cluster).await, NOBODY);
        }
    });
}

#[test]
fn a_broker_that_wants_to_stop_is_let_go_soon() {
    simulate(2, async {
        let cluster = Cluster::of_three(2).await;
        let heartbeats = join_all(&cluster).await;
        let begin = timer::now();
        timer::timeout(Duration::from_secs(2), heartbeats[0].prepare_stop()).await.expect("the others are there");
        assert!(begin.elapsed() < Duration::from_secs(1), "{:?}", begin.elapsed());
        assert_eq!(fenced(&cluster).await, [1]);
    });
}

/// Controllers know such a broker only by the listeners for its clients.
#[test]
fn a_broker_without_a_controller_is_fenced_at_once_too() {
    simulate(3, async {
        let cluster = Cluster::of_three(3).await;
        let entropy = Arc::new(SeededEntropy::new(3));
        let scope = TaskScope::new("broker", runtime::Handle::current(), entropy.clone());
        let transport = Arc::new(cluster.network.host(&name(4), address(4)));
        let mut listener = transport.bind(SocketAddr::new(address(4), CLIENT_PORT)).expect("free");
        scope.spawn(async move { while accept(&mut *listener).await.is_ok() {} });
        let connections = Connections::new(transport, scope.clone());
        let images = cluster.nodes[&1].handle.images();
        let local = LocalNode::new(identity(4, &Directory::new(4), None, &*entropy), images.clone(), None);
        connections.introduce(local.clone());
        for voter in voters(true) {
            connections.set_address(voter.node_id.expect("given"), voter.endpoint);
        }
        let submissions = Submissions::new(connections.clone(), local.clone(), Duration::from_secs(5));
        let broker =
            Broker { connections: &connections, local: &local, scope: &scope, submissions: &submissions, images };
        let _heartbeats = broker.join().await;
        timer::sleep(Duration::from_secs(5)).await;
        assert_eq!(fenced(&cluster).await, NOBODY);
        scope.abort();
        scope.ended().await;
        let after = until_fenced(&cluster, 4).await;
        assert!(after < FENCED_AT_ONCE, "{after:?}");
    });
}
