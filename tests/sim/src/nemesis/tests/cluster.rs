//! Tests of the faults that need several nodes, on machines on which no node runs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ottla_base::SeededEntropy;
use ottla_net::transport::{SimTransport, Stream, Transport, accept};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::nemesis::*;
use crate::options::{Options, draw_faults};
use crate::world::simulate;

const SEEDS: std::ops::Range<u64> = 0..20;

/// Longer than any fault lasts.
const HEALED_AFTER: Duration = Duration::from_millis(FAULT_MS_MAX + 100);

/// A world of bare machines and two clients, with a connection between each two hosts.
struct Bare {
    world: World,
    nemesis: Nemesis,
    /// The side of the first host of each connection, and that of the second.
    connections: Vec<[(IpAddr, Box<dyn Stream>); 2]>,
}

impl Bare {
    async fn new(seed: u64, nodes: u8) -> Bare {
        let mut world = World::new(Options { nodes, ..Options::quiet() }, SeededEntropy::new(seed), false);
        let clients = vec![world.client().address(), world.client().address()];
        let nemesis = Nemesis::new(&world, clients.clone());
        let addresses: Vec<_> = world.nodes.iter().map(|node| node.address().ip()).chain(clients).collect();
        let hosts: Vec<SimTransport> = addresses.iter().map(|it| world.network.host(&it.to_string(), *it)).collect();
        let mut connections = Vec::new();
        for (index, one) in hosts.iter().enumerate() {
            let mut listener = one.bind((one.address(), 0).into()).expect("a free port");
            for other in &hosts[..index] {
                let connecting = other.connect(&listener.local_address().into()).await.expect("no fault yet");
                let accepted = accept(&mut *listener).await.expect("it is waiting");
                connections.push([(other.address(), connecting), (one.address(), accepted)]);
            }
        }
        Bare { world, nemesis, connections }
    }

    /// The pairs of hosts of which the second does not receive what the first sends now.
    async fn deaf(&mut self) -> BTreeSet<(IpAddr, IpAddr)> {
        let mut deaf = BTreeSet::new();
        for sides in &mut self.connections {
            for (sender, receiver) in [(0, 1), (1, 0)] {
                sides[sender].1.write_all(b"x").await.expect("it is open");
                if timer::timeout(Duration::from_millis(20), sides[receiver].1.read_u8()).await.is_err() {
                    deaf.insert((sides[sender].0, sides[receiver].0));
                }
            }
        }
        deaf
    }

    /// Runs the planned actions until every fault has ended.
    async fn pass(&mut self) {
        let until = self.world.elapsed() + HEALED_AFTER;
        while self.nemesis.agenda.first_key_value().is_some_and(|((due, _), _)| *due < until) {
            let (due, _) = self.nemesis.agenda.first_key_value().expect("there is one").0;
            timer::sleep(due.saturating_sub(self.world.elapsed())).await;
            self.nemesis.run_due_action(&mut self.world).await;
        }
    }
}

/// Injects `fault` into node 0 of three, and hands the machines, the clients and the pairs that do not hear each other to `check`. After
/// that, everybody must hear everybody again.
fn check_cuts(fault: Fault, check: impl Fn(&[IpAddr], &[IpAddr], &BTreeSet<(IpAddr, IpAddr)>)) {
    for seed in SEEDS {
        simulate(seed, || async {
            let mut bare = Bare::new(seed, 3).await;
            assert_eq!(bare.deaf().await, BTreeSet::new());
            bare.nemesis.inject(&mut bare.world, 0, fault).await;
            let nodes: Vec<_> = bare.world.nodes.iter().map(|node| node.address().ip()).collect();
            let clients = bare.nemesis.clients.clone();
            check(&nodes, &clients, &bare.deaf().await);
            bare.pass().await;
            assert_eq!(bare.deaf().await, BTreeSet::new(), "it is healed");
        });
    }
}

fn both_ways(pairs: &[(IpAddr, IpAddr)]) -> BTreeSet<(IpAddr, IpAddr)> {
    pairs.iter().flat_map(|(one, other)| [(*one, *other), (*other, *one)]).collect()
}

#[test]
fn a_partition_leaves_two_groups_that_hear_only_themselves() {
    check_cuts(Fault::Partition, |nodes, clients, deaf| {
        let here: Vec<_> = nodes.iter().chain(clients).filter(|host| !deaf.contains(&(nodes[0], **host))).collect();
        assert!(nodes.iter().any(|node| !here.contains(&node)), "nodes are on both sides");
        for one in nodes.iter().chain(clients) {
            for other in nodes.iter().chain(clients).filter(|other| *other != one) {
                assert_eq!(deaf.contains(&(*one, *other)), here.contains(&one) != here.contains(&other));
            }
        }
    });
}

#[test]
fn a_partition_one_way_leaves_the_other_way_open() {
    check_cuts(Fault::PartitionOneWay, |nodes, clients, deaf| {
        assert_eq!(deaf.len(), 2, "one node and two others are apart");
        assert!(deaf.iter().all(|(from, to)| nodes.contains(from) && !deaf.contains(&(*to, *from))));
        assert!(clients.iter().all(|client| deaf.iter().all(|(_, to)| to != client)));
    });
}

#[test]
fn an_isolated_node_is_heard_by_its_clients_alone() {
    check_cuts(Fault::Isolate, |nodes, _, deaf| {
        assert_eq!(*deaf, both_ways(&[(nodes[0], nodes[1]), (nodes[0], nodes[2])]));
    });
}

#[test]
fn a_paused_node_hears_nobody() {
    check_cuts(Fault::Pause, |nodes, clients, deaf| {
        let others: Vec<_> = nodes[1..].iter().chain(clients).map(|other| (nodes[0], *other)).collect();
        assert_eq!(*deaf, both_ways(&others));
    });
}

/// The machines on which a start is planned.
fn planned_starts(nemesis: &Nemesis) -> BTreeSet<usize> {
    let start = |action: &PlannedAction| match action {
        PlannedAction::Start(index) => Some(*index),
        _ => None,
    };
    nemesis.agenda.values().filter_map(start).collect()
}

#[test]
fn a_minority_loses_its_power_at_once_and_returns() {
    for seed in SEEDS {
        simulate(seed, || async {
            let mut bare = Bare::new(seed, 7).await;
            let begin = bare.world.elapsed();
            bare.nemesis.inject(&mut bare.world, 0, Fault::MinorityPowerCut).await;
            assert_eq!(bare.world.elapsed(), begin);
            assert_eq!(planned_starts(&bare.nemesis).len(), bare.world.journal.power_cut_count());
            assert!((2..=3).contains(&bare.world.journal.power_cut_count()));
        });
    }
}

#[test]
fn a_lost_machine_is_never_started_again() {
    simulate(1, || async {
        let mut bare = Bare::new(1, 3).await;
        for index in [1, 2] {
            bare.nemesis.inject(&mut bare.world, index, Fault::LoseMachine).await;
        }
        assert_eq!(bare.world.journal.power_cut_count(), 6, "each time all lose their power");
        assert_eq!(bare.nemesis.lost_machine, Some(1), "no more than one is lost");
        bare.nemesis.start(&mut bare.world, 1);
        assert!(bare.world.nodes[1].is_off());
        bare.nemesis.start(&mut bare.world, 0);
        assert!(bare.world.nodes[0].is_starting());
        bare.world.end().await;
    });
}

#[test]
fn faults_are_drawn_only_where_there_are_enough_nodes() {
    for nodes in 1..=7 {
        let drawn: BTreeSet<_> = (0..200).flat_map(|seed| draw_faults(&SeededEntropy::new(seed), nodes)).collect();
        let possible = Fault::ALL.iter().copied().filter(|fault| fault.nodes_min() <= usize::from(nodes));
        assert_eq!(drawn, possible.collect());
    }
}
