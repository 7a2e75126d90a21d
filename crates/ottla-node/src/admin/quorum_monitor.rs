//! [`QuorumMonitor`]: tracks whether this node reaches the metadata quorum.

use std::time::Duration;

use ottla_controller::Handle;
use ottla_net::{TaskScope, timer};
use tokio::sync::watch;

use crate::broker::{BrokerRole, UNREACHABLE_MIN};
use crate::context::NodeContext;
use crate::quorum::Quorum;

/// The metadata quorum as this node sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct QuorumStatus {
    /// True if this node has the active controller.
    pub(super) is_active: bool,
    /// The time since the last response of an active controller; `None` while that is shorter than an election takes.
    pub(super) unreachable_for: Option<Duration>,
}

/// The source of a node's [`QuorumStatus`].
pub(crate) struct QuorumMonitor {
    controller: Option<Handle>,
    unreachable_for: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
}

impl QuorumMonitor {
    /// A broker's heartbeats show whether the quorum responds. A controller-only node has none, and polls its controller instead.
    pub(crate) fn start(context: &NodeContext, quorum: &Quorum, broker: Option<&BrokerRole>) -> QuorumMonitor {
        let controller = quorum.controller.clone();
        let unreachable_for: Box<dyn Fn() -> Option<Duration> + Send + Sync> =
            match broker.and_then(BrokerRole::membership) {
                Some(membership) => Box::new(membership.unreachable_for()),
                None if quorum.peers.is_some() => Box::new(poll(controller.clone(), &context.scope)),
                None => Box::new(|| None),
            };
        QuorumMonitor { controller, unreachable_for }
    }

    /// The current status.
    pub(super) fn status(&self) -> QuorumStatus {
        QuorumStatus {
            is_active: self.controller.as_ref().is_some_and(|controller| controller.is_active()),
            unreachable_for: (self.unreachable_for)(),
        }
    }
}

/// Polls `controller` in a task of `scope`. The returned function gives the time for which it has had no quorum.
fn poll(controller: Option<Handle>, scope: &TaskScope) -> impl Fn() -> Option<Duration> + Send + Sync + use<> {
    let (on_contact, last_contact) = watch::channel(timer::now());
    scope.spawn(async move {
        while let Some(controller) = &controller {
            if controller.has_quorum().await {
                on_contact.send_replace(timer::now());
            }
            timer::sleep(UNREACHABLE_MIN / 3).await;
        }
    });
    move || Some(last_contact.borrow().elapsed()).filter(|elapsed| *elapsed >= UNREACHABLE_MIN)
}
