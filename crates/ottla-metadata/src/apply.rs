//! Applies records to an image. This cannot fail: a record that does not fit is a broken invariant, not a request to refuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, PartitionEpoch};

use crate::{
    Broker, BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord, ConfigResource, Configs, Image,
    LeaderRecoveryState, LogStartRecord, MirroredPartitionRecord, MirroredTopicRecord, Partition,
    PartitionChangeRecord, PartitionRecord, Record, Topic, TopicMirror,
};

impl Image {
    /// The image after `records`, whose entry has the offset `metadata_offset`. Reads no clock and no random numbers: equal images and
    /// equal records give equal images.
    pub fn apply(&self, records: &[Record], metadata_offset: Offset) -> Image {
        assert!(metadata_offset >= self.metadata_offset, "the metadata offset never goes back");
        let mut image = self.clone();
        image.metadata_offset = metadata_offset;
        records.iter().for_each(|record| image.apply_record(record));
        image
    }

    pub(crate) fn apply_record(&mut self, record: &Record) {
        if !matches!(record, Record::Fragment(_)) {
            self.fragments.clear();
        }
        match record {
            Record::ClusterId(r) => self.cluster_id = Some(r.cluster_id),
            Record::FeatureLevel(r) => {
                let features = Arc::make_mut(&mut self.features);
                match r.level {
                    0 => features.remove(&r.name),
                    level => features.insert(r.name.clone(), level),
                };
            }
            Record::RegisterBroker(r) => self.brokers.put(r.clone()),
            Record::BrokerRegistrationChange(r) => self.change_broker(r),
            Record::Topic(r) => self.topics.put(Topic {
                name: r.name.clone(),
                topic_id: r.topic_id,
                partitions: Vec::new(),
                configs: Arc::default(),
                wanted_replicas: None,
                log_starts: Arc::default(),
                mirror: None,
            }),
            Record::RemoveTopic(r) => {
                let removed = self.topics.remove(r.topic_id).expect("only a topic that exists is removed");
                self.former_epochs.on_deleted(&removed);
                self.deleted_topics.push(r.topic_id);
            }
            Record::Partition(r) => self.put_partition(r),
            Record::PartitionChange(r) => self.change_partition(r),
            Record::Config(r) => self.set_config(r),
            Record::ProducerIds(r) => {
                assert!(r.next_producer_id >= self.next_producer_id, "a producer id is given away once");
                self.next_producer_id = r.next_producer_id;
            }
            Record::Generation(r) => self.generation = Some(Arc::new(r.clone())),
            Record::RegisterController(r) => {
                Arc::make_mut(&mut self.controllers).insert(r.controller_id, Arc::new(r.clone()));
            }
            Record::UnregisterController(r) => {
                let removed = Arc::make_mut(&mut self.controllers).remove(&r.controller_id);
                assert!(removed.is_some(), "only a registered controller leaves");
            }
            Record::UnregisterBroker(r) => self.brokers.remove(r.broker_id),
            Record::WantedReplicas(r) => {
                let topic = self.topics.get_mut(r.topic_id).expect("only a topic that exists wants replicas");
                topic.wanted_replicas = r.replication_factor;
            }
            Record::ClientQuota(r) => self.set_client_quota(r),
            Record::Acl(acl) => {
                Arc::make_mut(&mut self.acls).insert(acl.clone());
                self.acl_marks.clear(acl);
            }
            Record::RemoveAcl(acl) => {
                Arc::make_mut(&mut self.acls).remove(acl);
                self.acl_marks.clear(acl);
            }
            Record::AclMark(r) => self.set_acl_mark(r),
            Record::UserScramCredential(r) => self.credentials.set_scram(r),
            Record::InitialUser(r) => self.credentials.note_initial_user(&r.name),
            Record::DelegationToken(token) => self.credentials.put_token(token),
            Record::RemoveDelegationToken(r) => self.credentials.remove_token(&r.token_id),
            Record::Mirror(mirror) => {
                drop(Arc::make_mut(&mut self.mirrors).insert(mirror.name.clone(), mirror.clone()))
            }
            Record::RemoveMirror(r) => self.remove_mirror(&r.name),
            Record::MirroredTopic(r) => self.set_mirrored_topic(r),
            Record::MirroredPartition(r) => self.set_mirrored_partition(r),
            Record::Term(r) => self.begin_term(*r),
            Record::Backup(backup) => self.backup = backup.clone(),
            Record::LogStart(r) => self.set_log_start(r),
            Record::Fragment(r) => self.add_fragment(r),
        }
    }

    fn set_log_start(&mut self, record: &LogStartRecord) {
        let topic = self.topics.get_mut(record.topic_id).expect("only a topic that exists is tiered");
        let starts = Arc::make_mut(&mut topic.log_starts);
        match record.start {
            Some(start) => starts.insert(record.partition, start),
            None => starts.remove(&record.partition),
        };
    }

    fn set_mirrored_topic(&mut self, record: &MirroredTopicRecord) {
        let topic = self.topics.get_mut(record.topic_id).expect("only a topic that exists is mirrored");
        let new = || Arc::new(TopicMirror { topic: record.state, partitions: BTreeMap::new() });
        Arc::make_mut(topic.mirror.get_or_insert_with(new)).topic = record.state;
    }

    fn set_mirrored_partition(&mut self, record: &MirroredPartitionRecord) {
        let mirror = self.topics.get_mut(record.topic_id).and_then(|topic| topic.mirror.as_mut());
        let mirror = Arc::make_mut(mirror.expect("only the partitions of a mirrored topic are copied"));
        mirror.partitions.insert(record.partition, (*record.state).clone());
    }

    fn set_client_quota(&mut self, record: &ClientQuotaRecord) {
        let entities = Arc::make_mut(&mut self.client_quotas);
        let quotas = entities.entry(record.entity.clone()).or_default();
        match record.value {
            Some(value) => quotas.insert(record.kind, value),
            None => quotas.remove(&record.kind),
        };
        if quotas.is_empty() {
            entities.remove(&record.entity);
        }
    }

    fn change_broker(&mut self, record: &BrokerRegistrationChangeRecord) {
        let broker = self.brokers.get(record.broker_id).expect("only a registered broker changes");
        assert_eq!(broker.broker_epoch, record.broker_epoch, "a change names the registration that it is about");
        let mut broker = Broker::clone(broker);
        if let Some(fenced) = record.fenced {
            broker.fenced = fenced;
        }
        if let Some(directories) = &record.directories {
            broker.directories.clone_from(directories);
        }
        if let Some(shutting_down) = record.shutting_down {
            broker.shutting_down = shutting_down;
        }
        if let Some(start_counter) = record.start_counter {
            broker.start_counter = start_counter;
        }
        self.brokers.put(broker);
    }

    fn put_partition(&mut self, record: &PartitionRecord) {
        let topic = self.topics.get_mut(record.topic_id).expect("a partition's topic comes before it");
        let partition = Arc::new(record.state.clone());
        if let Some(slot) = topic.partitions.get_mut(record.partition.0 as usize) {
            assert!(partition.partition_epoch > slot.partition_epoch, "a later record is newer");
            *slot = partition;
            return;
        }
        assert_eq!(topic.partitions.len(), record.partition.0 as usize, "partitions come in order, without gaps");
        topic.partitions.push(partition);
    }

    fn change_partition(&mut self, record: &PartitionChangeRecord) {
        // Stored entries give the image that they gave when they were written.
        let has_unclean_epochs = self.record_level() >= 4;
        let topic = self.topics.get_mut(record.topic_id).expect("only a topic that exists changes");
        let slot = topic.partitions.get_mut(record.partition.0 as usize).expect("only a partition that exists changes");
        let mut partition = slot.changed_by(record);
        let is_election = record.leader.flatten().is_some();
        if has_unclean_epochs && is_election && partition.recovery_state == LeaderRecoveryState::Recovering {
            partition.unclean_epoch = Some(partition.leader_epoch);
        }
        *slot = Arc::new(partition);
    }

    fn set_config(&mut self, record: &ConfigRecord) {
        match &record.resource {
            ConfigResource::Topic(name) => {
                let topic_id = self.topics.by_name(name.as_str()).map(|topic| topic.topic_id);
                let topic = topic_id.and_then(|topic_id| self.topics.get_mut(topic_id));
                set(&mut topic.expect("settings are set on topics that exist").configs, record);
            }
            ConfigResource::Broker(broker_id) => set_of(&mut self.broker_configs, &Some(*broker_id), record),
            ConfigResource::ClusterDefault => set_of(&mut self.broker_configs, &None, record),
            ConfigResource::Group(name) => set_of(&mut self.group_configs, name, record),
            ConfigResource::ClientMetrics(name) => set_of(&mut self.client_metrics, name, record),
        }
    }
}

fn set(configs: &mut Configs, record: &ConfigRecord) {
    let configs = Arc::make_mut(configs);
    match &record.value {
        Some(value) => configs.insert(record.name.clone(), value.clone()),
        None => configs.remove(&record.name),
    };
}

/// Changes a setting of `owner`, which is among the `owners` only while it has settings.
fn set_of<K: Ord + Clone>(owners: &mut Arc<BTreeMap<K, Configs>>, owner: &K, record: &ConfigRecord) {
    let owners = Arc::make_mut(owners);
    let configs = owners.entry(owner.clone()).or_default();
    set(configs, record);
    if configs.is_empty() {
        owners.remove(owner);
    }
}

impl Partition {
    /// The partition after the change.
    pub(crate) fn changed_by(&self, record: &PartitionChangeRecord) -> Partition {
        let mut partition = self.clone();
        if let Some(isr) = &record.isr {
            partition.isr.clone_from(isr);
        }
        if let Some(elr) = &record.elr {
            partition.elr.clone_from(elr);
        }
        if let Some(last_known_elr) = &record.last_known_elr {
            partition.last_known_elr.clone_from(last_known_elr);
        }
        if let Some(leader) = record.leader {
            partition.leader = leader;
            partition.leader_epoch = LeaderEpoch(self.leader_epoch.0 + 1);
        }
        if let Some(recovery_state) = record.recovery_state {
            partition.recovery_state = recovery_state;
        }
        if let Some(durable_acks) = record.durable_acks {
            partition.durable_acks = durable_acks;
        }
        if let Some(replicas) = &record.replicas {
            partition.replicas.clone_from(replicas);
        }
        if let Some(directories) = &record.directories {
            partition.directories.clone_from(directories);
        }
        if let Some(adding) = &record.adding {
            partition.adding.clone_from(adding);
        }
        if let Some(removing) = &record.removing {
            partition.removing.clone_from(removing);
        }
        if let Some(candidates) = &record.candidates {
            partition.candidates.clone_from(candidates);
        }
        partition.partition_epoch = PartitionEpoch(self.partition_epoch.0 + 1);
        partition
    }
}
