//! [`Identity`]: the facts by which a node introduces itself to another, and [`KnownNode`]: those that the other knows already.
//!
//! They travel as JSON, so that a node of this version and one of the next understand each other: a reader ignores the fields that it does
//! not know, and a new field has a default.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ottla_base::{BrokerId, DirectoryId, Generation, Incarnation, Uuid};
use ottla_metadata::{HistoryPosition, SeenStart};
use serde::{Deserialize, Serialize};

/// A node, as it introduces itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The versions of the protocol between nodes that the node speaks.
    pub versions: RangeInclusive<i16>,
    /// `node.id`.
    pub node_id: BrokerId,
    /// The id of the process's run.
    pub incarnation: Incarnation,
    /// The number of the node's starts. It also rises during a long run, first on disk and then in the metadata.
    pub start_counter: u64,
    /// The node's log directories.
    pub directories: Vec<DirectoryId>,
    /// The cluster's id, once the node knows it, or else the one that its settings name.
    pub cluster_id: Option<Uuid>,
    /// True if the node's log directories have never belonged to a cluster.
    #[serde(default)]
    pub is_new: bool,
    /// The metadata log, once the node knows it.
    pub generation: Option<Lineage>,
    /// The newest metadata that the node has ever had, also before a restart.
    #[serde(default)]
    pub position: Option<HistoryPosition>,
    /// True if the node serves partitions.
    pub is_broker: bool,
    /// The node as a member of the quorum; `None` if it is no controller.
    pub controller: Option<ControllerIdentity>,
}

impl Identity {
    /// True if the node may have records of a cluster.
    pub(crate) fn has_data(&self) -> bool {
        self.cluster_id.is_some() && !self.is_new
    }
}

/// The id of a metadata log, and those of the logs that it continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The log.
    pub generation: Generation,
    /// The logs that it continues since the quorum was recovered, the first one first.
    #[serde(default)]
    pub earlier: Vec<Generation>,
}

impl Lineage {
    /// True if this log continues `other`, which has then missed a recovery of the quorum.
    pub fn continues(&self, other: &Lineage) -> bool {
        self.earlier.contains(&other.generation)
    }

    /// True if both logs were recovered from a common one, and `other` does not continue this one.
    pub(crate) fn is_sibling_of(&self, other: &Lineage) -> bool {
        !other.continues(self) && self.earlier.iter().any(|generation| other.earlier.contains(generation))
    }
}

/// A controller, as it introduces itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerIdentity {
    /// The directory of its metadata log.
    pub directory_id: DirectoryId,
    /// True if its metadata log is empty: it has neither founded a quorum nor heard from one.
    pub is_empty: bool,
    /// True if the directory belonged to a cluster before this start. If the log is empty all the same, it was lost, and with it the votes
    /// that the controller has given.
    #[serde(default)]
    pub had_cluster: bool,
    /// The voters that its settings name, as far as their ids are known.
    pub voters: BTreeSet<BrokerId>,
    /// The nodes that have greeted it with the data of a cluster. While there are any, nobody founds a new one.
    #[serde(default)]
    pub callers_with_data: BTreeSet<BrokerId>,
}

impl ControllerIdentity {
    /// A controller at its start, before it has looked at its log or at other nodes.
    pub fn new(directory_id: DirectoryId, had_cluster: bool) -> ControllerIdentity {
        let (voters, callers_with_data) = Default::default();
        ControllerIdentity { directory_id, is_empty: true, had_cluster, voters, callers_with_data }
    }
}

/// The facts that the metadata has about a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// The directory of the node's metadata log, if it is a voter.
    pub voter_directory: Option<DirectoryId>,
    /// The last start that was registered.
    pub last_start: Option<KnownStart>,
    /// The starts of any brokers, from a controller that is about to set its metadata aside.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub handover: Vec<SeenStart>,
}

/// A start of a node that was registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownStart {
    /// The id of that run.
    pub incarnation: Incarnation,
    /// The node's start counter then.
    pub start_counter: u64,
    /// The node's log directories then.
    pub directories: Vec<DirectoryId>,
}
