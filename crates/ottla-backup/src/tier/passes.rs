//! [`Passes`]: times the passes of eviction and expiry over the tiered replicas.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Offset;
use ottla_net::timer;
use ottla_replica::Partition;

use crate::context::Context;

/// The time between two looks at the metadata and the disks.
pub(super) const TICK: Duration = Duration::from_millis(500);

/// The replicas that are tiered, or are going to be.
pub(super) fn replicas(context: &Context) -> Vec<Arc<Partition>> {
    let mut replicas = context.parts.partitions.replicas().all();
    replicas.retain(|replica| replica.is_tiered() || replica.may_evict());
    replicas
}

/// The time of the last pass over all partitions, and the metadata offset then.
#[derive(Default)]
pub(super) struct Passes(Option<(timer::Instant, Offset)>);

impl Passes {
    /// Waits until the next pass may begin.
    pub(super) async fn tick(&self, context: &Context) {
        if self.0.is_some() {
            timer::sleep(TICK.min(check_interval(context))).await;
        }
    }

    /// Returns true if a pass begins now, because it `is_needed`, the metadata has changed, or retention is due.
    pub(super) fn begin(&mut self, context: &Context, is_needed: bool) -> bool {
        let metadata_offset = context.image().metadata_offset;
        let is_due = is_needed
            || self.0.is_none_or(|(at, known)| known != metadata_offset || at.elapsed() >= check_interval(context));
        if is_due {
            self.0 = Some((timer::now(), metadata_offset));
        }
        is_due
    }
}

fn check_interval(context: &Context) -> Duration {
    context.tiering().task_interval.min(context.parts.config.at_startup().storage.log_retention_check_interval)
}
