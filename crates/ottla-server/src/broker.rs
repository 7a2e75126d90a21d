//! [`Broker`]: the parts that the request handlers share.
//!
//! It has no logic of its own: each part owns its subject. A handler gets the whole broker, and passes on the parts that its helpers need.

use std::fmt;
use std::sync::Arc;

use ottla_base::{BrokerId, Clock, Workers};
use ottla_metadata::Image;
use ottla_net::TaskScope;
use ottla_net::transport::Transport;
use ottla_settings::BrokerSettings;

use crate::cluster::BrokerLiveness;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::known_brokers::KnownBrokers;
use crate::cluster::lost_leaders::LostLeaders;
use crate::fetch::FetchState;
use crate::metrics::request_errors::RequestErrors;
use crate::metrics::request_times::RequestTimes;
use crate::queues::Queues;
use crate::streams::Streams;
use crate::topics::creation::TopicCreator;
use crate::transactions::TransactionServices;
use crate::{
    Authorization, BrokerConfig, ClusterView, ControllerChannel, Coordinators, LogDirs, Partitions, Quotas, Reports,
    RequestMetrics, Telemetry,
};

/// The parts that the request handlers share. A node has one.
pub struct Broker {
    pub(crate) config: BrokerConfig,
    /// The metadata that this broker has applied.
    pub cluster: ClusterView,
    pub(crate) liveness: BrokerLiveness,
    /// The authorizer and the audit log.
    pub authorization: Authorization,
    pub(crate) controller: ControllerChannel,
    pub(crate) inter_broker: InterBroker,
    pub(crate) topic_creator: Arc<TopicCreator>,
    pub(crate) partitions: Partitions,
    pub(crate) log_dirs: LogDirs,
    pub(crate) fetch: FetchState,
    /// The groups and transactions that this broker coordinates.
    pub coordinators: Arc<Coordinators>,
    pub(crate) transactions: TransactionServices,
    /// The progress of share groups in the partitions that this broker leads.
    pub queues: Arc<Queues>,
    pub(crate) streams: Streams,
    /// The quotas of clients.
    pub quotas: Quotas,
    /// The metrics that clients have pushed.
    pub telemetry: Telemetry,
    /// The durations and errors of requests.
    pub request_metrics: RequestMetrics,
    /// The lag of groups, and the history of the traffic.
    pub reports: Reports,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

/// The parts of a [`Broker`] that the node provides.
pub struct BrokerParts {
    /// The broker's settings.
    pub config: BrokerConfig,
    /// The metadata that the broker has applied.
    pub cluster: ClusterView,
    /// The authorizer and the audit log.
    pub authorization: Authorization,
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
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Runs blocking work, such as reading data that is not in memory.
    pub workers: Arc<dyn Workers>,
    /// Connects to the inter-broker listener of other brokers.
    pub to_brokers: Arc<dyn Transport>,
    /// The scope of the connections to other brokers, and of other work that outlasts a request.
    pub scope: TaskScope,
}

impl Broker {
    /// The log directories.
    pub fn log_dirs(&self) -> &LogDirs {
        &self.log_dirs
    }

    /// A broker made of `parts`.
    pub fn new(parts: BrokerParts) -> Broker {
        let BrokerParts { config, cluster, controller, log_dirs, coordinators, workers, scope, .. } = parts;
        let inter_broker = InterBroker { cluster: cluster.clone(), transport: parts.to_brokers, scope };
        Broker {
            liveness: BrokerLiveness { known_brokers: KnownBrokers::default(), lost_leaders: parts.lost_leaders },
            topic_creator: Arc::new(TopicCreator::new(&inter_broker, &controller, &log_dirs)),
            fetch: FetchState::new(config.at_startup(), coordinators.entropy().clone(), workers.clone()),
            transactions: TransactionServices::new(&inter_broker, &controller),
            queues: Arc::new(Queues::new(&inter_broker, parts.clock.clone())),
            streams: Streams::default(),
            quotas: Quotas::new(&config, cluster.published().clone()),
            telemetry: Telemetry::default(),
            request_metrics: RequestMetrics { times: RequestTimes::new(), errors: RequestErrors::default() },
            reports: Reports::new(parts.clock.now()),
            authorization: parts.authorization,
            partitions: parts.partitions,
            clock: parts.clock,
            config,
            cluster,
            controller,
            inter_broker,
            log_dirs,
            coordinators,
            workers,
        }
    }

    /// Shorthand for [`ClusterView::broker_id`].
    pub(crate) fn broker_id(&self) -> BrokerId {
        self.cluster.broker_id()
    }

    /// Shorthand for [`ClusterView::image`].
    pub(crate) fn image(&self) -> Arc<Image> {
        self.cluster.image()
    }

    /// Shorthand for [`BrokerConfig::at_startup`].
    pub(crate) fn settings(&self) -> &BrokerSettings {
        self.config.at_startup()
    }

    /// The node's clock.
    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    /// The workers for blocking work.
    pub(crate) fn workers(&self) -> &Arc<dyn Workers> {
        &self.workers
    }
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Broker({})", self.broker_id())
    }
}
