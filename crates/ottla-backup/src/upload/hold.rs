//! Cuts the partitions that this broker leads, and holds their high watermarks meanwhile. No partition waits for the lock of another.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Lane, Uuid};
use ottla_net::{offload, timer};
use ottla_replica::{Cut, Hold, Partition};

use super::source::Source;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::PartitionKey;
use crate::messages::Held;
use crate::state::{BrokerCut, Holding};

/// The time for which a cut waits for its upload.
const UNUSED_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn hold(context: &Arc<Context>, cut_id: Uuid, hold_max: Duration) -> Result<()> {
    let mut partitions = context.parts.partitions.replicas().all();
    partitions.retain(|partition| partition.leader_epoch().is_ok());
    let holding = Arc::new(Holding { hold: Arc::default(), partitions, began_at: timer::now() });
    let (owned, overdue) = (context.clone(), holding.clone());
    context.parts.control.spawn(async move {
        let _ = timer::timeout(hold_max, owned.parts.control.stopping()).await;
        end_hold(&owned, &overdue);
    });

    let (mut cuts, mut locked) = (Vec::new(), Vec::new());
    for partition in &holding.partitions {
        match take_cut(partition, &holding.hold, false) {
            Err(ottla_replica::Error::WouldBlock) => {
                let (partition, hold) = (partition.clone(), holding.hold.clone());
                locked.push(offload(&*context.parts.workers, Lane::Append, move || take_cut(&partition, &hold, true)));
            }
            cut => cuts.extend(cut),
        }
    }
    cuts.extend(timer::timeout(hold_max, join_all(locked)).await.map_err(|_| timed_out())?.into_iter().flatten());

    let owned = context.clone();
    let _expiry = context.parts.scope.spawn_owned(async move {
        timer::sleep(UNUSED_MAX).await;
        drop(take_sources(&owned, cut_id));
    });
    let earlier = context.leader.lock().cut.replace(BrokerCut { cut_id, holding, cuts, _expiry });
    drop(earlier);
    Ok(())
}

/// Errors: the hold has ended before.
pub(crate) fn release(context: &Arc<Context>, cut_id: Uuid) -> Result<Held> {
    let holding = context.leader.lock().cut.as_ref().filter(|cut| cut.cut_id == cut_id).map(|cut| cut.holding.clone());
    if !holding.is_some_and(|holding| end_hold(context, &holding)) {
        return Err(timed_out());
    }

    let replicas = context.parts.partitions.replicas().all();
    let mut held = Held::from_iter(replicas.iter().map(|partition| (PartitionKey::of(partition), None)));
    let leader = context.leader.lock();
    let cut = leader.cut.as_ref().filter(|cut| cut.cut_id == cut_id).ok_or_else(timed_out)?;
    held.extend(cut.cuts.iter().map(|(partition, cut)| (PartitionKey::of(partition), Some(cut.leader_epoch))));
    Ok(held)
}

pub(super) fn take_sources(context: &Context, cut_id: Uuid) -> Result<Vec<Source>> {
    let cut = context.leader.lock().cut.take_if(|cut| cut.cut_id == cut_id);
    let cuts = cut.ok_or_else(timed_out)?.cuts;
    Ok(cuts.into_iter().map(|(partition, cut)| Source { key: PartitionKey::of(&partition), partition, cut }).collect())
}

fn take_cut(
    partition: &Arc<Partition>,
    hold: &Arc<Hold>,
    may_block: bool,
) -> Result<(Arc<Partition>, Cut), ottla_replica::Error> {
    Ok((partition.clone(), partition.take_cut(hold, may_block)?))
}

fn timed_out() -> Error {
    Error::Unavailable("a broker or a disk was too slow for a common instant".to_owned())
}

/// Returns true if the hold has lasted until now.
fn end_hold(context: &Context, holding: &Holding) -> bool {
    if !holding.hold.release() {
        return false;
    }
    for partition in holding.partitions.iter().filter(|partition| partition.end_hold(false).is_err()) {
        let (partition, workers) = (partition.clone(), context.parts.workers.clone());
        context
            .parts
            .control
            .spawn(async move { offload(&*workers, Lane::Append, move || partition.end_hold(true)).await });
    }

    let hold_max = &mut context.leader.lock().hold_max;
    *hold_max = holding.began_at.elapsed().max(*hold_max);
    true
}
