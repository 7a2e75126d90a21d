//! The *sweep*: deletes expired points and their objects, and looks for missing objects. `expiry.rs` has the rules.
//!
//! As a rule, a root records which points have expired before they are deleted. A full bucket takes no root, so after a failed round
//! the sweep goes ahead without one. It deletes the roots first, and objects only while no other cluster has taken over. A takeover
//! looks for its point after it has written its handover, so one of the two always sees the other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_base::Timestamp;
use ottla_net::{Task, timer};

use super::expiry::{Age, Inventory, age_of, expire_unpinned, witnesses};
use super::references::{Reference, References};
use crate::bucket::{Bucket, Points};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, ObjectName, Root, pin_key, root_key};
use crate::listing::summaries;
use crate::ownership;

/// The sweeps within the retention time, and the longest time between two. A failed one is repeated sooner.
const SWEEPS_PER_RETENTION: u64 = 24;
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
const RETRY_MAX: Duration = Duration::from_secs(120);

/// The most objects in one request.
const DELETIONS_MAX: usize = 256;

/// The most missing objects that are counted.
const NAMED_MAX: usize = 10_000;

/// Runs one sweep at a time, beside the rounds.
#[derive(Default)]
pub(super) struct Sweeper {
    last: Option<Sweep>,
}

struct Sweep {
    began_at: timer::Instant,
    /// The oldest point by its catalog, whether or not a root has recorded that.
    oldest: u64,
    task: Task<()>,
}

/// The work that a sweep may do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mandate {
    Inspect,
    Delete,
}

impl Sweeper {
    pub(super) fn is_due(&self, context: &Context, catalog: &Catalog) -> bool {
        let has_failed = context.rounds.findings.lock().upkeep.has_failed();
        let interval_max = if has_failed { RETRY_MAX } else { INTERVAL_MAX };
        let interval = Duration::from_millis(catalog.retention_ms / SWEEPS_PER_RETENTION).min(interval_max);
        self.last.as_ref().is_none_or(|last| last.began_at.elapsed() >= interval && last.task.is_finished())
    }

    /// True if points were deleted that `catalog` still lists.
    pub(super) fn is_ahead_of(&self, catalog: &Catalog) -> bool {
        self.last.as_ref().is_some_and(|last| last.oldest > catalog.oldest)
    }

    /// Ends the running sweep, which may be retrying a deletion from the time when the cluster owned the bucket.
    pub(super) fn stop(&mut self) {
        self.last = None;
    }

    /// Sweeps by `root`, which is confirmed.
    pub(super) fn start(&mut self, context: &Arc<Context>, root: Root, mandate: Mandate) {
        let oldest = root.catalog.oldest;
        let owned = context.clone();
        let task = context.parts.scope.spawn_owned(async move {
            record(&owned, sweep(&owned, &root, mandate).await);
        });
        self.last = Some(Sweep { began_at: timer::now(), oldest, task });
    }
}

fn record(context: &Context, outcome: Result<Vec<String>>) {
    let problem = context.rounds.findings.lock().upkeep.on_sweep(outcome, timer::now());
    if let Some(problem) = problem {
        tracing::warn!(code = "backup-sweep-failed", %problem, "found a problem while sweeping the bucket");
    }
}

/// The time by which points expire; `None` while nothing may be deleted.
fn expiry_time(context: &Context) -> Option<Timestamp> {
    let may_delete = context.image().backup.restore.is_none() && !context.is_detached();
    if may_delete { (context.parts.expiry_time)() } else { None }
}

/// Expires the points in `catalog` that are old enough, unless nothing may be deleted now. After a failure, no sweep may follow.
pub(super) async fn expire(context: &Context, catalog: &mut Catalog) -> Option<Mandate> {
    let Some(now) = expiry_time(context) else { return Some(Mandate::Inspect) };
    match expire_at(context, catalog, now).await {
        Ok(()) => Some(Mandate::Delete),
        Err(error) => {
            record(context, Err(error));
            None
        }
    }
}

pub(super) async fn expire_at(context: &Context, catalog: &mut Catalog, now: Timestamp) -> Result<()> {
    let bucket = context.bucket()?;
    let Points { roots, pins } = bucket.points(catalog.oldest).await?;
    let mut roots = summaries(bucket, roots);
    while let Some(summary) = roots.next().await {
        let summary = match summary {
            Err(Error::Damaged { .. }) => continue,
            summary => summary?,
        };
        match age_of(&summary, catalog, now) {
            Age::Oldest => expire_unpinned(catalog, summary.root.number, &pins),
            Age::Passed => {}
            Age::Young => break,
        }
    }
    Ok(())
}

/// Returns the keys of some objects that `root` needs and lacks. After any failed read, it deletes nothing.
async fn sweep(context: &Context, root: &Root, mandate: Mandate) -> Result<Vec<String>> {
    let bucket = context.bucket()?;
    let catalog = &root.catalog;
    assert!(catalog.retains(root.number()), "the newest root never expires");

    let mut inventory = Inventory::new(bucket.objects().await?, catalog.oldest);
    let missing = keep_newest(context, root, &mut inventory).await?;
    if mandate == Mandate::Inspect {
        return Ok(missing);
    }
    for number in witnesses(catalog) {
        keep_witness(bucket, number, &mut inventory).await?;
    }

    let Points { mut roots, mut pins } = bucket.points(0).await?;
    roots.retain(|number| !catalog.retains(*number));
    pins.retain(|number| !catalog.retains(*number));

    let expired = pins.into_iter().map(pin_key).chain(roots.into_iter().map(root_key));
    if delete(context, expired).await? {
        delete(context, inventory.unused().map(ObjectName::key)).await?;
    }
    Ok(missing)
}

/// Keeps the objects of the newest root. Has the records of those that are missing uploaded again, and returns some of their keys.
async fn keep_newest(context: &Context, root: &Root, inventory: &mut Inventory) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    let mut damage = BTreeSet::new();
    let check = |reference: Reference| {
        if !inventory.keep(reference.object) || reference.is_unreadable {
            missing.extend((missing.len() < NAMED_MAX).then(|| reference.object.key()));
            damage.insert(reference.damage);
        }
    };
    References::default().visit(context.bucket()?, root, check).await?;

    context.rounds.repair(damage);
    Ok(missing)
}

/// Keeps the objects of the root with `number`. Errors: also if not all of them are known.
async fn keep_witness(bucket: &Bucket, number: u64, inventory: &mut Inventory) -> Result<()> {
    if inventory.unused().next().is_none() {
        return Ok(());
    }

    let mut unreadable = None;
    let keep = |reference: Reference| {
        inventory.keep(reference.object);
        if reference.is_unreadable {
            unreadable = Some(reference.object);
        }
    };
    References::default().visit(bucket, &bucket.root(number).await?, keep).await?;
    unreadable.map_or(Ok(()), |page| Err(Error::corrupt(&page.key())))
}

/// Returns false if it has stopped, because deletion is paused or the bucket has another owner.
async fn delete(context: &Context, mut keys: impl Iterator<Item = String>) -> Result<bool> {
    loop {
        let batch = Vec::from_iter(keys.by_ref().take(DELETIONS_MAX));
        if batch.is_empty() {
            return Ok(true);
        }
        if !ownership::is_owner(context).await? || expiry_time(context).is_none() {
            return Ok(false);
        }
        context.bucket()?.delete(&batch).await?;
    }
}
