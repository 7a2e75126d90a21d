//! Gathers the planner's input. The assignments come from one image, so that the controller can tell if a plan is outdated.

use ottla_admin::reassignments::balancing::Survey;
use ottla_admin::reassignments::{Broker, Partition, Topology};
use ottla_admin::{Admin, Result, TopicPartition};
use ottla_base::{BrokerId, PartitionIndex};
use ottla_metadata::{Image, Topic};

pub(super) async fn take(admin: &Admin, image: &Image) -> Result<Survey> {
    let mut survey = admin.survey(topology(image)).await?;

    for topic in image.topics.iter() {
        // A reassignment would end a topic's wait for its missing replicas.
        let held = topic.indexed_partitions().filter(|(_, it)| !it.is_settled() || topic.wanted_replicas.is_some());
        survey.in_doubt.extend(held.map(|(index, _)| name(topic, index)));
    }

    let priorities = image.group_configs.values().filter_map(|configs| configs.get("share.topic.priorities"));
    survey.priorities = priorities.map(|topics| topics.split(',').map(|it| it.trim().to_owned()).collect()).collect();
    Ok(survey)
}

pub(super) fn name(topic: &Topic, index: PartitionIndex) -> TopicPartition {
    TopicPartition::new(topic.name.as_str(), index.0)
}

fn topology(image: &Image) -> Topology {
    let mut topology = Topology::default();
    for broker in image.brokers.iter() {
        let (is_running, is_cordoned) =
            (!broker.fenced && !broker.shutting_down, Some(image.is_cordoned(broker.broker_id)));
        topology.brokers.insert(broker.broker_id.0, Broker { rack: broker.rack.clone(), is_running, is_cordoned });
    }

    let ids = |brokers: &[BrokerId]| Vec::from_iter(brokers.iter().map(|id| id.0));
    for topic in image.topics.iter() {
        for (index, it) in topic.indexed_partitions() {
            let state = Partition {
                replicas: ids(&it.replicas),
                moving_to: None,
                in_sync_replicas: ids(&it.isr),
                leader: it.leader.map(|id| id.0),
            };
            topology.partitions.insert(name(topic, index), state);
        }
    }
    topology
}
