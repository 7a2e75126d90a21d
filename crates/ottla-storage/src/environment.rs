//! [`LogEnvironment`]: the disk, the entropy and the limit on open files that all logs of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_base::Entropy;
use parking_lot::Mutex;

use crate::disk::Disk;
use crate::formats::journal_marker::LogId;
use crate::log::token::FileTokens;
use crate::segment::buffer_pool::{BufferPool, BufferSizes};
use crate::segment::cache::SegmentCache;
use crate::segment::recent::{RecentBatches, Ring};

/// The number of rings for recent batches. With one, all threads that append would contend for its lock.
const RINGS: usize = 8;

/// The disk, the entropy and the cache of open segments that all logs of a node share, across its log directories.
#[derive(Debug)]
pub struct LogEnvironment {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) segment_cache: SegmentCache,
    pub(crate) buffer_pool: Arc<BufferPool>,
    pub(crate) file_tokens: FileTokens,
    /// Held while removed segments are saved (`segment/rescue.rs`).
    pub(crate) rescue_turn: Mutex<()>,
    rings: [Arc<Mutex<Ring>>; RINGS],
    /// The number of logs that were opened so far.
    openings: AtomicU64,
}

impl LogEnvironment {
    /// Creates the environment of logs on `disk`. They keep at most `open_segments_max` segment files open (each with at most one memory
    /// map) as far as possible; a limit below one counts as one. A few more descriptors are open for short times, so leave a reserve.
    pub fn new(disk: Arc<dyn Disk>, entropy: Arc<dyn Entropy>, open_segments_max: usize) -> Arc<LogEnvironment> {
        LogEnvironment::with_buffers(disk, entropy, open_segments_max, BufferSizes::default())
    }

    /// Like [`LogEnvironment::new`], with write buffers of other sizes.
    pub fn with_buffers(
        disk: Arc<dyn Disk>,
        entropy: Arc<dyn Entropy>,
        open_segments_max: usize,
        buffer_sizes: BufferSizes,
    ) -> Arc<LogEnvironment> {
        let segment_cache = SegmentCache::new(open_segments_max);
        Arc::new(LogEnvironment {
            disk,
            entropy,
            segment_cache,
            buffer_pool: BufferPool::new(buffer_sizes),
            file_tokens: FileTokens::default(),
            rescue_turn: Mutex::default(),
            rings: Default::default(),
            openings: AtomicU64::new(0),
        })
    }

    /// The memory of the logs' write buffers. Its owner has it [drained](BufferPool::drain_old) regularly.
    pub fn buffer_pool(&self) -> &Arc<BufferPool> {
        &self.buffer_pool
    }

    /// An empty set of recent batches for a segment of this log.
    pub(crate) fn recent_batches(&self, log_id: LogId) -> RecentBatches {
        RecentBatches::new(self.rings[log_id.0 as usize % RINGS].clone())
    }

    /// The first generation of a log that is being opened. It is above all generations of the same log when it was open before, in this
    /// directory or another one, so that nobody takes the new log for the old one.
    pub(crate) fn first_generation(&self) -> u64 {
        self.openings.fetch_add(1, Ordering::Relaxed) << 32
    }
}
