//! [`SyncWait`]: the wait of a response that tells a client where a log ends.
//!
//! With `acks=1` a producer is told that its record is written before the record is durable, and the high watermark follows some
//! milliseconds later. Programs then ask for the log's end to know where to stop reading, and would miss the record. So the response waits
//! until the disk has synced what was appended before the request.
//!
//! ListOffsets and Fetch wait. `auto.offset.reset=latest` and the lag that tools show rest on ListOffsets. OffsetForLeaderEpoch need not
//! wait, because it returns the log end, synced or not. The metrics of lag do not wait for a disk: somebody reads them again soon.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Offset, Wait};
use ottla_net::timer;
use ottla_replica::Partition;

/// The longest time that a response waits for the disk. A sync takes far less unless the disk hangs, and clients' request timeouts are far
/// longer.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(1);

/// A wait until the high watermark of a partition covers certain records, which only the disk holds back.
pub(crate) struct SyncWait {
    partition: Arc<Partition>,
    synced: Wait,
}

impl SyncWait {
    /// The wait for the records below `end`; `None` if there is nothing to wait for, or if it is not a matter of a sync. The caller reads
    /// the high watermark after this call: the sync may end at any time.
    pub(crate) fn new(partition: &Arc<Partition>, end: Offset) -> Option<SyncWait> {
        if !partition.awaits_sync(end) {
            return None;
        }
        let synced = partition.wait_for_high_watermark(end);
        // If leadership has ended before the wait was created, nothing would interrupt the wait.
        partition.awaits_sync(end).then(|| SyncWait { partition: partition.clone(), synced })
    }
}

/// Waits until all of `waits` are over, for [`SYNC_WAIT_MAX`] at the most. A partition whose disk takes longer is not waited for again
/// until its high watermark moves.
pub(crate) async fn synced(waits: Vec<SyncWait>) {
    let deadline = timer::now() + SYNC_WAIT_MAX;
    for SyncWait { partition, synced } in waits {
        if timer::timeout(deadline.duration_since(timer::now()), synced).await.is_err() {
            partition.give_up_on_sync();
        }
    }
}
