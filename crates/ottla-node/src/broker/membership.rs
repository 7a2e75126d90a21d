//! [`Member`]: this broker as one of several: it gives signs of life, comes back when it was fenced, and takes its leave before it stops.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Clock};
use ottla_controller::RegistrationState;
use ottla_net::{TaskScope, timer};
use ottla_peer::Heartbeats;
use ottla_replica::Replicas;
use ottla_server::PublishedImage;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::broker::registration;
use crate::quorum::Quorum;
use crate::reconcile::publisher::Publisher;

/// Time that a stop waits for other brokers to take over. Whatever supervises the node kills it some seconds later.
const LEAVE_MAX: Duration = Duration::from_secs(5);

/// Time without an answer after which a stop waits for no other broker. It is longer than it takes to elect a controller.
const ANSWER_MAX: Duration = Duration::from_millis(1500);

/// Time without an answer of an active controller after which the operator should know.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(3);

/// Pause after an attempt to be unfenced that was refused.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const SUPERSEDED: &str =
    "another process with this node.id has joined the cluster, and this one must stop: give one of them another id";

const UNREGISTERED: &str = "this broker is no longer registered, after `ottla quorum recover` or `ottla broker unregister`: restart it, \
     and it rejoins with its data";

/// The membership of this run of the broker.
#[derive(Debug)]
pub(crate) struct Member {
    broker_id: BrokerId,
    published: PublishedImage,
    heartbeats: Heartbeats,
    /// `controlled.shutdown.enable`.
    hands_over: bool,
    /// The reason for the operator, once this run is no part of the cluster any more.
    exclusion: watch::Receiver<Option<&'static str>>,
    /// The task that brings the broker back.
    returning: AbortHandle,
}

impl Member {
    /// Looks after the membership from now on. `heartbeats` are those of the registration `registered`, which is unfenced.
    pub(crate) fn new(
        heartbeats: Heartbeats,
        hands_over: bool,
        quorum: Quorum,
        published: PublishedImage,
        publisher: Arc<Publisher>,
        registered: (BrokerId, BrokerEpoch),
        scope: &TaskScope,
    ) -> Member {
        let (mut answers, images) = (heartbeats.answers(), published.clone());
        let (excluded, exclusion) = watch::channel(None);
        let returning = scope.spawn(async move {
            let mut unfenced_at = timer::now();
            while answers.changed().await.is_ok() {
                let last = *answers.borrow_and_update();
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
        Member {
            broker_id: registered.0,
            published: images,
            heartbeats,
            hands_over,
            exclusion,
            returning: returning.abort_handle(),
        }
    }

    /// Returns a function that tells for how long no active controller has answered, once that is longer than it takes to elect one.
    pub(crate) fn silence(&self) -> impl Fn() -> Option<Duration> + Send + Sync + use<> {
        let (answers, begin) = (self.heartbeats.answers(), timer::now());
        move || {
            let heard_at = answers.borrow().as_ref().map_or(begin, |last| last.sent_at);
            Some(heard_at.elapsed()).filter(|silence| *silence >= SILENCE_MIN)
        }
    }

    /// Returns a function that tells if nobody but clients reaches this node: no controller has answered and no other broker has fetched
    /// for a while. Others then lead its partitions by now.
    pub(crate) fn cut_off(
        &self,
        replicas: Arc<Replicas>,
        clock: Arc<dyn Clock>,
    ) -> impl Fn() -> bool + Send + Sync + use<> {
        let silence = self.silence();
        move || {
            let is_fetched = || replicas.last_follower_fetch().is_some_and(|at| clock.now().since(at) < SILENCE_MIN);
            silence().is_some() && !is_fetched()
        }
    }

    /// Resolves when this run is no part of the cluster any more, with the reason. A run has one broker epoch, so only a new start can
    /// register again.
    pub(crate) async fn excluded(&self) -> &'static str {
        let reason = self.exclusion.clone().wait_for(Option::is_some).await.ok().and_then(|reason| *reason);
        match reason {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// Has other brokers take over, so that clients find them before this one closes their connections.
    pub(crate) async fn leave(&self) {
        self.returning.abort();
        let has_others = self.published.get().brokers.unfenced().any(|broker| broker.broker_id != self.broker_id);
        if !self.hands_over || !has_others {
            return;
        }
        let is_left = tokio::select! {
            biased;
            left = timer::timeout(LEAVE_MAX, self.heartbeats.prepare_stop()) => left.is_ok(),
            () = self.answers_end() => false,
        };
        if !is_left {
            tracing::info!("controlled shutdown did not complete; some partitions may briefly have no leader");
        }
    }

    /// Resolves when the controllers do not answer any more, as when all nodes stop together.
    async fn answers_end(&self) {
        let mut answers = self.heartbeats.answers();
        while timer::timeout(ANSWER_MAX, answers.changed()).await.is_ok_and(|changed| changed.is_ok()) {}
    }
}
