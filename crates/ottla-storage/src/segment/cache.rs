//! [`SegmentCache`]: bounds the number of segment files and maps that the logs of one node keep open.
//!
//! A segment opens its file on first use. The cache closes the segments that were not used for longest, by the clock algorithm: a segment
//! that was used since it was last examined is spared once. Dirty segments are closed only if no clean one can be.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::disk::{self, Disk, File, Open};
use crate::segment::Segment;

/// Number of segments that are examined for a clean, idle one before a dirty one is closed.
const PROBES_MAX: usize = 64;

/// The open segments of one node.
#[derive(Debug)]
pub(crate) struct SegmentCache {
    open_max: usize,
    open: Mutex<VecDeque<Weak<Segment>>>,
}

impl SegmentCache {
    /// Creates a cache that keeps at most `open_max` segments open, not counting those whose file is in use.
    pub(crate) fn new(open_max: usize) -> SegmentCache {
        SegmentCache { open_max: open_max.max(1), open: Mutex::default() }
    }

    /// Opens a file for reading and writing, by [`SegmentCache::with_descriptor`].
    pub(crate) fn open(&self, disk: &dyn Disk, path: &Path) -> disk::Result<Arc<dyn File>> {
        self.with_descriptor(|| disk.open(path, Open::Write))
    }

    /// Runs `operation`. If the process has run out of file descriptors, closes half of the open segments and tries again.
    pub(crate) fn with_descriptor<T>(&self, operation: impl Fn() -> disk::Result<T>) -> disk::Result<T> {
        match operation() {
            Err(error) if error.is_out_of_descriptors() => {
                let len = self.open.lock().len() / 2;
                self.shrink_to(len);
                operation()
            }
            result => result,
        }
    }

    /// Adds a segment that was just opened, and closes others if there are too many.
    pub(crate) fn admit(&self, segment: &Arc<Segment>) {
        let mut open = self.open.lock();
        open.push_back(Arc::downgrade(segment));
        let is_full = open.len() > self.open_max;
        drop(open);
        if is_full {
            self.shrink_to(self.open_max);
        }
    }

    /// The segments that are open now.
    pub(super) fn segments(&self) -> Vec<Arc<Segment>> {
        self.open.lock().iter().filter_map(Weak::upgrade).collect()
    }

    fn shrink_to(&self, len: usize) {
        // Segments are closed without the lock, because closing may wait for a segment's own locks.
        while let Some(segment) = self.next_to_close(len) {
            segment.close_handles();
        }
    }

    /// Removes and returns the next segment to close, or `None` once at most `len` are left.
    fn next_to_close(&self, len: usize) -> Option<Arc<Segment>> {
        let mut open = self.open.lock();
        for _ in 0..open.len().min(PROBES_MAX) {
            if open.len() <= len {
                return None;
            }
            let Some(segment) = open.pop_front()?.upgrade() else {
                continue;
            };
            if segment.is_idle() && !segment.is_dirty() {
                return Some(segment);
            }
            open.push_back(Arc::downgrade(&segment));
        }
        while open.len() > len {
            if let Some(segment) = open.pop_front()?.upgrade() {
                return Some(segment);
            }
        }
        None
    }
}
