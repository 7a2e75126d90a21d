//! Keeps a controller whose metadata has been rolled back apart from the nodes that remember the lost changes.
//!
//! Such a node is a *witness*. It gets neither metadata nor decisions from the controller, whose ISRs, ACLs and
//! producer ids are stale. It serves what it has, as without a quorum, until an operator recovers the quorum.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{BrokerId, Incarnation};
use ottla_controller::Handle;
use ottla_metadata::{HistoryPosition, Relation};
use parking_lot::Mutex;

use super::is_from_old_copy;
use crate::{HandshakeParty, HandshakeRejection, HandshakeRequest, Identity, LocalNode, check};

/// The advice in every message about a rollback.
pub const ROLLBACK_REMEDY: &str = "stop all controllers and start them on their newest disks or, if those are lost, \
     run `ottla quorum recover` on one of them";

/// The most witnesses that a controller remembers.
const WITNESSES_MAX: usize = 1000;

/// The nodes that have shown this controller a rollback.
#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// A position that has no term yet may no longer show the rollback once the controller is beyond it.
    known: Mutex<BTreeMap<BrokerId, (Incarnation, HistoryPosition)>>,
    has_paused_deletion: AtomicBool,
}

/// A node that calls a controller.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) node_id: BrokerId,
    pub(crate) incarnation: Incarnation,
    /// `None` for a new node.
    pub(crate) position: Option<HistoryPosition>,
}

impl Caller {
    pub(crate) fn of(identity: &Identity) -> Caller {
        Caller { node_id: identity.node_id, incarnation: identity.incarnation, position: identity.position.clone() }
    }
}

/// [`check`], and for calls to a controller also the comparison of the two nodes' metadata.
pub(crate) async fn check_with_history(
    node: &LocalNode,
    request: &HandshakeRequest,
    called: &HandshakeParty,
) -> Result<i16, HandshakeRejection> {
    let checked = check(request, called);
    let (caller, own) = (&request.caller.identity, &called.identity);
    if request.purpose.is_between_brokers() {
        return checked;
    }
    if caller.cluster_id != own.cluster_id {
        // A sole controller that has lost its disk bootstraps a cluster, which would issue the old one's ids again.
        if caller.has_data() && node.image().cluster_id.is_some() && node.image().topics.is_empty() {
            node.limit_rollback().await;
        }
        return checked;
    }
    // A voter that has only missed a recovery is no sign of a rollback: it is about to discard its metadata.
    let has_ended = |position: &HistoryPosition| {
        own.generation.as_ref().is_some_and(|it| position.earlier.contains(&it.generation))
    };
    if caller.position.as_ref().is_some_and(has_ended) && !node.controller().is_some_and(Handle::is_active) {
        let sentence = format!(
            "the quorum was recovered without controller {}, which has older metadata; if no controller has the recovered \
             metadata, {ROLLBACK_REMEDY}",
            own.node_id
        );
        return Err(HandshakeRejection { to_caller: sentence.clone(), to_called: sentence });
    }

    // A disk that a restore has abandoned remembers other changes too, but those were given up on purpose.
    let next_producer_id = caller.position.as_ref().and_then(|position| position.next_producer_id);
    let has_missed_restore = next_producer_id.is_some_and(|id| id < node.image().producer_id_min());
    if checked.is_err() && has_missed_restore && is_from_old_copy(request, called) {
        return checked;
    }

    let relation = node.compare_history(&Caller::of(caller)).await;
    let rejection = || rolled_back(own.node_id, caller.node_id);
    match relation {
        Relation::Included | Relation::Superseded | Relation::Ahead => checked,
        Relation::Forked => Err(rejection()),
        Relation::Unrelated => checked.and_then(|_| Err(rejection())),
    }
}

impl LocalNode {
    /// The relation of the position of `caller` to this node's metadata. It is `Forked` for a witness.
    pub(crate) async fn compare_history(&self, caller: &Caller) -> Relation {
        let (Some(position), Some(controller)) = (&caller.position, self.controller()) else {
            return self.known_relation(caller);
        };
        if self.known_relation(caller) != Relation::Forked && !controller.has_lost(position).await {
            return self.known_relation(caller);
        }

        if self.witnesses().add(caller, position) {
            tracing::error!(
                code = "metadata-rolled-back",
                node = %caller.node_id,
                "the metadata lacks changes that another node has seen: {ROLLBACK_REMEDY}"
            );
        }
        self.limit_rollback().await;
        Relation::Forked
    }

    /// Pauses deletion and skips ids, once, if this node is the active controller.
    async fn limit_rollback(&self) {
        let has_paused = &self.witnesses().has_paused_deletion;
        if let Some(controller) = self.controller().filter(|it| it.is_active())
            && !has_paused.swap(true, Ordering::Relaxed)
        {
            has_paused.store(controller.limit_rollback().await.is_ok(), Ordering::Relaxed);
        }
    }

    /// [`LocalNode::compare_history`] without asking the quorum.
    pub(crate) fn known_relation(&self, caller: &Caller) -> Relation {
        if self.witnesses().contains(caller) {
            return Relation::Forked;
        }
        caller.position.as_ref().map_or(Relation::Included, |position| self.image().relation_of(position))
    }
}

impl Witnesses {
    fn contains(&self, caller: &Caller) -> bool {
        self.known.lock().get(&caller.node_id).is_some_and(|(incarnation, position)| {
            *incarnation == caller.incarnation || caller.position.as_ref() == Some(position)
        })
    }

    /// Returns true if the witness is new.
    fn add(&self, caller: &Caller, position: &HistoryPosition) -> bool {
        let mut known = self.known.lock();
        known.len() < WITNESSES_MAX && known.insert(caller.node_id, (caller.incarnation, position.clone())).is_none()
    }
}

/// The rejection of `witness` by `controller`.
fn rolled_back(controller: BrokerId, witness: BrokerId) -> HandshakeRejection {
    let sentence = format!(
        "the metadata of controller {controller} lacks changes that node {witness} has seen, as after a restore from an \
         older copy: {ROLLBACK_REMEDY}"
    );
    HandshakeRejection { to_caller: sentence.clone(), to_called: sentence }
}
