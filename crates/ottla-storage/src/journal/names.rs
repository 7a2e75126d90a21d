//! Frees the usual [`Names`] of the journal's files for a topic that needs them.

use super::{Journal, State};
use crate::directory::journal_files::{Names, rename_files};
use crate::{DirectoryFailure, LogDirectory};

impl Journal {
    /// The topic whose partitions need the usual names of the journal's files.
    pub const NAMESAKE: &str = "journal";

    /// Frees the names that [`Journal::NAMESAKE`] needs in `directory`, whose journal is `running`, if it has one. Blocks.
    /// An error takes the directory offline, and the next start finishes the change.
    pub fn make_way(directory: &LogDirectory, running: Option<&Journal>) {
        if directory.journal_names() == Names::Alternate || directory.health().failure().is_some() {
            return;
        }

        // No flush may look for the files meanwhile.
        let mut state = running.map(|journal| journal.state.lock());
        directory.use_alternate_journal_names();
        if let Err(error) = rename_files(&**directory.disk(), directory.path()) {
            directory.health().mark_failed(DirectoryFailure::Disk(error));
            if let Some(state) = &mut state {
                **state = State::Closed;
            }
        }
        if let Some(State::Open(writer)) = state.as_deref_mut() {
            Names::pairs(directory.path()).for_each(|(from, to)| writer.on_renamed(&from, to));
        }

        drop(state);
        directory.health().notify_listeners();
    }
}
