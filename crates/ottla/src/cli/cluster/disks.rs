//! The log directories of the brokers: their room, and the topics that hold it.

use std::cmp::Reverse;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::has_full_disk;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use serde::Serialize;

use super::describe::Broker;
use crate::cli::connect::Session;
use crate::cli::log_dirs::log_dirs;
use crate::cli::output::size;

/// The time that a broker has to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The number of topics that are named for each directory.
const LARGEST_TOPICS: usize = 3;

/// One log directory of a broker.
#[derive(Debug, Serialize)]
pub(super) struct Directory {
    broker: i32,
    path: String,
    offline: bool,
    full: bool,
    free_bytes: Option<u64>,
    capacity_bytes: Option<u64>,
    /// The bytes of all topics.
    topic_bytes: u64,
    largest_topics: Vec<TopicSize>,
}

#[derive(Debug, Serialize)]
struct TopicSize {
    topic: String,
    bytes: u64,
}

/// The directories of the brokers that tell of them. A broker that does not answer is a problem of its own.
pub(super) async fn directories(session: &Session, brokers: &[Broker], unreachable: &[i32]) -> Vec<Directory> {
    let ask = async |broker: i32| {
        let client = match brokers {
            // The only broker is the one that responds, whatever address it advertises.
            [_] => session.cluster.any().await.ok()?,
            _ => session.cluster.broker(BrokerId(broker)).await.ok()??,
        };
        Some(log_dirs(&client).await.ok()?.into_iter().map(move |found| Directory::of(broker, &found)))
    };
    let running = brokers.iter().filter(|broker| !broker.fenced && !unreachable.contains(&broker.broker));
    let answers = join_all(running.map(|broker| timer::timeout(TIMEOUT, ask(broker.broker)))).await;
    answers.into_iter().filter_map(|answer| answer.ok()?).flatten().collect()
}

impl Directory {
    fn of(broker: i32, found: &DescribeLogDirsResult) -> Directory {
        let sizes = found.topics.iter().map(|topic| TopicSize {
            topic: topic.name.to_string(),
            bytes: topic.partitions.iter().filter_map(|replica| u64::try_from(replica.partition_size).ok()).sum(),
        });
        let mut topics: Vec<_> = sizes.filter(|topic| topic.bytes > 0).collect();
        topics.sort_by_key(|topic| Reverse(topic.bytes));
        Directory {
            broker,
            path: found.log_dir.to_string(),
            offline: found.error_code != 0,
            full: has_full_disk(found),
            free_bytes: found.usable_bytes.try_into().ok(),
            capacity_bytes: found.total_bytes.try_into().ok(),
            topic_bytes: topics.iter().map(|topic| topic.bytes).sum(),
            largest_topics: topics.into_iter().take(LARGEST_TOPICS).collect(),
        }
    }

    /// The directory's problem, with what to do, if it has one.
    pub(super) fn problem(&self) -> Option<String> {
        let Directory { broker, path, .. } = self;
        if self.offline {
            return Some(format!(
                "log directory {path} of broker {broker} is offline: see its log, repair the disk and restart it"
            ));
        }
        if !self.full {
            return None;
        }
        let named = self.largest_topics.iter().map(|TopicSize { topic, bytes }| format!("{topic} {}", size(*bytes)));
        let holders = match self.topic_bytes {
            0 => "no topic holds the room, so remove other files".to_owned(),
            bytes => format!(
                "topics hold {} ({}); shorten their retention, or use `ottla topic delete-records`",
                size(bytes),
                named.collect::<Vec<_>>().join(", ")
            ),
        };
        let (free, capacity) = (size(self.free_bytes.unwrap_or(0)), size(self.capacity_bytes.unwrap_or(0)));
        Some(format!(
            "the disk of {path} on broker {broker} is full and takes no records ({free} of {capacity} free, see \
             log.dir.min.free.bytes): {holders}"
        ))
    }
}
