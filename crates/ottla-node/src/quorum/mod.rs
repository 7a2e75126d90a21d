//! [`Quorum`]: this node's part in the metadata quorum, and its way to the active controller.
//!
//! A sole voter is the active controller itself. Several voters find each other by their settings, in whatever order they start, and
//! requests travel to the one that is active.

pub(crate) mod auto_upgrade;
pub(crate) mod recover;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Incarnation, Uuid, Workers};
use ottla_controller::{Answer, Error, Handle, Options, Seams, Submit};
use ottla_metadata::{Bootstrap, Defaults, Image, RaiseStartCounter, RequestType};
use ottla_net::transport::Endpoint;
use ottla_net::{Acceptor, RequestMemory, TaskScope, timer};
use ottla_peer::{
    ConfiguredVoter, Connections, ControllerIdentity, Heartbeats, Identity, LocalNode, MetadataFeed, PeerService,
    Route, Submissions, VERSIONS, join_quorum, keep_registered, report_lost_quorum,
};
use ottla_security::acl::Authorizer;
use ottla_security::sasl;
use ottla_settings::{BrokerSettings, ControllerAddress, Layers, Source, describe_broker};
use ottla_storage::{LogDirectory, QUORUM_FOLDER};
use tokio::runtime;
use tokio::sync::{oneshot, watch};

use crate::Environment;
use crate::broker::membership::SILENCE_MIN;
use crate::listeners::Bound;
use crate::listeners::advertise::{self, Advertised, OwnHost};
use crate::logs::LogDirectories;
use crate::quorum::auto_upgrade;

/// Memory that messages of other nodes may hold, in bytes. The largest one takes 80 MiB.
const MESSAGE_MEMORY: usize = 256 << 20;

/// The level of the metadata from which on a cluster can have several nodes.
pub(crate) const LEVEL_OF_SEVERAL: i16 = 2;

/// Pause after a request was refused because the active controller's disk is full, or that controller stops.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The pause before a request with an unknown outcome is repeated. A controller that is stopping gives that answer at once, and every time.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// This node's part in the quorum. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Quorum {
    /// This node's controller; `None` if the node is a broker only.
    pub(crate) controller: Option<Handle>,
    /// Submits requests to the active controller, once each.
    pub(crate) submissions: Arc<dyn Submit>,
    /// The way to other nodes; `None` if no other can reach this one.
    pub(crate) peers: Option<Peers>,
    /// The node's own settings, as decisions use them while the cluster has none.
    pub(crate) defaults: Defaults,
    images: watch::Receiver<Arc<Image>>,
    /// The source of `images` if the node has no controller.
    feed: Option<MetadataFeed>,
    is_sole_voter: bool,
}

/// The way to other nodes.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    pub(crate) connections: Connections,
    /// This node, as it introduces itself.
    pub(crate) node: LocalNode,
}

/// The parts of a node by which it finds the others.
pub(crate) struct Meeting {
    pub(crate) identity: Identity,
    pub(crate) authorizer: Authorizer,
    pub(crate) sasl: sasl::Server,
    pub(crate) settings: Arc<BrokerSettings>,
    pub(crate) route: Route,
    /// The listeners of the controllers.
    pub(crate) listening: Vec<Bound>,
    /// The number of the node's starts, which rises during a long run.
    pub(crate) start_counter: watch::Receiver<u64>,
}

impl Quorum {
    /// Starts the sole voter of a quorum that no other node can reach, and founds the cluster if there is none. The voter is the active
    /// controller when this returns.
    pub(crate) async fn alone(options: Options, seams: Seams) -> anyhow::Result<Quorum> {
        let defaults = options.defaults.clone();
        let controller = Handle::start(options, seams).await?;
        Ok(Quorum {
            submissions: Arc::new(controller.clone()),
            images: controller.images(),
            controller: Some(controller),
            peers: None,
            defaults,
            feed: None,
            is_sole_voter: true,
        })
    }

    /// Starts a controller that other nodes reach. Returns once there is an active controller and the cluster is founded, however long that
    /// takes. Must be called on the control runtime.
    pub(crate) async fn of_controller(options: Options, seams: Seams, meeting: Meeting) -> anyhow::Result<Quorum> {
        let Meeting { identity, authorizer, sasl, settings, route, listening, start_counter } = meeting;
        let (scope, founding, request_max) = (seams.scope.clone(), options.founding.clone(), options.request_timeout);
        let (defaults, own) = (options.defaults.clone(), (options.node_id, options.directory_id));
        let addresses = advertise::names(&listening);
        let own_listener = addresses.iter().min_by_key(|(name, _)| **name != route.listener);
        let connections = Connections::by(route, scope.clone());
        let controller = Handle::start_voter(options, seams, Arc::new(connections.clone())).await?;
        let node = LocalNode::new(identity, controller.images(), Some(controller.clone()));
        connections.introduce(node.clone());
        if let Some((name, address)) = own_listener {
            let host = advertise::certified_name(&settings, name).unwrap_or_else(|| address.ip().to_string());
            connections.set_address(own.0, Endpoint::new(host, address.port()));
        }
        // A node may have founded a cluster for itself with settings that can also name another.
        let has_founded_alone = || settings.alone().is_some() && controller.voters() == [own].into();
        let quorum = Quorum {
            submissions: Arc::new(Submissions::new(connections.clone(), node.clone(), request_max)),
            images: controller.images(),
            controller: Some(controller.clone()),
            peers: Some(Peers { connections: connections.clone(), node: node.clone() }),
            defaults,
            feed: None,
            is_sole_voter: settings.is_sole_voter() || has_founded_alone(),
        };
        let is_expecting = auto_upgrade::are_expected(&settings);
        scope.spawn(quorum.clone().answer_others(listening, is_expecting, authorizer, sasl, scope.clone()));
        scope.spawn(quorum.clone().report_lost_quorum());
        scope.spawn(quorum.clone().register_controller(settings.clone(), addresses.clone(), start_counter));
        controller.look_after_brokers(Arc::new(connections.clone()));

        let joining = async {
            if quorum.is_sole_voter {
                controller.found(&[own].into()).await?;
            } else {
                let voters: Vec<_> = settings.voters.iter().map(configured).collect();
                let joining = scope.spawn(async move { join_quorum(&connections, &node, &voters).await });
                if controller.cluster_id().is_none() {
                    // An error means that the node's tasks have ended.
                    joining.await.unwrap_or(Ok(()))?;
                }
            }
            if controller.cluster_id().is_none() { quorum.found(founding).await } else { Ok(()) }
        };
        tokio::select! {
            biased;
            failure = controller.failed() => return Err(failure.into()),
            joined = joining => joined?,
        }
        if !quorum.is_sole_voter
            && quorum.image().metadata_level() < LEVEL_OF_SEVERAL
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

    /// Waits until other nodes can join. Nobody has to reach the controller of a node that is alone, and its operator may not expect that
    /// somebody can.
    async fn may_have_others(&self) {
        if self.is_sole_voter {
            let may_have_others = |image: &Arc<Image>| image.metadata_level() >= LEVEL_OF_SEVERAL;
            // An error means that the node's tasks have ended.
            let _ = self.images().wait_for(may_have_others).await;
        }
    }

    async fn report_lost_quorum(self) {
        let Some(Peers { connections, node }) = &self.peers else { return };
        self.may_have_others().await;
        report_lost_quorum(connections.clone(), node.clone()).await;
    }

    /// Serves other nodes on the control runtime. A single node does so only if it `is_expecting` them, or once it is upgraded.
    async fn answer_others(
        self,
        listening: Vec<Bound>,
        is_expecting: bool,
        authorizer: Authorizer,
        sasl: sasl::Server,
        scope: TaskScope,
    ) {
        let Some(Peers { node, .. }) = &self.peers else { return };
        if self.is_sole_voter && is_expecting && auto_upgrade::may_upgrade(&self).await {
            scope.spawn(auto_upgrade::upgrade_for_first_broker(self.clone(), node.clone()));
        } else {
            self.may_have_others().await;
        }
        let service = sasl.guard(Arc::new(PeerService::new(node.clone(), authorizer)), self.images());
        let memory = RequestMemory::new(MESSAGE_MEMORY);
        let acceptor = Acceptor::new(service, ottla_peer::limits(), memory, Arc::new([runtime::Handle::current()]));
        for bound in listening {
            acceptor.serve_through(bound.policy, bound.name, bound.listener, &scope);
        }
        acceptor.log_refusals().await;
    }

    /// Keeps this node's controller registered, so that other nodes find it. The cluster of a node that is alone knows no controllers until
    /// another node comes.
    async fn register_controller(
        self,
        settings: Arc<BrokerSettings>,
        addresses: Vec<(Arc<str>, SocketAddr)>,
        start_counter: watch::Receiver<u64>,
    ) {
        let Some(Peers { connections, node }) = &self.peers else { return };
        self.may_have_others().await;
        let mut advertised = self.advertised(&settings);
        if let (OwnHost::Unneeded, [voter]) = (&advertised.own_host, &settings.voters[..]) {
            advertised.own_host = OwnHost::Named(voter.host.clone());
        }
        let listeners = advertised.addresses(&addresses).await;
        keep_registered(connections.clone(), node.clone(), self.submissions.clone(), listeners, start_counter).await;
    }

    /// Signals `accept` once a cluster has registered this run. Then tells it each new start counter, so that older copies of the node's
    /// disks are refused.
    pub(crate) async fn report_long_run(
        self,
        node_id: BrokerId,
        incarnation: Incarnation,
        accept: oneshot::Sender<()>,
        mut start_counter: watch::Receiver<u64>,
    ) {
        let is_registered = |image: &Arc<Image>| {
            let as_broker = image.brokers.get(node_id).map(|broker| broker.incarnation);
            let as_controller = image.controllers.get(&node_id).map(|controller| controller.incarnation);
            image.metadata_level() >= LEVEL_OF_SEVERAL && [as_broker, as_controller].contains(&Some(incarnation))
        };
        let is_accepted = self.images().wait_for(is_registered).await.is_ok();
        if !is_accepted || accept.send(()).is_err() {
            return;
        }
        while start_counter.changed().await.is_ok() {
            let start_counter = *start_counter.borrow_and_update();
            let told = self.submit(RaiseStartCounter { node_id, incarnation, start_counter }).await;
            tracing::debug!(outcome = ?told, start_counter, "reported the start counter to the controller");
        }
    }

    /// The addresses that this node registers.
    pub(crate) fn advertised(&self, settings: &Arc<BrokerSettings>) -> Advertised {
        let others = self.peers.as_ref().filter(|_| !self.is_sole_voter);
        let has_one_voter = self.controller.as_ref().is_some_and(|controller| controller.voters().len() == 1);
        let as_voter = settings.voters.iter().find(|voter| voter.node_id == Some(settings.node.node_id));
        let own_host = match (others, as_voter) {
            (None, _) => OwnHost::Unneeded,
            (Some(_), Some(voter)) if has_one_voter => OwnHost::Named(voter.host.clone()),
            (Some(peers), _) => OwnHost::Observed(peers.connections.clone()),
        };
        Advertised { settings: settings.clone(), own_host }
    }

    /// Has the cluster founded. The other voters may have done so before this one hears of it.
    async fn found(&self, founding: Bootstrap) -> anyhow::Result<()> {
        self.submit(founding).await?;
        // An error means that the node's tasks have ended.
        let _ = self.images().wait_for(|image| image.cluster_id.is_some()).await;
        Ok(())
    }

    /// Finds the quorum of a node that is a broker only. Returns once it has the cluster's metadata, however long that takes.
    pub(crate) async fn of_broker(
        meeting: Meeting,
        defaults: Defaults,
        request_max: Duration,
        workers: Arc<dyn Workers>,
        scope: &TaskScope,
    ) -> anyhow::Result<Quorum> {
        let Meeting { identity, settings, route, .. } = meeting;
        let connections = Connections::by(route, scope.clone());
        let voters = settings.voters.iter().map(configured).collect();
        let feed = MetadataFeed::start(connections.clone(), voters, workers, scope);
        let node = LocalNode::new(identity, feed.images(), None);
        connections.introduce(node.clone());
        let submissions = Submissions::new(connections.clone(), node.clone(), request_max);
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
            defaults,
            images,
            feed: Some(feed),
            is_sole_voter: false,
        })
    }

    /// Resolves when this node's part in the quorum cannot go on, with the reason. The node then has to stop.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        match (&self.controller, &self.feed) {
            (Some(controller), _) => controller.failed().await.into(),
            (None, Some(feed)) => feed.failed().await.into(),
            (None, None) => std::future::pending().await,
        }
    }

    /// Compares the metadata with the answers to the node's heartbeats, which tell how new that of the active controller is.
    pub(crate) fn compare_with(&self, heartbeats: &Heartbeats) {
        if let Some(feed) = &self.feed {
            feed.compare_with(heartbeats.answers());
        }
    }

    /// Returns a function that tells for how long this node's controller has been without a quorum, once that is longer than an election
    /// takes. For a node without a broker, whose heartbeats would tell.
    pub(crate) fn silence(&self, scope: &TaskScope) -> impl Fn() -> Option<Duration> + Send + Sync + use<> {
        let (heard, heard_at) = watch::channel(timer::now());
        let controller = self.controller.clone();
        scope.spawn(async move {
            while let Some(controller) = &controller {
                if controller.has_quorum().await {
                    heard.send_replace(timer::now());
                }
                timer::sleep(SILENCE_MIN / 3).await;
            }
        });
        move || Some(heard_at.borrow().elapsed()).filter(|silence| *silence >= SILENCE_MIN)
    }

    /// Hands over the active role, and stops this node's controller with everything on disk.
    pub(crate) async fn stop(&self) {
        if let Some(controller) = &self.controller {
            controller.hand_over().await;
            controller.stop().await;
        }
    }

    /// Has `request` decided. If there are other voters, it is repeated until its outcome is known, however long there is no active
    /// controller: so it must be one that has the same effect twice.
    pub(crate) async fn submit<R: RequestType + Clone>(&self, request: R) -> Result<Answer<R::Response>, Error> {
        loop {
            match self.submissions.submit(request.clone()).await {
                Err(Error::NotActive { .. } | Error::TimedOut { .. }) if !self.is_sole_voter() => {
                    tracing::info!("waiting for the quorum to elect an active controller");
                    timer::sleep(REPEAT_PAUSE).await;
                }
                // If it is this node that stops, nobody waits for the outcome.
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

    /// True if this node is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.is_sole_voter && self.controller.as_ref().is_none_or(|controller| controller.voters().len() <= 1)
    }

    /// True if this node has a controller, and the quorum has or expects others.
    pub(crate) fn is_one_of_several_controllers(&self) -> bool {
        self.controller.is_some() && !self.is_sole_voter()
    }

    /// The metadata as this node hears of it.
    pub(crate) fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.images.clone()
    }

    /// The newest metadata that this node has.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }
}

fn configured(voter: &ControllerAddress) -> ConfiguredVoter {
    ConfiguredVoter { node_id: voter.node_id.map(BrokerId), endpoint: Endpoint::new(&voter.host, voter.port) }
}

/// This node, as it introduces itself to other nodes.
pub(crate) fn identity(settings: &BrokerSettings, incarnation: Incarnation, directories: &LogDirectories) -> Identity {
    let (roles, metadata) = (settings.node.process_roles, directories.metadata());
    let had_cluster = metadata.cluster_id().is_some();
    let controller = ControllerIdentity::new(metadata.id(), had_cluster);
    Identity {
        versions: VERSIONS,
        node_id: BrokerId(settings.node.node_id),
        incarnation,
        start_counter: directories.start_counter(),
        directories: directories.all().map(|directory| directory.id()).collect(),
        cluster_id: metadata.cluster_id().or_else(|| settings.cluster_id()).and_then(|id| id.parse::<Uuid>().ok()),
        is_new: !had_cluster,
        generation: None,
        is_broker: roles.broker,
        controller: roles.controller.then_some(controller),
    }
}

/// The controller's options, from the node's settings.
pub(crate) fn options(settings: &BrokerSettings, layers: &Layers, directory: &LogDirectory) -> anyhow::Result<Options> {
    let defaults = configured_defaults(layers)?;
    let is_whole_cluster = settings.is_sole_voter() && settings.node.process_roles.broker;
    let founding = if is_whole_cluster { Bootstrap::of_one() } else { Bootstrap::of_several(&defaults) };
    let cluster_id = settings.cluster_id().and_then(|id| id.parse::<Uuid>().ok());
    let replication = &settings.replication;
    let balance_interval = Duration::from_secs(replication.leader_imbalance_check_interval_seconds);
    let folder = settings.metadata_log_dir().join(QUORUM_FOLDER);
    Ok(Options {
        defaults,
        founding: Bootstrap { cluster_id, ..founding },
        snapshot_record_bytes: settings.quorum.metadata_log_max_record_bytes_between_snapshots,
        election_timeout: settings.quorum.controller_quorum_election_timeout,
        session_timeout: settings.quorum.broker_session_timeout.unwrap_or(Duration::MAX),
        balance_interval: replication.auto_leader_rebalance_enable.then_some(balance_interval),
        request_timeout: settings.network.request_timeout,
        sync_age_max: settings.storage.log_dir_failure_timeout,
        ..Options::new(BrokerId(settings.node.node_id), folder, directory.id())
    })
}

/// The settings that the node's configuration names, as far as the controller's decisions depend on them.
pub(crate) fn configured_defaults(layers: &Layers) -> anyhow::Result<Defaults> {
    let described = describe_broker(layers)?;
    let configured = described.iter().filter(|entry| entry.source != Source::Default);
    Ok(Defaults::of(configured.filter_map(|entry| Some((entry.name.as_str(), entry.value.as_deref()?)))))
}

/// The controller's access to the node's surroundings.
pub(crate) fn seams(scope: &TaskScope, environment: &Environment, directory: &LogDirectory) -> Seams {
    Seams {
        scope: scope.clone(),
        disk: environment.disk.clone(),
        workers: environment.workers.clone(),
        clock: environment.clock.clone(),
        ballast: Some(directory.ballast().clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_gets_the_settings_that_its_founder_names_and_no_others() {
        let named =
            [("log.write.caching", "true"), ("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
        let overrides = named.map(|(name, value)| format!("{name}={value}"));
        let layers = ottla_settings::load(None, &overrides).expect("valid settings").layers;
        let founding = Bootstrap::of_several(&configured_defaults(&layers).expect("valid settings"));
        let settings: Vec<_> = founding.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(settings, named);
    }
}
