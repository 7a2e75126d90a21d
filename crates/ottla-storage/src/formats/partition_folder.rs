//! [`PartitionFolder`]: the kinds of folders in a log directory, told apart by their names.
//!
//! | name | content |
//! |---|---|
//! | `topic-3` | partition 3 of `topic` |
//! | `topic-3.<32 hex digits>-delete` | a deleted partition, removed when its last reader is done |
//! | `topic-3.<32 hex digits>-stray` | a partition that the metadata does not know, or set-aside records |
//! | `topic-3.<32 hex digits>-future` | the copy of a partition that is moving here from another directory |
//! | `topic-3.<32 hex digits>-kept` | other people's files from a deleted folder; not a partition's folder |
//!
//! A name is not enough for the first kind, because `backup-2026` is such a name too: see
//! [`PartitionFolder::may_hold_log`].
//!
//! Source: Kafka `LocalLog.logDeleteDirName`, `logStrayDirName`, `parseTopicPartitionName`.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use ottla_base::{Entropy, PartitionIndex, TopicName, TopicPartition};

use crate::disk::Disk;
use crate::formats::own_files::{is_hex, is_of_partition};

const DELETE_SUFFIX: &str = "-delete";
const STRAY_SUFFIX: &str = "-stray";
const FUTURE_SUFFIX: &str = "-future";
const KEPT_SUFFIX: &str = "-kept";
/// The folder of the metadata quorum's files in a log directory. It is named like a partition, as in Kafka, but is not one.
pub const QUORUM_FOLDER: &str = "__cluster_metadata-0";

/// The fewest digits of an id in a folder's name. That of a deleted stray has lost one.
const ID_LEN_MIN: usize = 31;

/// The longest file name of the common file systems, in bytes.
const NAME_LEN_MAX: usize = 255;

/// The kind of a folder in a log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionFolder {
    /// A partition.
    Live(TopicPartition),
    /// A deleted partition that still has to be removed.
    Delete,
    /// A partition that was moved aside for the operator.
    Stray,
    /// The copy of a partition that is moving here from another directory.
    Future,
}

impl PartitionFolder {
    /// The partition that the folder `name` was, if it is marked as deleted.
    pub(crate) fn deleted_partition(name: &str) -> Option<TopicPartition> {
        let (former_name, _) = name.rsplit_once('.')?;
        match (PartitionFolder::parse(name)?, PartitionFolder::parse(former_name)?) {
            (PartitionFolder::Delete, PartitionFolder::Live(partition)) => Some(partition),
            _ => None,
        }
    }

    /// Returns the kind of the folder called `name`; `None` if it is not a partition's folder.
    pub fn parse(name: &str) -> Option<PartitionFolder> {
        let has_id = || name.rsplit_once('.').is_some();
        // A start removes these two kinds, and must not take `orders-0.do-not-delete` or `orders-0.0412-delete` for one.
        let is_id = |id: &str| id.len() >= ID_LEN_MIN && is_hex(id);
        let has_own_id =
            |suffix| name.strip_suffix(suffix).and_then(|rest| rest.rsplit_once('.')).is_some_and(|(_, id)| is_id(id));
        if has_own_id(DELETE_SUFFIX) {
            return Some(PartitionFolder::Delete);
        }
        if name.ends_with(STRAY_SUFFIX) && has_id() {
            return Some(PartitionFolder::Stray);
        }
        if has_own_id(FUTURE_SUFFIX) {
            return Some(PartitionFolder::Future);
        }
        if name == QUORUM_FOLDER {
            return None;
        }
        let (topic, index) = name.rsplit_once('-')?;
        let topic = TopicName::new(topic).ok()?;
        let number: i32 = index.parse().ok().filter(|number| *number >= 0)?;
        // "orders-03" and "orders-+3" are rejected, so that two folders never stand for the same partition.
        (number.to_string() == index).then(|| PartitionFolder::Live(TopicPartition::new(topic, PartitionIndex(number))))
    }

    /// True if `folder` has one of a log's files, or cannot be read. Any other folder belongs to the operator, unless a
    /// checkpoint or the metadata has a partition of its name.
    pub fn may_hold_log(disk: &dyn Disk, folder: &Path) -> bool {
        let Ok(entries) = disk.list(folder) else { return true };
        // The copy of a whole log directory has a hidden lock file too.
        entries.iter().any(|entry| !entry.is_dir && !entry.name.starts_with('.') && is_of_partition(&entry.name))
    }

    /// Returns a new, unique name for the folder of a deleted partition that waits for its removal.
    pub fn delete_name(partition: &TopicPartition, entropy: &dyn Entropy) -> String {
        aside_name(partition, DELETE_SUFFIX, entropy)
    }

    /// Returns a new, unique name for the folder of a partition that is moved aside for the operator.
    pub fn stray_name(partition: &TopicPartition, entropy: &dyn Entropy) -> String {
        aside_name(partition, STRAY_SUFFIX, entropy)
    }

    /// The path of a stray directory while it is being written or deleted. A start removes it.
    pub(crate) fn deleted_stray(stray: &Path) -> PathBuf {
        // The suffix is one character longer, and the name may have the greatest length already.
        let id = stray.extension().unwrap_or_default().to_string_lossy().replace(STRAY_SUFFIX, DELETE_SUFFIX);
        stray.with_extension(String::from_iter(id.chars().skip(1)))
    }

    /// The path of the deleted `folder` once it has only other people's files.
    pub(crate) fn kept(folder: &Path) -> PathBuf {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let stem = [DELETE_SUFFIX, STRAY_SUFFIX, FUTURE_SUFFIX].iter().find_map(|suffix| name.strip_suffix(suffix));
        folder.with_file_name([stem.unwrap_or(&name), KEPT_SUFFIX].concat())
    }

    /// Returns a new, unique name for the copy of a partition that moves.
    pub(crate) fn future_name(partition: &TopicPartition, entropy: &dyn Entropy) -> String {
        aside_name(partition, FUTURE_SUFFIX, entropy)
    }

    /// Returns the stray name for either side of a move. The copy may have the partition's own name already.
    pub(crate) fn stray_name_of_copy(name: &str, entropy: &dyn Entropy) -> String {
        if let Some(PartitionFolder::Live(partition)) = PartitionFolder::parse(name) {
            return PartitionFolder::stray_name(&partition, entropy);
        }
        [name.trim_end_matches(FUTURE_SUFFIX).trim_end_matches(DELETE_SUFFIX), STRAY_SUFFIX].concat()
    }

    /// True if the stray called `name` is named after a partition of `topic`.
    pub fn is_of_topic(name: &str, topic: &str) -> bool {
        let named = name.rsplit_once('.').and_then(|(partition, _id)| partition.rsplit_once('-'));
        named.is_some_and(|(named, _)| named == topic || (name.len() == NAME_LEN_MAX && topic.starts_with(named)))
    }

    /// The partition's number in the name of such a copy, or of a stray. The topic's name may be shortened there.
    pub fn future_index(name: &str) -> Option<PartitionIndex> {
        let (partition, _id) = name.rsplit_once('.')?;
        partition.rsplit_once('-')?.1.parse().ok().map(PartitionIndex)
    }
}

/// Returns `topic-partition.id` followed by `suffix`, with a random id. The topic's name is shortened if the result would be too long for a
/// file name.
fn aside_name(partition: &TopicPartition, suffix: &str, entropy: &dyn Entropy) -> String {
    let mut id = [0; 16];
    entropy.fill(&mut id);
    let mut tail = format!("-{}.", partition.partition);
    for byte in id {
        write!(tail, "{byte:02x}").expect("a string takes all that is written");
    }
    tail += suffix;
    let topic = partition.topic.as_str();
    format!("{}{tail}", &topic[..topic.len().min(NAME_LEN_MAX - tail.len())])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{atomic_write, ensure_dir};
    use ottla_base::SeededEntropy;
    use proptest::prelude::*;

    fn partition(topic: &str, index: i32) -> TopicPartition {
        TopicPartition::new(TopicName::new(topic).expect("a legal name"), PartitionIndex(index))
    }

    #[test]
    fn parse_recognises_each_kind_of_folder() {
        let check = |name: &str, expected: Option<PartitionFolder>| {
            assert_eq!(PartitionFolder::parse(name), expected, "{name}")
        };
        check("orders-3", Some(PartitionFolder::Live(partition("orders", 3))));
        check("a-b.c_d-12", Some(PartitionFolder::Live(partition("a-b.c_d", 12))));
        check("orders--3", Some(PartitionFolder::Live(partition("orders-", 3))));
        check("x.9-delete-0", Some(PartitionFolder::Live(partition("x.9-delete", 0))));
        check("orders-3.0123456789abcdef0123456789abcdef-delete", Some(PartitionFolder::Delete));
        check("orders-3.0123456789abcdef0123456789abcdef-stray", Some(PartitionFolder::Stray));
        check("orders-3.0123456789abcdef0123456789abcdef-future", Some(PartitionFolder::Future));
        check("orders-3.do-not-delete", None);
        check("orders-3.0412-delete", None);
        check("orders-3.for-the-future", None);
        for name in ["orders", "orders-", "orders-03", "orders-+3", "-3", "lost+found", "orders-4294967296"] {
            check(name, None);
        }
    }

    #[test]
    fn only_a_file_of_a_log_makes_a_folder_a_partitions() {
        for (files, expected) in [
            ("", false),
            ("notes.txt server.log", false),
            (".lock meta.properties", false),
            ("notes.txt partition.metadata", true),
            ("00000000000000000042.log", true),
        ] {
            let disk = SimDisk::new(SimOptions::default());
            let folder = Path::new("/data/backup-2026");
            ensure_dir(&*disk, &folder.join("orders-0")).unwrap();
            for name in files.split_whitespace() {
                atomic_write(&*disk, &folder.join(name), b"").unwrap();
            }

            assert_eq!(PartitionFolder::may_hold_log(&*disk, folder), expected, "{files}");
        }
    }

    proptest! {
        #[test]
        fn parse_reads_back_every_name(topic in "[a-zA-Z0-9._-]{1,249}", index in 0..i32::MAX, seed: u64) {
            prop_assume!(topic != "." && topic != "..");
            let (partition, entropy) = (partition(&topic, index), SeededEntropy::new(seed));
            prop_assert_eq!(PartitionFolder::parse(&partition.to_string()), Some(PartitionFolder::Live(partition.clone())));
            let names = [PartitionFolder::delete_name(&partition, &entropy), PartitionFolder::stray_name(&partition, &entropy)];
            prop_assert_eq!(PartitionFolder::parse(&names[0]), Some(PartitionFolder::Delete));
            prop_assert_eq!(PartitionFolder::parse(&names[1]), Some(PartitionFolder::Stray));
            let deleted_stray = PartitionFolder::deleted_stray(Path::new(&names[1]));
            prop_assert_eq!(PartitionFolder::parse(&deleted_stray.to_string_lossy()), Some(PartitionFolder::Delete));
            prop_assert!(names.iter().all(|name| name.len() <= 255));
        }
    }
}
