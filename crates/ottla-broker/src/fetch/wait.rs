//! The long poll: a Fetch waits for its partitions, and reads again those whose high watermark has moved.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ottla_net::timer;

use super::{PartitionResult, PendingFetch};

impl PendingFetch {
    /// Waits until [`PendingFetch::is_done`], up to `wait_max`. No partition is cold before or after.
    pub async fn wait(&mut self, wait_max: Duration) {
        let deadline = timer::now() + wait_max;
        let mut waits: FuturesUnordered<_> =
            (0..self.partitions.len()).filter_map(|index| self.wait_for(index)).collect();
        while !self.is_done() {
            let moved = timer::rare_timeout(deadline.duration_since(timer::now()), async {
                match waits.next().await {
                    Some(index) => index,
                    // No partition can get more records, so the response waits until its time is up.
                    None => std::future::pending().await,
                }
            });
            // The time is up, which is how most long polls end.
            let Ok(index) = moved.await else { return };
            // One sync moves many partitions, and the client would come back at once for those left out.
            let others = std::iter::from_fn(|| waits.next().now_or_never().flatten());
            let moved: BTreeSet<usize> = others.chain([index]).collect();
            self.read_again(|index| moved.contains(&index)).await;
            waits.extend(moved.into_iter().filter_map(|index| self.wait_for(index)));
        }
    }

    /// Waits until the partition's high watermark has passed the one of its last result. `None` if there is nothing to
    /// wait for. If it has moved before the future is first polled, the wait ends at once.
    fn wait_for(&mut self, index: usize) -> Option<impl Future<Output = usize> + use<>> {
        let partition = &mut self.partitions[index];
        let query = partition.query.as_ref()?;
        let seen = match &partition.result {
            PartitionResult::Read(read) => read.high_watermark,
            PartitionResult::Unread(_) | PartitionResult::Cold | PartitionResult::Downloading => query.terms.from,
        };
        let wait = partition.wait.take()?.until(seen + 1);
        Some(async move {
            wait.await;
            index
        })
    }
}
