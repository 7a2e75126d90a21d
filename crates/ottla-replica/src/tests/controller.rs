//! The controller of a simulated cluster: it makes the real decisions of `ottla-metadata` about one partition.

use std::collections::BTreeMap;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Incarnation, Offset, PartitionIndex, SeededEntropy, TopicName, Uuid,
};
// The glob brings the trait that `decide` belongs to.
use ottla_metadata::*;

use crate::{AckLevel, AssignedReplica, Assignment, IsrChange};

const TOPIC: &str = "t";
const WRITE_CACHING: &str = "write.caching";

/// The active controller, with all images that it has made. Brokers apply them later, and may pass over some.
pub(super) struct Controller {
    images: Vec<Image>,
    defaults: Defaults,
    min_insync_replicas: usize,
    write_caching: bool,
    entropy: SeededEntropy,
    /// The broker that says at this moment that its replica has lost records.
    lacking: Option<BrokerId>,
    /// The leader epochs that began with an unclean election.
    pub(super) unclean_epochs: Vec<ottla_base::LeaderEpoch>,
}

fn directory_of(broker_id: BrokerId) -> DirectoryId {
    DirectoryId(Uuid([broker_id.0 as u8 + 1; 16]))
}

impl Controller {
    pub(super) fn new(min_insync_replicas: usize, ack_level: AckLevel, seed: u64) -> Controller {
        let write_caching = ack_level == AckLevel::Appended;
        let (min_isr, caching) = (min_insync_replicas.to_string(), write_caching.to_string());
        let defaults = Defaults::of([("min.insync.replicas", &*min_isr), ("log.write.caching", &*caching)]);
        let (image, entropy) = (Image::empty(), SeededEntropy::new(seed));
        let context = Context { image: &image, entropy: &entropy, defaults: &defaults };
        let founded = Bootstrap::of_several(&defaults).decide(&context);
        let images = vec![image.apply(&founded.records, Offset(0))];
        Controller {
            images,
            defaults,
            min_insync_replicas,
            write_caching,
            entropy,
            lacking: None,
            unclean_epochs: Vec::new(),
        }
    }

    /// Creates the partition on brokers 0 to `replicas`, which must be unfenced.
    pub(super) fn create_partition(&mut self, replicas: i32) {
        let assignment = (0..replicas).map(BrokerId).collect();
        let topic = NewTopic {
            name: TopicName::new(TOPIC).unwrap(),
            partitions: -1,
            replication_factor: -1,
            assignments: vec![(PartitionIndex(0), assignment)],
            configs: BTreeMap::new(),
        };
        let create = CreateTopics { topics: vec![topic], validate_only: false };
        self.submit(|context| create.decide(context)).remove(0).unwrap();
    }

    fn submit<R>(&mut self, decide: impl FnOnce(&Context<'_>) -> Decision<R>) -> R {
        let context = Context { image: self.image(), entropy: &self.entropy, defaults: &self.defaults };
        let Decision { records, response } = decide(&context);
        self.apply(&records);
        response
    }

    fn apply(&mut self, records: &[Record]) {
        if records.is_empty() {
            return;
        }
        let before = self.image();
        let image = before.apply(records, before.metadata_offset + 1);
        check_invariants(&image);
        let partition = |image: &Image| image.topics.by_name(TOPIC).map(|topic| topic.partitions[0].clone());
        if let (Some(old), Some(new)) = (partition(before), partition(&image))
            && new.leader_epoch > old.leader_epoch
            && let Some(leader) = new.leader
            && (self.lacking == Some(leader) || (!old.isr.contains(&leader) && !old.elr.contains(&leader)))
        {
            self.unclean_epochs.push(new.leader_epoch);
        }
        self.images.push(image);
    }

    pub(super) fn image(&self) -> &Image {
        self.images.last().expect("there is the empty one")
    }

    /// The number of images so far.
    pub(super) fn image_count(&self) -> usize {
        self.images.len()
    }

    /// The partition's leader epoch, if the partition exists.
    pub(super) fn leader_epoch(&self) -> Option<ottla_base::LeaderEpoch> {
        self.image().topics.by_name(TOPIC).map(|topic| topic.partitions[0].leader_epoch)
    }

    /// The partition as the last image has it.
    pub(super) fn partition(&self) -> &Partition {
        &self.image().topics.by_name(TOPIC).expect("it was created").partitions[0]
    }

    /// Registers a start of a broker. Returns its broker epoch.
    pub(super) fn register(&mut self, broker_id: BrokerId, start_counter: u64, clean_shutdown: bool) -> BrokerEpoch {
        let register = RegisterBroker {
            broker_id,
            incarnation: Incarnation(Uuid::random(&self.entropy)),
            start_counter,
            clean_shutdown,
            directories: vec![directory_of(broker_id)],
            listeners: Vec::new(),
            rack: None,
            features: supported_features(),
            is_dialable: true,
            deletion_defaults: None,
        };
        self.submit(|context| register.decide(context)).expect("the start counter rises").broker_epoch
    }

    /// Unfences a broker that has applied the image `applied`, and reports its replica.
    pub(super) fn unfence(
        &mut self,
        broker_id: BrokerId,
        broker_epoch: BrokerEpoch,
        applied: usize,
        replica: ReplicaReport,
    ) {
        let (metadata_offset, generation) = (self.images[applied].metadata_offset, self.image().generation_id());
        let replicas = self.reports(replica);
        let unfence = UnfenceBroker { broker_id, broker_epoch, metadata_offset, generation, replicas };
        self.lacking = (replica.condition == ReplicaCondition::Lacking).then_some(broker_id);
        // It is refused if the broker has not applied its own registration yet.
        let _ = self.submit(|context| unfence.decide(context));
        self.lacking = None;
        self.elect();
    }

    /// Takes the report of a broker that knows of no leader.
    pub(super) fn report(&mut self, broker_id: BrokerId, broker_epoch: BrokerEpoch, replica: ReplicaReport) {
        let replicas = self.reports(replica);
        let report = ReportReplicas { broker_id, broker_epoch, replicas };
        self.submit(|context| report.decide(context)).expect("the broker runs");
        self.elect();
    }

    fn reports(&self, replica: ReplicaReport) -> Vec<ReplicaReport> {
        let topic = self.image().topics.by_name(TOPIC);
        topic.map(|topic| ReplicaReport { topic_id: topic.topic_id, ..replica }).into_iter().collect()
    }

    /// Elects a leader if there is none, because the partition has waited long enough.
    fn elect(&mut self) {
        let partitions = self.image().topics.by_name(TOPIC).map(|topic| vec![(topic.topic_id, PartitionIndex(0))]);
        let elect = ElectLeaders { reason: ElectionReason::Overdue, partitions };
        self.submit(|context| elect.decide(context));
    }

    pub(super) fn fence(&mut self, broker_id: BrokerId) {
        let broker_epoch = self.image().brokers.get(broker_id).expect("it is registered").broker_epoch;
        self.submit(|context| FenceBroker { broker_id, broker_epoch }.decide(context)).unwrap();
    }

    pub(super) fn is_fenced(&self, broker_id: BrokerId) -> bool {
        self.image().brokers.get(broker_id).is_none_or(|broker| broker.fenced)
    }

    /// Turns `write.caching` of the topic on or off.
    pub(super) fn set_write_caching(&mut self, write_caching: bool) {
        let change = ConfigChange { name: WRITE_CACHING.to_owned(), value: Some(write_caching.to_string()) };
        let resource = ConfigResource::Topic(TopicName::new(TOPIC).unwrap());
        let resources = vec![ResourceChange { resource, changes: vec![change], based_on: None }];
        let alter = AlterConfigs { resources, validate_only: false };
        self.submit(|context| alter.decide(context)).remove(0).unwrap();
    }

    /// The setting `write.caching` of the topic in the image `index`.
    pub(super) fn write_caching(&self, index: usize) -> bool {
        let topic = self.images[index].topics.by_name(TOPIC);
        let set = topic.and_then(|topic| topic.configs.get(WRITE_CACHING)?.parse().ok());
        set.unwrap_or(self.write_caching)
    }

    /// Decides the ISR that the broker proposes. Returns false if it is refused.
    pub(super) fn alter(&mut self, broker_id: BrokerId, broker_epoch: BrokerEpoch, change: &IsrChange) -> bool {
        let topic_id = self.image().topics.by_name(TOPIC).expect("it was created").topic_id;
        let alteration = PartitionAlteration {
            topic_id,
            partition: PartitionIndex(0),
            leader_epoch: change.leader_epoch,
            partition_epoch: change.partition_epoch,
            isr: change.isr.iter().map(|(id, epoch)| IsrMember { broker_id: *id, broker_epoch: *epoch }).collect(),
            recovery_state: LeaderRecoveryState::Recovered,
            make_durable: change.make_durable,
            successor: change.successor,
        };
        let alter = AlterPartition { broker_id, broker_epoch, partitions: vec![alteration] };
        let altered = self.submit(|context| alter.decide(context));
        altered.is_ok_and(|mut partitions| partitions.remove(0).is_ok())
    }

    /// The partition's assignment to `broker_id` in the image `index`, if it exists there.
    pub(super) fn assignment(&self, index: usize, broker_id: BrokerId) -> Option<Assignment> {
        let image = &self.images[index];
        let partition = &image.topics.by_name(TOPIC)?.partitions[0];
        let replica = |id: &BrokerId| AssignedReplica {
            broker_id: *id,
            broker_epoch: image.brokers.get(*id).expect("it is registered").broker_epoch,
            is_in_sync: partition.isr.contains(id),
            is_eligible: partition.elr.contains(id),
            is_active: image.is_active(*id, directory_of(*id)),
            may_join: image.may_join(*id, directory_of(*id)),
            is_added: partition.adding.contains(id),
        };
        Some(Assignment {
            broker_id,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.iter().map(replica).collect(),
            min_in_sync_replicas: self.min_insync_replicas.min(partition.replicas.len()),
            ack_level: if partition.durable_acks { AckLevel::Durable } else { AckLevel::Appended },
            accepts_unclean_losses: false,
            is_recovering: false,
            writer: Default::default(),
        })
    }
}
