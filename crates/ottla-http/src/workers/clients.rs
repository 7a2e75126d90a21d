//! [`JobClients`]: the clients of one session for the queues that it works on. They are only a cache of connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::JobClient;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

use crate::call::Call;

/// The number of clients from which those that no request uses are dropped.
const CLIENTS_MAX: usize = 256;

/// The time after which an unused client is dropped, once another is needed.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// A group and its topics.
pub(super) type Queues = (String, Vec<String>);

/// Each client with the time of its last use. Queues have their own, so that none waits behind the responses of another.
#[derive(Default)]
pub(crate) struct JobClients(Mutex<BTreeMap<Queues, (Arc<JobClient>, Instant)>>);

/// The client that acts for the user of `call` in `queues`.
pub(super) fn of(call: &Call, queues: &Queues) -> Arc<JobClient> {
    let mut clients = call.session().job_clients.0.lock();
    let now = timer::now();
    if let Some((client, used_at)) = clients.get_mut(queues) {
        *used_at = now;
        return client.clone();
    }

    let is_full = clients.len() >= CLIENTS_MAX;
    clients.retain(|_, (client, used_at)| Arc::strong_count(client) > 1 || (!is_full && now < *used_at + IDLE_MAX));
    let workers = call.console.seams.workers.clone();
    let client = Arc::new(JobClient::new(call.changes().client(), workers, &queues.0, &queues.1));
    clients.insert(queues.clone(), (client.clone(), now));
    client
}
