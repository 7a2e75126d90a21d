//! The decisions of the active controller: pure functions from an image and a request to records and a response.
//!
//! Each request is a type with its decision beside it, grouped by subject. A decision is made on the last applied image, or on that image
//! plus the records of the earlier requests in the same batch. It is valid only if its records are applied to exactly that image.

mod acls;
mod adoption;
mod alter_configs;
mod backup;
mod balance;
mod brokers;
mod cordons;
mod deletion_defaults;
mod directories;
mod elect_leaders;
mod election;
mod fencing;
mod former_addresses;
mod isr;
mod levels;
mod migrate;
mod mirrors;
mod missing_replicas;
mod partitions;
mod placement;
mod producer_ids;
mod quotas;
mod reassignments;
mod rebuild;
mod recovery;
mod registry;
mod resignations;
mod settings;
mod shared_settings;
mod skipped_ids;
mod successors;
#[cfg(test)]
mod tests;
mod tokens;
mod topics;
mod users;

use ottla_base::Entropy;

pub use acls::{CreateAcls, DeleteAcls};
pub use adoption::{AdoptPartitions, AdoptedLog};
pub use alter_configs::{AlterConfigs, ConfigChange, ResourceChange};
pub use backup::{AlterBackup, Import, ImportedSnapshot, LogStartChange, LogStartMove};
pub use balance::{Balance, BalanceAction, BalancingMove};
pub use brokers::{
    RaiseStartCounter, RegisterBroker, RegisterController, RegisteredBroker, UnregisterBroker, UnregisterController,
};
pub use directories::AssignDirectories;
pub use elect_leaders::{ElectLeaders, ElectionReason};
pub use fencing::{
    FenceBroker, OfflineDirectories, ReplicaCondition, ReplicaReport, ReportReplicas, ShutDownBroker, UnfenceBroker,
};
pub use former_addresses::DropAddresses;
pub use isr::{AlterPartition, IsrMember, PartitionAlteration};
pub use levels::{Bootstrap, UpdateFeatures};
use levels::{require_level_2, require_support};
pub use migrate::Migrate;
pub use mirrors::{
    AlterMirror, AlterMirroredTopics, CopyEvent, CopyReport, CreateMirror, MirrorChange, MirrorError, NewMirroredTopic,
    ReportCopies, TopicsChange,
};
pub use missing_replicas::AddMissingReplicas;
pub use partitions::{CreatePartitions, NewPartitions};
pub use producer_ids::{AllocateProducerIds, ProducerIdBlock};
pub use quotas::{AlterClientQuotas, QuotaAlteration};
pub use reassignments::{AlterPartitionReassignments, Reassignment};
pub use rebuild::{Rebuild, RebuiltTopic, configs_of_found_topic};
pub use recovery::{AddSeenStarts, RecoverQuorum, RestoreCluster, SeenMetadata};
pub use resignations::{ReplicaFault, ResignReplicas, Resignation};
pub use settings::{Defaults, accepts_unclean_losses, effective_min_isr, internal_replication_factor};
pub use skipped_ids::{skip_epoch, skip_schema_id};
pub use successors::{ReplaceController, SettleVote};
pub use tokens::{CreateDelegationToken, RemoveExpiredTokens, SetTokenExpiry};
pub use topics::{CreateTopics, CreatedTopic, DeleteTopics, DeletedTopic, NewTopic, TopicReference};
pub use users::{AddInitialUsers, AlterUserScramCredentials};

use crate::{Image, Record};

/// The largest number of records that one request may write. Source: Kafka `QuorumController.MAX_RECORDS_PER_USER_OP`.
pub const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// A request that the active controller decides.
pub trait Decide: Send + 'static {
    /// The response, which is sent once the decision's records are applied.
    type Response: Send + 'static;

    /// Decides the request. A decision without records changes nothing. Refusals are part of the response.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response>;

    /// True if the decision takes so long that the controller has a worker make it.
    fn is_slow(&self) -> bool {
        false
    }
}

/// The input of a decision besides the request.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The metadata.
    pub image: &'a Image,
    /// The source of new ids and of the start of a placement.
    pub entropy: &'a dyn Entropy,
    /// The settings that apply if the image holds none.
    pub defaults: &'a Defaults,
}

/// A decision of the controller. Nothing has changed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision<R> {
    /// The records that make the change, all at once.
    pub records: Vec<Record>,
    /// The response to send once the records are applied.
    pub response: R,
}

impl<R> Decision<R> {
    /// A decision that changes nothing.
    fn unchanged(response: R) -> Decision<R> {
        Decision { records: Vec::new(), response }
    }
}
