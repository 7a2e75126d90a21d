//! [`Census`]: the intact records on one disk, by the kind of file that holds them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use history::Value;
use ottla_storage::Checkpoint;
use ottla_storage::disk::sim::SimDisk;

use super::files;
use crate::client::batch_view;
use crate::world::World;

/// A record's offset and value. Values are unique in a run, so they imply the partition.
pub(super) type Record = (i64, Value);

/// The intact records on one disk.
#[derive(Default)]
pub(super) struct Census {
    /// The records in the segments of replicas.
    pub(super) in_segments: BTreeSet<Record>,
    /// Those in the part of a journal that is not recycled yet.
    pub(super) in_journal: BTreeSet<Record>,
    /// Those in stray directories.
    pub(super) set_aside: BTreeSet<Record>,
    /// Those in `.cut` files.
    pub(super) in_cut_files: BTreeSet<Record>,
    /// Those in journals that were kept under another name.
    pub(super) in_kept_journals: BTreeSet<Record>,
    /// The checkpointed high watermark of each replica, by the name of its directory.
    pub(super) high_watermarks: BTreeMap<String, i64>,
    /// The base offset of each replica's first segment, by the name of its directory.
    pub(super) first_offsets: BTreeMap<String, i64>,
    /// The offset in the journal marker of each directory.
    pub(super) journaled_from: BTreeMap<String, i64>,
    /// The segments that contain anything but intact batches.
    pub(super) corrupt: Vec<PathBuf>,
}

impl Census {
    pub(super) fn of(disk: &SimDisk) -> Census {
        let disk = files::snapshot(disk);
        let mut census = Census::default();
        for directory in files::directories(&disk, Path::new("/")) {
            let groups = files::needed_groups(&disk, &directory);
            census.in_journal.extend(groups.iter().flat_map(|group| records(&group.bytes)));
            census.high_watermarks.extend(files::checkpointed(&disk, &directory, Checkpoint::HighWatermark));
            files::below(&disk, &directory).iter().for_each(|path| census.add_file(&disk, path));
        }
        census
    }

    pub(super) fn has(&self, record: &Record) -> bool {
        self.in_journal.contains(record) || self.has_outside_journal(record)
    }

    pub(super) fn has_outside_journal(&self, record: &Record) -> bool {
        [&self.in_segments, &self.set_aside, &self.in_cut_files, &self.in_kept_journals]
            .iter()
            .any(|it| it.contains(record))
    }

    fn add_file(&mut self, disk: &SimDisk, path: &Path) {
        let name = files::name(path);
        let directory = files::name(files::parent(path));
        if files::is_segment(path) {
            let bytes = files::read(disk, path);
            self.in_segments.extend(records(&bytes));
            let base_offset = name.trim_end_matches(".log").parse().expect("a segment is named by its offset");
            self.first_offsets.entry(directory.to_owned()).or_insert(base_offset);
            if files::intact_batches(&bytes).iter().map(|(span, _)| span.len()).sum::<usize>() != bytes.len() {
                self.corrupt.push(path.to_owned());
            }
        } else if let Some((from, _)) = name.split_once('-').filter(|_| name.ends_with(".journal")) {
            self.journaled_from.insert(directory.to_owned(), from.parse().expect("a marker begins with its offset"));
        } else if directory.ends_with("-stray") {
            self.set_aside.extend(records(&files::read(disk, path)));
        } else if name.ends_with(".cut") {
            self.in_cut_files.extend(records(&files::read(disk, path)));
        } else if name.starts_with("journal-") && !files::JOURNALS.contains(&name) {
            self.in_kept_journals.extend(records(&files::read(disk, path)));
        }
    }
}

/// The records in the objects of the world's bucket.
pub(super) fn in_bucket(world: &World) -> BTreeSet<Record> {
    world.objects().iter().flat_map(records).collect()
}

fn records(bytes: &Bytes) -> Vec<Record> {
    let batches = files::intact_batches(bytes);
    batches.iter().filter_map(|(_, batch)| batch_view(batch).ok()).flat_map(|batch| batch.records).collect()
}
