//! [`LocalNode`]: this node, as it introduces itself to others, with the facts that it has about them.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_base::{BrokerEpoch, BrokerId, Clock, Generation, Offset, Workers};
use ottla_controller::Handle;
use ottla_metadata::{Acls, HistoryPosition, Image, SeenStart};
use ottla_net::transport::Endpoint;
use ottla_replica::Replicas;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::location::Location;
use super::rollback::Witnesses;
use crate::messages::{BatchesRequest, OWN_VERSION, PartitionProgress, VERSIONS};
use crate::replication::progress::Leading;
use crate::{HandshakeParty, Identity, KnownNode, KnownStart, Lineage};

/// The most callers with data that a node remembers. They are part of each handshake.
const CALLERS_MAX: usize = 1000;

/// This node. Clones share it.
#[derive(Clone, Debug)]
pub struct LocalNode {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    identity: Identity,
    images: watch::Receiver<Arc<Image>>,
    controller: Option<Handle>,
    /// The voters that the node's settings name, as far as their ids are known.
    voters: Mutex<BTreeSet<BrokerId>>,
    callers_with_data: Mutex<BTreeSet<BrokerId>>,
    /// Notified when a node without a controller has come for the metadata.
    broker_has_come: Notify,
    /// The partitions that the node may lead, once it has them.
    leading: OnceLock<Leading>,
    /// The position of the last handshake, and at first the stored one.
    position: Mutex<Option<HistoryPosition>>,
    witnesses: Witnesses,
    location: Mutex<Location>,
    /// See [`KnownNode::handover`].
    handover: Mutex<Vec<SeenStart>>,
}

impl LocalNode {
    /// `identity` has the facts of this start. Those that change are taken from the newest of `images` and from `controller`, which is
    /// `None` on a node that has no vote.
    pub fn new(identity: Identity, images: watch::Receiver<Arc<Image>>, controller: Option<Handle>) -> LocalNode {
        let (voters, callers_with_data, broker_has_come, leading, witnesses, handover) = Default::default();
        let position = Mutex::new(identity.position.clone());
        let mut location = Location::default();
        location.on_meeting(identity.node_id, identity.incarnation);

        let shared = Shared {
            identity,
            images,
            controller,
            voters,
            callers_with_data,
            broker_has_come,
            leading,
            position,
            witnesses,
            location: Mutex::new(location),
            handover,
        };
        LocalNode { shared: Arc::new(shared) }
    }

    /// Adds addresses of this node's controller, or of the controllers that its settings name.
    pub fn add_configured(&self, endpoints: impl IntoIterator<Item = Endpoint>) {
        self.shared.location.lock().configured.extend(endpoints);
    }

    /// True if the addresses in `image` may be those of another cluster, of whose disks this node has a copy.
    pub fn has_moved(&self, image: &Image) -> bool {
        self.shared.location.lock().has_moved(image)
    }

    pub(crate) fn has_met(&self, node_id: BrokerId) -> bool {
        self.shared.location.lock().has_met(node_id)
    }

    /// Notes a node that has passed a handshake, in either direction.
    pub(crate) fn on_meeting(&self, other: &Identity) {
        self.shared.location.lock().on_meeting(other.node_id, other.incarnation);
    }

    /// The metadata whose addresses may be dialled, which is empty if this node has moved.
    pub(crate) fn dialable_image(&self) -> Arc<Image> {
        let image = self.image();
        if self.has_moved(&image) { Arc::default() } else { image }
    }

    /// Waits until a node that is a broker only has passed the handshake to get the metadata.
    pub async fn broker_has_come(&self) {
        self.shared.broker_has_come.notified().await;
    }

    pub(crate) fn on_broker(&self) {
        self.shared.broker_has_come.notify_one();
    }

    /// Notes a caller, and if it has the data of a cluster while this node has none.
    pub(crate) fn on_handshake(&self, caller: &Identity) {
        self.on_meeting(caller);

        let mut callers = self.shared.callers_with_data.lock();
        if caller.has_data() && self.image().cluster_id.is_none() && callers.len() < CALLERS_MAX {
            callers.insert(caller.node_id);
        } else {
            callers.remove(&caller.node_id);
        }
    }

    /// Sets the partitions whose followers may report their progress, once. Until then their reports have no effect.
    pub fn serve_followers(&self, replicas: Arc<Replicas>, clock: Arc<dyn Clock>, workers: Arc<dyn Workers>) {
        let leading = Leading { replicas, clock, workers };
        assert!(self.shared.leading.set(leading).is_ok(), "a node has one set of partitions");
    }

    /// The batches for the repair of another replica. Empty if this node has none.
    pub(crate) async fn read_batches(&self, request: &BatchesRequest) -> Bytes {
        match self.shared.leading.get() {
            Some(leading) => leading.read_batches(&self.image(), request).await,
            None => Bytes::new(),
        }
    }

    /// Notes the progress of a follower, and returns the high watermark of each partition. Not for the thread of the quorum: a disk that
    /// hangs holds up whoever needs its partitions.
    pub(crate) fn on_progress(
        &self,
        follower: (BrokerId, BrokerEpoch),
        progress: &[PartitionProgress],
    ) -> Vec<Option<Offset>> {
        let leading = self.shared.leading.get();
        leading.map(|leading| leading.on_progress(&self.image(), follower, progress)).unwrap_or_default()
    }

    /// The newest metadata that the node has.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.shared.images.borrow().clone()
    }

    /// The ACLs; `None` until the metadata has the registration of this run. Before that it may be empty, or of any age.
    pub(crate) fn acls(&self) -> Option<Arc<Acls>> {
        let (image, Identity { node_id, incarnation, .. }) = (self.image(), self.identity());
        let as_broker = image.brokers.get(*node_id).map(|broker| broker.incarnation);
        let as_controller = image.controllers.get(node_id).map(|controller| controller.incarnation);
        [as_broker, as_controller].contains(&Some(*incarnation)).then(|| image.acls.clone())
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    pub(crate) fn controller(&self) -> Option<&Handle> {
        self.shared.controller.as_ref()
    }

    /// True for a controller that has not opened its metadata log yet, and only introduces itself.
    pub(crate) fn is_waiting(&self) -> bool {
        self.identity().controller.is_some() && self.controller().is_none()
    }

    /// This node's controller, if `node_id` is this node and it has one.
    pub(crate) fn controller_of(&self, node_id: BrokerId) -> Option<&Handle> {
        self.controller().filter(|_| node_id == self.identity().node_id)
    }

    pub(super) fn witnesses(&self) -> &Witnesses {
        &self.shared.witnesses
    }

    /// The newest metadata that the node has ever had.
    fn position(&self, image: &Image) -> Option<HistoryPosition> {
        let mut position = self.shared.position.lock();
        if image.cluster_id.is_some() {
            *position = Some(position.as_ref().map_or_else(|| image.position(), |last| last.advanced_to(image)));
        }
        position.clone()
    }

    pub(crate) fn set_voters(&self, voters: BTreeSet<BrokerId>) {
        *self.shared.voters.lock() = voters;
    }

    pub(crate) fn set_handover(&self, starts: Vec<SeenStart>) {
        *self.shared.handover.lock() = starts;
    }

    /// The introduction to `other`, or to a node whose id is not known.
    pub(crate) async fn introduction(&self, other: Option<BrokerId>) -> HandshakeParty {
        let image = self.shared.images.borrow().clone();
        let mut identity = self.shared.identity.clone();
        identity.cluster_id = image.cluster_id.or(identity.cluster_id);
        identity.is_new &= image.cluster_id.is_none();
        identity.position = self.position(&image);
        if image.cluster_id.is_some() && !image.needs_migration() {
            // Releases before the previous one speak its version too, so only the registration tells them from it.
            identity.versions = if other.is_some_and(|id| image.is_outdated_node(id)) { OWN_VERSION } else { VERSIONS };
        }
        if let Some(record) = &image.generation {
            identity.generation = Some(Lineage { generation: record.generation, earlier: record.earlier.clone() });
        }
        if let (Some(member), Some(controller)) = (&mut identity.controller, self.controller()) {
            // A voter with a cluster is not asked: while its disk is slow it would answer late, and others would take it for gone.
            member.is_empty = image.cluster_id.is_none() && controller.is_empty().await;
            member.voters = self.shared.voters.lock().clone();
            member.callers_with_data = self.shared.callers_with_data.lock().clone();
            // The metadata of a single node has no generation. Its directory stands for one, which no other log continues.
            let lacks_generation = image.cluster_id.is_some() && image.generation.is_none();
            if lacks_generation && controller.voters() == [(identity.node_id, member.directory_id)].into() {
                identity.generation =
                    Some(Lineage { generation: Generation(member.directory_id.0), earlier: Vec::new() });
            }
        }
        let known = other.map(|other| self.known(&image, other)).unwrap_or_default();
        HandshakeParty { identity, known: KnownNode { handover: self.shared.handover.lock().clone(), ..known } }
    }

    fn known(&self, image: &Image, other: BrokerId) -> KnownNode {
        let voter_directory = self.controller().and_then(|controller| controller.voters().get(&other).copied());
        let as_broker = image.brokers.get(other).map(|broker| KnownStart {
            incarnation: broker.incarnation,
            start_counter: broker.start_counter,
            directories: broker.directories.clone(),
        });
        let unconfirmed = self.controller().and_then(|controller| controller.unconfirmed_start(image, other));
        let as_controller =
            image.controllers.get(&other).into_iter().chain(&unconfirmed).map(|controller| KnownStart {
                incarnation: controller.incarnation,
                start_counter: controller.start_counter,
                directories: vec![controller.directory_id],
            });
        let last_start = as_broker.into_iter().chain(as_controller).max_by_key(|start| start.start_counter);
        KnownNode { voter_directory, last_start, handover: Vec::new() }
    }
}
