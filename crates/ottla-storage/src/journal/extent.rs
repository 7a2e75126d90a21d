//! [`Extent`]: one of the journal's files, and the length up to which its blocks are written.
//!
//! A sync of overwritten blocks changes no metadata, so it takes one write less. A job therefore writes zeros ahead of the groups. It and a
//! group that passes the end take turns, so that zeros never land on a group.

use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ottla_base::Job;
use parking_lot::Mutex;

use super::group::PAGE;
use crate::disk::{self, DirectBuffer, File};

/// The zeros that a job holds in memory, and the least that it writes, in bytes.
const ZEROS_LEN: u64 = 128 << 10;

/// The most zeros that a job writes, in bytes. The file system may delay one flush for each job, so jobs must be rare and short.
const GROWTH_MAX: u64 = 2 << 20;

/// A file of the journal.
#[derive(Debug)]
pub(super) struct Extent {
    pub(super) file: Arc<dyn File>,
    len: AtomicU64,
    /// Held by whoever changes the length.
    turn: Mutex<()>,
    has_job: AtomicBool,
}

impl Extent {
    pub(super) fn new(file: Arc<dyn File>) -> disk::Result<Arc<Extent>> {
        let len = AtomicU64::new(file.len()?);
        Ok(Arc::new(Extent { file, len, turn: Mutex::default(), has_job: AtomicBool::new(false) }))
    }

    /// The least length that the file has, unless another program has shortened it.
    pub(super) fn len(&self) -> u64 {
        self.len.load(Ordering::SeqCst)
    }

    /// Writes `pages` at `position`, without a sync.
    pub(super) fn write(&self, pages: &[u8], position: u64) -> disk::Result<()> {
        let end = position + pages.len() as u64;
        let _turn = (end > self.len()).then(|| self.turn.lock());
        self.file.write_all_at(&[IoSlice::new(pages)], position)?;
        self.len.fetch_max(end, Ordering::SeqCst);
        Ok(())
    }

    /// Returns a job that writes zeros, if the groups at `position` are about to reach the end of a file of up to `capacity` bytes.
    pub(super) fn growth_job(self: &Arc<Self>, position: u64, capacity: u64) -> Option<Job> {
        let len = self.len();
        let growth = len.clamp(ZEROS_LEN, GROWTH_MAX);
        let is_due = len < capacity && len < position + growth / 2;
        if !is_due || self.has_job.swap(true, Ordering::SeqCst) {
            return None;
        }

        let this = self.clone();
        Some(Box::new(move || {
            this.grow_to(capacity.min(len + growth));
            Box::new(move || this.has_job.store(false, Ordering::SeqCst))
        }))
    }

    /// The next flush syncs the zeros. After an error the groups lengthen the file themselves.
    fn grow_to(&self, end: u64) {
        let mut buffer = DirectBuffer::default();
        let Some(zeros) = buffer.get(ZEROS_LEN as usize) else { return };
        zeros.fill(0);

        let _turn = self.turn.lock();
        let start = self.len();
        let end = end.min(start + GROWTH_MAX);
        let slice_at = |position| IoSlice::new(&zeros[..ZEROS_LEN.min(end - position) as usize]);
        let slices = Vec::from_iter((start..end).step_by(ZEROS_LEN as usize).map(slice_at));
        if start < end && self.file.write_all_at(&slices, start).is_ok() {
            self.len.store(end, Ordering::SeqCst);
        }
    }

    /// Removes everything but the file's label. None of its groups may be needed.
    pub(super) fn empty(&self) -> disk::Result<()> {
        let _turn = self.turn.lock();
        self.len.store(PAGE, Ordering::SeqCst);
        self.file.set_len(PAGE)
    }
}
