//! Records that are verified are not checked again while they are in the page cache. These tests run on the real disk, which has one.
#![expect(clippy::disallowed_methods, reason = "changes a file and its pages behind the log's back")]

use std::fs;
use std::os::unix::fs::FileExt;

use ottla_base::Offset;
use tempfile::TempDir;

use super::fixture::*;
use crate::disk::OsDisk;
use crate::reader::verified::AGES_PER_PERIOD;
use crate::{Access, Log, LogReader, ReadRequest};

const BATCHES: i64 = 8;

/// A checked log whose records are no longer fresh.
struct AgedLog {
    _log: Log,
    reader: LogReader,
    file: fs::File,
    _folder: TempDir,
}

impl AgedLog {
    fn new() -> AgedLog {
        // The usual temporary directory may be in memory, where no page can be evicted.
        let folder = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let options = Fixture::new().open_options(0);
        let (mut log, _) = Log::open(&environment(std::sync::Arc::new(OsDisk)), folder.path(), options).unwrap();
        (0..BATCHES).for_each(|_| _ = append(&mut log, &["x".repeat(10_000).as_str()]));
        let reader = log.reader();
        reader.set_checked(true);
        (0..2).for_each(|_| reader.age_records());
        let file = fs::File::options().write(true).open(folder.path().join("00000000000000000000.log")).unwrap();
        AgedLog { _log: log, reader, file, _folder: folder }
    }

    /// Changes the last batch in the page cache. Only a check can tell.
    fn corrupt(&self) {
        self.file.write_all_at(b"y", self.reader.size_in_bytes() - 100).unwrap();
    }

    fn expire(&self) {
        (0..2 * AGES_PER_PERIOD).for_each(|_| self.reader.age_records());
    }

    /// Reads the batches from `from` up to `up_to` as a consumer does. Returns the end of those that are served.
    fn consume(&self, from: i64, up_to: i64) -> i64 {
        let (from, up_to) = (Offset(from), Offset(up_to));
        let access = Access::Map { loaded_bytes: 1 << 20, may_block: true };
        let request = ReadRequest { from, up_to, bytes_max: 1 << 20, at_least_one_batch: true, access };
        self.reader.read(request).unwrap().end_offset.0
    }
}

#[test]
fn appended_records_are_not_checked_until_they_expire() {
    let log = AgedLog::new();
    log.corrupt();
    assert_eq!(log.consume(0, BATCHES), BATCHES);
    log.expire();
    assert_eq!(log.consume(0, BATCHES), BATCHES - 1);
}

#[test]
fn a_range_is_checked_once_for_all_consumers() {
    let log = AgedLog::new();
    log.expire();
    assert_eq!([log.consume(0, 3), log.consume(3, BATCHES)], [3, BATCHES]);
    log.corrupt();
    assert_eq!(log.consume(1, BATCHES), BATCHES);
}

#[test]
fn a_read_that_goes_beyond_the_verified_records_is_checked() {
    let log = AgedLog::new();
    log.expire();
    assert_eq!(log.consume(0, 3), 3);
    log.corrupt();
    assert_eq!(log.consume(0, BATCHES), BATCHES - 1);
}

#[test]
fn records_that_come_from_the_disk_are_checked_even_if_they_were_read_ahead() {
    let log = AgedLog::new();
    log.corrupt();
    log.file.sync_data().unwrap();
    rustix::fs::fadvise(&log.file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    assert_eq!([log.consume(0, 1), log.consume(1, BATCHES)], [1, BATCHES - 1]);
}

#[test]
fn the_scrub_checks_verified_records_and_consumers_stop_at_what_it_finds() {
    let log = AgedLog::new();
    log.corrupt();
    assert!(read(&log.reader, BATCHES - 1, BATCHES).unwrap_err().is_damage());
    assert_eq!(log.consume(0, BATCHES), BATCHES - 1);
}
