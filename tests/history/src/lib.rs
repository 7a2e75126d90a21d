//! The history checker: it judges the responses that clients received.
//!
//! A *history* is the list of all operations of clients with their results: one event for the start of an operation and one for its end.
//! The checker reads it once, reconstructs the contents of each partition's log, and reports every contradiction to the behaviour of a
//! correct log. The simulation adds events in process; tests against a real broker write the same events as JSON lines. The checker follows
//! the workload `jepsen.tests.kafka`, with differences that each file names.
//!
//! - [`event`]: the events of a history.
//! - [`history`]: the events, paired into operations.
//! - [`index`]: writers, readers and the contents of each partition.
//! - [`anomalies`]: one file per family of anomalies, and a table of all of them.
//! - [`strays`]: the anomalies that the known flaw of the older transaction protocol explains.
//! - [`measures`]: figures that are reported but not judged.
//! - [`waits`]: the time for which each fault kept clients waiting.
//! - [`report`]: the verdict.
//! - [`groups`]: the same for consumer groups and their committed offsets, which have a history of their own.
//! - [`queues`]: the same for the deliveries, acknowledgements and dead letters of queues.
//! - [`streams`]: the same for the entries and the group of a Redis stream.
//! - [`registry`]: the same for the ids and versions of the schema registry.
//! - [`replicas`]: the logs that the nodes of a cluster have on disk after the run, which must agree.
//!
//! **Architecture invariant:** the checker depends on no crate of the broker, so that it cannot share a defect with it.

pub mod anomalies;
pub mod event;
mod graph;
pub mod groups;
pub mod history;
pub mod index;
pub mod measures;
pub mod queues;
pub mod registry;
pub mod replicas;
pub mod report;
pub mod strays;
pub mod streams;
pub mod waits;

pub use anomalies::Anomaly;
pub use event::{
    Action, Ends, Event, FetchedOffset, Key, MicroOp, Offset, OffsetKey, Outcome, Process, Record, RequestKind, Send,
    SentOffset, Value,
};
pub use history::{History, Malformed};
pub use report::{Report, Shortfall, check};
