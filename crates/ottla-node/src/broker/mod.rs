//! [`BrokerRole`]: the unit that makes a node a broker of its cluster.
//!
//! - `registration.rs`: registers the broker, and has it unfenced.
//! - `membership.rs`: keeps it in the cluster from then on, and performs the controlled shutdown.
//! - `old_copy.rs`: has the cluster notice an old copy of its disks.
//! - `deletion_policy.rs`: logs when deletion is held back.

mod deletion_policy;
mod membership;
mod old_copy;
mod registration;

use std::pin::pin;
use std::sync::Arc;

use anyhow::anyhow;
use futures_util::future::{join, select};
use ottla_base::BrokerEpoch;
use ottla_broker::Coordinators;

use crate::background::ReplicaMover;
use crate::context::NodeContext;
use crate::deletion::MetadataLease;
use crate::listeners::BoundSocket;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::reconcile::{MetadataPublisher, Reconciler};
use crate::replica_monitor::ReplicaMonitor;
use crate::replication::ReplicationService;
use old_copy::OldCopyGuard;

pub(crate) use membership::{Membership, UNREACHABLE_MIN};

/// A registered and unfenced broker.
pub(crate) struct BrokerRole {
    epoch: BrokerEpoch,
    /// `None` on a node that no other node can reach.
    membership: Option<Membership>,
    old_copy_guard: OldCopyGuard,
    pub(crate) lease: MetadataLease,
}

impl BrokerRole {
    /// Registers the broker and starts the reconciler, which unfencing depends on. Returns when the broker leads every partition that the
    /// metadata gives it, and consumers can read their records.
    pub(crate) async fn start(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Arc<Storage>,
        replication: &ReplicationService,
        coordinators: &Arc<Coordinators>,
        sockets: &[BoundSocket],
    ) -> anyhow::Result<(BrokerRole, Reconciler)> {
        let mut old_copy_guard = OldCopyGuard::begin(context, quorum, storage).await;
        quorum.fence_others_if_standalone(context).await?;
        let request = registration::request(context, quorum, &storage.directories, sockets).await;
        let epoch = registration::register(quorum, request).await?;
        storage.report_failures(context, quorum.submissions.clone(), epoch);

        let fetchers = replication.start_fetchers(context, quorum, storage, epoch);
        let publisher = MetadataPublisher::new(context, quorum, storage, coordinators, fetchers);
        let heartbeats = quorum.start_heartbeats(context, epoch, publisher.published());

        // An older image may lack the last recovery.
        let image = quorum.images().wait_for(|image| image.metadata_offset.0 >= epoch.0).await?.clone();
        old_copy_guard.mark_old_copies(&image, context.environment.clock.wall())?;

        let reconciler = Reconciler::start(context, quorum, storage, publisher.clone(), epoch);
        let published = &reconciler.published;
        registration::unfence(quorum, published, &publisher, (context.node_id, epoch)).await?;
        registration::wait_for_high_watermarks(&storage.replicas, &published.get()).await;

        let clock = context.environment.clock.clone();
        let lease = heartbeats.as_ref().map(|it| MetadataLease::start(it, published.clone(), clock, &context.scope));
        let membership = heartbeats.map(|heartbeats| Membership::start(context, quorum, &publisher, heartbeats, epoch));
        context.scope.spawn(deletion_policy::log_changes(context.live_settings.clone(), publisher.published()));
        ReplicaMonitor::start(context, quorum, storage, replication, publisher, epoch);
        // Every log that the metadata knows has been claimed by now.
        storage.set_strays_aside(context).await;
        ReplicaMover::start(context, quorum, storage, epoch).await;
        if membership.is_some() {
            context.scope.spawn(old_copy_guard.clone().follow_thin_partitions());
        }
        Ok((BrokerRole { epoch, membership, old_copy_guard, lease: lease.unwrap_or_default() }, reconciler))
    }

    /// The epoch of the registration.
    pub(crate) fn epoch(&self) -> BrokerEpoch {
        self.epoch
    }

    /// The broker's membership, unless no other node can reach it.
    pub(crate) fn membership(&self) -> Option<&Membership> {
        self.membership.as_ref()
    }

    /// Resolves with the cause when the cluster no longer accepts this registration.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        let Some(membership) = &self.membership else { return std::future::pending().await };
        tokio::select! {
            biased;
            reason = self.old_copy_guard.found_late() => anyhow!(reason),
            reason = membership.excluded() => anyhow!(reason),
        }
    }

    /// Resolves when the controllers stop responding.
    pub(crate) async fn quorum_lost(&self) {
        let Some(membership) = &self.membership else { return std::future::pending().await };
        membership.responses_end().await;
    }

    /// Hands leadership over to other brokers.
    pub(crate) async fn stop(&self) {
        let Some(membership) = &self.membership else { return };
        let (counted, unreachable) = (pin!(self.old_copy_guard.end()), pin!(membership.responses_end()));
        join(select(counted, unreachable), membership.shut_down()).await;
    }
}
