//! The [`KnownLosses`] that a ListOffsets may ask for.

use std::collections::BTreeSet;

use ottla_base::{PartitionIndex, TopicPartition};
use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_metadata::AclOperation;
use ottla_protocol::losses::{KnownLosses, LostRecords};
use ottla_protocol::messages::ListOffsetsRequest;
use ottla_security::acl::Resource;
use ottla_storage::RetiredReplica;

use crate::api::handler::Call;

/// The partitions of `request` that this cluster has, and that the client may describe.
pub(super) fn allowed_partitions(
    broker: &Broker,
    call: &Call<'_>,
    request: &ListOffsetsRequest,
) -> BTreeSet<TopicPartition> {
    let image = broker.cluster.image();
    let mut allowed = BTreeSet::new();
    for named in &request.topics {
        let Some(topic) = image.topics.by_name(named.name.as_str()) else { continue };
        if !call.rights.allows(AclOperation::Describe, Resource::topic(&named.name)) {
            continue;
        }

        let indexes = named.partitions.iter().map(|partition| PartitionIndex(partition.partition_index));
        let existing = indexes.filter(|index| topic.partition(*index).is_some());
        allowed.extend(existing.map(|partition| TopicPartition { topic: topic.name.clone(), partition }));
    }
    allowed
}

/// The losses of this broker's replicas of `partitions`, also of those that were reassigned. Blocks.
pub(super) fn find(broker: &Broker, partitions: &BTreeSet<TopicPartition>) -> KnownLosses {
    let mut known = KnownLosses::default();
    for name in partitions {
        let Some(replica) = broker.partitions.replicas().get(name.topic.as_str(), name.partition) else { continue };
        // In this order, a loss that is acknowledged meanwhile is not missed.
        known.reported.extend(LostRecords::all(name, replica.losses()));
        match replica.unreported_losses() {
            Ok(losses) => known.unreported.extend(LostRecords::all(name, losses)),
            Err(error) => known.error_code = Failure::from(error).code.code(),
        }
    }

    let online = broker.log_dirs.all().iter().filter(|directory| directory.health().failure().is_none());
    for retired in online.flat_map(|directory| RetiredReplica::list(directory).unwrap_or_default()) {
        let name = &retired.retirement().name;
        if partitions.contains(name) {
            known.reported.extend(LostRecords::all(name, retired.losses().unwrap_or_default()));
        }
    }
    known
}
