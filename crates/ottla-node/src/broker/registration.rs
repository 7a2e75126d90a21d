//! The steps by which a broker joins its cluster: it registers, catches up with the metadata, and is unfenced.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures_util::future::join_all;
use ottla_base::{BrokerEpoch, BrokerId, Offset};
use ottla_broker::PublishedImage;
use ottla_metadata::{AssignDirectories, Error, FenceBroker, Image, RegisterBroker, UnfenceBroker, supported_features};
use ottla_net::timer;
use ottla_replica::{Partition, Replicas};

use crate::context::{MULTI_NODE_LEVEL, NodeContext};
use crate::listeners::{BoundSocket, advertise};
use crate::logs::LogDirectories;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;

/// The timeout from the registration of a single node until it is unfenced.
const UNFENCE_MAX: Duration = Duration::from_secs(60);

/// The time to wait for the previous registration to expire. If it is still alive then, another node has the same id.
const PREVIOUS_SESSION_MAX: Duration = Duration::from_secs(15);

/// The most that the time between two rejections counts towards that. A longer gap means that there was no active controller, and a new
/// one takes every broker for alive at first.
const REJECTION_GAP_MAX: Duration = Duration::from_secs(2);

/// The backoff between attempts to register.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The time after which a wait for the active controller is logged, and the interval at which that is repeated.
const FIRST_REMINDER: Duration = Duration::from_secs(4);
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

/// The time to wait for the records of an unclean shutdown to become durable.
const HIGH_WATERMARK_WAIT_MAX: Duration = Duration::from_secs(5);

/// The registration of this process, whose client listeners are bound to `sockets`.
pub(super) async fn request(
    context: &NodeContext,
    quorum: &Quorum,
    directories: &LogDirectories,
    sockets: &[BoundSocket],
) -> RegisterBroker {
    RegisterBroker {
        broker_id: context.node_id,
        incarnation: quorum.incarnation,
        start_counter: directories.start_counter(),
        clean_shutdown: directories.was_clean(),
        directories: directories.online(),
        listeners: quorum.advertised(&context.settings).addresses(&advertise::names(sockets)).await,
        rack: context.settings.node.broker_rack.clone(),
        features: supported_features(),
        is_dialable: false,
        deletion_defaults: Some(context.live_settings.registered_defaults()),
    }
}

/// Registers the broker, which is fenced until [`unfence`]. In a cluster, this waits for the previous registration to expire if the
/// controller does not recognise this process as a restart of the same broker, as after the loss of a disk.
pub(super) async fn register(quorum: &Quorum, request: RegisterBroker) -> anyhow::Result<BrokerEpoch> {
    if quorum.is_sole_voter() {
        fence_previous_registration(quorum, &request).await?;
    }
    let mut rejections = Rejections::default();
    loop {
        match with_reminders(quorum, quorum.submit(request.clone()), "to register this broker").await?.response {
            Ok(registered) => return Ok(registered.broker_epoch),
            Err(error @ Error::DuplicateBroker { .. }) if rejections.add(timer::now()) < PREVIOUS_SESSION_MAX => {
                tracing::info!(%error, "waiting for the previous broker registration to expire");
                timer::sleep(RETRY_INTERVAL).await;
            }
            Err(error @ Error::LevelTooLow { .. }) => {
                tracing::info!(%error, "waiting for the cluster to be upgraded");
                let mut images = quorum.images();
                images.wait_for(|image| image.metadata_level() >= MULTI_NODE_LEVEL).await?;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// The rejections of a registration because the previous one is alive.
#[derive(Default)]
struct Rejections {
    last_at: Option<timer::Instant>,
    lasted: Duration,
}

impl Rejections {
    /// Notes one, and returns the time for which they have lasted.
    fn add(&mut self, now: timer::Instant) -> Duration {
        let gap = self.last_at.replace(now).map_or(Duration::ZERO, |last_at| now - last_at);
        self.lasted += gap.min(REJECTION_GAP_MAX);
        self.lasted
    }
}

/// Awaits a step that needs the active controller, and logs the wait if it is long.
async fn with_reminders<T>(quorum: &Quorum, step: impl Future<Output = T>, purpose: &str) -> T {
    let mut step = std::pin::pin!(step);
    let mut delay = FIRST_REMINDER;
    loop {
        if let Ok(outcome) = timer::timeout(delay, step.as_mut()).await {
            return outcome;
        }

        let problem = quorum.peers.as_ref().and_then(|peers| peers.connections.controller_lookup_problem());
        let dns = problem.map(|problem| format!("{problem}, and ")).unwrap_or_default();
        tracing::info!(
            "waiting for the active controller {purpose}: {dns}a majority of the voters must be running (see `ottla quorum describe` on \
             another node)"
        );
        delay = REMINDER_INTERVAL;
    }
}

/// Fences the previous registration if this process shares no log directory with it, as after the loss of a disk. The controller would not
/// recognise the restart. But the previous process is gone, because this node is the only voter and this process holds its lock.
async fn fence_previous_registration(quorum: &Quorum, request: &RegisterBroker) -> anyhow::Result<()> {
    let image = quorum.image();
    let Some(before) = image.brokers.get(request.broker_id) else { return Ok(()) };
    let is_known = before.directories.iter().any(|directory| request.directories.contains(directory));
    if !is_known {
        let predecessor = FenceBroker { broker_id: before.broker_id, broker_epoch: before.broker_epoch };
        quorum.submit(predecessor).await?.response?;
    }
    Ok(())
}

/// Waits until the broker's registration is applied here, then requests unfencing. Returns when the broker leads the partitions that the
/// controller then gives it.
///
/// In a cluster this waits for as long as there is no active controller. A single node times out.
pub(super) async fn unfence(
    quorum: &Quorum,
    published: &PublishedImage,
    publisher: &MetadataPublisher,
    registered: (BrokerId, BrokerEpoch),
) -> anyhow::Result<()> {
    let unfenced = request_unfencing(quorum, published, publisher, registered);
    if !quorum.is_sole_voter() {
        return with_reminders(quorum, unfenced, "to unfence this broker").await;
    }
    let in_time = timer::timeout(UNFENCE_MAX, unfenced).await;
    in_time.with_context(|| {
        format!("the active controller did not unfence this node within {} s", UNFENCE_MAX.as_secs())
    })?
}

async fn request_unfencing(
    quorum: &Quorum,
    published: &PublishedImage,
    publisher: &MetadataPublisher,
    (broker_id, broker_epoch): (BrokerId, BrokerEpoch),
) -> anyhow::Result<()> {
    published.reaches(Offset(broker_epoch.0)).await;
    loop {
        let image: Arc<Image> = published.get();
        let replicas = publisher.moved_replicas(&image);
        if !replicas.is_empty() {
            quorum.submit(AssignDirectories { broker_id, broker_epoch, replicas }).await?.response?;
        }

        let replicas = publisher.reports(&image);
        let (metadata_offset, generation) = (image.metadata_offset, image.generation_id());
        let request = UnfenceBroker { broker_id, broker_epoch, metadata_offset, generation, replicas };
        let answer = quorum.submit(request).await?;

        // A single node's metadata gets its generation when another broker joins, which may have happened meanwhile.
        let is_upgraded = generation.is_none() && matches!(answer.response, Err(Error::NotCaughtUp { .. }));
        if !is_upgraded {
            answer.response?;
            published.reaches(answer.metadata_offset).await;
            return Ok(());
        }
        published.reaches(answer.metadata_offset).await;
    }
}

/// Waits until the records from before an unclean shutdown are durable and below the high watermark, so that a consumer that connects at
/// once does not find fewer records than before. Times out on a slow disk after [`HIGH_WATERMARK_WAIT_MAX`]: the records become visible
/// once they are durable.
///
/// Replicated partitions are skipped: their followers are served only after this.
pub(super) async fn wait_for_high_watermarks(replicas: &Replicas, image: &Image) {
    let is_alone = |partition: &Arc<Partition>| {
        let index = partition.topic_partition().partition;
        image.partition(partition.topic_id(), index).is_some_and(|assigned| assigned.replicas.len() == 1)
    };
    let led = replicas.all().into_iter().filter(|partition| partition.leader_epoch().is_ok() && is_alone(partition));
    let settled = join_all(led.map(|partition| partition.wait_for_high_watermark(partition.log().log_end_offset())));
    if timer::timeout(HIGH_WATERMARK_WAIT_MAX, settled).await.is_err() {
        tracing::warn!(
            code = "slow-disk",
            "timed out flushing recovered logs; their newest records stay invisible to consumers until they are flushed"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_without_an_active_controller_does_not_count_as_rejected() {
        let (mut rejections, start) = (Rejections::default(), timer::now());
        assert_eq!(rejections.add(start), Duration::ZERO);
        let elected_at = start + Duration::from_secs(60);
        assert_eq!(rejections.add(elected_at), REJECTION_GAP_MAX);
        let last = (1..=30).map(|attempt| rejections.add(elected_at + RETRY_INTERVAL * attempt)).max();
        assert_eq!(last, Some(REJECTION_GAP_MAX + PREVIOUS_SESSION_MAX), "a real duplicate still gives up");
    }
}
