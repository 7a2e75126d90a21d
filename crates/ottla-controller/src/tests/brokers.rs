//! Brokers and three controllers: who is fenced, and when.

use std::time::Duration;

use ottla_base::{BrokerId, Incarnation, Offset, TopicName, Uuid};
use ottla_metadata::{CreateTopics, NewTopic, RegisterBroker, RequestType};
use ottla_net::timer::{self, Instant};

use crate::testing::{Cluster, Node, registration, registration_of, simulate, unfencing};
use crate::{Contact, Error, Heartbeat, HeartbeatAnswer, RegistrationState, Submit};

/// The brokers of the cluster. None of them is a controller.
const BROKERS: [i32; 3] = [11, 12, 13];
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// Three controllers, and three brokers that are registered and not fenced.
async fn cluster_with_brokers(seed: u64) -> Cluster {
    let cluster = Cluster::of_three(seed).await;
    for broker_id in BROKERS {
        cluster.network.set_contact(broker_id, Contact::Open(Some(registration_of(broker_id).incarnation)));
        submit(&cluster, registration_of(broker_id)).await.expect("a new broker");
    }
    let begin = timer::now();
    while cluster.nodes.values().any(|node| node.handle.image().brokers.unfenced().count() < BROKERS.len()) {
        assert!(begin.elapsed() < Duration::from_secs(30), "brokers stay fenced");
        for broker_id in BROKERS {
            if beat(&cluster, broker_id, false).await.is_some_and(|answer| answer.standing == RegistrationState::Fenced)
            {
                let image = cluster.nodes[&cluster.active().await].handle.image();
                submit(&cluster, unfencing(&image, broker_id)).await.expect("it has caught up");
            }
        }
        timer::sleep(Duration::from_millis(50)).await;
    }
    cluster
}

/// Has the active controller decide a request that may be repeated.
async fn submit<R: RequestType + Clone>(cluster: &Cluster, request: R) -> R::Response {
    loop {
        let controller: &dyn Submit = &cluster.nodes[&cluster.active().await].handle;
        match controller.submit(request.clone()).await {
            Ok(answer) => return answer.response,
            Err(_) => timer::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Sends a heartbeat to the active controller. `None` if there is none.
async fn beat(cluster: &Cluster, broker_id: i32, wants_to_stop: bool) -> Option<HeartbeatAnswer> {
    let mut answers = Vec::new();
    for node in cluster.nodes.values() {
        let image = node.handle.image();
        let Some(broker) = image.brokers.get(BrokerId(broker_id)) else { continue };
        let (broker_id, broker_epoch) = (broker.broker_id, broker.broker_epoch);
        let (metadata_offset, generation) = (image.metadata_offset, image.generation_id());
        let heartbeat = Heartbeat { broker_id, broker_epoch, metadata_offset, generation, wants_to_stop };
        answers.extend(node.handle.heartbeat(heartbeat).await);
    }
    assert!(answers.len() <= 1, "two controllers are active: {answers:?}");
    answers.pop()
}

/// Has `alive` send heartbeats for `span`. Returns the brokers that were fenced, each with the time.
async fn run(cluster: &Cluster, alive: &[i32], span: Duration) -> Vec<(i32, Duration)> {
    let begin = timer::now();
    let (mut beat_at, mut fenced) = (begin, Vec::new());
    while begin.elapsed() < span {
        if timer::now() >= beat_at {
            beat_at += HEARTBEAT_INTERVAL;
            for broker_id in alive {
                beat(cluster, *broker_id, false).await;
            }
        }
        take_fenced(cluster, begin, &mut fenced);
        timer::sleep(Duration::from_millis(10)).await;
    }
    fenced
}

fn take_fenced(cluster: &Cluster, begin: Instant, fenced: &mut Vec<(i32, Duration)>) {
    for node in cluster.nodes.values() {
        for broker in node.handle.image().brokers.iter().filter(|broker| broker.fenced) {
            if fenced.iter().all(|(broker_id, _)| *broker_id != broker.broker_id.0) {
                fenced.push((broker.broker_id.0, begin.elapsed()));
            }
        }
    }
}

#[test]
fn a_broker_at_whose_address_another_process_answers_cannot_be_dialled() {
    simulate(2, async {
        let cluster = Cluster::of_three(2).await;
        let other = registration(2).incarnation;
        for (broker_id, found) in [(11, registration_of(11).incarnation), (12, other)] {
            cluster.network.set_contact(broker_id, Contact::Open(Some(found)));
            submit(&cluster, registration_of(broker_id)).await.expect("a new broker");
        }
        let image = cluster.nodes[&cluster.active().await].handle.image();
        let is_dialable = |id| image.brokers.get(BrokerId(id)).is_some_and(|broker| broker.is_dialable);
        assert_eq!((is_dialable(11), is_dialable(12)), (true, false));
    });
}

#[test]
fn nobody_is_fenced_when_the_active_controller_is_lost() {
    for seed in 0..5 {
        simulate(seed, async {
            let mut cluster = cluster_with_brokers(seed).await;
            assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(5)).await, []);
            let dials = cluster.network.calls("dial");
            let lost = cluster.active().await;
            cluster.crash(lost).await;
            assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(10)).await, []);
            assert_ne!(cluster.active().await, lost);
            assert_eq!(cluster.network.calls("dial") - dials, BROKERS.len(), "the new one looks for all");
        });
    }
}

#[test]
fn a_broker_that_is_lost_with_the_active_controller_is_fenced_by_the_next_one_at_once() {
    simulate(1, async {
        let mut cluster = cluster_with_brokers(1).await;
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(1)).await, []);
        cluster.network.set_contact(12, Contact::Refused);
        let lost = cluster.active().await;
        cluster.crash(lost).await;
        let next = async {
            cluster.active().await;
            timer::now()
        };
        let fenced = async { run(&cluster, &[11, 13], Duration::from_secs(8)).await };
        let begin = timer::now();
        let (active_at, fenced) = tokio::join!(next, fenced);
        let [(12, after)] = fenced[..] else { panic!("another one is fenced: {fenced:?}") };
        assert!(after - (active_at - begin) < Duration::from_millis(600), "{after:?}");
    });
}

#[test]
fn a_silent_broker_has_its_session_and_one_that_is_gone_has_not() {
    let restarted = Contact::Open(Some(Incarnation(Uuid([99; 16]))));
    let session = Duration::from_millis(2400)..Duration::from_millis(3400);
    let at_once = Duration::ZERO..Duration::from_millis(200);
    let cases = [
        (Contact::Silent, session.clone()),
        (Contact::Open(None), session.clone()),
        (Contact::Open(Some(registration_of(12).incarnation)), session),
        (Contact::Refused, at_once.clone()),
        (restarted, at_once),
    ];
    for (seed, (contact, expected)) in (0..).zip(cases) {
        simulate(seed, async {
            let cluster = cluster_with_brokers(seed).await;
            assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(4)).await, []);
            cluster.network.set_contact(12, contact);
            for node in cluster.nodes.values() {
                node.handle.on_disconnect(BrokerId(12), registration_of(12).incarnation);
            }
            let fenced = run(&cluster, &[11, 13], Duration::from_secs(5)).await;
            let [(12, after)] = fenced[..] else { panic!("{contact:?}: {fenced:?}") };
            assert!(expected.contains(&after), "{contact:?}: after {after:?}");
        });
    }
}

/// A firewall, or a service whose pod is not ready, refuses connections as a host does on which no process listens.
#[test]
fn a_refusal_says_nothing_to_controllers_that_have_never_reached_the_broker() {
    simulate(6, async {
        let cluster = cluster_with_brokers(6).await;
        let incarnation = Incarnation(Uuid([99; 16]));
        cluster.network.set_contact(12, Contact::Open(Some(incarnation)));
        let restarted = RegisterBroker { incarnation, start_counter: 9, ..registration_of(12) };
        assert!(submit(&cluster, restarted.clone()).await.is_err(), "the last run has just sent a heartbeat");
        assert_eq!(run(&cluster, &[11, 13], Duration::from_secs(1)).await, []);
        submit(&cluster, restarted).await.expect("a later start");
        cluster.network.set_contact(12, Contact::Refused);
        let image = cluster.nodes[&cluster.active().await].handle.image();
        submit(&cluster, unfencing(&image, 12)).await.expect("it has caught up");
        let knows_it = |node: &Node| node.handle.image().brokers.unfenced().any(|it| it.incarnation == incarnation);
        while !cluster.nodes.values().all(knows_it) {
            timer::sleep(Duration::from_millis(10)).await;
        }
        for node in cluster.nodes.values() {
            node.handle.on_disconnect(BrokerId(12), incarnation);
        }
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(5)).await, []);
    });
}

#[test]
fn a_broker_that_ends_during_a_dial_is_fenced_at_once_too() {
    simulate(5, async {
        let cluster = cluster_with_brokers(5).await;
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(4)).await, []);
        let active = &cluster.nodes[&cluster.active().await].handle;
        let dials = cluster.network.calls("dial");
        active.on_disconnect(BrokerId(12), registration_of(12).incarnation);
        while cluster.network.calls("dial") == dials {
            tokio::task::yield_now().await;
        }
        cluster.network.set_contact(12, Contact::Refused);
        active.on_disconnect(BrokerId(12), registration_of(12).incarnation);
        let fenced = run(&cluster, &[11, 13], Duration::from_secs(5)).await;
        let [(12, after)] = fenced[..] else { panic!("{fenced:?}") };
        assert!(after < Duration::from_millis(200), "{after:?}");
    });
}

#[test]
fn a_controller_without_a_majority_answers_no_heartbeat_and_fences_nobody() {
    simulate(3, async {
        let cluster = cluster_with_brokers(3).await;
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(1)).await, []);
        let first = cluster.active().await;
        for node_id in [1, 2, 3] {
            cluster.network.cut_off(node_id);
        }
        assert_eq!(run(&cluster, &[], Duration::from_secs(10)).await, []);
        let image = cluster.nodes[&first].handle.image();
        let broker = image.brokers.get(BrokerId(11)).expect("registered");
        let heartbeat = Heartbeat {
            broker_id: BrokerId(11),
            broker_epoch: broker.broker_epoch,
            metadata_offset: Offset(0),
            generation: image.generation_id(),
            wants_to_stop: false,
        };
        let answer = cluster.nodes[&first].handle.heartbeat(heartbeat).await;
        assert!(matches!(answer, Err(Error::NotActive { .. })), "{answer:?}");
        cluster.network.heal();
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(10)).await, []);
    });
}

#[test]
fn a_broker_that_stops_hands_over_its_partitions_first() {
    simulate(4, async {
        let cluster = cluster_with_brokers(4).await;
        let topic = NewTopic {
            name: TopicName::new("t").expect("a legal name"),
            partitions: 3,
            replication_factor: 2,
            assignments: Vec::new(),
            configs: [].into(),
        };
        let created = submit(&cluster, CreateTopics { topics: vec![topic], validate_only: false }).await;
        assert!(created.iter().all(Result::is_ok));
        assert_eq!(run(&cluster, &BROKERS, Duration::from_secs(1)).await, []);
        let begin = timer::now();
        let mut standing = RegistrationState::Active;
        while standing == RegistrationState::Active {
            for broker_id in [11, 13] {
                beat(&cluster, broker_id, false).await;
            }
            let answer = beat(&cluster, 12, true).await.expect("a controller is active");
            standing = answer.standing;
            timer::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(standing, RegistrationState::Fenced);
        assert!(begin.elapsed() < Duration::from_secs(1), "{:?}", begin.elapsed());
        let image = cluster.nodes[&cluster.active().await].handle.image();
        for partition in &image.topics.by_name("t").expect("created").partitions {
            assert!(
                partition.leader.is_some_and(|leader| leader != BrokerId(12)) && !partition.isr.contains(&BrokerId(12))
            );
        }
    });
}
