//! The clients of queues.
//!
//! - `job.rs`: the bytes of a job. `producer.rs` writes jobs: plain, delayed, with priorities or unique ids, and in transactions.
//! - `worker.rs` decides what becomes of each job, and stalls, leaves and dies. `membership.rs`: its heartbeats.
//! - `session.rs`: its share session with one node. `messages.rs` builds the requests and checks the responses.
//! - `taker.rs`: a worker without a session, which repeats its takes.
//! - `letters.rs` reads dead letters, and redrives or removes some. `commands.rs` configures groups and asks leaders about their queues.
//! - `operator.rs` cancels and promotes jobs, and pauses queues. `scheduler.rs` sets and deletes schedules.
//! - `ledger.rs`: the history that all of them write.

pub(crate) mod commands;
mod job;
mod ledger;
mod letters;
mod membership;
mod messages;
mod operator;
mod producer;
mod scheduler;
mod session;
mod taker;
mod worker;

use std::time::Duration;

use history::queues::{Group, Place};
use history::{Key, Offset};
use ottla_protocol::ErrorCode;

pub(crate) use ledger::Ledger;
pub(crate) use letters::LetterReader;
pub(crate) use operator::QueueOperator;
pub(crate) use producer::JobProducer;
pub(crate) use scheduler::Scheduler;
pub(crate) use taker::Taker;
pub(crate) use worker::Worker;

use crate::journal::PartitionId;

/// The topic of the jobs. It is the first of its world.
pub(crate) const TOPIC: &str = "jobs";

/// The name of a group's dead-letter topic.
pub(crate) fn dead_letter_topic(group: Group) -> String {
    format!("dlq.{}", group_id(group))
}

/// A time in the unit of the history.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("runs take minutes")
}

fn group_id(group: Group) -> String {
    format!("workers-{}", group.0)
}

fn partition_id(partition: i32) -> PartitionId {
    PartitionId { topic: 0, partition }
}

fn key(partition: i32) -> Key {
    Key(partition.unsigned_abs())
}

fn place(group: Group, partition: i32, offset: i64) -> Place {
    Place { group, key: key(partition), offset: Offset(offset) }
}

fn error_code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}
