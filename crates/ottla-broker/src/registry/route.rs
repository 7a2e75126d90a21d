//! [`Route`]: takes a request to the leader of `__schemas`, which may be this broker.
//!
//! The first request creates the topic, even if it only reads. A broker whose metadata lacks the topic may just be
//! behind, and so cannot say that a schema does not exist.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, PartitionIndex};
use ottla_coordinator::PartitionId;
use ottla_coordinator::registry::{Chunk, Scan};
use ottla_metadata::REGISTRY_TOPIC;
use ottla_net::timer;
use ottla_protocol::registry::{Error, ErrorKind, Resolved, SchemaKey};
use ottla_protocol::tags;
use tokio::sync::{Mutex, Semaphore};

use super::leader::Leader;
use super::messages::{Request, Response, encode, unexpected};
use super::unavailable;
use crate::cluster::inter_broker::InterBroker;
use crate::coordinators::create_topic;
use crate::topics::creation::TopicCreator;
use crate::topics::internal::is_users;
use crate::{BrokerConfig, BrokerParts};

/// The longest time for one request, which is well below the timeouts of serializers.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(5);

/// The most requests that are under way to another broker. Each has a connection.
const FORWARDED_MAX: usize = 64;

pub(super) struct Route {
    config: BrokerConfig,
    brokers: InterBroker,
    topic_creator: Arc<TopicCreator>,
    pub(super) leader: Leader,
    /// Held while the topic is created, so that the controller gets one request and not one from each client.
    creation: Mutex<()>,
    forwarded: Semaphore,
}

impl Route {
    pub(super) fn new(parts: &BrokerParts, brokers: &InterBroker, topic_creator: Arc<TopicCreator>) -> Route {
        Route {
            config: parts.config.clone(),
            brokers: brokers.clone(),
            topic_creator,
            leader: Leader::new(parts),
            creation: Mutex::new(()),
            forwarded: Semaphore::new(FORWARDED_MAX),
        }
    }

    /// Asks the leader, wherever it is. After `Unavailable` a change may still take effect.
    pub(super) async fn ask(&self, request: Request) -> Result<Response, Error> {
        within(WAIT_MAX, async {
            let partition = match self.partition() {
                Some(partition) => partition,
                None => Box::pin(self.create()).await?,
            };
            let cluster = &self.brokers.cluster;
            match cluster.leader_of(partition).ok_or_else(|| unavailable("__schemas has no leader"))? {
                to if to == cluster.broker_id() => self.leader.serve(request).await,
                to => Box::pin(self.forward(partition, to, request)).await,
            }
        })
        .await
    }

    /// Serves a request that another broker has forwarded. It is not forwarded again.
    pub(super) async fn ask_here(&self, request: Request) -> Result<Response, Error> {
        within(WAIT_MAX, self.leader.serve(request)).await
    }

    /// A schema, and some of the subjects that have it.
    pub(super) async fn schema(
        &self,
        key: SchemaKey,
        subject: Option<String>,
    ) -> Result<(Resolved, Vec<String>), Error> {
        match self.ask(Request::Schema { key, subject }).await? {
            Response::Schema { resolved, subjects } => Ok((resolved, subjects)),
            _ => Err(unexpected()),
        }
    }

    pub(super) async fn scan(&self, scan: Scan) -> Result<Chunk, Error> {
        match self.ask(Request::Scan(scan)).await? {
            Response::Scan(chunk) => Ok(chunk),
            _ => Err(unexpected()),
        }
    }

    fn partition(&self) -> Option<PartitionId> {
        Some((self.brokers.cluster.image().registry_topic()?.topic_id, PartitionIndex(0)))
    }

    async fn create(&self) -> Result<PartitionId, Error> {
        let cluster = &self.brokers.cluster;
        let _creation = self.creation.lock().await;
        let created = create_topic(&self.topic_creator, self.config.at_startup(), REGISTRY_TOPIC).await;
        created.map_err(|failure| unavailable(format_args!("__schemas could not be created: {}", failure.code)))?;
        if is_users(&cluster.image(), REGISTRY_TOPIC) {
            let message = "The schema registry needs the topic name __schemas, which an older topic has: copy that \
                           topic's records elsewhere, and delete it";
            return Err(Error::new(ErrorKind::NotPermitted, message));
        }
        self.partition().ok_or_else(|| unavailable("this broker does not know __schemas yet"))
    }

    async fn forward(&self, partition: PartitionId, to: BrokerId, request: Request) -> Result<Response, Error> {
        tokio::select! {
            biased;
            response = self.call(to, request) => response.map_err(|it| unavailable(format_args!("broker {to}: {it}")))?,
            () = self.brokers.cluster.leader_is_gone(partition, to) => Err(unavailable("its leader has changed")),
        }
    }

    /// Errors: the reason for which there is no response.
    async fn call(&self, to: BrokerId, request: Request) -> Result<Result<Response, Error>, String> {
        let _permit = self.forwarded.acquire().await;
        let reply = self.brokers.call(to, "registry", (tags::REGISTRY_LEADER_CALL, encode(&request)), WAIT_MAX).await?;
        serde_json::from_slice(&reply).map_err(|error| error.to_string())
    }
}

/// Errors: `Unavailable` if `work` takes longer than `span`.
pub(super) async fn within<T>(span: Duration, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let timed_out = |_| Err(unavailable(format_args!("timed out after {} s", span.as_secs())));
    timer::rare_timeout(span, work).await.unwrap_or_else(timed_out)
}
