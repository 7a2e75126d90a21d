//! [`Journal`]: the events of a run in order, as a trace for people and as data for the checkers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::Duration;

use history::{Key, Process, Value};
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

use crate::invariants::leaders::PartitionState;
use crate::options::{Promise, TopicPlan};

/// A partition of one of the topics that exist during the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    /// The topic's index in [`crate::Options::topics`].
    pub topic: usize,
    /// The partition's number.
    pub partition: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

/// A record that a producer sends, with its offset once it is acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct SentRecord {
    /// The partition that it is sent to.
    pub partition: PartitionId,
    /// The partition's key in the history.
    pub key: Key,
    /// The record's value.
    pub value: Value,
    /// The offset that the broker returned.
    pub offset: Option<i64>,
}

/// A record that a consumer has read.
#[derive(Clone, Copy, Debug)]
pub struct PolledRecord {
    /// The partition that it was read from.
    pub partition: PartitionId,
    /// The partition's key in the history at the time of the request.
    pub key: Key,
    /// The record's offset.
    pub offset: i64,
    /// The record's value.
    pub value: Value,
}

/// An event of a client or a node.
#[derive(Clone, Debug)]
pub enum Event {
    /// A producer begins to send.
    SendBegun {
        /// The records, in order.
        sent: Vec<SentRecord>,
    },
    /// A producer has finished sending.
    SendEnded {
        /// The records, with their offsets if they were acknowledged.
        sent: Vec<SentRecord>,
        /// The producer's `acks`, as on the wire.
        acks: i16,
        /// The start time. Because responses may be late, an acknowledgement may refer to any time since then.
        begun: Duration,
    },
    /// A consumer gets a new assignment, and may start at any offset of these partitions.
    Assigned {
        /// The keys of all partitions that it reads from now on.
        keys: Vec<Key>,
    },
    /// A consumer sends a Fetch.
    PollBegun,
    /// A consumer's Fetch has ended.
    PollEnded {
        /// The records that were returned; `None` if there was no response.
        polled: Option<Vec<PolledRecord>>,
        /// The start time.
        begun: Duration,
    },
    /// A fault was injected.
    Fault(String),
}

/// An event with its time and its process.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Time since the run began.
    pub at: Duration,
    /// The client's process; 0 for a fault.
    pub process: Process,
    /// The event.
    pub event: Event,
}

/// A change of a node's wall clock.
#[derive(Clone, Copy, Debug)]
pub struct ClockSetting {
    /// Time since the run began.
    pub at: Duration,
    /// The node's index.
    pub node: usize,
    /// The lead of its clock from then on, in milliseconds.
    pub skew_ms: i64,
}

/// Everything that was recorded in one run.
#[derive(Debug, Default)]
pub struct RunLog {
    /// The events in order.
    pub entries: Vec<Entry>,
    /// The times of power cuts.
    pub power_cuts: Vec<Duration>,
    /// The changes of wall clocks, in order.
    pub clock_settings: Vec<ClockSetting>,
    /// The violations that were found during the run.
    pub violations: Vec<String>,
    /// One line for each event.
    pub trace: Vec<String>,
    /// The partition and key to which each value was sent.
    pub writers: BTreeMap<Value, (PartitionId, Key)>,
    /// Everything that nodes have told clients about partitions.
    pub(crate) partition_states: BTreeSet<PartitionState>,
    /// The offset and value of each record that was acknowledged with acks=all, and that compaction must keep.
    pub(crate) acknowledged: BTreeMap<PartitionId, BTreeSet<(i64, Value)>>,
    /// The partitions of which faults may have destroyed acknowledged records.
    lossy: BTreeSet<PartitionId>,
    /// True if they may have destroyed the state of transactions.
    may_lack_transactions: bool,
    /// True after an unclean election in `__transaction_state`.
    has_expired_transactional_ids: bool,
    keys: BTreeMap<(PartitionId, usize), Key>,
    next_value: u64,
    next_process: u32,
    last_ns: u64,
}

impl RunLog {
    /// The key of a cached `partition` after the last power cut up to `until`.
    pub(crate) fn last_key(&self, partition: PartitionId, until: Duration) -> Option<Key> {
        let era = self.power_cuts.iter().filter(|cut| **cut <= until).count();
        self.keys.get(&(partition, era)).copied()
    }
}

/// The only writer of a [`RunLog`]. Clones share it.
#[derive(Clone)]
pub struct Journal {
    begin: Instant,
    promises: Arc<[Promise]>,
    prints: bool,
    log: Arc<Mutex<RunLog>>,
}

impl Journal {
    /// Creates an empty journal for a run over `topics`. With `prints`, each line of the trace is printed at once.
    pub fn new(topics: &[TopicPlan], prints: bool) -> Journal {
        let promises = topics.iter().map(|topic| topic.promise).collect();
        let log = RunLog { next_process: 1, ..RunLog::default() };
        Journal { begin: timer::now(), promises, prints, log: Arc::new(Mutex::new(log)) }
    }

    /// Simulated time since the run began.
    pub fn elapsed(&self) -> Duration {
        self.begin.elapsed()
    }

    /// The time for a history. It increases with each call, which keeps the order of events within one simulated instant.
    pub(crate) fn now_ns(&self) -> u64 {
        let mut log = self.log.lock();
        log.last_ns = u64::try_from(self.elapsed().as_nanos()).expect("runs take minutes").max(log.last_ns + 1);
        log.last_ns
    }

    /// Adds a line to the trace.
    pub fn trace(&self, line: fmt::Arguments<'_>) {
        let line = format!("{:>12} {line}", self.elapsed().as_micros());
        if self.prints {
            println!("{line}");
        }
        self.log.lock().trace.push(line);
    }

    /// Records a violation, also in the trace.
    pub fn violation(&self, what: fmt::Arguments<'_>) {
        self.trace(format_args!("VIOLATION: {what}"));
        self.log.lock().violations.push(format!("at {:?}: {what}", self.elapsed()));
    }

    /// Records that offsets or sequences of `partition` have gone back or have a gap. Only a loss there excuses that.
    pub(crate) fn sign_of_loss(&self, partition: PartitionId, what: fmt::Arguments<'_>) {
        if self.with_log(|log| log.lossy.contains(&partition)) {
            return self.trace(format_args!("excused: {what}"));
        }
        self.violation(what);
    }

    /// Notes that faults may have destroyed acknowledged records of `partition`.
    pub(crate) fn allow_loss(&self, partition: PartitionId) {
        self.log.lock().lossy.insert(partition);
    }

    /// Records that a coordinator has forgotten a producer. Only a loss in its topic excuses that.
    pub(crate) fn sign_of_lost_transactions(&self, what: fmt::Arguments<'_>) {
        if self.with_log(|log| log.may_lack_transactions) {
            return self.trace(format_args!("excused: {what}"));
        }
        self.violation(what);
    }

    /// Records that a coordinator does not know a producer's id.
    pub(crate) fn sign_of_expired_id(&self, what: fmt::Arguments<'_>) {
        if self.with_log(|log| log.has_expired_transactional_ids) {
            return self.trace(format_args!("expected: {what}"));
        }
        self.sign_of_lost_transactions(what);
    }

    /// Notes an unclean election in `__transaction_state`, which expires its ids even if no record is lost.
    pub(crate) fn expire_transactional_ids(&self) {
        self.log.lock().has_expired_transactional_ids = true;
    }

    /// Notes that faults may have destroyed acknowledged records of `__transaction_state`.
    pub(crate) fn allow_lost_transactions(&self) {
        self.log.lock().may_lack_transactions = true;
    }

    /// Records that a record was acknowledged with acks=all.
    pub(crate) fn acknowledge(&self, partition: PartitionId, offset: i64, value: Value) {
        self.log.lock().acknowledged.entry(partition).or_default().insert((offset, value));
    }

    /// Records an event, also in the trace.
    pub fn event(&self, process: Process, event: Event) {
        self.trace(format_args!("{process} {event}"));
        let entry = Entry { at: self.elapsed(), process, event };
        self.log.lock().entries.push(entry);
    }

    /// Records a fault.
    pub fn fault(&self, name: fmt::Arguments<'_>) {
        self.event(Process(0), Event::Fault(name.to_string()));
    }

    /// Records a power cut.
    pub fn power_cut(&self) {
        let at = self.elapsed();
        self.log.lock().power_cuts.push(at);
    }

    /// Records a change of a node's wall clock.
    pub(crate) fn clock_set(&self, node: usize, skew_ms: i64) {
        let at = self.elapsed();
        self.log.lock().clock_settings.push(ClockSetting { at, node, skew_ms });
    }

    /// Records the state of a partition, as a node has told it.
    pub(crate) fn partition_state(&self, state: PartitionState) {
        self.log.lock().partition_states.insert(state);
    }

    /// The number of power cuts so far.
    pub fn power_cut_count(&self) -> usize {
        self.log.lock().power_cuts.len()
    }

    /// The promise that clients of `partition` may rely on.
    pub fn promise(&self, partition: PartitionId) -> Promise {
        self.promises[partition.topic]
    }

    /// The current key of `partition` in the history. If a power cut may lose records of the partition, it gets a new key after each cut.
    pub fn key(&self, partition: PartitionId) -> Key {
        let mut log = self.log.lock();
        let era = if self.promise(partition) == Promise::Cached { log.power_cuts.len() } else { 0 };
        let next = Key(log.keys.len() as u32);
        *log.keys.entry((partition, era)).or_insert(next)
    }

    /// Reserves a unique value for a record that will be sent to `partition`.
    pub fn new_value(&self, partition: PartitionId) -> Value {
        let key = self.key(partition);
        let mut log = self.log.lock();
        let value = Value(log.next_value);
        log.next_value += 1;
        log.writers.insert(value, (partition, key));
        value
    }

    /// Reserves a unique value for a record of another topic.
    pub fn new_number(&self) -> u64 {
        let mut log = self.log.lock();
        log.next_value += 1;
        log.next_value - 1
    }

    /// Creates a process without operations.
    pub fn new_process(&self) -> Process {
        let mut log = self.log.lock();
        log.next_process += 1;
        Process(log.next_process - 1)
    }

    /// Calls `look` with the recorded data.
    pub fn with_log<R>(&self, look: impl FnOnce(&RunLog) -> R) -> R {
        look(&self.log.lock())
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Journal")
    }
}

/// A hash that differs between different traces.
pub fn trace_hash(trace: &[String]) -> u64 {
    // `DefaultHasher::new` has fixed keys, unlike the hasher of a default map.
    let mut hasher = DefaultHasher::new();
    trace.iter().for_each(|line| {
        hasher.write(line.as_bytes());
        hasher.write_u8(b'\n');
    });
    hasher.finish()
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sent_runs = |f: &mut fmt::Formatter<'_>, sent: &[SentRecord]| {
            write_runs(f, sent.iter().map(|sent| (sent.partition, sent.value, sent.offset)))
        };
        match self {
            Event::SendBegun { sent } => f.write_str("sends").and_then(|()| sent_runs(f, sent)),
            Event::SendEnded { sent, acks, .. } => {
                write!(f, "has sent (acks={acks})").and_then(|()| sent_runs(f, sent))
            }
            Event::Assigned { keys } => write!(f, "starts at any place of {keys:?}"),
            Event::PollBegun => f.write_str("polls"),
            Event::PollEnded { polled: None, .. } => f.write_str("has polled in vain"),
            Event::PollEnded { polled: Some(polled), .. } => {
                f.write_str("has polled")?;
                write_runs(f, polled.iter().map(|polled| (polled.partition, polled.value, Some(polled.offset))))
            }
            Event::Fault(name) => write!(f, "fault: {name}"),
        }
    }
}

/// Writes consecutive records as one entry: partition, first value, first offset and count.
fn write_runs(
    f: &mut fmt::Formatter<'_>,
    records: impl Iterator<Item = (PartitionId, Value, Option<i64>)>,
) -> fmt::Result {
    let mut records = records.peekable();
    while let Some((partition, first, offset)) = records.next() {
        let mut count = 1;
        let continues = |next: &(PartitionId, Value, Option<i64>), count: u64| {
            *next == (partition, Value(first.0 + count), offset.map(|offset| offset + count as i64))
        };
        while records.next_if(|next| continues(next, count)).is_some() {
            count += 1;
        }
        write!(f, " {partition}:{}", first.0)?;
        if let Some(offset) = offset {
            write!(f, "@{offset}")?;
        }
        if count > 1 {
            write!(f, "x{count}")?;
        }
    }
    Ok(())
}
