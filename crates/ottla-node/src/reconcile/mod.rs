//! [`Reconciler`]: the unit that keeps the replicas of this node as the metadata says.
//!
//! - `publisher.rs`: [`MetadataPublisher`], which applies the difference between two images.
//! - `replica_store.rs`: opens and creates replicas. `removal.rs`: deletes them.
//! - `roles.rs`: makes them leaders and followers.
//! - `log_history.rs`: what the metadata and the log directories know of a log.
//! - `partition_config.rs`: turns a topic's configs into the configuration of its partitions.
//! - `adoption.rs`: puts adopted logs in the place of replicas. `restore.rs`: the same for those from the backup.

mod adoption;
mod log_history;
mod partition_config;
mod publisher;
mod removal;
mod replica_store;
mod restore;
mod roles;

use std::sync::Arc;

use ottla_base::BrokerEpoch;
use ottla_broker::{Coordinators, PublishedImage};
use ottla_net::TaskScope;

use crate::context::{DRAIN_MAX, NodeContext};
use crate::logs::Storage;
use crate::quorum::Quorum;

pub(crate) use partition_config::partition_config;
pub(crate) use publisher::MetadataPublisher;

/// The task that applies each new image.
pub(crate) struct Reconciler {
    /// The metadata that the node has applied.
    pub(crate) published: PublishedImage,
    scope: TaskScope,
}

impl Reconciler {
    /// Applies every image of `quorum` that includes the registration with `broker_epoch`.
    pub(crate) fn start(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        publisher: Arc<MetadataPublisher>,
        broker_epoch: BrokerEpoch,
    ) -> Reconciler {
        let scope = context.scope.child("publishing", context.environment.control.clone());
        let published = PublishedImage::new(publisher.published());
        let (space_regained, workers) = (storage.disk_space.regained(), context.environment.workers.clone());
        publisher.start(quorum.clone(), broker_epoch, space_regained, workers, &scope, &context.scope);
        Reconciler { published, scope }
    }

    /// Applies every image on a controller-only node, which has dynamic settings but no replicas.
    pub(crate) fn start_without_broker(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        coordinators: &Arc<Coordinators>,
    ) -> Reconciler {
        let publisher = MetadataPublisher::new(context, quorum, storage, coordinators, None);
        Reconciler::start(context, quorum, storage, publisher, BrokerEpoch(0))
    }

    /// Finishes the image that is being applied, and applies no further one.
    pub(crate) async fn stop(&self) {
        self.scope.stop(DRAIN_MAX).await;
    }
}
