//! [`Clients`]: the open connections of an acceptor, for operators to list.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::timer::Instant;
use crate::{ConnectionId, ConnectionInfo};

/// The open connections, each with the time at which it was accepted. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Clients(Arc<Mutex<BTreeMap<ConnectionId, (ConnectionInfo, Instant)>>>);

/// The entry of one connection. Dropping it removes the entry.
pub(crate) struct Listed(Clients, ConnectionId);

impl Clients {
    /// The connections, oldest first.
    pub fn all(&self) -> Vec<(ConnectionInfo, Instant)> {
        self.0.lock().values().cloned().collect()
    }

    pub(crate) fn list(&self, connection: &ConnectionInfo, accepted_at: Instant) -> Listed {
        self.0.lock().insert(connection.id, (connection.clone(), accepted_at));
        Listed(self.clone(), connection.id)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        // The entry may hold the last reference to the session, whose facts must not be dropped under the lock.
        let removed = self.0.0.lock().remove(&self.1);
        drop(removed);
    }
}
