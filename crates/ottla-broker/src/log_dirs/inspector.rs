//! [`Inspector`]: looks for stray directories and corrupt replicas in one log directory.
//!
//! It reads the disk each time, because an operator may delete a stray directory while the node runs.

use std::sync::Arc;

use ottla_base::{Lane, Workers};
use ottla_net::offload;
use ottla_protocol::findings::{CorruptReplica, Findings, StrayDirectory};
use ottla_protocol::losses::LostRecords;
use ottla_replica::Partition;
use ottla_storage::directory::stray_listing::{self, Stray};
use ottla_storage::{LogDirectory, RetiredReplica, StrayReason};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// The inspections of one log directory.
pub(super) struct Inspector {
    directory: Arc<LogDirectory>,
    /// One permit, so that a disk that hangs holds up only one worker.
    turn: Arc<Semaphore>,
    latest: Mutex<Findings>,
}

impl Inspector {
    pub(super) fn new(directory: Arc<LogDirectory>) -> Arc<Inspector> {
        Arc::new(Inspector { directory, turn: Arc::new(Semaphore::new(1)), latest: Mutex::default() })
    }

    /// The result of the last inspection that has ended.
    pub(super) fn latest(&self) -> Findings {
        self.latest.lock().clone()
    }

    /// Inspects the directory, and those of `replicas` that are in it. Has no deadline: the caller sets one.
    pub(super) async fn inspect(self: Arc<Self>, replicas: Option<Arc<[Arc<Partition>]>>, workers: &dyn Workers) {
        if self.directory.health().failure().is_some() {
            return;
        }
        let turn = self.turn.clone().acquire_owned().await;
        let job = move || {
            let _turn = turn;
            // After an error, the previous list stands.
            if let Ok(strays) = stray_listing::directories(&**self.directory.disk(), self.directory.path()) {
                self.latest.lock().strays = strays.into_iter().map(stray_directory).collect();
            }
            if let Some(replicas) = replicas {
                let here = replicas.iter().filter(|replica| replica.is_in(&self.directory));
                let mut losses = Vec::from_iter(here.clone().flat_map(|replica| lost_records(replica)));
                for retired in RetiredReplica::list(&self.directory).unwrap_or_default() {
                    losses.extend(LostRecords::all(&retired.retirement().name, retired.losses().unwrap_or_default()));
                }
                self.latest.lock().losses = losses;
                let corrupt = here.filter_map(|replica| corruption(replica)).collect();
                self.latest.lock().corrupt_replicas = corrupt;
            }
        };
        offload(workers, Lane::Background, job).await;
    }
}

fn stray_directory(Stray { path, bytes, reason, awaits_bucket }: Stray) -> StrayDirectory {
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let is_forgotten =
        [StrayReason::Forgotten, StrayReason::BroughtIn].iter().any(|it| reason.as_deref() == Some(it.text()));
    StrayDirectory { name, bytes, reason, is_forgotten, awaits_bucket }
}

fn lost_records(replica: &Partition) -> Vec<LostRecords> {
    let config = replica.config();
    let is_of_queue = config.queue.obeys_headers || config.queue.retains_until_finished;
    let losses = LostRecords::all(replica.topic_partition(), replica.losses());
    losses.map(|loss| LostRecords { is_of_queue, ..loss }).collect()
}

fn corruption(replica: &Partition) -> Option<CorruptReplica> {
    let unwritable_from = replica.with_log(|log| log.corrupt_at());
    let offset = unwritable_from.or(replica.log().damaged_from())?.0;
    let partition = replica.topic_partition().to_string();
    Some(CorruptReplica { partition, offset, rejects_writes: unwritable_from.is_some() })
}
