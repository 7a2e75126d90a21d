//! [`create_topics`]: creates topics for clients, and for this broker itself.

use std::time::Duration;

use ottla_metadata::{CreateTopics, CreatedTopic, Error};
use ottla_net::timer;

use crate::Broker;
use crate::decide::decide;
use crate::error::Failure;
use crate::log_dirs::disk_space::check_room;
use crate::topics::internal::is_internal;

/// The longest time that new topics wait for brokers that have not joined the cluster yet.
const BROKERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Has the active controller create topics, and waits until this broker has applied them: see [`decide`].
///
/// A cluster that starts may not have all its brokers yet. Topics that need them wait for at most half of `timeout`. Then they get the
/// replicas for which there are brokers, and the others later.
pub(crate) async fn create_topics(
    broker: &Broker,
    request: CreateTopics,
    timeout: Duration,
) -> Result<Vec<Result<CreatedTopic, Error>>, Failure> {
    check_room(broker, request.topics.iter().all(|topic| is_internal(topic.name.as_str()))).await?;
    let began_at = timer::now();
    if !request.validate_only && request.awaits_brokers(&broker.image()) {
        let awaited = request.clone();
        let complete = broker.published().satisfies(move |image| !awaited.awaits_brokers(image));
        let _ = timer::timeout(BROKERS_WAIT_MAX.min(timeout / 2), complete).await;
    }
    let names: Vec<_> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let created = decide(broker, request, timeout.saturating_sub(began_at.elapsed())).await?;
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
