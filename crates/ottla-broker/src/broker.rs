//! [`Broker`]: assembles the services of a node.
//!
//! It has no logic of its own. A handler gets the whole broker, and a service keeps only the parts that it uses.

use std::sync::Arc;

use ottla_base::{BrokerId, Clock, Entropy, TopicName, Workers};
use ottla_coordinator::{GroupShard, Now, Outcome};
use ottla_metadata::Image;
use ottla_net::TaskScope;
use ottla_net::transport::Transport;
use ottla_protocol::ApiKey;
use ottla_security::audit::Stream;
use ottla_settings::BrokerSettings;

use crate::cluster::BrokerLiveness;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::known_brokers::KnownBrokers;
use crate::cluster::lost_leaders::LostLeaders;
use crate::configs::ConfigManager;
use crate::coordinators::{Query, ReplicaWriter};
use crate::fetch::FetchState;
use crate::groups::ShareGroups;
use crate::internal_append::InternalAppender;
use crate::metrics::request_errors::RequestErrors;
use crate::metrics::request_times::RequestTimes;
use crate::queues::Queues;
use crate::registry::Registry;
use crate::state_copy::StateCopy;
use crate::state_store::StateStore;
use crate::strays::Strays;
use crate::streams::Streams;
use crate::topics::creation::TopicCreator;
use crate::transactions::Transactions;
use crate::validation::HeldSequences;
use crate::{
    AuditTopic, Authorization, BackupService, BrokerConfig, ClusterView, ControllerChannel, Coordinators, Hook,
    LogDirs, MirrorService, Partitions, ProblemSource, Quotas, Reports, RequestMetrics, Telemetry,
};

/// The parts that the request handlers share. A node has one.
#[derive(derive_more::Debug)]
#[debug("Broker({})", self.broker_id())]
pub struct Broker {
    /// The broker's settings.
    pub config: BrokerConfig,
    /// Alters dynamic settings.
    pub config_manager: ConfigManager,
    /// The metadata that this broker has applied.
    pub cluster: ClusterView,
    /// The brokers that have just crashed.
    pub liveness: BrokerLiveness,
    /// The authorizer and the audit log.
    pub authorization: Arc<Authorization>,
    /// The channel to the active controller.
    pub controller: ControllerChannel,
    /// The connections to other brokers.
    pub inter_broker: InterBroker,
    /// Creates topics and partitions.
    pub topic_creator: Arc<TopicCreator>,
    /// The replicas on this broker.
    pub partitions: Partitions,
    /// The log directories that hold them.
    pub log_dirs: LogDirs,
    /// Adopts their set-aside records.
    pub strays: Arc<Strays>,
    /// The state that Fetch requests share.
    pub fetch: Arc<FetchState>,
    /// The groups and transactions that this broker coordinates.
    pub coordinators: Arc<Coordinators>,
    /// Producer ids, verification and markers.
    pub transactions: Arc<Transactions>,
    /// Creates and deletes the queues of the share groups that this broker coordinates.
    pub share_groups: ShareGroups,
    /// The progress of share groups in the partitions that this broker leads.
    pub queues: Arc<Queues>,
    /// The Redis streams that this broker leads.
    pub streams: Arc<Streams>,
    /// The stored state of queues and streams.
    pub state_store: Arc<StateStore>,
    /// The schema registry.
    pub registry: Arc<Registry>,
    /// The way to the service of mirrors.
    pub mirrors: Hook<dyn MirrorService>,
    /// The way to the service of the backup.
    pub backup: Hook<dyn BackupService>,
    /// The problems of the node's DNS and certificates.
    pub node_problems: Hook<dyn ProblemSource>,
    /// The batches that producers must retry first, after the registry was unavailable.
    pub held_sequences: HeldSequences,
    /// The export and import of the state of queues and streams, for mirrors.
    pub state_copy: Arc<StateCopy>,
    /// The quotas of clients.
    pub quotas: Arc<Quotas>,
    /// The metrics that clients have pushed.
    pub telemetry: Telemetry,
    /// The durations and errors of requests.
    pub request_metrics: Arc<RequestMetrics>,
    /// The lag of groups, and the history of the traffic.
    pub reports: Arc<Reports>,
    appender: InternalAppender,
    clock: Arc<dyn Clock>,
    own_clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

/// The parts of a [`Broker`] that the node provides.
pub struct BrokerParts {
    /// The broker's settings.
    pub config: BrokerConfig,
    /// The metadata that the broker has applied.
    pub cluster: ClusterView,
    /// The authorizer and the audit log.
    pub authorization: Arc<Authorization>,
    /// The channel to the active controller.
    pub controller: ControllerChannel,
    /// The replicas on this broker.
    pub partitions: Partitions,
    /// The log directories that hold them.
    pub log_dirs: LogDirs,
    /// The groups and transactions that this broker coordinates.
    pub coordinators: Arc<Coordinators>,
    /// The leaders that have probably just died.
    pub lost_leaders: LostLeaders,
    /// The node's clock, or that of most brokers if they agree on another time.
    pub clock: Arc<dyn Clock>,
    /// The node's clock, right or wrong.
    pub own_clock: Arc<dyn Clock>,
    /// The source of new ids and names.
    pub entropy: Arc<dyn Entropy>,
    /// Runs blocking work, such as reading data that is not in memory.
    pub workers: Arc<dyn Workers>,
    /// The APIs whose requests are timed, sorted by key.
    pub served_apis: Vec<ApiKey>,
    /// Connects to the inter-broker listener of other brokers.
    pub to_brokers: Arc<dyn Transport>,
    /// The scope of the connections to other brokers, and of other work that outlasts a request.
    pub scope: TaskScope,
}

impl Broker {
    /// A broker made of `parts`.
    pub fn new(parts: BrokerParts) -> Broker {
        let inter_broker = InterBroker::new(parts.cluster.clone(), parts.to_brokers.clone(), parts.scope.clone());
        let topic_creator = Arc::new(TopicCreator::new(&inter_broker, &parts.controller, &parts.log_dirs));
        let quotas = Arc::new(Quotas::new(&parts.config, parts.cluster.published().clone()));
        let registry = Arc::new(Registry::new(&parts, &inter_broker, topic_creator.clone()));
        let state_store = Arc::new(StateStore::new(&parts, &inter_broker, topic_creator.clone()));
        let backup = Hook::default();
        let streams = Arc::new(Streams::new(
            &parts,
            &inter_broker,
            state_store.clone(),
            topic_creator.clone(),
            quotas.clone(),
            registry.clone(),
            backup.clone(),
        ));
        let appender =
            InternalAppender { streams: streams.clone(), clock: parts.clock.clone(), workers: parts.workers.clone() };
        let queues =
            Arc::new(Queues::new(&parts, &inter_broker, state_store.clone(), appender.clone(), quotas.clone()));
        let times = RequestTimes::new(parts.served_apis.clone());
        let request_metrics = Arc::new(RequestMetrics { times, errors: RequestErrors::default() });
        let reports = Reports::new(&parts, &inter_broker, queues.clone(), streams.clone(), request_metrics.clone());
        Broker {
            state_copy: Arc::new(StateCopy {
                cluster: parts.cluster.clone(),
                coordinators: parts.coordinators.clone(),
                store: state_store.clone(),
                queues: queues.clone(),
                streams: streams.clone(),
            }),
            config_manager: ConfigManager::new(&parts, state_store.clone()),
            strays: Arc::new(Strays::new(&parts, &inter_broker)),
            fetch: Arc::new(FetchState::new(&parts)),
            transactions: Arc::new(Transactions::new(&parts, &inter_broker)),
            held_sequences: HeldSequences::default(),
            node_problems: Hook::default(),
            mirrors: Hook::default(),
            backup,
            telemetry: Telemetry::default(),
            share_groups: ShareGroups {
                cluster: parts.cluster.clone(),
                coordinators: parts.coordinators.clone(),
                queues: queues.clone(),
                workers: parts.workers.clone(),
            },
            reports: Arc::new(reports),
            liveness: BrokerLiveness { known_brokers: KnownBrokers::default(), lost_leaders: parts.lost_leaders },
            inter_broker,
            topic_creator,
            quotas,
            state_store,
            registry,
            queues,
            streams,
            request_metrics,
            appender,
            config: parts.config,
            cluster: parts.cluster,
            authorization: parts.authorization,
            controller: parts.controller,
            partitions: parts.partitions,
            log_dirs: parts.log_dirs,
            coordinators: parts.coordinators,
            clock: parts.clock,
            own_clock: parts.own_clock,
            workers: parts.workers,
        }
    }

    /// The writer of one `stream` of the audit log; `None` if the settings name no topic.
    pub fn audit_topic(&self, stream: Stream) -> Option<AuditTopic> {
        Some(AuditTopic {
            name: TopicName::new(self.settings().authorization.audit_log_topic.as_ref()?).ok()?,
            stream,
            config: self.config.clone(),
            brokers: self.inter_broker.clone(),
            partitions: self.partitions.clone(),
            topic_creator: self.topic_creator.clone(),
            appender: self.appender.clone(),
        })
    }

    /// Runs `operation` on the coordinator of `group_id`. The query fails if that is not this node.
    pub fn query_group<R>(
        &self,
        group_id: &str,
        operation: impl FnOnce(&mut GroupShard<ReplicaWriter>, Now) -> Outcome<R>,
    ) -> Query<R> {
        Query::on_group(&self.coordinators, &self.cluster, group_id, operation)
    }

    /// Shorthand for [`ClusterView::broker_id`].
    #[inline]
    pub fn broker_id(&self) -> BrokerId {
        self.cluster.broker_id()
    }

    /// Shorthand for [`ClusterView::image`].
    #[inline]
    pub fn image(&self) -> Arc<Image> {
        self.cluster.image()
    }

    /// Shorthand for [`BrokerConfig::at_startup`].
    #[inline]
    pub fn settings(&self) -> &BrokerSettings {
        self.config.at_startup()
    }

    /// The node's clock, right or wrong, for comparisons with those of other brokers.
    pub fn own_clock(&self) -> &dyn Clock {
        &*self.own_clock
    }

    /// The node's clock, or that of most brokers if they agree on another time.
    #[inline]
    pub fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    /// The workers for blocking work.
    #[inline]
    pub fn workers(&self) -> &Arc<dyn Workers> {
        &self.workers
    }
}
