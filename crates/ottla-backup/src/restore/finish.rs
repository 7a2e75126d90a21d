//! The coordinator's part in a restore. It follows the downloads, and ends the restore when all are ready or one has to give way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_admin::backup::RestoreProgress;
use ottla_base::{BrokerEpoch, BrokerId};
use ottla_metadata::{AlterBackup, Import, ImportedSnapshot, Restore, RestoreScope};
use ottla_net::timer;

use super::download::needs_operator;
use super::empty_topics::{self, Removal};
use super::offsets::restore_offsets;
use super::queues::restore_queues;
use super::sharing;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::listing::Listing;
use crate::messages::{Download, Step};
use crate::{ownership, points, steps};

/// The time between two looks at the brokers, and the same after a failure.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The result of one look at the brokers.
#[derive(Default)]
struct Survey {
    progress: RestoreProgress,
    /// The brokers that have all their logs.
    ready: Vec<(BrokerId, BrokerEpoch)>,
    /// The disks that producers need.
    shortages: Vec<String>,
}

/// The sizes that a broker has last reported. One that does not respond keeps its share of the progress.
#[derive(Default)]
struct Share {
    done_bytes: u64,
    total_bytes: u64,
}

pub(crate) async fn finish(context: Arc<Context>, restore: Restore) {
    if let Removal::Cancelled = remove_empty_topics(&context, &restore).await {
        return;
    }

    if restore.shares_chunks {
        steps::hurry(&context, None).await;
    }

    let last_root = last_root(&context, &restore).await;
    let mut shares = BTreeMap::new();
    loop {
        let mut survey = survey(&context, &restore, &mut shares).await;
        match Box::pin(try_to_end(&context, &restore, last_root, &mut survey)).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => survey.progress.delays.push(error.to_string()),
        }

        let progress = survey.progress;
        let pause = if progress.delays.is_empty() { POLL_INTERVAL } else { RETRY_INTERVAL };
        context.restore.lock().progress = progress;
        timer::sleep(pause).await;
    }
}

/// The number of the bucket's last root, if `restore` leads to a takeover. A later root shows that the owner has run since.
async fn last_root(context: &Context, restore: &Restore) -> Option<u64> {
    let RestoreScope::Cluster { is_drill: false, .. } = restore.scope else { return None };
    loop {
        match async { context.bucket()?.root_numbers(restore.root.number).await }.await {
            Ok(numbers) => return Some(numbers.last().copied().unwrap_or(restore.root.number)),
            Err(error) => report_delay(context, restore, &error),
        }
        timer::sleep(RETRY_INTERVAL).await;
    }
}

fn report_delay(context: &Context, restore: &Restore, error: &Error) {
    let delays = vec![error.to_string()];
    context.restore.lock().progress =
        RestoreProgress { delays, stuck: needs_operator(error), ..initial_progress(restore) };
}

/// Returns true if the restore has ended.
async fn try_to_end(
    context: &Arc<Context>,
    restore: &Restore,
    last_root: Option<u64>,
    survey: &mut Survey,
) -> Result<bool> {
    if !survey.shortages.is_empty() {
        let progress = RestoreProgress { delays: survey.shortages.clone(), ..survey.progress.clone() };
        give_way(context, restore, progress).await?;
        return Ok(true);
    }
    if survey.ready.len() < restore.brokers.len() {
        return Ok(false);
    }

    // The topic must never exist without a root that keeps its evicted records from the sweep.
    if restore.shares_chunks
        && let Err(error) = sharing::check_shared(context, restore).await
    {
        survey.progress.stuck |= needs_operator(&error);
        return Err(error);
    }
    if let RestoreScope::Topic { .. } = restore.scope {
        let restored = Box::pin(restore_readers(context, restore)).await;
        restored.inspect_err(|error| survey.progress.stuck |= needs_operator(error))?;
    }
    import(context, restore, last_root, survey.ready.clone()).await?;
    Ok(true)
}

/// The readers of a single topic get their progress before it exists, or a running worker would get the finished jobs.
async fn restore_readers(context: &Arc<Context>, restore: &Restore) -> Result<()> {
    // The readers of a topic that has taken the name must stay as they are.
    context.image().check_restore_target(&restore.scope).map_err(Error::Unavailable)?;

    let root = context.bucket()?.same_root(restore.root).await?;
    let saved = root.image()?;
    for topic in restore.topics(&saved) {
        restore_queues(context, restore, &root, &saved, &topic).await?;
        restore_offsets(context, restore, &root, &saved, &topic).await?;
    }
    Ok(())
}

/// The progress of `restore`, as far as this broker knows it.
pub(crate) fn progress(context: &Context, restore: &Restore) -> RestoreProgress {
    let known = context.restore.lock().progress.clone();
    let initial = initial_progress(restore);
    match context.bucket() {
        _ if known.id == initial.id => known,
        Ok(_) => initial,
        Err(error) => RestoreProgress { delays: vec![error.to_string()], stuck: true, ..initial },
    }
}

/// Waits until the reachable brokers have this broker's metadata.
pub(crate) async fn wait_for_brokers(context: &Arc<Context>) -> Result<()> {
    let image = context.image();
    for broker in image.brokers.unfenced() {
        while steps::take(context, broker.broker_id, Step::HasApplied(image.metadata_offset)).await == Ok(false) {
            timer::sleep(POLL_INTERVAL / 10).await;
        }
    }
    Ok(())
}

fn initial_progress(restore: &Restore) -> RestoreProgress {
    let topic = if let RestoreScope::Topic { name, .. } = &restore.scope { Some(name.to_string()) } else { None };
    RestoreProgress { id: restore.id.to_string(), point: restore.root.number, topic, ..RestoreProgress::default() }
}

async fn remove_empty_topics(context: &Arc<Context>, restore: &Restore) -> Removal {
    loop {
        match Box::pin(empty_topics::remove(context, restore)).await {
            Ok(Removal::Done) => {
                // A broker that learned of both at once could take restored offsets for those of the removed topics.
                let _ = wait_for_brokers(context).await;
                return Removal::Done;
            }
            Ok(removal) => return removal,
            Err(error) => {
                let delays = vec![error.to_string()];
                context.restore.lock().progress =
                    RestoreProgress { delays, stuck: error.is_problem(), ..initial_progress(restore) };
            }
        }
        timer::sleep(RETRY_INTERVAL).await;
    }
}

async fn survey(context: &Arc<Context>, restore: &Restore, shares: &mut BTreeMap<BrokerId, Share>) -> Survey {
    let broker_ids = Vec::from_iter(restore.brokers.iter().map(|broker| broker.broker_id));
    let ask = |broker_id: &BrokerId| steps::take(context, *broker_id, Step::Download { restore_id: restore.id });
    let replies: Vec<Result<Download>> = join_all(broker_ids.iter().map(ask)).await;

    let mut survey = Survey { progress: initial_progress(restore), ..Survey::default() };
    for (broker_id, reply) in broker_ids.into_iter().zip(replies) {
        let share = shares.entry(broker_id).or_default();
        match reply {
            Ok(download) => {
                share.done_bytes = download.done_bytes;
                share.total_bytes = share.total_bytes.max(download.total_bytes);
                survey.on_reply(broker_id, download);
            }
            Err(error) => {
                survey.progress.delays.push(error.to_string());
                survey.progress.stuck |= error.is_problem();
            }
        }
        survey.progress.done_bytes += share.done_bytes;
        survey.progress.total_bytes += share.total_bytes;
    }
    survey
}

impl Survey {
    fn on_reply(&mut self, broker_id: BrokerId, download: Download) {
        self.ready.extend(download.ready_in.map(|broker_epoch| (broker_id, broker_epoch)));
        self.shortages.extend(download.shortage.map(|shortage| format!("on broker {broker_id}, {shortage}")));
        self.progress.delays.extend(download.delay.map(|delay| format!("broker {broker_id}: {delay}")));
        self.progress.stuck |= download.is_stuck;
    }
}

/// Cancels the restore, after which all brokers discard their downloads. Only the controller knows that it has not just finished.
async fn give_way(context: &Context, restore: &Restore, progress: RestoreProgress) -> Result<()> {
    let cause = progress.delays.join("; ");
    // This task ends as soon as the metadata has the cancellation.
    let former = context.restore.lock().cancelled.replace(progress);
    if former.is_none_or(|former| former.id != restore.id.to_string()) {
        tracing::warn!(code = "restore-gave-way", cause, "cancelling a restore, because producers need the disk space");
    }
    context.alter(AlterBackup::CancelRestore(restore.id)).await.map(drop)
}

async fn import(
    context: &Arc<Context>,
    restore: &Restore,
    last_root: Option<u64>,
    broker_epochs: Vec<(BrokerId, BrokerEpoch)>,
) -> Result<()> {
    let bucket = context.bucket()?;
    let image = context.alter(AlterBackup::Read).await?;
    if image.backup.restore.as_ref() != Some(restore) {
        return Ok(());
    }
    image.check_restore_target(&restore.scope).map_err(Error::Rejected)?;

    let point = bucket.same_root(restore.root).await?;
    let Listing { mut newest, last_number, .. } = Listing::read(bucket).await?;

    // A cluster that owns the bucket already has nobody to wait for.
    let mut foreign_root = last_root;
    if last_root.is_some() && ownership::has_written(context, last_number).await? {
        let continued = restore.keeps_tiers().then_some(&point);
        newest = Some(points::take_over(context, &image, continued, Some(last_number)).await?);
        foreign_root = None;
    }

    let issued = newest.as_ref().unwrap_or(&point).catalog.issued;
    let snapshot = match image.takes_large_changes() {
        true => ImportedSnapshot::Base64(point.contents.metadata.clone()),
        false => ImportedSnapshot::Bytes(point.snapshot()?),
    };
    let now = context.parts.clock.wall();
    let import = Import { restore_id: restore.id, snapshot, issued, broker_epochs, now, foreign_root };
    context.alter(AlterBackup::FinishRestore(import)).await.map(drop)
}
