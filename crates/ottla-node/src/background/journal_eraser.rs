//! Erases the journal of a log directory after a deletion, because it may have copies of the deleted records.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Workers};
use ottla_net::{offload, timer};
use ottla_storage::{Erasure, Journal};

use crate::logs::DirectoryLogs;

/// The time for which further deletions can join an erasure.
const DELAY: Duration = Duration::from_secs(5);

/// The pause before the retry of a step that could not be taken.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The pause after an erasure, as a multiple of its duration. Its syncs share the disk with those of producers.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Erases the journal after each deletion in `logs`. Sleeps while there is none, and never returns.
pub(super) async fn erase_after_deletions(logs: Arc<DirectoryLogs>, workers: Arc<dyn Workers>) {
    let run = async |step: fn(&Journal) -> Erasure| {
        let logs = logs.clone();
        offload(&*workers, Lane::Background, move || logs.flusher().journal().map_or(Erasure::Done, step)).await
    };
    loop {
        logs.records_deleted().await;
        timer::sleep(DELAY).await;
        let began_at = timer::now();
        let mut erasure = run(Journal::begin_erasure).await;
        while erasure != Erasure::Done {
            if erasure == Erasure::Blocked {
                timer::sleep(RETRY_AFTER).await;
            }
            erasure = run(Journal::erase).await;
        }
        timer::sleep(((timer::now() - began_at) * PAUSE_FACTOR).min(PAUSE_MAX)).await;
    }
}
