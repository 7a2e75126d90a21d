//! [`DiskUsage`]: the disk space of a log directory, and the topics that use it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;

use ottla_protocol::findings::Findings;
use schemars::JsonSchema;
use serde::Serialize;

use crate::log_dirs::LogDir;

/// The number of topics that are listed for each directory.
const LARGEST_TOPICS: usize = 3;

/// The disk usage of one log directory.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct DiskUsage {
    /// The directory's broker.
    pub broker: i32,
    /// The directory's path on the broker.
    pub path: PathBuf,
    /// True if the directory has failed.
    pub offline: bool,
    /// True if the broker rejects writes to the directory for lack of disk space.
    pub full: bool,
    /// The usable space of the volume, if the broker reports it.
    pub free_bytes: Option<u64>,
    /// The size of the volume, if the broker reports it.
    pub capacity_bytes: Option<u64>,
    /// The size of all replicas in the directory.
    pub topic_bytes: u64,
    /// The largest topics, in descending order.
    pub largest_topics: Vec<TopicSize>,
    /// The stray directories and the corrupt replicas.
    #[serde(skip)]
    pub findings: Findings,
}

/// The size of a topic's replicas in one log directory.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct TopicSize {
    /// The topic's name.
    pub topic: String,
    /// The size.
    pub bytes: u64,
}

impl DiskUsage {
    pub(super) fn new(broker: i32, log_dir: &LogDir) -> DiskUsage {
        let mut sizes = BTreeMap::<&str, u64>::new();
        for replica in log_dir.replicas.iter().filter(|replica| replica.size_bytes > 0) {
            *sizes.entry(&replica.partition.topic).or_default() += replica.size_bytes;
        }
        let mut topics =
            Vec::from_iter(sizes.into_iter().map(|(topic, bytes)| TopicSize { topic: topic.to_owned(), bytes }));
        topics.sort_by_key(|topic| Reverse(topic.bytes));
        DiskUsage {
            broker,
            path: log_dir.path.clone(),
            offline: log_dir.is_offline,
            full: log_dir.is_full,
            free_bytes: log_dir.free_bytes,
            capacity_bytes: log_dir.capacity_bytes,
            topic_bytes: topics.iter().map(|topic| topic.bytes).sum(),
            largest_topics: topics.into_iter().take(LARGEST_TOPICS).collect(),
            findings: log_dir.findings.clone(),
        }
    }
}
