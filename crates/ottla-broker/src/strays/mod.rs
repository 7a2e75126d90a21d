//! [`Strays`]: this broker's part in the adoption of set-aside records. The admin client drives the steps.
//!
//! - `listing.rs`: finds strays, and the replicas that they would replace.
//! - `tasks.rs`: measures, stages and releases one stray.
//! - `traces.rs`: what is left of forgotten partitions, mostly the [`ReadPositions`] of `positions.rs`.

mod listing;
mod positions;
mod tasks;
mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Clock, Entropy, Lane, Principal, TopicId, TopicName, Workers};
use ottla_metadata::{AclOperation, AdoptPartitions, AdoptedLog, configs_of_found_topic};
use ottla_net::offload;
use ottla_protocol::ErrorCode;
use ottla_protocol::strays::{Call, Location, Reply, StagedPartition, Task};
use ottla_security::acl::{Resource, Rights};
use parking_lot::Mutex;

pub use self::positions::ReadPositions;
use self::tasks::Progress;
use crate::cluster::inter_broker::InterBroker;
use crate::coordinators::new_topic;
use crate::{
    BrokerConfig, BrokerParts, ClusterView, ControllerChannel, Coordinators, LogDirs, Partitions, is_internal,
};

/// The longest wait for the controller.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The error of a step, whose message goes to the operator.
type Rejection = Box<dyn std::error::Error + Send + Sync>;

/// Serves the calls about strays.
pub struct Strays {
    config: BrokerConfig,
    cluster: ClusterView,
    controller: ControllerChannel,
    brokers: InterBroker,
    coordinators: Arc<Coordinators>,
    partitions: Partitions,
    log_dirs: LogDirs,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    workers: Arc<dyn Workers>,
    /// The tasks that wait for their next call, at most one for each stray.
    unfinished: Mutex<BTreeMap<Location, (Task, Progress)>>,
}

impl Strays {
    pub(crate) fn new(parts: &BrokerParts, brokers: &InterBroker) -> Strays {
        Strays {
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            controller: parts.controller.clone(),
            brokers: brokers.clone(),
            coordinators: parts.coordinators.clone(),
            partitions: parts.partitions.clone(),
            log_dirs: parts.log_dirs.clone(),
            clock: parts.clock.clone(),
            entropy: parts.entropy.clone(),
            workers: parts.workers.clone(),
            unfinished: Mutex::default(),
        }
    }

    /// Serves the call in `body`. `rights` is `None` for a broker. Errors: CLUSTER_AUTHORIZATION_FAILED, INVALID_REQUEST.
    pub async fn serve_call(
        self: Arc<Self>,
        principal: Principal,
        rights: Option<Rights>,
        body: Bytes,
    ) -> Result<Bytes, ErrorCode> {
        if let Some(rights) = rights {
            rights.check(AclOperation::Alter, Resource::CLUSTER)?;
        }
        let call = serde_json::from_slice(&body).map_err(|_| ErrorCode::InvalidRequest)?;
        let reply = self.serve(call, &principal).await.map_err(|error| error.to_string());
        Ok(serde_json::to_vec(&reply).expect("texts and numbers are JSON").into())
    }

    async fn serve(self: Arc<Self>, call: Call, principal: &Principal) -> Result<Reply, Rejection> {
        // The previous step may have gone through another broker.
        self.controller.catch_up(TIMEOUT).await;
        match call {
            Call::List { source, target } => {
                self.on_worker(move |it| it.list(&source, &target).map(Reply::Listed)).await
            }
            Call::Trace(scope) => self.on_worker(move |it| it.traces(&scope).map(Reply::Traced)).await,
            Call::CreateStandIn(target) => {
                self.on_worker(move |it| it.create_stand_in(&target).map(Reply::Created)).await
            }
            Call::Work(location, task) => self.on_worker(move |it| it.work(location, task)).await,
            Call::Commit { name, topic_id, partitions } => {
                let count = partitions.len();
                let decided = self.controller.decide(self.request(&name, topic_id, partitions), TIMEOUT).await;
                let empty =
                    decided.map_err(|it| format!("the controller did not confirm the adoption: {}", it.code))??;
                tracing::info!(topic = %name, %topic_id, partitions = count, %principal, "adopted set-aside records");
                Ok(Reply::Committed(empty))
            }
        }
    }

    async fn on_worker<T: Send + 'static>(self: Arc<Self>, work: impl FnOnce(&Strays) -> T + Send + 'static) -> T {
        let workers = self.workers.clone();
        offload(&*workers, Lane::Background, move || work(&self)).await
    }

    fn request(&self, name: &TopicName, topic_id: TopicId, partitions: Vec<StagedPartition>) -> AdoptPartitions {
        let configs = configs_of_found_topic(partitions.iter().any(|it| it.has_append_time));
        let log = |StagedPartition { partition, holders, directory, leader_epoch, .. }| AdoptedLog {
            partition,
            holders,
            directory,
            leader_epoch,
        };
        let mut request = AdoptPartitions {
            name: name.clone(),
            topic_id,
            configs,
            partitions_min: 1,
            replicas_min: 1,
            partitions: partitions.into_iter().map(log).collect(),
        };
        if is_internal(name.as_str()) {
            let topic = new_topic(self.config.at_startup(), &self.cluster.image(), name.as_str());
            request.configs = topic.configs;
            // Keys find their coordinator by the number of partitions.
            request.partitions_min = usize::try_from(topic.partitions).unwrap_or(1);
            request.replicas_min = usize::try_from(topic.replication_factor).unwrap_or(1);
        }
        request
    }
}
