//! [`DeferredReport`]: leaves it to a follower's next Fetch to tell the leader what has become durable.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Offset, Wait};

use crate::partition::{ReplicaRole, State};
use crate::{AckLevel, Partition};

/// While this exists, the sync of its records ends no [`Partition::watch_durable_offset`]. If it is dropped, they are reported after all.
#[derive(Debug)]
pub struct DeferredReport {
    partition: Arc<Partition>,
    unreported: Range<Offset>,
}

impl DeferredReport {
    /// Defers the report of the records that are not durable yet. `None` if acks do not wait for that, or if the
    /// partition is busy.
    pub fn begin(partition: &Arc<Partition>) -> Option<DeferredReport> {
        let mut state =
            partition.try_lock().filter(|state| state.ack_level == AckLevel::Durable && partition.is_in_sync())?;
        let State { log, replica_role: ReplicaRole::Follow(following), .. } = &mut *state else { return None };
        following.deferred_up_to = log.log_end_offset();
        Some(DeferredReport { partition: partition.clone(), unreported: log.durable_offset()..log.log_end_offset() })
    }

    /// Waits until the records are durable; the caller sets a deadline. `None` if there is nothing to wait for.
    pub fn wait_for_sync(&self) -> Option<Wait> {
        let ReplicaRole::Follow(following) = &self.partition.lock().replica_role else { return None };
        (!self.unreported.is_empty()).then(|| following.deferred_offset.wait(self.unreported.end))
    }

    /// Reports only what is still not durable. The caller sends a Fetch with the durable offset next.
    pub fn leave_to_fetch(mut self) {
        self.unreported.start = self.partition.log().durable_offset();
    }
}

impl Drop for DeferredReport {
    fn drop(&mut self) {
        if self.unreported.is_empty() {
            return;
        }
        let mut state = self.partition.lock();
        if let ReplicaRole::Follow(following) = &mut state.replica_role {
            following.report_from(self.unreported.start);
            self.partition.publish_progress(state);
        }
    }
}
