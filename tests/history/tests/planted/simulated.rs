//! A simulated, correct broker with clients. They write histories without anomalies from a seed, and a test may then add one.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Action, History, Key, MicroOp, Offset, Outcome, Process, Record, Send, Value};

use crate::random::Random;

const KEYS: u32 = 3;
const PRODUCERS: u32 = 4;
const CONSUMERS: u32 = 3;

/// A run that is still going on.
pub(crate) struct Run {
    pub(crate) history: History,
    logs: BTreeMap<Key, BTreeMap<Offset, Value>>,
    ends: BTreeMap<Key, Offset>,
    positions: BTreeMap<(Process, Key), Offset>,
    under_way: BTreeMap<Process, Action>,
    next_value: u64,
    next_process: u32,
    time_ns: u64,
    random: Random,
}

impl Run {
    /// Creates a run that has performed some hundred steps and one fault, with all clients idle.
    pub(crate) fn new(seed: u64) -> Self {
        let mut run = Self {
            history: History::new(),
            logs: BTreeMap::new(),
            ends: BTreeMap::new(),
            positions: BTreeMap::new(),
            under_way: BTreeMap::new(),
            next_value: 0,
            next_process: PRODUCERS + CONSUMERS,
            time_ns: 0,
            random: Random(seed),
        };
        run.fault();
        run.go_on();
        run
    }

    /// Performs some hundred interleaved steps of all clients, and ends all operations.
    pub(crate) fn go_on(&mut self) {
        let mut producers: Vec<_> = (0..PRODUCERS).map(Process).collect();
        for _ in 0..300 {
            if self.one_in(3) {
                let process = Process(PRODUCERS + self.random.below(CONSUMERS));
                self.step_consumer(process);
            } else {
                let slot = self.random.below(PRODUCERS) as usize;
                self.step_producer(&mut producers[slot]);
            }
        }
        for process in self.under_way.keys().copied().collect::<Vec<_>>() {
            self.finish(process, Outcome::Ok);
        }
    }

    /// Reads everything from the start with a new consumer, and ends the run.
    pub(crate) fn drain(mut self) -> History {
        let process = self.process();
        for key in self.logs.keys().copied().collect::<Vec<_>>() {
            while self.ends[&key] > self.position(process, key) {
                self.poll(process, key);
            }
        }
        self.history
    }

    pub(crate) fn fault(&mut self) {
        let time_ns = self.tick();
        self.history.fault(time_ns, "kill -9").expect("a fault is always admitted");
    }

    /// Ends the faults. A transaction may stay open for `open_max` from now on.
    pub(crate) fn heal(&mut self, open_max: Duration) {
        let time_ns = self.tick();
        self.history.heal(time_ns, open_max).expect("the end of faults is always admitted");
    }

    /// Lets `span` pass.
    pub(crate) fn wait(&mut self, span: Duration) {
        self.time_ns += span.as_nanos() as u64;
    }

    /// Creates a process without operations.
    pub(crate) fn process(&mut self) -> Process {
        self.next_process += 1;
        Process(self.next_process - 1)
    }

    /// Returns a value that was never sent.
    pub(crate) fn value(&mut self) -> Value {
        self.next_value += 1;
        Value(self.next_value - 1)
    }

    pub(crate) fn invoke(&mut self, process: Process, action: Action) {
        let time_ns = self.tick();
        self.history.invoke(time_ns, process, action).expect("the run is well formed");
    }

    pub(crate) fn complete(&mut self, process: Process, outcome: Outcome, action: Action) {
        let time_ns = self.tick();
        self.history.complete(time_ns, process, outcome, action).expect("the run is well formed");
    }

    /// Records the start and the end of one operation.
    pub(crate) fn perform(&mut self, process: Process, outcome: Outcome, action: Action) {
        self.invoke(process, begun(&action));
        self.complete(process, outcome, action);
    }

    /// Reserves the next offset of `key` for a later call of [`put`](Self::put).
    pub(crate) fn reserve(&mut self, key: Key) -> Offset {
        let end = self.ends.entry(key).or_insert(Offset(0));
        let offset = *end;
        end.0 += 1;
        self.logs.entry(key).or_default();
        offset
    }

    pub(crate) fn put(&mut self, key: Key, offset: Offset, value: Value) {
        self.logs.entry(key).or_default().insert(offset, value);
    }

    pub(crate) fn append(&mut self, key: Key, value: Value) -> Offset {
        let offset = self.reserve(key);
        self.put(key, offset, value);
        offset
    }

    pub(crate) fn remove(&mut self, key: Key, offset: Offset) {
        let removed = self.logs.get_mut(&key).and_then(|log| log.remove(&offset));
        assert!(removed.is_some(), "nothing to remove");
    }

    /// At most `count` records of the log from `offset` on.
    pub(crate) fn records(&self, key: Key, offset: Offset, count: usize) -> Vec<Record> {
        let range = self.logs[&key].range(offset..).take(count);
        range.map(|(&offset, &value)| Record { key, offset, value }).collect()
    }

    /// Sends a record from a new process. It is appended and acknowledged.
    pub(crate) fn send(&mut self, key: Key) -> Send {
        let process = self.process();
        let value = self.value();
        let send = Send { key, value, offset: Some(self.append(key, value)) };
        self.perform(process, Outcome::Ok, Action::Send(vec![MicroOp::Send(send)]));
        send
    }

    /// Polls the records at the position of `process`, and moves the position.
    pub(crate) fn poll(&mut self, process: Process, key: Key) {
        let records = self.records(key, self.position(process, key), 5);
        let past = records.last().map_or(self.ends[&key], |last| Offset(last.offset.0 + 1));
        self.positions.insert((process, key), past);
        self.perform(process, Outcome::Ok, polled(records));
    }

    pub(crate) fn position(&self, process: Process, key: Key) -> Offset {
        self.positions.get(&(process, key)).copied().unwrap_or(Offset(0))
    }

    fn step_consumer(&mut self, process: Process) {
        let key = Key(self.random.below(KEYS));
        if self.logs.contains_key(&key) {
            self.poll(process, key);
        }
    }

    /// Begins an operation, or ends it with a random outcome. After an unknown outcome, another process takes its place.
    fn step_producer(&mut self, process: &mut Process) {
        if !self.under_way.contains_key(process) {
            let count = 1 + self.random.below(3);
            let sends = (0..count).map(|_| {
                let (key, value) = (Key(self.random.below(KEYS)), self.value());
                MicroOp::Send(Send { key, value, offset: None })
            });
            let action = Action::Send(sends.collect());
            self.invoke(*process, action.clone());
            self.under_way.insert(*process, action);
        } else if self.one_in(10) {
            self.finish(*process, Outcome::Info);
            *process = self.process();
        } else if self.one_in(10) {
            self.finish(*process, Outcome::Fail);
        } else {
            self.finish(*process, Outcome::Ok);
        }
    }

    fn finish(&mut self, process: Process, outcome: Outcome) {
        let Some(Action::Send(mut micro_ops)) = self.under_way.remove(&process) else { return };
        for micro_op in &mut micro_ops {
            let MicroOp::Send(send) = micro_op else { continue };
            if outcome == Outcome::Ok || (outcome == Outcome::Info && self.one_in(2)) {
                let offset = self.append(send.key, send.value);
                send.offset = (outcome == Outcome::Ok).then_some(offset);
            }
        }
        self.complete(process, outcome, Action::Send(micro_ops));
    }

    fn tick(&mut self) -> u64 {
        self.time_ns += 1_000_000;
        self.time_ns
    }

    fn one_in(&mut self, n: u32) -> bool {
        self.random.below(n) == 0
    }
}

/// The action of a poll that returned `records`.
pub(crate) fn polled(records: Vec<Record>) -> Action {
    Action::Poll(vec![MicroOp::Poll(records)])
}

/// `action` without its results, for the start of the operation.
fn begun(action: &Action) -> Action {
    let forget = |micro_op: &MicroOp| match micro_op {
        MicroOp::Send(send) => MicroOp::Send(Send { offset: None, ..*send }),
        MicroOp::SendOffset(sent) => MicroOp::SendOffset(*sent),
        MicroOp::Poll(_) | MicroOp::FetchOffset(_) | MicroOp::Ends(_) => MicroOp::Poll(Vec::new()),
    };
    match action {
        Action::Send(micro_ops) => Action::Send(micro_ops.iter().map(forget).collect()),
        Action::Poll(micro_ops) => Action::Poll(micro_ops.iter().map(forget).collect()),
        Action::Txn(micro_ops) => Action::Txn(micro_ops.iter().map(forget).collect()),
        other => other.clone(),
    }
}
