//! The way of a restored cluster to the bucket. It may be a rehearsal beside the owner, so it writes nothing until that has been silent
//! for five of its own intervals. After a single new root, only an operator can take the bucket over.
//!
//! An owner writes a root in every interval, even without new records, and notes the interval in it. No two clocks are compared: the
//! silence is the time for which one coordinator has seen the bucket unchanged. It begins anew after a restart, and after a failure of
//! the store, which may have silenced the owner too.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_admin::text::span;
use ottla_base::Timestamp;
use ottla_metadata::{AlterBackup, PendingTakeover};
use ottla_net::timer;

use super::takeover::take_over;
use crate::context::Context;
use crate::error::{Error, Result, unless_damaged};
use crate::format::root_key;
use crate::listing::{Listing, summaries};
use crate::ownership;

/// The owner has to be silent for this many of its intervals, but not less than the least time, which one slow round may take.
const SILENT_INTERVALS: u32 = 5;
const SILENCE_MIN: Duration = Duration::from_secs(5);

/// The looks at the bucket during that time.
const LOOKS: u32 = 30;

/// The roots from whose times the interval is estimated, if the newest does not note it.
const SAMPLE_ROOTS: usize = 10;

/// The pause after a failure, and the same after one that needs an operator.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CONFLICT_INTERVAL: Duration = Duration::from_secs(60);

/// The way to end the wait early.
pub(super) const SHORTCUT: &str = "if that cluster has stopped for good, run `ottla backup attach --take-over`";

/// Returns once the cluster is attached to the bucket, by this function or by an operator.
pub(super) async fn wait(context: &Arc<Context>) {
    let mut images = context.parts.cluster.published().clone();
    let Some(pending) = images.get().pending_takeover() else { return };

    let attached = async { while images.get().backup.is_detached && images.changed().await {} };
    tokio::select! {
        biased;
        () = attached => {}
        () = Box::pin(keep_trying(context, pending)) => {}
    }
    context.rounds.findings.lock().delays = None;
}

/// Takes the bucket over, unless its last root is another than `last_root`. The restored point spares the upload of its records.
pub(super) async fn succeed(context: &Arc<Context>, pending: PendingTakeover, last_root: Option<u64>) -> Result<()> {
    let restored = match context.bucket()?.same_root(pending.point).await {
        Ok(point) => pending.continues_point.then_some(point),
        Err(Error::Conflict(_) | Error::Damaged { .. }) => None,
        Err(error) => return Err(error),
    };
    take_over(context, &context.image(), restored.as_ref(), last_root).await.map(drop)
}

async fn keep_trying(context: &Arc<Context>, pending: PendingTakeover) {
    while let Err(error) = attempt(context, pending).await {
        let pause = if matches!(error, Error::Conflict(_)) { CONFLICT_INTERVAL } else { RETRY_INTERVAL };
        report(context, error);
        timer::sleep(pause).await;
    }
}

async fn attempt(context: &Arc<Context>, pending: PendingTakeover) -> Result<()> {
    // A later root is the handover of an interrupted attempt.
    let last_root = look(context, pending).await?;
    if last_root == pending.last_root {
        await_silence(context, pending).await?;
    }

    succeed(context, pending, Some(last_root)).await?;
    tracing::info!(bucket = context.settings().url, "took the bucket over, because its former owner is silent");
    context.alter(AlterBackup::SetDetached(false)).await.map(drop)
}

async fn await_silence(context: &Context, pending: PendingTakeover) -> Result<()> {
    let bucket = context.bucket()?;
    let silence = (owner_interval(context).await? * SILENT_INTERVALS).max(SILENCE_MIN);
    let pause = silence / LOOKS;
    tracing::info!(
        silence_s = silence.as_secs(),
        "waiting for the bucket's former owner to stay silent, before the backup continues"
    );

    loop {
        let uploads = bucket.uploads_after(pending.last_root).await?;
        for looks_left in (1..=LOOKS).rev() {
            report(context, waiting(pause * looks_left));
            timer::sleep(pause).await;
            look(context, pending).await?;
        }

        // A round with a backlog takes longer than five intervals.
        if bucket.uploads_after(pending.last_root).await? == uploads {
            return Ok(());
        }
    }
}

/// The number of the bucket's last root. Errors: `Conflict` if another cluster has changed that since the restore began.
async fn look(context: &Context, pending: PendingTakeover) -> Result<u64> {
    let bucket = context.bucket()?;
    let url = &bucket.url;
    let Some(last_root) = bucket.root_numbers(pending.last_root).await?.pop() else {
        let key = root_key(pending.last_root);
        return Err(Error::Conflict(format!(
            "{url} lacks {key}, which it had at the restore: check bucket.url, or have this cluster write there with `ottla backup \
             attach --take-over`"
        )));
    };
    if last_root == pending.last_root || ownership::has_written(context, last_root).await? {
        return Ok(last_root);
    }

    Err(Error::Conflict(format!(
        "another cluster has written to {url} since this one's restore began, so this one leaves the bucket alone and has no backup: to \
         stay a copy, run `ottla backup detach`; {SHORTCUT}"
    )))
}

async fn owner_interval(context: &Context) -> Result<Duration> {
    let bucket = context.bucket()?;
    let Listing { newest, numbers, .. } = Listing::read(bucket).await?;
    if let Some(interval_ms) = newest.and_then(|root| root.catalog.interval_ms) {
        return Ok(Duration::from_millis(interval_ms));
    }

    let mut times = Vec::new();
    let mut sample = summaries(bucket, numbers[numbers.len().saturating_sub(SAMPLE_ROOTS)..].to_vec());
    while let Some(summary) = sample.next().await {
        times.extend(unless_damaged(summary)?.map(|summary| summary.timestamp));
    }
    Ok(usual_gap(&times).max(context.settings().backup_interval))
}

/// The median of the gaps between `times`, which neither `ottla backup now` nor a downtime distorts.
fn usual_gap(times: &[Timestamp]) -> Duration {
    let mut gaps = Vec::from_iter(times.windows(2).map(|pair| pair[1].0.abs_diff(pair[0].0)));
    gaps.sort_unstable();
    Duration::from_millis(gaps.get(gaps.len().saturating_sub(1) / 2).copied().unwrap_or(0))
}

fn waiting(time_left: Duration) -> Error {
    let time_left = span(time_left.as_secs_f64());
    Error::Unavailable(format!(
        "this cluster takes the bucket over in {time_left}, unless the former owner writes to it; {SHORTCUT}"
    ))
}

/// Has the status show `delay`, and logs it if it is a new problem.
fn report(context: &Context, delay: Error) {
    let before = context.rounds.findings.lock().delays.replace(vec![delay.clone()]);
    if delay.is_problem() && !before.is_some_and(|before| before.contains(&delay)) {
        tracing::warn!(code = "bucket-not-taken-over", error = %delay, "the restored cluster cannot continue the backup");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_of_an_earlier_release_is_the_usual_gap_between_its_roots() {
        let table: [(&str, &[i64], u64); 5] = [
            ("no root", &[], 0),
            ("one root", &[5], 0),
            ("routine", &[0, 60, 120, 180], 60),
            ("a point on request", &[0, 60, 61, 121, 181], 60),
            ("a downtime", &[0, 60, 9000], 60),
        ];
        for (story, times, expected_ms) in table {
            let times = Vec::from_iter(times.iter().copied().map(Timestamp));
            assert_eq!(usual_gap(&times), Duration::from_millis(expected_ms), "{story}");
        }
    }
}
