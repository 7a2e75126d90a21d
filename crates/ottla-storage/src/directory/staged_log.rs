//! [`StagedLog`]: a complete copy of a stray, which waits for its adoption to appear in the metadata.
//!
//! Format of its file `adoption`, text, one line each: the directory's own name, the source, the topic id, the
//! partition, the leader epoch, the log start offset and the log end offset. Under another name the file means nothing.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId};

/// A log that is ready to become a partition's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagedLog {
    /// Its stray directory.
    pub path: PathBuf,
    /// The stray that it is a copy of, relative to the log directory.
    pub source: PathBuf,
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The epoch that the adoption begins.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset and the log end offset.
    pub offsets: Range<Offset>,
}

impl StagedLog {
    pub(crate) fn encode(&self) -> String {
        let StagedLog { path, source, topic_id, partition, leader_epoch, offsets: Range { start, end } } = self;
        let name = path.file_name().unwrap_or_default().display();
        format!("{name}\n{}\n{topic_id}\n{partition}\n{leader_epoch}\n{start}\n{end}\n", source.display())
    }

    pub(crate) fn decode(path: &Path, bytes: &[u8]) -> Option<StagedLog> {
        let lines = Vec::from_iter(str::from_utf8(bytes).ok()?.lines());
        let [name, source, topic_id, partition, leader_epoch, start, end] = lines[..] else { return None };
        if path.file_name()? != name {
            return None;
        }
        Some(StagedLog {
            path: path.to_owned(),
            source: source.into(),
            topic_id: TopicId(topic_id.parse().ok()?),
            partition: PartitionIndex(partition.parse().ok()?),
            leader_epoch: LeaderEpoch(leader_epoch.parse().ok()?),
            offsets: Offset(start.parse().ok()?)..Offset(end.parse().ok()?),
        })
    }
}
