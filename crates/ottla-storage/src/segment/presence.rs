//! The proof that a segment's name still leads to the file that was written.
//!
//! Writes and syncs succeed on a file that somebody has removed, or replaced by a copy, but the next start does not
//! find their bytes. So each sync is followed by one `stat` of the name. If that fails, `rescue.rs` saves what is still
//! open, and the error takes the log directory offline, which keeps its journal.
//!
//! Only an *expected* file can be missed. A log releases a segment before it removes, shortens or renames the file.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_base::{Instant, TopicId};
use ottla_records::CRC_COVERED_FROM;
use parking_lot::Mutex;

use super::{Segment, rescue};
use crate::disk::{self, Cause, Disk, File, FileId};
use crate::formats::file_names::LOG;
use crate::{LogEnvironment, LogReader};

/// The time between the checks of a segment whose appends are journaled. They are safe meanwhile; the check is for
/// the older records, which are lost once the file is closed.
const JOURNALED_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The state of the checks of one segment.
#[derive(Debug, Default)]
pub(super) struct Presence {
    is_expected: AtomicBool,
    /// The topic, for a copy that has to be set aside.
    pub(super) topic_id: OnceLock<TopicId>,
    /// True once the file was found gone, and a rescue has dealt with it.
    pub(super) is_rescued: AtomicBool,
    /// Its first bytes when its fingerprint was taken.
    pub(super) fingerprinted: Mutex<Option<[u8; CRC_COVERED_FROM]>>,
    pub(super) is_unverified: AtomicBool,
    next_check_at: Mutex<Instant>,
}

impl LogReader {
    /// Checks an active segment that is open, as each sync does: an idle log has no syncs. Blocks. Errors: it was removed
    /// or replaced, and the caller takes the log directory offline.
    pub fn check_active_segment(&self) -> disk::Result<()> {
        let active = self.shared.segments.load().last().cloned();
        let Some(active) = active.filter(|active| active.open_file().is_some()) else { return Ok(()) };
        match active.check_presence(self.environment(), None) {
            Err(error) if is_displaced(&error) => Err(error),
            // Another error says nothing about the file.
            _ => Ok(()),
        }
    }
}

impl Segment {
    /// Notes that a log of this topic relies on the file.
    pub(crate) fn expect_file(&self, topic_id: Option<TopicId>) {
        if let Some(topic_id) = topic_id {
            self.presence.topic_id.get_or_init(|| topic_id);
        }
        self.presence.is_expected.store(true, Ordering::SeqCst);
    }

    /// Notes that the log of `replaced` relies on this file instead.
    pub(crate) fn expect_file_instead_of(&self, replaced: &Segment) {
        self.expect_file(replaced.presence.topic_id.get().copied());
    }

    /// Notes that the file may go on purpose from now on.
    pub(crate) fn release_file(&self) {
        self.presence.is_expected.store(false, Ordering::SeqCst);
    }

    pub(super) fn is_file_expected(&self) -> bool {
        self.presence.is_expected.load(Ordering::SeqCst)
    }

    /// True if a journaled flush at `now` should check the file. The next check is then due after an interval.
    pub(crate) fn take_due_check(&self, now: Instant) -> bool {
        let mut next_check_at = self.presence.next_check_at.lock();
        let is_due = now >= *next_check_at;
        if is_due {
            *next_check_at = now + JOURNALED_CHECK_INTERVAL;
        }
        is_due
    }

    /// Checks that an expected file is in its place. `written` is a descriptor that the cache may have closed since.
    /// Before an error is returned, the open files of the log directory are rescued, which may take long.
    pub(crate) fn check_presence(
        &self,
        environment: &LogEnvironment,
        written: Option<&Arc<dyn File>>,
    ) -> disk::Result<()> {
        let Err(error) = self.locate(&*environment.disk, written) else { return Ok(()) };
        // This comes second, because the log may have released and removed the file just now.
        if !self.is_file_expected() {
            return Ok(());
        }
        if is_displaced(&error) {
            rescue::rescue_beside(environment, self);
        }
        Err(error)
    }

    /// Returns the id of the file that has the segment's name. Errors: there is none, it is not the one that is open,
    /// or it lacks written bytes.
    pub(super) fn locate(&self, disk: &dyn Disk, written: Option<&Arc<dyn File>>) -> disk::Result<FileId> {
        let len = self.written_len();
        // A swap changes the name under this lock.
        let handles = self.handles.lock();
        let path = self.path(LOG);
        let file = written.or(handles.file.as_ref().map(|file| &file.unbuffered)).cloned();
        drop(handles);

        let stat = disk.stat(&path)?;
        if let Some(file) = file
            && file.id()? != stat.id
        {
            return Err(disk::Error::new("check", &path, Cause::Replaced));
        }
        if stat.len < len {
            return Err(disk::Error::new("check", &path, Cause::UnexpectedEnd));
        }
        Ok(stat.id)
    }
}

/// True if `error` means that a file was removed or replaced.
pub(super) fn is_displaced(error: &disk::Error) -> bool {
    error.is_not_found() || error.cause() == Cause::Replaced
}
