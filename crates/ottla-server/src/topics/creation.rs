//! [`TopicCreator`]: creates topics for clients, and for this broker itself.

use std::time::Duration;

use ottla_metadata::{CreateTopics, CreatedTopic, Error};
use ottla_net::{TaskScope, timer};

use crate::error::Failure;
use crate::topics::auto_creation::AutoCreation;
use crate::topics::internal::is_internal;
use crate::{ClusterView, ControllerChannel, LogDirs};

/// The longest time that new topics wait for brokers that have not joined the cluster yet.
const BROKERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Creates topics through the active controller.
pub(crate) struct TopicCreator {
    cluster: ClusterView,
    controller: ControllerChannel,
    log_dirs: LogDirs,
    pub(super) auto_creation: AutoCreation,
}

impl TopicCreator {
    /// Creations that no request waits for are tasks of `scope`.
    pub(crate) fn new(
        cluster: &ClusterView,
        controller: &ControllerChannel,
        log_dirs: &LogDirs,
        scope: &TaskScope,
    ) -> TopicCreator {
        TopicCreator {
            cluster: cluster.clone(),
            controller: controller.clone(),
            log_dirs: log_dirs.clone(),
            auto_creation: AutoCreation::new(scope.clone()),
        }
    }

    /// The metadata in which created topics appear.
    pub(crate) fn cluster(&self) -> &ClusterView {
        &self.cluster
    }

    /// Creates topics, and waits until this broker has applied them: see [`ControllerChannel::decide`].
    ///
    /// A cluster that starts may not have all its brokers yet. Topics that need them wait for at most half of `timeout`. Then they get the
    /// replicas for which there are brokers, and the others later.
    pub(crate) async fn create(
        &self,
        request: CreateTopics,
        timeout: Duration,
    ) -> Result<Vec<Result<CreatedTopic, Error>>, Failure> {
        self.log_dirs.check_disk_space(request.topics.iter().all(|topic| is_internal(topic.name.as_str()))).await?;
        let began_at = timer::now();
        if !request.validate_only && request.awaits_brokers(&self.cluster.image()) {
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
        Ok(created)
    }
}
