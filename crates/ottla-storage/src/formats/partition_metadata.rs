//! The file `partition.metadata`: the topic id of a partition's folder. It keeps a topic that was deleted and created again under the same
//! name from being given the old topic's records (KIP-516).
//!
//! Source: Kafka `PartitionMetadata`. Format, version 0, text: `version: 0` and `topic_id: <22 base64 characters>`.
//! While the log is in doubt, a third line says `lacking: true` or `suspect: true`. Kafka reads the first two only.

use std::io::IoSlice;
use std::path::{Path, PathBuf};

use ottla_base::{Timestamp, TopicId, Uuid};

use crate::disk::{self, Disk, Open, atomic_write};
use crate::error::Result;
use crate::formats::condition::Condition;

/// The file's name.
pub(crate) const FILE_NAME: &str = "partition.metadata";

const LEN_MAX: u64 = 4096;
const LACKING: &str = "\nlacking: true";
const SUSPECT: &str = "\nsuspect: true";

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionMetadata {
    pub(crate) topic_id: TopicId,
    /// The worst condition that the log has had since the replica was last in sync.
    pub(crate) condition: Condition,
}

/// Reads the topic id of the partition in `directory`; `None` without a valid file.
pub fn read_topic_id(disk: &dyn Disk, directory: &Path) -> Result<Option<TopicId>> {
    Ok(read(disk, directory)?.map(|metadata| metadata.topic_id))
}

/// A time at which the partition in `directory` existed, by the machine's clock. An ordinary start does not change it.
pub fn partition_created_at(disk: &dyn Disk, directory: &Path) -> Option<Timestamp> {
    disk.modified_at(&directory.join(FILE_NAME)).ok()?
}

/// Reads the file in `directory`; `None` if there is none, if a crash came before its first sync, or if it is corrupt.
/// The log then counts as lacking, because the file may have had a mark.
pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<PartitionMetadata>> {
    let path = directory.join(FILE_NAME);
    let Some(bytes) = disk::read_file(disk, &path, LEN_MAX)? else {
        return Ok(None);
    };
    let parsed = parse(&String::from_utf8_lossy(&bytes));
    Ok(parsed.inspect_err(|problem| tracing::debug!(path = %path.display(), problem, "ignored invalid file")).ok())
}

/// Writes the file in `directory`, durably.
pub(crate) fn write(disk: &dyn Disk, directory: &Path, metadata: PartitionMetadata) -> Result<()> {
    Ok(atomic_write(disk, &directory.join(FILE_NAME), to_text(metadata).as_bytes())?)
}

/// Writes the file of a partition that is being created in `directory`, and returns its path. It is durable after the next flush that syncs
/// it.
pub(crate) fn create(disk: &dyn Disk, directory: &Path, metadata: PartitionMetadata) -> disk::Result<PathBuf> {
    let path = directory.join(FILE_NAME);
    let file = disk.open(&path, Open::CreateIfMissing)?;
    file.set_len(0)?;
    file.write_all_at(&[IoSlice::new(to_text(metadata).as_bytes())], 0)?;
    Ok(path)
}

/// Notes durably that the log in `directory`, which is not open, may have lost acknowledged records. It then opens as
/// [`Condition::Lacking`]. Errors: `Disk`.
pub fn mark_lacking(disk: &dyn Disk, directory: &Path) -> Result<()> {
    mark(disk, directory, Condition::Lacking)
}

/// Writes `condition` durably, unless the file has a worse one. A log without a valid file is in doubt anyway.
pub(crate) fn mark(disk: &dyn Disk, directory: &Path, condition: Condition) -> Result<()> {
    match read(disk, directory)? {
        Some(found) if found.condition < condition => write(disk, directory, PartitionMetadata { condition, ..found }),
        _ => Ok(()),
    }
}

/// Removes the mark of a log in doubt from the file in `directory`, and returns the file's path. This is durable after the next flush
/// that syncs it.
pub(crate) fn remove_mark(disk: &dyn Disk, directory: &Path, topic_id: TopicId) -> disk::Result<PathBuf> {
    let path = directory.join(FILE_NAME);
    let unmarked = to_text(PartitionMetadata { topic_id, condition: Condition::Sound });
    disk.open(&path, Open::Write)?.set_len(unmarked.len() as u64)?;
    Ok(path)
}

fn to_text(PartitionMetadata { topic_id, condition }: PartitionMetadata) -> String {
    let mark = match condition {
        Condition::Sound => "",
        Condition::Suspect => SUSPECT,
        Condition::Lacking => LACKING,
    };
    format!("version: 0\ntopic_id: {}{mark}", topic_id.0)
}

fn parse(text: &str) -> Result<PartitionMetadata, String> {
    let value = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        line.map(str::trim).ok_or_else(|| format!("{name} is missing"))
    };
    match value("version")? {
        "0" => {}
        version => return Err(format!("version {version} is not known")),
    }
    let id: Uuid = value("topic_id")?.parse().map_err(|error| format!("{error}"))?;
    if id == Uuid::ZERO {
        return Err("the topic id is zero".to_owned());
    }
    // A corrupt mark is still a mark.
    let condition = match text.trim_end().lines().nth(2) {
        None => Condition::Sound,
        Some(mark) if mark == SUSPECT.trim_start() => Condition::Suspect,
        Some(_) => Condition::Lacking,
    };
    Ok(PartitionMetadata { topic_id: TopicId(id), condition })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_written_file_reads_back(id in prop::array::uniform16(1..=255_u8), mark in 0..3_usize) {
            let condition = [Condition::Sound, Condition::Suspect, Condition::Lacking][mark];
            let metadata = PartitionMetadata { topic_id: TopicId(Uuid(id)), condition };
            prop_assert_eq!(parse(&to_text(metadata)), Ok(metadata));
        }
    }

    #[test]
    fn parse_reads_kafkas_file() {
        let text = "version: 0\ntopic_id: AQAAAAAAAAAAAAAAAAAAAg\n";
        let metadata = parse(text).unwrap();
        let id = metadata.topic_id.0.0;
        assert_eq!((id[0], id[15], metadata.condition), (1, 2, Condition::Sound));
        assert_eq!(to_text(metadata), text.trim_end());
    }

    #[test]
    fn parse_rejects_damaged_files() {
        let zero = format!("version: 0\ntopic_id: {}", Uuid::ZERO);
        for text in ["", "version: 1\ntopic_id: AQAAAAAAAAAAAAAAAAAAAg", "version: 0", "version: 0\ntopic_id: x", &zero]
        {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
