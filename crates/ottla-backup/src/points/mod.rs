//! The coordinator's work: a round after each interval, and whenever an operator asks for one.
//!
//! - `round.rs`: makes one point. `cut.rs`: finds its instant. `publish.rs`: writes its root. `takeover.rs`: changes the owner.
//! - `succession.rs`: has a restored cluster wait for that. `last.rs`: the point before a stop or a deletion.
//! - `expiry.rs`: decides what has expired. `sweep.rs`: deletes it. `fork.rs`: spares the point from which a copy continues.
//! - `verify.rs`: reads points. `references.rs`: finds their objects. `sharing.rs`: keeps old chunks for a restored topic.

mod cut;
mod expiry;
mod fork;
pub(crate) mod last;
mod publish;
mod references;
mod round;
mod sharing;
mod succession;
mod sweep;
mod takeover;
mod verify;

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::backup::RestorePoint;
use ottla_metadata::AlterBackup;
use ottla_net::{Backoff, timer};
use tokio::sync::oneshot;

pub(crate) use self::references::{Reference, References, damage_of};
pub(crate) use self::sharing::{has_shared_archives, shared_archives};
use self::sweep::Sweeper;
pub(crate) use self::takeover::take_over;
pub(crate) use self::verify::verify;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::listing::Listing;
use crate::ownership;
use crate::problem::Problem;
use crate::state::{Findings, Point, Rounds};

/// The pause after the first round without a complete point. It doubles up to the interval, or the longest pause.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(60);

/// The number of rounds in a row without a complete point after which that is logged. A failover takes fewer.
const QUIET_FAILURES: u32 = 5;

/// Forgets the findings when it is dropped.
struct Tenure<'a>(&'a Rounds);

impl Drop for Tenure<'_> {
    fn drop(&mut self) {
        *self.0.findings.lock() = Findings::default();
    }
}

/// Makes points until it is dropped.
pub(crate) async fn run(context: Arc<Context>) {
    let _tenure = Tenure(&context.rounds);
    succession::wait(&context).await;

    let mut sweeper = Sweeper::default();
    let mut failures = 0;
    let mut is_routine = false;
    loop {
        let began_at = timer::now();
        let waiting = std::mem::take(&mut *context.rounds.waiting.lock());
        let released = Vec::from_iter(waiting.iter().filter(|(_, it)| !it.is_closed()).filter_map(|(point, _)| *point));
        let point = Box::pin(round::run(&context, &released, is_routine, &mut sweeper)).await.map(Arc::new);

        let delays = point.as_ref().map_or_else(|error| vec![error.clone()], |point| point.delays.clone());
        failures = if delays.is_empty() { 0 } else { failures + 1 };
        record(&context, delays, failures);
        waiting.into_iter().for_each(|(_, waiter)| drop(waiter.send(point.clone())));

        let since = if failures == 0 { began_at } else { timer::now() };
        is_routine = wait_for_turn(&context, since, failures).await && failures == 0;
    }
}

fn record(context: &Context, delays: Vec<Error>, failures: u32) {
    let before = context.rounds.findings.lock().delays.replace(delays.clone());
    if delays.is_empty() && before.as_ref().is_none_or(|before| !before.is_empty()) {
        tracing::info!(bucket = context.settings().url, "wrote a complete restore point");
    }
    for error in &delays {
        let is_new = !before.iter().flatten().any(|known| known == error);
        let is_logged = if error.is_problem() { is_new } else { failures == QUIET_FAILURES };
        if is_logged {
            tracing::warn!(code = "backup-failed", %error, "failed to write a complete restore point; retrying");
        }
    }
}

/// Returns false if somebody has asked for the round. The interval may change meanwhile.
async fn wait_for_turn(context: &Context, since: timer::Instant, failures: u32) -> bool {
    let backoff = failures.checked_sub(1).map(|earlier| Backoff::new(RETRY_MIN, RETRY_MAX).delay_after(earlier));
    // A restored cluster goes by the interval in the last root, so a longer one begins only with the next.
    let noted_ms = context.rounds.findings.lock().catalog.as_ref().and_then(|catalog| catalog.interval_ms);
    let pause_max = backoff.into_iter().chain(noted_ms.map(Duration::from_millis)).min().unwrap_or(Duration::MAX);

    let mut images = context.parts.cluster.published().clone();
    loop {
        let pause = context.settings().backup_interval.min(pause_max);
        tokio::select! {
            biased;
            () = context.rounds.requested.notified() => return false,
            () = timer::sleep_until(since + pause) => return true,
            true = images.changed() => {}
        }
    }
}

/// Waits for a complete point that begins after this call.
pub(crate) async fn now(context: &Context) -> Result<RestorePoint> {
    loop {
        let point = next_round(context, None).await?;
        let message = |cause| format!("restore point {} is only partial: {cause}", point.described.number);
        match point.delays.first() {
            None => return Ok(point.described.clone()),
            Some(cause) if cause.is_problem() => return Err(Error::Rejected(message(cause))),
            Some(_) if point.has_backlog => {}
            Some(cause) => {
                // The client retries, and each attempt writes a root.
                timer::sleep(6 * RETRY_MIN).await;
                return Err(Error::Unavailable(message(cause)));
            }
        }
    }
}

pub(crate) async fn release(context: &Context, point: u64) -> Result<()> {
    let newest = Listing::read(context.bucket()?).await?.newest;
    if !newest.is_some_and(|root| root.catalog.kept.contains_key(&point)) {
        return Err(Error::Rejected(format!("point {point} is not among the kept ones: see `ottla backup status`")));
    }
    next_round(context, Some(point)).await.map(drop)
}

/// The warnings for a takeover. Changes nothing.
pub(crate) async fn plan_takeover(context: &Context) -> Result<Vec<String>> {
    reject_if_read_only(context)?;
    let newest = Listing::read(context.bucket()?).await?.newest;
    Ok(Vec::from_iter(newest.and_then(|root| ownership::recent_writer_warning(context, &root))))
}

pub(crate) async fn attach(context: &Arc<Context>, takes_over: bool) -> Result<()> {
    reject_if_read_only(context)?;
    reject_during_restore(context)?;
    match publish::newest_own_root(context).await {
        Err(Error::Conflict(_)) if takes_over => match context.image().pending_takeover() {
            Some(pending) => succession::succeed(context, pending, None).await?,
            None => drop(take_over(context, &context.image(), None, None).await?),
        },
        newest => drop(newest?),
    }
    context.alter(AlterBackup::SetDetached(false)).await?;
    context.rounds.findings.lock().delays = None;
    context.rounds.hurry();
    Ok(())
}

pub(crate) async fn detach(context: &Context) -> Result<()> {
    reject_during_restore(context)?;
    context.alter(AlterBackup::SetDetached(true)).await.map(drop)
}

fn reject_if_read_only(context: &Context) -> Result<()> {
    if context.is_read_only() {
        return Err(Error::Rejected("this cluster only reads the bucket, because of bucket.read.only=true".to_owned()));
    }
    Ok(())
}

fn reject_during_restore(context: &Context) -> Result<()> {
    let image = context.image();
    if image.backup.is_restoring_cluster() || image.awaits_restore() {
        return Err(Error::Rejected(Problem::Restoring.to_string()));
    }
    Ok(())
}

async fn next_round(context: &Context, released: Option<u64>) -> Result<Arc<Point>> {
    context.bucket()?;
    reject_if_read_only(context)?;
    reject_during_restore(context)?;
    let (waiter, mut point) = oneshot::channel();
    context.rounds.waiting.lock().retain(|(_, waiter)| !waiter.is_closed());
    context.rounds.waiting.lock().push((released, waiter));
    context.rounds.hurry();

    let mut images = context.parts.cluster.published().clone();
    let replaced = || Error::Unavailable("another broker has become the coordinator of the backup".to_owned());
    while context.is_coordinator() {
        if images.get().pending_takeover().is_some() {
            return Err(Error::Rejected(format!(
                "this restored cluster has not taken the bucket over from its former owner: see `ottla backup status`; {}",
                succession::SHORTCUT
            )));
        }
        if images.get().backup.is_detached {
            return Err(Error::Rejected(
                "this cluster is detached from the bucket: see `ottla backup attach --help`".into(),
            ));
        }
        tokio::select! {
            biased;
            point = &mut point => return point.unwrap_or_else(|_| Err(replaced())),
            true = images.changed() => {}
        }
    }
    Err(replaced())
}
