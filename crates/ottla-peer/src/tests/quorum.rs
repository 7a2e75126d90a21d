//! Three controllers on a simulated network: founding, elections, cuts in one direction, resets and power cuts, all from a seed.
//! `TEST_CASES=FIRST..END` sets the range of seeds.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join;
use ottla_base::testing::chosen_cases;
use ottla_base::{BrokerId, DirectoryId, Entropy, Incarnation, Offset, SeededEntropy, Uuid};
use ottla_controller::{Answer, Submit};
use ottla_metadata::{Decide, Image, Listener, RegisterBroker, Request, supported_features};
use ottla_net::transport::Endpoint;
use ottla_net::{Client, ClientOptions, TaskScope, timer};
use parking_lot::Mutex;
use tokio::runtime;
use tokio::sync::watch;

use crate::messages::{GREETING, SUBMISSION, to_json};
use crate::testing::{Cluster, Directory, PORT, REQUEST_MAX, address, identity, name, simulate, voters};
use crate::{Connections, HandshakeRequest, LocalNode, Purpose, Submissions};

type Registered = <RegisterBroker as Decide>::Response;

impl Cluster {
    /// The running nodes, as a client sees them.
    pub(crate) fn entrances(&self) -> Vec<Arc<dyn Submit>> {
        self.nodes.values().map(|node| node.submissions.clone()).collect()
    }

    /// Breaks something for a while: the network in one direction or both, connections, or the power of a node.
    pub(crate) async fn fault(&mut self, entrances: &Mutex<Vec<Arc<dyn Submit>>>) {
        let victim = if self.entropy.one_in(2) { self.active().await } else { 1 + self.entropy.below(3) as i32 };
        let others = [1, 2, 3].into_iter().filter(|other| *other != victim);
        let links: Vec<_> = others.map(|other| (address(victim), address(other))).collect();
        let pause = Duration::from_millis(self.entropy.below(4000));
        match self.entropy.below(4) {
            0 => {
                let directory = self.crash(victim).await;
                *entrances.lock() = self.entrances();
                timer::sleep(pause).await;
                self.restart(victim, directory).await;
                *entrances.lock() = self.entrances();
            }
            1 => links.iter().for_each(|(victim, other)| self.network.reset(*victim, *other)),
            // Nobody hears it, or it hears nobody.
            direction => {
                let ends = |(victim, other)| if direction == 2 { (victim, other) } else { (other, victim) };
                links.iter().copied().map(ends).for_each(|(from, to)| self.network.cut(from, to));
                timer::sleep(pause).await;
                links.iter().copied().map(ends).for_each(|(from, to)| self.network.heal(from, to));
            }
        }
    }
}

/// A request that writes a record each time: another incarnation of broker 7.
fn registration(start: u64) -> RegisterBroker {
    let mut incarnation = [7; 16];
    incarnation[..8].copy_from_slice(&start.to_be_bytes());
    RegisterBroker {
        broker_id: BrokerId(7),
        incarnation: Incarnation(Uuid(incarnation)),
        start_counter: start,
        clean_shutdown: true,
        directories: vec![DirectoryId(Uuid([7; 16]))],
        listeners: vec![Listener {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            security_protocol: None,
        }],
        rack: None,
        features: supported_features(),
        is_dialable: false,
        deletion_defaults: None,
    }
}

/// Registers one start after the other with the active controller, wherever that is. `acknowledged` has the newest start that was.
pub(crate) async fn register_for_ever(entrances: &Mutex<Vec<Arc<dyn Submit>>>, acknowledged: &Mutex<(u64, Offset)>) {
    for start in 1..u64::MAX {
        while !register(entrances, start, acknowledged).await {
            timer::sleep(Duration::from_millis(20)).await;
        }
        timer::sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) async fn register(
    entrances: &Mutex<Vec<Arc<dyn Submit>>>,
    start: u64,
    acknowledged: &Mutex<(u64, Offset)>,
) -> bool {
    // Each request begins with another node, which finds the active controller.
    let mut running = entrances.lock().clone();
    let count = running.len();
    running.rotate_left(start as usize % count);
    for policy in running {
        if let Ok(answer) = policy.submit(registration(start)).await {
            let epoch = answer.response.expect("no newer start was sent").broker_epoch;
            *acknowledged.lock() = (start, Offset(epoch.0));
            return true;
        }
    }
    false
}

/// Runs faults and a client, then checks that all nodes agree on everything that was acknowledged. Returns what the client has reached.
async fn survive_faults(seed: u64) -> (u64, Offset) {
    let mut cluster = Cluster::of_three(seed).await;
    let entrances = Mutex::new(cluster.entrances());
    let acknowledged = Mutex::new((0, Offset(-1)));
    let faults = async {
        for _ in 0..6 {
            timer::sleep(Duration::from_millis(1500)).await;
            cluster.fault(&entrances).await;
        }
        timer::sleep(Duration::from_secs(3)).await;
    };
    tokio::select! {
        biased;
        () = faults => (),
        () = register_for_ever(&entrances, &acknowledged) => unreachable!("it has no end"),
    }
    let (start, offset) = *acknowledged.lock();
    assert!(start > 30, "a run in which nothing happens shows nothing: {start} registrations");
    for node in cluster.nodes.values() {
        let mut images = node.handle.images();
        let reached = images.wait_for(|image| image.metadata_offset >= offset);
        let image = timer::timeout(Duration::from_secs(20), reached).await.expect("the nodes agree").expect("it runs");
        let broker = image.brokers.get(BrokerId(7)).expect("registered");
        assert!(broker.start_counter >= start, "what was acknowledged is there");
    }
    (start, offset)
}

#[test]
fn a_quorum_survives_faults() {
    for seed in chosen_cases().unwrap_or(0..8) {
        println!("TEST_CASES={seed}..{} repeats this", seed + 1);
        simulate(seed, survive_faults(seed));
    }
}

#[test]
fn a_seed_gives_one_run() {
    for seed in 0..2 {
        assert_eq!(simulate(seed, survive_faults(seed)), simulate(seed, survive_faults(seed)), "seed {seed}");
    }
}

#[test]
fn voters_without_ids_in_their_settings_find_each_other() {
    simulate(1, async {
        let mut cluster = Cluster::new(1, false);
        for node_id in [3, 1] {
            cluster.boot(node_id, Directory::new(node_id as u8)).await;
        }
        timer::sleep(Duration::from_secs(5)).await;
        assert!(cluster.nodes[&1].handle.is_empty().await, "nobody knows yet who the third is");
        cluster.boot(2, Directory::new(2)).await;
        cluster.active().await;
        let ids: Vec<i32> = cluster.nodes[&1].handle.voters().keys().map(|id| id.0).collect();
        assert_eq!(ids, [1, 2, 3]);
    });
}

#[test]
fn pre_votes_votes_and_the_transfer_of_the_active_role_travel() {
    simulate(2, async {
        let mut cluster = Cluster::of_three(2).await;
        let first = cluster.active().await;
        let begin = timer::now();
        while cluster.nodes[&first].handle.hand_over().await.is_none() {
            assert!(begin.elapsed() < Duration::from_secs(10), "the others get the log");
            timer::sleep(Duration::from_millis(50)).await;
        }
        let second = cluster.active().await;
        assert_ne!(second, first);
        cluster.crash(second).await;
        assert_ne!(cluster.active().await, second);
        let calls = cluster.calls.lock();
        for kind in ["append-entries", "pre-vote", "vote", "transfer-leader"] {
            assert!(calls.contains_key(kind), "{kind} is not among {calls:?}");
        }
    });
}

#[test]
fn a_voter_whose_disk_was_emptied_founds_nothing_and_regains_its_vote() {
    simulate(3, async {
        let mut cluster = Cluster::of_three(3).await;
        cluster.active().await;
        for node_id in [2, 3] {
            while cluster.nodes[&node_id].handle.voters().len() < 3 {
                timer::sleep(Duration::from_millis(10)).await;
            }
        }
        cluster.crash(1).await;
        cluster.restart(1, Directory::new(9)).await;
        timer::sleep(Duration::from_secs(20)).await;
        assert_eq!(cluster.nodes[&1].handle.image(), cluster.nodes[&2].handle.image());
        assert_eq!(cluster.nodes[&2].handle.voters()[&BrokerId(1)], DirectoryId(Uuid([9; 16])));
        assert!(!cluster.nodes[&2].handle.image().controllers[&BrokerId(1)].is_vote_due());
    });
}

/// Others take a node for gone that does not introduce itself in time, which a slow disk must not cause.
#[test]
fn a_voter_with_a_cluster_introduces_itself_without_asking_its_quorum() {
    simulate(7, async {
        let cluster = Cluster::of_three(7).await;
        let node = &cluster.nodes[&cluster.active().await];
        let mut images = node.handle.images();
        submit_until_known(&*node.submissions, 1).await;
        images.wait_for(|image| image.cluster_id.is_some()).await.expect("it runs");
        let introduction = node.local.introduction(None).now_or_never().expect("it waits for nobody");
        assert!(!introduction.identity.controller.expect("it is one").is_empty);
    });
}

/// Connects a new host to node 2. Returns the connection and a greeting for it.
async fn stranger(cluster: &Cluster) -> (Client, Vec<u8>) {
    let node = &cluster.nodes[&1];
    let caller = node.local.introduction(None).await;
    let handshake_request = to_json(&HandshakeRequest { purpose: Purpose::Introduction, expected: None, caller });
    let host = cluster.network.host("stranger", address(9));
    let (endpoint, options) = (Endpoint::new(name(2), PORT), ClientOptions::default());
    let client = Client::connect(&host, &endpoint, options, REQUEST_MAX, &node.scope).await;
    (client.expect("it listens"), handshake_request)
}

#[test]
fn a_long_greeting_is_not_read() {
    simulate(8, async {
        let cluster = Cluster::of_three(8).await;
        for (blanks, is_read) in [(0, true), (1 << 20, false)] {
            let (client, handshake_request) = stranger(&cluster).await;
            let handshake_request = [handshake_request, vec![b' '; blanks]].concat();
            let answer = client.call_raw(GREETING, 0, &handshake_request, REQUEST_MAX).await;
            assert_eq!(answer.is_ok(), is_read, "{blanks} blanks: {answer:?}");
        }
    });
}

/// It would replace nothing that the first one has said, and the controller would hear of the end of a connection that goes on.
#[test]
fn an_unknown_message_is_answered_and_the_connection_stays_open() {
    simulate(5, async {
        let cluster = Cluster::of_three(5).await;
        cluster.active().await;
        let (client, handshake_request) = stranger(&cluster).await;
        client.call_raw(GREETING, 0, &handshake_request, REQUEST_MAX).await.expect("it is welcome");
        for (key, version, body) in [(1999, 0, "?"), (SUBMISSION, 7, "{}"), (SUBMISSION, 0, r#"{"FromTheFuture":{}}"#)]
        {
            let answer = client.call_raw(key, version, body.as_bytes(), REQUEST_MAX).await.expect("it is answered");
            assert_eq!(answer, r#""Unsupported""#);
        }
    });
}

#[test]
fn a_second_greeting_ends_the_connection() {
    simulate(9, async {
        let cluster = Cluster::of_three(9).await;
        let (client, handshake_request) = stranger(&cluster).await;
        let greet = || client.call_raw(GREETING, 0, &handshake_request, REQUEST_MAX);
        let (first, second) = join(greet(), greet()).await;
        assert!(first.is_ok() && second.is_err(), "{first:?}, {second:?}");
        assert!(client.is_closed());
    });
}

#[test]
fn voters_do_not_go_on_asking_for_one_that_is_away_and_find_it_once_it_is_back() {
    simulate(10, async {
        let mut cluster = Cluster::new(10, false);
        for node_id in [1, 2, 3] {
            cluster.boot(node_id, Directory::new(node_id as u8)).await;
        }
        while cluster.nodes[&2].handle.is_empty().await {
            timer::sleep(Duration::from_millis(10)).await;
        }
        let away = cluster.kill(3).await;
        // The settings do not tell node 2 which voter is away.
        let directory = cluster.kill(2).await;
        cluster.boot(2, directory).await;
        timer::sleep(Duration::from_secs(20)).await;
        let greetings = || cluster.calls.lock()["greeting"];
        let before = greetings();
        timer::sleep(Duration::from_secs(20)).await;
        let count = greetings() - before;
        assert!(count < 10, "{count} greetings in 20 s");

        cluster.boot(3, away).await;
        timer::sleep(Duration::from_secs(6)).await;
        assert_eq!(cluster.nodes[&2].connections.address(BrokerId(3)), Some(Endpoint::new(name(3), PORT)));
    });
}

/// A container that is started again has another IP address, and nothing answers at the old one.
#[test]
fn a_voter_that_returns_at_another_address_is_found_by_its_name() {
    simulate(4, async {
        let mut cluster = Cluster::of_three(4).await;
        let active = cluster.active().await;
        let moving = 1 + active % 3;
        let directory = cluster.crash(moving).await;
        timer::sleep(Duration::from_secs(2)).await;
        let begin = timer::now();
        cluster.boot_at(moving, directory, address(50)).await;
        let (entrances, acknowledged) = (Mutex::new(cluster.entrances()), Mutex::new((0, Offset(-1))));
        while !register(&entrances, 1, &acknowledged).await {}
        let mut images = cluster.nodes[&moving].handle.images();
        let offset = acknowledged.lock().1;
        images.wait_for(|image| image.metadata_offset >= offset).await.expect("it runs");
        assert!(begin.elapsed() < Duration::from_secs(3), "{:?}", begin.elapsed());
    });
}

/// Submits a registration again while its outcome is not known, which it is within a few seconds.
async fn submit_until_known(submissions: &dyn Submit, start: u64) -> Answer<Registered> {
    let begin = timer::now();
    loop {
        match submissions.submit(registration(start)).await {
            Ok(answer) => return answer,
            Err(error) => assert!(begin.elapsed() < Duration::from_secs(4), "there is a majority: {error}"),
        }
    }
}

#[test]
fn a_request_reaches_the_active_controller_from_every_node() {
    simulate(5, async {
        let mut cluster = Cluster::of_three(5).await;
        let mut start = 0;
        for _ in 0..2 {
            for node in cluster.nodes.values() {
                start += 1;
                let answer = submit_until_known(&*node.submissions, start).await;
                let epoch = answer.response.expect("no newer start was sent").broker_epoch;
                assert!(answer.metadata_offset >= Offset(epoch.0));
            }
            let active = cluster.active().await;
            cluster.crash(active).await;
        }
        let alone = cluster.nodes.values().next().expect("one is left");
        let begin = timer::now();
        alone.submissions.submit(registration(99)).await.expect_err("no majority is left");
        assert!(begin.elapsed() <= REQUEST_MAX + Duration::from_secs(1), "{:?}", begin.elapsed());
    });
}

#[test]
fn two_callers_that_repeat_at_once_give_up_the_connection_to_a_node_that_is_gone() {
    simulate(5, async {
        let mut cluster = Cluster::of_three(5).await;
        let active = cluster.active().await;
        let connections = cluster.nodes[&(1 + active % 3)].connections.clone();
        let body = to_json(&Request::from(registration(1)));
        let call = || connections.call(BrokerId(active), Purpose::Submissions, SUBMISSION, &body, REQUEST_MAX);
        call().await.expect("the node runs");
        // The host is back before anybody has noticed, and resets no connection.
        let directory = cluster.crash(active).await;
        cluster.boot_at(active, directory, address(50)).await;
        let caller = || async {
            call().await.expect_err("nobody is at the other end");
            call().await.expect("a new connection reaches the node");
        };
        join(caller(), caller()).await;
    });
}

#[test]
fn a_node_without_a_vote_submits_too() {
    simulate(6, async {
        let cluster = Cluster::of_three(6).await;
        let entropy = Arc::new(SeededEntropy::new(6));
        let scope = TaskScope::new("broker", runtime::Handle::current(), entropy.clone());
        let connections = Connections::new(Arc::new(cluster.network.host(&name(4), address(4))), scope);
        let (_images, image) = watch::channel(Arc::new(Image::empty()));
        let node = LocalNode::new(identity(4, &Directory::new(4), None, &*entropy), image, None);
        connections.introduce(node.clone());
        for voter in voters(true) {
            connections.set_address(voter.node_id.expect("given"), voter.endpoint);
        }
        let submissions = Submissions::new(connections, node, Duration::from_secs(5));
        let answer = (&submissions as &dyn Submit).submit(registration(1)).await.expect("the quorum is founded soon");
        assert!(answer.response.is_ok());
    });
}
