//! Reads from disk, which run on workers at the pace that the [`ReadPacer`](ottla_storage::ReadPacer) allows.
//!
//! Only consumers are paced: a follower that catches up restores redundancy, and has the operator's throttles.

use std::time::Duration;

use futures_util::future::select_all;
use ottla_base::{Lane, Wait};
use ottla_net::{offload, timer};
use ottla_storage::Access;

use super::{PartitionProgress, PartitionResult, PendingFetch};

/// A pause ends once producers have appended one record for every so many that were read. Otherwise it could keep a
/// consumer from ever catching up.
const READ_PER_APPENDED: u64 = 8;

impl PendingFetch {
    /// Reads the partitions whose data is not in memory.
    pub async fn read_cold_partitions(&mut self) {
        self.read_from_disk().await;
        if self.partitions.iter().any(PartitionProgress::is_downloading) {
            Box::pin(self.wait_for_bucket()).await;
        }
    }

    pub(super) async fn read_from_disk(&mut self) {
        let mut bytes_before = 0;
        let mut pause = Duration::ZERO;
        let mut growths = Vec::new();
        for index in 0..self.partitions.len() {
            let progress = &self.partitions[index];
            if let (Some(query), PartitionResult::Cold) = (&progress.query, &progress.result) {
                let mut request = self.read_request(query, 0, bytes_before, true);
                let partition = query.partition.clone();
                let pacer = partition.read_pacer();
                if pacer.is_pacing() {
                    // The pacer would not see the pieces that are loaded while the response is sent.
                    request.access = Access::Map { loaded_bytes: usize::MAX, may_block: true };
                }
                let terms = self.terms;
                let read = move || pacer.measure(|| terms.read(&partition, &request));
                let (read, earned) = offload(&*self.state.workers, Lane::ColdRead, read).await;
                self.set_result(index, PartitionResult::of(read));
                if !earned.is_zero() {
                    pause = pause.max(earned);
                    growths.extend(self.partitions[index].wait_for_growth());
                }
            }
            bytes_before += self.partitions[index].result.bytes();
        }
        if !growths.is_empty() {
            _ = timer::timeout(pause, select_all(growths)).await;
        }
    }
}

impl PartitionProgress {
    /// The wait for the appends that end a pause; `None` unless the consumer is working through a backlog here.
    fn wait_for_growth(&self) -> Option<Wait> {
        let (Some(query), PartitionResult::Read(read)) = (&self.query, &self.result) else { return None };
        let growth = i64::try_from(read.record_count.div_ceil(READ_PER_APPENDED)).ok()?;
        (growth > 0 && !read.reaches_end).then(|| query.partition.wait_for_high_watermark(read.high_watermark + growth))
    }
}
