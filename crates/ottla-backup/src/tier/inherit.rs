//! Carries the evicted records across a takeover, after which brokers upload only what they have.
//!
//! A copy of the cluster's disks may have written other records at the same offsets. So the root that the metadata knows comes first. A
//! later one counts only if the disks are newer than the metadata, and only if no other history in the bucket contradicts it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_admin::text::first_few;
use ottla_base::{LeaderEpoch, Offset};
use ottla_metadata::{AlterBackup, Image, LogStartChange, LogStartMove};
use ottla_records::batches;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Contents, PartitionKey, Root};
use crate::scan::scan;
use crate::steps::{self, Step};
use crate::upload::evicted_part;

/// The local start of a replica, and true if it leads.
type LocalStart = (PartitionKey, Offset, bool);

/// The roots that may have a partition's evicted records.
#[derive(Default)]
struct Histories {
    /// The contents of the last one that the metadata knows, if that has not expired.
    own: Contents,
    /// The ends of the histories that may continue it, the oldest first.
    later: Vec<Contents>,
    /// Without either, the newest root if a rebuild may have lost track of it. It only counts for partitions without a log start.
    unknown: Option<Contents>,
}

/// The contents of the handover with `number`: the archives of the cluster's tiered partitions, in the bucket whose `newest` root that
/// is. The metadata learns of those that it has forgotten. Errors: `Rejected` if the bucket lacks any evicted records.
pub(crate) async fn inherit(
    context: &Arc<Context>,
    image: &Image,
    newest: Option<&Root>,
    number: u64,
) -> Result<Contents> {
    let Histories { mut own, later, unknown } = Histories::find(context, image, newest).await?;
    own.archives.retain(|key, archive| archive.tier.is_some() && image.partition(key.0, key.1).is_some());
    let forgotten = if later.is_empty() { unknown.as_slice() } else { &later };
    let archives = forgotten.iter().flat_map(|contents| &contents.archives);
    let tiered_later = BTreeSet::from_iter(archives.filter(|(_, it)| it.tier.is_some()).map(|(key, _)| *key));
    if tiered_later.is_empty() && !image.topics.iter().any(|topic| topic.is_tiered()) {
        return Ok(Contents::default());
    }

    let (local_starts, mut lacking) = (local_starts(context, image).await?, Vec::new());
    for topic in image.topics.iter() {
        for (index, _) in topic.indexed_partitions() {
            let (key, recorded) =
                (PartitionKey(topic.topic_id, index), topic.log_starts.get(&index).map(|it| it.offset));
            if recorded.is_none() && !tiered_later.contains(&key) {
                continue;
            }

            let name = format!("{}-{index}", topic.name);
            let local_start = *local_starts
                .get(&key)
                .ok_or_else(|| Error::Unavailable(format!("the tiered partition {name} has no leader")))?;
            if recorded >= Some(local_start) || own.archives.get(&key).is_some_and(|it| it.reaches(local_start)) {
                continue;
            }
            let roots = if recorded.is_some() { &later } else { forgotten };
            match later_archive(context, roots, (key, &name), local_start, recorded.is_some()).await? {
                Some(archive) if recorded.is_none() && archive.offsets.start >= local_start => {}
                Some(archive) => {
                    let empty = Archive::empty(local_start, number, context.parts.clock.wall());
                    let start = archive.offsets.start.min(local_start);
                    own.archives.insert(key, evicted_part(context.bucket()?, Some(archive), start, empty).await?);
                }
                None => lacking.push(format!("{name} before offset {local_start}")),
            }
        }
    }
    if !lacking.is_empty() {
        return Err(Error::Rejected(format!(
            "{} lacks evicted records of {}: copy all objects of the former bucket there, or save the older ones with `ottla topic \
             restore TOPIC --as NAME` and delete the rest with `ottla topic delete-records`",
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
        let mut later = Vec::new();
        if let Some(confirmed) = confirmed.filter(|number| *number < catalog.last_handover) {
            for number in catalog.kept.keys().filter(|number| **number > confirmed) {
                later.extend(read(context, *number).await?);
            }
        }
        // Behind a handover, the newest root can only be checked against an earlier one.
        let is_linked =
            confirmed.is_none_or(|number| number >= catalog.last_handover) || own.is_some() || !later.is_empty();
        later.extend((is_linked && Some(newest.number()) > confirmed).then(|| newest.clone()));

        // Another cluster that was restored from this one has the same partitions, but other records behind its point.
        later.retain(|root| Some(root.summary.cluster_id) == image.cluster_id);
        let is_unknown = own.is_none() && later.is_empty() && may_have_lost_track(context, image, newest);
        Ok(Histories {
            own: own.map(|root| root.contents).unwrap_or_default(),
            later: later.into_iter().map(|root| root.contents).collect(),
            unknown: is_unknown.then(|| newest.contents.clone()),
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

/// `None` if the root is missing or corrupt.
async fn read(context: &Context, number: u64) -> Result<Option<Root>> {
    match context.bucket()?.root(number).await {
        Err(Error::Damaged { .. }) => Ok(None),
        root => root.map(Some),
    }
}

pub(crate) fn own_local_starts(context: &Context) -> Vec<LocalStart> {
    let replicas = context.parts.partitions.replicas().all();
    replicas.iter().map(|it| (PartitionKey::of(it), it.log().log_start_offset(), it.leader_epoch().is_ok())).collect()
}

/// The highest local start of each partition that has a leader.
async fn local_starts(context: &Arc<Context>, image: &Image) -> Result<BTreeMap<PartitionKey, Offset>> {
    let mut replicas = Vec::new();
    for broker in image.brokers.unfenced() {
        replicas.extend(steps::take::<Vec<LocalStart>>(context, broker.broker_id, Step::LocalStarts).await?);
    }

    let mut highest =
        BTreeMap::from_iter(replicas.iter().filter(|(.., leads)| *leads).map(|(key, start, _)| (*key, *start)));
    for (key, start, _) in replicas {
        highest.entry(key).and_modify(|highest| *highest = start.max(*highest));
    }
    Ok(highest)
}

/// The newest of the `later` archives that reach `local_start`. Unless it `must_reach` that, the newest will do, whose gap is reported.
async fn later_archive<'a>(
    context: &Arc<Context>,
    later: &'a [Contents],
    (key, name): (PartitionKey, &str),
    local_start: Offset,
    must_reach: bool,
) -> Result<Option<&'a Archive>> {
    let tiered = Vec::from_iter(later.iter().filter(|it| it.archives.get(&key).is_some_and(|it| it.tier.is_some())));
    let reaching = Vec::from_iter(tiered.iter().filter(|it| it.archives[&key].reaches(local_start)));

    let mut last_batches = Vec::new();
    for contents in reaching.iter().filter(|_| reaching.len() > 1) {
        last_batches.extend(crc_before(context, contents, key, local_start).await?);
    }
    if last_batches.windows(2).any(|pair| pair[0] != pair[1]) {
        let points = Vec::from_iter(reaching.iter().filter_map(|it| it.point));
        return Err(Error::Rejected(format!(
            "the points {} have different records of {name} before offset {local_start}, and the metadata knows none of them: restore \
             the right one with `ottla cluster restore --point N`, or give those records up with `ottla topic delete-records`",
            first_few(&points)
        )));
    }
    Ok(reaching.last().copied().or(tiered.last().filter(|_| !must_reach)).map(|contents| &contents.archives[&key]))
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
    Ok(all.find(|batch| batch.header().next_offset() == end).map(|batch| batch.header().crc))
}
