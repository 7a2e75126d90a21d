//! Opens the logs that are in the log directories when the node starts, before partitions claim them.

use std::sync::Arc;

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, stream};
use ottla_base::{Instant, Lane, TopicPartition, Workers};
use ottla_net::offload;

use super::DeletionReason;
use super::directory_logs::DirectoryLogs;
use super::node_logs::NodeLogs;
use super::removals::Removal;

/// Handing a job to a worker costs a good part of opening a clean log. So many jobs still share uneven work well.
const JOBS_PER_WORKER: usize = 32;

/// Replays the journal and opens the log of every partition's directory, in all directories at the same time, and schedules the removal of
/// partition directories that the previous process had not finished deleting. At most `at_once` logs of a directory are opened at a time,
/// so that a slow disk does not take the workers of the others.
pub(super) async fn recover(logs: &NodeLogs, workers: &dyn Workers, at_once: usize) -> anyhow::Result<()> {
    let recovered = logs.all().iter().map(|logs| recover_directory(logs, workers, at_once));
    try_join_all(recovered).await.map(drop)
}

async fn recover_directory(logs: &Arc<DirectoryLogs>, workers: &dyn Workers, at_once: usize) -> anyhow::Result<()> {
    if let Some(failure) = logs.directory().health().failure() {
        // Without its checkpoints, recovery would take lost or corrupt records for a torn tail.
        return Err(failure.into());
    }
    let folders = logs.directory().folders()?;
    for folder in folders.to_delete {
        logs.removals().add(Instant::default(), Removal::Folder(folder, DeletionReason::Resumed));
    }
    logs.directory().load_staged(&folders.stray);
    if !folders.stray.is_empty() {
        tracing::warn!(
            code = "stray-partition",
            directory = %logs.directory().path().display(),
            partitions = folders.stray.len(),
            "found partition directories ending in -stray; they are neither served nor deleted"
        );
    }
    let (replaying, live) = (logs.clone(), folders.live.clone());
    offload(workers, Lane::Background, move || replaying.start_journal(&live)).await;

    let per_job = folders.live.len().div_ceil(at_once.max(1) * JOBS_PER_WORKER).max(1);
    let jobs = stream::iter(folders.live).chunks(per_job);
    jobs.for_each_concurrent(at_once, |partitions| recover_some(logs.clone(), workers, partitions)).await;
    Ok(())
}

/// Opens some logs. If one fails, only its partition is not served: claiming the log returns the error, and its directory stays as it is.
async fn recover_some(logs: Arc<DirectoryLogs>, workers: &dyn Workers, partitions: Vec<TopicPartition>) {
    offload(workers, Lane::Background, move || {
        for partition in partitions {
            if let Err(error) = logs.recover(&partition) {
                tracing::error!(code = "partition-open-failed", %partition, %error, "failed to load log");
            }
        }
    })
    .await;
}
