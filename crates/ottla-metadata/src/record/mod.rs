//! The records of the metadata log. They state facts, not requests.
//!
//! The names are KRaft's. Each record has a type number and a version on disk (`record/encoding.rs`); `apply.rs` applies it to the image.
//! [`PartitionChangeRecord`] and [`BrokerRegistrationChangeRecord`] hold only the fields that change, all others the complete state of
//! their subject.
//!
//! The metadata has a [level](crate::Image::metadata_level). Level 1 serves a cluster of one node; what several nodes need is marked with
//! "Level 2", and is empty or absent at level 1.

mod acls;
mod backup;
mod codec;
mod credentials;
mod encoding;
mod mirrors;
#[cfg(test)]
pub(crate) mod strategies;
#[cfg(test)]
mod tests;

pub use codec::DecodeError;
pub use credentials::{InitialUserRecord, RemoveDelegationTokenRecord, UserScramCredentialRecord};
pub use encoding::{decode_records, decode_records_without_acls, encode_records};
pub use mirrors::{AclMarkRecord, MirroredPartitionRecord, MirroredTopicRecord, RemoveMirrorRecord};

use std::fmt;
use std::sync::Arc;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Generation, Incarnation, LeaderEpoch, Offset, PartitionIndex, ProducerId,
    TopicId, TopicName, Uuid,
};
use serde::{Deserialize, Serialize};

use crate::{Acl, Broker, DelegationToken, LevelRanges, Mirror, Partition, QuotaEntity, QuotaKind, QuotaValue};

/// One fact of the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The cluster's id; the first record of the log.
    ClusterId(ClusterIdRecord),
    /// A feature's level.
    FeatureLevel(FeatureLevelRecord),
    /// A broker's incarnation is registered. It starts fenced; a snapshot may hold one that no longer is.
    RegisterBroker(Broker),
    /// Something about a registered incarnation changed.
    BrokerRegistrationChange(BrokerRegistrationChangeRecord),
    /// A topic exists; its partitions and settings follow in the same entry.
    Topic(TopicRecord),
    /// A topic, its partitions and its settings are gone.
    RemoveTopic(RemoveTopicRecord),
    /// A partition exists.
    Partition(PartitionRecord),
    /// Something about a partition changed.
    PartitionChange(PartitionChangeRecord),
    /// A dynamic setting has a value, or no longer has one.
    Config(ConfigRecord),
    /// All producer ids below this one are allocated.
    ProducerIds(ProducerIdsRecord),
    /// A generation of the metadata log begins. Level 2.
    Generation(GenerationRecord),
    /// A controller's incarnation is registered. Level 2.
    RegisterController(RegisterControllerRecord),
    /// A controller has left the quorum. Level 2.
    UnregisterController(UnregisterControllerRecord),
    /// A broker has left the cluster for good. Level 2.
    UnregisterBroker(UnregisterBrokerRecord),
    /// A topic shall have more replicas than it has, or no longer. Level 2.
    WantedReplicas(WantedReplicasRecord),
    /// A client quota has a value, or no longer has one.
    ClientQuota(ClientQuotaRecord),
    /// An ACL exists, and has no [mark](crate::AclMarks).
    Acl(Acl),
    /// An ACL is gone.
    RemoveAcl(Acl),
    /// A user has a SCRAM credential, or no longer has it.
    UserScramCredential(UserScramCredentialRecord),
    /// A user that a node's settings name has been added, and is never added again.
    InitialUser(InitialUserRecord),
    /// A delegation token exists, or has another expiry.
    DelegationToken(Arc<DelegationToken>),
    /// A delegation token is gone.
    RemoveDelegationToken(RemoveDelegationTokenRecord),
    /// A mirror exists, or has another state.
    Mirror(Arc<Mirror>),
    /// A mirror is gone.
    RemoveMirror(RemoveMirrorRecord),
    /// A mirror has created a topic, or that has another state.
    MirroredTopic(MirroredTopicRecord),
    /// The copy of a partition has another state.
    MirroredPartition(MirroredPartitionRecord),
    /// A controller makes its first change since it became the active one.
    Term(TermRecord),
    /// The backup has another state.
    Backup(Arc<crate::Backup>),
    /// A partition is tiered and has this log start, or is no longer tiered.
    LogStart(crate::LogStartRecord),
    /// An ACL has a mirror's mark, or no longer has it. It needs level 2 of the [feature](crate::MIRROR_FEATURE).
    AclMark(AclMarkRecord),
    /// A part of a change that takes several entries. It needs [`Image::takes_large_changes`](crate::Image::takes_large_changes).
    Fragment(crate::FragmentRecord),
}

/// See [`Record::Term`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermRecord {
    /// A random id. Unlike the number of a Raft term, it is not used again after a restore.
    pub term_id: Uuid,
    /// The last metadata offset before the term.
    pub after: Offset,
}

/// See [`Record::ClusterId`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterIdRecord {
    /// The id, as `meta.properties` and Kafka's clients show it.
    pub cluster_id: Uuid,
}

/// See [`Record::FeatureLevel`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureLevelRecord {
    /// The feature's name.
    pub name: String,
    /// The feature's finalized level; 0 removes the feature.
    pub level: i16,
}

/// An address of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// The listener's name, such as `PLAINTEXT`.
    pub name: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// The protocol that the listener speaks. Level 2.
    pub security_protocol: Option<SecurityProtocol>,
}

/// The protocol around Kafka's requests on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecurityProtocol {
    /// None: requests on bare TCP.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL authentication on bare TCP.
    SaslPlaintext,
    /// SASL authentication over TLS.
    SaslSsl,
}

/// See [`Record::BrokerRegistrationChange`]. `None` leaves a field unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRegistrationChangeRecord {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the registration that changes.
    pub broker_epoch: BrokerEpoch,
    /// The new fencing state.
    pub fenced: Option<bool>,
    /// The log directories that are still online.
    pub directories: Option<Vec<DirectoryId>>,
    /// The new value of [`Broker::shutting_down`]. Level 2.
    pub shutting_down: Option<bool>,
    /// The new start counter, which also rises while a broker runs. Level 2.
    pub start_counter: Option<u64>,
}

impl BrokerRegistrationChangeRecord {
    /// A change of nothing.
    pub fn of(broker_id: BrokerId, broker_epoch: BrokerEpoch) -> BrokerRegistrationChangeRecord {
        BrokerRegistrationChangeRecord {
            broker_id,
            broker_epoch,
            fenced: None,
            directories: None,
            shutting_down: None,
            start_counter: None,
        }
    }
}

/// See [`Record::Topic`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicRecord {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
}

/// See [`Record::RemoveTopic`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveTopicRecord {
    /// The topic.
    pub topic_id: TopicId,
}

/// The state of a leader's recovery from an unclean election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderRecoveryState {
    /// The leader has everything that was acknowledged.
    Recovered,
    /// The leader was elected uncleanly and has not reported its recovery yet.
    Recovering,
}

/// The end of a replica's log. The larger of two positions is that of the log that has more of what was written: the last leader epoch
/// counts first, then the offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The leader epoch of the last record, [`LeaderEpoch::NONE`] if the log is empty.
    pub leader_epoch: LeaderEpoch,
    /// The log end offset.
    pub end_offset: Offset,
}

impl LogPosition {
    /// The position of an empty log.
    pub const NONE: LogPosition = LogPosition { leader_epoch: LeaderEpoch::NONE, end_offset: Offset::ZERO };

    /// The position of a candidate whose report was outdated. An election waits for its next one.
    pub const UNKNOWN: LogPosition = LogPosition { leader_epoch: LeaderEpoch::NONE, end_offset: Offset(-1) };

    /// The position of a candidate that had no log at all, after a recovery or because its log directory is missing.
    pub const MISSING: LogPosition = LogPosition { leader_epoch: LeaderEpoch::NONE, end_offset: Offset(-2) };
}

/// A replica that is back, while its partition has no leader because no sound in-sync replica is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The broker.
    pub broker_id: BrokerId,
    /// The end of its log.
    pub position: LogPosition,
}

/// See [`Record::Partition`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it; partitions of a topic are recorded in ascending order, without gaps.
    pub partition: PartitionIndex,
    /// The partition's replicas, leader and epochs.
    pub state: Partition,
}

/// See [`Record::PartitionChange`]. `None` leaves a field unchanged. Every change adds one to the partition epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionChangeRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The new in-sync replicas.
    pub isr: Option<Vec<BrokerId>>,
    /// The new eligible leader replicas.
    pub elr: Option<Vec<BrokerId>>,
    /// The new last known leader.
    pub last_known_elr: Option<Vec<BrokerId>>,
    /// The new leader, or `Some(None)` for no leader. A change that names it adds one to the leader epoch, even if the leader stays the
    /// same.
    pub leader: Option<Option<BrokerId>>,
    /// The new state of the leader's recovery from an unclean election.
    pub recovery_state: Option<LeaderRecoveryState>,
    /// The new value of [`Partition::durable_acks`].
    pub durable_acks: Option<bool>,
    /// The new assignment. Level 2.
    pub replicas: Option<Vec<BrokerId>>,
    /// The log directory of each replica. Level 2.
    pub directories: Option<Vec<DirectoryId>>,
    /// The new value of [`Partition::adding`]. Level 2.
    pub adding: Option<Vec<BrokerId>>,
    /// The new value of [`Partition::removing`]. Level 2.
    pub removing: Option<Vec<BrokerId>>,
    /// The new value of [`Partition::candidates`]. Level 2.
    pub candidates: Option<Vec<Candidate>>,
}

impl PartitionChangeRecord {
    /// A change of the partition epoch only.
    pub fn of(topic_id: TopicId, partition: PartitionIndex) -> PartitionChangeRecord {
        PartitionChangeRecord {
            topic_id,
            partition,
            isr: None,
            elr: None,
            last_known_elr: None,
            leader: None,
            recovery_state: None,
            durable_acks: None,
            replicas: None,
            directories: None,
            adding: None,
            removing: None,
            candidates: None,
        }
    }

    /// True if only the partition epoch would change.
    pub fn is_empty(&self) -> bool {
        *self == PartitionChangeRecord::of(self.topic_id, self.partition)
    }
}

/// The subject of a dynamic setting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfigResource {
    /// A topic.
    Topic(TopicName),
    /// One broker.
    Broker(BrokerId),
    /// All brokers: Kafka's broker resource with the empty name.
    ClusterDefault,
    /// A group, which need not exist.
    Group(String),
    /// A subscription to clients' metrics (KIP-714), which exists while it has settings.
    ClientMetrics(String),
}

/// See [`Record::Config`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigRecord {
    /// The subject of the setting.
    pub resource: ConfigResource,
    /// The setting's name.
    pub name: String,
    /// The value; `None` removes the setting.
    pub value: Option<String>,
}

/// See [`Record::ProducerIds`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerIdsRecord {
    /// The first id that is not allocated.
    pub next_producer_id: ProducerId,
}

/// See [`Record::Generation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenerationRecord {
    /// The generation.
    pub generation: Generation,
    /// The secret of the generation.
    pub secret: ClusterSecret,
    /// The generations that this one continues, the first one first. A node that knows only one of these has missed a
    /// [recovery](crate::RecoverQuorum): it needs the metadata anew, and keeps its partitions.
    pub earlier: Vec<Generation>,
}

/// A secret that only the nodes of a cluster know, because only they read the metadata log. A replica proves with it that it is one.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret(pub [u8; 32]);

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(..)")
    }
}

/// See [`Record::RegisterController`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterControllerRecord {
    /// The node.
    pub controller_id: BrokerId,
    /// The directory with the node's metadata log. A node that has lost it is another voter.
    pub directory_id: DirectoryId,
    /// The run of the process that registered.
    pub incarnation: Incarnation,
    /// The number of starts on the directory; it also rises while the controller runs.
    pub start_counter: u64,
    /// The levels of each feature that the controller's version supports.
    pub features: LevelRanges,
    /// The addresses at which other nodes reach the controller.
    pub listeners: Vec<Listener>,
    /// True if the node is a broker too, or is not known to be none.
    pub is_broker: bool,
}

/// See [`Record::UnregisterController`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnregisterControllerRecord {
    /// The controller.
    pub controller_id: BrokerId,
}

/// See [`Record::WantedReplicas`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedReplicasRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// The number of replicas that each partition gets once there are enough brokers; `None` if it has them.
    pub replication_factor: Option<i16>,
}

/// See [`Record::UnregisterBroker`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnregisterBrokerRecord {
    /// The broker.
    pub broker_id: BrokerId,
}

/// See [`Record::ClientQuota`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientQuotaRecord {
    /// The clients that the quota is for.
    pub entity: QuotaEntity,
    /// The resource that it limits.
    pub kind: QuotaKind,
    /// The value; `None` removes the quota.
    pub value: Option<QuotaValue>,
}
