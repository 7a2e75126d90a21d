//! [`RestoredLog`]: the name of a folder that `restore/` fills. **This shapes names on disk.**

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{Offset, PartitionIndex, TopicId, Uuid};

pub(crate) const SUFFIX: &str = ".restore";

/// The identity of a log in a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RestoreKey {
    /// The restore.
    pub restore_id: Uuid,
    /// The id that the topic gets.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// A log of a restore, as its log directory lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredLog {
    /// Its identity.
    pub key: RestoreKey,
    /// Its folder.
    pub path: PathBuf,
    /// The log start offset and the log end offset; `None` while it is unfinished.
    pub offsets: Option<Range<Offset>>,
}

impl RestoredLog {
    pub(crate) fn parse(folder: &Path, name: &str) -> Option<RestoredLog> {
        let parts = Vec::from_iter(name.strip_suffix(SUFFIX)?.split('.'));
        let ([restore_id, topic_id, partition], rest) = parts.split_first_chunk()?;
        let key = RestoreKey {
            restore_id: restore_id.parse().ok()?,
            topic_id: TopicId(topic_id.parse().ok()?),
            partition: PartitionIndex(partition.parse().ok()?),
        };
        let offsets = match rest {
            [] => None,
            [start, end] => Some(Offset(start.parse().ok()?)..Offset(end.parse().ok()?)),
            _ => return None,
        };
        Some(RestoredLog { key, path: folder.join(name), offsets })
    }
}
