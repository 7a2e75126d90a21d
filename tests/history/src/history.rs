//! The events of a history. Their form is checked when they are added, and they are paired into operations.
//!
//! This module defines a well-formed history. It does not know how a log must behave; that is the subject of
//! [`anomalies`](crate::anomalies).

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Write};
use std::time::Duration;

use crate::event::{Action, Event, Key, Outcome, Process, Value};

/// Reasons why a history cannot be checked. They are faults of the recorder, not of the broker.
#[derive(Debug, thiserror::Error)]
pub enum Malformed {
    /// A line could not be read.
    #[error("read line {line}")]
    Read {
        /// The line's number, counted from 1.
        line: usize,
        /// The cause.
        source: io::Error,
    },
    /// A line does not contain an event.
    #[error("parse line {line}")]
    Parse {
        /// The line's number, counted from 1.
        line: usize,
        /// The cause.
        source: serde_json::Error,
    },
    /// Events are not numbered from 0 without gaps.
    #[error("event {index} stands where event {expected} should")]
    Index {
        /// The event's number.
        index: u64,
        /// The expected number.
        expected: u64,
    },
    /// The clock went back.
    #[error("event {index} is earlier than the one before it")]
    Time {
        /// The event.
        index: u64,
    },
    /// A process began an operation before it had ended the previous one.
    #[error("event {index}: process {process:?} has an operation under way")]
    Busy {
        /// The event.
        index: u64,
        /// The process.
        process: Process,
    },
    /// A process ended an operation that it had not begun.
    #[error("event {index}: process {process:?} has begun nothing")]
    Idle {
        /// The event.
        index: u64,
        /// The process.
        process: Process,
    },
    /// The end of an operation does not match its start.
    #[error("event {index} ends another operation than event {invoked} began")]
    Mismatch {
        /// The event of the end.
        index: u64,
        /// The event of the start.
        invoked: u64,
    },
    /// A value was sent to a key twice, so that it no longer identifies one send.
    #[error("event {index} sends {value} to {key} a second time")]
    ValueReused {
        /// The event.
        index: u64,
        /// The partition.
        key: Key,
        /// The value.
        value: Value,
    },
}

/// An operation: its start, and its end if that was recorded.
#[derive(Debug)]
pub struct Operation<'h> {
    invocation: &'h Event,
    completion: Option<&'h Event>,
}

impl<'h> Operation<'h> {
    /// The process that performed it.
    pub fn process(&self) -> Process {
        self.invocation.process
    }

    /// The outcome. It is unknown for an operation without an end.
    pub fn outcome(&self) -> Outcome {
        self.completion.map_or(Outcome::Info, |completion| completion.outcome)
    }

    /// The operation itself, with its results if it has ended.
    pub fn action(&self) -> &'h Action {
        &self.completion.unwrap_or(self.invocation).action
    }

    /// The event with the most information: the end, or else the start.
    pub fn event(&self) -> &'h Event {
        self.completion.unwrap_or(self.invocation)
    }

    /// The event of its start.
    pub fn invocation(&self) -> &'h Event {
        self.invocation
    }

    /// True if the operation definitely succeeded.
    pub fn is_ok(&self) -> bool {
        self.outcome() == Outcome::Ok
    }
}

/// All operations of clients in one run, in order.
#[derive(Debug, Default)]
pub struct History {
    events: Vec<Event>,
    /// The index of the start event of each process with an operation under way.
    under_way: BTreeMap<Process, usize>,
    values_sent: BTreeSet<(Key, Value)>,
}

impl History {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads JSON lines; blank lines are skipped.
    pub fn read(lines: impl BufRead) -> Result<Self, Malformed> {
        let mut history = Self::new();
        for (number, line) in (1..).zip(lines.lines()) {
            let line = line.map_err(|source| Malformed::Read { line: number, source })?;
            if line.trim().is_empty() {
                continue;
            }
            history.push(serde_json::from_str(&line).map_err(|source| Malformed::Parse { line: number, source })?)?;
        }
        Ok(history)
    }

    /// Writes JSON lines in the format that [`read`](Self::read) accepts.
    pub fn write(&self, mut out: impl Write) -> io::Result<()> {
        for event in &self.events {
            serde_json::to_writer(&mut out, event)?;
            out.write_all(b"\n")?;
        }
        out.flush()
    }

    /// All events, in order.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Records that `process` begins `action`.
    pub fn invoke(&mut self, time_ns: u64, process: Process, action: Action) -> Result<(), Malformed> {
        self.push(self.next_event(time_ns, process, Outcome::Invoke, action))
    }

    /// Records the end of the operation that `process` has begun. `action` is that of the start, with the results filled in.
    pub fn complete(
        &mut self,
        time_ns: u64,
        process: Process,
        outcome: Outcome,
        action: Action,
    ) -> Result<(), Malformed> {
        self.push(self.next_event(time_ns, process, outcome, action))
    }

    /// Records that the fault `name` was injected.
    pub fn fault(&mut self, time_ns: u64, name: impl Into<String>) -> Result<(), Malformed> {
        self.push(self.next_event(time_ns, Process(0), Outcome::Info, Action::Fault(name.into())))
    }

    /// Records that all faults are over, and that no transaction may stay open for longer than `open_max` until the next one.
    pub fn heal(&mut self, time_ns: u64, open_max: Duration) -> Result<(), Malformed> {
        let open_ns_max = u64::try_from(open_max.as_nanos()).unwrap_or(u64::MAX);
        self.push(self.next_event(time_ns, Process(0), Outcome::Info, Action::Heal { open_ns_max }))
    }

    /// Appends `event`. Errors: the history would not be well formed.
    pub fn push(&mut self, event: Event) -> Result<(), Malformed> {
        let expected = self.events.len() as u64;
        if event.index != expected {
            return Err(Malformed::Index { index: event.index, expected });
        }
        if self.events.last().is_some_and(|last| last.time_ns > event.time_ns) {
            return Err(Malformed::Time { index: event.index });
        }
        match (&event.action, event.outcome) {
            (action, _) if !action.is_operation() => {}
            (_, Outcome::Invoke) => self.admit_invocation(&event)?,
            (_, Outcome::Ok | Outcome::Fail | Outcome::Info) => self.admit_completion(&event)?,
        }
        self.events.push(event);
        Ok(())
    }

    /// All operations, in the order of their start. One without an end has an unknown outcome.
    pub fn operations(&self) -> Vec<Operation<'_>> {
        let mut operations: Vec<Operation<'_>> = Vec::new();
        let mut under_way = BTreeMap::new();
        for event in &self.events {
            match (&event.action, event.outcome) {
                (action, _) if !action.is_operation() => {}
                (_, Outcome::Invoke) => {
                    under_way.insert(event.process, operations.len());
                    operations.push(Operation { invocation: event, completion: None });
                }
                (_, Outcome::Ok | Outcome::Fail | Outcome::Info) => {
                    let begun = under_way.remove(&event.process).expect("push admits no end without a beginning");
                    operations[begun].completion = Some(event);
                }
            }
        }
        operations
    }

    /// The number of injected faults.
    pub fn fault_count(&self) -> usize {
        self.events.iter().filter(|event| matches!(event.action, Action::Fault(_))).count()
    }

    fn next_event(&self, time_ns: u64, process: Process, outcome: Outcome, action: Action) -> Event {
        let index = self.events.len() as u64;
        Event { index, time_ns, process, outcome, action, rebalance_keys: Vec::new(), error: None }
    }

    fn admit_invocation(&mut self, event: &Event) -> Result<(), Malformed> {
        if self.under_way.contains_key(&event.process) {
            return Err(Malformed::Busy { index: event.index, process: event.process });
        }
        for send in event.action.sends() {
            if !self.values_sent.insert((send.key, send.value)) {
                return Err(Malformed::ValueReused { index: event.index, key: send.key, value: send.value });
            }
        }
        self.under_way.insert(event.process, self.events.len());
        Ok(())
    }

    fn admit_completion(&mut self, event: &Event) -> Result<(), Malformed> {
        let Some(begun) = self.under_way.remove(&event.process) else {
            return Err(Malformed::Idle { index: event.index, process: event.process });
        };
        let invocation = &self.events[begun];
        let same_function = std::mem::discriminant(&invocation.action) == std::mem::discriminant(&event.action);
        let sends = |action: &Action| action.sends().map(|send| (send.key, send.value)).collect::<Vec<_>>();
        if !same_function || sends(&invocation.action) != sends(&event.action) {
            return Err(Malformed::Mismatch { index: event.index, invoked: invocation.index });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{MicroOp, Send};

    fn send(value: u64) -> Action {
        Action::Send(vec![MicroOp::Send(Send { key: Key(0), value: Value(value), offset: None })])
    }

    #[test]
    fn an_operation_without_an_end_is_of_unknown_outcome() {
        let mut history = History::new();
        history.invoke(1, Process(1), send(7)).unwrap();
        let operations = history.operations();
        assert_eq!(operations.len(), 1);
        assert_eq!(operations[0].outcome(), Outcome::Info);
    }

    #[test]
    fn a_process_does_one_thing_at_a_time() {
        let mut history = History::new();
        history.invoke(1, Process(1), send(7)).unwrap();
        assert!(matches!(history.invoke(2, Process(1), send(8)), Err(Malformed::Busy { .. })));
        assert!(matches!(history.complete(2, Process(2), Outcome::Ok, send(7)), Err(Malformed::Idle { .. })));
    }

    #[test]
    fn the_end_of_an_operation_must_match_its_start() {
        let mut history = History::new();
        history.invoke(1, Process(1), send(7)).unwrap();
        assert!(matches!(history.complete(2, Process(1), Outcome::Ok, send(8)), Err(Malformed::Mismatch { .. })));
    }

    #[test]
    fn a_value_must_be_sent_only_once() {
        let mut history = History::new();
        history.invoke(1, Process(1), send(7)).unwrap();
        assert!(matches!(history.invoke(2, Process(2), send(7)), Err(Malformed::ValueReused { .. })));
    }

    #[test]
    fn time_does_not_go_back() {
        let mut history = History::new();
        history.fault(5, "pause").unwrap();
        assert!(matches!(history.fault(4, "pause"), Err(Malformed::Time { index: 1 })));
    }

    #[test]
    fn a_written_history_can_be_read_back() {
        let mut history = History::new();
        history.invoke(1, Process(1), send(7)).unwrap();
        history.fault(2, "kill -9").unwrap();
        history.complete(3, Process(1), Outcome::Info, send(7)).unwrap();
        let mut file = Vec::new();
        history.write(&mut file).unwrap();
        assert_eq!(History::read(file.as_slice()).unwrap().events(), history.events());
    }

    #[test]
    fn a_malformed_line_is_reported_by_its_number() {
        let error = History::read("\n{\"index\":0}\n".as_bytes()).unwrap_err();
        assert!(matches!(error, Malformed::Parse { line: 2, .. }));
    }
}
