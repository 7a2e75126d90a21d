//! [`Load`]: clients that record all their operations. They run on librdkafka and optionally on Kafka's own Java client.
//!
//! Idempotent producers write. Readers read every partition from its start. Two groups, one for each library, share the partitions and
//! commit what they have read. An [`OffsetPoller`] fetches the committed offsets. All clients keep running when the broker is killed.

mod jvm;
mod member;
mod offset_poller;
mod producer;
mod progress;
mod reader;
mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::{self, JoinHandle, Scope, ScopedJoinHandle};
use std::time::Duration;

use history::groups::Group;
use history::{History, Key, Offset};
use testkit::wait;

use crate::{GroupFault, GroupLedger, Recorder, keep};
use jvm::Jvm;
use offset_poller::OffsetPoller;
pub use progress::ClientProgress;
use reader::Reader;
use shared::Shared;

const PRODUCERS: usize = 3;
const READERS: usize = 2;
const JAVA_PRODUCERS: usize = 2;
const MEMBERS_OF_EACH_GROUP: usize = 2;

/// Session timeout of group members: the shortest that a broker allows by default.
pub const SESSION_TIMEOUT_MS: u32 = 6_000;

/// Group ids. The index of each is its number in the ledger.
const GROUPS: [&str; 2] = ["billing-of-librdkafka", "billing-of-java"];
const OF_LIBRDKAFKA: Group = Group(0);
const OF_JAVA: Group = Group(1);

fn group_name(Group(number): Group) -> &'static str {
    GROUPS[number as usize]
}

/// One topic under load.
#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    producers: Vec<Arc<ClientProgress>>,
    members: Vec<Arc<ClientProgress>>,
}

/// The threads of a load, and its JVM. Dropping this ends them, so that a failing test terminates.
#[derive(Debug)]
pub struct Workers<'scope> {
    load: &'scope Load,
    writing: Vec<ScopedJoinHandle<'scope, ()>>,
    reading: Vec<ScopedJoinHandle<'scope, ()>>,
    /// Outside of the scope: librdkafka's synchronous commit has no deadline, and a failing test must not wait for it.
    members: Vec<JoinHandle<()>>,
    jvm: Option<Jvm<'scope>>,
}

/// Everything that the clients of a load recorded.
#[derive(Debug)]
pub struct Recorded {
    /// Writes and reads.
    pub history: History,
    /// Records read and offsets committed by groups.
    pub groups: GroupLedger,
    /// Every record in the log at the end of the run.
    readable: BTreeSet<(Key, Offset)>,
}

impl Recorded {
    /// Faults in what groups have read and committed.
    pub fn group_faults(&self) -> Vec<GroupFault> {
        self.groups.judge(&self.readable)
    }

    /// The end offset of each partition that has records.
    pub fn ends(&self) -> BTreeMap<Key, Offset> {
        self.readable.iter().map(|(key, offset)| (*key, Offset(offset.0 + 1))).collect()
    }

    /// Prints the report on the recording.
    ///
    /// # Panics
    /// If it contains a fault. The history is kept in a file whose name begins with `name`.
    pub fn assert_clean(&self, name: &str) {
        let (report, faults) = (history::check(&self.history), self.group_faults());
        println!("{report}\n{} commits acknowledged", self.groups.acknowledged());
        if !report.is_clean() || !faults.is_empty() {
            let first: Vec<_> = faults.iter().take(20).map(GroupFault::to_string).collect();
            let path = keep(&self.history, name);
            panic!("kept as {path:?}\n{report}\n{} faults of groups\n{}", faults.len(), first.join("\n"));
        }
    }
}

impl Load {
    /// Creates producers and readers on librdkafka for an existing topic with `partitions` partitions.
    pub fn new(bootstrap: String, topic: String, partitions: u32) -> Self {
        let producers = vec![Arc::new(ClientProgress::new("librdkafka's producers"))];
        Self { shared: Arc::new(Shared::new(bootstrap, topic, partitions)), producers, members: Vec::new() }
    }

    /// Adds a group on librdkafka, and a JVM with producers and another group.
    #[must_use]
    pub fn with_java_and_groups(mut self) -> Self {
        self.producers.push(Arc::new(ClientProgress::new("Java's producers")));
        for name in ["a member of librdkafka's", "a member of Java's"] {
            self.members.extend((0..MEMBERS_OF_EACH_GROUP).map(|_| Arc::new(ClientProgress::new(name))));
        }
        self
    }

    /// Progress of the producers of each library, counted in acknowledged records.
    pub fn producers(&self) -> impl Iterator<Item = &ClientProgress> {
        self.producers.iter().map(|progress| &**progress)
    }

    /// Progress of each group member, counted in acknowledged commits.
    pub fn members(&self) -> impl Iterator<Item = &ClientProgress> {
        self.members.iter().map(|progress| &**progress)
    }

    /// The number of records acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.producers.iter().map(|progress| progress.done()).sum()
    }

    /// The number of records that were handed to a producer and have no outcome yet.
    pub fn in_flight(&self) -> i64 {
        self.producers.iter().map(|progress| progress.in_flight()).sum()
    }

    /// The number of records that a client library gave up.
    pub fn failed(&self) -> u64 {
        self.producers.iter().map(|progress| progress.failed()).sum()
    }

    /// Waits until the producers of each library have had `records` more records acknowledged, and each group member `commits` more
    /// commits, and a record is in flight.
    ///
    /// # Panics
    /// After [`wait::TIMEOUT`].
    pub fn wait_for_work(&self, records: u64, commits: u64) {
        self.time_to_work(records, commits).unwrap_or_else(|idle| panic!("{idle}: not enough is acknowledged in time"));
    }

    /// The time until each client has done as much as for [`Load::wait_for_work`]. Errors: the name of one that has not after
    /// [`wait::TIMEOUT`].
    pub fn time_to_work(&self, records: u64, commits: u64) -> Result<Duration, String> {
        let begun = wait::now();
        let producers = self.producers().map(|progress| (progress, records));
        let members = self.members().map(|progress| (progress, commits));
        let due: Vec<(&ClientProgress, u64)> =
            producers.chain(members).map(|(progress, count)| (progress, progress.done() + count)).collect();
        let idle = || due.iter().find(|(progress, enough)| progress.done() < *enough);
        let is_enough = wait::for_up_to(wait::TIMEOUT, || (idle().is_none() && self.in_flight() > 0).then_some(()));
        is_enough
            .map(|()| wait::now() - begun)
            .ok_or_else(|| idle().map_or_else(String::new, |(idle, _)| idle.to_string()))
    }

    /// The recorder, to which a test adds faults.
    pub fn recorder(&self) -> &Recorder {
        &self.shared.recorder
    }

    /// Starts all clients.
    pub fn start<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) -> Workers<'scope> {
        let shared = &*self.shared;
        let mut workers =
            Workers { load: self, writing: Vec::new(), reading: Vec::new(), members: Vec::new(), jvm: None };
        let producers = &self.producers[0];
        workers.writing.extend((0..PRODUCERS).map(|_| scope.spawn(move || producer::run(shared, producers))));
        workers.reading.extend((0..READERS).map(|_| scope.spawn(move || reader::run(shared))));
        if let Some((of_librdkafka, of_java)) = self.members.split_at_checked(MEMBERS_OF_EACH_GROUP) {
            workers.members.extend(of_librdkafka.iter().map(|progress| self.start_member(progress.clone())));
            workers.reading.push(scope.spawn(move || OffsetPoller::new(shared).run()));
            workers.jvm = Some(Jvm::start(shared, scope, &self.producers[1], of_java));
        }
        workers
    }

    #[expect(clippy::disallowed_methods, reason = "a real client runs on a real thread")]
    fn start_member(&self, progress: Arc<ClientProgress>) -> JoinHandle<()> {
        let shared = self.shared.clone();
        thread::spawn(move || member::run(&shared, OF_LIBRDKAFKA, &progress))
    }

    /// Stops the clients once they have finished what they began: first the producers, then the others, after the groups have read and
    /// committed every record.
    pub fn stop(&self, mut workers: Workers<'_>) {
        self.shared.end_writing();
        join(&mut workers.writing);
        if let Some(jvm) = &workers.jvm {
            jvm.end_writing();
            self.wait_until_all_is_committed();
        }
        self.shared.end();
        join(&mut workers.reading);
        for member in workers.members.drain(..) {
            wait::until("a member of librdkafka's has left its group", || member.is_finished().then_some(()));
            member.join().expect("a client ends well");
        }
        if let Some(jvm) = workers.jvm.take() {
            jvm.end();
            let mut poller = OffsetPoller::new(&self.shared);
            wait::until("the committed offsets are fetched once more", || poller.poll_once().ok());
        }
    }

    fn wait_until_all_is_committed(&self) {
        let ends: BTreeMap<Key, Offset> = Reader::new(&self.shared).ends();
        for (number, name) in (0..).zip(GROUPS) {
            wait::until(&format!("{name} has read and committed all"), || {
                let committed = self.shared.recorder.groups().committed(Group(number));
                (committed == ends).then_some(())
            });
        }
    }

    /// Reads every partition from start to end with a new reader, and returns everything recorded.
    pub fn drain(self) -> Recorded {
        let mut reader = Reader::new(&self.shared);
        let ends = reader.ends();
        wait::until("the end of each partition is reached", || {
            reader.poll_once().expect("nothing is wrong any more");
            (*reader.positions() == ends).then_some(())
        });
        let readable = reader.into_read();
        let shared = Arc::into_inner(self.shared).expect("all clients have stopped");
        let (history, groups) = shared.recorder.into_recorded();
        Recorded { history, groups, readable }
    }
}

impl Drop for Workers<'_> {
    fn drop(&mut self) {
        self.load.shared.end_writing();
        self.load.shared.end();
    }
}

fn join(workers: &mut Vec<ScopedJoinHandle<'_, ()>>) {
    for worker in workers.drain(..) {
        worker.join().expect("a client ends well");
    }
}
