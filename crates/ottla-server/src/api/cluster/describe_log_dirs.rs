//! DescribeLogDirs (key 35): the log directories of this broker, with the size of each replica in them (KIP-113).
//!
//! Versions 1 to 5. 2 is flexible, 3 adds an error for the whole response, 4 the size and the free space of each disk (KIP-827), 5 tells if
//! a directory is cordoned (KIP-1066). Partitions without a replica here are left out. Source: Kafka `ReplicaManager.describeLogDirs`.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::PartitionIndex;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_protocol::findings::Findings;
use ottla_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ottla_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use ottla_protocol::{ErrorCode, mark_full_disk};
use ottla_replica::Partition;
use ottla_storage::{DiskSpace, LogDirectory};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DescribeLogDirsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Describe, |_, failure, _| {
        DescribeLogDirsResponse::default().with_error_code(failure.code.code())
    });
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: DescribeLogDirsRequest) -> Outcome<DescribeLogDirsResponse> {
    let wants_findings = Findings::are_requested(&request);
    let replicas =
        request.topics.map_or_else(|| broker.partitions.replicas().all(), |topics| named_replicas(broker, &topics));
    let broker = broker.clone();
    Outcome::LaterAlone(Box::pin(async move {
        broker.log_dirs.measure_disk_space().await;
        let is_cordoned = broker.image().is_cordoned(broker.broker_id());
        let results = broker.log_dirs.all().iter().map(|directory| describe(directory, &replicas));
        let mut results = Vec::from_iter(results.map(|result| result.with_is_cordoned(is_cordoned)));
        if wants_findings {
            broker.log_dirs.inspect(Some(broker.partitions.replicas().all().into())).await;
            broker.log_dirs.findings().zip(&mut results).for_each(|((_, findings), result)| findings.add_to(result));
        }
        DescribeLogDirsResponse::default().with_results(results)
    }))
}

/// The replicas of this broker that `topics` names, each once, by name and number.
fn named_replicas(broker: &Broker, topics: &[DescribableLogDirTopic]) -> Vec<Arc<Partition>> {
    let named = topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.as_str(), *index)));
    let named = BTreeSet::from_iter(named).into_iter();
    named.filter_map(|(topic, index)| broker.partitions.replicas().get(topic, PartitionIndex(index))).collect()
}

/// Describes `directory` with those of `replicas` that are in it. They are ordered by topic.
fn describe(directory: &LogDirectory, replicas: &[Arc<Partition>]) -> DescribeLogDirsResult {
    let result = DescribeLogDirsResult::default().with_log_dir(wire::text(directory.absolute_path().display()));
    if directory.health().failure().is_some() {
        return result.with_error_code(ErrorCode::KafkaStorageError.code());
    }
    let topics = replicas.chunk_by(|one, next| one.topic_id() == next.topic_id()).map(|of_topic| {
        let partitions = of_topic.iter().filter_map(|replica| describe_replica(directory, replica));
        let name = wire::topic_name(&of_topic[0].topic_partition().topic);
        DescribeLogDirsTopic::default().with_name(name).with_partitions(partitions.collect())
    });
    let DiskSpace { space, full, .. } = directory.health().room();
    let result = result
        .with_topics(topics.filter(|topic| !topic.partitions.is_empty()).collect())
        .with_total_bytes(space.map_or(-1, |space| size(space.total)))
        .with_usable_bytes(space.map_or(-1, |space| size(space.free)));
    if full.is_some() { mark_full_disk(result) } else { result }
}

/// The log that `replica` has in `directory`, if it has one there: its own, or the copy of a move.
fn describe_replica(directory: &LogDirectory, replica: &Partition) -> Option<DescribeLogDirsPartition> {
    let described = DescribeLogDirsPartition::default().with_partition_index(replica.topic_partition().partition.0);
    // This comes first, so that a move that ends meanwhile is not missed in both.
    let future = replica.future().filter(|future| future.directory.id() == directory.id());
    if replica.is_in(directory) {
        return Some(described.with_partition_size(size(replica.log().size_in_bytes())));
    }
    let copy = &future?.log;
    let lag = (replica.log().log_end_offset() - copy.log_end_offset()).max(0);
    Some(described.with_partition_size(size(copy.size_in_bytes())).with_offset_lag(lag).with_is_future_key(true))
}

fn size(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
