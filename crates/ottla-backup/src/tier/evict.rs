//! Evicts the segments that are due, once their batches were read back from a confirmed root's chunks, in a bucket that the cluster
//! still owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_base::{Offset, Timestamp};
use ottla_replica::{Eviction, Partition};
use ottla_storage::LogDirectory;

use super::chunks::await_archives;
use super::passes::{Passes, TICK, replicas};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Contents, PartitionKey};
use crate::messages::Damage;
use crate::ownership;
use crate::scan::scan;
use crate::steps::hurry;

/// The bytes after which a partition's further segments wait for the next pass, so that the others get their turn.
const TURN_BYTES: u64 = 256 << 20;

pub(super) async fn run(context: &Arc<Context>) {
    let (mut passes, mut has_more) = (Passes::default(), false);
    loop {
        passes.tick(context).await;
        let filling = filling_directories(context).await;
        if passes.begin(context, has_more || !filling.is_empty()) {
            has_more = pass(context, &filling).await;
        }
    }
}

async fn filling_directories(context: &Context) -> Vec<Arc<LogDirectory>> {
    let (mut directories, now) = (context.parts.log_dirs.all().to_vec(), context.parts.clock.wall());
    let is_filling = move |it: &Arc<LogDirectory>| {
        it.health().measure_disk_space(&**it.file_system(), now).is_ok_and(|room| room.is_filling())
    };
    let measure = move || {
        directories.retain(is_filling);
        directories
    };
    context.on_worker(measure).await
}

/// Returns true if another pass should follow at once.
async fn pass(context: &Arc<Context>, filling: &[Arc<LogDirectory>]) -> bool {
    let (mut plans, mut wanted) = (Vec::new(), BTreeMap::new());
    for replica in replicas(context).into_iter().filter(|replica| replica.may_evict()) {
        let is_filling = filling.iter().any(|directory| replica.is_in(directory));
        let (owned, now, due_at) = (replica.clone(), context.parts.clock.wall(), eviction_time(context));
        let look = move || (due_at.and_then(|at| owned.plan_eviction(is_filling, at).ok()?), owned.copy_end(now).ok());
        let (plan, copy_end) = context.on_worker(look).await;
        wanted.extend(copy_end.max(plan.as_ref().map(end_of)).map(|end| (PartitionKey::of(&replica), end)));
        plans.extend(plan.map(|plan| (replica, plan, is_filling)));
    }
    let planned = BTreeSet::from_iter(plans.iter().map(|(replica, ..)| PartitionKey::of(replica)));
    context.tiers.stalled.lock().retain(|key, _| planned.contains(key));
    *context.tiers.wanted.lock() = wanted;

    let mut has_more = false;
    let mut needs_round = false;
    let mut is_owner = None;
    for (replica, plan, is_filling) in plans {
        let Ok(contents) = await_archives(context, TICK).await else { return true };
        let archive = contents.archives.get(&PartitionKey::of(&replica)).filter(|it| describes(it, &plan));
        // A round puts only those records into chunks that the leader wants there.
        let reachable = |it: &Archive| if replica.leader_epoch().is_ok() { it.stable_end } else { it.offsets.end };
        needs_round |= is_filling && archive.is_none_or(|it| reachable(it) < end_of(&plan));
        let Some(archive) = archive.filter(|archive| turn_end(archive, &plan) > plan.start) else { continue };

        // Another owner may delete what this cluster's roots have. The bucket is asked once in a pass, and only if it matters.
        if is_owner.is_none() {
            is_owner = Some(ownership::is_owner(context).await);
        }
        match &is_owner {
            Some(Ok(true)) => has_more |= evict(context, &contents, archive, replica, plan).await,
            Some(Err(error)) => drop(context.tiers.stalled.lock().insert(PartitionKey::of(&replica), error.clone())),
            Some(Ok(false)) | None => {}
        }
    }
    if needs_round {
        hurry(context, None).await;
    }
    has_more
}

/// The time by which segments are due; `None` while deletion is paused, or the cluster does not write to the bucket.
fn eviction_time(context: &Context) -> Option<Timestamp> {
    let writes_points = !context.is_detached() && context.image().backup.confirmed.is_some();
    if writes_points { (context.parts.expiry_time)() } else { None }
}

/// True if the chunks of `archive` have the batches of the replica that has made `plan`, as far as they reach.
fn describes(archive: &Archive, plan: &Eviction) -> bool {
    archive.tier.is_some() && archive.leader_epoch == plan.leader_epoch && archive.offsets.start <= plan.start
}

fn end_of(plan: &Eviction) -> Offset {
    plan.segments.last().map_or(plan.start, |(end, _)| *end)
}

/// The end of the segments of `plan` that `archive` has, and that one turn takes.
fn turn_end(archive: &Archive, plan: &Eviction) -> Offset {
    let mut end = plan.start;
    let mut bytes = 0;
    for &(segment_end, size) in &plan.segments {
        if segment_end > archive.stable_end || bytes >= TURN_BYTES {
            break;
        }
        end = segment_end;
        bytes += size;
    }
    end
}

/// Returns true if it has evicted any segments.
async fn evict(
    context: &Arc<Context>,
    contents: &Contents,
    archive: &Archive,
    replica: Arc<Partition>,
    plan: Eviction,
) -> bool {
    let key = PartitionKey::of(&replica);
    let end = turn_end(archive, &plan);
    if let Err(error) = read_back(context, contents, key, plan.start, end).await {
        context.tiers.stalled.lock().insert(key, error.clone());
        if let Error::Damaged { .. } = error {
            hurry(context, Some(Damage::Chunks { partition: key, first_root: archive.first_root })).await;
        }
        return false;
    }
    context.tiers.stalled.lock().remove(&key);
    eviction_time(context).is_some() && context.on_worker(move || replica.evict(&plan, end)).await.unwrap_or(false)
}

/// Checks that the chunks have the offsets from `start` to `end`, intact.
async fn read_back(
    context: &Arc<Context>,
    contents: &Contents,
    key: PartitionKey,
    start: Offset,
    end: Offset,
) -> Result<()> {
    let (mut spans, mut reached) = (scan(context, contents, [(key, start..end)].into(), &[]).await?, start);
    while let Some(blocks) = spans.try_next().await? {
        for (block, _) in blocks {
            reached = if block.offsets.start <= reached { block.offsets.end } else { reached };
        }
    }
    if reached < end {
        return Err(Error::Rejected(format!("it lacks offset {reached}")));
    }
    Ok(())
}
