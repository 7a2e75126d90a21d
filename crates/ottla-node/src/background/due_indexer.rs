//! [`DueIndexer`]: keeps the due indexes of topics with `queue.headers=true` up to date, so that a follower can serve queues as soon as it
//! leads.
//!
//! Each log directory has a loop of its own, so that a disk that hangs delays no other. Partitions take turns, with one short job each.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_base::{Clock, Lane, Workers};
use ottla_net::{offload, timer};
use ottla_replica::{Partition, Replicas};

use crate::context::NodeContext;
use crate::logs::{DirectoryLogs, Storage};

/// The interval between checks while there was work at the last one.
const BUSY_INTERVAL: Duration = Duration::from_millis(500);

/// The interval between checks otherwise: a node at rest should not wake often.
const AT_REST_INTERVAL: Duration = Duration::from_secs(5);

/// The time after which a round ends although some partitions have more to do, so that others can join the next one.
const ROUND_MAX: Duration = Duration::from_secs(5);

/// The background work on the due indexes of one log directory.
pub(crate) struct DueIndexer {
    logs: Arc<DirectoryLogs>,
    replicas: Arc<Replicas>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

impl DueIndexer {
    /// Starts a loop for each log directory.
    pub(crate) fn start(context: &NodeContext, storage: &Storage) {
        let NodeContext { environment, scope, .. } = context;
        for logs in storage.logs.all() {
            let indexer = DueIndexer {
                logs: logs.clone(),
                replicas: storage.replicas.clone(),
                clock: environment.clock.clone(),
                workers: environment.workers.clone(),
            };
            let stopping = scope.stopping();
            scope.spawn(async move {
                tokio::select! {
                    biased;
                    () = stopping => (),
                    () = indexer.run() => (),
                }
            });
        }
    }

    async fn run(&self) {
        while self.logs.directory().health().failure().is_none() {
            let partitions = self.logs.partitions(&self.replicas).into_iter();
            let behind = partitions.filter(|partition| partition.due_index_needs_tending());
            let round: Vec<_> = behind.map(|partition| Arc::downgrade(&partition)).collect();
            if round.is_empty() {
                timer::sleep(AT_REST_INTERVAL).await;
            } else if self.tend(round).await {
                timer::sleep(BUSY_INTERVAL).await;
            }
        }
    }

    /// Returns true if all partitions of `round` are done within [`ROUND_MAX`].
    async fn tend(&self, mut round: Vec<Weak<Partition>>) -> bool {
        let until = timer::now() + ROUND_MAX;
        while !round.is_empty() && timer::now() < until {
            for partition in std::mem::take(&mut round).iter().filter_map(Weak::upgrade) {
                let (again, now) = (Arc::downgrade(&partition), self.clock.wall());
                // The partition reports its errors: a corrupt log, a failed directory, a full disk. The next round retries.
                let step =
                    move || partition.tend_due_index(now).unwrap_or(false) && partition.due_index_needs_tending();
                if offload(&*self.workers, Lane::Background, step).await {
                    round.push(again);
                }
            }
        }
        round.is_empty()
    }
}
