//! The events of a history. An event is the start of a client's operation, or its end with the results.
//!
//! The file format is JSON, with one object per line:
//!
//! ```json
//! {"index":0,"time_ns":10,"process":1,"type":"invoke","f":"send","value":[{"send":{"key":0,"value":7,"offset":null}}]}
//! {"index":1,"time_ns":90,"process":1,"type":"ok","f":"send","value":[{"send":{"key":0,"value":7,"offset":3}}]}
//! {"index":2,"time_ns":95,"process":2,"type":"invoke","f":"poll","value":[{"poll":[]}]}
//! {"index":3,"time_ns":99,"process":2,"type":"ok","f":"poll","value":[{"poll":[{"key":0,"offset":3,"value":7}]}]}
//! {"index":4,"time_ns":99,"process":0,"type":"info","f":"fault","value":"kill -9"}
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

/// A partition under test. The workload numbers its partitions, and the checker only needs to distinguish them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(pub u32);

/// The value of a record. It is sent only once, and so identifies one send.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Value(pub u64);

/// A record's offset in its partition, as the broker reported it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Offset(pub i64);

/// A group and a partition for which transactions commit offsets. All of them must have one transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OffsetKey(pub u32);

/// A client that performs one operation at a time. After an operation of unknown outcome, another process takes its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Process(pub u32);

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {}", self.0)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "value {}", self.0)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offset {}", self.0)
    }
}

impl fmt::Display for OffsetKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offset key {}", self.0)
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {}", self.0)
    }
}

/// The type of an event: the start of an operation, or one of its possible ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The operation begins.
    Invoke,
    /// The operation succeeded, and the broker said so.
    Ok,
    /// The operation definitely did not take effect and never will. Only an error that proves this counts; a timeout or a lost connection
    /// does not.
    Fail,
    /// The operation may have taken effect, or may do so later.
    Info,
}

/// A record to be written, with its offset once that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Send {
    /// The partition.
    pub key: Key,
    /// The value.
    pub value: Value,
    /// The offset that the broker returned. `None` before the response, and with acks=0.
    pub offset: Option<Offset>,
}

/// A record that a poll returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The partition.
    pub key: Key,
    /// The offset.
    pub offset: Offset,
    /// The value.
    pub value: Value,
}

/// An offset that a transaction commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentOffset {
    /// The group and partition.
    pub key: OffsetKey,
    /// The offset. It is higher than that of every transaction that began earlier, and so identifies its transaction.
    pub value: Value,
}

/// The result of an OffsetFetch that asked for stable offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FetchedOffset {
    /// The group and partition.
    pub key: OffsetKey,
    /// The committed offset, if there is one.
    pub value: Option<Value>,
}

/// The ends of a partition, as a Fetch returned them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ends {
    /// The partition.
    pub key: Key,
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
}

/// The requests that can [stray](crate::strays) from one transaction into another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestKind {
    /// An EndTxn that commits.
    Commit,
    /// An EndTxn that aborts.
    Abort,
    /// A TxnOffsetCommit.
    Offsets,
}

/// One step of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MicroOp {
    /// One record sent.
    Send(Send),
    /// The records that one call of poll returned, in that order.
    Poll(Vec<Record>),
    /// One offset sent to a transaction.
    SendOffset(SentOffset),
    /// One committed offset that a poll fetched.
    FetchOffset(FetchedOffset),
    /// The ends of one partition that a poll saw.
    Ends(Ends),
}

/// The operation itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase")]
pub enum Action {
    /// The process reads exactly these keys from now on.
    Assign {
        /// The complete new set.
        keys: Vec<Key>,
        /// True if it starts from the beginning of each key; otherwise it continues at its positions.
        seek_to_start: bool,
    },
    /// The process joins a group for these keys, and reads those that the group assigns to it.
    Subscribe {
        /// The complete new set.
        keys: Vec<Key>,
    },
    /// Records sent outside of a transaction, in this order. Each has an outcome of its own: an offset means that it was written.
    Send(Vec<MicroOp>),
    /// Records read outside of a transaction.
    Poll(Vec<MicroOp>),
    /// A transaction. All of its sends have the same outcome.
    Txn(Vec<MicroOp>),
    /// One request of a transaction in the older protocol, as a process of its own. The outcome is `Fail` if it was refused, and `Ok` after
    /// any other response, because it has then taken effect or never will.
    Request {
        /// The process of the transaction. It must have only one producer id and epoch.
        producer: Process,
        /// The event with which the transaction began.
        transaction: u64,
        /// The request.
        kind: RequestKind,
    },
    /// The process closes its clients and does nothing more.
    Crash,
    /// An injected fault with its name. It is not an operation.
    Fault(String),
    /// All faults are over, and the brokers have recovered. It is not an operation.
    Heal {
        /// The longest time for which a transaction may stay open from now on, until the next fault.
        open_ns_max: u64,
    },
}

impl Action {
    /// True unless this is the beginning or the end of faults.
    pub fn is_operation(&self) -> bool {
        !matches!(self, Self::Fault(_) | Self::Heal { .. })
    }

    /// The steps of a `Send`, `Poll` or `Txn`; empty for the others.
    pub fn micro_ops(&self) -> &[MicroOp] {
        match self {
            Self::Send(micro_ops) | Self::Poll(micro_ops) | Self::Txn(micro_ops) => micro_ops,
            Self::Assign { .. }
            | Self::Subscribe { .. }
            | Self::Request { .. }
            | Self::Crash
            | Self::Fault(_)
            | Self::Heal { .. } => &[],
        }
    }

    /// The records sent, in order.
    pub fn sends(&self) -> impl Iterator<Item = &Send> {
        self.micro_ops().iter().filter_map(|micro_op| match micro_op {
            MicroOp::Send(send) => Some(send),
            _ => None,
        })
    }

    /// The records polled, in order.
    pub fn polled(&self) -> impl Iterator<Item = &Record> {
        self.micro_ops().iter().flat_map(|micro_op| match micro_op {
            MicroOp::Poll(records) => records.iter(),
            _ => [].iter(),
        })
    }

    /// The offsets sent to the transaction.
    pub fn sent_offsets(&self) -> impl Iterator<Item = &SentOffset> {
        self.micro_ops().iter().filter_map(|micro_op| match micro_op {
            MicroOp::SendOffset(sent) => Some(sent),
            _ => None,
        })
    }

    /// The committed offsets fetched.
    pub fn fetched_offsets(&self) -> impl Iterator<Item = &FetchedOffset> {
        self.micro_ops().iter().filter_map(|micro_op| match micro_op {
            MicroOp::FetchOffset(fetched) => Some(fetched),
            _ => None,
        })
    }

    /// The ends of partitions seen.
    pub fn ends(&self) -> impl Iterator<Item = &Ends> {
        self.micro_ops().iter().filter_map(|micro_op| match micro_op {
            MicroOp::Ends(ends) => Some(ends),
            _ => None,
        })
    }
}

/// One event of a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The event's number, counted from 0.
    pub index: u64,
    /// The time, in nanoseconds of a monotonic clock.
    pub time_ns: u64,
    /// The process.
    pub process: Process,
    /// The start of the operation, or its outcome.
    #[serde(rename = "type")]
    pub outcome: Outcome,
    /// The operation. The end of an operation contains its results, even if the outcome is unknown: an offset or a record that was seen
    /// counts in any case.
    #[serde(flatten)]
    pub action: Action,
    /// Keys that a group assigned or revoked during the operation. Positions in them may jump inside it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rebalance_keys: Vec<Key>,
    /// The client library's error message, for people only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(action: Action) {
        let event = Event {
            index: 3,
            time_ns: 17,
            process: Process(2),
            outcome: Outcome::Info,
            action,
            rebalance_keys: vec![Key(4)],
            error: Some("timed out".into()),
        };
        let line = serde_json::to_string(&event).unwrap();
        assert_eq!(serde_json::from_str::<Event>(&line).unwrap(), event, "{line}");
    }

    #[test]
    fn every_action_survives_its_json_form() {
        let send = MicroOp::Send(Send { key: Key(1), value: Value(2), offset: None });
        let poll = MicroOp::Poll(vec![Record { key: Key(1), offset: Offset(3), value: Value(2) }]);
        round_trip(Action::Assign { keys: vec![Key(1)], seek_to_start: true });
        round_trip(Action::Subscribe { keys: vec![] });
        round_trip(Action::Send(vec![send.clone()]));
        round_trip(Action::Poll(vec![poll.clone()]));
        round_trip(Action::Txn(vec![send, poll]));
        round_trip(Action::Txn(vec![MicroOp::SendOffset(SentOffset { key: OffsetKey(1), value: Value(2) })]));
        round_trip(Action::Poll(vec![
            MicroOp::FetchOffset(FetchedOffset { key: OffsetKey(1), value: None }),
            MicroOp::Ends(Ends { key: Key(1), last_stable_offset: Offset(2), high_watermark: Offset(3) }),
        ]));
        round_trip(Action::Request { producer: Process(1), transaction: 2, kind: RequestKind::Abort });
        round_trip(Action::Heal { open_ns_max: 5 });
        round_trip(Action::Crash);
        round_trip(Action::Fault("kill -9".into()));
    }

    #[test]
    fn reads_the_line_that_the_module_documents() {
        let line = r#"{"index":3,"time_ns":99,"process":2,"type":"ok","f":"poll",
                       "value":[{"poll":[{"key":0,"offset":3,"value":7}]}]}"#;
        let event: Event = serde_json::from_str(line).unwrap();
        let polled: Vec<_> = event.action.polled().copied().collect();
        assert_eq!(polled, [Record { key: Key(0), offset: Offset(3), value: Value(7) }]);
    }
}
