//! The unit that hosts the group and transaction coordinators. Their shards start when the reconciler makes this node their leader.

use std::sync::Arc;

use ottla_base::Lane;
use ottla_broker::{CoordinatorSeams, Coordinators};
use ottla_net::{offload, timer};

use crate::context::{DRAIN_MAX, NodeContext};

/// Creates the coordinators of a node that leads no partition yet.
pub(crate) fn start(context: &NodeContext) -> Arc<Coordinators> {
    let seams = CoordinatorSeams {
        clock: context.cluster_clock.clone(),
        entropy: context.environment.entropy.clone(),
        workers: context.environment.workers.clone(),
        scope: context.scope.clone(),
    };
    Arc::new(Coordinators::new(&context.settings, seams))
}

/// Resigns from all shards. Waiting requests get NOT_COORDINATOR.
pub(crate) async fn stop(context: &NodeContext, coordinators: &Arc<Coordinators>) {
    let coordinators = coordinators.clone();
    let resigning = offload(&*context.environment.workers, Lane::Groups, move || coordinators.resign());
    if timer::timeout(DRAIN_MAX, resigning).await.is_err() {
        tracing::warn!(
            code = "slow-disk",
            "timed out unloading the coordinators because the disk is unresponsive; disconnecting group members"
        );
    }
}
