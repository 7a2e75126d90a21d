//! One round: from the newest root and the leaders' uploads to the next root.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_admin::text::first_few;
use ottla_base::{BrokerId, Offset};
use ottla_metadata::RootId;

use super::cut::{ClusterCut, cut_cluster};
use super::sharing::share_chunks;
use super::sweep::{self, Sweeper};
use super::{fork, publish};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Catalog, Contents, DeletedTopic, Kept, PartitionKey, Root, RootKind, Summary};
use crate::messages::{BACKLOG, Order, Report, Step};
use crate::state::Point;
use crate::steps;

/// The most causes of a partial point that are reported.
const DELAYS_MAX: usize = 5;

/// One attempt at the root after `base`.
struct Round<'a> {
    context: &'a Arc<Context>,
    base: Root,
    cut: ClusterCut,
    /// The points that are no longer to be kept.
    released: &'a [u64],
    sweeper: &'a mut Sweeper,
}

/// Writes the next root, in which the points `released` are no longer kept. Nobody waits for one that `is_routine`.
pub(super) async fn run(
    context: &Arc<Context>,
    released: &[u64],
    is_routine: bool,
    sweeper: &mut Sweeper,
) -> Result<Point> {
    let newest = publish::newest_own_root(context).await;
    if let Err(Error::Conflict(_)) = newest {
        sweeper.stop();
    }
    let mut base = newest?;
    let cut = cut_cluster(context).await?;
    base.catalog.retention_ms = retention_ms(&base.catalog, &cut);
    context.rounds.findings.lock().catalog = Some(base.catalog.clone());

    let mut round = Round { context, base, cut, released, sweeper };
    let point = round.write_point(is_routine).await;
    if point.as_ref().is_err_and(Error::is_problem) {
        round.free_space().await;
    }
    point
}

impl Round<'_> {
    async fn write_point(&mut self, is_routine: bool) -> Result<Point> {
        self.context.bucket()?.probe().await?;
        let report = upload_all(self.context, &self.base, &mut self.cut, is_routine).await;
        self.check_progress(&report)?;

        let has_backlog = report.outdated.values().any(|cause| cause == BACKLOG);
        let mut catalog = next_catalog(&self.base, &self.cut, &report, self.released)?;
        catalog.interval_ms = Some(self.context.interval_ms());
        let (contents, delays) = next_contents(self.context, &self.base, &self.cut, report);
        let id = RootId { number: self.base.number() + 1, id: self.context.new_id() };
        let summary = summarize(id, &self.cut, &contents);
        if summary.kind == RootKind::Complete {
            catalog.newest_complete = Some(summary);
        }

        let mandate = if self.wants_sweep(&catalog) { sweep::expire(self.context, &mut catalog).await } else { None };
        let mut root = Root { summary, catalog, contents };
        Box::pin(share_chunks(self.context, &self.cut.image, &self.base, &mut root)).await;
        publish::publish(self.context, Some(self.base.summary.root), &root).await?;
        on_published(self.context, &self.base, &root);

        let described = root.catalog.describe(&summary);
        if let Some(mandate) = mandate {
            self.sweeper.start(self.context, root, mandate);
        }
        Ok(Point { described, delays, has_backlog })
    }

    /// Errors: a broker has failed, and the root would have nothing new.
    fn check_progress(&self, report: &Report) -> Result<()> {
        let has_news = !report.archives.is_empty() || !self.released.is_empty() || self.cut.image.topics.is_empty();
        match self.cut.failures.values().next() {
            Some(failure) if !has_news => Err(failure.clone()),
            _ => Ok(()),
        }
    }

    fn wants_sweep(&self, catalog: &Catalog) -> bool {
        let is_requested = std::mem::take(&mut self.context.rounds.findings.lock().wants_sweep);
        is_requested
            || !self.released.is_empty()
            || self.sweeper.is_ahead_of(catalog)
            || self.sweeper.is_due(self.context, catalog)
    }

    /// Sweeps without a new root, because the bucket may be too full for one.
    async fn free_space(mut self) {
        if self.sweeper.is_due(self.context, &self.base.catalog)
            && let Some(mandate) = sweep::expire(self.context, &mut self.base.catalog).await
        {
            self.sweeper.start(self.context, self.base, mandate);
        }
    }
}

/// Neither a line that has vanished from a file nor a broker that is down shortens the retention.
fn retention_ms(catalog: &Catalog, cut: &ClusterCut) -> u64 {
    let former = (cut.retentions.len() < cut.image.brokers.len()).then_some(catalog.retention_ms);
    cut.retentions.values().copied().fold(former, Ord::max).unwrap_or(catalog.retention_ms)
}

/// The merged reports. A broker that fails joins the failures of `cut`.
async fn upload_all(context: &Arc<Context>, base: &Root, cut: &mut ClusterCut, is_routine: bool) -> Report {
    let topics = cut.image.topics.iter().filter(|topic| context.is_left_out(&cut.image, topic));
    let left_out = BTreeSet::from_iter(topics.map(|topic| topic.topic_id));
    let damage = context.rounds.findings.lock().damage.clone();
    let uploads = cut.led.iter().map(|(broker_id, partitions)| {
        let (partitions, left_out, damage) = (partitions.clone(), left_out.clone(), damage.clone());
        let order = Order {
            cut_id: cut.cut_id,
            base: base.summary.root,
            now: cut.timestamp,
            partitions,
            left_out,
            damage,
            is_routine,
        };
        upload(context, *broker_id, order)
    });
    let reports = join_all(uploads).await;

    let mut merged = Report::default();
    for (broker_id, report) in cut.led.keys().zip(reports) {
        match report {
            Ok(report) => merged.merge(report),
            Err(error) => drop(cut.failures.insert(*broker_id, error)),
        }
    }
    merged
}

async fn upload(context: &Arc<Context>, broker_id: BrokerId, order: Order) -> Result<Report> {
    let report: Report = steps::take(context, broker_id, Step::Upload(order)).await?;
    // A copy of the bucket has the same root.
    if let Some(sample) = report.sample.filter(|_| broker_id != context.broker_id()) {
        context.bucket()?.get(&sample.key(), Some(0..1)).await.map_err(|error| match error {
            Error::Damaged { .. } => {
                Error::Rejected(format!("broker {broker_id} writes to another bucket: check its bucket.url"))
            }
            other => other,
        })?;
    }
    Ok(report)
}

/// Also returns the causes for which partitions are outdated. Those keep the archives of `base`.
fn next_contents(context: &Context, base: &Root, cut: &ClusterCut, mut report: Report) -> (Contents, Vec<Error>) {
    let number = base.number() + 1;
    let mut contents = Contents { point: Some(number), ..Contents::default() };
    let (mut delays, mut by_cause) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for topic in cut.image.topics.iter() {
        let is_left_out = context.is_left_out(&cut.image, topic);
        for (index, partition) in topic.indexed_partitions() {
            let key = PartitionKey(topic.topic_id, index);
            let empty = || cut.new.contains(&key).then(|| Archive::empty(Offset::ZERO, number, cut.timestamp));
            let archive = report.archives.remove(&key).or_else(empty);
            let is_current = archive.is_some() && !report.outdated.contains_key(&key);
            contents.archives.extend(archive.or_else(|| base.contents.archives.get(&key).cloned()).map(|it| (key, it)));
            if is_current || is_left_out {
                continue;
            }

            let name = format!("{}-{index}", topic.name);
            contents.outdated.push(name.clone());
            match partition.leader.map(|leader| cut.failures.get(&leader)) {
                Some(Some(failure)) if delays.contains(failure) => {}
                Some(Some(failure)) => delays.push(failure.clone()),
                Some(None) => {
                    let cause = report
                        .outdated
                        .get(&key)
                        .map_or("the leader is new, or lacks in-sync replicas", String::as_str);
                    by_cause.entry(cause).or_default().push(name);
                }
                None => by_cause.entry("there is no leader").or_default().push(name),
            }
        }
    }

    contents.packs = [&base.contents.packs[..], &report.packs].concat();
    contents.drop_unused_packs();
    contents.set_metadata(&cut.image);

    delays.extend(by_cause.iter().map(|(cause, names)| Error::Log(format!("{}: {cause}", first_few(names)))));
    delays.sort_by_key(|delay| !delay.is_problem());
    delays.truncate(DELAYS_MAX);
    (contents, delays)
}

fn next_catalog(base: &Root, cut: &ClusterCut, report: &Report, released: &[u64]) -> Result<Catalog> {
    let image = &cut.image;
    let mut catalog = base.catalog.clone();
    catalog.issued = catalog.issued.max(image.issued_ids());
    catalog.kept.retain(|number, _| !released.contains(number));
    fork::follow(&mut catalog, base, cut);

    // The base is the last point that has the records which leaders have lost.
    if let Some(point) = base.contents.point
        && !report.with_losses.is_empty()
    {
        let names = report.with_losses.iter().filter_map(|key| key.name_in(image));
        catalog.kept.insert(point, Kept::LostRecords(names.collect()));
    }

    let is_deleted = |topic_id| image.topics.by_id(topic_id).is_none();
    if base.contents.archives.keys().any(|key| is_deleted(key.0))
        && let Some(point) = base.contents.point.min(catalog.newest_complete.map(|it| it.root.number))
    {
        for topic in base.image()?.topics.iter().filter(|topic| is_deleted(topic.topic_id)) {
            catalog.deleted_topics.push(DeletedTopic { name: topic.name.clone(), point });
        }
    }
    Ok(catalog)
}

fn summarize(root: RootId, cut: &ClusterCut, contents: &Contents) -> Summary {
    Summary {
        root,
        kind: if contents.outdated.is_empty() { RootKind::Complete } else { RootKind::Partial },
        timestamp: cut.timestamp,
        cluster_id: cut.image.cluster_id.unwrap_or_default(),
        topics: cut.image.topics.len(),
        partitions: cut.image.topics.iter().map(|topic| topic.partitions.len()).sum(),
        bytes: contents.archives.values().map(Archive::bytes).sum(),
    }
}

fn on_published(context: &Context, base: &Root, root: &Root) {
    for (point, kept) in root.catalog.kept.iter().filter(|(point, _)| !base.catalog.kept.contains_key(point)) {
        if let Kept::LostRecords(partitions) = kept {
            let partitions = first_few(partitions);
            tracing::error!(
                code = "backup-has-lost-records",
                point,
                partitions,
                "kept a restore point whose records the cluster has lost"
            );
        }
    }

    let mut findings = context.rounds.findings.lock();
    findings.catalog = Some(root.catalog.clone());
    findings.damage.retain(|damage| damage.affects(&root.contents));
}
