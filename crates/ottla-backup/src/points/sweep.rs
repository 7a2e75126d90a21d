//! The expiry of points, and the *sweep* that deletes their objects and looks for missing ones.
//!
//! A root first records which points have expired, and only then are objects deleted. An object is in every root from its own until
//! one drops it, unless a handover takes it up again. So an object that is not newer than the oldest point is needed only if that
//! point, a kept one or a handover refers to it. Newer objects are left alone: their root may not be written yet.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_admin::text::first_few;
use ottla_base::Timestamp;
use ottla_net::{Task, timer};

use super::references::{Reference, References};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, Object, ObjectName, Root, RootKind, Summary, root_key};
use crate::listing::summaries;

/// The sweeps within the retention time, and the longest time between two.
const SWEEPS_PER_RETENTION: u64 = 24;
const INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// The most objects in one request.
const DELETIONS_MAX: usize = 256;

/// The most missing objects that are counted.
const NAMED_MAX: usize = 10_000;

/// Runs one sweep at a time, beside the rounds.
#[derive(Default)]
pub(super) struct Sweeper {
    last: Option<(timer::Instant, Task<()>)>,
}

impl Sweeper {
    pub(super) fn is_due(&self, catalog: &Catalog) -> bool {
        let interval = Duration::from_millis(catalog.retention_ms / SWEEPS_PER_RETENTION).min(INTERVAL_MAX);
        self.last.as_ref().is_none_or(|(began_at, task)| began_at.elapsed() >= interval && task.is_finished())
    }

    /// Sweeps by `root`, which is confirmed.
    pub(super) fn start(&mut self, context: &Arc<Context>, root: Root) {
        let owned = context.clone();
        let work = async move {
            let problem = match sweep(&owned, &root).await {
                Ok(missing) if missing.is_empty() => None,
                Ok(missing) => Some(format!(
                    "the bucket has lost objects ({}), whose records are uploaded again if brokers have them: check its lifecycle \
                     rules, and run `ottla backup verify`",
                    first_few(&missing)
                )),
                // The rounds report an outage.
                Err(error @ (Error::Store(_) | Error::Unavailable(_))) => {
                    return tracing::debug!(%error, "sweep failed");
                }
                Err(error) => Some(format!("expired restore points cannot be deleted: {error}")),
            };
            let known = std::mem::replace(&mut owned.rounds.findings.lock().upkeep, problem.clone());
            if let Some(problem) = problem.filter(|problem| Some(problem) != known.as_ref()) {
                tracing::warn!(code = "backup-sweep-failed", problem, "found a problem while sweeping the bucket");
            }
        };
        self.last = Some((timer::now(), Task::spawn(&context.parts.scope, work)));
    }
}

/// The time by which points expire; `None` while nothing may be deleted.
fn expiry_time(context: &Context) -> Option<Timestamp> {
    (context.parts.expiry_time)().filter(|_| context.image().backup.restore.is_none())
}

/// Expires the points that are known to be old enough.
pub(super) async fn expire(context: &Context, catalog: &mut Catalog) {
    let (Some(now), Ok(bucket)) = (expiry_time(context), context.bucket()) else { return };
    let mut roots = summaries(bucket, bucket.root_numbers(catalog.oldest).await.unwrap_or_default());
    while let Some(summary) = roots.next().await {
        match summary {
            Ok(summary) if expire_before(catalog, &summary, now) => {}
            Err(Error::Damaged { .. }) => {}
            Ok(_) | Err(_) => return,
        }
    }
}

/// Expires the points before `summary`, if it can stand for the beginning of the retention time. Returns false if no later one can.
fn expire_before(catalog: &mut Catalog, summary: &Summary, now: Timestamp) -> bool {
    let age_ms = now.0.saturating_sub(summary.timestamp.0);
    // A point from a wrong clock's future goes with its successors.
    if age_ms.unsigned_abs() < catalog.retention_ms {
        return false;
    }
    if age_ms >= 0 && summary.kind == RootKind::Complete {
        catalog.expire_before(summary.root.number);
    }
    true
}

/// The objects of a bucket, in 33 bytes each: tiered topics may have millions.
struct Inventory {
    /// The names and sizes, ascending.
    objects: Vec<(ObjectName, u64)>,
    /// For each object, true if no root is known to need it.
    is_unused: Vec<bool>,
}

impl Inventory {
    /// Takes all objects for unused that are not newer than the point `oldest`.
    fn new(objects: Vec<(ObjectName, u64)>, oldest: u64) -> Inventory {
        Inventory { is_unused: objects.iter().map(|(name, _)| name.root <= oldest).collect(), objects }
    }

    /// Notes that a root needs `object`. Returns false if it is missing, or has another size.
    fn keep(&mut self, object: Object) -> bool {
        let Ok(at) = self.objects.binary_search_by_key(&object.name(), |(name, _)| *name) else { return false };
        self.is_unused[at] = false;
        self.objects[at].1 == object.size()
    }

    fn unused(&self) -> impl Iterator<Item = ObjectName> {
        self.objects.iter().zip(&self.is_unused).filter(|(_, is_unused)| **is_unused).map(|((name, _), _)| *name)
    }
}

/// Returns the keys of some objects that `root` needs and lacks. After any failed read, it deletes nothing.
async fn sweep(context: &Context, root: &Root) -> Result<Vec<String>> {
    let (bucket, catalog) = (context.bucket()?, &root.catalog);
    let mut inventory = Inventory::new(bucket.objects().await?, catalog.oldest);
    let (mut missing, mut damage) = (Vec::new(), BTreeSet::new());
    let check = |reference: Reference| {
        if !inventory.keep(reference.object) || reference.is_unreadable {
            missing.extend((missing.len() < NAMED_MAX).then(|| reference.object.key()));
            damage.insert(reference.damage);
        }
    };
    References::default().visit(bucket, root, check).await?;
    context.rounds.repair(damage);

    let witnesses = catalog.kept.keys().chain(&catalog.handovers).copied().chain([catalog.oldest]);
    for number in BTreeSet::from_iter(witnesses) {
        if inventory.unused().next().is_none() {
            break;
        }
        let mut unreadable = None;
        let keep = |reference: Reference| {
            inventory.keep(reference.object);
            unreadable = unreadable.or(reference.is_unreadable.then_some(reference.object));
        };
        References::default().visit(bucket, &bucket.root(number).await?, keep).await?;
        if let Some(page) = unreadable {
            return Err(Error::corrupt(&page.key()));
        }
    }

    // A broker that has paused for long may have written its root under a number that another cluster has swept.
    let numbers = bucket.root_numbers(0).await?;
    let newest = bucket.summary(numbers.last().copied().unwrap_or(root.number())).await?.root;
    let backup = context.image().backup.clone();
    let is_own = newest == root.summary.root || Some(newest) == backup.confirmed || backup.announced.contains(&newest);

    let expired = numbers.into_iter().filter(|number| !catalog.retains(*number)).map(root_key);
    let mut doomed = expired.chain(inventory.unused().map(ObjectName::key));
    loop {
        let keys = Vec::from_iter(doomed.by_ref().take(DELETIONS_MAX));
        if keys.is_empty() || !is_own || expiry_time(context).is_none() {
            return Ok(missing);
        }
        bucket.delete(&keys).await?;
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;
    use ottla_metadata::{Image, RootId};

    use super::RootKind::{Complete, Partial};
    use super::*;

    /// The oldest point at the time 1000, with a retention of 100.
    fn oldest_of(roots: &[(RootKind, i64)]) -> u64 {
        let mut catalog = Catalog { retention_ms: 100, ..Catalog::new(1, Image::empty().issued_ids()) };
        (1..).zip(roots).all(|(number, &(kind, time))| {
            let (root, timestamp) = (RootId { number, id: Uuid::ZERO }, Timestamp(time));
            let summary = Summary { root, kind, timestamp, cluster_id: Uuid::ZERO, topics: 0, partitions: 0, bytes: 0 };
            expire_before(&mut catalog, &summary, Timestamp(1000))
        });
        catalog.oldest
    }

    #[test]
    fn the_last_complete_point_before_the_retention_time_stays() {
        assert_eq!(oldest_of(&[(Complete, 10), (Complete, 20), (Partial, 30), (Complete, 950)]), 2);
    }

    #[test]
    fn a_wrong_clock_neither_expires_younger_points_nor_keeps_older_ones() {
        assert_eq!(oldest_of(&[(Complete, 950), (Complete, 0)]), 1);
        assert_eq!(oldest_of(&[(Complete, 10), (Complete, 99_999), (Complete, 30)]), 3);
        assert_eq!(oldest_of(&[(Complete, 99_998), (Complete, 99_999)]), 1);
    }
}
