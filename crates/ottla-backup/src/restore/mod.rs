//! Restores. One is a record in the metadata, so it continues after any restart, and without its operator.
//!
//! ```text
//!   plan ► begin ► every replica downloads its log ► one metadata entry creates everything ► brokers install ► await the bucket
//! ```
//!
//! - `search.rs`: finds the point, by the rules of `choice.rs`. `origin.rs`, `wholeness.rs`: check its writer and its objects.
//! - `plan.rs`: makes a restore of it. `emptiness.rs`: rejects a restore of nothing. `space.rs`: and one that does not fit.
//! - `caveats.rs`, `left_behind.rs`: what it does not bring back. `decisions.rs`: reads the coordinators' state at a point.
//! - `download.rs`: fills the logs of one broker. `filling.rs`: one of them. `leftovers.rs`: discards those that nobody needs.
//! - `finish.rs`: the coordinator's part. `sharing.rs`: spares a tiered topic the download of its evicted records.
//! - `queues.rs`, `offsets.rs`: the progress of a single topic's readers.
//! - `empty_topics.rs`: removes the empty topics of a cluster that is to be restored.

mod caveats;
mod choice;
mod decisions;
mod download;
mod emptiness;
mod empty_topics;
mod filling;
mod finish;
mod left_behind;
mod leftovers;
mod offsets;
mod origin;
mod plan;
mod queues;
mod search;
mod sharing;
mod space;
mod wholeness;

use std::sync::Arc;

use ottla_admin::backup::{RestorePlan, RestoreRequest};
use ottla_base::Uuid;
use ottla_metadata::{AlterBackup, RestoreScope};

pub(crate) use self::download::download;
pub(crate) use self::empty_topics::own_used_topics;
pub(crate) use self::finish::{finish, progress, wait_for_brokers};
pub(crate) use self::leftovers::clean_up;
pub(crate) use self::offsets::store_offsets;
pub(crate) use self::plan::plan;
pub(crate) use self::search::choose;
pub(crate) use self::space::own_disks;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::ObjectName;
use crate::messages::Download;
use crate::points;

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
    // A cluster that skips objects downloads the evicted records too.
    if !restore.skipped.is_empty() {
        let root = context.bucket()?.same_root(restore.root).await?;
        space::check_fit(context, &root, &restore).await?;
    }

    let image = context.alter(AlterBackup::BeginRestore(restore.clone())).await?;
    empty_topics::check_sealed(context, &image, &restore).await?;
    Ok(plan)
}

pub(crate) async fn cancel(context: &Context) -> Result<()> {
    let image = context.alter(AlterBackup::Read).await?;
    let restore = image.backup.restore.as_ref().ok_or_else(|| Error::Rejected("no restore is running".to_owned()))?;
    context.alter(AlterBackup::CancelRestore(restore.id)).await.map(drop)
}

pub(crate) fn download_of(context: &Context, restore_id: Uuid) -> Result<Download> {
    context.bucket()?;
    let download = context.restore.lock().download.clone();
    Ok(if download.restore_id == restore_id { download } else { Download::default() })
}
