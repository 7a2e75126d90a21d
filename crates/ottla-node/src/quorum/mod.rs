//! [`Quorum`]: the unit that connects a node to the metadata quorum, and runs its controller if it has one.
//!
//! A sole voter is the active controller itself. Several voters find each other by their settings, in whatever order they start, and
//! requests are forwarded to the active one.
//!
//! - `start.rs`: starts a standalone controller, a reachable controller, or a broker's metadata feed. `config.rs`: their options.
//! - `tasks.rs`: serves other nodes, and keeps this node's registration current.
//! - `location.rs`: keeps a copy of the disks from dialling its original.
//! - `log_evidence.rs`: the rollbacks that only the log directories show.
//! - `auto_upgrade.rs`: upgrades a single node when the first broker joins. `recover.rs`: `ottla quorum recover`.
//! - `migration.rs`: holds a node back until its cluster can migrate older data.
//! - `rebuild/`: `ottla quorum rebuild`, and the errors of a start that name it.
//! - `checkpoint.rs`: stores the position that this node has reached. `rollback.rs`: compares it at the next start.
//! - `witness.rs`: notices a backup that has replaced it.

mod auto_upgrade;
mod checkpoint;
mod config;
mod location;
mod log_evidence;
mod migration;
mod rebuild;
mod recover;
mod rollback;
mod start;
mod tasks;
mod witness;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ottla_base::{BrokerEpoch, Incarnation};
use ottla_controller::{Answer, Error, Handle, Submit};
use ottla_metadata::{Defaults, HistoryPosition, Image, RequestType};
use ottla_net::timer;
use ottla_peer::{Connections, Heartbeats, LocalNode, MetadataFeed};
use ottla_settings::BrokerSettings;
use tokio::sync::watch;

use crate::context::NodeContext;
use crate::listeners::advertise::{Advertised, DefaultHost};

pub(crate) use checkpoint::{MetadataCheckpoints, forget_if_emptied};
pub(crate) use migration::await_majority;
pub use rebuild::{RebuildOptions, Rebuilt, rebuild_metadata};
pub(crate) use rebuild::{check_has_metadata, with_rebuild_remedy};
pub use recover::recover_quorum;
pub(crate) use rollback::note_restore;

/// The backoff after a request was rejected because the active controller's disk is full, or because that controller is stopping.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The backoff after a request with an unknown outcome. A controller that is stopping gives that response at once, and every time.
const UNKNOWN_OUTCOME_BACKOFF: Duration = Duration::from_millis(50);

/// This node's connection to the quorum. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Quorum {
    /// This node's controller; `None` on a broker-only node.
    pub(crate) controller: Option<Handle>,
    /// Submits requests to the active controller, without retries.
    pub(crate) submissions: Arc<dyn Submit>,
    /// `None` if no other node can reach this one.
    pub(crate) peers: Option<Peers>,
    /// The node's own settings, which decisions use while the cluster has none.
    pub(crate) defaults: Defaults,
    /// The id of this process, under which it registers.
    pub(crate) incarnation: Incarnation,
    images: watch::Receiver<Arc<Image>>,
    /// The source of `images` if the node has no controller.
    feed: Option<MetadataFeed>,
    is_sole_voter: bool,
    /// The metadata that this node had reached before its start.
    stored_position: Option<HistoryPosition>,
}

/// The connections to other nodes.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    pub(crate) connections: Connections,
    /// This node's side of the handshake.
    pub(crate) node: LocalNode,
}

impl Quorum {
    /// Submits `request`. If there are other voters, it is retried until its outcome is known, however long there is no active controller,
    /// so it must be idempotent.
    pub(crate) async fn submit<R: RequestType + Clone>(&self, request: R) -> Result<Answer<R::Response>, Error> {
        loop {
            match self.submissions.submit(request.clone()).await {
                Err(Error::NotActive { .. } | Error::TimedOut { .. }) if !self.is_sole_voter() => {
                    tracing::info!("waiting for the quorum to elect an active controller");
                    timer::sleep(UNKNOWN_OUTCOME_BACKOFF).await;
                }
                // If this node is the one that stops, no caller waits for the outcome.
                Err(error @ (Error::DiskFull | Error::Stopped)) if !self.is_sole_voter() => {
                    tracing::warn!(
                        code = "controller-unavailable",
                        %error,
                        "active controller cannot accept the request; waiting for another one to be elected"
                    );
                    timer::sleep(RETRY_INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Like [`Quorum::submit`], for a request that is only accepted or rejected. A rejection is an error too.
    pub(crate) async fn execute<R>(&self, request: R) -> anyhow::Result<()>
    where
        R: RequestType<Response = Result<(), ottla_metadata::Error>> + Clone,
    {
        Ok(self.submit(request).await?.response?)
    }

    /// Starts the heartbeats of the broker with `broker_epoch`, which report the images in `applied`. `None` if no other node can reach
    /// this one.
    pub(crate) fn start_heartbeats(
        &self,
        context: &NodeContext,
        broker_epoch: BrokerEpoch,
        applied: watch::Receiver<Arc<Image>>,
    ) -> Option<Heartbeats> {
        let Peers { connections, node } = self.peers.clone()?;
        let heartbeats = Heartbeats::start(connections, node, broker_epoch, applied, &context.scope);
        if let Some(feed) = &self.feed {
            // The responses carry the active controller's metadata offset, by which the feed notices that it lags.
            feed.compare_with(heartbeats.answers());
        }
        Some(heartbeats)
    }

    /// The source of the addresses that this node advertises.
    pub(crate) fn advertised(&self, settings: &Arc<BrokerSettings>) -> Advertised {
        let others = self.peers.as_ref().filter(|_| !self.is_sole_voter);
        let has_one_voter = self.controller.as_ref().is_some_and(|controller| controller.voters().len() == 1);
        let as_voter = settings.voters.iter().find(|voter| voter.node_id == Some(settings.node.node_id));
        let default_host = match (others, as_voter) {
            (None, _) => DefaultHost::Unused,
            (Some(_), Some(voter)) if has_one_voter => DefaultHost::Named(voter.host.clone()),
            (Some(peers), _) => DefaultHost::Observed(peers.connections.clone()),
        };
        Advertised { settings: settings.clone(), default_host }
    }

    /// The id of the cluster, which is bootstrapped once [`Quorum::start`] has returned.
    pub(crate) fn cluster_id(&self) -> anyhow::Result<String> {
        Ok(self.image().cluster_id.context("the cluster is not bootstrapped")?.to_string())
    }

    /// Returns true if this node is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.is_sole_voter && self.controller.as_ref().is_none_or(|controller| controller.voters().len() <= 1)
    }

    /// Returns true if this node has a controller, and the quorum has or expects others.
    pub(crate) fn is_one_of_several_controllers(&self) -> bool {
        self.controller.is_some() && !self.is_sole_voter()
    }

    /// The committed metadata, as this node receives it.
    pub(crate) fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.images.clone()
    }

    /// The newest metadata that this node has.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }

    /// Resolves with the cause when the controller or the metadata feed has failed. The node must then stop.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        match (&self.controller, &self.feed) {
            (Some(controller), _) => controller.failed().await.into(),
            (None, Some(feed)) => feed.failed().await.into(),
            (None, None) => std::future::pending().await,
        }
    }

    /// Runs `step`, which would wait forever if the quorum failed meanwhile.
    pub(crate) async fn unless_failed<T>(&self, step: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        tokio::select! {
            biased;
            failure = self.failed() => Err(failure),
            outcome = step => outcome,
        }
    }

    /// Hands over the active role, and stops this node's controller with everything on disk.
    pub(crate) async fn stop(&self) {
        if let Some(controller) = &self.controller {
            controller.hand_over().await;
            controller.stop().await;
        }
    }
}
