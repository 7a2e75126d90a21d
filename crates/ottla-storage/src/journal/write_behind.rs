//! [`WriteBehind`]: starts the write-back of journaled segments early, in small pieces.
//!
//! Left alone, their dirty pages pile up until a segment is synced, the kernel expires them, or another program syncs
//! the file system. The journal's next write would then wait behind tens of megabytes. Nothing here makes data durable.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, Job};

use super::Tail;
use super::group::PAGE;

/// The dirty bytes that are divided among the segments. On average half of them are in use.
const DIRTY_BYTES_MAX: u64 = 4 << 20;

/// The dirty bytes of a segment below which a write of their own is not worth its cost.
const PIECE_MIN: u64 = 32 << 10;

/// The dirty bytes of a segment from which on they are written, however few segments there are.
const PIECE_MAX: u64 = 256 << 10;

/// The least time between two writes below [`PIECE_MAX`]. Under more load the pieces grow, and not their number.
const INTERVAL: Duration = Duration::from_millis(5);

/// Paces the early writes of one log directory.
#[derive(Debug, Default)]
pub(super) struct WriteBehind {
    next_at: Instant,
    /// A job holds a clone, so that none pile up behind a slow disk.
    running: Arc<()>,
}

impl WriteBehind {
    /// Returns a job for the dirtiest of the segments of `tails`, if it is due. `segments` are being appended to.
    pub(super) fn next_job<'a>(
        &mut self,
        tails: impl Iterator<Item = &'a Tail>,
        segments: usize,
        now: Instant,
    ) -> Option<Job> {
        if Arc::strong_count(&self.running) > 1 {
            return None;
        }
        let dirty_bytes = |tail: &&Tail| tail.segment.written_len().saturating_sub(tail.segment.written_back_len());
        let share = DIRTY_BYTES_MAX / segments.max(1) as u64;
        let piece = if now < self.next_at { PIECE_MAX } else { share.clamp(PIECE_MIN, PIECE_MAX) };
        let tail = tails.max_by_key(dirty_bytes).filter(|tail| dirty_bytes(tail) >= piece)?;
        // The last page is left out, because the next append dirties it again.
        let bytes = tail.segment.written_back_len()..tail.segment.written_len() / PAGE * PAGE;
        tail.segment.on_written_back(bytes.end);
        self.next_at = now + INTERVAL;
        let file = tail.file.clone();
        let running = self.running.clone();
        Some(Box::new(move || {
            // An error shows again in the segment's sync.
            _ = file.start_write_back(bytes);
            Box::new(move || drop(running))
        }))
    }
}
