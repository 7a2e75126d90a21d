//! The checks before a registration that need more than the metadata: a process takes over an id only if its predecessor is gone.
//!
//! The lock of a log directory proves nothing about a copy of it, so the active controller looks for the predecessor itself.

use std::time::Duration;

use ottla_metadata::{
    Broker, Error as Rejection, RegisterBroker, RegisterController, RegisterControllerRecord, RegisteredBroker,
    ReplaceController,
};

use crate::start::raft_id;
use crate::{Contact, Error, Handle};

/// The time without a heartbeat after which a broker that cannot be dialled counts as gone, if another process wants its id.
const BROKER_SILENCE_MIN: Duration = Duration::from_millis(1500);
/// The same if the other process answers at the broker's address. A name can lead elsewhere while the broker still runs.
const DISPLACED_SILENCE_MIN: Duration = Duration::from_millis(750);

impl Handle {
    /// Registers a broker, with the note if it can be dialled. Rejects it while another process runs with its id.
    pub(crate) async fn register_broker(
        &self,
        mut request: RegisterBroker,
    ) -> Result<Result<RegisteredBroker, Rejection>, Error> {
        let broker_id = request.broker_id;
        if !self.is_active() {
            return Err(Error::NotActive { active: self.active().await });
        }
        self.leave_former_addresses().await?;

        let contact = self.dial(broker_id, &request.listeners).await;
        request.is_dialable = contact.is_of(request.incarnation);
        let image = self.image();
        let predecessor = image.brokers.get(broker_id).filter(|old| old.incarnation != request.incarnation);
        // No other process with the id of this node gets through the handshake.
        if let Some(old) = predecessor.filter(|_| broker_id != self.inner.options.node_id) {
            let is_elsewhere = old.listeners != request.listeners;
            // The listeners of a fenced broker may be from before a move of the cluster.
            let former: &[_] = if old.fenced { &[] } else { &old.listeners };
            let contact = if is_elsewhere { self.dial(broker_id, former).await } else { contact };
            if self.is_broker_alive(old, contact).await? {
                return Ok(Err(Rejection::DuplicateBroker { broker_id }));
            }
        }
        self.submit(request).await
    }

    /// True if the process of `broker` still runs. `contact` is the outcome of a dial at its listeners.
    async fn is_broker_alive(&self, broker: &Broker, contact: Contact) -> Result<bool, Error> {
        match contact {
            Contact::Open(Some(found)) if found == broker.incarnation => Ok(true),
            Contact::Open(Some(_)) => self.has_heartbeats(broker, DISPLACED_SILENCE_MIN).await,
            _ => self.has_heartbeats(broker, BROKER_SILENCE_MIN).await,
        }
    }

    /// True if this registration of a broker has sent a heartbeat `within` that time.
    async fn has_heartbeats(&self, broker: &Broker, within: Duration) -> Result<bool, Error> {
        if broker.fenced {
            return Ok(false);
        }
        let (term, now) = (self.confirm_active().await?, self.inner.clock.now());
        Ok(self.inner.active.lock().in_term(term, now).sessions.silence(broker, now) < within)
    }

    /// Registers a controller. Rejects it while another process runs with its id. One with a new directory, as after the loss of a disk,
    /// replaces its predecessor: see `successors.rs`.
    pub(crate) async fn register_controller(
        &self,
        request: RegisterController,
    ) -> Result<Result<(), Rejection>, Error> {
        self.leave_former_addresses().await?;

        let (image, new) = (self.image(), &request.registration);
        let controller_id = new.controller_id;
        let predecessor = image.controllers.get(&controller_id).filter(|old| old.incarnation != new.incarnation);
        let Some(old) = predecessor.filter(|_| controller_id != self.inner.options.node_id) else {
            return self.submit(request).await;
        };
        self.confirm_active().await?;
        if old.directory_id == new.directory_id {
            // Raft reaches a restarted voter before it has registered, so its replies do not tell it from its predecessor.
            let contact = self.dial(controller_id, &old.listeners).await;
            let is_alive = match image.brokers.get(controller_id).filter(|it| it.incarnation == old.incarnation) {
                Some(broker) => self.is_broker_alive(broker, contact).await?,
                None => contact == Contact::Open(Some(old.incarnation)),
            };
            return if is_alive {
                Ok(Err(Rejection::DuplicateBroker { broker_id: controller_id }))
            } else {
                self.submit(request).await
            };
        }
        if self.is_controller_alive(old).await {
            return Ok(Err(Rejection::DuplicateController { controller_id }));
        }
        let _changing = self.inner.changing_votes.lock().await;
        let (replaced, had_vote) = (old.directory_id, self.voters().get(&controller_id) == Some(&old.directory_id));
        let replacement = ReplaceController { registration: request.registration, replaced, had_vote };
        let outcome = self.submit(replacement).await?;
        if outcome.is_ok() {
            tracing::warn!(
                code = "controller-disk-replaced",
                controller = controller_id.0,
                had_vote,
                "controller registered with a new disk; it will replicate the metadata log again"
            );
        }
        Ok(outcome)
    }

    /// True if the process of a controller may still run. One that a dial does not identify gets as long as a broker's session.
    async fn is_controller_alive(&self, old: &RegisterControllerRecord) -> bool {
        let id = raft_id(old.controller_id);
        match self.dial(old.controller_id, &old.listeners).await {
            Contact::Open(Some(found)) if found == old.incarnation => true,
            Contact::Open(Some(_)) | Contact::Refused => self.is_heard(id),
            // Over a distance the handshake is late, and it may be the successor that accepts the connection.
            Contact::Open(None) | Contact::Silent => {
                self.silence_of(id).is_some_and(|silence| silence < self.inner.options.session_timeout)
            }
        }
    }
}
