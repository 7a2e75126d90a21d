//! [`ClusterView`]: the cluster as this broker sees it, and as it shows it to clients.
//!
//! - `published_image.rs`: [`PublishedImage`], the metadata that the broker has applied.
//! - `endpoints.rs`: the endpoints at which one client reaches the brokers.
//! - `known_brokers.rs`, `lost_leaders.rs`: brokers that have just crashed.
//! - `inter_broker.rs`: the pool of connections to other brokers. `links.rs`: batches requests to them.

pub mod endpoints;
pub(crate) mod inter_broker;
pub(crate) mod known_brokers;
pub(crate) mod links;
pub(crate) mod lost_leaders;
mod published_image;

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, PartitionIndex};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_net::transport::Endpoint;
use ottla_protocol::{BrokerProof, ErrorCode};
use ottla_settings::BrokerSettings;

use self::known_brokers::KnownBrokers;
use self::lost_leaders::LostLeaders;
use crate::error::Failure;

pub use published_image::PublishedImage;

/// The time for which a former leader may still respond to a call.
const FORMER_LEADER_GRACE: Duration = Duration::from_secs(1);

/// The applied metadata, and this broker's place in it. Clones share it.
#[derive(Clone)]
pub struct ClusterView {
    broker_id: BrokerId,
    published: PublishedImage,
    /// `None` on a controller-only node.
    inter_broker_listener: Option<String>,
    is_isolated: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// The knowledge about crashed brokers that Metadata responses add to the image.
#[derive(Debug)]
pub struct BrokerLiveness {
    /// The brokers that clients were told of.
    pub known_brokers: KnownBrokers,
    /// The leaders that have probably just died.
    pub lost_leaders: LostLeaders,
}

impl ClusterView {
    /// The view of a broker that is never isolated.
    pub fn new(broker_id: BrokerId, settings: &BrokerSettings, published: PublishedImage) -> ClusterView {
        let inter_broker_listener = settings.inter_broker_listener().map(|own| own.listener.clone());
        ClusterView { broker_id, published, inter_broker_listener, is_isolated: Arc::new(|| false) }
    }

    /// The view of a broker in a cluster. `is_isolated` returns true while neither a controller nor a follower reaches
    /// the broker.
    pub fn with_isolation_check(self, is_isolated: impl Fn() -> bool + Send + Sync + 'static) -> ClusterView {
        ClusterView { is_isolated: Arc::new(is_isolated), ..self }
    }

    /// The metadata that this broker has applied.
    #[inline]
    pub fn image(&self) -> Arc<Image> {
        self.published.get()
    }

    /// The same metadata, in a form that can be waited for.
    pub fn published(&self) -> &PublishedImage {
        &self.published
    }

    /// This broker's id.
    #[inline]
    pub fn broker_id(&self) -> BrokerId {
        self.broker_id
    }

    /// The epoch of this broker's registration. Errors: BROKER_NOT_AVAILABLE if it is not registered.
    pub(crate) fn broker_epoch(&self) -> Result<BrokerEpoch, Failure> {
        let image = self.image();
        let registration = image.brokers.get(self.broker_id).ok_or(ErrorCode::BrokerNotAvailable)?;
        Ok(registration.broker_epoch)
    }

    /// The proof that this is a broker of the cluster; `None` on a node that is alone or not registered.
    pub fn proof(&self) -> Option<BrokerProof> {
        let secret = self.image().generation.as_ref()?.secret.0;
        Some(BrokerProof::new(&secret, self.broker_id.0, self.broker_epoch().ok()?.0))
    }

    /// Returns true if a broker of this cluster has made `proof`.
    pub fn accepts(&self, proof: &BrokerProof) -> bool {
        self.image().generation.as_ref().is_some_and(|generation| proof.is_valid(&generation.secret.0))
    }

    /// The leader of a partition.
    pub(crate) fn leader_of(&self, (topic_id, index): PartitionId) -> Option<BrokerId> {
        self.image().partition(topic_id, index)?.leader
    }

    /// Waits until `leader` no longer leads the partition.
    pub(crate) async fn leader_changes(&self, (topic_id, index): PartitionId, leader: BrokerId) {
        let current = move |image: &Image| image.partition(topic_id, index)?.leader;
        self.published.satisfies(move |image| current(image) != Some(leader)).await;
    }

    /// Waits until `leader` has lost the partition, and has had the time to respond to calls that are unsafe to repeat.
    pub(crate) async fn leader_is_gone(&self, id: PartitionId, leader: BrokerId) {
        self.leader_changes(id, leader).await;
        timer::sleep(FORMER_LEADER_GRACE).await;
    }

    /// The inter-broker endpoint of another broker. A fenced one has none: after a move, its address may be another cluster's.
    pub(crate) fn endpoint_of(&self, broker_id: BrokerId) -> Option<Endpoint> {
        let image = self.image();
        let broker = image.brokers.get(broker_id).filter(|broker| !broker.fenced)?;
        let listener = broker.listener(self.inter_broker_listener.as_ref()?)?;
        Some(Endpoint::new(&listener.host, listener.port))
    }

    /// Returns true while only clients reach this broker, so that other brokers may lead its partitions by now.
    #[inline]
    pub fn is_isolated(&self) -> bool {
        (self.is_isolated)()
    }

    /// Returns true if another broker may lead this partition by now, though `image` does not say so. A partition
    /// without other replicas stays here.
    pub fn may_have_lost(&self, image: &Image, topic: &str, partition: PartitionIndex) -> bool {
        let has_others = || image.topics.by_name(topic)?.partition(partition).map(|it| it.replicas.len() > 1);
        self.is_isolated() && has_others().unwrap_or(false)
    }
}
