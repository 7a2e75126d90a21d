//! Lists the set-aside data of a log directory. It only reads and takes no lock, so whatever a node or an operator
//! removes meanwhile is left out.

use std::path::{Path, PathBuf};

use ottla_base::Offset;

use crate::disk::{self, Disk, Entry, Open, file_len, read_file};
use crate::formats::batch_walk;
use crate::formats::file_names::{CUT, LOG, offset_of};
use crate::formats::partition_folder::PartitionFolder;
use crate::formats::stray_notes::{REASON, awaits_bucket};

const REASON_BYTES_MAX: u64 = 4096;

/// A stray directory, or a `.cut` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    /// The path, which begins with that of the log directory.
    pub path: PathBuf,
    /// The size of its readable files.
    pub bytes: u64,
    /// The reason that the node has stored, if it has taken the records out of a live partition.
    pub reason: Option<String>,
    /// True if it has a follower's records that are yet to be compared with the bucket. It then has no reason.
    pub awaits_bucket: bool,
}

/// The stray directories in `log_dir`, by name.
pub fn directories(disk: &dyn Disk, log_dir: &Path) -> disk::Result<Vec<Stray>> {
    let paths = disk.list(log_dir)?.into_iter().filter(|entry| entry.is_dir).map(|entry| log_dir.join(entry.name));
    Ok(paths.filter(|path| is_stray_directory(path)).map(|path| describe(disk, path)).collect())
}

/// The `.cut` files of the partitions in `log_dir`.
pub fn cut_files(disk: &dyn Disk, log_dir: &Path) -> disk::Result<Vec<Stray>> {
    let is_live =
        |entry: &Entry| entry.is_dir && matches!(PartitionFolder::parse(&entry.name), Some(PartitionFolder::Live(_)));
    let mut found = Vec::new();
    for partition in disk.list(log_dir)?.into_iter().filter(is_live) {
        for path in files(disk, &log_dir.join(partition.name))?.into_iter().filter(|path| is_cut_file(path)) {
            found.extend(file_len(disk, &path)?.map(|bytes| Stray { path, bytes, reason: None, awaits_bucket: false }));
        }
    }
    Ok(found)
}

/// True if `path` has the name of a stray directory.
pub fn is_stray_directory(path: &Path) -> bool {
    PartitionFolder::parse(name(path)) == Some(PartitionFolder::Stray)
}

/// True if `path` has the name of a `.cut` file.
pub fn is_cut_file(path: &Path) -> bool {
    offset_of(name(path), CUT).is_some()
}

/// The offset in the name of a file of batches; `None` for any other file.
pub fn base_offset(path: &Path) -> Option<Offset> {
    offset_of(name(path), LOG).or_else(|| offset_of(name(path), CUT))
}

/// True if a file of batches in `directory` is not empty.
pub fn has_records(disk: &dyn Disk, directory: &Path) -> disk::Result<bool> {
    let mut segments = files(disk, directory)?.into_iter().filter(|path| base_offset(path).is_some());
    segments.try_fold(false, |found, path| Ok(found || file_len(disk, &path)? > Some(0)))
}

/// True if a segment in `directory` has anything but batches without records.
pub fn log_has_records(disk: &dyn Disk, directory: &Path) -> disk::Result<bool> {
    for path in files(disk, directory)?.iter().filter(|path| offset_of(name(path), LOG).is_some()) {
        let file = disk.open(path, Open::Read)?;
        if batch_walk::has_records(&file, 0..file.len()?)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The files in `directory`, by name; none if it is gone.
pub fn files(disk: &dyn Disk, directory: &Path) -> disk::Result<Vec<PathBuf>> {
    match disk.list(directory) {
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        entries => Ok(entries?.into_iter().filter(|it| !it.is_dir).map(|it| directory.join(it.name)).collect()),
    }
}

/// One unreadable directory must not hide the others, so its error stands in for its reason.
fn describe(disk: &dyn Disk, path: PathBuf) -> Stray {
    let bytes = files(disk, &path).iter().flatten().filter_map(|file| file_len(disk, file).ok()?).sum();
    let reason = match read_file(disk, &path.join(REASON), REASON_BYTES_MAX) {
        Ok(text) => text.map(|text| String::from_utf8_lossy(&text).trim().replace(char::is_control, " ")),
        Err(error) => Some(error.to_string()),
    };
    let awaits_bucket = awaits_bucket(disk, &path);
    let reason = reason.filter(|_| !awaits_bucket);
    Stray { path, bytes, reason, awaits_bucket }
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
