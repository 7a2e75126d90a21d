//! The start of a node, step by step.
//!
//! ```text
//! lock directories ► recover logs ► bind ► quorum ► register ► apply the metadata ► unfence ► serve
//! ```
//!
//! The steps before the quorum need no other node, so that nodes that start together find each other. A node that is a controller only
//! registers no broker, and has no partitions and no listeners for clients; all else is the same.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ottla_base::{BrokerEpoch, BrokerId, Incarnation, Lane, Uuid};
use ottla_metadata::{Image, RegisterBroker, supported_features};
use ottla_net::transport::Transport;
use ottla_net::{Acceptor, RequestMemory, Service, TaskScope, offload, timer};
use ottla_peer::{Connections, Follower, Heartbeats, PeerService, ProgressReports, Replication};
use ottla_replica::Replicas;
use ottla_security::acl::Authorizer;
use ottla_security::audit::Audit;
use ottla_security::credentials::TokenKey;
use ottla_security::initial_users;
use ottla_server::{
    Authorization, Broker, BrokerConfig, BrokerParts, ClusterView, ControllerChannel, CoordinatorSeams, Coordinators,
    Dispatcher, LogDirs, LostLeaders, MoveQueue, Partitions, PublishedImage, Unserved,
};
use ottla_settings::{BrokerSettings, Configuration, Layers, LiveSettings};
use ottla_storage::QUORUM_FOLDER;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::admin::{Admin, Directory, Observed, QuorumStatus, Readiness, RoleChanges};
use crate::audit::AuditLog;
use crate::background::cleaner::{Cleaner, CleanerFigures};
use crate::background::cluster_clock::{ClockWatch, ClusterClock};
use crate::background::housekeeping::{Housekeeping, Intervals};
use crate::background::mover::Mover;
use crate::broker::membership::Member;
use crate::broker::registration;
use crate::listeners::advertise;
use crate::listeners::{self, Bound};
use crate::logs::disk_space::RoomWatch;
use crate::logs::failures::{self, Outage};
use crate::logs::{self, DirectoryLogs, LogDirectories, NodeLogs};
use crate::quorum::{self, Meeting, Peers, Quorum};
use crate::reconcile::publisher::Publisher;
use crate::reconcile::replica_store::Opening;
use crate::reconcile::roles::{Following, Roles};
use crate::replication::isr::Proposer;
use crate::replication::replica_monitor::ReplicaWatch;
use crate::security::Security;
use crate::security::credentials;
use crate::{Environment, Node};

/// Starts a node whose tasks belong to `scope`.
pub(crate) async fn start(scope: &TaskScope, environment: Environment, loaded: Configuration) -> anyhow::Result<Node> {
    let settings = own_settings(&environment, loaded.broker)?;
    let initial_users = initial_users::parse(settings.credentials.initial_users.expose(), &*environment.entropy)?;
    let (settings, layers) = (Arc::new(settings), Arc::new(loaded.layers));
    let directories = LogDirectories::open(&environment.disk, &settings, &*environment.entropy)?;
    let audit_log = AuditLog::start(&settings, &environment, scope)?;
    let audit = audit_log.as_ref().map(|log| log.audit.clone()).unwrap_or_default();
    let live_settings = LiveSettings::new(settings.clone(), layers.clone());
    let security = Security::load(live_settings.clone(), &environment, &audit)?;
    security.watch(scope);
    // The admin pages come before the steps that may take long, and say meanwhile that the node is starting.
    let admin_listeners = settings.network.admin_listeners.as_deref();
    let admin = Admin::start(&*environment.transport, admin_listeners, scope, &environment.control).await?;
    let cluster_clock = ClusterClock::new(environment.clock.clone());
    let seams = CoordinatorSeams {
        clock: cluster_clock.clone(),
        entropy: environment.entropy.clone(),
        workers: environment.workers.clone(),
        scope: scope.clone(),
    };
    let coordinators = Arc::new(Coordinators::new(&settings, seams));
    let replicas = Arc::new(Replicas::new());
    // This handler is registered before those of the logs, which can block on a partition that is stuck in the failed disk: the node must
    // hear of the failure all the same.
    let failures = failures::watch(&directories);
    let incarnation = Incarnation(Uuid::random(&*environment.entropy));
    let starting = Starting {
        scope,
        authorizer: Authorizer::new(&settings.authorization, audit.clone()),
        audit,
        audit_log,
        publishing: scope.child("publishing", environment.control.clone()),
        replication: scope.child("replication", environment.data[0].clone()),
        environment,
        live_settings,
        to_brokers: security.to_brokers()?,
        security,
        settings,
        layers,
        incarnation,
        directories,
        failures,
        replicas,
        coordinators,
        cleaner_figures: Arc::default(),
        cluster_clock,
        moves: Arc::default(),
        lost_leaders: watch::Sender::default(),
    };
    let logs = starting.open_logs().await?;
    let room = RoomWatch::start(logs.clone(), starting.replicas.clone(), &starting.environment, scope);
    let listening = starting.listen().await?;
    let quorum = starting.join_quorum().await?;
    let join = async {
        let joined = starting.join_cluster(&quorum, &logs, &room, &listening).await?;
        credentials::add_initial_users(&quorum, &joined.published, initial_users).await.map(|()| joined)
    };
    let joined = tokio::select! {
        biased;
        failure = quorum.failed() => return Err(failure),
        joined = join => joined?,
    };
    starting.live_settings.overridden().iter().for_each(|line| tracing::warn!(code = "config-overridden", "{line}"));
    warn_about_acls(&starting.settings, &quorum.image());
    // The metadata may have other settings for the listeners than the start had.
    starting.security.on_joined(quorum.images()).await;
    let housekeeping = starting.start_housekeeping(&quorum, &logs, joined.broker_epoch);
    starting.start_cleaner(&logs, &joined.published);
    let (connections, addresses) = starting.serve(&quorum, &logs, room, &joined, listening, &admin);
    Ok(Node {
        scope: scope.clone(),
        connections,
        publishing: starting.publishing,
        replication: starting.replication,
        quorum,
        audit_log: starting.audit_log,
        member: joined.member,
        coordinators: starting.coordinators,
        housekeeping,
        workers: starting.environment.workers,
        broker_epoch: joined.broker_epoch,
        addresses,
        failures: starting.failures,
    })
}

/// The settings of this start. A folder in which the node has founded a cluster for itself is opened with settings that say so, if the
/// configuration can mean that.
fn own_settings(environment: &Environment, settings: BrokerSettings) -> anyhow::Result<BrokerSettings> {
    let Some(alone) = settings.alone().filter(|_| !settings.node.process_roles.controller) else { return Ok(settings) };
    let has_controller = environment.disk.entry(&alone.metadata_log_dir().join(QUORUM_FOLDER))?.is_some();
    Ok(if has_controller { alone } else { settings })
}

/// A node whose directories are locked. Its methods are the remaining steps of the start, in order.
struct Starting<'a> {
    scope: &'a TaskScope,
    environment: Environment,
    settings: Arc<BrokerSettings>,
    layers: Arc<Layers>,
    /// The settings that are in effect, which the publisher keeps up with the metadata.
    live_settings: LiveSettings,
    authorizer: Authorizer,
    audit: Audit,
    audit_log: Option<AuditLog>,
    security: Arc<Security>,
    /// The way to the listener of other brokers.
    to_brokers: Arc<dyn Transport>,
    /// The id of this run.
    incarnation: Incarnation,
    directories: LogDirectories,
    failures: watch::Receiver<Outage>,
    replicas: Arc<Replicas>,
    coordinators: Arc<Coordinators>,
    cleaner_figures: Arc<CleanerFigures>,
    cluster_clock: Arc<ClusterClock>,
    moves: Arc<MoveQueue>,
    /// The leaders to which replication has lost its connection.
    lost_leaders: watch::Sender<BTreeMap<BrokerId, timer::Instant>>,
    /// The scope of the task that applies the metadata.
    publishing: TaskScope,
    /// The scope of the exchange of records with other brokers. It waits for partitions whose disk may hang, and so does not run beside the
    /// quorum.
    replication: TaskScope,
}

/// The state of a node that has joined its cluster.
struct Joined {
    cluster_id: String,
    /// The epoch of the node's registration, if it is a broker.
    broker_epoch: Option<BrokerEpoch>,
    /// The metadata that the node has applied.
    published: PublishedImage,
    /// The partitions that the node should lead and could not open.
    unserved: Arc<Unserved>,
    member: Option<Member>,
}

impl Starting<'_> {
    fn broker_id(&self) -> BrokerId {
        BrokerId(self.settings.node.node_id)
    }

    async fn open_logs(&self) -> anyhow::Result<Arc<NodeLogs>> {
        let logs = Arc::new(NodeLogs::new(&self.directories, &self.environment, &self.settings));
        logs.watch_health(&self.replicas);
        let at_once = self.settings.storage.num_recovery_threads_per_data_dir;
        logs::recover(&logs, &*self.environment.workers, at_once).await?;
        Ok(logs)
    }

    /// Binds the client listeners. This comes before the registration, which names their ports. Clients that connect now wait until they
    /// are served.
    async fn listen(&self) -> anyhow::Result<Vec<Bound>> {
        let Environment { transport, data, .. } = &self.environment;
        listeners::bind(&**transport, self.settings.client_listeners(), &self.security, &data[0]).await
    }

    /// Starts this node's part in the quorum. Returns once the cluster has its id, for which several nodes have to find each other.
    async fn join_quorum(&self) -> anyhow::Result<Quorum> {
        let Starting { scope, environment, settings, layers, directories, incarnation, .. } = self;
        let is_alone = settings.is_sole_voter() && settings.controller_listeners().next().is_none();
        let mut options = quorum::options(settings, layers, directories.metadata())?;
        options.has_other_voters = settings.voters.len() > 1;
        let seams = quorum::seams(scope, environment, directories.metadata());
        if is_alone {
            return Quorum::alone(options, seams).await;
        }
        directories.metadata().keep_id()?;
        let (transport, control) = (environment.transport.clone(), &environment.control);
        let listening = listeners::bind(&*transport, settings.controller_listeners(), &self.security, control).await;
        let listening = match listening {
            Err(error) if settings.is_sole_voter() => {
                tracing::warn!(
                    code = "controller-listener-unavailable",
                    error = format!("{error:#}"),
                    "failed to open the controller listener; no other node can join this one"
                );
                return Quorum::alone(options, seams).await;
            }
            listening => listening?,
        };
        let identity = quorum::identity(settings, *incarnation, directories);
        let (workers, (accept, accepted)) = (&environment.workers, oneshot::channel());
        let start_counter = directories.count_on(accepted, workers.clone(), scope);
        let counted = start_counter.clone();
        let (authorizer, sasl) = (self.authorizer.clone(), self.security.sasl.clone());
        let route = self.security.to_controllers()?;
        let meeting =
            Meeting { identity, authorizer, sasl, settings: settings.clone(), route, listening, start_counter };
        let quorum = match settings.node.process_roles.controller {
            true => Quorum::of_controller(options, seams, meeting).await?,
            false => {
                Quorum::of_broker(meeting, options.defaults, options.request_timeout, workers.clone(), scope).await?
            }
        };
        scope.spawn(quorum.clone().report_long_run(self.broker_id(), *incarnation, accept, counted));
        Ok(quorum)
    }

    /// Registers the node and applies the metadata. Returns when the node leads every partition that the metadata gives it, and consumers
    /// can read their records.
    async fn join_cluster(
        &self,
        quorum: &Quorum,
        logs: &Arc<NodeLogs>,
        room: &RoomWatch,
        listening: &[Bound],
    ) -> anyhow::Result<Joined> {
        let cluster_id = quorum.image().cluster_id.context("the quorum has bootstrapped its cluster")?.to_string();
        self.directories.adopt_cluster(&cluster_id)?;
        let (regained, workers) = (room.regained(), self.environment.workers.clone());
        if !self.settings.node.process_roles.broker {
            let publisher = Arc::new(self.publisher(quorum, logs, None));
            let published = PublishedImage::new(publisher.published());
            let unserved = publisher.unserved().clone();
            publisher.start(quorum.clone(), BrokerEpoch(0), regained, workers, &self.publishing, self.scope);
            return Ok(Joined { cluster_id, broker_epoch: None, published, unserved, member: None });
        }
        let broker_epoch = registration::register(quorum, self.registration(quorum, listening).await).await?;
        let registered = (self.broker_id(), broker_epoch);
        failures::report(self.failures.clone(), quorum.submissions.clone(), registered, self.scope);

        let publisher = Arc::new(self.publisher(quorum, logs, Some(broker_epoch)));
        let published = PublishedImage::new(publisher.published());
        let heartbeats = quorum.peers.as_ref().map(|Peers { connections, node }| {
            Heartbeats::start(connections.clone(), node.clone(), broker_epoch, publisher.published(), self.scope)
        });
        if let Some(heartbeats) = &heartbeats {
            quorum.compare_with(heartbeats);
        }
        // The publisher starts before the unfencing, which waits for the images that it applies.
        publisher.clone().start(quorum.clone(), broker_epoch, regained, workers.clone(), &self.publishing, self.scope);
        registration::unfence(quorum, &published, &publisher, registered).await?;
        registration::settle(&self.replicas, &published.get()).await;
        let hands_over = self.settings.replication.controlled_shutdown_enable;
        let member = heartbeats.map(|heartbeats| {
            let (quorum, published, publisher) = (quorum.clone(), published.clone(), publisher.clone());
            Member::new(heartbeats, hands_over, quorum, published, publisher, registered, self.scope)
        });
        let watch = ReplicaWatch {
            broker_id: self.broker_id(),
            broker_epoch,
            replicas: self.replicas.clone(),
            publisher: publisher.clone(),
            quorum: quorum.clone(),
            workers: workers.clone(),
        };
        watch.start(self.scope);
        let mover = self.mover(quorum, logs, broker_epoch);
        // By now every log that the metadata knows has been claimed.
        let logs = logs.clone();
        offload(&*workers, Lane::Background, move || logs.set_strays_aside()).await;
        mover.start(self.replicas.clone(), self.scope).await;
        let unserved = publisher.unserved().clone();
        Ok(Joined { cluster_id, broker_epoch: Some(broker_epoch), published, unserved, member })
    }

    fn publisher(&self, quorum: &Quorum, logs: &Arc<NodeLogs>, broker_epoch: Option<BrokerEpoch>) -> Publisher {
        let roles = Roles {
            broker_id: self.broker_id(),
            defaults: quorum.defaults.clone(),
            coordinators: self.coordinators.clone(),
            clock: self.environment.clock.clone(),
            following: quorum
                .peers
                .as_ref()
                .zip(broker_epoch)
                .map(|(peers, epoch)| self.follow(peers, epoch, quorum.images())),
        };
        let opening = Opening {
            settings: self.live_settings.clone(),
            logs: logs.clone(),
            replicas: self.replicas.clone(),
            clock: self.environment.clock.clone(),
            misplaced: Mutex::default(),
        };
        Publisher::new(roles, opening)
    }

    fn mover(&self, quorum: &Quorum, logs: &Arc<NodeLogs>, broker_epoch: BrokerEpoch) -> Mover {
        Mover {
            broker_id: self.broker_id(),
            broker_epoch,
            queue: self.moves.clone(),
            logs: logs.clone(),
            settings: self.live_settings.clone(),
            quorum: quorum.clone(),
            clock: self.environment.clock.clone(),
            workers: self.environment.workers.clone(),
        }
    }

    /// Prepares the exchange of records with other brokers.
    fn follow(
        &self,
        Peers { node, .. }: &Peers,
        broker_epoch: BrokerEpoch,
        images: watch::Receiver<Arc<Image>>,
    ) -> Following {
        let Environment { workers, clock, .. } = &self.environment;
        let (scope, transport) = (&self.replication, &self.to_brokers);
        node.serve_followers(self.replicas.clone(), clock.clone());
        // Reports have connections of their own: a detour over the thread of the quorum would delay every acknowledgement.
        let connections = Connections::new(transport.clone(), scope.clone());
        connections.introduce(node.clone());
        let follower = Follower {
            broker_id: self.broker_id(),
            broker_epoch,
            images,
            throttles: self.replicas.throttles().clone(),
            has_several_disks: self.directories.data().len() > 1,
            lost_leaders: self.lost_leaders.clone(),
            transport: transport.clone(),
            scope: scope.clone(),
            workers: workers.clone(),
            clock: clock.clone(),
        };
        Following {
            replication: Replication::new(follower),
            progress: ProgressReports::new(connections, broker_epoch, scope.clone()),
            listener: self.settings.inter_broker_listener().map_or_else(String::new, |own| own.listener.clone()),
        }
    }

    async fn registration(&self, quorum: &Quorum, listening: &[Bound]) -> RegisterBroker {
        RegisterBroker {
            broker_id: self.broker_id(),
            incarnation: self.incarnation,
            start_counter: self.directories.start_counter(),
            clean_shutdown: self.directories.was_clean(),
            directories: self.directories.online(),
            listeners: quorum.advertised(&self.settings).addresses(&advertise::names(listening)).await,
            rack: self.settings.node.broker_rack.clone(),
            features: supported_features(),
            is_dialable: false,
        }
    }

    fn start_housekeeping(
        &self,
        quorum: &Quorum,
        logs: &NodeLogs,
        broker_epoch: Option<BrokerEpoch>,
    ) -> Vec<Arc<Housekeeping>> {
        let of_directory = |logs: &Arc<DirectoryLogs>| {
            let housekeeping = Housekeeping {
                logs: logs.clone(),
                replicas: self.replicas.clone(),
                clock: self.environment.clock.clone(),
                cluster_clock: self.cluster_clock.clone(),
                intervals: Intervals::of(&self.settings),
            };
            housekeeping.start(self.environment.workers.clone(), self.scope)
        };
        let housekeeping = logs.all().iter().map(of_directory).collect();
        if let Some(broker_epoch) = broker_epoch {
            let proposer = Proposer {
                broker_id: self.broker_id(),
                broker_epoch,
                lag_time_max: self.settings.replication.replica_lag_time_max.unwrap_or(Duration::MAX),
                replicas: self.replicas.clone(),
                quorum: quorum.clone(),
                clock: self.environment.clock.clone(),
            };
            proposer.start(self.scope);
        }
        // Only brokers compare their clocks.
        if broker_epoch.is_some() && TokenKey::of(&self.settings).is_some() {
            let interval = self.settings.credentials.token_expiry_check_interval;
            self.scope.spawn(credentials::remove_expired_tokens(quorum.clone(), self.cluster_clock.clone(), interval));
        }
        housekeeping
    }

    fn start_cleaner(&self, logs: &Arc<NodeLogs>, published: &PublishedImage) {
        let cleaner = Cleaner {
            settings: self.live_settings.clone(),
            logs: logs.clone(),
            replicas: self.replicas.clone(),
            published: published.clone(),
            clock: self.environment.clock.clone(),
            workers: self.environment.workers.clone(),
            figures: self.cleaner_figures.clone(),
            cluster_clock: self.cluster_clock.clone(),
        };
        cleaner.start(self.scope);
        ClockWatch::new(&self.cluster_clock, &self.settings, published, &self.to_brokers, &self.replication).start();
    }

    /// Starts to accept connections and shows the node on the admin pages. Returns the connections' scope and the addresses where they are
    /// accepted.
    fn serve(
        &self,
        quorum: &Quorum,
        logs: &NodeLogs,
        room: Arc<RoomWatch>,
        joined: &Joined,
        listening: Vec<Bound>,
        admin: &Admin,
    ) -> (TaskScope, Vec<SocketAddr>) {
        let Environment { clock, workers, data, open_files_max, .. } = &self.environment;
        let mut cluster = ClusterView::new(self.broker_id(), &self.settings, joined.published.clone());
        if let Some(member) = &joined.member {
            cluster = cluster.with_isolation_check(member.cut_off(self.replicas.clone(), clock.clone()));
        }
        let broker = Arc::new(Broker::new(BrokerParts {
            config: BrokerConfig::new(
                self.settings.clone(),
                self.live_settings.clone(),
                self.environment.loggers.clone(),
            ),
            authorization: Authorization::new(self.authorizer.clone(), self.audit.clone(), &cluster),
            partitions: Partitions::new(self.replicas.clone(), joined.unserved.clone(), &cluster),
            log_dirs: LogDirs::new(
                self.directories.data().to_vec(),
                self.moves.clone(),
                clock.clone(),
                workers.clone(),
            ),
            controller: ControllerChannel::new(quorum.submissions.clone(), &cluster),
            cluster,
            coordinators: self.coordinators.clone(),
            lost_leaders: LostLeaders::new(self.lost_leaders.subscribe()),
            clock: clock.clone(),
            workers: workers.clone(),
            to_brokers: self.to_brokers.clone(),
            scope: self.replication.clone(),
        }));
        self.scope.spawn(broker.quotas.follow_metadata());
        self.replication.spawn(ottla_server::end_transactions(broker.clone()));
        if let Some(audit_log) = &self.audit_log {
            audit_log.start_topic(&broker, &self.to_brokers, &self.replication);
        }
        let connections = self.scope.child("connections", data[0].clone());
        let limits = listeners::limits(&self.live_settings.get(), *open_files_max);
        let memory = RequestMemory::new(self.settings.network.queued_max_request_bytes.unwrap_or(usize::MAX));
        let dispatcher = Arc::new(Dispatcher::new(broker.clone()));
        let service: Arc<dyn Service> = match &quorum.peers {
            Some(peers) => Arc::new(PeerService::new(peers.node.clone(), self.authorizer.clone()).beside(dispatcher)),
            None => dispatcher,
        };
        let service = self.security.sasl.guard(service, quorum.images());
        let acceptor = Acceptor::new(service, limits, memory.clone(), data.clone());
        self.scope.spawn(listeners::follow_limits(
            acceptor.clone(),
            self.live_settings.clone(),
            joined.published.clone(),
            *open_files_max,
        ));
        let refusing = acceptor.clone();
        self.scope.spawn(async move { refusing.log_refusals().await });
        let addresses: Vec<_> = listening.iter().map(|bound| bound.address).collect();
        for bound in listening {
            acceptor.serve_through(bound.policy, bound.name, bound.listener, &connections);
        }
        admin.show(Observed {
            broker_id: self.broker_id(),
            broker_epoch: joined.broker_epoch,
            cluster_id: joined.cluster_id.clone(),
            open_files_max: *open_files_max,
            published: joined.published.clone(),
            replicas: self.replicas.clone(),
            coordinators: self.coordinators.clone(),
            unserved: joined.unserved.clone(),
            directories: logs.all().iter().map(Directory::of).collect(),
            room,
            cleaner: self.cleaner_figures.clone(),
            acceptor,
            security: self.security.clone(),
            memory,
            broker,
            connections: connections.clone(),
            quorum_status: Box::new(self.quorum_status(quorum, joined)),
            role_changes: RoleChanges::default(),
            readiness: Readiness::new(quorum.is_one_of_several_controllers().then_some(self.incarnation)),
        });
        let (cluster_id, data) = (&joined.cluster_id, self.directories.names());
        tracing::info!(%cluster_id, node_id = self.broker_id().0, data, "{}", greeting(&addresses));
        admin.announce();
        (connections, addresses)
    }

    /// Returns a function that tells the admin pages how the node stands with its quorum.
    fn quorum_status(&self, quorum: &Quorum, joined: &Joined) -> impl Fn() -> QuorumStatus + Send + Sync + use<> {
        let silence: Box<dyn Fn() -> Option<Duration> + Send + Sync> = match &joined.member {
            Some(member) => Box::new(member.silence()),
            None if quorum.peers.is_some() => Box::new(quorum.silence(self.scope)),
            None => Box::new(|| None),
        };
        let controller = quorum.controller.clone();
        move || QuorumStatus {
            is_active: controller.as_ref().is_some_and(|controller| controller.is_active()),
            silent_for: silence(),
        }
    }
}

/// Warns if the settings leave the cluster's ACLs without effect, or let nobody create the first one.
fn warn_about_acls(BrokerSettings { authorization, .. }: &BrokerSettings, image: &Image) {
    let is_closed = authorization.super_users().next().is_none() && !authorization.allow_everyone_if_no_acl_found;
    match (authorization.has_authorizer(), image.acls.is_empty()) {
        (false, false) => tracing::warn!(
            code = "acls-not-enforced",
            "the cluster has ACLs, but this node has no authorizer and allows all requests: set authorizer.class.name"
        ),
        (true, true) if is_closed => {
            tracing::warn!(
                code = "no-super-users",
                "the authorizer denies all requests because there are no ACLs and no super users: set super.users"
            )
        }
        _ => {}
    }
}

fn greeting(addresses: &[SocketAddr]) -> String {
    if addresses.is_empty() {
        return "started controller; this node has no broker role".to_owned();
    }
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    format!("listening on {}", addresses.join(" and "))
}
