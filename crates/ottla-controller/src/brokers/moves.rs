//! Clears the metadata of former addresses after the cluster has moved, because its original may still run there.
//!
//! This precedes the first registration, and a broker acts only on metadata that includes its own. Nobody dials a fenced
//! broker or sends clients to it, so fencing is enough for brokers.

use std::time::Duration;

use ottla_metadata::{DropAddresses, Image};
use ottla_net::timer;

use crate::brokers::sessions::fence;
use crate::{Error, Handle};

/// The time in which a broker that still runs finds its controllers, if only those have moved.
const BROKER_PATIENCE: Duration = Duration::from_millis(1500);

impl Handle {
    /// See [`Dial::has_moved`](crate::Dial::has_moved).
    pub(crate) fn has_moved(&self, image: &Image) -> bool {
        self.inner.dial.get().is_some_and(|dial| dial.has_moved(image))
    }

    /// Fences all brokers and drops the controllers' addresses, if the cluster has moved.
    pub(crate) async fn leave_former_addresses(&self) -> Result<(), Error> {
        let Some(dial) = self.inner.dial.get() else { return Ok(()) };
        if !dial.has_moved(&self.image()) {
            return Ok(());
        }

        self.confirm_active().await?;
        if self.image().brokers.unfenced().any(|broker| !dial.has_met(broker.broker_id)) {
            timer::sleep(BROKER_PATIENCE).await;
        }
        let image = self.image();
        if !dial.has_moved(&image) {
            return Ok(());
        }

        // The last members of an ISR can lead again, so those should be the brokers that are here.
        let mut brokers = Vec::from_iter(image.brokers.unfenced());
        brokers.sort_by_key(|broker| dial.has_met(broker.broker_id));
        for broker in brokers {
            // A rejection means that it has registered anew meanwhile.
            _ = self.submit(fence(broker)).await?;
        }

        // This comes last, so that the next active controller repeats what this one has not finished.
        let runs = image.controllers.values().map(|controller| controller.incarnation).collect();
        self.submit(DropAddresses { runs }).await?;
        tracing::info!("no controller is at its registered address; dropped the former addresses of the cluster");
        Ok(())
    }
}
