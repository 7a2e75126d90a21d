//! A cluster's metadata for tests. Requests are decided and applied one after the other, and the invariants are checked after each.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Incarnation, LeaderEpoch, Offset, PartitionIndex, SeededEntropy, TopicId,
    TopicName, Uuid,
};

use crate::{
    AlterPartition, Bootstrap, Context, CreateTopics, CreatedTopic, Decide, Decision, Defaults, Error, FenceBroker,
    Image, IsrMember, LeaderRecoveryState, Listener, LogPosition, METADATA_LEVELS, NewTopic, Partition,
    PartitionAlteration, Record, RegisterBroker, ReplicaCondition, ReplicaReport, Request, RequestType, Response,
    SecurityProtocol, UnfenceBroker, check_invariants, supported_features,
};

pub(crate) struct Cluster {
    pub(crate) image: Image,
    /// The records of each entry so far.
    pub(crate) entries: Vec<Vec<Record>>,
    pub(crate) defaults: Defaults,
    pub(crate) entropy: SeededEntropy,
}

pub(crate) fn name(text: &str) -> TopicName {
    TopicName::new(text).expect("a legal name")
}

pub(crate) fn brokers(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// The only log directory of a broker.
pub(crate) fn directory_of(broker_id: i32) -> DirectoryId {
    DirectoryId(Uuid([broker_id as u8 + 1; 16]))
}

pub(crate) fn new_topic(topic: &str, partitions: i32, replication_factor: i16) -> NewTopic {
    NewTopic { name: name(topic), partitions, replication_factor, assignments: Vec::new(), configs: BTreeMap::new() }
}

impl Cluster {
    /// Unfenced brokers 0 to `count`, with the newest level of the metadata.
    pub(crate) fn of(count: i32) -> Cluster {
        let mut cluster = Cluster::founded_at(METADATA_LEVELS.max);
        for broker_id in 0..count {
            cluster.start(broker_id, 1, true);
        }
        cluster
    }

    /// A cluster without brokers, with the lowest levels of the other features.
    pub(crate) fn founded_at(level: i16) -> Cluster {
        let features = crate::feature::oldest_levels().map(|(name, level)| (name.to_owned(), level)).collect();
        Cluster::founded_by(Bootstrap { level, features, ..Bootstrap::default() })
    }

    pub(crate) fn founded_by(founding: Bootstrap) -> Cluster {
        let (image, entries, defaults) = (Image::empty(), Vec::new(), Defaults::default());
        let mut cluster = Cluster { image, entries, defaults, entropy: SeededEntropy::new(7) };
        cluster.submit(&founding);
        cluster
    }

    pub(crate) fn decide<R: Decide>(&self, request: &R) -> Decision<R::Response> {
        request.decide(&Context { image: &self.image, entropy: &self.entropy, defaults: &self.defaults })
    }

    /// Decides and applies a request of the controller itself.
    pub(crate) fn submit_locally<R: Decide>(&mut self, request: &R) -> R::Response {
        let Decision { records, response } = self.decide(request);
        if !records.is_empty() {
            self.image = self.image.apply(&records, self.image.metadata_offset + 1);
            self.entries.push(records);
        }
        check_invariants(&self.image);
        response
    }

    /// Decides and applies a request that comes from another node.
    pub(crate) fn submit<R: RequestType + Clone>(&mut self, request: &R) -> R::Response {
        let sent: Request = request.clone().into();
        let received = Request::decode(&sent.encode()).expect("encoded a moment ago");
        assert_eq!(received, sent);
        let response = self.submit_locally(&received);
        let received = Response::decode(&response.encode()).expect("encoded a moment ago");
        assert_eq!(received, response);
        R::response_from(received).expect("a response is of its request's type")
    }

    pub(crate) fn registration(&self, broker_id: i32, start: u64, clean_shutdown: bool) -> RegisterBroker {
        RegisterBroker {
            broker_id: BrokerId(broker_id),
            incarnation: Incarnation(Uuid([start as u8; 16])),
            start_counter: start,
            clean_shutdown,
            directories: vec![directory_of(broker_id)],
            listeners: vec![Listener {
                name: "PLAINTEXT".into(),
                host: "host".into(),
                port: 9092,
                security_protocol: Some(SecurityProtocol::Plaintext),
            }],
            rack: None,
            features: supported_features(),
            is_dialable: true,
            deletion_defaults: None,
        }
    }

    /// Registers start `start` of the broker and unfences it.
    pub(crate) fn start(&mut self, broker_id: i32, start: u64, clean_shutdown: bool) {
        self.submit(&self.registration(broker_id, start, clean_shutdown)).expect("it may register");
        self.unfence(broker_id, Vec::new());
    }

    /// Unfences the broker, which has lost the records of the replicas in `lacking`.
    pub(crate) fn unfence(&mut self, broker_id: i32, lacking: Vec<(TopicId, PartitionIndex)>) {
        let report = |(topic_id, partition)| {
            let leader_epoch =
                self.image.partition(topic_id, partition).map_or(LeaderEpoch::NONE, |it| it.leader_epoch);
            let condition = ReplicaCondition::Lacking;
            ReplicaReport { topic_id, partition, leader_epoch, position: LogPosition::NONE, condition }
        };
        self.unfence_with(broker_id, lacking.into_iter().map(report).collect());
    }

    pub(crate) fn unfence_with(&mut self, broker_id: i32, replicas: Vec<ReplicaReport>) {
        let (broker_id, broker_epoch) = (BrokerId(broker_id), self.broker_epoch(broker_id));
        let (metadata_offset, generation) = (self.image.metadata_offset, self.image.generation_id());
        let unfence = UnfenceBroker { broker_id, broker_epoch, metadata_offset, generation, replicas };
        self.submit(&unfence).expect("it has caught up");
    }

    /// A report on partition 0 of `topic`, whose log ends at `end` in `epoch`.
    pub(crate) fn report(&self, topic: &str, epoch: i32, end: i64, condition: ReplicaCondition) -> ReplicaReport {
        let topic_id = self.image.topics.by_name(topic).expect("it exists").topic_id;
        let position = LogPosition { leader_epoch: LeaderEpoch(epoch), end_offset: Offset(end) };
        let leader_epoch = self.partition(topic).leader_epoch;
        ReplicaReport { condition, ..ReplicaReport::at(topic_id, PartitionIndex(0), leader_epoch, position) }
    }

    pub(crate) fn fence(&mut self, broker_id: i32) {
        let (broker_id, broker_epoch) = (BrokerId(broker_id), self.broker_epoch(broker_id));
        self.submit(&FenceBroker { broker_id, broker_epoch }).expect("it is registered");
    }

    pub(crate) fn broker_epoch(&self, broker_id: i32) -> BrokerEpoch {
        self.image.brokers.get(BrokerId(broker_id)).expect("registered").broker_epoch
    }

    pub(crate) fn create(&mut self, topic: NewTopic) -> Result<CreatedTopic, Error> {
        self.submit(&CreateTopics { topics: vec![topic], validate_only: false }).remove(0)
    }

    /// Creates `topic` with one partition on `replicas`.
    pub(crate) fn create_on(&mut self, topic: &str, replicas: &[i32], configs: &[(&str, &str)]) {
        let assignments = vec![(PartitionIndex(0), brokers(replicas))];
        let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let topic = NewTopic { assignments, configs, ..new_topic(topic, -1, -1) };
        self.create(topic).expect("a valid assignment");
    }

    /// Partition 0 of `topic`.
    pub(crate) fn partition(&self, topic: &str) -> &Arc<Partition> {
        &self.image.topics.by_name(topic).expect("it exists").partitions[0]
    }

    /// The proposal of the leader of `topic`'s partition 0 to make `isr` its ISR.
    pub(crate) fn isr_change(&self, topic: &str, isr: &[i32]) -> AlterPartition {
        let partition = self.partition(topic);
        let leader = partition.leader.expect("it has a leader");
        let member = |id: &i32| IsrMember { broker_id: BrokerId(*id), broker_epoch: self.broker_epoch(*id) };
        AlterPartition {
            broker_id: leader,
            broker_epoch: self.broker_epoch(leader.0),
            partitions: vec![PartitionAlteration {
                topic_id: self.image.topics.by_name(topic).expect("it exists").topic_id,
                partition: PartitionIndex(0),
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                isr: isr.iter().map(member).collect(),
                recovery_state: LeaderRecoveryState::Recovered,
                make_durable: false,
                successor: None,
            }],
        }
    }

    pub(crate) fn alter(&mut self, request: &AlterPartition) -> Result<(), Error> {
        self.submit(request).expect("the sender is current").remove(0)
    }

    /// The current image after a round trip through a snapshot, as another node gets it.
    pub(crate) fn through_snapshot(&self) -> Image {
        Image::from_snapshot(&self.image.snapshot(), self.image.metadata_offset)
    }
}

/// The leader, the ISR and the ELR of a partition.
pub(crate) fn roles(partition: &Partition) -> (Option<i32>, Vec<i32>, Vec<i32>) {
    let ids = |members: &[BrokerId]| members.iter().map(|id| id.0).collect();
    (partition.leader.map(|id| id.0), ids(&partition.isr), ids(&partition.elr))
}
