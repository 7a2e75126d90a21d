//! [`BufferPool`]: divides the memory for [write buffers](super::write_buffer) among the busy segments of a node.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::Waker;

use ottla_base::memory;
use parking_lot::Mutex;

use super::write_buffer::WriteBuffer;

/// The sizes of a node's write buffers, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BufferSizes {
    /// The memory of all pieces that are being filled.
    pub open_max: usize,
    /// The memory of all full pieces that wait to be written.
    pub full_max: usize,
    /// The smallest piece, a power of two. A segment for which not even that is left has no buffer.
    pub piece_min: usize,
    /// The largest piece, a power of two. Larger batches are not buffered.
    pub piece_max: usize,
    /// The smallest batch that is buffered.
    pub batch_min: usize,
}

impl BufferSizes {
    /// Pieces of a few small batches, for tests.
    pub const TINY: BufferSizes =
        BufferSizes { open_max: 8 << 10, full_max: 4 << 10, piece_min: 512, piece_max: 2 << 10, batch_min: 80 };
}

impl Default for BufferSizes {
    /// Enough for 1,000 partitions that get the full batches of Kafka's producer.
    fn default() -> BufferSizes {
        BufferSizes {
            open_max: memory::scaled(64 << 20),
            full_max: memory::scaled(8 << 20),
            piece_min: 64 << 10,
            piece_max: 256 << 10,
            batch_min: 12 << 10,
        }
    }
}

/// The write buffers of one node.
#[derive(Debug)]
pub struct BufferPool {
    sizes: BufferSizes,
    lease_count: AtomicUsize,
    open_bytes: AtomicUsize,
    full_bytes: AtomicUsize,
    /// The buffers that may hold bytes.
    in_use: Mutex<Vec<Weak<WriteBuffer>>>,
    on_first_use: OnceLock<Waker>,
}

/// The memory for the piece that a segment is filling. Dropping it returns that to the pool.
#[derive(Debug)]
pub(super) struct Lease {
    pool: Arc<BufferPool>,
    pub(super) piece_len: usize,
}

/// The memory for one full piece.
#[derive(Debug)]
pub(super) struct FullPieceLease {
    pool: Arc<BufferPool>,
    len: usize,
}

impl BufferPool {
    pub(crate) fn new(sizes: BufferSizes) -> Arc<BufferPool> {
        Arc::new(BufferPool {
            sizes,
            lease_count: AtomicUsize::new(0),
            open_bytes: AtomicUsize::new(0),
            full_bytes: AtomicUsize::new(0),
            in_use: Mutex::default(),
            on_first_use: OnceLock::new(),
        })
    }

    /// Has `waker` woken whenever an idle pool gets used. Only the first call has an effect.
    pub fn wake_on_use(&self, waker: Waker) {
        _ = self.on_first_use.set(waker);
    }

    /// Writes out the bytes that have been buffered since before the last call. Returns true if any buffer is still in use. Blocks.
    pub fn drain_old(&self) -> bool {
        let mut buffers = std::mem::take(&mut *self.in_use.lock());
        buffers.retain(|buffer| buffer.upgrade().is_some_and(|buffer| buffer.drain_if_old()));

        let mut in_use = self.in_use.lock();
        in_use.append(&mut buffers);
        !in_use.is_empty()
    }

    /// The memory that the buffers have now, in bytes.
    pub fn leased_bytes(&self) -> usize {
        self.open_bytes.load(Ordering::Relaxed) + self.full_bytes.load(Ordering::Relaxed)
    }

    /// True if batches of `len` bytes are worth a buffer.
    pub(crate) fn suits(&self, len: usize) -> bool {
        (self.sizes.batch_min..self.sizes.piece_max).contains(&len)
    }

    /// Returns `None` if the memory is used up.
    pub(super) fn lease(self: &Arc<Self>) -> Option<Lease> {
        let piece_len = self.fair_piece_len(self.lease_count.load(Ordering::Relaxed));
        add_up_to(&self.open_bytes, piece_len, self.sizes.open_max)?;

        self.lease_count.fetch_add(1, Ordering::Relaxed);
        Some(Lease { pool: self.clone(), piece_len })
    }

    /// Has [`BufferPool::drain_old`] look after `buffer`.
    pub(super) fn watch(&self, buffer: &Arc<WriteBuffer>) {
        let mut in_use = self.in_use.lock();
        in_use.push(Arc::downgrade(buffer));
        let was_idle = in_use.len() == 1;
        drop(in_use);

        if was_idle && let Some(waker) = self.on_first_use.get() {
            waker.wake_by_ref();
        }
    }

    /// The share leaves room for one more lease, so that a full pool makes way for further segments.
    fn fair_piece_len(&self, lease_count: usize) -> usize {
        let share = (self.sizes.open_max / (lease_count + 1)).clamp(self.sizes.piece_min, self.sizes.piece_max);
        1 << share.ilog2()
    }
}

impl Lease {
    /// Returns `None` if too many full pieces wait.
    pub(super) fn for_full_piece(&self, len: usize) -> Option<FullPieceLease> {
        let len = len.max(self.piece_len);
        add_up_to(&self.pool.full_bytes, len, self.pool.sizes.full_max)?;
        Some(FullPieceLease { pool: self.pool.clone(), len })
    }

    /// Gives up what exceeds a fair share, now that more segments have a buffer, unless that is less than `used_len`.
    pub(super) fn shrink(&mut self, used_len: usize) {
        let fair_len = self.pool.fair_piece_len(self.pool.lease_count.load(Ordering::Relaxed));
        if used_len < fair_len && fair_len < self.piece_len {
            self.pool.open_bytes.fetch_sub(self.piece_len - fair_len, Ordering::Relaxed);
            self.piece_len = fair_len;
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.lease_count.fetch_sub(1, Ordering::Relaxed);
        self.pool.open_bytes.fetch_sub(self.piece_len, Ordering::Relaxed);
    }
}

impl Drop for FullPieceLease {
    fn drop(&mut self) {
        self.pool.full_bytes.fetch_sub(self.len, Ordering::Relaxed);
    }
}

/// Adds `bytes` to `used`; `None` if that would exceed `max`.
fn add_up_to(used: &AtomicUsize, bytes: usize, max: usize) -> Option<()> {
    let added = |used: usize| Some(used + bytes).filter(|sum| *sum <= max);
    used.try_update(Ordering::Relaxed, Ordering::Relaxed, added).ok().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_segments_get_large_pieces_and_a_thousand_get_small_ones_within_the_limit() {
        let sizes = BufferSizes::default();
        let pool = BufferPool::new(sizes);
        let mut leases = Vec::from_iter((0..10).filter_map(|_| pool.lease()));
        assert!(leases.iter().all(|lease| lease.piece_len == sizes.piece_max));

        // Each round stands for a piece that every segment writes.
        for _ in 0..10 {
            leases.extend((leases.len()..1_000).filter_map(|_| pool.lease()));
            leases.iter_mut().for_each(|lease| lease.shrink(0));
            assert!(pool.leased_bytes() <= sizes.open_max);
        }
        assert_eq!(leases.len(), 1_000);

        drop(leases);
        assert_eq!(pool.leased_bytes(), 0);
    }
}
