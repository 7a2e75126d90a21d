//! Restores. One is a record in the metadata, so it continues after any restart, and without its operator.
//!
//! ```text
//!   plan ► begin ► every replica downloads its log ► take the bucket over ► one metadata entry creates everything ► brokers install
//! ```
//!
//! - `plan.rs`: chooses the point. `caveats.rs`: what it does not bring back. `download.rs`: fills the logs of one broker.
//! - `emptiness.rs`: rejects a restore of nothing. `decisions.rs`: the results of the transactions that are open in a single topic.

mod caveats;
mod decisions;
mod download;
mod emptiness;
mod plan;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_admin::backup::{RestorePlan, RestoreProgress, RestoreRequest};
use ottla_base::{BrokerEpoch, BrokerId, Uuid};
use ottla_metadata::{AlterBackup, Import, Restore, RestoreScope};
use ottla_net::timer;

pub(crate) use self::download::{clean_up, download};
pub(crate) use self::plan::plan;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::ObjectName;
use crate::listing::Listing;
use crate::messages::{Download, Step};
use crate::{points, steps};

/// The time between two looks at the brokers, and the same after a failure.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn begin(context: &Arc<Context>, request: &RestoreRequest) -> Result<RestorePlan> {
    let (mut plan, mut restore) = plan(context, request).await?;
    if plan.resumed {
        return Ok(plan);
    }

    if let RestoreScope::Cluster { is_drill: false, .. } = restore.scope {
        context.bucket()?.probe().await?;
    }
    // The list is fixed now, so that all replicas lack the same records.
    if request.skips_corrupt {
        for object in points::verify(context, Some(restore.root.number)).await?.damaged {
            restore.skipped.extend(ObjectName::parse(&object.key).map(|name| name.id));
            plan.warnings
                .push(format!("skipping object {}, which {} and had {}", object.key, object.fault, object.content));
        }
    }
    context.alter(AlterBackup::BeginRestore(restore)).await?;
    Ok(plan)
}

pub(crate) async fn cancel(context: &Context) -> Result<()> {
    let image = context.alter(AlterBackup::Read).await?;
    let restore = image.backup.restore.as_ref().ok_or_else(|| Error::Rejected("no restore is running".to_owned()))?;
    context.alter(AlterBackup::CancelRestore(restore.id)).await.map(drop)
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

pub(crate) fn download_of(context: &Context, restore_id: Uuid) -> Result<Download> {
    context.bucket()?;
    Ok(Some(context.restore.lock().download.clone()).filter(|it| it.restore_id == restore_id).unwrap_or_default())
}

pub(crate) fn progress(context: &Context, restore: &Restore) -> RestoreProgress {
    let (mut progress, known) = (initial_progress(restore), context.restore.lock().progress.clone());
    if let Err(error) = context.bucket() {
        (progress.delays, progress.stuck) = (vec![error.to_string()], true);
    }
    if known.id == progress.id { known } else { progress }
}

fn initial_progress(restore: &Restore) -> RestoreProgress {
    let topic = if let RestoreScope::Topic { name, .. } = &restore.scope { Some(name.to_string()) } else { None };
    RestoreProgress { id: restore.id.to_string(), point: restore.root.number, topic, ..RestoreProgress::default() }
}

/// Follows the downloads, and ends the restore when all are ready.
pub(crate) async fn finish(context: Arc<Context>, restore: Restore) {
    // A broker that does not respond keeps its share of the progress.
    let mut sizes = vec![(0, 0); restore.brokers.len()];
    loop {
        let ask = |broker_id| steps::take::<Download>(&context, broker_id, Step::Download { restore_id: restore.id });
        let downloads = join_all(restore.brokers.iter().map(|broker| ask(broker.broker_id))).await;

        let (mut progress, mut ready) = (initial_progress(&restore), Vec::new());
        for ((broker, download), size) in restore.brokers.iter().zip(downloads).zip(&mut sizes) {
            match download {
                Ok(download) => {
                    *size = (download.done_bytes, download.total_bytes.max(size.1));
                    ready.extend(download.ready_in.map(|epoch| (broker.broker_id, epoch)));
                    progress.delays.extend(download.delay.map(|delay| format!("broker {}: {delay}", broker.broker_id)));
                    progress.stuck |= download.is_stuck;
                }
                Err(error) => {
                    progress.delays.push(error.to_string());
                    progress.stuck |= error.is_problem();
                }
            }
            progress.done_bytes += size.0;
            progress.total_bytes += size.1;
        }

        if ready.len() == restore.brokers.len() {
            let Err(error) = Box::pin(import(&context, &restore, ready)).await else { return };
            progress.delays.push(error.to_string());
        }
        let pause = if progress.delays.is_empty() { POLL_INTERVAL } else { RETRY_INTERVAL };
        context.restore.lock().progress = progress;
        timer::sleep(pause).await;
    }
}

async fn import(context: &Arc<Context>, restore: &Restore, broker_epochs: Vec<(BrokerId, BrokerEpoch)>) -> Result<()> {
    let (bucket, image) = (context.bucket()?, context.alter(AlterBackup::Read).await?);
    if image.backup.restore.as_ref() != Some(restore) {
        return Ok(());
    }
    image.check_restore_target(&restore.scope).map_err(Error::Rejected)?;

    let point = bucket.same_root(restore.root).await?;
    let newest = match restore.scope {
        RestoreScope::Cluster { is_drill: false, .. } => {
            Some(points::take_over(context, &image, Some(&point).filter(|_| restore.skipped.is_empty())).await?)
        }
        _ => Listing::read(bucket).await?.newest,
    };
    let issued = newest.as_ref().unwrap_or(&point).catalog.issued;
    let (snapshot, now) = (point.snapshot()?, context.parts.clock.wall());
    let import = Import { restore_id: restore.id, snapshot, issued, broker_epochs, now };
    context.alter(AlterBackup::FinishRestore(import)).await.map(drop)
}
