//! A broker for tests. It has a real controller on a simulated disk and no partitions. The test decides when it applies new metadata.

mod led_partition;
mod registry;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_base::testing::InlineWorkers;
use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Incarnation, LeaderEpoch, PartitionIndex, SeededEntropy, SystemClock, TopicId,
    TopicName, Uuid,
};
use ottla_broker::{
    Authorization, Broker, BrokerConfig, BrokerParts, ClusterView, ControllerChannel, CoordinatorSeams, Coordinators,
    LogDirs, Partitions, PublishedImage, dynamic_configs,
};
use ottla_controller::{Handle, Options, Seams};
use ottla_metadata::{
    AlterClientQuotas, CreateTopics, EntityName, Image, Listener, METADATA_FEATURE, METADATA_LEVELS, NewTopic,
    QuotaAlteration, QuotaEntity, QuotaKind, QuotaValue, RegisterBroker, RequestType, UnfenceBroker, UpdateFeatures,
    supported_features,
};
use ottla_net::transport::{SimNetwork, Transport};
use ottla_net::{
    Acceptor, Client, ClientName, ClientOptions, ConnectionId, ConnectionInfo, Frame, Limits, MemoryPermit, Reply,
    RequestMemory, Service, ServiceOutcome, Session, TaskScope,
};
use ottla_protocol::{Request, RequestHeader, Response};
use ottla_replica::Replicas;
use ottla_security::acl::Authorizer;
use ottla_security::audit::Audit;
use ottla_settings::{Configuration, LiveSettings};
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use tokio::runtime;
use tokio::sync::watch;

pub(crate) use led_partition::LedPartition;

use crate::Dispatcher;

const NODE: BrokerId = BrokerId(1);
const DIRECTORY: DirectoryId = DirectoryId(Uuid([1; 16]));

/// Runs `test` on one thread, with paused time.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without I/O").block_on(test);
}

/// The settings of a node with `overrides`.
pub(crate) fn settings(overrides: &[&str]) -> Configuration {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    ottla_settings::load(None, &overrides).expect("valid overrides")
}

/// A connection that was accepted at `local_address`.
pub(crate) fn connection_to(local_address: &str) -> ConnectionInfo {
    ConnectionInfo {
        id: ConnectionId(0),
        listener: "PLAINTEXT".into(),
        peer_address: "10.0.0.9:5000".parse().expect("an address"),
        local_address: local_address.parse().expect("an address"),
        client: ClientName::default(),
        session: Session::default(),
    }
}

/// A registered and unfenced broker.
pub(crate) struct TestBroker {
    broker: Arc<Broker>,
    dispatcher: Dispatcher,
    controller: Handle,
    replicas: Arc<Replicas>,
    coordinators: Arc<Coordinators>,
    published: watch::Sender<Arc<Image>>,
    live_settings: LiveSettings,
    is_isolated: Arc<AtomicBool>,
    lost_leaders: watch::Sender<BTreeMap<BrokerId, ottla_net::timer::Instant>>,
    scope: TaskScope,
}

impl TestBroker {
    /// Starts a broker whose settings have `overrides`. It has applied the metadata so far, and applies no more until the test says so.
    pub(crate) async fn start(overrides: &[&str]) -> TestBroker {
        let scope = TaskScope::new("node", runtime::Handle::current(), Arc::new(SeededEntropy::new(1)));
        let (clock, workers) = (Arc::new(SystemClock::new()), Arc::new(InlineWorkers));
        let seams = Seams {
            scope: scope.clone(),
            disk: SimDisk::new(SimOptions::default()),
            workers: workers.clone(),
            clock: clock.clone(),
            ballast: None,
        };
        let options = Options::new(NODE, PathBuf::from("/quorum"), DIRECTORY);
        let controller = scope.enter(Handle::start(options, seams)).await.expect("an empty disk");
        register(&controller, NODE).await;
        let published = watch::Sender::new(controller.image());
        let Configuration { broker: settings, layers, .. } = settings(overrides);
        let seams = CoordinatorSeams {
            clock: clock.clone(),
            entropy: Arc::new(SeededEntropy::new(2)),
            workers: workers.clone(),
            scope: scope.clone(),
        };
        let coordinators = Arc::new(Coordinators::new(&settings, seams));
        let replicas = Arc::new(Replicas::new());
        let is_isolated = Arc::new(AtomicBool::default());
        let lost_leaders = watch::Sender::default();
        let settings = Arc::new(settings);
        let live_settings = LiveSettings::new(settings.clone(), Arc::new(layers));
        coordinators.follow(PublishedImage::new(published.subscribe()), live_settings.clone());
        let is_audited = settings.authorization.audit_log_topic.is_some();
        let audit = if is_audited { Audit::new(NODE, clock.clone()) } else { Audit::default() };
        let network = SimNetwork::new(Default::default(), Arc::new(SeededEntropy::new(3)));
        let cluster = ClusterView::new(NODE, &settings, PublishedImage::new(published.subscribe()))
            .with_isolation_check({
                let is_isolated = is_isolated.clone();
                move || is_isolated.load(Ordering::Relaxed)
            });
        let broker = Broker::new(BrokerParts {
            authorization: Arc::new(Authorization::new(
                Authorizer::new(&settings.authorization, audit.clone()),
                audit,
                &cluster,
            )),
            config: BrokerConfig::new(settings, live_settings.clone(), None),
            controller: ControllerChannel::new(Arc::new(controller.clone()), &cluster),
            partitions: Partitions::new(replicas.clone(), Arc::default(), &cluster),
            log_dirs: LogDirs::new(Vec::new(), Arc::default(), clock.clone(), workers.clone()),
            cluster,
            coordinators: coordinators.clone(),
            lost_leaders: ottla_broker::LostLeaders::new(lost_leaders.subscribe()),
            own_clock: clock.clone(),
            clock,
            workers,
            entropy: Arc::new(SeededEntropy::new(4)),
            served_apis: Dispatcher::served_apis(),
            to_brokers: Arc::new(network.host("b1", [10, 0, 0, 1].into())),
            scope: scope.clone(),
        });
        scope.spawn(broker.quotas.follow_metadata());
        let broker = Arc::new(broker);
        scope.spawn(ottla_broker::end_transactions(broker.transactions.clone()));
        scope.spawn(ottla_broker::tend_queues(broker.share_groups.clone()));
        TestBroker {
            dispatcher: Dispatcher::new(broker.clone()),
            broker,
            controller,
            replicas,
            coordinators,
            published,
            live_settings,
            is_isolated,
            lost_leaders,
            scope,
        }
    }

    /// Has the broker know that it hears from no other node, or that it does again.
    pub(crate) fn set_isolated(&self, is_isolated: bool) {
        self.is_isolated.store(is_isolated, Ordering::Relaxed);
    }

    /// Has the broker know that its connection to a leader has just broken.
    pub(crate) fn lose_leader(&self, leader: BrokerId) {
        self.lost_leaders.send_replace([(leader, ottla_net::timer::now())].into());
    }

    /// The state that the handlers share.
    pub(crate) fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    /// The partitions of the broker.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The audit log.
    pub(crate) fn audit(&self) -> &Audit {
        self.broker.authorization.audit()
    }

    /// The metrics that clients have pushed.
    pub(crate) fn telemetry(&self) -> &ottla_broker::Telemetry {
        &self.broker.telemetry
    }

    /// The broker's group coordinators.
    pub(crate) fn coordinators(&self) -> &Coordinators {
        &self.coordinators
    }

    /// The metadata that the broker has applied.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.published.borrow().clone()
    }

    /// Registers and unfences another broker, and returns its epoch.
    pub(crate) async fn register(&self, broker_id: BrokerId) -> BrokerEpoch {
        self.upgrade().await;
        register(&self.controller, broker_id).await
    }

    /// Raises the metadata to the newest level.
    pub(crate) async fn upgrade(&self) {
        let levels = BTreeMap::from([(METADATA_FEATURE.to_owned(), METADATA_LEVELS.max)]);
        let several = self.controller.submit(UpdateFeatures { levels, validate_only: false }).await;
        several.expect("committed").expect("this version knows it");
    }

    /// Sets a quota for all clients, and returns once it is in effect.
    pub(crate) async fn set_quota(&self, kind: QuotaKind, value: Option<f64>) {
        let mut entity = QuotaEntity::default();
        let part = if entity.can_have(kind) { &mut entity.user } else { &mut entity.ip };
        *part = Some(EntityName::Default);
        let alterations = vec![QuotaAlteration { entity, changes: vec![(kind, value.map(QuotaValue::new))] }];
        self.upgrade().await;
        assert_eq!(self.decide(AlterClientQuotas { alterations, validate_only: false }).await, [Ok(())]);
        self.apply_metadata();
        tokio::task::yield_now().await;
    }

    /// Has the controller decide `request`.
    pub(crate) async fn decide<R: RequestType>(&self, request: R) -> R::Response {
        self.controller.submit(request).await.expect("committed")
    }

    /// Creates a topic whose partitions all have the same `replicas`, and returns its id.
    pub(crate) async fn create_topic(&self, name: &str, partitions: i32, replicas: &[BrokerId]) -> TopicId {
        let topic = NewTopic {
            name: TopicName::new(name).expect("a valid name"),
            partitions: -1,
            replication_factor: -1,
            assignments: (0..partitions).map(|index| (PartitionIndex(index), replicas.to_vec())).collect(),
            configs: BTreeMap::new(),
        };
        let request = CreateTopics { topics: vec![topic], validate_only: false };
        let created = self.controller.submit(request).await.expect("committed").remove(0);
        created.expect("a new topic").topic_id
    }

    /// Creates a topic with one partition on `replicas`, whose leader this broker plays.
    pub(crate) async fn lead_topic(&self, name: &str, replicas: &[BrokerId]) -> LedPartition {
        let topic_id = self.create_topic(name, 1, replicas).await;
        let led = LedPartition::of_topic((name, topic_id), PartitionIndex(0), LeaderEpoch(0));
        self.replicas.insert(led.partition.clone());
        led
    }

    /// Applies the controller's current metadata.
    pub(crate) fn apply_metadata(&self) {
        self.live_settings.update(dynamic_configs(&self.controller.image(), NODE));
        self.published.send_replace(self.controller.image());
    }

    /// Applies all metadata from now on, as soon as the controller has it.
    pub(crate) fn follow_metadata(&self) {
        let (published, mut images) = (self.published.clone(), self.controller.images());
        let live_settings = self.live_settings.clone();
        self.scope.spawn(async move {
            while images.changed().await.is_ok() {
                let image = images.borrow_and_update().clone();
                live_settings.update(dynamic_configs(&image, NODE));
                published.send_replace(image);
            }
        });
    }

    /// Connects a client over a simulated network, so that its requests pass through a real connection.
    pub(crate) async fn connect(&self) -> Client {
        let network = SimNetwork::new(Default::default(), Arc::new(SeededEntropy::new(4)));
        let address = SocketAddr::from(([10, 0, 0, 1], 9092));
        let listener = network.host("b1", address.ip()).bind(address).expect("a new network");
        let (service, runtimes) = (Arc::new(self.dispatcher.clone()), Arc::new([runtime::Handle::current()]));
        let acceptor = Acceptor::new(service, Limits::default(), RequestMemory::new(64 << 20), runtimes);
        acceptor.serve("PLAINTEXT", listener, &self.scope);
        let (host, within) = (network.host("client", [10, 0, 0, 9].into()), Duration::from_secs(1));
        Client::connect(&host, &address.into(), ClientOptions::default(), within, &self.scope)
            .await
            .expect("it listens")
    }

    /// Sends a request in `version` and waits for its response.
    pub(crate) async fn call<R: Request>(&self, version: i16, request: R) -> R::Response {
        let Reply::Send(reply) = self.send(&connection_to("127.0.0.1:9092"), version, request).await else {
            panic!("there is no answer")
        };
        let (correlation_id, response) = R::Response::decode(version, reply.into_bytes()).expect("it was encoded");
        assert_eq!(correlation_id, 7);
        response
    }

    /// Sends a request in `version` by `connection`, and waits until it is over.
    pub(crate) async fn send<R: Request>(&self, connection: &ConnectionInfo, version: i16, request: R) -> Reply {
        let header = RequestHeader { api_key: R::KEY, api_version: version, correlation_id: 7, client_id: None };
        let bytes = request.encode(&header).expect("the version has it").into_bytes();
        let frame = Frame { bytes, memory: MemoryPermit::none() };
        let mut outcome = self.dispatcher.call(connection, frame);
        loop {
            return match outcome {
                ServiceOutcome::Done(reply) => Reply::Send(reply),
                ServiceOutcome::NoReply => Reply::Nothing,
                ServiceOutcome::Close => Reply::Close,
                ServiceOutcome::Later(reply)
                | ServiceOutcome::LaterInOrder(reply, _)
                | ServiceOutcome::LaterAlone(reply) => reply.await,
                ServiceOutcome::Unfinished(rest) => {
                    outcome = rest.await;
                    continue;
                }
            };
        }
    }
}

async fn register(controller: &Handle, broker_id: BrokerId) -> BrokerEpoch {
    let registration = RegisterBroker {
        broker_id,
        incarnation: Incarnation(Uuid([2; 16])),
        start_counter: 1,
        clean_shutdown: true,
        directories: vec![DirectoryId(Uuid([broker_id.0 as u8; 16]))],
        listeners: vec![Listener {
            name: "PLAINTEXT".into(),
            host: format!("b{broker_id}"),
            port: 9092,
            security_protocol: None,
        }],
        rack: Some(format!("r{broker_id}")),
        features: supported_features(),
        is_dialable: false,
        deletion_defaults: None,
    };
    let registered = controller.submit(registration).await.expect("committed").expect("new");
    let unfence = UnfenceBroker {
        broker_id,
        broker_epoch: registered.broker_epoch,
        metadata_offset: controller.image().metadata_offset,
        generation: controller.image().generation_id(),
        replicas: Vec::new(),
    };
    controller.submit(unfence).await.expect("committed").expect("caught up");
    registered.broker_epoch
}
