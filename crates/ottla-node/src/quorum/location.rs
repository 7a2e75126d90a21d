//! Tells the connections where this node is, so that a copy of its disks does not dial the original's nodes.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ottla_metadata::{FenceBroker, Image};
use ottla_net::transport::Endpoint;
use ottla_peer::LocalNode;

use super::{Quorum, config};
use crate::context::NodeContext;
use crate::listeners::advertise::{Advertised, DefaultHost};

/// Gives `node` the addresses of the configured controllers.
pub(super) fn configure_voters(context: &NodeContext, node: &LocalNode) {
    node.add_configured(config::voters(&context.settings).into_iter().map(|voter| voter.endpoint));
}

/// Gives `node` the addresses of its own controller, whose listeners are `bound`.
pub(super) async fn configure_own(
    context: &NodeContext,
    node: &LocalNode,
    bound: &[(Arc<str>, SocketAddr)],
    image: &Image,
) {
    let advertised = Advertised { settings: context.settings.clone(), default_host: DefaultHost::Unused };
    let own = advertised.addresses(bound).await;
    node.add_configured(own.iter().map(|listener| Endpoint::new(&listener.host, listener.port)));
    if !node.has_moved(image) {
        return;
    }

    // A listener without a host has registered an IP address, which only a machine that still has it can bind.
    let lacks_host = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    let can_bind = |ip: IpAddr| context.environment.transport.bind(SocketAddr::new(ip, 0)).is_ok();
    for registered in image.controllers.get(&context.node_id).into_iter().flat_map(|it| &it.listeners) {
        let has_port = own.iter().any(|listener| lacks_host(&listener.host) && listener.port == registered.port);
        if has_port && registered.host.parse().is_ok_and(can_bind) {
            node.add_configured([Endpoint::new(&registered.host, registered.port)]);
        }
    }
}

impl Quorum {
    /// Fences the other brokers if none can reach this node's controller, so that neither it nor its clients dial them.
    pub(crate) async fn fence_others_if_standalone(&self, context: &NodeContext) -> anyhow::Result<()> {
        if self.peers.is_some() {
            return Ok(());
        }

        let image = self.image();
        for broker in image.brokers.unfenced() {
            if broker.broker_id != context.node_id {
                self.execute(FenceBroker { broker_id: broker.broker_id, broker_epoch: broker.broker_epoch }).await?;
            }
        }
        Ok(())
    }
}
