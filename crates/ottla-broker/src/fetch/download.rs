//! The wait for records that are only in the bucket. All partitions download at once, and a download outlives its Fetch.

use std::time::Duration;

use ottla_base::Wait;
use ottla_net::timer;

use super::{PartitionProgress, PartitionResult, PendingFetch};

/// The longest time between two attempts. A download that has found no room in the cache has not begun, and ends no wait.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until another attempt is worth it, up to `deadline`. `download` is from before the last attempt.
pub async fn wait_for_download(download: Wait, deadline: timer::Instant) {
    let _ = timer::timeout(RETRY_INTERVAL.min(deadline.saturating_duration_since(timer::now())), download).await;
}

impl PendingFetch {
    /// Waits until the response has any records, for up to `remote.fetch.max.wait.ms`. Later downloads serve the next request.
    pub(super) async fn wait_for_bucket(&mut self) {
        let deadline = timer::now() + self.state.config.live().get().tiering.fetch_wait_max;
        while self.bytes == 0 && timer::now() < deadline {
            let first = self.partitions.iter().find(|it| it.is_downloading()).and_then(|it| it.query.as_ref());
            let Some(download) = first.and_then(|query| query.partition.wait_for_download()) else { break };

            // New records of other partitions end the wait too.
            self.read_if_in_memory(|_| true);
            self.read_from_disk().await;
            if self.bytes == 0 && self.partitions.iter().any(PartitionProgress::is_downloading) {
                wait_for_download(download, deadline).await;
            }
        }

        for progress in self.partitions.iter_mut().filter(|it| it.is_downloading()) {
            let query = progress.query.as_ref().expect("only a partition that exists is read");
            progress.result = PartitionResult::Read(query.partition.read_nothing());
        }
    }
}

impl PartitionProgress {
    pub(super) fn is_downloading(&self) -> bool {
        matches!(self.result, PartitionResult::Downloading)
    }
}
