//! Nodes without a controller on a simulated network: they follow the metadata through cuts and restarts, all from a seed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::testing::{InlineWorkers, chosen_cases};
use ottla_base::{BrokerEpoch, BrokerId, Entropy, Offset, Principal, SeededEntropy};
use ottla_controller::{Contact, Dial, Submit};
use ottla_metadata::{Acl, AclOperation, AclPermission, AclResourceType, CreateAcls, Image, Listener, PatternType};
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{
    Acceptor, Client, ClientOptions, ConnectionInfo, Frame, Limits, RequestMemory, Service, ServiceOutcome, TaskScope,
    timer,
};
use ottla_security::acl::Authorizer;
use parking_lot::Mutex;
use tokio::runtime;

use crate::messages::{METADATA, reply_frame, split_frame};
use crate::testing::{Cluster, Directory, REQUEST_MAX, address, identity, name, simulate, voters};
use crate::tests::quorum::{register, register_for_ever};
use crate::{
    CallError, Connections, DialError, Heartbeats, LocalNode, MetadataFeed, PeerService, Purpose, Submissions,
};

const CLIENT_PORT: u16 = 9092;

/// A node that is only a broker.
struct Broker {
    scope: TaskScope,
    connections: Connections,
    local: LocalNode,
    feed: MetadataFeed,
}

impl Broker {
    /// Starts node 4, which knows the ids of the controllers or only their addresses.
    fn start(cluster: &Cluster, seed: u64, with_ids: bool) -> Broker {
        let entropy = Arc::new(SeededEntropy::new(seed));
        let scope = TaskScope::new("broker", runtime::Handle::current(), entropy.clone());
        let connections = Connections::new(Arc::new(cluster.network.host(&name(4), address(4))), scope.clone());
        let feed = MetadataFeed::start(connections.clone(), voters(with_ids), Arc::new(InlineWorkers), &scope);
        let local = LocalNode::new(identity(4, &Directory::new(4), None, &*entropy), feed.images(), None);
        connections.introduce(local.clone());
        Broker { scope, connections, local, feed }
    }

    /// Waits until the node has the metadata up to `offset`.
    async fn reaches(&self, offset: Offset) -> Arc<Image> {
        let mut images = self.feed.images();
        let reached = images.wait_for(|image| image.metadata_offset >= offset);
        timer::timeout(Duration::from_secs(10), reached).await.expect("it follows").expect("it runs").clone()
    }
}

/// Notes the images of a controller by their offsets.
async fn note_images(cluster: &Cluster, node_id: i32, seen: Arc<Mutex<BTreeMap<Offset, Arc<Image>>>>) {
    let node = &cluster.nodes[&node_id];
    let mut images = node.handle.images();
    node.scope.spawn(async move {
        while images.changed().await.is_ok() {
            let image = images.borrow_and_update().clone();
            seen.lock().insert(image.metadata_offset, image);
        }
    });
}

/// Cuts and breaks connections of node 4 while controllers fail, and compares each of its images with those of the controllers.
async fn follow_through_faults(seed: u64) {
    let mut cluster = Cluster::of_three(seed).await;
    let seen = Arc::new(Mutex::new(BTreeMap::new()));
    for node_id in [1, 2, 3] {
        note_images(&cluster, node_id, seen.clone()).await;
    }
    let broker = Broker::start(&cluster, seed, seed.is_multiple_of(2));
    let entrances = Mutex::new(cluster.entrances());
    let acknowledged = Mutex::new((0, Offset(-1)));
    let network = cluster.network.clone();
    let entropy = cluster.entropy.fork();
    let faults_of_broker = async {
        loop {
            timer::sleep(Duration::from_millis(entropy.below(1000))).await;
            let controller = address(1 + entropy.below(3) as i32);
            match entropy.below(3) {
                0 => network.reset(address(4), controller),
                direction => {
                    let (from, to) = if direction == 1 { (controller, address(4)) } else { (address(4), controller) };
                    network.cut(from, to);
                    timer::sleep(Duration::from_millis(entropy.below(3000))).await;
                    network.heal(from, to);
                }
            }
        }
    };
    let mut images = broker.feed.images();
    let compared = Mutex::new(0);
    let compare = async {
        let mut last = Offset(-1);
        while images.changed().await.is_ok() {
            let image = images.borrow_and_update().clone();
            assert!(image.metadata_offset > last, "{} after {last}", image.metadata_offset);
            last = image.metadata_offset;
            if let Some(expected) = seen.lock().get(&last) {
                assert_eq!(image, *expected);
                *compared.lock() += 1;
            }
        }
    };
    let faults = async {
        for _ in 0..5 {
            timer::sleep(Duration::from_millis(1500)).await;
            cluster.fault(&entrances).await;
        }
    };
    tokio::select! {
        biased;
        () = faults => (),
        () = compare => unreachable!("the feed goes on"),
        () = faults_of_broker => unreachable!("it has no end"),
        () = register_for_ever(&entrances, &acknowledged) => unreachable!("it has no end"),
    }
    for controller in [1, 2, 3] {
        network.heal(address(4), address(controller));
        network.heal(address(controller), address(4));
    }
    let (_, offset) = acknowledged.into_inner();
    broker.reaches(offset).await;
    assert!(*compared.lock() > 20, "a run in which nothing happens shows nothing");
}

#[test]
fn a_node_without_a_controller_follows_the_metadata_through_faults() {
    for seed in chosen_cases().unwrap_or(0..6) {
        println!("TEST_CASES={seed}..{} repeats this", seed + 1);
        simulate(seed, follow_through_faults(seed));
    }
}

/// Has a request decided, and returns its offset.
async fn submit(entrances: Vec<Arc<dyn Submit>>, start: u64) -> Offset {
    let (entrances, acknowledged) = (Mutex::new(entrances), Mutex::new((0, Offset(-1))));
    let decided = async { while !register(&entrances, start, &acknowledged).await {} };
    timer::timeout(Duration::from_secs(20), decided).await.expect("there is a majority");
    acknowledged.into_inner().1
}

#[test]
fn a_controller_whose_metadata_stays_behind_is_exchanged() {
    for seed in 0..3 {
        simulate(seed, async {
            let cluster = Cluster::of_three(seed).await;
            let broker = Broker::start(&cluster, seed, true);
            let (connections, local, images) = (broker.connections.clone(), broker.local.clone(), broker.feed.images());
            let heartbeats = Heartbeats::start(connections, local, BrokerEpoch(0), images, &broker.scope);
            broker.feed.compare_with(heartbeats.answers());
            submit(cluster.entrances(), 1).await;
            for node in cluster.nodes.values() {
                node.handle.images().wait_for(|image| image.cluster_id.is_some()).await.expect("it runs");
            }
            for behind in [1, 2, 3] {
                // It still answers node 4, but hears nothing from the other controllers.
                let others = [1, 2, 3].into_iter().filter(|other| *other != behind);
                let links: Vec<_> = others.clone().map(|other| (address(behind), address(other))).collect();
                links.iter().for_each(|(one, other)| cluster.network.cut(*one, *other));
                links.iter().for_each(|(one, other)| cluster.network.cut(*other, *one));
                let entrances = others.map(|other| cluster.nodes[&other].submissions.clone()).collect();
                let offset = submit(entrances, 1 + behind as u64).await;
                let begin = timer::now();
                broker.reaches(offset).await;
                assert!(begin.elapsed() < Duration::from_secs(4), "seed {seed}, {behind}: {:?}", begin.elapsed());
                links.iter().for_each(|(one, other)| cluster.network.heal(*one, *other));
                links.iter().for_each(|(one, other)| cluster.network.heal(*other, *one));
            }
        });
    }
}

#[test]
fn a_node_learns_the_address_by_which_others_reach_it() {
    simulate(1, async {
        let cluster = Cluster::of_three(1).await;
        let broker = Broker::start(&cluster, 1, false);
        assert_eq!(broker.connections.local_ip().await, address(4));
    });
}

/// Answers clients with their own words.
struct Echo;

impl Service for Echo {
    fn call(&self, _: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let (header, body) = split_frame(frame.bytes).expect("a whole frame");
        ServiceOutcome::Done(reply_frame(header.correlation_id, &body).into())
    }
}

#[test]
fn a_listener_for_clients_answers_other_nodes_too() {
    simulate(1, async {
        let cluster = Cluster::of_three(1).await;
        let broker = Broker::start(&cluster, 1, true);
        let (host, endpoint) = (cluster.network.host(&name(4), address(4)), Endpoint::new(name(4), CLIENT_PORT));
        let listener = host.bind(SocketAddr::new(address(4), CLIENT_PORT)).expect("free");
        let connections = &cluster.nodes[&1].connections;
        let listeners =
            [Listener { name: "PLAINTEXT".into(), host: name(4), port: CLIENT_PORT, security_protocol: None }];
        assert_eq!(connections.dial(BrokerId(4), &listeners).await, Contact::Open(None), "it does not serve yet");

        let service = PeerService::new(broker.local.clone(), Authorizer::default()).beside(Arc::new(Echo));
        let runtimes = Arc::new([runtime::Handle::current()]);
        let acceptor = Acceptor::new(Arc::new(service), Limits::default(), RequestMemory::new(1 << 20), runtimes);
        acceptor.serve("PLAINTEXT", listener, &broker.scope);
        let incarnation = broker.local.identity().incarnation;
        assert_eq!(connections.dial(BrokerId(4), &listeners).await, Contact::Open(Some(incarnation)));

        let client = Client::connect(&host, &endpoint, ClientOptions::default(), REQUEST_MAX, &broker.scope).await;
        let answer = client.expect("it listens").call_raw(3, 0, b"a client", REQUEST_MAX).await;
        assert_eq!(answer.expect("an answer"), &b"a client"[..]);

        connections.set_address(BrokerId(4), endpoint);
        let refused = connections.call(BrokerId(4), Purpose::Metadata, METADATA, b"", REQUEST_MAX).await;
        let Err(CallError::NotConnected(DialError::Refused { reason })) = refused else { panic!("{refused:?}") };
        assert!(reason.contains("client listener"), "{reason}");
    });
}

#[test]
fn a_change_that_is_longer_than_any_message_reaches_all_nodes() {
    simulate(1, async {
        let mut cluster = Cluster::of_three(1).await;
        let broker = Broker::start(&cluster, 1, true);
        assert!(register(&Mutex::new(cluster.entrances()), 1, &Mutex::new((0, Offset(-1)))).await);
        let active = cluster.active().await;
        broker.reaches(cluster.nodes[&active].handle.image().metadata_offset).await;
        let absent = active % 3 + 1;
        let directory = cluster.crash(absent).await;

        let acl = |number: usize| Acl {
            resource_type: AclResourceType::Topic,
            resource_name: number.to_string(),
            pattern_type: PatternType::Literal,
            principal: Principal::user("alice"),
            host: "h".repeat(1 << 20),
            operation: AclOperation::Read,
            permission: AclPermission::Allow,
        };
        let submissions: &dyn Submit = &Submissions::new(broker.connections.clone(), broker.local.clone(), REQUEST_MAX);
        let request = CreateAcls { acls: (0..41).map(acl).collect(), mirror: None };
        let answer = submissions.submit(request).await.expect("it is decided");
        assert_eq!(broker.reaches(answer.metadata_offset).await.acls.iter().count(), 41);

        cluster.restart(absent, directory).await;
        let mut images = cluster.nodes[&absent].handle.images();
        let caught_up = images.wait_for(|image| image.acls.iter().count() == 41);
        assert!(matches!(timer::timeout(Duration::from_secs(60), caught_up).await, Ok(Ok(_))));

        broker.scope.abort();
        let newcomer = Broker::start(&cluster, 2, true);
        assert_eq!(newcomer.reaches(answer.metadata_offset).await.acls.iter().count(), 41);
    });
}
