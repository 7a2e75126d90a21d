//! [`Context`]: the parts and the state that all tasks of the backup share on a broker.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_admin::backup::Request;
use ottla_base::{BrokerId, Clock, Lane, Timestamp, Uuid, Workers};
use ottla_broker::state_copy::StateCopy;
use ottla_broker::topics::internal::is_internal_in;
use ottla_broker::{
    Authorization, BrokerConfig, ClusterView, ControllerChannel, InterBroker, LogDirs, Partitions, TopicCreator,
};
use ottla_metadata::{AlterBackup, Image, Topic};
use ottla_net::{TaskScope, offload, timer};
use ottla_settings::TopicSettings;
use ottla_storage::LogConfig;
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::jobs::Jobs;
use crate::messages::Step;
use crate::state::{LeaderState, RestoreState, Rounds, Tiers};
use crate::store::{ReadOnly, Store};

/// The time for a decision of the controller.
const DECISION_MAX: Duration = Duration::from_secs(15);

/// The parts of [`Backups`](crate::Backups) that the node provides.
pub struct Parts {
    /// The store, if a bucket is configured.
    pub store: Option<Arc<dyn Store>>,
    /// The metadata that the broker has applied.
    pub cluster: ClusterView,
    /// The channel to the active controller.
    pub controller: ControllerChannel,
    /// The connections to other brokers.
    pub brokers: InterBroker,
    /// The replicas on this broker.
    pub partitions: Partitions,
    /// Its log directories.
    pub log_dirs: LogDirs,
    /// The store for the progress of a restored topic's readers.
    pub state_copy: Arc<StateCopy>,
    /// Creates the topic of their offsets.
    pub topic_creator: Arc<TopicCreator>,
    /// Its settings.
    pub config: BrokerConfig,
    /// The authorizer and the audit log.
    pub authorization: Arc<Authorization>,
    /// The clock for timestamps.
    pub clock: Arc<dyn Clock>,
    /// The time by which points expire; `None` while deletion is paused or the clock is in doubt.
    pub expiry_time: Box<dyn Fn() -> Option<Timestamp> + Send + Sync>,
    /// The configuration of a topic's logs.
    pub log_config: Box<dyn Fn(&TopicSettings) -> LogConfig + Send + Sync>,
    /// Threads for the work on logs.
    pub workers: Arc<dyn Workers>,
    /// A scope for the backup alone, on a thread of its own if there is a store.
    pub scope: TaskScope,
    /// A scope for the deadlines that clients depend on, on a thread that moves no records.
    pub control: TaskScope,
}

/// Takes a step on this broker, and returns the reply.
pub(crate) type Dispatch = fn(Arc<Context>, Request<Step>) -> BoxFuture<'static, Bytes>;

pub(crate) struct Context {
    pub(crate) parts: Parts,
    pub(crate) dispatch: Dispatch,
    bucket: Option<Bucket>,
    pub(crate) started_at: timer::Instant,
    pub(crate) operator_jobs: Jobs,
    pub(crate) broker_jobs: Jobs,
    pub(crate) rounds: Rounds,
    pub(crate) leader: Mutex<LeaderState>,
    pub(crate) restore: Mutex<RestoreState>,
    pub(crate) tiers: Tiers,
}

impl Context {
    pub(crate) fn new(parts: Parts, dispatch: Dispatch) -> Context {
        let url = &parts.config.at_startup().bucket.url;
        let is_read_only = parts.config.at_startup().bucket.is_read_only;
        let store = if is_read_only { parts.store.clone().map(ReadOnly::of) } else { parts.store.clone() };
        let bucket = store.map(|store| Bucket::new(url.clone(), store));
        Context {
            parts,
            dispatch,
            bucket,
            started_at: timer::now(),
            operator_jobs: Jobs::default(),
            broker_jobs: Jobs::default(),
            rounds: Rounds::default(),
            leader: Mutex::default(),
            restore: Mutex::default(),
            tiers: Tiers::default(),
        }
    }

    pub(crate) fn bucket(&self) -> Result<&Bucket> {
        self.bucket.as_ref().ok_or_else(|| {
            let broker_id = self.broker_id();
            Error::Rejected(format!(
                "broker {broker_id} has no bucket: start all brokers with --bucket URL, or set bucket.url"
            ))
        })
    }

    pub(crate) fn broker_id(&self) -> BrokerId {
        self.parts.cluster.broker_id()
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.parts.cluster.image()
    }

    /// The settings in effect.
    pub(crate) fn settings(&self) -> ottla_settings::Bucket {
        self.parts.config.live().get().bucket.clone()
    }

    pub(crate) fn interval_ms(&self) -> u64 {
        self.settings().backup_interval.as_millis() as u64
    }

    pub(crate) fn tiering(&self) -> ottla_settings::Tiering {
        self.parts.config.live().get().tiering.clone()
    }

    pub(crate) fn settings_of(&self, topic: &Topic) -> TopicSettings {
        TopicSettings::of_existing(&self.parts.config.layers(), &topic.configs).0
    }

    /// The broker that makes the points. While brokers disagree about it, conditional writes let only one of them succeed.
    pub(crate) fn coordinator(&self) -> Option<BrokerId> {
        self.image().running_brokers().min()
    }

    pub(crate) fn is_coordinator(&self) -> bool {
        self.coordinator() == Some(self.broker_id())
    }

    /// True if the cluster must not change the bucket.
    pub(crate) fn is_detached(&self) -> bool {
        self.is_read_only() || self.image().backup.is_detached
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.parts.config.at_startup().bucket.is_read_only
    }

    pub(crate) fn is_left_out(&self, image: &Image, topic: &Topic) -> bool {
        topic.configs.contains_key("backup.enable")
            && !topic.is_tiered()
            && !self.settings_of(topic).backup_enable
            && !is_internal_in(image, topic.name.as_str())
    }

    pub(crate) fn new_id(&self) -> Uuid {
        Uuid::random(&**self.parts.scope.entropy())
    }

    /// Has the controller decide `change`. Returns metadata that is at least as new as the quorum's was then.
    pub(crate) async fn alter(&self, change: AlterBackup) -> Result<Arc<Image>> {
        // Each part of a large request has a deadline of its own.
        let timeout = if ottla_metadata::Decide::is_slow(&change) { Duration::ZERO } else { DECISION_MAX };
        let decided = self.parts.controller.decide(change, timeout).await.map_err(|failure| {
            Error::Unavailable(format!("the controller does not respond ({})", failure.code.name()))
        })?;

        let image = self.image();
        if image.metadata_offset < decided.map_err(Error::Rejected)? {
            return Err(Error::Unavailable(format!("broker {} lags behind the metadata", self.broker_id())));
        }
        Ok(image)
    }

    /// Runs `work` while the result is not polled too, and aborts it when that is dropped.
    pub(crate) fn start<T, F>(&self, work: F) -> impl Future<Output = Result<T>> + Send + use<T, F>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let task = self.parts.scope.spawn_owned(work);
        async { task.await.unwrap_or_else(|_| Err(Error::stopping())) }
    }

    pub(crate) async fn on_worker<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        offload(&*self.parts.workers, Lane::Background, work).await
    }
}
