//! The three ways in which a node joins the quorum: as a standalone controller, as a controller that others reach, and as a broker only.

use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_base::Incarnation;
use ottla_controller::{Handle, Options, Seams};
use ottla_metadata::{Bootstrap, HistoryPosition};
use ottla_net::transport::Endpoint;
use ottla_peer::{Connections, Identity, LocalNode, MetadataFeed, Route, Submissions, join_quorum};
use tokio::sync::{oneshot, watch};

use super::rollback::is_declared_restore;
use super::{Peers, Quorum, checkpoint, config, location};
use crate::context::{MULTI_NODE_LEVEL, NodeContext};
use crate::listeners::{BoundSocket, advertise, bind_endpoints};
use crate::logs::LogDirectories;
use crate::security::Security;

/// Everything that a node needs to connect to other nodes and to accept their connections.
struct PeerConfig {
    identity: Identity,
    route: Route,
    /// The controller listeners.
    sockets: Vec<BoundSocket>,
    /// The start counter on disk, which also rises while the node runs.
    start_counter: watch::Receiver<u64>,
}

impl Quorum {
    /// Joins the quorum. Returns once the cluster is bootstrapped, however long its voters take to find each other. Must be called on the
    /// control runtime.
    pub(crate) async fn start(
        context: &NodeContext,
        directories: &LogDirectories,
        security: &Security,
        incarnation: Incarnation,
        versions: RangeInclusive<i16>,
    ) -> anyhow::Result<Quorum> {
        let NodeContext { settings, environment, scope, .. } = context;
        let mut options = config::options(settings, &context.live_settings.layers(), directories.metadata())?;
        options.has_other_voters = settings.voters.len() > 1;
        let seams = config::seams(scope, environment, directories.metadata());
        let stored_position = checkpoint::read(directories)?;
        if settings.is_sole_voter() && settings.controller_listeners().next().is_none() {
            return Quorum::standalone(options, seams, incarnation, stored_position).await;
        }
        directories.metadata().keep_id()?;
        let bound = bind_endpoints(context, settings.controller_listeners(), security, &environment.control);
        let sockets = match bound.await {
            Err(error) if settings.is_sole_voter() => {
                tracing::warn!(
                    code = "controller-listener-unavailable",
                    error = format!("{error:#}"),
                    "failed to open the controller listener; no other node can join this one"
                );
                return Quorum::standalone(options, seams, incarnation, stored_position).await;
            }
            sockets => sockets?,
        };
        let identity = config::identity(settings, incarnation, versions, directories, stored_position);
        let (on_registered, registered) = oneshot::channel();
        let restored_at = is_declared_restore(directories.metadata())?.then(|| environment.clock.wall());
        let start_counter =
            directories.keep_raising_start_counter(restored_at, registered, environment.workers.clone(), scope);
        let peer_config =
            PeerConfig { identity, route: security.to_controllers()?, sockets, start_counter: start_counter.clone() };
        let quorum = match settings.node.process_roles.controller {
            true => Quorum::of_controller(context, security, options, seams, peer_config).await?,
            false => Quorum::of_broker(context, options, peer_config).await?,
        };
        scope.spawn(quorum.clone().report_start_counter(context.node_id, on_registered, start_counter));
        Ok(quorum)
    }

    /// Starts a sole voter that no other node can reach, and bootstraps the cluster if there is none. The voter is the active controller
    /// when this returns.
    async fn standalone(
        options: Options,
        seams: Seams,
        incarnation: Incarnation,
        stored_position: Option<HistoryPosition>,
    ) -> anyhow::Result<Quorum> {
        let defaults = options.defaults.clone();
        let controller = Handle::start(options, seams).await?;
        Ok(Quorum {
            submissions: Arc::new(controller.clone()),
            images: controller.images(),
            controller: Some(controller),
            peers: None,
            defaults,
            incarnation,
            feed: None,
            is_sole_voter: true,
            stored_position,
        })
    }

    /// Starts a controller that other nodes can reach.
    async fn of_controller(
        context: &NodeContext,
        security: &Security,
        options: Options,
        seams: Seams,
        PeerConfig { identity, route, sockets, start_counter }: PeerConfig,
    ) -> anyhow::Result<Quorum> {
        let NodeContext { settings, scope, .. } = context;
        let (bootstrap, request_timeout) = (options.founding.clone(), options.request_timeout);
        let (defaults, own) = (options.defaults.clone(), (options.node_id, options.directory_id));
        let (incarnation, addresses) = (identity.incarnation, advertise::names(&sockets));
        let own_listener = addresses.iter().min_by_key(|(name, _)| **name != route.listener);
        let connections = Connections::by(route, scope.clone());
        let controller = Handle::start_voter(options, seams, Arc::new(connections.clone())).await?;
        let stored_position = identity.position.clone();
        let node = LocalNode::new(identity, controller.images(), Some(controller.clone()));
        location::configure_voters(context, &node);
        location::configure_own(context, &node, &addresses, &controller.image()).await;
        connections.introduce(node.clone());
        if let Some((name, address)) = own_listener {
            let host = advertise::certified_name(settings, name).unwrap_or_else(|| address.ip().to_string());
            connections.set_address(own.0, Endpoint::new(host, address.port()));
        }
        // The node may have bootstrapped a standalone cluster with settings that can also name another cluster.
        let is_standalone = || settings.alone().is_some() && controller.voters() == [own].into();
        let quorum = Quorum {
            submissions: Arc::new(Submissions::new(connections.clone(), node.clone(), request_timeout)),
            images: controller.images(),
            controller: Some(controller.clone()),
            peers: Some(Peers { connections: connections.clone(), node: node.clone() }),
            defaults,
            incarnation,
            feed: None,
            is_sole_voter: settings.is_sole_voter() || is_standalone(),
            stored_position,
        };
        let (authorizer, sasl) = (security.authorizer.clone(), security.sasl.clone());
        scope.spawn(quorum.clone().serve_peers(context.clone(), sockets, authorizer, sasl));
        scope.spawn(quorum.clone().report_lost_quorum());
        scope.spawn(quorum.clone().register_controller(settings.clone(), addresses.clone(), start_counter));
        controller.look_after_brokers(Arc::new(connections.clone()));

        let join = async {
            if quorum.is_sole_voter {
                controller.found(&[own].into()).await?;
            } else {
                let voters = config::voters(settings);
                let joining = scope.spawn(async move { join_quorum(&connections, &node, &voters).await });
                if controller.cluster_id().is_none() {
                    // An error means that the node's tasks have ended.
                    joining.await.unwrap_or(Ok(()))?;
                }
            }
            if controller.cluster_id().is_none() { quorum.bootstrap(bootstrap).await } else { Ok(()) }
        };
        quorum.unless_failed(join).await?;
        if !quorum.is_sole_voter
            && quorum.image().metadata_level() < MULTI_NODE_LEVEL
            && controller.voters() == [own].into()
        {
            tracing::warn!(
                code = "upgrade-required",
                "other controllers are configured, but this node was bootstrapped as a single-node cluster: run `ottla cluster \
                 upgrade`, then `ottla quorum add` for each of them"
            );
        }
        Ok(quorum)
    }

    /// Bootstraps the cluster. Another voter may have done so already.
    async fn bootstrap(&self, request: Bootstrap) -> anyhow::Result<()> {
        self.submit(request).await?;
        // An error means that the node's tasks have ended.
        let _ = self.images().wait_for(|image| image.cluster_id.is_some()).await;
        Ok(())
    }

    /// Starts the metadata feed of a broker-only node.
    async fn of_broker(
        context: &NodeContext,
        options: Options,
        PeerConfig { identity, route, .. }: PeerConfig,
    ) -> anyhow::Result<Quorum> {
        let NodeContext { settings, environment, scope, .. } = context;
        let connections = Connections::by(route, scope.clone());
        let feed =
            MetadataFeed::start(connections.clone(), config::voters(settings), environment.workers.clone(), scope);
        let incarnation = identity.incarnation;
        let stored_position = identity.position.clone();
        let node = LocalNode::new(identity, feed.images(), None);
        location::configure_voters(context, &node);
        connections.introduce(node.clone());
        let submissions = Submissions::new(connections.clone(), node.clone(), options.request_timeout);
        let mut images = feed.images();
        tokio::select! {
            biased;
            failure = feed.failed() => return Err(failure.into()),
            _ = images.wait_for(|image| image.cluster_id.is_some()) => (),
        }
        Ok(Quorum {
            controller: None,
            submissions: Arc::new(submissions),
            peers: Some(Peers { connections, node }),
            defaults: options.defaults,
            incarnation,
            images,
            feed: Some(feed),
            is_sole_voter: false,
            stored_position,
        })
    }
}
