//! Groups of both protocols on three nodes with slow disks. librdkafka takes the heartbeat interval of KIP-848 as the timeout of a
//! heartbeat, whose response queues behind those of commits and of requests for stable offsets.

use std::collections::BTreeSet;
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use e2e::config;
use rdkafka::Message as _;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, ThreadedProducer};
use serde_json::Value;
use testkit::{ClusterPlan, OttlaCli, proof, wait};

const SYNC_DELAY: Duration = Duration::from_millis(400);
const PROTOCOLS: [&str; 2] = ["classic", "consumer"];
const TOPIC: &str = "orders";
const LOAD: &str = "load";
const PARTITIONS: usize = 2;
const POLL: Duration = Duration::from_millis(10);

/// The limit of each step, which takes some tens of syncs or a few heartbeats.
const STEP_LIMIT: Duration = Duration::from_secs(90);

/// An strace that delays every sync of a process until it is dropped.
struct SlowDisk(Child);

impl SlowDisk {
    fn of(pid: u32) -> SlowDisk {
        let (syncs, delay_us) = ("fsync,fdatasync,syncfs", SYNC_DELAY.as_micros());
        let arguments =
            format!("-f -qq -o /dev/null -p {pid} -e trace={syncs} -e inject={syncs}:delay_exit={delay_us}");
        SlowDisk(Command::new("strace").args(arguments.split(' ')).spawn().expect("strace runs"))
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // It may have ended with its process.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The members of a group that is named after its protocol, and the records that they have read.
struct Group {
    protocol: &'static str,
    members: Vec<BaseConsumer>,
    read: BTreeSet<(i32, i64)>,
}

impl Group {
    fn join(&mut self, bootstrap: &str) {
        let settings = [
            ("group.id", self.protocol),
            ("group.protocol", self.protocol),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
        ];
        let member: BaseConsumer = config(bootstrap, &settings).create().expect("a consumer");
        member.subscribe(&[TOPIC]).expect("it subscribes");
        self.members.push(member);
    }

    /// Lets each member take a record and commit it. On a busy machine a request may time out; the limit ends what never succeeds.
    fn poll(&mut self) {
        let report = |error: &KafkaError| eprintln!("a member of the group {}: {error}", self.protocol);
        for member in &self.members {
            let Some(message) = member.poll(POLL).and_then(|polled| polled.inspect_err(report).ok()) else { continue };
            let commit = || member.commit_message(&message, CommitMode::Sync).inspect_err(report).ok();
            wait::for_up_to(STEP_LIMIT, commit).expect("a commit succeeds");
            self.read.insert((message.partition(), message.offset()));
        }
    }

    fn is_shared(&self) -> bool {
        let share = |member: &BaseConsumer| member.assignment().expect("its partitions").count();
        self.members.iter().all(|member| share(member) == PARTITIONS / self.members.len())
    }
}

/// Keeps the disks busy until the sender of `end` is dropped. A commit then waits for the sync that is under way, and for its own.
fn write_load(bootstrap: &str, end: &Receiver<()>) {
    let producer: ThreadedProducer<DefaultProducerContext> = config(bootstrap, &[]).create().expect("a producer");
    while end.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
        for partition in 0..PARTITIONS as i32 {
            producer.send(BaseRecord::<(), _>::to(LOAD).partition(partition).payload("load")).expect("there is room");
        }
    }
}

#[track_caller]
fn poll_until(groups: &mut [Group], what: &str, is_done: impl Fn(&Group) -> bool) {
    let done = wait::for_up_to(STEP_LIMIT, || {
        groups.iter_mut().for_each(Group::poll);
        groups.iter().all(&is_done).then_some(())
    });
    let behind: Vec<_> = groups.iter().filter(|group| !is_done(group)).map(|group| group.protocol).collect();
    assert!(done.is_some(), "{what}: not within {STEP_LIMIT:?} in {behind:?}");
}

/// Has each group get one member after the other, and read and commit new records each time.
fn grow_groups(bootstrap: &str, cli: &OttlaCli) {
    let mut groups = PROTOCOLS.map(|protocol| Group { protocol, members: Vec::new(), read: BTreeSet::new() });
    for member_count in 1..=PARTITIONS {
        let began = wait::now();
        groups.iter_mut().for_each(|group| group.join(bootstrap));
        poll_until(&mut groups, "the members share the topic", Group::is_shared);
        for partition in 0..PARTITIONS {
            cli.run(&["produce", TOPIC, "--partition", &partition.to_string()], b"work\n").expect("written");
        }
        let written = member_count * PARTITIONS;
        poll_until(&mut groups, "every record is read and committed", |group| group.read.len() == written);
        let what = format!("ms from the start of member {member_count} to the last commit");
        proof::report(&what, (wait::now() - began).as_millis());
    }
    for protocol in PROTOCOLS {
        let described = cli.run(&["group", "describe", protocol, "--json"], b"").expect("described");
        let described: Value = serde_json::from_str(&described).expect("JSON");
        assert_eq!(described[0]["lag"], 0, "{described}");
    }
}

#[test]
fn groups_of_both_protocols_consume_rebalance_and_commit_at_400_ms_a_sync() {
    let mut cluster = ClusterPlan::combined(3).start().expect("it starts");
    let (bootstrap, cli) = (&cluster.bootstrap(), OttlaCli::new(cluster.bootstrap()));
    for topic in [TOPIC, LOAD] {
        let create = ["topic", "create", topic, "--partitions", &PARTITIONS.to_string(), "--replication-factor", "3"];
        cli.run(&create, b"").expect("created");
    }
    let _slow: Vec<_> = cluster.ids().map(|id| SlowDisk::of(cluster.node(id).pid())).collect();
    wait::until("the disks are slow", || {
        let sent = wait::now();
        cli.run(&["produce", LOAD], b"probe\n").expect("written");
        (wait::now() - sent >= SYNC_DELAY).then_some(())
    });
    thread::scope(|scope| {
        let (_running, end) = mpsc::sync_channel(0);
        scope.spawn(move || write_load(bootstrap, &end));
        grow_groups(bootstrap, &cli);
    });
}
