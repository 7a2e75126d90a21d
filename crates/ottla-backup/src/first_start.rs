//! `ottla start --restore`: a new cluster restores the newest point by itself, while its clients wait.
//!
//! ```text
//!   the first broker notes the wish in the metadata ► every broker checks the bucket ► all have joined ► the coordinator begins
//! ```
//!
//! From there it is an ordinary restore. A cluster that has not been restored yet writes nothing to the bucket.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::backup::RestoreRequest;
use ottla_admin::text::{counted, time};
use ottla_base::Timestamp;
use ottla_metadata::{Image, RestoreScope};
use ottla_net::timer;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::restore;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The time for which a cluster waits for another broker. Only those that are also controllers are known beforehand.
const PATIENCE: Duration = Duration::from_secs(3);

/// The same while the point has more replicas than the cluster has brokers.
const LONG_PATIENCE: Duration = Duration::from_secs(30);

/// True if the restore has to be begun. One that an operator has cancelled leaves the cluster detached, and the choice to the operator.
pub(crate) fn is_due(image: &Image) -> bool {
    image.awaits_restore() && image.backup.restore.is_none() && !image.backup.is_detached
}

/// The reason for which clients wait although no restore is running.
pub(crate) fn delay(context: &Context) -> Option<String> {
    let image = context.image();
    if !image.awaits_restore() || image.backup.restore.is_some() {
        return None;
    }
    if !is_due(&image) {
        return Some("run `ottla cluster restore`, or restart the nodes without --restore".to_owned());
    }
    Some(context.restore.lock().first_delay.clone().unwrap_or_else(|| "reading the bucket".to_owned()))
}

/// Begins the restore, or fails the node. It is dropped when the restore is no longer due.
pub(crate) async fn run(context: Arc<Context>) {
    let error = loop {
        match Box::pin(attempt(&context)).await {
            Ok(()) => return,
            // An outage of the store does not mean that it has no point.
            Err(error @ Error::Store(_)) => wait_because(&context, error.to_string()),
            Err(error) if error.is_problem() && is_due(&context.image()) => break error,
            Err(error) => wait_because(&context, error.to_string()),
        }
        timer::sleep(RETRY_INTERVAL).await;
    };

    // A node that is still starting would wait for the quorum forever, instead of failing too.
    wait_because(&context, error.to_string());
    if !is_alone(&context) {
        let _ = timer::timeout(LONG_PATIENCE, all_have_joined(&context)).await;
        timer::sleep(PATIENCE).await;
    }
    context.restore.lock().first_failure.send_replace(Some(error.to_string()));
}

async fn attempt(context: &Arc<Context>) -> Result<()> {
    let request = RestoreRequest::default();
    let saved = restore::choose(context, &request).await?.root.image()?;
    let replicas = saved.topics.iter().map(|topic| topic.replication_factor()).max().unwrap_or(1);
    wait_for_turn(context, replicas).await;

    let (plan, _) = restore::plan(context, &request).await?;
    for warning in &plan.warnings {
        tracing::warn!(code = "restore-warning", warning, "the restore has a caveat");
    }
    let point = plan.point.number;
    let written_at = time::format(Timestamp(plan.point.timestamp));
    tracing::info!(point, written_at, cluster_id = plan.point.cluster_id, "restoring the cluster, while clients wait");

    match restore::begin(context, &RestoreRequest { point: Some(point), ..request }).await {
        Err(error) if joined_brokers(&context.image()).is_err() => Err(Error::Unavailable(error.to_string())),
        begun => begun.map(drop),
    }
}

/// Waits until no further broker is expected, and this one is the coordinator.
async fn wait_for_turn(context: &Context, replicas: usize) {
    let mut known = 0;
    let mut known_since = timer::now();
    loop {
        match joined_brokers(&context.image()) {
            Ok(brokers) => {
                if brokers != known {
                    known = brokers;
                    known_since = timer::now();
                }
                let patience = patience(is_alone(context), brokers, replicas);
                if known_since.elapsed() >= patience && context.is_coordinator() {
                    return;
                }
                let joined = counted(brokers, "broker has", "brokers have");
                wait_because(context, format!("{joined} joined, and others get {} s to follow", patience.as_secs()));
            }
            Err(cause) => wait_because(context, cause),
        }
        timer::sleep(POLL_INTERVAL).await;
    }
}

async fn all_have_joined(context: &Context) {
    while joined_brokers(&context.image()).is_err() {
        timer::sleep(POLL_INTERVAL).await;
    }
}

/// The number of brokers, if all known ones run.
fn joined_brokers(image: &Image) -> Result<usize, String> {
    Ok(image.brokers_for_restore(&RestoreScope::Cluster { is_drill: false, audit_topic: None })?.len())
}

/// The time without a new broker after which the restore of a point with so many `replicas` begins.
fn patience(is_alone: bool, brokers: usize, replicas: usize) -> Duration {
    if is_alone {
        Duration::ZERO
    } else if brokers < replicas {
        LONG_PATIENCE
    } else {
        PATIENCE
    }
}

/// True for a node that no other can join.
fn is_alone(context: &Context) -> bool {
    context.image().metadata_level() < 2 && context.parts.config.at_startup().voters.is_empty()
}

fn wait_because(context: &Context, reason: String) {
    let before = context.restore.lock().first_delay.replace(reason.clone());
    if before.as_ref() != Some(&reason) {
        tracing::info!(reason, "waiting to restore the cluster");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_waits_longer_for_the_brokers_that_its_replicas_need() {
        for (is_alone, brokers, replicas, expected) in [
            (true, 1, 3, Duration::ZERO),
            (false, 1, 1, PATIENCE),
            (false, 2, 3, LONG_PATIENCE),
            (false, 3, 3, PATIENCE),
            (false, 5, 3, PATIENCE),
        ] {
            assert_eq!(patience(is_alone, brokers, replicas), expected, "{brokers} brokers for {replicas} replicas");
        }
    }
}
