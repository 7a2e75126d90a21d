//! Carries the evicted records across a takeover, after which brokers upload only what they have.
//!
//! A copy of the cluster's disks may have written other records at the same offsets. So the root that the metadata knows comes first. A
//! later one counts only if the disks are newer than the metadata, and only if no other history in the bucket contradicts it, or the
//! log's last evicted batch confirms it. If the bucket has lost the known root, an earlier one counts only if that batch confirms it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_admin::text::first_few;
use ottla_base::{LeaderEpoch, Offset};
use ottla_metadata::{AlterBackup, Image, LogStartChange, LogStartMove};
use ottla_records::batches;
use ottla_replica::Partition;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Contents, Kept, PartitionKey, Root};
use crate::messages::{LocalStart, Step};
use crate::scan::scan;
use crate::steps;
use crate::upload::evicted_part;

/// The roots that may have a partition's evicted records.
#[derive(Default)]
struct Histories {
    /// The contents of the last one that the metadata knows, if that has not expired.
    own: Contents,
    /// If the bucket has lost that, the newest one before it.
    earlier: Contents,
    /// The ends of the histories that may continue it, the oldest first.
    later: Vec<Contents>,
    /// Without `own` and `later`, the newest root if a rebuild may have lost track of it. Only for partitions without a log start.
    unknown: Option<Contents>,
    /// The ends of the cluster's histories that earlier takeovers have left behind, the oldest first.
    abandoned: Vec<Contents>,
    /// True if the metadata was rebuilt, and so cannot tell that those are not its own.
    is_rebuilt: bool,
}

/// The histories that have a partition's evicted records.
enum Found<'a> {
    None,
    One(&'a Archive),
    /// The newest has deleted them, and the metadata need not or must not learn of that.
    Deleted,
    /// These points differ from each other or from the log, and none is known to be its own.
    Several(Vec<u64>),
}

/// The contents of the handover with `number`: the archives of the cluster's tiered partitions, in the bucket whose `newest` root that
/// is. The metadata learns of those that it has forgotten. Errors: `Rejected` if the bucket lacks any evicted records.
pub(crate) async fn inherit(
    context: &Arc<Context>,
    image: &Image,
    newest: Option<&Root>,
    number: u64,
) -> Result<Contents> {
    let Histories { mut own, earlier, later, unknown, abandoned, is_rebuilt } =
        Histories::find(context, image, newest).await?;
    own.archives.retain(|key, archive| archive.tier.is_some() && image.partition(key.0, key.1).is_some());
    let forgotten = if later.is_empty() { unknown.as_slice() } else { &later };
    let (tiered_later, tiered_before) = (tiered_in(forgotten), tiered_in(&abandoned));
    if tiered_later.is_empty() && tiered_before.is_empty() && !image.topics.iter().any(|topic| topic.is_tiered()) {
        return Ok(Contents::default());
    }

    let (local_starts, mut lacking) = (local_starts(context, image).await?, Vec::new());
    for topic in image.topics.iter() {
        for (index, _) in topic.indexed_partitions() {
            let (key, recorded) =
                (PartitionKey(topic.topic_id, index), topic.log_starts.get(&index).map(|it| it.offset));
            let is_in_doubt = local_starts.get(&key).is_some_and(|start| start.is_in_doubt);
            let roots = match (recorded, tiered_later.contains(&key)) {
                (Some(_), _) => Vec::from_iter(&later),
                (None, true) if is_rebuilt => Vec::from_iter(abandoned.iter().chain(forgotten)),
                (None, true) => Vec::from_iter(forgotten),
                // A cluster that was restored from this one may have taken the bucket over.
                (None, false) if is_in_doubt && tiered_before.contains(&key) => Vec::from_iter(&abandoned),
                (None, false) => continue,
            };

            let name = format!("{}-{index}", topic.name);
            let log = local_starts
                .get(&key)
                .ok_or_else(|| Error::Unavailable(format!("the tiered partition {name} has no leader")))?;
            let local_start = log.offset;
            if recorded >= Some(local_start) || own.archives.get(&key).is_some_and(|it| it.reaches(local_start)) {
                continue;
            }

            // The comparison costs a download, which a bucket with one history can spare.
            let own_crc = log.last_crc.filter(|_| newest.is_some_and(|root| root.catalog.last_handover > 1));
            let found = match later_archive(context, &roots, log, own_crc, recorded.is_some()).await? {
                Found::None => earlier_archive(context, &earlier, log, recorded).await?,
                found => found,
            };
            match found {
                Found::Deleted => {}
                Found::One(archive) => {
                    let empty = Archive::empty(local_start, number, context.parts.clock.wall());
                    let start = archive.offsets.start.min(local_start);
                    own.archives.insert(key, evicted_part(context.bucket()?, Some(archive), start, empty).await?);
                }
                // Its start stays in doubt, so its consumers wait, and the points are kept.
                Found::Several(_) if recorded.is_none() => {}
                Found::Several(points) => {
                    return Err(Error::Rejected(format!(
                        "the records of {name} before offset {local_start} may be those of a copy of this cluster (points: {}): restore \
                         the right point with `ottla cluster restore --point N`, or delete those records with `ottla topic \
                         delete-records`",
                        first_few(&points)
                    )));
                }
                Found::None => lacking.push(format!("{name} before offset {local_start}")),
            }
        }
    }
    if !lacking.is_empty() {
        return Err(Error::Rejected(format!(
            "{} lacks evicted records of {}: check bucket.url and any mount behind it, and put all objects of the former bucket \
             there; only if they are lost for good, save the older records with `ottla topic restore TOPIC --as NAME` and delete the \
             rest with `ottla topic delete-records`",
            context.bucket()?.url,
            first_few(&lacking)
        )));
    }

    // Each leader compares its log with the archive.
    own.archives.values_mut().for_each(|archive| archive.leader_epoch = LeaderEpoch::NONE);
    own.drop_unused_packs();
    let moves = Vec::from_iter(own.archives.iter().map(|(&PartitionKey(topic_id, partition), archive)| LogStartMove {
        topic_id,
        partition,
        change: LogStartChange::Inherit(archive.offsets.start),
    }));
    if !moves.is_empty() {
        context.alter(AlterBackup::MoveLogStarts(moves)).await?;
    }
    Ok(Contents { archives: own.archives, packs: own.packs, ..Contents::default() })
}

impl Histories {
    async fn find(context: &Context, image: &Image, newest: Option<&Root>) -> Result<Histories> {
        let Some(newest @ Root { catalog, .. }) = newest else { return Ok(Histories::default()) };
        let (backup, drilled) = (&image.backup, context.parts.config.live().get().storage.recovered_point);
        let known = backup.announced.iter().rev().chain(&backup.confirmed).map(|id| (id.number, Some(*id)));
        let mut own = None;
        for (number, id) in known.chain(drilled.filter(|_| backup.confirmed.is_none()).map(|it| (it, None))) {
            if own.is_none() && catalog.retains(number) {
                own = read(context, number).await?.filter(|root| id.is_none_or(|id| id == root.summary.root));
            }
        }

        // Metadata that was rebuilt knows no root.
        let confirmed = backup.confirmed.map(|root| root.number);
        let (mut later, mut abandoned) = (Vec::new(), Vec::new());
        for (&number, reason) in &catalog.kept {
            if confirmed.is_some_and(|confirmed| confirmed < number.min(catalog.last_handover)) {
                later.extend(read(context, number).await?);
            } else if matches!(reason, Kept::Abandoned) {
                abandoned.extend(read(context, number).await?);
            }
        }
        // Behind a handover, the newest root can only be checked against an earlier one.
        let is_linked =
            confirmed.is_none_or(|number| number >= catalog.last_handover) || own.is_some() || !later.is_empty();
        later.extend((is_linked && Some(newest.number()) > confirmed).then(|| newest.clone()));

        // Another cluster that was restored from this one has the same partitions, but other records behind its point.
        let of_cluster = |roots: Vec<Root>| {
            let own = roots.into_iter().filter(|root| Some(root.summary.cluster_id) == image.cluster_id);
            Vec::from_iter(own.map(|root| root.contents))
        };
        let later = of_cluster(later);
        let is_unknown = own.is_none() && later.is_empty() && may_have_lost_track(context, image, newest);
        let has_lost_own = own.is_none() && Some(newest.number()) <= confirmed;
        Ok(Histories {
            is_rebuilt: own.is_none() && (confirmed.is_none() || is_unknown),
            own: own.map(|root| root.contents).unwrap_or_default(),
            earlier: if has_lost_own { newest.contents.clone() } else { Contents::default() },
            later,
            unknown: is_unknown.then(|| newest.contents.clone()),
            abandoned: of_cluster(abandoned),
        })
    }
}

/// True if a rebuild has changed the cluster id, or the cluster has since written to a wrong bucket, and no copy can have written `newest`.
fn may_have_lost_track(context: &Context, image: &Image, newest: &Root) -> bool {
    let has_one_history = newest.catalog.last_handover <= 1;
    let is_own_and_earlier = Some(newest.summary.cluster_id) == image.cluster_id
        && image.backup.newest_point_at > Some(newest.summary.timestamp);
    context.parts.config.live().get().storage.deletion_paused && (has_one_history || is_own_and_earlier)
}

fn tiered_in(roots: &[Contents]) -> BTreeSet<PartitionKey> {
    let archives = roots.iter().flat_map(|contents| &contents.archives);
    archives.filter(|(_, archive)| archive.tier.is_some()).map(|(key, _)| *key).collect()
}

/// `None` if the root is missing or corrupt.
async fn read(context: &Context, number: u64) -> Result<Option<Root>> {
    match context.bucket()?.root(number).await {
        Err(Error::Damaged { .. }) => Ok(None),
        root => root.map(Some),
    }
}

pub(crate) async fn own_local_starts(context: &Context) -> Vec<LocalStart> {
    let replicas = context.parts.partitions.replicas().all();
    context.on_worker(move || replicas.iter().map(local_start_of).collect()).await
}

/// Blocks.
fn local_start_of(replica: &Arc<Partition>) -> LocalStart {
    let evicted = replica.evicted_offsets();
    LocalStart {
        key: PartitionKey::of(replica),
        offset: evicted.end,
        leads: replica.leader_epoch().is_ok(),
        is_in_doubt: replica.is_start_in_doubt(),
        has_evicted: replica.has_evicted(),
        last_crc: if evicted.is_empty() { None } else { replica.log().last_evicted().ok().flatten() },
    }
}

/// The leader of each partition that has one, with the highest local start of its replicas.
async fn local_starts(context: &Arc<Context>, image: &Image) -> Result<BTreeMap<PartitionKey, LocalStart>> {
    let mut replicas = Vec::new();
    for broker in image.brokers.unfenced() {
        replicas.extend(steps::take::<Vec<LocalStart>>(context, broker.broker_id, Step::LocalStarts).await?);
    }

    let mut highest = BTreeMap::from_iter(replicas.iter().filter(|it| it.leads).map(|it| (it.key, *it)));
    for LocalStart { key, offset, has_evicted, last_crc, .. } in replicas {
        if let Some(highest) = highest.get_mut(&key) {
            (highest.offset, highest.last_crc) = (highest.offset, highest.last_crc).max((offset, last_crc));
            highest.has_evicted |= has_evicted;
        }
    }
    Ok(highest)
}

/// The newest of the `later` archives that reach the local start. Unless a log start `is_recorded`, the newest will do, whose gap is
/// reported. If their last batches before it differ, only one with `own_crc` counts.
async fn later_archive<'a>(
    context: &Arc<Context>,
    later: &[&'a Contents],
    &LocalStart { key, offset: local_start, has_evicted, .. }: &LocalStart,
    own_crc: Option<u32>,
    is_recorded: bool,
) -> Result<Found<'a>> {
    let tiered =
        Vec::from_iter(later.iter().copied().filter(|it| it.archives.get(&key).is_some_and(|it| it.tier.is_some())));
    let reaching = Vec::from_iter(tiered.iter().filter(|it| it.archives[&key].reaches(local_start)));

    let mut last_batches = Vec::new();
    for contents in reaching.iter().filter(|_| reaching.len() > 1 || own_crc.is_some()) {
        let crc = crc_before(context, contents, key, local_start).await?;
        last_batches.extend(crc.map(|crc| (crc, &contents.archives[&key])));
    }
    if BTreeSet::from_iter(last_batches.iter().map(|(crc, _)| *crc).chain(own_crc)).len() > 1 {
        return Ok(match last_batches.iter().rfind(|(crc, _)| Some(*crc) == own_crc) {
            Some((_, own)) => Found::One(own),
            None => Found::Several(reaching.iter().filter_map(|it| it.point).collect()),
        });
    }

    let Some(&newest) = reaching.last().copied().or(tiered.last().filter(|_| !is_recorded)) else {
        return Ok(Found::None);
    };
    let has_deleted = |contents: &Contents| contents.archives[&key].offsets.start >= local_start;
    // While another history has the records, a copy may have deleted them.
    let ends_doubt = has_evicted && reaching.iter().all(|it| has_deleted(it));
    let is_needed = is_recorded || ends_doubt || !has_deleted(newest);
    Ok(if is_needed { Found::One(&newest.archives[&key]) } else { Found::Deleted })
}

/// The archive in `earlier`, if it has all evicted records from the `recorded` log start on. The bucket may have gone back to a history
/// that the cluster has left, so the log's last evicted batch has to be there.
async fn earlier_archive<'a>(
    context: &Arc<Context>,
    earlier: &'a Contents,
    &LocalStart { key, offset: local_start, last_crc, .. }: &LocalStart,
    recorded: Option<Offset>,
) -> Result<Found<'a>> {
    let is_whole = |it: &&Archive| Some(it.offsets.start) <= recorded && it.reaches(local_start);
    let Some(archive) = earlier.archives.get(&key).filter(is_whole) else { return Ok(Found::None) };

    let is_own = last_crc.is_some() && crc_before(context, earlier, key, local_start).await? == last_crc;
    Ok(if is_own { Found::One(archive) } else { Found::None })
}

/// The checksum of the batch that has the offset before `end`, if the archive has one.
async fn crc_before(
    context: &Arc<Context>,
    contents: &Contents,
    key: PartitionKey,
    end: Offset,
) -> Result<Option<u32>> {
    let blocks: Vec<_> = scan(context, contents, [(key, end + -1..end)].into(), &[]).await?.try_concat().await?;
    let mut all = blocks.into_iter().flat_map(|(_, bytes)| batches(bytes).map_while(Result::ok));
    // That of another history may reach beyond `end`.
    let last = all.find(|batch| batch.header().base_offset < end && end <= batch.header().next_offset());
    Ok(last.map(|batch| batch.header().crc))
}
