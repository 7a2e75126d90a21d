//! Erases the journal of a log directory after a deletion, because it may have copies of the deleted records.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Workers};
use ottla_net::{offload, timer};
use ottla_storage::{Erasure, Journal};

use crate::logs::DirectoryLogs;

/// The time for which further deletions can join an erasure.
const DELAY: Duration = Duration::from_secs(5);

/// The time within which a busy journal has to overwrite itself. An erasure would make its files grow again, which
/// slows flushes down.
const TURNOVER_MAX: Duration = Duration::from_secs(150);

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
        let turnover = || {
            let logs = logs.clone();
            offload(&*workers, Lane::Background, move || logs.flusher().journal().map_or(0.0, Journal::turnover))
        };
        if is_overwritten(turnover).await {
            continue;
        }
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

/// Waits for [`DELAY`], and then for as long as the journal keeps the pace of [`TURNOVER_MAX`].
async fn is_overwritten<F: Future<Output = f64>>(turnover: impl Fn() -> F) -> bool {
    let began_at = timer::now();
    let before = turnover().await;
    loop {
        timer::sleep(DELAY).await;
        let overwritten = turnover().await - before;
        if overwritten >= 1.0 || overwritten < began_at.elapsed().div_duration_f64(TURNOVER_MAX) {
            return overwritten >= 1.0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_journal_that_stays_busy_is_spared_the_erasure() {
        for (busy_seconds, expected) in [(0.0, (false, 5)), (21.0, (false, 35)), (200.0, (true, 100))] {
            let began_at = timer::now();
            let turnover = || async move { began_at.elapsed().as_secs_f64().min(busy_seconds) / 100.0 };
            assert_eq!((is_overwritten(turnover).await, began_at.elapsed().as_secs()), expected);
        }
    }
}
