//! The handshake: decides if two nodes may talk, and says to both why not.
//!
//! Everything that can be wrong between two nodes is found here, before any other message: nodes of different clusters, two nodes with one
//! id, a disk that was emptied, and a disk that is an old copy.

pub(crate) mod identity;
pub(crate) mod local_node;
pub(crate) mod location;
pub(crate) mod rollback;

use ottla_base::{BrokerId, DirectoryId, Uuid};
use serde::{Deserialize, Serialize};

use crate::{Identity, KnownNode};

/// The purpose of a connection. Each has a connection of its own, so that a long message of one holds up none of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Purpose {
    /// To learn which node answers at an address.
    Introduction,
    /// Heartbeats and votes of the quorum.
    Quorum,
    /// Entries of the metadata log, for a voter.
    QuorumLog,
    /// Snapshots of the metadata, for a voter.
    QuorumSnapshot,
    /// Requests to the active controller.
    Submissions,
    /// Heartbeats of a broker, for a controller. A broker keeps this connection open, so its end may mean that the broker is gone.
    Heartbeats,
    /// The metadata, for a node that has no controller.
    Metadata,
    /// A follower's reports of its progress, for a leader, or a replica's requests for batches to repair its log with.
    ReplicaProgress,
}

impl Purpose {
    /// True if the connection may lead to a listener for clients.
    pub(crate) fn is_between_brokers(self) -> bool {
        matches!(self, Purpose::Introduction | Purpose::ReplicaProgress)
    }

    pub(crate) fn is_between_voters(self) -> bool {
        match self {
            Purpose::Quorum | Purpose::QuorumLog | Purpose::QuorumSnapshot => true,
            Purpose::Introduction
            | Purpose::Submissions
            | Purpose::Heartbeats
            | Purpose::Metadata
            | Purpose::ReplicaProgress => false,
        }
    }
}

/// One side of a handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandshakeParty {
    /// The node itself.
    pub identity: Identity,
    /// The facts that it knows about the other node.
    pub known: KnownNode,
}

/// The first message of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandshakeRequest {
    /// The purpose of the connection.
    pub purpose: Purpose,
    /// The node that is expected at the address; `None` if the address is all that is known.
    pub expected: Option<BrokerId>,
    /// The caller.
    pub caller: HandshakeParty,
}

/// The cause for which two nodes do not talk, as a sentence for the log of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeRejection {
    /// The sentence for the node that opened the connection.
    pub to_caller: String,
    /// The sentence for the node that was called.
    pub to_called: String,
}

/// Decides if the two nodes may talk, and returns the version of the protocol that they speak.
pub fn check(handshake_request: &HandshakeRequest, called: &HandshakeParty) -> Result<i16, HandshakeRejection> {
    let caller = &handshake_request.caller;
    let pair = Pair { caller: &caller.identity, called: &called.identity };
    let version = pair.common_version()?;
    pair.check_expected(handshake_request.expected)?;
    if pair.caller.incarnation == pair.called.incarnation {
        // A node's settings may name its own address among others.
        return Ok(version);
    }
    pair.check_cluster()?;
    pair.check_generation(handshake_request.purpose)?;
    pair.check_node_ids()?;
    for (node, other, known) in [(pair.caller, pair.called, &called.known), (pair.called, pair.caller, &caller.known)] {
        pair.check_start(node, other, known)?;
    }
    if handshake_request.purpose.is_between_voters() {
        // The caller may have taken a voter's place while the called node was away, which hears of it from the caller.
        pair.check_voter(pair.caller, pair.called, None)?;
        pair.check_voter(pair.called, pair.caller, caller.known.voter_directory)?;
    }
    Ok(version)
}

/// True if the caller's disk is older than the called node has seen it.
fn is_from_old_copy(request: &HandshakeRequest, called: &HandshakeParty) -> bool {
    let pair = Pair { caller: &request.caller.identity, called: &called.identity };
    pair.check_start(pair.caller, pair.called, &called.known).is_err()
}

struct Pair<'a> {
    caller: &'a Identity,
    called: &'a Identity,
}

impl Pair<'_> {
    /// A refusal whose sentence names each of the two nodes as its reader knows it. `sentence` gets the names of `first` and `second`.
    fn refuse(
        &self,
        first: &Identity,
        second: &Identity,
        sentence: impl Fn(&str, &str) -> String,
    ) -> HandshakeRejection {
        let name = |node: &Identity, reader: &Identity| {
            if node.incarnation == reader.incarnation {
                "this node".to_owned()
            } else {
                format!("node {}", node.node_id)
            }
        };
        let to = |reader| sentence(&name(first, reader), &name(second, reader));
        HandshakeRejection { to_caller: to(self.caller), to_called: to(self.called) }
    }

    fn common_version(&self) -> Result<i16, HandshakeRejection> {
        let (caller, called) = (&self.caller.versions, &self.called.versions);
        let newest = *caller.end().min(called.end());
        if newest >= *caller.start().max(called.start()) {
            return Ok(newest);
        }
        let (old, new) =
            if caller.end() < called.end() { (self.caller, self.called) } else { (self.called, self.caller) };
        Err(self.refuse(old, new, |old_name, new_name| {
            let (old_max, new_min) = (old.versions.end(), new.versions.start());
            format!(
                "{old_name} supports the inter-node protocol up to version {old_max}, but {new_name} requires at least version \
                 {new_min}: read upgrades.md before you upgrade {old_name}"
            )
        }))
    }

    fn check_cluster(&self) -> Result<(), HandshakeRejection> {
        let (caller, called) = (self.caller, self.called);
        let (Some(of_caller), Some(of_called)) = (caller.cluster_id, called.cluster_id) else { return Ok(()) };
        if of_caller == of_called {
            return Ok(());
        }
        Err(self.refuse(caller, called, |caller_name, called_name| match (caller.is_new, called.is_new) {
            (true, true) => format!(
                "{caller_name} has CLUSTER_ID={of_caller}, {called_name} has {of_called}: set the same one on all nodes, or none"
            ),
            (true, false) => other_cluster_id((caller_name, of_caller), (called_name, of_called)),
            (false, true) => other_cluster_id((called_name, of_called), (caller_name, of_caller)),
            (false, false) => format!(
                "{caller_name} belongs to the cluster {of_caller}, {called_name} to {of_called}: correct controller.quorum.voters, or, \
                 if the controllers lost their disks, restore them or see recovery.md; only if a node was started alone by mistake, \
                 start it with new log.dirs and keep the old ones"
            ),
        }))
    }

    /// Refuses a node whose metadata is another log. One that has only missed a recovery of the quorum is let in to learn of it, and to get
    /// the metadata anew.
    fn check_generation(&self, purpose: Purpose) -> Result<(), HandshakeRejection> {
        let (caller, called) = (self.caller, self.called);
        let (Some(of_caller), Some(of_called)) = (&caller.generation, &called.generation) else { return Ok(()) };
        if of_caller.generation == of_called.generation {
            return Ok(());
        }
        let left_behind = match (of_called.continues(of_caller), of_caller.continues(of_called)) {
            (true, _) => Some((caller, called)),
            (_, true) => Some((called, caller)),
            // A broker follows the second recovery from one backup too. Its position keeps it from going back.
            _ if caller.controller.is_none() && of_called.is_sibling_of(of_caller) => Some((caller, called)),
            _ => None,
        };
        if let Some((node, other)) = left_behind {
            if matches!(purpose, Purpose::Introduction | Purpose::Metadata) {
                return Ok(());
            }
            return Err(self.refuse(node, other, |node, other| {
                format!("the quorum of {other} was recovered without {node}, which must first replicate the recovered metadata")
            }));
        }
        if of_called.is_sibling_of(of_caller) {
            return Err(self.refuse(caller, called, |caller, called| {
                format!(
                    "the quorum was recovered separately for {caller} (metadata log {}) and {called} (metadata log {}): \
                     stop all controllers, run `ottla quorum recover --supersede LOG` on only one of them with the logs \
                     of all others, and start that one first",
                    of_caller.generation, of_called.generation
                )
            }));
        }
        Err(self.refuse(caller, called, |caller, called| {
            format!(
                "{caller} has the metadata log {}, {called} has {}, although their cluster id is the same: \
                 if the controllers lost their disks, restore them; only if a node was once started alone, \
                 start it with new log.dirs and keep the old ones",
                of_caller.generation, of_called.generation
            )
        }))
    }

    fn check_node_ids(&self) -> Result<(), HandshakeRejection> {
        let node_id = self.called.node_id;
        if self.caller.node_id == node_id {
            let sentence = duplicate_node_id(node_id);
            return Err(HandshakeRejection { to_caller: sentence.clone(), to_called: sentence });
        }
        Ok(())
    }

    fn check_expected(&self, expected: Option<BrokerId>) -> Result<(), HandshakeRejection> {
        let (caller, called) = (self.caller, self.called);
        if let Some(expected) = expected.filter(|expected| *expected != called.node_id) {
            return Err(self.refuse(caller, called, |caller, _| {
                format!(
                    "{caller} expected node {expected} but reached node {}: correct controller.quorum.voters of {caller}, or the \
                     node.id at that address",
                    called.node_id
                )
            }));
        }
        Ok(())
    }

    /// Refuses a `node` whose disk is older than what `other` knows about it. A disk that was emptied is no old copy: it counts anew.
    fn check_start(&self, node: &Identity, other: &Identity, known: &KnownNode) -> Result<(), HandshakeRejection> {
        let Some(last_start) = &known.last_start else { return Ok(()) };
        let start_counter = last_start.start_counter;
        let is_same_disk = node.directories.iter().any(|directory| last_start.directories.contains(directory));
        if node.start_counter > start_counter || node.incarnation == last_start.incarnation || !is_same_disk {
            return Ok(());
        }
        // A recovery trusts neither the votes nor the ISRs from before it, and an old copy reports what it may lack.
        if let (Some(own), Some(known_in)) = (&node.generation, &other.generation)
            && own.generation != known_in.generation
        {
            return Ok(());
        }

        let for_quorum = match node.controller {
            Some(_) => "; if most controllers are old copies, run `ottla quorum recover`",
            None => "",
        };
        Err(self.refuse(node, other, |node_name, _| {
            format!(
                "{node_name} has the start counter {}, but the cluster has seen {start_counter}: its disk is an old copy that may lack \
                 acknowledged writes; start it on its newest disk or, if that is lost, with empty log.dirs, and keep this copy{for_quorum}",
                node.start_counter
            )
        }))
    }

    /// Refuses a `node` that is no controller, or that is not the voter with its metadata log in the directory `expected`.
    fn check_voter(
        &self,
        node: &Identity,
        other: &Identity,
        expected: Option<DirectoryId>,
    ) -> Result<(), HandshakeRejection> {
        let Some(controller) = &node.controller else {
            return Err(self.refuse(node, other, |node, _| {
                format!("{node} is configured as a voter but is not a controller: add controller to its process.roles")
            }));
        };
        let found = controller.directory_id;
        if controller.is_empty && controller.had_cluster && expected == Some(found) {
            let node_id = node.node_id;
            return Err(self.refuse(node, other, |node, _| {
                format!(
                    "{node} has lost its metadata log, and with it the votes that it cast: run `ottla quorum remove {node_id}` and \
                     `ottla quorum add {node_id}`"
                )
            }));
        }
        let Some(voter) = expected.filter(|voter| *voter != found) else { return Ok(()) };
        let node_id = node.node_id;
        Err(self.refuse(node, other, |node, _| {
            format!(
                "{node} has its metadata log in the directory {found}, but voter {node_id} has it in {voter}: after the loss of a disk, \
                 the active controller replaces the voter once its old process is gone; if two nodes have this id, change one"
            )
        }))
    }
}

/// The reason that both nodes get if they have one id.
pub(crate) fn duplicate_node_id(node_id: BrokerId) -> String {
    format!("two nodes have node.id={node_id}: give one of them another id")
}

fn other_cluster_id((new, named): (&str, Uuid), (member, cluster_id): (&str, Uuid)) -> String {
    format!(
        "{new} has CLUSTER_ID={named}, but {member} belongs to the cluster {cluster_id}: correct CLUSTER_ID or controller.quorum.voters"
    )
}

#[cfg(test)]
mod tests;
