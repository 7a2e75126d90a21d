//! [`TopicCreator`]: creates topics and partitions for clients, and for this broker itself.

use std::time::Duration;

use ottla_metadata::{CreatePartitions, CreateTopics, CreatedTopic, Error};
use ottla_net::timer;

use crate::cluster::inter_broker::InterBroker;
use crate::error::Failure;
use crate::topics::auto_creation::AutoCreation;
use crate::topics::internal::is_internal;
use crate::topics::propagation::Propagation;
use crate::{ClusterView, ControllerChannel, LogDirs};

/// The longest time that new topics wait for brokers that have not joined the cluster yet.
const BROKERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Creates topics through the active controller.
pub struct TopicCreator {
    cluster: ClusterView,
    controller: ControllerChannel,
    log_dirs: LogDirs,
    propagation: Propagation,
    pub(super) auto_creation: AutoCreation,
}

impl TopicCreator {
    /// Creations that no request waits for are tasks of the scope of `brokers`.
    pub(crate) fn new(brokers: &InterBroker, controller: &ControllerChannel, log_dirs: &LogDirs) -> TopicCreator {
        TopicCreator {
            cluster: brokers.cluster.clone(),
            controller: controller.clone(),
            log_dirs: log_dirs.clone(),
            propagation: Propagation::new(brokers),
            auto_creation: AutoCreation::new(brokers.scope.clone()),
        }
    }

    /// The metadata in which created topics appear.
    pub(crate) fn cluster(&self) -> &ClusterView {
        &self.cluster
    }

    /// Creates topics, and waits until the brokers serve them: see [`ControllerChannel::decide`] and [`Propagation`].
    ///
    /// A cluster that starts may not have all its brokers yet. Topics that need them wait for at most half of
    /// `timeout`. Then they get the replicas for which there are brokers, and the others later.
    pub async fn create(
        &self,
        request: CreateTopics,
        timeout: Duration,
    ) -> Result<Vec<Result<CreatedTopic, Error>>, Failure> {
        self.log_dirs.check_disk_space(request.topics.iter().all(|topic| is_internal(topic.name.as_str()))).await?;
        for topic in &request.topics {
            if is_internal(topic.name.as_str()) {
                self.log_dirs.check_not_forgotten(topic.name.as_str()).await?;
            }
        }
        let began_at = timer::now();
        let validate_only = request.validate_only;
        if !validate_only && request.awaits_brokers(&self.cluster.image()) {
            let awaited = request.clone();
            let complete = self.cluster.published().satisfies(move |image| !awaited.awaits_brokers(image));
            let _ = timer::timeout(BROKERS_WAIT_MAX.min(timeout / 2), complete).await;
        }
        let names: Vec<_> = request.topics.iter().map(|topic| topic.name.clone()).collect();
        let created = self.controller.decide(request, timeout.saturating_sub(began_at.elapsed())).await?;
        for (name, created) in names.iter().zip(&created) {
            if let Ok(CreatedTopic { missing_replicas: missing @ 1.., replication_factor, .. }) = created {
                tracing::warn!(
                    code = "replication-factor-reduced",
                    topic = %name,
                    replicas = replication_factor,
                    missing,
                    "created topic with a reduced replication factor; the missing replicas are added when more brokers register"
                );
            }
        }
        // A topic that exists was created by a concurrent request, and is just as new.
        if !validate_only && created.iter().any(|it| matches!(it, Ok(_) | Err(Error::TopicExists { .. }))) {
            self.propagation.wait(began_at + timeout).await;
        }
        Ok(created)
    }

    /// Adds partitions to topics, and waits until the brokers serve them.
    pub async fn add_partitions(
        &self,
        request: CreatePartitions,
        timeout: Duration,
    ) -> Result<Vec<Result<(), Error>>, Failure> {
        self.log_dirs.check_disk_space(false).await?;
        let deadline = timer::now() + timeout;
        let validate_only = request.validate_only;
        let added = self.controller.decide(request, timeout).await?;
        if !validate_only && added.iter().any(Result::is_ok) {
            self.propagation.wait(deadline).await;
        }
        Ok(added)
    }
}
