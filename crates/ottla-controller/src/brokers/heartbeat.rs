//! [`Heartbeat`]: the sign of life that a broker gives the active controller, and its answer.

use ottla_base::{BrokerEpoch, BrokerId, Generation, Offset};
use ottla_metadata::Image;
use serde::{Deserialize, Serialize};

use crate::{Error, Handle};

/// A broker's sign of life. A broker sends one every 500 ms, from its registration until it has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The offset up to which the broker has applied the metadata.
    pub metadata_offset: Offset,
    /// The generation of the metadata that the broker has applied.
    #[serde(default)]
    pub generation: Option<Generation>,
    /// True if the broker is about to stop. It then goes on serving until it is fenced, or until it has waited long enough.
    pub wants_to_stop: bool,
}

/// The active controller's answer to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatAnswer {
    /// The offset of the active controller's image. A broker that stays behind it gets its metadata from a node that lags.
    pub metadata_offset: Offset,
    /// The broker's place in the cluster.
    pub standing: RegistrationState,
}

/// The place of a broker's registration in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistrationState {
    /// The broker may lead partitions and be in sync.
    Active,
    /// The broker is fenced. It asks to be [unfenced](ottla_metadata::UnfenceBroker), or stops if it wants to.
    Fenced,
    /// Another start of the broker has registered. This one is no part of the cluster any more.
    Superseded,
    /// The metadata does not have this registration: an operator has removed it, or the quorum was [recovered](crate::recovery::recover)
    /// from a controller that had not heard of it.
    Unregistered,
}

impl Heartbeat {
    /// The place of the sender in the cluster of `image`.
    pub(crate) fn standing(&self, image: &Image) -> RegistrationState {
        match image.brokers.get(self.broker_id).filter(|broker| broker.broker_epoch >= self.broker_epoch) {
            None => RegistrationState::Unregistered,
            Some(broker) if broker.broker_epoch > self.broker_epoch => RegistrationState::Superseded,
            Some(broker) if broker.fenced => RegistrationState::Fenced,
            Some(_) => RegistrationState::Active,
        }
    }
}

impl Handle {
    /// Answers a broker's heartbeat, if this controller is the active one. It also takes a broker that wants to stop a step further: the
    /// broker hands over its leaderships, and is fenced once the others know of that.
    ///
    /// Errors: see [`Error`]. A controller that has lost its majority is not the active one, though it may not know of another.
    pub async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatAnswer, Error> {
        // A broker stops if it is unregistered, so it must not hear that from a controller that was just replaced.
        let is_unregistered = heartbeat.standing(&self.image()) == RegistrationState::Unregistered;
        let term = if is_unregistered { self.confirm_active().await? } else { self.check_lease().await? };
        let (image, now) = (self.image(), self.inner.clock.now());
        let step = self.inner.active.lock().in_term(term, now).sessions.on_heartbeat(&heartbeat, &image, now);
        if let Some(step) = step {
            let stepped = self.submit(step).await?;
            tracing::debug!(broker_id = %heartbeat.broker_id, ?stepped, "advanced controlled shutdown of broker");
        }
        let image = self.image();
        Ok(HeartbeatAnswer { metadata_offset: image.metadata_offset, standing: heartbeat.standing(&image) })
    }
}
