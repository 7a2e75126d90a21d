//! A group of librdkafka and Java goes from the classic protocol to that of KIP-848, is restarted member by member, loses members to kills,
//! and goes back. By the members' own events, no partition ever has two owners.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use e2e::config;
use ottla_protocol::messages::leave_group_request::MemberIdentity;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, GroupId, LeaveGroupRequest, ListGroupsRequest,
};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, ThreadedProducer};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use testkit::{Broker, ClientProgram, Launcher, OttlaCli, proof, wait};

const GROUP: &str = "billing";
const TOPIC: &str = "orders";
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";

/// The time between two records of a partition.
const RECORD_INTERVAL: Duration = Duration::from_millis(100);

/// The longest time for which a rolling restart may stop a partition: from its revocation to the first record that its next owner gets.
const STOP_MS_MAX: u64 = 1000;

/// The settings for short stops that `docs/using/groups.md` names, and room for a short session.
const QUICK_GROUPS: [&str; 3] = [
    "group.consumer.heartbeat.interval.ms=300",
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.min.session.timeout.ms=1",
];

/// The processes that hold the members, and the one file to which they append their events. An event that a member prints before it calls
/// the broker comes before any event that another member prints as a result.
struct Fleet<'a> {
    broker: &'a Broker,
    partition_count: usize,
    events: NamedTempFile,
    /// The beginning of an event that is not complete yet.
    unread: String,
    ownership: Ownership,
    processes: Vec<Child>,
    /// The members that are running, each with the position of its process.
    members: BTreeMap<String, usize>,
    joined_count: usize,
}

/// The state that the events lead to.
#[derive(Default)]
struct Ownership {
    owners: BTreeMap<u64, String>,
    /// The partitions of which their owners have got a record.
    read: BTreeSet<u64>,
    /// The members that have been told to leave.
    leaving: BTreeSet<String>,
    /// Those of them that poll no more.
    closing: BTreeSet<String>,
    gone: BTreeSet<String>,
    /// The time from which each partition that is not being read has been stopped.
    stopped_at: BTreeMap<u64, u64>,
    /// The length of each stop that has ended, in ms.
    stops: Vec<u64>,
}

impl Ownership {
    fn apply(&mut self, event: &Value) {
        let (member, millis) = (event["member"].as_str().expect("a member"), event["millis"].as_u64());
        let partitions = event["partitions"].as_array().into_iter().flatten().filter_map(Value::as_u64);
        match event["event"].as_str().expect("an event") {
            "assigned" if self.closing.contains(member) => {}
            "assigned" => partitions.for_each(|partition| {
                let other = self.owners.insert(partition, member.to_owned());
                assert!(other.as_ref().is_none_or(|other| other == member), "{event} while {other:?} has {partition}");
            }),
            "revoked" => partitions.for_each(|partition| self.release(member, partition, millis)),
            // A classic member of Java that is closed during a rebalance says this of its partitions.
            "lost" if self.leaving.contains(member) => partitions.for_each(|it| self.release(member, it, millis)),
            "reading" => partitions.for_each(|partition| {
                assert_eq!(self.owners.get(&partition).map(String::as_str), Some(member), "{event}");
                self.read.insert(partition);
                self.stops
                    .extend(self.stopped_at.remove(&partition).zip(millis).map(|(from, to)| to.saturating_sub(from)));
            }),
            "closing" => {
                self.release_all(member, millis);
                self.closing.insert(member.to_owned());
            }
            "left" | "killed" => {
                self.release_all(member, millis);
                self.gone.insert(member.to_owned());
            }
            _ => assert_eq!(partitions.count(), 0, "a running member is fenced: {event}"),
        }
    }

    fn release_all(&mut self, member: &str, millis: Option<u64>) {
        let partitions: Vec<u64> = self.owners.keys().copied().collect();
        partitions.into_iter().for_each(|partition| self.release(member, partition, millis));
    }

    fn release(&mut self, member: &str, partition: u64, millis: Option<u64>) {
        if self.owners.get(&partition).is_some_and(|owner| owner == member) {
            self.owners.remove(&partition);
            if self.read.remove(&partition) {
                self.stopped_at.extend(millis.map(|millis| (partition, millis)));
            }
        }
    }
}

impl Fleet<'_> {
    fn new(broker: &Broker, partition_count: usize) -> Fleet<'_> {
        let events = NamedTempFile::new().expect("a file");
        let (unread, ownership, processes, members) = Default::default();
        Fleet { broker, partition_count, events, unread, ownership, processes, members, joined_count: 0 }
    }

    /// Starts a process without members, and returns its position.
    fn spawn(&mut self, program: ClientProgram) -> usize {
        let arguments = ["members", &self.broker.bootstrap(), GROUP, TOPIC];
        self.processes.push(program.spawn(&arguments, self.appender(), Stdio::inherit()).expect("it starts"));
        self.processes.len() - 1
    }

    #[expect(clippy::disallowed_methods, reason = "what members write goes to a file, outside of any simulation")]
    fn appender(&self) -> File {
        File::options().append(true).open(self.events.path()).expect("the file of events")
    }

    fn command(&mut self, process: usize, line: &str) {
        writeln!(self.processes[process].stdin.as_mut().expect("its input"), "{line}").expect("the process is running");
    }

    fn join(&mut self, process: usize, protocol: &str) {
        self.joined_count += 1;
        let member = format!("{:03}-{protocol}-in-{process}", self.joined_count);
        self.command(process, &format!("join {member} {protocol}"));
        self.members.insert(member, process);
    }

    /// Kills a process as `kill -9` does.
    fn kill(&mut self, process: usize) {
        self.processes[process].kill().and_then(|()| self.processes[process].wait()).expect("it is killed");
        let mut events = self.appender();
        for (member, _) in self.members.extract_if(.., |_, own| *own == process) {
            events
                .write_all(format!("{}\n", json!({"member": member, "event": "killed"})).as_bytes())
                .expect("written");
        }
    }

    /// Replaces all members by new ones of `protocol`, `at_once` of them at a time. Returns the longest stop of a partition in ms.
    ///
    /// A classic member of librdkafka that is closed while it joins hangs for its session timeout. So a batch has at most one, which goes
    /// first, while the group is stable.
    fn roll(&mut self, protocol: &str, at_once: usize) -> u64 {
        let earlier_stops = self.ownership().stops.len();
        let members: Vec<_> = self.members.clone().into_iter().collect();
        for batch in members.chunks(at_once) {
            for (member, process) in batch {
                self.members.remove(member);
                self.ownership.leaving.insert(member.clone());
                self.command(*process, &format!("leave {member}"));
                wait::until("the member has left", || self.ownership().gone.contains(member).then_some(()));
            }
            batch.iter().for_each(|(_, process)| self.join(*process, protocol));
            self.settle();
        }
        self.ownership().stops[earlier_stops..].iter().copied().max().expect("partitions have moved")
    }

    /// Waits until all partitions are being read, the running members share them evenly, and the group is stable.
    fn settle(&mut self) {
        let (partition_count, member_count) = (self.partition_count, self.members.len());
        let share = partition_count / member_count;
        wait::until("the members share the topic", || {
            let Ownership { owners, read, .. } = self.ownership();
            let mut counts = BTreeMap::<&String, usize>::new();
            owners.values().for_each(|member| *counts.entry(member).or_default() += 1);
            let is_even =
                counts.len() == member_count && counts.values().all(|count| (share..=share + 1).contains(count));
            (is_even && read.len() == partition_count).then_some(())
        });
        self.stable_type();
    }

    /// Takes in the events that are new. Panics if a partition has had two owners, or a member has been fenced.
    fn ownership(&mut self) -> &Ownership {
        self.events.read_to_string(&mut self.unread).expect("the events");
        // The last line may be half written.
        let lines: String = self.unread.drain(..self.unread.rfind('\n').map_or(0, |end| end + 1)).collect();
        lines.lines().for_each(|line| self.ownership.apply(&serde_json::from_str(line).expect("an event")));
        &self.ownership
    }

    /// Waits until the group is stable, and returns its type.
    fn stable_type(&self) -> String {
        let mut client = self.broker.client().expect("it listens");
        wait::until("the group is stable", || {
            let group = client.call(5, &ListGroupsRequest::default()).expect("answered").groups.pop()?;
            (group.group_state.as_str() == "Stable").then(|| group.group_type.to_string())
        })
    }
}

impl Drop for Fleet<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!(
                "--- events of the members\n{}",
                self.events.reopen().and_then(io::read_to_string).unwrap_or_default()
            );
        }
        for process in &mut self.processes {
            // It may have been killed before.
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// Sets its flag when it is dropped, also by a test that fails.
struct Done<'a>(&'a AtomicBool);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Writes to every partition until `is_done`.
fn write(bootstrap: &str, partition_count: usize, is_done: &AtomicBool) {
    let producer: ThreadedProducer<DefaultProducerContext> = config(bootstrap, &[]).create().expect("a producer");
    while !is_done.load(Ordering::Relaxed) {
        for partition in 0..partition_count as i32 {
            producer.send(BaseRecord::<(), _>::to(TOPIC).partition(partition).payload("work")).expect("there is room");
        }
        wait::observe(RECORD_INTERVAL, || is_done.load(Ordering::Relaxed).then_some(()));
    }
}

#[test]
fn a_group_migrates_restarts_and_loses_members_and_no_partition_has_two_owners() {
    let (member_count, partition_count) = if proof::is_full_size() { (50, 200) } else { (10, 40) };
    let broker = Launcher::default().settings(QUICK_GROUPS).start().expect("it starts");
    let cli = |arguments: &[&str]| OttlaCli::new(broker.bootstrap()).run(arguments, b"").expect("it succeeds");
    let time_sessions =
        |ms: u32| cli(&["config", "alter", "--group", GROUP, "--set", &format!("consumer.session.timeout.ms={ms}")]);
    cli(&["topic", "create", TOPIC, "--partitions", &partition_count.to_string()]);
    let (mut fleet, is_done) = (Fleet::new(&broker, partition_count), AtomicBool::new(false));
    let programs = [ClientProgram::ConfluentKafka, ClientProgram::Java];
    let (lasting, doomed) = (programs.map(|it| fleet.spawn(it)), programs.map(|it| fleet.spawn(it)));
    let bootstrap = broker.bootstrap();
    thread::scope(|scope| {
        let _done = Done(&is_done);
        scope.spawn(|| write(&bootstrap, partition_count, &is_done));
        (0..member_count).for_each(|number| fleet.join(lasting[number % 2], CLASSIC));
        fleet.settle();
        assert_eq!(fleet.stable_type(), CLASSIC);

        proof::report("ms of the longest stop in the upgrade", fleet.roll(CONSUMER, 2).into());
        assert_eq!(fleet.stable_type(), CONSUMER);

        let longest_stop_ms = fleet.roll(CONSUMER, 1);
        proof::report("ms of the longest stop in the rolling restart", longest_stop_ms.into());

        time_sessions(6_000);
        (0..member_count / 5).for_each(|number| fleet.join(doomed[number % 2], CONSUMER));
        fleet.settle();
        doomed.into_iter().for_each(|process| fleet.kill(process));
        time_sessions(45_000);
        fleet.settle();

        proof::report("ms of the longest stop in the downgrade", fleet.roll(CLASSIC, 2).into());
        wait::until("the group is a classic one again", || (fleet.stable_type() == CLASSIC).then_some(()));
        fleet.settle();
        assert!(
            longest_stop_ms <= STOP_MS_MAX || !proof::has_time_limits(),
            "a partition has stopped for {longest_stop_ms} ms"
        );
    });
}

/// Kafka responds with GROUP_ID_NOT_FOUND, and Ottla with UNKNOWN_MEMBER_ID.
#[test]
fn a_member_whose_group_was_deleted_joins_again() {
    for program in [ClientProgram::ConfluentKafka, ClientProgram::Java] {
        let broker = Launcher::default().settings(QUICK_GROUPS).start().expect("it starts");
        OttlaCli::new(broker.bootstrap()).run(&["topic", "create", TOPIC], b"").expect("created");
        let mut fleet = Fleet::new(&broker, 1);
        let process = fleet.spawn(program);
        fleet.join(process, CONSUMER);
        let (mut client, group_id) = (broker.client().expect("it listens"), GroupId(GROUP.into()));
        wait::until("the group is deleted between two heartbeats", || {
            let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id.clone()]);
            let member = client.call(0, &describe).expect("answered").groups.pop()?.members.pop()?;
            let members = vec![MemberIdentity::default().with_member_id(member.member_id)];
            let leave = LeaveGroupRequest::default().with_group_id(group_id.clone()).with_members(members);
            client.call(5, &leave).expect("answered");
            let delete = DeleteGroupsRequest::default().with_groups_names(vec![group_id.clone()]);
            (client.call(2, &delete).expect("answered").results[0].error_code == 0).then_some(())
        });
        assert_eq!(fleet.stable_type(), CONSUMER);
    }
}
