//! [`NodeView`]: the units of a running node that the admin pages read.

use std::sync::Arc;

use ottla_backup::Backups;
use ottla_base::BrokerEpoch;
use ottla_broker::Broker;
use ottla_metadata::Image;
use ottla_mirror::Mirrors;

use super::{QuorumMonitor, Readiness, RoleChanges};
use crate::background::CleanerMetrics;
use crate::context::NodeContext;
use crate::listeners::Listeners;
use crate::logs::Storage;
use crate::problems::NodeProblems;
use crate::redis::RedisListeners;
use crate::security::Security;

/// The units that the pages read. The pages never change them.
pub(crate) struct NodeView {
    pub(crate) context: NodeContext,
    pub(crate) cluster_id: String,
    /// The epoch of the node's registration; `None` on a controller-only node.
    pub(crate) broker_epoch: Option<BrokerEpoch>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) security: Arc<Security>,
    pub(crate) problems: Arc<NodeProblems>,
    pub(crate) listeners: Listeners,
    pub(crate) redis: RedisListeners,
    /// `None` on a controller-only node.
    pub(crate) mirrors: Option<Arc<Mirrors>>,
    pub(crate) backup: Option<Arc<Backups>>,
    /// The state of the request handlers.
    pub(crate) server: Arc<Broker>,
    pub(crate) cleaner: Arc<CleanerMetrics>,
    pub(crate) quorum: QuorumMonitor,
    /// The counts of leader elections and ISR changes, which the admin endpoint maintains.
    pub(crate) role_changes: RoleChanges,
    /// The state of `/readyz`, which the admin endpoint maintains.
    pub(crate) readiness: Readiness,
}

impl NodeView {
    /// The metadata that the node has applied.
    pub(super) fn image(&self) -> Arc<Image> {
        self.server.cluster.image()
    }
}
