//! AlterReplicaLogDirs (key 34): moves replicas to other log directories of this broker (KIP-113).
//!
//! Versions 1 and 2; 2 is flexible. The response says that the move has begun, and DescribeLogDirs shows how far it is. A replica's own
//! directory cancels its move. Source: Kafka `ReplicaManager.alterReplicaLogDirs`.
//!
//! With a tagged field, the request [acknowledges losses](ottla_protocol::losses) instead.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{Lane, PartitionIndex, TopicPartition};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_net::offload;
use ottla_protocol::ErrorCode;
use ottla_protocol::losses::{AcknowledgeLosses, AcknowledgedLosses, LostRecords};
use ottla_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use ottla_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use ottla_storage::LogDirectory;
use ottla_storage::RetiredReplica;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for AlterReplicaLogDirsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: AlterReplicaLogDirsRequest,
) -> Outcome<AlterReplicaLogDirsResponse> {
    let principal = call.connection.session.principal().to_string();
    let (broker, workers, memory) = (broker.clone(), broker.workers().clone(), call.memory);
    Outcome::LaterAlone(Box::pin(async move {
        let _memory = memory;
        let work = move || match AcknowledgeLosses::of(&request) {
            Some(request) => acknowledge(&broker, &request, &principal).to_response(),
            None => begin_all(&broker, &request),
        };
        offload(&*workers, Lane::Background, work).await
    }))
}

fn acknowledge(broker: &Broker, request: &AcknowledgeLosses, principal: &str) -> AcknowledgedLosses {
    let mut response = AcknowledgedLosses::default();
    let is_named = |name: &TopicPartition| request.partitions.contains(&name.to_string());
    let mut results = Vec::new();
    for replica in broker.partitions.replicas().all() {
        if !replica.losses().is_empty() && is_named(replica.topic_partition()) {
            results.push((replica.topic_partition().to_string(), replica.acknowledge_losses().map_err(Failure::from)));
        }
    }
    let online = broker.log_dirs.all().iter().filter(|directory| directory.health().failure().is_none());
    for retired in online.flat_map(|directory| RetiredReplica::list(directory).unwrap_or_default()) {
        let name = &retired.retirement().name;
        if is_named(name) {
            results.push((name.to_string(), retired.acknowledge_losses().map_err(Failure::from)));
        }
    }

    for (partition, result) in results {
        let losses = result.unwrap_or_else(|Failure { code, message, .. }| {
            response.error_code = code.code();
            response.error_message = message.map(|message| format!("{partition}: {message}"));
            Vec::new()
        });
        for (from, to) in losses.into_iter().map(|lost| (lost.start.0, lost.end.0)) {
            tracing::info!(%partition, from, to, principal, "acknowledged the loss of records");
            response.losses.push(LostRecords { partition: partition.clone(), from, to, is_of_queue: false });
        }
    }
    response
}

fn begin_all(broker: &Broker, request: &AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    // Of a partition that is named twice the last directory counts, as in Kafka.
    let mut targets: BTreeMap<&str, BTreeMap<i32, _>> = BTreeMap::new();
    for named in &request.dirs {
        let path = Path::new(named.path.as_str());
        let target = broker.log_dirs.all().iter().find(|directory| directory.absolute_path() == path);
        for topic in &named.topics {
            targets.entry(&topic.name).or_default().extend(topic.partitions.iter().map(|index| (*index, target)));
        }
    }
    let results = targets.into_iter().map(|(topic, targets)| {
        let partitions = targets.into_iter().map(|(index, target)| {
            let code = match begin(broker, topic, index, target).map_err(|failure| failure.code) {
                // Tools ask again until a reassignment has brought the replica here.
                Err(ErrorCode::NotLeaderOrFollower) => ErrorCode::ReplicaNotAvailable,
                begun => begun.err().unwrap_or(ErrorCode::None),
            };
            AlterReplicaLogDirPartitionResult::default().with_partition_index(index).with_error_code(code.code())
        });
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(wire::topic_name(topic))
            .with_partitions(partitions.collect())
    });
    AlterReplicaLogDirsResponse::default().with_results(results.collect())
}

fn begin(broker: &Broker, topic: &str, index: i32, target: Option<&Arc<LogDirectory>>) -> Result<(), Failure> {
    let target = target.ok_or(ErrorCode::LogDirNotFound)?;
    let partition = broker.partitions.get(topic, PartitionIndex(index))?;
    partition.begin_move(target, broker.clock().wall()).inspect_err(|error| {
        tracing::warn!(
            code = "replica-move-failed",
            partition = %partition.topic_partition(),
            %error,
            "failed to start moving replica to another log directory"
        );
    })?;
    broker.log_dirs.moves().push(partition);
    Ok(())
}

fn refusal(request: &AlterReplicaLogDirsRequest, failure: Failure, _: i16) -> AlterReplicaLogDirsResponse {
    if AcknowledgeLosses::of(request).is_some() {
        return AcknowledgedLosses { error_code: failure.code.code(), ..AcknowledgedLosses::default() }.to_response();
    }
    let refused = AlterReplicaLogDirPartitionResult::default().with_error_code(failure.code.code());
    let topics = request.dirs.iter().flat_map(|named| &named.topics).map(|topic| {
        let partitions = topic.partitions.iter().map(|index| refused.clone().with_partition_index(*index));
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    AlterReplicaLogDirsResponse::default().with_results(topics.collect())
}
