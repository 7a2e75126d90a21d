//! [`NodeContext`]: the settings, seams and task scope that all units of a node share.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::TaskScope;
use ottla_settings::{BrokerSettings, Configuration, LiveSettings};
use ottla_storage::QUORUM_FOLDER;

use crate::clock::ClusterClock;
use crate::environment::Environment;

/// The time that a unit gets to finish its work in progress, such as the responses of its connections.
pub(crate) const DRAIN_MAX: Duration = Duration::from_secs(2);

/// The lowest metadata level at which a cluster can have several nodes.
pub(crate) const MULTI_NODE_LEVEL: i16 = 2;

/// The first argument of every unit's `start`. It holds no unit: a unit names the others that it needs as further arguments.
#[derive(Clone)]
pub(crate) struct NodeContext {
    pub(crate) node_id: BrokerId,
    /// The static settings, as they were at startup.
    pub(crate) settings: Arc<BrokerSettings>,
    /// The settings in effect, including the dynamic ones in the metadata.
    pub(crate) live_settings: LiveSettings,
    pub(crate) environment: Environment,
    /// The clock for expiry decisions, which is checked against those of other brokers.
    pub(crate) cluster_clock: Arc<ClusterClock>,
    /// The root of the node's tasks.
    pub(crate) scope: TaskScope,
}

impl NodeContext {
    /// Errors: the metadata log directory cannot be read.
    pub(crate) fn new(
        scope: TaskScope,
        environment: Environment,
        loaded: Configuration,
    ) -> anyhow::Result<NodeContext> {
        let settings = Arc::new(effective_settings(&environment, loaded.broker)?);
        let live_settings = LiveSettings::new(settings.clone(), Arc::new(loaded.layers));
        Ok(NodeContext {
            node_id: BrokerId(settings.node.node_id),
            settings,
            cluster_clock: ClusterClock::new(environment.clock.clone(), live_settings.clone()),
            live_settings,
            environment,
            scope,
        })
    }
}

/// A node that has bootstrapped a standalone cluster keeps its controller, if its configuration can also be read as a standalone one.
fn effective_settings(environment: &Environment, settings: BrokerSettings) -> anyhow::Result<BrokerSettings> {
    let Some(alone) = settings.alone().filter(|_| !settings.node.process_roles.controller) else { return Ok(settings) };
    let has_controller = environment.disk.entry(&alone.metadata_log_dir().join(QUORUM_FOLDER))?.is_some();
    Ok(if has_controller { alone } else { settings })
}
