//! The files `manifest.0` and `manifest.1`: two copies of the manifest. **This shapes bytes on disk.**
//!
//! ```text
//! ottla-manifest 1 57                                  version, sequence
//! {"directory_id":"…","start_counter":3,…}             header
//! ["orders",0,"Zq…",[1500,0,1500,0],null]              topic, partition, and the fields of its row
//! 8f0c1d2e                                             CRC-32C of the lines above
//! ```
//!
//! A write overwrites and syncs one copy after the other, the worse one first. So a crash tears at most one, and either can be lost
//! afterwards. The valid copy with the higher sequence counts.

use std::io::{IoSlice, Write as _};
use std::path::{Path, PathBuf};

use ottla_base::{DirectoryId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::content::{Manifest, Notes, Row, Rows};
use crate::disk::{self, Disk, Open, atomic_write, read_file};
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;

/// The names of the copies. No partition can have one of them.
pub const MANIFEST_FILES: [&str; 2] = ["manifest.0", "manifest.1"];

const MAGIC: &str = "ottla-manifest";
const VERSION: &str = "1";

/// The length of the line with the checksum.
const CHECKSUM_LEN: usize = 9;

/// A row without the names of its fields, which would double the size of the file.
type RowLine = (TopicName, PartitionIndex, Option<TopicId>, [Option<Offset>; 4], Option<Notes>);

/// The reason that a log directory's manifest cannot be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ManifestError {
    /// A later release has written it.
    #[error("{} is of a newer release: run that release", .0.display())]
    Version(PathBuf),
    /// There is no manifest, and the start counter is not a number. This start could be taken for an earlier one.
    #[error("read {}: {found:?} is not a number", path.display())]
    StartCounter {
        /// The file.
        path: PathBuf,
        /// The beginning of its content.
        found: String,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] disk::Error),
}

/// The state of both files.
#[derive(Debug)]
pub(crate) struct Copies {
    paths: [PathBuf; 2],
    /// The highest in either.
    sequence: u64,
    /// The copy that is written next.
    worse: usize,
    /// The copy that could not be read. Its file is replaced, because a write to it may fail too.
    unreadable: Option<usize>,
}

impl Manifest {
    /// The manifest in `directory`, which need not be open. `None` if no copy is valid.
    pub fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Manifest>, ManifestError> {
        Ok(Copies::read(disk, directory, None, None)?.1)
    }
}

impl Copies {
    /// Reads the files, and returns the newest manifest of the directory `id`, or of any. A copy with the `last_counter` of the
    /// fence is preferred, because the other may be from a clone that has run elsewhere. Errors: it may be in a copy that cannot be read.
    pub(crate) fn read(
        disk: &dyn Disk,
        directory: &Path,
        id: Option<DirectoryId>,
        last_counter: Option<u64>,
    ) -> Result<(Copies, Option<Manifest>), ManifestError> {
        let paths = MANIFEST_FILES.map(|name| directory.join(name));
        let mut valid = Vec::new();
        let mut failure = None;
        for (at, path) in paths.iter().enumerate() {
            match read_file(disk, path, CHECKPOINT_LEN_MAX) {
                Ok(bytes) => valid.extend(decode(path, &bytes.unwrap_or_default())?.map(|copy| (at, copy))),
                Err(error) => failure = Some((at, error)),
            }
        }

        let sequence = valid.iter().map(|(_, (sequence, _))| *sequence).max().unwrap_or(0);
        valid.retain(|(_, (_, manifest))| id.is_none_or(|id| id == manifest.header.directory_id));

        // One valid copy is enough: the other can be ahead only by a write that has never returned.
        let rank =
            |(sequence, manifest): &(u64, Manifest)| (Some(manifest.header.start_counter) == last_counter, *sequence);
        let unreadable = failure.as_ref().map(|(at, _)| *at);
        match (valid.into_iter().max_by_key(|(_, copy)| rank(copy)), failure) {
            (Some((at, (_, manifest))), _) => {
                Ok((Copies { paths, sequence, worse: 1 - at, unreadable }, Some(manifest)))
            }
            (None, None) => Ok((Copies { paths, sequence, worse: 0, unreadable }, None)),
            (None, Some((_, error))) => Err(error.into()),
        }
    }

    /// True if neither is valid.
    pub(super) fn are_gone(&self) -> bool {
        self.sequence == 0
    }

    /// Writes both copies, durably. After an error a start may find the old manifest or the new one.
    pub(crate) fn write(&mut self, disk: &dyn Disk, manifest: &Manifest) -> disk::Result<()> {
        self.sequence += 1;
        let bytes = encode(self.sequence, manifest).expect("all keys are strings, and a vector takes all bytes");

        for _ in 0..self.paths.len() {
            let path = &self.paths[self.worse];
            if self.unreadable == Some(self.worse) {
                atomic_write(disk, path, &bytes)?;
                self.unreadable = None;
            } else {
                overwrite(disk, path, &bytes)?;
            }
            self.worse = 1 - self.worse;
        }
        Ok(())
    }
}

/// Writes in place, which takes one sync instead of two.
fn overwrite(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> disk::Result<()> {
    // A backup of hard links must keep its content.
    if disk.is_shared(path) {
        return atomic_write(disk, path, bytes);
    }

    // It may be gone, or belong to root after a command under sudo.
    let Ok(file) = disk.open(path, Open::Write) else { return atomic_write(disk, path, bytes) };
    file.write_all_at(&[IoSlice::new(bytes)], 0)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_data()
}

fn encode(sequence: u64, manifest: &Manifest) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    writeln!(bytes, "{MAGIC} {VERSION} {sequence}")?;
    writeln!(bytes, "{}", serde_json::to_string(&manifest.header)?)?;

    for (name, row) in &manifest.rows {
        let offsets = [row.recovery_point, row.log_start, row.high_watermark, row.deleted_end];
        let notes = (row.notes != Notes::default()).then_some(&row.notes);
        serde_json::to_writer(&mut bytes, &(name.topic.as_str(), name.partition, row.topic_id, offsets, notes))?;
        bytes.push(b'\n');
    }

    let checksum = checksum_line(&bytes);
    bytes.extend(checksum.as_bytes());
    Ok(bytes)
}

/// The sequence and the manifest; `None` if the copy is torn or corrupt.
fn decode(path: &Path, bytes: &[u8]) -> Result<Option<(u64, Manifest)>, ManifestError> {
    let (body, checksum) = bytes.split_at(bytes.len().saturating_sub(CHECKSUM_LEN));
    if checksum != checksum_line(body).as_bytes() {
        return Ok(None);
    }

    // What has a valid checksum and cannot be parsed must not be overwritten.
    parse(body).map(Some).ok_or_else(|| ManifestError::Version(path.to_owned()))
}

fn parse(body: &[u8]) -> Option<(u64, Manifest)> {
    let mut lines = str::from_utf8(body).ok()?.lines();
    let [MAGIC, VERSION, sequence] = Vec::from_iter(lines.next()?.split(' '))[..] else { return None };
    let header = serde_json::from_str(lines.next()?).ok()?;

    let mut rows = Rows::new();
    for line in lines {
        let (topic, partition, topic_id, offsets, notes): RowLine = serde_json::from_str(line).ok()?;
        let [recovery_point, log_start, high_watermark, deleted_end] = offsets;
        let notes = notes.unwrap_or_default();
        let row = Row { topic_id, recovery_point, log_start, high_watermark, deleted_end, notes };
        rows.insert(TopicPartition::new(topic, partition), row);
    }
    Some((sequence.parse().ok()?, Manifest { header, rows }))
}

fn checksum_line(body: &[u8]) -> String {
    format!("{:08x}\n", crc32c::crc32c(body))
}
