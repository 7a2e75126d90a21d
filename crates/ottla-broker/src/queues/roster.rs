//! [`Roster`]: the workers without a membership that have recently called the leader of a partition.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_base::Timestamp;
use ottla_protocol::worker::SeenWorker;
use parking_lot::Mutex;

/// The time for which a silent worker is listed. A take waits up to a minute.
const LISTED_MS: i64 = 90_000;

/// The most workers of a partition. Further ones work without being listed.
const WORKERS_MAX: usize = 10_000;

/// A group, an address and a name.
type Worker = (Arc<str>, IpAddr, Option<String>);

/// The time of each worker's last call.
#[derive(Default)]
pub(super) struct Roster(Mutex<BTreeMap<Worker, Timestamp>>);

impl Roster {
    pub(super) fn on_call(&self, worker: Worker, now: Timestamp) {
        let mut seen = self.0.lock();
        if seen.len() < WORKERS_MAX || seen.contains_key(&worker) {
            seen.insert(worker, now);
        }
    }

    pub(super) fn forget_silent(&self, now: Timestamp) {
        self.0.lock().retain(|_, seen_at| is_recent(*seen_at, now));
    }

    pub(super) fn list(&self, group_id: &str, now: Timestamp) -> Vec<SeenWorker> {
        let seen = self.0.lock();
        let listed = seen.iter().filter(|((group, ..), seen_at)| **group == *group_id && is_recent(**seen_at, now));
        listed
            .map(|((_, host, name), at)| SeenWorker { name: name.clone(), host: host.to_string(), seen_at: *at })
            .collect()
    }
}

fn is_recent(seen_at: Timestamp, now: Timestamp) -> bool {
    now.0.abs_diff(seen_at.0) <= LISTED_MS.unsigned_abs()
}
