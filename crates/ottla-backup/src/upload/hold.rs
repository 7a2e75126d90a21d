//! Cuts the partitions that this broker leads, and holds their high watermarks meanwhile. No partition waits for the lock of another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Lane, LeaderEpoch, Uuid};
use ottla_net::{Task, offload, timer};
use ottla_replica::{Hold, Partition};

use super::source::Source;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::PartitionKey;

/// The time for which a cut waits for its upload.
const UNUSED_MAX: Duration = Duration::from_secs(60);

/// All replicas of a broker at the end of a hold, and the leader epoch of those that it has held throughout.
pub(crate) type Held = BTreeMap<PartitionKey, Option<LeaderEpoch>>;

/// This broker's part of a cut.
pub(super) struct BrokerCut {
    cut_id: Uuid,
    holding: Arc<Holding>,
    sources: Vec<Source>,
    _expiry: Task<()>,
}

struct Holding {
    hold: Arc<Hold>,
    partitions: Vec<Arc<Partition>>,
    began_at: timer::Instant,
}

pub(crate) async fn hold(context: &Arc<Context>, cut_id: Uuid, hold_max: Duration) -> Result<()> {
    let mut partitions = context.parts.partitions.replicas().all();
    partitions.retain(|partition| partition.leader_epoch().is_ok());
    let holding = Arc::new(Holding { hold: Arc::default(), partitions, began_at: timer::now() });
    let (owned, overdue) = (context.clone(), holding.clone());
    context.parts.control.spawn(async move {
        let _ = timer::timeout(hold_max, owned.parts.control.stopping()).await;
        overdue.end(&owned);
    });

    let (mut sources, mut locked) = (Vec::new(), Vec::new());
    for partition in &holding.partitions {
        match Source::cut(partition, &holding.hold, false) {
            Err(ottla_replica::Error::WouldBlock) => {
                let (partition, hold) = (partition.clone(), holding.hold.clone());
                locked
                    .push(offload(&*context.parts.workers, Lane::Append, move || Source::cut(&partition, &hold, true)));
            }
            source => sources.extend(source),
        }
    }
    sources.extend(timer::timeout(hold_max, join_all(locked)).await.map_err(|_| timed_out())?.into_iter().flatten());

    let owned = context.clone();
    let _expiry = Task::spawn(&context.parts.scope, async move {
        timer::sleep(UNUSED_MAX).await;
        drop(take_sources(&owned, cut_id));
    });
    let earlier = context.leader.lock().cut.replace(BrokerCut { cut_id, holding, sources, _expiry });
    drop(earlier);
    Ok(())
}

/// Errors: the hold has ended before.
pub(crate) fn release(context: &Arc<Context>, cut_id: Uuid) -> Result<Held> {
    let holding = context.leader.lock().cut.as_ref().filter(|cut| cut.cut_id == cut_id).map(|cut| cut.holding.clone());
    if !holding.is_some_and(|holding| holding.end(context)) {
        return Err(timed_out());
    }

    let replicas = context.parts.partitions.replicas().all();
    let mut held = Held::from_iter(replicas.iter().map(|partition| (PartitionKey::of(partition), None)));
    let leader = context.leader.lock();
    let cut = leader.cut.as_ref().filter(|cut| cut.cut_id == cut_id).ok_or_else(timed_out)?;
    held.extend(cut.sources.iter().map(|source| (source.key, Some(source.cut.leader_epoch))));
    Ok(held)
}

pub(super) fn take_sources(context: &Context, cut_id: Uuid) -> Result<Vec<Source>> {
    let cut = context.leader.lock().cut.take_if(|cut| cut.cut_id == cut_id);
    Ok(cut.ok_or_else(timed_out)?.sources)
}

fn timed_out() -> Error {
    Error::Unavailable("a broker or a disk was too slow for a common instant".to_owned())
}

impl Holding {
    /// Returns true if the hold has lasted until now.
    fn end(&self, context: &Context) -> bool {
        if !self.hold.release() {
            return false;
        }
        for partition in self.partitions.iter().filter(|partition| partition.end_hold(false).is_err()) {
            let (partition, workers) = (partition.clone(), context.parts.workers.clone());
            context
                .parts
                .control
                .spawn(async move { offload(&*workers, Lane::Append, move || partition.end_hold(true)).await });
        }

        let hold_max = &mut context.leader.lock().hold_max;
        *hold_max = self.began_at.elapsed().max(*hold_max);
        true
    }
}
