//! The *last point*, which a broker asks for before it stops or deletes a topic. It waits for seconds at most, and then goes ahead.
//!
//! If all brokers are stopping, they first close their logs to producers, so that the point has every acknowledged record. They all wait
//! for that one point, and so the quorum lasts until it is written. While other brokers go on, no producer is held up.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, TopicId};
use ottla_broker::topics::internal::{TRANSACTION_STATE, is_internal};
use ottla_net::timer;

use super::cut::ask_all;
use super::next_round;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::messages::Step;
use crate::steps;

/// The time for which a stop or a deletion waits for its point. Docker kills a container 10 s after it has asked it to stop.
pub const LAST_POINT_MAX: Duration = Duration::from_secs(5);

/// The time for which closed logs wait until their last records are acknowledged.
const SETTLE_MAX: Duration = Duration::from_secs(1);

/// The most rounds that may end in a partial point, as during a change of leaders.
const ATTEMPTS: u32 = 3;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) async fn before_stop(context: &Arc<Context>) {
    context.leader.lock().is_stopping = true;
    warn_if_waiting(context, "stopping");
    if !writes_points(context) {
        return;
    }

    if let Err(error) = request(context, LAST_POINT_MAX).await {
        tracing::warn!(code = "last-point-missing", %error, "stopping without a complete last restore point");
    }
}

pub(crate) async fn before_deletion(context: Arc<Context>, topics: Vec<TopicId>, time_max: Duration) {
    let image = context.image();
    let mut topics = topics.iter().filter_map(|topic_id| image.topics.by_id(*topic_id));
    if topics.all(|topic| context.is_left_out(&image, topic)) {
        return;
    }
    warn_if_waiting(&context, "deleting topics");
    if !writes_points(&context) {
        return;
    }

    // A script that deletes many topics must not wait for a hung store each time.
    let confirmed = image.backup.confirmed;
    let has_hung = context.leader.lock().hung_after == Some(confirmed);
    let outcome = if has_hung { Err(timed_out()) } else { request(&context, time_max.min(LAST_POINT_MAX)).await };

    if let Err(error) = outcome {
        if error == timed_out() && time_max >= LAST_POINT_MAX {
            context.leader.lock().hung_after = Some(confirmed);
        }
        tracing::warn!(code = "last-point-missing", %error, "deleting topics without a complete last restore point");
    }
}

/// A restored cluster cannot write to the bucket before it owns it.
fn warn_if_waiting(context: &Context, action: &str) {
    if context.image().pending_takeover().is_some() {
        let error = "this restored cluster has not taken the bucket over yet";
        tracing::warn!(code = "last-point-missing", error, "{action} without a last restore point");
    }
}

fn writes_points(context: &Context) -> bool {
    context.parts.store.is_some() && !context.is_detached() && !context.image().awaits_restore()
}

/// Asks the coordinator, which may change meanwhile.
async fn request(context: &Arc<Context>, time_max: Duration) -> Result<()> {
    let attempts = async {
        loop {
            if let Some(coordinator) = context.coordinator() {
                match steps::take::<()>(context, coordinator, Step::LastPoint).await {
                    Err(Error::Unavailable(_)) => {}
                    outcome => return outcome,
                }
            }
            timer::sleep(RETRY_INTERVAL).await;
        }
    };
    timer::timeout(time_max, attempts).await.unwrap_or_else(|_| Err(timed_out()))
}

/// The coordinator's part.
pub(crate) async fn write(context: Arc<Context>) -> Result<()> {
    let written = timer::timeout(LAST_POINT_MAX, Box::pin(write_for_all(&context))).await;
    written.unwrap_or_else(|_| Err(timed_out()))
}

async fn write_for_all(context: &Arc<Context>) -> Result<()> {
    if !are_all_stopping(context).await {
        let written = complete_point(context).await;
        // The others may have got their signals a moment later.
        if !are_all_stopping(context).await {
            return written;
        }
    }

    let close_and_write = || async {
        ask_all::<()>(context, running_brokers(context), Step::CloseLogs).await;
        complete_point(context).await
    };
    context.rounds.final_point.get_or_try_init(close_and_write).await.copied()
}

async fn are_all_stopping(context: &Arc<Context>) -> bool {
    let replies = ask_all::<bool>(context, running_brokers(context), Step::PrepareLastPoint).await;
    replies.iter().all(|(_, is_stopping)| *is_stopping == Ok(true))
}

fn running_brokers(context: &Context) -> Vec<BrokerId> {
    context.image().running_brokers().collect()
}

async fn complete_point(context: &Context) -> Result<()> {
    let mut attempt = 1;
    loop {
        let point = next_round(context, None).await?;
        let Some(cause) = point.delays.first() else { return Ok(()) };
        if point.has_backlog {
            continue;
        }

        let image = context.image();
        let lacks_leader = image.topics.iter().flat_map(|topic| &topic.partitions).any(|it| it.leader.is_none());
        if attempt == ATTEMPTS || lacks_leader || cause.is_problem() {
            return Err(Error::Rejected(format!("point {} is only partial: {cause}", point.described.number)));
        }
        attempt += 1;
        timer::sleep(RETRY_INTERVAL).await;
    }
}

/// Has the running upload continue at full speed. Returns true if this broker is stopping.
pub(crate) fn prepare(context: &Context) -> bool {
    let mut leader = context.leader.lock();
    leader.is_hurried = true;
    leader.is_stopping
}

/// Ends the writes of producers and the commits of their transactions, if this broker is stopping. The other internal topics and the
/// audit log stay open, because the stop itself writes to them.
pub(crate) async fn close_logs(context: &Context) {
    if !context.leader.lock().is_stopping {
        return;
    }

    let audit_topic = context.parts.config.at_startup().authorization.audit_log_topic.as_deref();
    let mut replicas = context.parts.partitions.replicas().all();
    replicas.retain(|replica| {
        let name = replica.topic_partition().topic.as_str();
        (name == TRANSACTION_STATE || !is_internal(name)) && Some(name) != audit_topic
    });

    let close = move || {
        replicas.iter().for_each(|replica| replica.close_to_appends());
        replicas.retain(|replica| replica.leader_epoch().is_ok());
        replicas
    };
    let settle = async {
        let leaders = context.on_worker(close).await;
        join_all(leaders.iter().map(|leader| leader.wait_for_high_watermark(leader.log().log_end_offset()))).await
    };
    let _ = timer::timeout(SETTLE_MAX, settle).await;
}

fn timed_out() -> Error {
    Error::Unavailable("the store or a broker is too slow".to_owned())
}
