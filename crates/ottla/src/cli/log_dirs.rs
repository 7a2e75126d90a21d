//! Asks a broker for its log directories and the replicas in them, and to move replicas between them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use ottla_client::{BrokerClient, Topics};
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_protocol::messages::{AlterReplicaLogDirsRequest, BrokerId, DescribeLogDirsRequest, StrBytes};

use super::connect::Session;
use super::partition::Name;
use super::refusal::Refusal;
use super::topic::topic_name;

/// The disks' space is -1 below version 4.
const VERSIONS: RangeInclusive<i16> = 1..=4;
const ALTER_VERSIONS: RangeInclusive<i16> = 1..=2;

/// The place of a replica on its broker.
#[derive(Debug, Default)]
pub(super) struct Location {
    pub(super) directory: PathBuf,
    /// The directory that the replica is moving to.
    pub(super) future: Option<PathBuf>,
}

/// The log directories of `broker`, with all replicas. One that is offline has an error code and nothing else.
pub(super) async fn log_dirs(broker: &BrokerClient) -> anyhow::Result<Vec<DescribeLogDirsResult>> {
    let response = broker.call(VERSIONS, &DescribeLogDirsRequest::default().with_topics(None)).await?;
    Refusal::check(response.error_code, None)?;
    Ok(response.results)
}

/// Like [`log_dirs`] for the broker with this id, with retries.
pub(super) async fn log_dirs_of(session: &Session, broker: i32) -> anyhow::Result<Vec<DescribeLogDirsResult>> {
    session.retrying(async || log_dirs(&client(session, broker).await?).await).await
}

/// The place of each replica in the `directories` of one broker.
pub(super) fn locations(directories: &[DescribeLogDirsResult]) -> BTreeMap<Name, Location> {
    let mut locations: BTreeMap<Name, Location> = BTreeMap::new();
    for directory in directories {
        for topic in &directory.topics {
            for replica in &topic.partitions {
                let location = locations.entry(Name::new(topic.name.as_str(), replica.partition_index)).or_default();
                let path = PathBuf::from(directory.log_dir.as_str());
                if replica.is_future_key { location.future = Some(path) } else { location.directory = path }
            }
        }
    }
    locations
}

/// Has `broker` begin to move its replica of a partition to `directory`. Tries again while the replica is still on its way to the broker.
pub(super) async fn begin_move(session: &Session, broker: i32, name: &Name, directory: &Path) -> anyhow::Result<()> {
    let begun = session.retrying(async || ask_to_move(session, broker, name, directory).await).await;
    begun.with_context(|| format!("move {name} to {} on broker {broker}", directory.display()))
}

/// One attempt of [`begin_move`].
pub(super) async fn ask_to_move(session: &Session, broker: i32, name: &Name, directory: &Path) -> anyhow::Result<()> {
    let topic =
        AlterReplicaLogDirTopic::default().with_name(topic_name(&name.topic)).with_partitions(vec![name.partition]);
    let target = AlterReplicaLogDir::default().with_path(StrBytes::from_string(directory.display().to_string()));
    let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![target.with_topics(vec![topic])]);
    let response = client(session, broker).await?.call(ALTER_VERSIONS, &request).await?;
    let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
    Ok(results.try_for_each(|result| Refusal::check(result.error_code, None))?)
}

async fn client(session: &Session, broker: i32) -> anyhow::Result<BrokerClient> {
    session.cluster.metadata(Topics::None).await?;
    session.cluster.broker(BrokerId(broker)).await?.with_context(|| format!("no broker {broker} is running"))
}
