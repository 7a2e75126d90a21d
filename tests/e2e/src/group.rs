//! [`Group`]: members of one consumer group, each a client program in a process of its own, and the events that they print.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{ClientProgram, wait};

/// A partition and an offset in it.
pub type PartitionOffset = (i32, i64);

/// An event that a member has printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberEvent {
    /// Partitions were assigned to the member.
    Assigned(Vec<i32>),
    /// Partitions were revoked from the member.
    Revoked(Vec<i32>),
    /// The member has read a record.
    Read(PartitionOffset),
    /// The broker has acknowledged the commit of this offset.
    Committed(PartitionOffset),
    /// The member has stopped reading and is about to leave the group, or its process has ended.
    Leaving,
}

/// Members of a group that share one topic.
///
/// All members append their events to one file, line by line. An event that one member prints before it calls the broker therefore comes
/// before any event that another member prints as a result. This order shows when a partition is assigned before its owner has given it up.
///
/// Dropping the group kills its members; in a failing test, their output is printed first.
#[derive(Debug)]
pub struct Group {
    program: ClientProgram,
    bootstrap: String,
    name: String,
    topic: String,
    folder: TempDir,
    members: BTreeMap<String, Child>,
}

impl Group {
    /// A group without members.
    pub fn new(program: ClientProgram, bootstrap: &str, name: &str, topic: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder for what members write");
        let (bootstrap, name, topic) = (bootstrap.to_owned(), name.to_owned(), topic.to_owned());
        Self { program, bootstrap, name, topic, folder, members: BTreeMap::new() }
    }

    /// The group id.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Starts a member.
    pub fn join(&mut self, member: &str) {
        self.spawn(member, None);
    }

    /// Starts a static member.
    pub fn join_static(&mut self, member: &str, instance_id: &str) {
        self.spawn(member, Some(instance_id));
    }

    fn spawn(&mut self, member: &str, instance_id: Option<&str>) {
        let mut arguments = vec!["group", &self.bootstrap, &self.name, &self.topic, member];
        arguments.extend(instance_id);
        let child = self.program.spawn(&arguments, append_to(&self.events_path()), append_to(&self.stderr_path()));
        self.members.insert(member.to_owned(), child.unwrap_or_else(|error| panic!("start {member}: {error:#}")));
    }

    /// Has a member leave, and asserts that its process exits successfully.
    pub fn leave(&mut self, member: &str) {
        let mut child = self.members.remove(member).expect("a member");
        drop(child.stdin.take());
        let ended = wait::for_up_to(wait::TIMEOUT, || child.try_wait().expect("a child can be asked"));
        if ended.is_none() {
            child.kill().expect("a child can be killed");
        }
        assert!(ended.is_some_and(|status| status.success()), "{member} was asked to leave: {ended:?}");
        self.append_leaving(member);
    }

    /// Has every member leave.
    pub fn leave_all(&mut self) {
        let members: Vec<String> = self.members.keys().cloned().collect();
        members.iter().for_each(|member| self.leave(member));
    }

    /// Kills a member as `kill -9` does.
    pub fn crash(&mut self, member: &str) {
        let mut child = self.members.remove(member).expect("a member");
        child.kill().expect("a child can be killed");
        child.wait().expect("a child can be waited for");
        self.append_leaving(member);
    }

    /// Appends the leaving event for a member that could not print it. It comes last even where a client reports an assignment while it
    /// leaves.
    fn append_leaving(&self, member: &str) {
        let line = json!({"member": member, "event": "leaving"});
        writeln!(append_to(&self.events_path()), "{line}").expect("the file takes a line");
    }

    /// All events of all members, in order, each with its member's name.
    pub fn events(&self) -> Vec<(String, MemberEvent)> {
        let text = read(&self.events_path());
        // The last line may be half written.
        text[..text.rfind('\n').map_or(0, |end| end + 1)].lines().map(parse).collect()
    }

    /// The partitions that each member owns according to its events. Panics if a partition was assigned to two members at once.
    pub fn owned(&self) -> BTreeMap<String, BTreeSet<i32>> {
        let mut owned = BTreeMap::<String, BTreeSet<i32>>::new();
        for (member, event) in self.events() {
            match event {
                MemberEvent::Assigned(partitions) => {
                    let others = owned.iter().filter(|(other, _)| **other != member);
                    for (other, theirs) in others {
                        let both: Vec<_> = partitions.iter().filter(|partition| theirs.contains(partition)).collect();
                        assert!(both.is_empty(), "{both:?} is given to {member} while {other} has it");
                    }
                    owned.entry(member).or_default().extend(partitions);
                }
                // Some clients report revoked partitions after they have left.
                MemberEvent::Revoked(partitions) => {
                    if let Some(theirs) = owned.get_mut(&member) {
                        theirs.retain(|partition| !partitions.contains(partition));
                    }
                }
                MemberEvent::Leaving => _ = owned.remove(&member),
                MemberEvent::Read(_) | MemberEvent::Committed(_) => {}
            }
        }
        owned
    }

    /// The positions of all records that members have read, in the order of their events.
    pub fn read(&self) -> Vec<PartitionOffset> {
        let read = |(_, event)| match event {
            MemberEvent::Read(position) => Some(position),
            _ => None,
        };
        self.events().into_iter().filter_map(read).collect()
    }

    /// The last acknowledged commit of each partition.
    pub fn committed(&self) -> BTreeMap<i32, i64> {
        let committed = |(_, event)| match event {
            MemberEvent::Committed(position) => Some(position),
            _ => None,
        };
        self.events().into_iter().filter_map(committed).collect()
    }

    /// Waits until exactly `members` own `partitions` partitions between them, and no member owns two more than another. Returns the
    /// partitions of each member.
    pub fn wait_until_shared(&mut self, members: &[&str], partitions: usize) -> BTreeMap<String, BTreeSet<i32>> {
        self.wait_until("members share the partitions", wait::TIMEOUT, |group| {
            let owned = group.owned();
            let shares: Vec<usize> = owned.values().map(BTreeSet::len).collect();
            let (least, most) = (shares.iter().min()?, shares.iter().max()?);
            let is_fair = *least > 0 && most - least <= 1 && shares.iter().sum::<usize>() == partitions;
            (is_fair && owned.keys().eq(members)).then_some(owned)
        })
    }

    /// Waits until the committed offset of every partition equals `ends`.
    pub fn wait_until_committed(&mut self, ends: &BTreeMap<i32, i64>) {
        self.wait_until_committed_within(ends, wait::TIMEOUT);
    }

    /// Like [`Group::wait_until_committed`], for members that need up to `limit`.
    pub fn wait_until_committed_within(&mut self, ends: &BTreeMap<i32, i64>, limit: Duration) {
        self.wait_until("every record is read and committed", limit, |group| {
            (group.committed() == *ends).then_some(())
        });
    }

    /// Waits for `condition`. Panics if a member's process ends by itself or `limit` passes.
    fn wait_until<T>(&mut self, what: &str, limit: Duration, condition: impl Fn(&Self) -> Option<T>) -> T {
        let stderr = self.stderr_path();
        let found = wait::for_up_to(limit, || {
            for (member, child) in &mut self.members {
                let ended = child.try_wait().expect("a child can be asked");
                assert!(
                    ended.is_none(),
                    "{member} of {} ended by itself: {ended:?}\n{:?}",
                    self.name,
                    read(&stderr).lines().last()
                );
            }
            condition(self)
        });
        found.unwrap_or_else(|| {
            let errors = read(&self.stderr_path());
            let (event, error) = (self.events().pop(), errors.lines().last());
            panic!("{what}: not within {limit:?}\nlast event of {}: {event:?}\nlast error: {error:?}", self.name)
        })
    }

    fn events_path(&self) -> PathBuf {
        self.folder.path().join("events")
    }

    fn stderr_path(&self) -> PathBuf {
        self.folder.path().join("stderr")
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for child in self.members.values_mut() {
            // The member may have ended by itself; then there is nothing to kill.
            let _ = child.kill();
            let _ = child.wait();
        }
        if thread::panicking() {
            eprintln!("--- events of members of {}\n{}---", self.name, read(&self.events_path()));
            eprintln!("--- their standard error\n{}---", read(&self.stderr_path()));
        }
    }
}

fn parse(line: &str) -> (String, MemberEvent) {
    let message: Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    let partitions = || message["partitions"].as_array().map(|partitions| partitions.iter().map(partition).collect());
    let position = || (partition(&message["partition"]), message["offset"].as_i64().expect("an offset"));
    let event = match message["event"].as_str().expect("an event") {
        "assigned" => MemberEvent::Assigned(partitions().unwrap_or_default()),
        "revoked" => MemberEvent::Revoked(partitions().unwrap_or_default()),
        "record" => MemberEvent::Read(position()),
        "committed" => MemberEvent::Committed(position()),
        "leaving" => MemberEvent::Leaving,
        other => panic!("no event: {other}"),
    };
    (message["member"].as_str().expect("a member").to_owned(), event)
}

fn partition(value: &Value) -> i32 {
    value.as_i64().and_then(|number| i32::try_from(number).ok()).expect("a partition")
}

#[expect(clippy::disallowed_methods, reason = "what members write goes to a file, outside of any simulation")]
fn append_to(path: &Path) -> File {
    File::options().create(true).append(true).open(path).expect("a file for what members write")
}

#[expect(clippy::disallowed_methods, reason = "what members write goes to a file, outside of any simulation")]
fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
