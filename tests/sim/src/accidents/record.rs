//! The records of this world. A record's timestamp holds its number, because a tombstone has no value for it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_storage::disk::sim::SimDisk;

use crate::clock::WORLD_BEGINS;
use crate::storage::files;

pub(super) const MONTH_MS: i64 = 30 * 24 * 3600 * 1000;

/// The log directories of a node that has two. The first has the metadata.
pub(super) const LOG_DIRECTORIES: [&str; 2] = ["/data", "/more"];

/// The start of a [`label`].
const LABEL: &str = "Event";

/// Records by their numbers.
pub(super) type Records = BTreeMap<u64, Place>;

/// The place of a record in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) leader_epoch: i32,
    pub(super) offset: i64,
}

pub(super) fn timestamp_of(number: u64) -> Timestamp {
    Timestamp(WORLD_BEGINS.0 - MONTH_MS + number as i64)
}

/// The text that identifies the commit or schema `number`, also in the files of its internal topic.
pub(super) fn label(number: u64) -> String {
    format!("{LABEL}{number:06}")
}

/// The number of the first [`label`] in `bytes`.
pub(super) fn find_label(bytes: &[u8]) -> Option<u64> {
    let start = bytes.windows(LABEL.len()).position(|it| it == LABEL.as_bytes())? + LABEL.len();
    str::from_utf8(bytes.get(start..start + 6)?).ok()?.parse().ok()
}

/// The clients' records in the intact batches among `bytes`.
pub(super) fn decode(bytes: &Bytes) -> Records {
    let mut records = Records::new();
    for (_, batch) in files::intact_batches(bytes) {
        for record in batch.records(1 << 20).flatten().filter(|record| record.timestamp < WORLD_BEGINS) {
            let place = Place { leader_epoch: batch.header().leader_epoch.0, offset: record.offset.0 };
            records.insert((record.timestamp.0 - timestamp_of(0).0) as u64, place);
        }
    }
    records
}

/// The records in the files of one directory.
pub(super) fn in_directory(disk: &SimDisk, directory: &Path) -> Records {
    lasting_files(disk, directory).iter().flat_map(decode).collect()
}

/// The offsets of the commits and schemas in the files of one directory, by their numbers.
pub(super) fn labels_in(disk: &SimDisk, directory: &Path) -> BTreeMap<u64, i64> {
    labels(&lasting_files(disk, directory))
}

fn labels(contents: &[Bytes]) -> BTreeMap<u64, i64> {
    let mut offsets = BTreeMap::new();
    for (_, batch) in contents.iter().flat_map(files::intact_batches) {
        for record in batch.records(1 << 20).flatten() {
            if let Some(number) = record.value.as_deref().and_then(find_label) {
                offsets.insert(number, record.offset.0);
            }
        }
    }
    offsets
}

/// The numbers of the records, commits and schemas in the files of one directory.
pub(super) fn numbers_in(disk: &SimDisk, directory: &Path) -> BTreeSet<u64> {
    in_directory(disk, directory).into_keys().chain(labels_in(disk, directory).into_keys()).collect()
}

/// The records in the replicas and stray directories of a disk.
pub(super) fn on_disk(disk: &SimDisk) -> Records {
    let mut directories = partition_directories(disk);
    directories.retain(|it| !files::name(it).starts_with("__"));
    directories.iter().flat_map(|directory| in_directory(disk, directory)).collect()
}

/// The records in the parts of a disk's journals that are not recycled yet.
pub(super) fn in_journal(disk: &SimDisk) -> Records {
    needed_groups(disk).iter().flat_map(decode).collect()
}

/// Like [`numbers_in`], for the parts of a disk's journals that are not recycled yet.
pub(super) fn numbers_in_journal(disk: &SimDisk) -> BTreeSet<u64> {
    in_journal(disk).into_keys().chain(labels_in_journal(disk).into_keys()).collect()
}

/// Like [`labels_in`], for those parts.
pub(super) fn labels_in_journal(disk: &SimDisk) -> BTreeMap<u64, i64> {
    labels(&needed_groups(disk))
}

fn needed_groups(disk: &SimDisk) -> Vec<Bytes> {
    let groups = LOG_DIRECTORIES.into_iter().flat_map(|it| files::needed_groups(disk, Path::new(it)));
    groups.map(|group| group.bytes).collect()
}

/// The directories in all log directories, without those that only wait for their removal.
pub(super) fn partition_directories(disk: &SimDisk) -> Vec<PathBuf> {
    let directories = LOG_DIRECTORIES.into_iter().flat_map(|it| files::directories(disk, Path::new(it)));
    directories.filter(|it| !files::name(it).ends_with("-delete")).collect()
}

/// The contents of a directory's files of records, without those that only wait for their removal or expiry.
fn lasting_files(disk: &SimDisk, directory: &Path) -> Vec<Bytes> {
    let is_stray = files::name(directory).ends_with("-stray");
    let is_lasting = |name: &str| name.ends_with(".log") || name.ends_with(".log.swap") || is_stray;
    let paths = files::below(disk, directory).into_iter().filter(|path| is_lasting(files::name(path)));
    paths.map(|path| files::read(disk, &path)).collect()
}
