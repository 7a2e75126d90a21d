//! [`Broker`]: the state that all handlers share.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{
    BrokerEpoch, BrokerId, Clock, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicPartition, Workers,
};
use ottla_controller::Submit;
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{ConnectionInfo, TaskScope};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_replica::{Partition, Replicas};
use ottla_security::acl::{Authorizer, Rights};
use ottla_security::audit::Audit;
use ottla_settings::{BrokerSettings, Layers, LiveSettings};
use ottla_storage::LogDirectory;
use tokio::sync::watch;

use crate::api::VerificationMemory;
use crate::cluster::known_brokers::KnownBrokers;
use crate::cluster::lost_leaders::LostLeaders;
use crate::configs::Loggers;
use crate::coordinators::Coordinators;
use crate::error::Failure;
use crate::fetch::{FetchSessions, RecordLoader};
use crate::log_dirs::move_queue::MoveQueue;
use crate::log_dirs::unserved::Unserved;
use crate::metrics::request_errors::RequestErrors;
use crate::metrics::request_times::RequestTimes;
use crate::quotas::Quotas;
use crate::telemetry::Telemetry;
use crate::topics::auto_creation::AutoCreation;
use crate::transactions::BrokerLinks;
use crate::transactions::producer_ids::ProducerIds;

/// The time after the longest timeout from which on an open transaction counts as late. It is Kafka's.
const LATE_TRANSACTION_MARGIN: Duration = Duration::from_secs(5 * 60);

/// The state that all handlers share. A node has one.
pub struct Broker {
    parts: BrokerParts,
    producer_ids: ProducerIds,
    request_times: RequestTimes,
    request_errors: RequestErrors,
    record_loader: Arc<RecordLoader>,
    fetch_sessions: FetchSessions,
    known_brokers: KnownBrokers,
    auto_creation: AutoCreation,
    quotas: Quotas,
    telemetry: Telemetry,
    links: BrokerLinks,
    verification_memory: VerificationMemory,
}

/// The parts of a [`Broker`] that the node provides.
pub struct BrokerParts {
    /// The node's id.
    pub broker_id: BrokerId,
    /// The node's settings at its start.
    pub settings: Arc<BrokerSettings>,
    /// The settings that are in effect now.
    pub live_settings: LiveSettings,
    /// The levels of the process's log, if the node may change them.
    pub loggers: Option<Arc<dyn Loggers>>,
    /// Decides what clients may do.
    pub authorizer: Authorizer,
    /// The audit log.
    pub audit: Audit,
    /// The partitions that have a replica on this node.
    pub replicas: Arc<Replicas>,
    /// The groups and transactions that this node coordinates.
    pub coordinators: Arc<Coordinators>,
    /// The metadata that this node has applied.
    pub published: PublishedImage,
    /// The partitions that this node should lead and could not open.
    pub unserved: Arc<Unserved>,
    /// The log directories that hold partitions.
    pub log_directories: Vec<Arc<LogDirectory>>,
    /// The replicas that move from one of them to another.
    pub moves: Arc<MoveQueue>,
    /// Submits requests to the active controller.
    pub controller: Arc<dyn Submit>,
    /// The leaders that have probably just died.
    pub lost_leaders: LostLeaders,
    /// Returns true while this node hears neither from a controller nor from its followers, so that others may lead its partitions by now.
    pub is_cut_off: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Runs blocking work, such as reading data that is not in memory.
    pub workers: Arc<dyn Workers>,
    /// Leads to the listener between brokers, as this node.
    pub to_brokers: Arc<dyn Transport>,
    /// The scope of the connections to other brokers, and of other work that outlasts a request.
    pub scope: TaskScope,
}

/// The newest metadata image that this node has applied to its partitions. Responses use this image, so that the node already acts on
/// everything it tells clients.
#[derive(Clone, Debug)]
pub struct PublishedImage {
    images: watch::Receiver<Arc<Image>>,
}

impl PublishedImage {
    /// Follows `images`, each of which is newer than the one before.
    pub fn new(images: watch::Receiver<Arc<Image>>) -> PublishedImage {
        PublishedImage { images }
    }

    /// The current image.
    pub fn get(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }

    /// Waits for an image that this method has not returned for yet. Returns false if the node is stopping.
    pub async fn changed(&mut self) -> bool {
        self.images.changed().await.is_ok()
    }

    /// Waits until the image includes the metadata log's records up to `offset`. Has no deadline: the caller sets one.
    pub fn reaches(&self, offset: Offset) -> impl Future<Output = ()> + Send + 'static {
        self.satisfies(move |image| image.metadata_offset >= offset)
    }

    /// Waits until `condition` is true of the image. Has no deadline either.
    pub(crate) fn satisfies(
        &self,
        mut condition: impl FnMut(&Image) -> bool + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        let mut images = self.images.clone();
        async move {
            // An error means that the node is stopping, and with it the task that waits here.
            let _ = images.wait_for(|image| condition(image)).await;
        }
    }
}

impl Broker {
    /// A broker made of `parts`.
    pub fn new(parts: BrokerParts) -> Broker {
        let producer_ids = ProducerIds::new(parts.broker_id, parts.controller.clone());
        let (request_times, request_errors) = (RequestTimes::new(), RequestErrors::default());
        let record_loader = Arc::new(RecordLoader::new(parts.workers.clone()));
        let sessions_max = parts.settings.network.max_incremental_fetch_session_cache_slots;
        let fetch_sessions = FetchSessions::new(sessions_max, parts.coordinators.entropy().clone());
        let quotas = Quotas::new(&parts.settings.quotas, parts.published.clone());
        Broker {
            producer_ids,
            quotas,
            known_brokers: KnownBrokers::default(),
            auto_creation: AutoCreation::new(parts.scope.clone()),
            telemetry: Telemetry::default(),
            links: BrokerLinks::new(&parts.to_brokers, &parts.scope),
            verification_memory: VerificationMemory::default(),
            request_times,
            request_errors,
            record_loader,
            fetch_sessions,
            parts,
        }
    }

    /// The durations of requests so far.
    pub fn request_times(&self) -> &RequestTimes {
        &self.request_times
    }

    /// The counts of errors in responses so far.
    pub fn request_errors(&self) -> &RequestErrors {
        &self.request_errors
    }

    /// The quotas of clients.
    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// The metrics that clients have pushed.
    pub fn telemetry(&self) -> &Telemetry {
        &self.telemetry
    }

    /// The number of partitions that this node leads in which a transaction is open that its coordinator should have ended long ago.
    pub fn partitions_with_late_transactions(&self) -> usize {
        let late = self.settings().transactions.transaction_max_timeout + LATE_TRANSACTION_MARGIN;
        let since = Timestamp(self.clock().wall().0.saturating_sub_unsigned(late.as_millis() as u64));
        let partitions = self.replicas().all();
        partitions.iter().filter(|it| it.leader_epoch().is_ok() && it.has_transaction_idle_since(since)).count()
    }

    /// The audit log.
    pub fn audit(&self) -> &Audit {
        &self.parts.audit
    }

    /// The rights of a client in a request that arrives now. A broker has no clients before it has caught up with the metadata.
    pub(crate) fn rights(&self, connection: &ConnectionInfo, api: ApiKey) -> Rights {
        self.parts.authorizer.rights(connection, api.name(), || Some(self.image().acls.clone()))
    }

    /// Brings records into memory before they are sent.
    pub(crate) fn record_loader(&self) -> &Arc<RecordLoader> {
        &self.record_loader
    }

    /// The fetch sessions of all clients.
    pub(crate) fn fetch_sessions(&self) -> &FetchSessions {
        &self.fetch_sessions
    }

    /// The connections for requests about transactions.
    pub(crate) fn links(&self) -> &BrokerLinks {
        &self.links
    }

    /// The memory of batches that wait for the coordinator of their transaction.
    pub(crate) fn verification_memory(&self) -> &VerificationMemory {
        &self.verification_memory
    }

    /// The address at which this broker reaches another one.
    pub(crate) fn endpoint_of(&self, broker_id: BrokerId) -> Option<Endpoint> {
        let (image, own) = (self.image(), self.settings().inter_broker_listener()?);
        let listener = image.brokers.get(broker_id)?.listener(&own.listener)?;
        Some(Endpoint::new(&listener.host, listener.port))
    }

    /// The brokers that clients know.
    pub(crate) fn known_brokers(&self) -> &KnownBrokers {
        &self.known_brokers
    }

    /// The state of the creation of topics that clients ask about.
    pub(crate) fn auto_creation(&self) -> &AutoCreation {
        &self.auto_creation
    }

    /// Returns true while others may lead the partitions of this node.
    pub(crate) fn is_cut_off(&self) -> bool {
        (self.parts.is_cut_off)()
    }

    /// Returns true if another node may lead this partition by now, though the metadata of this node does not say so. A partition without
    /// other replicas stays here.
    pub(crate) fn may_have_lost(&self, image: &Image, topic: &str, partition: PartitionIndex) -> bool {
        let has_others = || image.topics.by_name(topic)?.partition(partition).map(|it| it.replicas.len() > 1);
        self.is_cut_off() && has_others().unwrap_or(false)
    }

    /// The node's id.
    pub(crate) fn broker_id(&self) -> BrokerId {
        self.parts.broker_id
    }

    /// The epoch of the node's registration. Errors: BROKER_NOT_AVAILABLE if the node is not registered.
    pub(crate) fn broker_epoch(&self) -> Result<BrokerEpoch, Failure> {
        let image = self.image();
        let registration = image.brokers.get(self.parts.broker_id).ok_or(ErrorCode::BrokerNotAvailable)?;
        Ok(registration.broker_epoch)
    }

    /// The node's settings at its start. Those that can be altered are read from [`Broker::live_settings`].
    pub(crate) fn settings(&self) -> &BrokerSettings {
        &self.parts.settings
    }

    /// The settings that are in effect now.
    pub(crate) fn live_settings(&self) -> &LiveSettings {
        &self.parts.live_settings
    }

    /// The layers that they come from.
    pub(crate) fn layers(&self) -> Arc<Layers> {
        self.live_settings().layers()
    }

    /// The levels of the process's log.
    pub(crate) fn loggers(&self) -> Option<&dyn Loggers> {
        self.parts.loggers.as_deref()
    }

    /// The metadata that this node has applied.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.parts.published.get()
    }

    /// The same metadata, in a form that can be waited for.
    pub(crate) fn published(&self) -> &PublishedImage {
        &self.parts.published
    }

    /// The partitions that this node should lead and could not open.
    pub(crate) fn unserved(&self) -> &Arc<Unserved> {
        &self.parts.unserved
    }

    /// The log directories that hold partitions.
    pub(crate) fn log_directories(&self) -> &[Arc<LogDirectory>] {
        &self.parts.log_directories
    }

    /// The replicas that move from one of them to another.
    pub(crate) fn moves(&self) -> &MoveQueue {
        &self.parts.moves
    }

    /// Submits requests to the active controller.
    pub(crate) fn controller(&self) -> &dyn Submit {
        &*self.parts.controller
    }

    /// The groups and transactions that this node coordinates.
    pub(crate) fn coordinators(&self) -> &Coordinators {
        &self.parts.coordinators
    }

    /// The allocator of producer ids.
    pub(crate) fn producer_ids(&self) -> &ProducerIds {
        &self.producer_ids
    }

    /// Takes a producer id, from a new block if necessary. Errors: COORDINATOR_LOAD_IN_PROGRESS, as in Kafka, if the controller allocates
    /// none. Clients retry after that.
    pub(crate) async fn new_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        let fetched = match (self.producer_ids.take(), self.broker_epoch()) {
            (Some(producer_id), _) => Ok(producer_id),
            (None, Ok(broker_epoch)) => self.producer_ids.fetch(broker_epoch).await,
            (None, Err(failure)) => Err(failure),
        };
        fetched.map_err(|Failure { code, message, .. }| {
            tracing::warn!(
                code = "producer-id-allocation-failed",
                error = %code,
                reason = message.unwrap_or_default(),
                "failed to allocate a block of producer ids"
            );
            ErrorCode::CoordinatorLoadInProgress
        })
    }

    /// The leaders that have probably just died.
    pub(crate) fn lost_leaders(&self) -> &LostLeaders {
        &self.parts.lost_leaders
    }

    /// The partitions that have a replica on this node.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.parts.replicas
    }

    /// The node's clock.
    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.parts.clock
    }

    /// The workers for blocking work.
    pub(crate) fn workers(&self) -> &Arc<dyn Workers> {
        &self.parts.workers
    }

    /// This node's replica of a partition. Errors: UNKNOWN_TOPIC_OR_PARTITION, also for a name that no topic can have, as in Kafka;
    /// KAFKA_STORAGE_ERROR if the node should lead the partition and could not open it; NOT_LEADER_OR_FOLLOWER if it has no replica here,
    /// or if the node [may have lost](Broker::may_have_lost) the partition.
    pub(crate) fn partition(&self, topic: &str, partition: PartitionIndex) -> Result<Arc<Partition>, Failure> {
        if self.is_cut_off() && self.may_have_lost(&self.image(), topic, partition) {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        self.parts.replicas.get(topic, partition).ok_or_else(|| self.missing_partition(topic, partition))
    }

    /// This node's replica of a partition of the topic with this id. Errors: as [`Broker::partition`], and UNKNOWN_TOPIC_ID, also if the
    /// topic's name belongs to another topic by now.
    pub(crate) fn partition_by_id(
        &self,
        topic_id: TopicId,
        partition: PartitionIndex,
    ) -> Result<Arc<Partition>, Failure> {
        let image = self.image();
        let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let replica = self.partition(topic.name.as_str(), partition)?;
        if replica.topic_id() == topic_id { Ok(replica) } else { Err(ErrorCode::UnknownTopicId.into()) }
    }

    fn missing_partition(&self, topic: &str, partition: PartitionIndex) -> Failure {
        let image = self.image();
        let Some(topic) = image.topics.by_name(topic).filter(|topic| topic.partition(partition).is_some()) else {
            return ErrorCode::UnknownTopicOrPartition.into();
        };
        let is_unserved = self.unserved().get().contains(&TopicPartition::new(topic.name.clone(), partition));
        if is_unserved { ErrorCode::KafkaStorageError.into() } else { ErrorCode::NotLeaderOrFollower.into() }
    }
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Broker({})", self.parts.broker_id)
    }
}
