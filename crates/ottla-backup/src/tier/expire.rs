//! Moves the log starts of the tiered partitions that this broker leads. Retention counts both tiers, and each offset once.
//!
//! Nothing here waits long for the store. Without a part of an archive, the records in it and behind it do not expire by age.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_metadata::{AlterBackup, LogStart, LogStartChange, LogStartMove};
use ottla_replica::{Expiry, Partition};

use super::chunks::{Chunks, await_archives};
use super::passes::{Passes, TICK, replicas};
use crate::context::Context;
use crate::format::{Archive, Extent, PartitionKey};
use crate::state::cache::{Miss, Need};
use crate::steps::hurry;

/// The most changes in one request.
const MOVES_MAX: usize = 1000;

pub(super) async fn run(context: &Arc<Context>) {
    let (mut passes, mut is_incomplete) = (Passes::default(), false);
    loop {
        passes.tick(context).await;
        if passes.begin(context, is_incomplete) {
            is_incomplete = !pass(context).await;
        }
    }
}

/// Returns false if something was not there yet.
async fn pass(context: &Arc<Context>) -> bool {
    let replicas = replicas(context);
    if replicas.is_empty() {
        return true;
    }

    let contents = await_archives(context, TICK).await.ok();
    let (mut moves, mut is_complete, mut has_begun) = (Vec::new(), contents.is_some(), false);
    for replica in replicas.into_iter().filter(|replica| replica.leader_epoch().is_ok()) {
        let key @ PartitionKey(topic_id, partition) = PartitionKey::of(&replica);
        let archive = contents.as_ref().and_then(|it| it.archives.get(&key));
        let change = match replica.recorded_start() {
            None => begin(context, replica, archive).await.inspect(|_| has_begun = true),
            Some(recorded) => follow(context, replica, recorded, archive, &mut is_complete).await,
        };
        moves.extend(change.map(|change| LogStartMove { topic_id, partition, change }));
    }

    for moves in moves.chunks(MOVES_MAX) {
        let recorded = context.alter(AlterBackup::MoveLogStarts(moves.to_vec())).await;
        (is_complete, has_begun) = (is_complete && recorded.is_ok(), has_begun && recorded.is_ok());
    }
    if has_begun {
        hurry(context, None).await;
    }
    is_complete
}

/// Waits for a root of this leader's. Metadata that has gone back has none, and its first log start would hide the evicted records.
async fn begin(context: &Context, replica: Arc<Partition>, archive: Option<&Archive>) -> Option<LogStartChange> {
    archive.filter(|archive| replica.leader_epoch().is_ok_and(|epoch| epoch == archive.leader_epoch))?;
    context.on_worker(move || replica.propose_first_start()).await.ok().map(LogStartChange::Advance)
}

async fn follow(
    context: &Arc<Context>,
    replica: Arc<Partition>,
    recorded: LogStart,
    archive: Option<&Archive>,
    is_complete: &mut bool,
) -> Option<LogStartChange> {
    let (leader_epoch, owned) = (replica.leader_epoch().ok()?, replica.clone());
    if !context.on_worker(move || owned.follow_recorded_start()).await.ok()? {
        return Some(LogStartChange::Remove { leader_epoch, known: recorded });
    }

    let now = (context.parts.expiry_time)()?;
    let topic = context.image().topics.by_id(replica.topic_id())?.clone();
    if !topic.has_remote_storage() && context.settings_of(&topic).remote_log_delete_on_disable {
        return Some(LogStartChange::Remove { leader_epoch, known: recorded });
    }

    let (retention, name) = (replica.config().log.retention(), replica.topic_partition().clone());
    let expiry = context.on_worker(move || replica.expiry(now)).await.ok()?;
    let unknown = Archive::empty(Offset::ZERO, 0, now);
    let chunks = Chunks { context, name: &name, archive: archive.unwrap_or(&unknown) };
    let by_age = retention.ms.map(|ms| aged_end(&chunks, &expiry, Timestamp(now.0.saturating_sub_unsigned(ms))));
    let by_size = retention.bytes.map(|bytes| surplus_end(&chunks, &expiry, bytes));

    let mut offset = expiry.deleted_end;
    for end in by_age.into_iter().chain(by_size) {
        *is_complete &= end != Err(Miss::Downloading);
        offset = offset.max(end.unwrap_or_default().min(expiry.kept_from));
    }
    (offset > recorded.offset)
        .then_some(LogStartChange::Advance(LogStart { offset, leader_epoch: expiry.leader_epoch }))
}

/// The offset below which all records are older than `oldest`.
fn aged_end(chunks: &Chunks<'_>, expiry: &Expiry, oldest: Timestamp) -> Result<Offset, Miss> {
    let (mut end, local_start) = expiry.evicted;
    let is_aged = |extent: &Extent| Timestamp(0) <= extent.max_timestamp && extent.max_timestamp < oldest;
    while end < local_start {
        let page = chunks.archive.pages.iter().find(|page| page.offsets.contains(&end)).filter(|page| is_aged(page));
        let mut later = match page {
            Some(page) => Some(page.clone()),
            None => chunks.at(end, Need::Now)?,
        };
        // Records without a timestamp, and missing ones, are no newer than those behind them.
        while let Some(timeless) = later.as_ref().filter(|it| it.max_timestamp < Timestamp(0)) {
            later = chunks.at(timeless.offsets.end, Need::Now)?;
        }
        let Some(aged) = later.filter(is_aged) else { return Ok(end) };
        end = aged.offsets.end.min(local_start);
    }
    Ok(end.max(expiry.aged_end))
}

/// The offset from which on the partition still has `retention_bytes`.
fn surplus_end(chunks: &Chunks<'_>, expiry: &Expiry, retention_bytes: u64) -> Result<Offset, Miss> {
    let ((start, local_start), archive) = (expiry.evicted, chunks.archive);
    let (mut end, mut bytes) = (local_start, expiry.local_bytes);
    let mut older = Vec::from_iter(archive.pages.iter().map(|page| (page.clone(), true)));
    older.extend(archive.chunks.iter().map(|chunk| (chunk.clone(), false)));
    while bytes < retention_bytes {
        let Some((extent, is_page)) = older.pop().filter(|(it, _)| it.offsets.end > start) else { return Ok(start) };
        let is_evicted = extent.offsets.end <= local_start;
        if extent.offsets.start >= local_start {
            continue;
        } else if is_page && (!is_evicted || bytes + extent.bytes >= retention_bytes) {
            older.extend(chunks.of_page(&extent, Need::Now)?.into_iter().map(|chunk| (chunk, false)));
        } else {
            // The log has counted a part of the chunk in which it begins.
            (end, bytes) = (extent.offsets.start, bytes + if is_evicted { extent.bytes } else { 0 });
        }
    }
    Ok(end)
}
