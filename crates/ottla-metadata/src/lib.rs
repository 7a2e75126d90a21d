//! Metadata records, the immutable image, and the pure decisions over it.
//!
//! - `record.rs`: the records of the metadata log; `record/encoding.rs`: their encoding.
//! - `image/`: the metadata at one offset of the log; `apply.rs`: the change that a record makes to it; `snapshot.rs`: an image as records.
//! - `fragment.rs`: changes that take several entries of the log.
//! - `feature.rs`: the levels of features, of which one is the metadata's own.
//! - `acl.rs`: ACLs, and the filters that select them.
//! - `quota.rs`: the kinds of client quotas, and the entities that have them.
//! - `credential.rs`: the credentials of SCRAM users, and delegation tokens.
//! - `mirror.rs`: mirrors, and the states of the topics and partitions that they copy.
//! - `backup.rs`: the cluster's knowledge of its bucket, and the restore that is under way.
//! - `tiering.rs`: the log starts of tiered partitions.
//! - `decide/`: the decisions of the active controller: from an image and a request to records and a response.
//! - `request.rs`: any request, with its encoding between nodes.
//! - `invariants.rs`: the invariants of every image.
//!
//! **Architecture invariant:** `apply` cannot fail, and nothing here reads a clock, touches a file or waits. A decision by itself changes
//! nothing: its records do, once the quorum has committed them.

mod acl;
mod apply;
mod backup;
mod credential;
mod decide;
mod error;
mod feature;
mod fragment;
mod image;
mod invariants;
mod mirror;
mod quota;
mod record;
mod request;
mod snapshot;
#[cfg(test)]
mod testing;
mod tiering;

pub use acl::{Acl, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, PatternType};
pub use backup::{Backup, IssuedIds, PendingTakeover, Restore, RestoreBroker, RestoreScope, RestoredTopic, RootId};
pub use credential::{DelegationToken, ScramCredential, ScramCredentials, ScramMechanism};
pub use decide::{
    AddInitialUsers, AddMissingReplicas, AddSeenStarts, AdoptPartitions, AdoptedLog, AllocateProducerIds, AlterBackup,
    AlterClientQuotas, AlterConfigs, AlterMirror, AlterMirroredTopics, AlterPartition, AlterPartitionReassignments,
    AlterUserScramCredentials, AssignDirectories, Balance, BalanceAction, BalancingMove, Bootstrap, ConfigChange,
    Context, CopyEvent, CopyReport, CreateAcls, CreateDelegationToken, CreateMirror, CreatePartitions, CreateTopics,
    CreatedTopic, Decide, Decision, Defaults, DeleteAcls, DeleteTopics, DeletedTopic, DropAddresses, ElectLeaders,
    ElectionReason, FenceBroker, Import, ImportedSnapshot, IsrMember, LogStartChange, LogStartMove, Migrate,
    MirrorChange, MirrorError, NewMirroredTopic, NewPartitions, NewTopic, OfflineDirectories, PartitionAlteration,
    ProducerIdBlock, QuotaAlteration, RECORDS_PER_REQUEST_MAX, RaiseStartCounter, Reassignment, Rebuild, RebuiltTopic,
    RecoverQuorum, RegisterBroker, RegisterController, RegisteredBroker, RemoveExpiredTokens, ReplaceController,
    ReplicaCondition, ReplicaFault, ReplicaReport, ReportCopies, ReportReplicas, ResignReplicas, Resignation,
    ResourceChange, RestoreCluster, SeenMetadata, SetTokenExpiry, SettleVote, ShutDownBroker, TopicReference,
    TopicsChange, UnfenceBroker, UnregisterBroker, UnregisterController, UpdateFeatures, accepts_unclean_losses,
    configs_of_found_topic, effective_min_isr, internal_replication_factor, skip_epoch, skip_schema_id,
};
pub use error::{Error, InvalidAssignment};
pub use feature::{
    BACKUP_FEATURE, LevelRange, LevelRanges, METADATA_FEATURE, METADATA_LEVELS, MIRROR_FEATURE, QUEUE_STATE_TOPIC,
    REGISTRY_TOPIC, TRANSACTION_FEATURE, supported_features,
};
pub use fragment::FragmentRecord;
pub use image::recovered_starts::SeenStart;
pub use image::{
    AclMarks, Acls, Broker, Brokers, CONSOLE_LOGOUTS, Configs, Credentials, DELETION_PAUSED, DELETION_PAUSED_AT,
    DeletionDefaults, HistoryPosition, Image, Partition, Relation, SCHEMA_ID_MIN, Topic, TopicChanges, Topics,
};
pub use invariants::check_invariants;
pub use mirror::{
    CopyEnd, CopyFailure, CopyStart, Ending, Mirror, MirrorSpec, MirrorState, MirroredPartition, MirroredTopic,
    Mirrors, Selection, SourceEpoch, TopicMirror, TopicState,
};
pub use quota::{ClientQuotas, EntityName, QuotaEntity, QuotaKind, QuotaValue};
pub use record::{
    AclMarkRecord, BrokerRegistrationChangeRecord, Candidate, ClientQuotaRecord, ClusterIdRecord, ClusterSecret,
    ConfigRecord, ConfigResource, DecodeError, FeatureLevelRecord, GenerationRecord, InitialUserRecord,
    LeaderRecoveryState, Listener, LogPosition, MirroredPartitionRecord, MirroredTopicRecord, PartitionChangeRecord,
    PartitionRecord, ProducerIdsRecord, Record, RegisterControllerRecord, RemoveDelegationTokenRecord,
    RemoveMirrorRecord, RemoveTopicRecord, SecurityProtocol, TermRecord, TopicRecord, UnregisterBrokerRecord,
    UnregisterControllerRecord, UserScramCredentialRecord, WantedReplicasRecord, decode_records,
    decode_records_without_acls, encode_records,
};
pub use request::{MalformedMessage, Request, RequestType, Response};
pub use tiering::{LogStart, LogStartRecord, TIERING_ENABLE};
