//! Jobs for these tests, and the state of a queue.

use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, anyhow, bail, ensure};
use bytes::Bytes;
use ottla_base::{PartitionIndex, Timestamp, TopicId};
use ottla_protocol::queue::{self, QueueAction, QueueCommand, QueueReply, QueueStatus};
use ottla_records::{BatchBuilder, Compression};
use testkit::{Client, OttlaCli, requests};

/// The jobs in each batch of [`add_numbered`].
const BATCH_JOBS: u64 = 100;

/// Runs a command line of `ottla` whose arguments have no spaces, and returns its output.
pub(crate) fn ottla(bootstrap: &str, line: &str, input: &str) -> Result<String> {
    OttlaCli::new(bootstrap).run(&line.split(' ').collect::<Vec<_>>(), input.as_bytes())
}

/// The machine's wall clock, by which nodes deliver delayed jobs and client programs stamp their events.
#[expect(clippy::disallowed_methods, reason = "due times are real times")]
pub(super) fn wall_ns() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set").as_nanos() as u64
}

pub(crate) fn wall_ms() -> u64 {
    wall_ns() / 1_000_000
}

/// The state of the queue that the group `name` has in a partition of the topic `name`.
pub(super) fn status(leader: SocketAddr, name: &str, partition: i32) -> Result<QueueStatus> {
    let mut client = Client::connect(leader)?;
    let topic_id = TopicId(ottla_base::Uuid(requests::topic_id(&mut client, name)?.into_bytes()));
    let (group_id, partition) = (name.to_owned(), PartitionIndex(partition));
    let request = queue::request_of(&[QueueCommand { group_id, topic_id, partition, action: QueueAction::Describe }]);
    let results =
        queue::results_of(&client.call(2, &request)?).ok_or_else(|| anyhow!("the response has no results"))?;
    match &results[..] {
        [Ok(QueueReply::Status(status))] => Ok(QueueStatus::clone(status)),
        other => bail!("{name}-{partition:?}: {other:?}"),
    }
}

/// True if every job of the queue is accepted, or is given up and has its dead letter.
pub(super) fn is_drained(status: &QueueStatus) -> bool {
    status.waiting + status.active + status.retrying + status.delayed + status.dying == 0
}

/// Adds `count` jobs of 100 bytes to partition 0, in compressed batches. `job` gives the number and the due time of the job at each index.
pub(super) fn add_numbered(
    client: &mut Client,
    topic: &str,
    count: u64,
    job: impl Fn(u64) -> (u64, Option<u64>),
) -> Result<()> {
    for first in (0..count).step_by(BATCH_JOBS as usize) {
        let end = count.min(first + BATCH_JOBS);
        // The last batch waits for the disk, and so for all others.
        let request = requests::produce(topic, 0, batch((first..end).map(&job)), if end == count { -1 } else { 1 });
        let response = client.call(requests::PRODUCE_VERSION, &request)?;
        let result = &response.responses[0].partition_responses[0];
        ensure!(result.error_code == 0, "{result:?}");
    }
    Ok(())
}

fn batch(jobs: impl Iterator<Item = (u64, Option<u64>)>) -> Bytes {
    let (mut builder, now) = (BatchBuilder::new(Compression::Lz4), Timestamp(wall_ms() as i64));
    for (number, due_ms) in jobs {
        let due_ms = due_ms.map(|due_ms| due_ms.to_string());
        let header = due_ms.as_ref().map(|due_ms| ("ottla-deliver-at", Some(due_ms.as_bytes())));
        builder.append_with_headers(now, None, Some(format!("{number:<100}").as_bytes()), header.as_slice());
    }
    builder.build().bytes()
}

/// The number with which the value of a job begins.
pub(super) fn number(value: &[u8]) -> u64 {
    let first = str::from_utf8(value).ok().and_then(|text| text.split(' ').next()?.parse().ok());
    first.unwrap_or_else(|| panic!("no job has the value {}", value.escape_ascii()))
}
