//! [`PieceWriter`]: has a worker write the full pieces of the segments' write buffers, once their records are journaled.

use std::sync::Arc;

use ottla_base::Job;

use super::Tail;
use crate::segment::write_buffer::WriteBuffer;

/// The full pieces of one log directory.
#[derive(Debug, Default)]
pub(super) struct PieceWriter {
    /// The buffers whose pieces no job has taken yet.
    waiting: Vec<Arc<WriteBuffer>>,
    /// A job holds a clone, so that only one runs at a time.
    running: Arc<()>,
}

impl PieceWriter {
    /// The most buffers that wait for a job. The others write their pieces when the next ones fill.
    const WAITING_MAX: usize = 1024;

    /// Notes the pieces that `tails` have filled, and returns a job for all that wait, unless one is running.
    pub(super) fn next_job<'a>(&mut self, tails: impl Iterator<Item = &'a Tail>) -> Option<Job> {
        let filled = tails.map(|tail| &tail.segment.buffer).filter(|buffer| buffer.take_new_piece());
        self.waiting.extend(filled.take(Self::WAITING_MAX - self.waiting.len()).cloned());
        if self.waiting.is_empty() || Arc::strong_count(&self.running) > 1 {
            return None;
        }

        let buffers = std::mem::take(&mut self.waiting);
        let running = self.running.clone();
        Some(Box::new(move || {
            // An error shows again in the segment's next append or sync.
            buffers.iter().for_each(|buffer| _ = buffer.write_full_piece());
            Box::new(move || drop(running))
        }))
    }
}
