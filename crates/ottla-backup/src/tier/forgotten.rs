//! Finds the partitions of which the metadata has forgotten that they are tiered. Their consumers wait for a takeover of the bucket.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer;
use ottla_replica::Partition;

use crate::context::Context;
use crate::error::Result;
use crate::format::PartitionKey;
use crate::listing::Listing;
use crate::problem::Problem;

/// The time between two looks at the replicas, and the same after one at the bucket.
const TICK: Duration = Duration::from_millis(200);
const RECHECK_AFTER: Duration = Duration::from_secs(2);

/// Confirms the log starts of all other replicas, until it is dropped.
pub(crate) async fn confirm_starts(context: Arc<Context>) {
    loop {
        let doubted = doubted(&context);
        if !doubted.is_empty()
            && let Ok(forgotten) = forgotten(&context).await
        {
            doubted.iter().filter(|it| !forgotten.contains(&PartitionKey::of(it))).for_each(|it| it.confirm_start());
        }
        timer::sleep(if doubted.iter().any(|it| it.is_start_in_doubt()) { RECHECK_AFTER } else { TICK }).await;
    }
}

pub(super) fn problem(context: &Context) -> Option<Problem> {
    let mut doubted = doubted(context);
    doubted.retain(|replica| replica.leader_epoch().is_ok() && !replica.evicted_offsets().is_empty());
    let names = Vec::from_iter(doubted.iter().map(|replica| replica.topic_partition().clone()));
    (!names.is_empty()).then_some(Problem::Forgotten(names))
}

fn doubted(context: &Context) -> Vec<Arc<Partition>> {
    if !context.parts.config.live().get().storage.deletion_paused {
        return Vec::new();
    }
    let mut replicas = context.parts.partitions.replicas().all();
    replicas.retain(|replica| replica.is_start_in_doubt());
    replicas
}

/// The tiered partitions in the newest root, if this cluster has written that and does not know it.
async fn forgotten(context: &Context) -> Result<BTreeSet<PartitionKey>> {
    if context.image().backup.is_detached {
        return Ok(BTreeSet::new());
    }
    let Some(newest) = Listing::read(context.bucket()?).await?.newest else { return Ok(BTreeSet::new()) };

    let (image, id) = (context.image(), newest.summary.root);
    let is_known = image.backup.announced.contains(&id)
        || image.backup.confirmed.is_some_and(|confirmed| confirmed == id || confirmed.number > id.number);
    let is_forgotten = !is_known && Some(newest.summary.cluster_id) == image.cluster_id;
    let tiered = newest.contents.archives.iter().filter(|(_, archive)| is_forgotten && archive.tier.is_some());
    Ok(tiered.map(|(key, _)| *key).collect())
}
