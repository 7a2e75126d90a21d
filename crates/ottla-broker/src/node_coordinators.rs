//! [`Coordinators`]: the shards of all kinds on this node. It passes changes of leadership on to each kind.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, LeaderEpoch, TopicPartition};
use ottla_coordinator::DeletedPartition;
use ottla_metadata::{REGISTRY_TOPIC, Topic};
use ottla_replica::Partition;
use ottla_settings::BrokerSettings;

use crate::coordinators::{CoordinatorSeams, Leadership, Shards};
use crate::groups::{GroupCoordinator, GroupSettings};
use crate::registry::SchemaStore;
use crate::state_store::QueueStore;
use crate::transactions::{TransactionCoordinator, TransactionSettings};

/// The coordinators of one node. Each begins and ends with the node's leadership of its partition.
#[derive(Debug)]
pub struct Coordinators {
    seams: CoordinatorSeams,
    acknowledgement_timeout: Duration,
    /// The shards of `__consumer_offsets`.
    pub groups: Shards<GroupCoordinator>,
    /// The shards of `__transaction_state`.
    pub transactions: Shards<TransactionCoordinator>,
    /// The shards of `__queue_state`.
    pub(crate) queue_states: Shards<QueueStore>,
    /// The shard of `__schemas`.
    pub(crate) schemas: Shards<SchemaStore>,
}

impl Coordinators {
    /// The coordinators of a node that leads no partition yet.
    pub fn new(settings: &BrokerSettings, seams: CoordinatorSeams) -> Coordinators {
        Coordinators {
            acknowledgement_timeout: settings.groups.offsets_commit_timeout,
            groups: Shards::new(GroupSettings::new(settings, seams.clock.clone(), seams.entropy.clone())),
            transactions: Shards::new(TransactionSettings::new(settings)),
            queue_states: Shards::new(settings.share_groups.share_coordinator_load_buffer_size),
            schemas: Shards::new(()),
            seams,
        }
    }

    /// The node's entropy.
    pub fn entropy(&self) -> &Arc<dyn Entropy> {
        &self.seams.entropy
    }

    /// Called when the node begins to lead `partition` in `leader_epoch`. If that holds a shard, this starts its
    /// coordinator.
    pub fn lead(&self, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) {
        let acknowledgement_timeout = self.acknowledgement_timeout;
        let leadership = Leadership { partition: partition.clone(), leader_epoch, acknowledgement_timeout };
        self.groups.lead(&leadership, &self.seams);
        self.transactions.lead(&leadership, &self.seams);
        self.queue_states.lead(&leadership, &self.seams);
        self.schemas.lead(&leadership, &self.seams);
    }

    /// Called for each unclean election in the cluster, before clients learn of the new leader.
    pub fn on_unclean_election(&self, partition: TopicPartition) {
        self.transactions.shared().unclean_elections.record(partition, self.seams.clock.now());
    }

    /// Deletes the committed offsets and the queues of `topics`, which are deleted. This broker must take no commits
    /// for them any more.
    pub fn forget<'a>(&self, topics: impl Iterator<Item = &'a Topic>) {
        let partitions_of = |topic: &'a Topic| {
            topic.indexed_partitions().map(|(index, _)| DeletedPartition {
                topic_id: topic.topic_id,
                topic_partition: TopicPartition::new(topic.name.clone(), index),
            })
        };
        let topics = Vec::from_iter(topics);
        // The registry's topic cannot be deleted, so one of its name was a user's.
        let has_state = |name: &str| crate::is_internal(name) && name != REGISTRY_TOPIC;
        for topic in topics.iter().filter(|topic| has_state(topic.name.as_str())) {
            tracing::error!(
                code = "internal-topic-deleted",
                topic = %topic.name,
                "internal topic was deleted, and its state is lost; it is created again when it is needed"
            );
        }
        let partitions: Vec<_> = topics.into_iter().flat_map(partitions_of).collect();
        if !partitions.is_empty() {
            self.groups.forget(&partitions);
            self.queue_states.forget(&partitions);
        }
    }

    /// Called when the node has ceased to lead `partition`. If that holds a shard, this ends its coordinator.
    pub fn leave(&self, partition: &TopicPartition) {
        self.groups.leave(partition);
        self.transactions.leave(partition);
        self.queue_states.leave(partition);
        self.schemas.leave(partition);
    }

    /// Ends all coordinators. Requests that wait get NOT_COORDINATOR, after which clients look for the new coordinator.
    pub fn resign(&self) {
        self.groups.resign();
        self.transactions.resign();
        self.queue_states.resign();
        self.schemas.resign();
    }
}
