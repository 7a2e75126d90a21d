//! The files of a simulated disk, read without the product's recovery, so that a bug there cannot hide itself.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use ottla_records::{Batch, HEADER_LEN, Header};
use ottla_storage::disk::sim::{Fate, PAGE_SIZE, SimDisk};
use ottla_storage::disk::{Disk, read_file};
use ottla_storage::{Checkpoint, Manifest};

pub(crate) const METADATA_DIRECTORY: &str = "__cluster_metadata-0";
pub(crate) const BALLAST: &str = ".ballast";
pub(crate) const JOURNALS: [&str; 2] = ["journal-0", "journal-1"];

/// The position of the magic byte in a batch.
const MAGIC_AT: usize = 16;
const GROUP_HEADER_LEN: usize = 32;

/// An intact group of a journal.
#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) path: PathBuf,
    pub(crate) position: usize,
    pub(crate) bytes: Bytes,
    sequence: u64,
    first_needed: u64,
}

/// A copy of `disk` with all that was written, and without its faults.
pub(crate) fn snapshot(disk: &SimDisk) -> Arc<SimDisk> {
    SimDisk::from_image(disk.crash_point().image_of(Fate::Kept), disk.options())
}

/// The directories in `parent`.
pub(crate) fn directories(disk: &SimDisk, parent: &Path) -> Vec<PathBuf> {
    let entries = disk.list(parent).unwrap_or_default();
    entries.iter().filter(|entry| entry.is_dir).map(|entry| parent.join(&entry.name)).collect()
}

/// All files below `parent`, except the ballast.
pub(crate) fn below(disk: &SimDisk, parent: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in disk.list(parent).unwrap_or_default() {
        if entry.is_dir {
            files.extend(below(disk, &parent.join(entry.name)));
        } else if entry.name != BALLAST {
            files.push(parent.join(entry.name));
        }
    }
    files
}

pub(crate) fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().expect("it is below the root")
}

/// True for the directory of a replica that is in use. No simulated topic has a dot in its name.
pub(crate) fn is_replica(directory: &Path) -> bool {
    let name = name(directory);
    name.contains('-') && !name.contains('.') && name != METADATA_DIRECTORY
}

pub(crate) fn is_segment(path: &Path) -> bool {
    name(path).ends_with(".log") && is_replica(parent(path))
}

/// The bytes of a file; none if it is missing.
pub(crate) fn read(disk: &SimDisk, path: &Path) -> Bytes {
    read_file(disk, path, 1 << 30).expect("the disk has no fault").unwrap_or_default().into()
}

/// The batches with a valid checksum, wherever they begin.
pub(crate) fn intact_batches(bytes: &Bytes) -> Vec<(Range<usize>, Batch)> {
    let batch_at = |start: usize| {
        let end = start + Header::read(&bytes[start..]).ok()?.size_in_bytes();
        let batch = Batch::parse(bytes.slice(start..end.min(bytes.len()))).ok()?;
        batch.crc_is_valid().then_some((start..end, batch))
    };
    let slice: &[u8] = bytes;
    let mut found = Vec::new();
    let mut start = 0;
    while start + HEADER_LEN <= slice.len() {
        if slice[start + MAGIC_AT] == 2
            && let Some((span, batch)) = batch_at(start)
        {
            start = span.end;
            found.push((span, batch));
        } else {
            start += 1;
        }
    }
    found
}

/// The intact groups in the journal of a log directory that are not recycled yet, oldest first.
pub(crate) fn needed_groups(disk: &SimDisk, directory: &Path) -> Vec<Group> {
    let mut groups = Vec::new();
    for path in JOURNALS.map(|name| directory.join(name)) {
        let file = read(disk, &path);
        groups.extend((0..file.len()).step_by(PAGE_SIZE).filter_map(|position| group_at(&path, &file, position)));
    }
    groups.sort_by_key(|group| group.sequence);
    let first_needed = groups.last().map_or(0, |newest| newest.first_needed);
    groups.retain(|group| group.sequence >= first_needed);
    groups
}

/// Source: `journal/group.rs` of the storage crate.
fn group_at(path: &Path, file: &Bytes, position: usize) -> Option<Group> {
    let mut fields = file.get(position + 8..position + GROUP_HEADER_LEN)?;
    let crc = fields.get_u32();
    let end = position + GROUP_HEADER_LEN + fields.get_u32() as usize;
    (crc32c::crc32c(file.get(position + 12..end)?) == crc).then(|| Group {
        path: path.to_owned(),
        position,
        bytes: file.slice(position..end),
        sequence: fields.get_u64(),
        first_needed: fields.get_u64(),
    })
}

/// The checkpointed recovery point of the replica in `directory`; 0 if a truncation has put it in doubt.
pub(crate) fn recovery_point(disk: &SimDisk, directory: &Path) -> i64 {
    if !read(disk, &directory.join("truncation-checkpoint")).is_empty() {
        return 0;
    }
    checkpointed(disk, parent(directory), Checkpoint::RecoveryPoint).get(name(directory)).copied().unwrap_or(0)
}

/// The offsets in the manifest of a log directory, by the names of the replicas' directories.
pub(crate) fn checkpointed(disk: &SimDisk, log_directory: &Path, checkpoint: Checkpoint) -> BTreeMap<String, i64> {
    let manifest = Manifest::read(disk, log_directory).expect("the disk has no fault");
    manifest.iter().flat_map(|it| it.offsets(checkpoint)).map(|(name, offset)| (name.to_string(), offset.0)).collect()
}
