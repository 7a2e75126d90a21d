//! [`Heartbeats`]: the signs of life that a broker gives the active controller.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_base::{BrokerEpoch, BrokerId};
use ottla_controller::{Heartbeat, HeartbeatAnswer, RegistrationState};
use ottla_metadata::Image;
use ottla_net::{TaskScope, timer};
use tokio::sync::watch;

use crate::messages::{HEARTBEAT, from_json, to_json};
use crate::{Connections, LocalNode, Purpose};

/// The time between two heartbeats.
const INTERVAL: Duration = Duration::from_millis(500);
/// The time between two heartbeats of a broker that wants to stop: each answer may be the one that lets it go.
const INTERVAL_OF_STOP: Duration = Duration::from_millis(100);
/// The time in which a controller has to answer. Then the others are asked, as another one may be active by now.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// The heartbeats of one registration of a broker. They end when this is dropped.
#[derive(Debug)]
pub struct Heartbeats {
    wants_to_stop: watch::Sender<bool>,
    answers: watch::Receiver<Option<LastHeartbeat>>,
}

/// The last answer to a heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct LastHeartbeat {
    /// The answer of the active controller.
    pub answer: HeartbeatAnswer,
    /// The time at which the heartbeat was sent.
    pub sent_at: timer::Instant,
}

/// The task that sends them.
struct Sender {
    connections: Connections,
    node: LocalNode,
    broker_epoch: BrokerEpoch,
    applied: watch::Receiver<Arc<Image>>,
    /// The controller that was active last.
    active: Option<BrokerId>,
}

impl Heartbeats {
    /// Sends heartbeats from now on, to the active one of the controllers whose addresses `connections` knows. `applied` has the newest
    /// image that the broker has applied to its partitions.
    pub fn start(
        connections: Connections,
        node: LocalNode,
        broker_epoch: BrokerEpoch,
        applied: watch::Receiver<Arc<Image>>,
        scope: &TaskScope,
    ) -> Heartbeats {
        let (wants_to_stop, stop) = watch::channel(false);
        let (answered, answers) = watch::channel(None);
        let sender = Sender { connections, node, broker_epoch, applied, active: None };
        scope.spawn(sender.run(stop, answered));
        Heartbeats { wants_to_stop, answers }
    }

    /// The answers as they come; `None` before the first one.
    pub fn answers(&self) -> watch::Receiver<Option<LastHeartbeat>> {
        self.answers.clone()
    }

    /// Tells the active controller that the broker wants to stop, and returns once it may: others lead what they can, and all know of it.
    /// Has no deadline: the caller sets one.
    pub async fn prepare_stop(&self) {
        let begin = timer::now();
        self.wants_to_stop.send_replace(true);
        let may_stop =
            |last: &LastHeartbeat| last.sent_at >= begin && last.answer.standing != RegistrationState::Active;
        // An error means that the node's tasks have ended, and with them all that could wait here.
        let _ = self.answers().wait_for(|last| last.as_ref().is_some_and(may_stop)).await;
    }
}

impl Sender {
    async fn run(mut self, mut wants_to_stop: watch::Receiver<bool>, answers: watch::Sender<Option<LastHeartbeat>>) {
        loop {
            let sent_at = timer::now();
            let is_stopping = *wants_to_stop.borrow_and_update();
            if let Some(answer) = self.send(is_stopping).await {
                answers.send_replace(Some(LastHeartbeat { answer, sent_at }));
            }
            let interval = if is_stopping { INTERVAL_OF_STOP } else { INTERVAL };
            tokio::select! {
                biased;
                changed = wants_to_stop.changed() => if changed.is_err() { return },
                () = timer::sleep_until(sent_at + interval) => (),
            }
        }
    }

    /// Sends a heartbeat to the controller that was active last. If that does not answer, all are asked at once.
    async fn send(&mut self, wants_to_stop: bool) -> Option<HeartbeatAnswer> {
        let applied = self.applied.borrow().clone();
        let heartbeat = Heartbeat {
            broker_id: self.node.identity().node_id,
            broker_epoch: self.broker_epoch,
            metadata_offset: applied.metadata_offset,
            generation: applied.generation_id(),
            wants_to_stop,
        };
        if let Some(active) = self.active {
            let answer = self.ask(active, heartbeat).await;
            if answer.is_some() {
                return answer;
            }
        }
        let found = self.find_active(heartbeat).await;
        self.active = found.map(|(controller, _)| controller);
        found.map(|(_, answer)| answer)
    }

    async fn find_active(&self, heartbeat: Heartbeat) -> Option<(BrokerId, HeartbeatAnswer)> {
        let ask = |controller| async move { Some((controller, self.ask(controller, heartbeat).await?)) };
        let mut asked: FuturesUnordered<_> = self.connections.controllers().into_iter().map(ask).collect();
        while let Some(found) = asked.next().await {
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// Sends a heartbeat to `controller`. `None` if that is not the active one, or does not answer.
    async fn ask(&self, controller: BrokerId, heartbeat: Heartbeat) -> Option<HeartbeatAnswer> {
        if let Some(own) = self.node.controller_of(controller) {
            return timer::timeout(ANSWER_MAX, own.heartbeat(heartbeat)).await.ok()?.ok();
        }
        let message = to_json(&heartbeat);
        let answer = self.connections.call(controller, Purpose::Heartbeats, HEARTBEAT, &message, ANSWER_MAX).await;
        from_json(&answer.ok()?).ok()?
    }
}
