//! Nodes that fall silent, a network that fails in every way, and a full disk, all under load: producers go on within ten seconds, and
//! nothing is lost. The machine's clients reach every node all the time, also one that the other nodes do not reach.

use std::thread;
use std::time::Duration;

use e2e::{Load, PARTITIONS, SESSION_TIMEOUT_MS, TOPIC, under_load, write_to_each, write_value_to_each};
use testkit::network::{Network, Protocol, in_own_network};
use testkit::{ClientProgram, Cluster, ClusterPlan, Tmpfs, proof, requests, wait};

/// The longest time for which clients may have no answer.
const GOING_ON: Duration = Duration::from_secs(10);

/// The duration of faults that stop all clients: longer than every session of the cluster.
const ALL_STOPPED: Duration = Duration::from_secs(4);

/// The pause of all nodes in every tenth case at full size, as on a laptop that sleeps.
const ASLEEP: Duration = Duration::from_secs(60);

/// The longest time from the end of a pause of all nodes until their leaders take records.
const LEADING_AGAIN: Duration = Duration::from_secs(3);

/// The topic for the test's own records, which are no part of the load's history.
const PROBE: &str = "probe";
const PROBE_PARTITIONS: i32 = 3;

/// Room for the load on the small disk, which the test fills besides.
const DISK_MEBIBYTES: u32 = 256;

const NODES: [u8; 3] = [1, 2, 3];

/// A cluster, its network, and the disk of its first node.
struct Scene<'s> {
    cluster: &'s mut Cluster,
    load: &'s Load,
    network: &'s Network,
    disk: &'s Tmpfs,
    /// The faults after which clients did not go on in time.
    too_long: Vec<String>,
}

impl Scene<'_> {
    /// Lets clients work, injects a fault, and waits until they go on: the producers, and each group member with so many `commits`. Then
    /// the fault ends, and the cluster becomes whole again.
    fn fault(&mut self, name: &str, commits: u64, begin: impl FnOnce(&mut Self), end: impl FnOnce(&mut Self)) {
        self.load.wait_for_work(200, 5);
        self.load.recorder().fault(name);
        begin(self);
        self.expect_work(name, commits);
        self.load.recorder().fault(&format!("end of: {name}"));
        end(self);
        self.cluster.wait_until_in_sync(TOPIC);
    }

    /// Waits until clients go on, and notes the fault `name` if that takes too long. A group may take one session more than producers: it
    /// waits for a member that still waits for a silent coordinator.
    fn expect_work(&mut self, name: &str, commits: u64) {
        let (begun, session) = (wait::now(), Duration::from_millis(SESSION_TIMEOUT_MS.into()));
        for (who, records, commits, grace) in [("producers", 200, 0, Duration::ZERO), ("groups", 0, commits, session)] {
            let idle = self.load.time_to_work(records, commits).err();
            let took = wait::now() - begun;
            println!("{name}: {who} went on after {took:?}");
            if idle.is_some() || took > proof::limit(GOING_ON) + grace {
                self.too_long.push(format!("{name}: {who}, {took:?} {}", idle.unwrap_or_default()));
            }
        }
    }

    /// The leader of a partition, and the other nodes.
    fn leader(&self, case: u64) -> (u8, Vec<u8>) {
        let leader = self.cluster.leader(TOPIC, u32::try_from(case).expect("few cases") % PARTITIONS);
        (leader, NODES.into_iter().filter(|node| *node != leader).collect())
    }

    /// Pauses all nodes, and measures the time from the end of the pause until every leader has taken a record.
    fn pause_all(&mut self, pause: Duration) {
        NODES.iter().for_each(|node| self.cluster.node(*node).pause().expect("it runs"));
        wait::observe(pause, || None::<()>);
        let resumed_at = wait::now();
        NODES.iter().for_each(|node| self.cluster.node(*node).resume().expect("it is there"));
        write_to_each(self.cluster, NODES[0], PROBE, PROBE_PARTITIONS);
        let took = wait::now() - resumed_at;
        let outcome = format!("leaders took records {took:?} after a pause of {pause:?}");
        println!("{outcome}");
        if took > proof::limit(LEADING_AGAIN) {
            self.too_long.push(outcome);
        }
    }

    /// Keeps the disk of node 1 full. Clients must go on before and after that node has left the probe to the others.
    fn work_on_full_disk(&mut self) {
        let (disk, load) = (self.disk, self.load);
        // The node frees reserves of its own, which the neighbour takes as well.
        let fill = || disk.fill().expect("the disk can be filled");
        let mut took = Duration::ZERO;
        // A replica stays for as long as its records fit into preallocated space, which large records use up soon.
        let has_left = wait::for_up_to(wait::TIMEOUT * 4, || {
            let partitions = self.cluster.partitions(2, PROBE).ok()?;
            thread::scope(|scope| {
                let work = scope.spawn(|| {
                    let begun = wait::now();
                    write_value_to_each(self.cluster, 2, PROBE, PROBE_PARTITIONS, &vec![7; 900_000]);
                    load.wait_for_work(200, 5);
                    wait::now() - begun
                });
                wait::until("clients work while the disk is full", || {
                    fill();
                    work.is_finished().then_some(())
                });
                took = took.max(work.join().expect("every client goes on"));
            });
            partitions.iter().all(|partition| partition.in_sync_replicas == [2, 3]).then_some(())
        });
        assert!(has_left.is_some(), "node 1 stays in the in-sync replicas of the probe");
        let outcome = format!("while the disk was kept full, clients went on within {took:?}");
        println!("{outcome}");
        if took > proof::limit(GOING_ON) {
            self.too_long.push(outcome);
        }
    }

    /// Gives node 1 room again, and waits until it is back in sync. A controller stops if a neighbour has taken even the reserve for its
    /// metadata, and is started again as a supervisor would.
    fn make_room(&mut self) {
        self.disk.make_room().expect("the filling can be deleted");
        wait::until("node 1 has caught up", || {
            let node = self.cluster.node(1);
            if !node.is_running() {
                let log = node.stderr();
                let last_run = log.rsplit("listening on").next().unwrap_or_default();
                let is_cause = |line: &str| line.contains("must stop") && line.contains("No space left on device");
                assert!(last_run.lines().any(is_cause), "node 1 has ended for another reason");
                node.start().expect("it starts with room");
            }
            let partitions = self.cluster.partitions(1, PROBE).ok()?;
            partitions.iter().all(|partition| partition.in_sync_replicas == NODES).then_some(())
        });
    }

    fn run(&mut self, case: u64) {
        let (leader, _) = self.leader(case);
        self.fault(
            &format!("SIGSTOP of node {leader}"),
            5,
            |scene| scene.cluster.node(leader).pause().expect("it runs"),
            |scene| scene.cluster.node(leader).resume().expect("it is there"),
        );

        // Members of a group may stay with a coordinator that only clients reach, until the others reach it again.
        let (leader, others) = self.leader(case + 1);
        self.fault(
            &format!("no packets between node {leader} and the others"),
            0,
            |scene| scene.network.cut(leader, &others).expect("a cut"),
            |scene| scene.network.heal().expect("no cut"),
        );

        let (leader, others) = self.leader(case + 2);
        self.fault(
            &format!("no packets from node {leader} to the others"),
            0,
            |scene| others.iter().for_each(|other| scene.network.lose(leader, *other).expect("a cut")),
            |scene| scene.network.heal().expect("no cut"),
        );

        let (leader, others) = self.leader(case + 3);
        self.fault(
            &format!("no packets from the others to node {leader}"),
            0,
            |scene| others.iter().for_each(|other| scene.network.lose(*other, leader).expect("a cut")),
            |scene| scene.network.heal().expect("no cut"),
        );

        self.fault(
            "no packets between any nodes, for a while",
            5,
            |scene| {
                NODES.windows(2).for_each(|pair| scene.network.cut(pair[0], &pair[1..]).expect("a cut"));
                scene.network.cut(NODES[0], &NODES[2..]).expect("a cut");
                wait::observe(ALL_STOPPED, || None::<()>);
                scene.network.heal().expect("no cut");
            },
            |_| {},
        );

        let pause = if proof::is_full_size() && case.is_multiple_of(10) { ASLEEP } else { ALL_STOPPED };
        self.fault(&format!("SIGSTOP of all nodes for {pause:?}"), 5, |scene| scene.pause_all(pause), |_| {});

        self.fault("a full disk on node 1", 5, Self::work_on_full_disk, Self::make_room);
    }
}

#[test]
fn clients_go_on_whatever_fails() {
    in_own_network(
        || ClientProgram::Java.install().expect("the JVM's clients can be installed"),
        || {
            let network = Network::new(3, Protocol::V4).expect("a network");
            let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
            let plan = ClusterPlan::combined(3).within(&network).data_dir(1, &disk.path().join("data"));
            let mut cluster = plan.start().expect("the cluster starts");
            let mut client = cluster.node(1).client().expect("it listens");
            requests::make_replicated_topic(&mut client, PROBE, PROBE_PARTITIONS, 3, &[]);
            under_load(&mut cluster, "cluster-faults", |cluster, load| {
                let mut scene = Scene { cluster, load, network: &network, disk: &disk, too_long: Vec::new() };
                proof::cases(1).for_each(|case| scene.run(case));
                assert!(scene.too_long.is_empty(), "clients waited too long: {:#?}", scene.too_long);
            });
        },
    );
}
