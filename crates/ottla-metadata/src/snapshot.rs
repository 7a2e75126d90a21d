//! Conversion of an image to the records that build it, which are the content of a snapshot, and back.

use ottla_base::Offset;

use crate::{
    Broker, ClientQuotaRecord, ClusterIdRecord, ConfigRecord, ConfigResource, FeatureLevelRecord, GenerationRecord,
    Image, LogStartRecord, MirroredPartitionRecord, MirroredTopicRecord, Partition, PartitionRecord, ProducerIdsRecord,
    Record, RegisterControllerRecord, Topic, TopicRecord, WantedReplicasRecord,
};

impl Image {
    /// The records that make this image out of an empty one. Each is valid after those before it.
    pub fn snapshot(&self) -> Vec<Record> {
        let mut records = Vec::new();
        records.extend(self.cluster_id.map(|cluster_id| Record::ClusterId(ClusterIdRecord { cluster_id })));
        let feature = |(name, level): (&String, &i16)| {
            Record::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: *level })
        };
        records.extend(self.features.iter().map(feature));
        records
            .extend(self.generation.iter().map(|generation| Record::Generation(GenerationRecord::clone(generation))));
        records.extend(self.terms.iter().copied().map(Record::Term));
        let controllers = self.controllers.values().map(|controller| RegisterControllerRecord::clone(controller));
        records.extend(controllers.map(Record::RegisterController));
        records.extend(self.brokers.iter().map(|broker| Record::RegisterBroker(Broker::clone(broker))));
        for (entity, quotas) in self.client_quotas.iter() {
            records.extend(quotas.iter().map(|(kind, value)| {
                Record::ClientQuota(ClientQuotaRecord { entity: entity.clone(), kind: *kind, value: Some(*value) })
            }));
        }
        for (broker_id, configs) in self.broker_configs.iter() {
            let resource = broker_id.map_or(ConfigResource::ClusterDefault, ConfigResource::Broker);
            records.extend(configs.iter().map(|setting| config_record(&resource, setting)));
        }
        let groups = self.group_configs.keys().cloned().map(ConfigResource::Group);
        for resource in groups.chain(self.client_metrics.keys().cloned().map(ConfigResource::ClientMetrics)) {
            records.extend(self.configs(&resource).iter().map(|setting| config_record(&resource, setting)));
        }
        records.extend(self.acls.iter().cloned().map(Record::Acl));
        records.extend(self.credentials.records());
        records.extend(self.mirrors.values().cloned().map(Record::Mirror));
        records.extend(self.acl_marks.records());
        records.extend((self.backup != Default::default()).then(|| Record::Backup(self.backup.clone())));
        records.extend(self.deleted_topics.records());
        self.topics.iter().for_each(|topic| topic_records(topic, &mut records));
        records.push(Record::ProducerIds(ProducerIdsRecord { next_producer_id: self.next_producer_id }));
        records.extend(self.fragment_records());
        records
    }

    /// The image that a snapshot's `records` build. The last entry in the snapshot has the offset `metadata_offset`.
    pub fn from_snapshot(records: &[Record], metadata_offset: Offset) -> Image {
        Image::empty().apply(records, metadata_offset)
    }
}

pub(crate) fn topic_records(topic: &Topic, records: &mut Vec<Record>) {
    let topic_id = topic.topic_id;
    records.push(Record::Topic(TopicRecord { name: topic.name.clone(), topic_id }));
    if let Some(factor) = topic.wanted_replicas {
        records.push(Record::WantedReplicas(WantedReplicasRecord { topic_id, replication_factor: Some(factor) }));
    }
    let resource = ConfigResource::Topic(topic.name.clone());
    records.extend(topic.configs.iter().map(|setting| config_record(&resource, setting)));
    for (partition, state) in topic.indexed_partitions() {
        records.push(Record::Partition(PartitionRecord { topic_id, partition, state: Partition::clone(state) }));
    }
    for (&partition, &start) in topic.log_starts.iter() {
        records.push(Record::LogStart(LogStartRecord { topic_id, partition, start: Some(start) }));
    }
    if let Some(mirror) = &topic.mirror {
        records.push(Record::MirroredTopic(MirroredTopicRecord { topic_id, state: mirror.topic }));
        for (&partition, state) in &mirror.partitions {
            let state = Box::new(state.clone());
            records.push(Record::MirroredPartition(MirroredPartitionRecord { topic_id, partition, state }));
        }
    }
}

fn config_record(resource: &ConfigResource, (name, value): (&String, &String)) -> Record {
    Record::Config(ConfigRecord { resource: resource.clone(), name: name.clone(), value: Some(value.clone()) })
}
