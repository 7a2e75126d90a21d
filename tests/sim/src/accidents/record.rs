//! The records of this world. A record's timestamp holds its number, because a tombstone has no value for it.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_storage::disk::sim::SimDisk;

use crate::clock::WORLD_BEGINS;
use crate::storage::files;

pub(super) const MONTH_MS: i64 = 30 * 24 * 3600 * 1000;

/// The only log directory of each node.
pub(super) const LOG_DIRECTORY: &str = "/data";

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

/// The records in the files of one directory, without those that only wait for their removal or expiry.
pub(super) fn in_directory(disk: &SimDisk, directory: &Path) -> Records {
    let is_stray = files::name(directory).ends_with("-stray");
    let is_lasting = |name: &str| name.ends_with(".log") || name.ends_with(".log.swap") || is_stray;
    let paths = files::below(disk, directory).into_iter().filter(|path| is_lasting(files::name(path)));
    paths.flat_map(|path| decode(&files::read(disk, &path))).collect()
}

/// The records in the replicas and stray directories of a disk.
pub(super) fn on_disk(disk: &SimDisk) -> Records {
    let mut directories = files::directories(disk, Path::new(LOG_DIRECTORY));
    directories.retain(|it| !files::name(it).starts_with("__") && !files::name(it).ends_with("-delete"));
    directories.iter().flat_map(|directory| in_directory(disk, directory)).collect()
}

/// The records in the part of a disk's journal that is not recycled yet.
pub(super) fn in_journal(disk: &SimDisk) -> Records {
    files::needed_groups(disk, Path::new(LOG_DIRECTORY)).iter().flat_map(|group| decode(&group.bytes)).collect()
}
