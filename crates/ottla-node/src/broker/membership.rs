//! [`Membership`]: keeps a broker in its cluster. It owns the heartbeats, rejoins after the broker was fenced, and performs the controlled
//! shutdown.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Clock};
use ottla_broker::PublishedImage;
use ottla_controller::RegistrationState;
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_peer::Heartbeats;
use ottla_replica::Replicas;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::registration;
use crate::context::NodeContext;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;

/// The timeout of a controlled shutdown. A supervisor kills the process some seconds later.
const CONTROLLED_SHUTDOWN_MAX: Duration = Duration::from_secs(5);

/// The time without a heartbeat response after which a controlled shutdown is abandoned. It is longer than a controller election.
const RESPONSE_MAX: Duration = Duration::from_millis(1500);

/// The time without a response from an active controller after which the quorum counts as unreachable.
pub(crate) const UNREACHABLE_MIN: Duration = Duration::from_secs(3);

/// The backoff after a rejected request for unfencing.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const SUPERSEDED: &str =
    "another process with this node.id has joined the cluster, and this one must stop: give one of them another id";

const UNREGISTERED: &str = "this broker is no longer registered, after `ottla quorum recover` or `ottla broker unregister`: restart it, \
     and it rejoins with its data";

const EPOCHS_WENT_BACK: &str =
    "the recovered metadata has older leader epochs than this broker: restart it, and it rejoins with its data";

/// The membership of one registration of the broker.
#[derive(Debug)]
pub(crate) struct Membership {
    broker_id: BrokerId,
    published: PublishedImage,
    heartbeats: Heartbeats,
    /// `controlled.shutdown.enable`.
    is_shutdown_controlled: bool,
    /// The message for the operator, once the cluster no longer accepts this registration.
    exclusion: watch::Receiver<Option<&'static str>>,
    /// The task that rejoins the cluster after a fencing.
    rejoin_task: AbortHandle,
}

impl Membership {
    /// Maintains the membership from now on. `heartbeats` are those of the registration with `broker_epoch`, which is unfenced.
    pub(super) fn start(
        context: &NodeContext,
        quorum: &Quorum,
        publisher: &Arc<MetadataPublisher>,
        heartbeats: Heartbeats,
        broker_epoch: BrokerEpoch,
    ) -> Membership {
        let (quorum, publisher, registered) = (quorum.clone(), publisher.clone(), (context.node_id, broker_epoch));
        let published = PublishedImage::new(publisher.published());
        let (mut responses, images) = (heartbeats.answers(), published.clone());
        let (excluded, exclusion) = watch::channel(None);
        context.scope.spawn(exclude_if_epochs_go_back(publisher.published(), excluded.clone()));
        let rejoin_task = context.scope.spawn(async move {
            let mut unfenced_at = timer::now();
            while responses.changed().await.is_ok() {
                let last = *responses.borrow_and_update();
                match last.filter(|last| last.sent_at >= unfenced_at).map(|last| last.answer.standing) {
                    None | Some(RegistrationState::Active) => {}
                    Some(RegistrationState::Superseded) => {
                        excluded.send_replace(Some(SUPERSEDED));
                        return;
                    }
                    Some(RegistrationState::Unregistered) => {
                        excluded.send_replace(Some(UNREGISTERED));
                        return;
                    }
                    Some(RegistrationState::Fenced) => {
                        tracing::warn!(
                            code = "broker-fenced",
                            "this broker was fenced after missing heartbeats; rejoining the cluster"
                        );
                        match registration::unfence(&quorum, &published, &publisher, registered).await {
                            Ok(()) => unfenced_at = timer::now(),
                            Err(error) => {
                                tracing::warn!(
                                    code = "rejoin-failed",
                                    %error,
                                    "failed to rejoin the cluster; retrying"
                                );
                                timer::sleep(RETRY_INTERVAL).await;
                            }
                        }
                    }
                }
            }
        });
        Membership {
            broker_id: context.node_id,
            published: images,
            heartbeats,
            is_shutdown_controlled: context.settings.replication.controlled_shutdown_enable,
            exclusion,
            rejoin_task: rejoin_task.abort_handle(),
        }
    }

    /// Returns a function that gives the time since the last response from an active controller, once that is longer than an election.
    pub(crate) fn unreachable_for(&self) -> impl Fn() -> Option<Duration> + Send + Sync + use<> {
        let (responses, begin) = (self.heartbeats.answers(), timer::now());
        move || {
            let last_contact = responses.borrow().as_ref().map_or(begin, |last| last.sent_at);
            Some(last_contact.elapsed()).filter(|elapsed| *elapsed >= UNREACHABLE_MIN)
        }
    }

    /// Returns a function that is true while only clients reach this broker: no controller has responded and no follower has fetched for a
    /// while. Other brokers lead its partitions by then.
    pub(crate) fn isolation_check(
        &self,
        replicas: Arc<Replicas>,
        clock: Arc<dyn Clock>,
    ) -> impl Fn() -> bool + Send + Sync + use<> {
        let unreachable_for = self.unreachable_for();
        move || {
            let is_fetched =
                || replicas.last_follower_fetch().is_some_and(|at| clock.now().since(at) < UNREACHABLE_MIN);
            unreachable_for().is_some() && !is_fetched()
        }
    }

    /// Resolves with the cause when the cluster no longer accepts this registration. A process has one broker epoch, so only a restart can
    /// register again.
    pub(super) async fn excluded(&self) -> &'static str {
        let reason = self.exclusion.clone().wait_for(Option::is_some).await.ok().and_then(|reason| *reason);
        match reason {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// Hands leadership over to other brokers, so that clients find them before this one closes its connections.
    pub(super) async fn shut_down(&self) {
        self.rejoin_task.abort();
        let has_others = self.published.get().brokers.unfenced().any(|broker| broker.broker_id != self.broker_id);
        if !self.is_shutdown_controlled || !has_others {
            return;
        }
        let is_handed_over = tokio::select! {
            biased;
            left = timer::timeout(CONTROLLED_SHUTDOWN_MAX, self.heartbeats.prepare_stop()) => left.is_ok(),
            () = self.responses_end() => false,
        };
        if !is_handed_over {
            tracing::info!("controlled shutdown did not complete; some partitions may briefly have no leader");
        }
    }

    /// Resolves when the controllers stop responding, as when all nodes shut down together.
    pub(super) async fn responses_end(&self) {
        let mut responses = self.heartbeats.answers();
        while timer::timeout(RESPONSE_MAX, responses.changed()).await.is_ok_and(|changed| changed.is_ok()) {}
    }
}

/// A second recovery from one backup may have lower epochs than the first. Open replicas ignore those, so they have to
/// be opened again before the controller can learn their epochs.
async fn exclude_if_epochs_go_back(
    mut images: watch::Receiver<Arc<Image>>,
    excluded: watch::Sender<Option<&'static str>>,
) {
    let mut before = images.borrow_and_update().clone();
    while images.changed().await.is_ok() {
        let image = images.borrow_and_update().clone();
        let is_recovered = before.generation.is_some() && before.generation_id() != image.generation_id();
        if is_recovered && !have_all_epochs_risen(&before, &image) {
            excluded.send_replace(Some(EPOCHS_WENT_BACK));
        }
        before = image;
    }
}

fn have_all_epochs_risen(before: &Image, after: &Image) -> bool {
    after.topics.iter().all(|topic| {
        topic.indexed_partitions().all(|(index, new)| {
            let old = before.partition(topic.topic_id, index);
            old.is_none_or(|old| old.leader_epoch < new.leader_epoch && old.partition_epoch < new.partition_epoch)
        })
    })
}
