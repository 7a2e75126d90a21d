//! The log directories of brokers, and replica moves between the directories of one broker (KIP-113).

mod losses;
mod relocation;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use ottla_client::BrokerClient;
use ottla_protocol::findings::Findings;
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest, StrBytes};
use ottla_protocol::{ErrorCode, has_full_disk};

pub use self::losses::AcknowledgedLoss;
pub use self::relocation::{Error, Relocation};
use crate::topics::topic_name;
use crate::{Admin, ByPartition, Rejection, Result, TopicPartition};

/// Versions below 4 do not report disk space.
const DESCRIBE_VERSIONS: RangeInclusive<i16> = 1..=4;

const ALTER_VERSIONS: RangeInclusive<i16> = 1..=2;

const SEGMENTS_MISSING: &str =
    "the replica lacks segments: put them back and restart the node, or acknowledge the loss";

/// A log directory of a broker.
#[derive(Debug)]
pub struct LogDir {
    /// The path on the broker.
    pub path: PathBuf,
    /// True if the directory has failed. It then lists no replicas.
    pub is_offline: bool,
    /// True if the broker rejects writes to the directory for lack of disk space.
    pub is_full: bool,
    /// The usable space of the volume, if the broker reports it.
    pub free_bytes: Option<u64>,
    /// The size of the volume, if the broker reports it.
    pub capacity_bytes: Option<u64>,
    /// The replicas, in the broker's order.
    pub replicas: Vec<Replica>,
    /// Empty unless they were requested.
    pub(crate) findings: Findings,
}

/// A replica in a log directory.
#[derive(Debug)]
pub struct Replica {
    /// The replica's partition.
    pub partition: TopicPartition,
    /// The size of the log.
    pub size_bytes: u64,
    /// The lag behind the high watermark or, for a future replica, behind the current one.
    pub offset_lag: i64,
    /// True for the copy that replaces the current replica when a move to this directory completes.
    pub is_future: bool,
}

/// The location of a replica on its broker.
#[derive(Debug, Default)]
pub struct Location {
    /// The current log directory; empty if only the future replica is online.
    pub directory: PathBuf,
    /// The log directory that the replica is moving to.
    pub future: Option<PathBuf>,
}

impl Admin {
    /// Fetches the log directories of a live broker, with all replicas.
    pub async fn describe_log_dirs(&self, broker: i32) -> Result<Vec<LogDir>> {
        self.retrying(|| async { fetch_log_dirs(&self.connect_to_broker(broker).await?, false).await }).await
    }

    /// Fetches the location of each replica of a live broker.
    pub async fn locate_replicas(&self, broker: i32) -> Result<ByPartition<Location>> {
        Ok(locations(&self.describe_log_dirs(broker).await?))
    }

    /// Starts to move the replica of `partition` on `broker` to `directory`, in a single attempt. A move to the current directory cancels
    /// the one in progress. The broker responds with `REPLICA_NOT_AVAILABLE` until a reassignment has created the replica.
    pub async fn alter_replica_log_dir(&self, broker: i32, partition: &TopicPartition, directory: &Path) -> Result<()> {
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(topic_name(&partition.topic))
            .with_partitions(vec![partition.partition]);
        let target = AlterReplicaLogDir::default().with_path(StrBytes::from_string(directory.display().to_string()));
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![target.with_topics(vec![topic])]);
        let response = self.connect_to_broker(broker).await?.call(ALTER_VERSIONS, &request).await?;

        for result in response.results.iter().flat_map(|topic| &topic.partitions) {
            // The response has no room for a message.
            let lacks_segments = result.error_code == ErrorCode::PolicyViolation.code();
            let message = lacks_segments.then(|| StrBytes::from_static_str(SEGMENTS_MISSING));
            Rejection::check(result.error_code, message.as_ref())?;
        }
        Ok(())
    }
}

/// Fetches the log directories of `broker`, in a single attempt.
pub(crate) async fn fetch_log_dirs(broker: &BrokerClient, with_findings: bool) -> Result<Vec<LogDir>> {
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let request = if with_findings { Findings::request(request) } else { request };
    let response = broker.call(DESCRIBE_VERSIONS, &request).await?;
    Rejection::check(response.error_code, None)?;
    Ok(response.results.iter().map(LogDir::read).collect())
}

fn locations(log_dirs: &[LogDir]) -> ByPartition<Location> {
    let mut locations = ByPartition::<Location>::new();
    for LogDir { path, replicas, .. } in log_dirs {
        for replica in replicas {
            let location = locations.entry(replica.partition.clone()).or_default();
            if replica.is_future { location.future = Some(path.clone()) } else { location.directory = path.clone() }
        }
    }
    locations
}

impl LogDir {
    fn read(result: &DescribeLogDirsResult) -> LogDir {
        let replicas = result.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|replica| Replica {
                partition: TopicPartition::new(topic.name.as_str(), replica.partition_index),
                size_bytes: replica.partition_size.try_into().unwrap_or(0),
                offset_lag: replica.offset_lag,
                is_future: replica.is_future_key,
            })
        });
        LogDir {
            path: result.log_dir.as_str().into(),
            is_offline: result.error_code != 0,
            is_full: has_full_disk(result),
            free_bytes: result.usable_bytes.try_into().ok(),
            capacity_bytes: result.total_bytes.try_into().ok(),
            replicas: replicas.collect(),
            findings: Findings::of(result),
        }
    }
}
