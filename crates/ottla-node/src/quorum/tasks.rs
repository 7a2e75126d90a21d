//! The tasks of a node that other nodes can reach. They run on the control runtime.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_base::{BrokerId, memory};
use ottla_metadata::{Image, RaiseStartCounter};
use ottla_net::{Acceptor, RequestMemory};
use ottla_peer::{LocalNode, PeerService, keep_registered};
use ottla_security::acl::Authorizer;
use ottla_security::sasl;
use ottla_settings::BrokerSettings;
use tokio::runtime;
use tokio::sync::{oneshot, watch};

use super::{Peers, Quorum, auto_upgrade};
use crate::context::{MULTI_NODE_LEVEL, NodeContext};
use crate::listeners::BoundSocket;
use crate::listeners::advertise::DefaultHost;

/// The memory that messages of other nodes may hold, in bytes. The largest one takes 80 MiB.
const MESSAGE_MEMORY: usize = 256 << 20;

impl Quorum {
    /// Serves the controller listeners. A single node does so only if its settings expect brokers, or once it is upgraded.
    pub(super) async fn serve_peers(
        self,
        context: NodeContext,
        sockets: Vec<BoundSocket>,
        authorizer: Authorizer,
        sasl: sasl::Server,
    ) {
        let Some(Peers { node, .. }) = &self.peers else { return };
        if self.is_sole_voter
            && auto_upgrade::expects_brokers(&context.settings)
            && auto_upgrade::may_upgrade(&self).await
        {
            context.scope.spawn(auto_upgrade::upgrade_for_first_broker(self.clone(), node.clone()));
        } else {
            self.wait_until_joinable().await;
        }
        accept_peers(&context, node, self.images(), sockets, authorizer, &sasl).log_refusals().await;
    }

    /// Logs when a majority of the voters is unreachable.
    pub(super) async fn report_lost_quorum(self) {
        let Some(Peers { connections, node }) = &self.peers else { return };
        self.wait_until_joinable().await;
        ottla_peer::report_lost_quorum(connections.clone(), node.clone()).await;
    }

    /// Keeps this node's controller registered, so that other nodes find it. A single node registers none until others can join.
    pub(super) async fn register_controller(
        self,
        settings: Arc<BrokerSettings>,
        addresses: Vec<(Arc<str>, SocketAddr)>,
        start_counter: watch::Receiver<u64>,
    ) {
        let Some(Peers { connections, node }) = &self.peers else { return };
        self.wait_until_joinable().await;
        // A quorum that has been rolled back must not write.
        if self.is_sole_voter && self.reach_stored_position().await.is_err() {
            return;
        }
        let mut advertised = self.advertised(&settings);
        if let (DefaultHost::Unused, [voter]) = (&advertised.default_host, &settings.voters[..]) {
            advertised.default_host = DefaultHost::Named(voter.host.clone());
        }
        let listeners = advertised.addresses(&addresses).await;
        keep_registered(connections.clone(), node.clone(), self.submissions.clone(), listeners, start_counter).await;
    }

    /// Signals `on_registered` once the cluster has registered this process. Then reports each new start counter, so that the controller
    /// rejects older copies of the node's disks.
    pub(super) async fn report_start_counter(
        self,
        node_id: BrokerId,
        on_registered: oneshot::Sender<()>,
        mut start_counter: watch::Receiver<u64>,
    ) {
        let incarnation = self.incarnation;
        let is_registered = |image: &Arc<Image>| {
            let as_broker = image.brokers.get(node_id).map(|broker| broker.incarnation);
            let as_controller = image.controllers.get(&node_id).map(|controller| controller.incarnation);
            image.metadata_level() >= MULTI_NODE_LEVEL && [as_broker, as_controller].contains(&Some(incarnation))
        };
        let was_registered = self.images().wait_for(is_registered).await.is_ok();
        if !was_registered || on_registered.send(()).is_err() {
            return;
        }
        while start_counter.changed().await.is_ok() {
            let start_counter = *start_counter.borrow_and_update();
            let outcome = self.submit(RaiseStartCounter { node_id, incarnation, start_counter }).await;
            tracing::debug!(outcome = ?outcome, start_counter, "reported the start counter to the controller");
        }
    }

    /// Waits until other nodes can join. Nothing needs to reach the controller of a single node, and its operator may not expect that
    /// anything can.
    async fn wait_until_joinable(&self) {
        if self.is_sole_voter {
            let is_joinable = |image: &Arc<Image>| image.metadata_level() >= MULTI_NODE_LEVEL;
            // An error means that the node's tasks have ended.
            let _ = self.images().wait_for(is_joinable).await;
        }
    }
}

/// Lets other nodes call `node` at `sockets`, with the logins in `images`.
pub(super) fn accept_peers(
    context: &NodeContext,
    node: &LocalNode,
    images: watch::Receiver<Arc<Image>>,
    sockets: Vec<BoundSocket>,
    authorizer: Authorizer,
    sasl: &sasl::Server,
) -> Acceptor {
    let service = sasl.guard(Arc::new(PeerService::new(node.clone(), authorizer)), images);
    let memory = RequestMemory::new(memory::scaled(MESSAGE_MEMORY));
    let acceptor = Acceptor::new(service, ottla_peer::limits(), memory, Arc::new([runtime::Handle::current()]));
    sockets.into_iter().for_each(|socket| socket.serve(&acceptor, &context.scope));
    acceptor
}
