//! The file `.start_counter`: counts the starts on a log directory, and names the journal that counts in it.
//!
//! ```text
//! 17
//! 17 journal=5f0c1d2e3a4b6978: start and stop the newer Ottla first
//! ```
//!
//! The second form stands from before the journal's first group until all its bytes are synced in the segments. A version that knows no
//! journal would lose acknowledged records then. It rejects the file as not a number, and its error quotes the advice.
//! `v2` behind the number does the same to versions that do not know the [alternate names](Names) of the journal's files.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::ballast::Ballast;
use super::{LogDirectory, OpenError, ReplaceError, SMALL_FILE_LEN_MAX, START_COUNTER_FILE};
use crate::disk::{self, Disk, atomic_write, read_file};
use crate::journal::JournalId;
use crate::journal::names::{self, Names};

const ALTERNATE_NAMES: &str = " v2";
const JOURNAL: &str = " journal=";

/// The content of the file.
#[derive(Debug)]
pub(super) struct StartCounter {
    counter: AtomicU64,
    has_alternate_names: AtomicBool,
    /// Its lock also makes the writers of the file follow one another.
    journal: Mutex<Option<JournalId>>,
}

impl StartCounter {
    /// Raises the counter in `directory` by one, durably, and finishes a renaming of the journal's files.
    pub(super) fn count_start(disk: &dyn Disk, ballast: &Ballast, directory: &Path) -> Result<StartCounter, OpenError> {
        let path = directory.join(START_COUNTER_FILE);
        let (last, journal) = match read_file(disk, &path, SMALL_FILE_LEN_MAX)? {
            None => (0, None),
            Some(bytes) => {
                let text = String::from_utf8_lossy(&bytes);
                decode(&text).ok_or_else(|| OpenError::StartCounter {
                    path: path.clone(),
                    found: text.chars().take(80).collect(),
                })?
            }
        };

        let names = Names::find(disk, directory)?;
        ballast.with_room(|| atomic_write(disk, &path, encode(last + 1, journal, names).as_bytes()))?;
        if names == Names::Alternate {
            names::rename_files(disk, directory)?;
        }

        Ok(StartCounter {
            counter: AtomicU64::new(last + 1),
            has_alternate_names: AtomicBool::new(names == Names::Alternate),
            journal: Mutex::new(journal),
        })
    }
}

impl LogDirectory {
    /// The number of this start. It is larger than that of every earlier start on this directory.
    pub fn start_counter(&self) -> u64 {
        self.start_counter.counter.load(Ordering::Acquire)
    }

    /// Raises the start counter to `start_counter`, durably; does nothing if it is that high already. A node gives all its directories the
    /// same counter, so that the counter does not go back when one of them is removed.
    pub fn raise_start_counter(&self, start_counter: u64) -> disk::Result<()> {
        let journal = self.start_counter.journal.lock();
        if self.start_counter() < start_counter {
            self.write_start_counter(&encode(start_counter, *journal, self.journal_names()))?;
            self.start_counter.counter.store(start_counter, Ordering::Release);
        }
        Ok(())
    }

    /// The journal that counts, if there is one.
    pub(crate) fn journal_id(&self) -> Option<JournalId> {
        *self.start_counter.journal.lock()
    }

    /// Makes `id` the journal that counts, durably.
    pub(crate) fn set_journal_id(&self, id: Option<JournalId>) -> Result<(), ReplaceError> {
        let mut journal = self.start_counter.journal.lock();
        if id.is_none() && journal.is_none() {
            return Ok(());
        }
        // After an error the file may still name a journal, or name one already.
        *journal = id.or(*journal);
        self.replace_file(START_COUNTER_FILE, encode(self.start_counter(), id, self.journal_names()).as_bytes())?;
        *journal = id;
        Ok(())
    }

    pub(crate) fn journal_names(&self) -> Names {
        if self.start_counter.has_alternate_names.load(Ordering::Acquire) { Names::Alternate } else { Names::Usual }
    }

    /// Changes the names under which the journal is looked for. The caller renames its files.
    pub(crate) fn use_alternate_journal_names(&self) -> disk::Result<()> {
        let journal = self.start_counter.journal.lock();
        if journal.is_some() {
            self.write_start_counter(&encode(self.start_counter(), *journal, Names::Alternate))?;
        }
        self.start_counter.has_alternate_names.store(true, Ordering::Release);
        Ok(())
    }

    fn write_start_counter(&self, text: &str) -> disk::Result<()> {
        self.ballast.with_room(|| atomic_write(&*self.disk, &self.path.join(START_COUNTER_FILE), text.as_bytes()))
    }
}

fn encode(counter: u64, journal: Option<JournalId>, names: Names) -> String {
    let version = if names == Names::Alternate { ALTERNATE_NAMES } else { "" };
    match journal {
        None => format!("{counter}\n"),
        Some(id) => format!("{counter}{version}{} start and stop the newer Ottla first\n", journal_text(id)),
    }
}

/// The text that must follow the number for journal `id` to count.
pub(super) fn journal_text(id: JournalId) -> String {
    format!("{JOURNAL}{:016x}:", id.0)
}

fn decode(text: &str) -> Option<(u64, Option<JournalId>)> {
    let (counter, journal) = match text.split_once(JOURNAL) {
        None => (text, None),
        Some((counter, rest)) => (
            counter.trim_end_matches(ALTERNATE_NAMES),
            Some(JournalId(u64::from_str_radix(rest.split_once(':')?.0, 16).ok()?)),
        ),
    };
    Some((counter.trim().parse().ok().filter(|counter| *counter < u64::MAX)?, journal))
}
