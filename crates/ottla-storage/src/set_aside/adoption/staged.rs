//! [`StagedLog`]: a complete copy of a stray, which waits for its adoption to appear in the metadata.
//!
//! Format of its file `adoption`, text, one line each: the directory's own name, the source, the topic id, the
//! partition, the leader epoch, the log start offset and the log end offset. Under another name the file means nothing.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};

use crate::directory::SMALL_FILE_LEN_MAX;
use crate::disk::{self, atomic_write, read_file};
use crate::{LogDirectory, StrayDeletion, delete_stray};

const MARK: &str = "adoption";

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
    fn encode(&self) -> String {
        let StagedLog { path, source, topic_id, partition, leader_epoch, offsets: Range { start, end } } = self;
        let name = path.file_name().unwrap_or_default().display();
        format!("{name}\n{}\n{topic_id}\n{partition}\n{leader_epoch}\n{start}\n{end}\n", source.display())
    }

    fn decode(path: &Path, bytes: &[u8]) -> Option<StagedLog> {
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

impl LogDirectory {
    /// Finds the staged logs among the `strays` at startup. One that cannot be read stays an ordinary stray.
    pub fn load_staged(&self, strays: &[PathBuf]) {
        for path in strays {
            if let Ok(Some(bytes)) = read_file(&**self.disk(), &path.join(MARK), SMALL_FILE_LEN_MAX) {
                self.staged.lock().extend(StagedLog::decode(path, &bytes));
            }
        }
    }

    /// The staged logs. Does no I/O.
    pub fn staged(&self) -> Vec<StagedLog> {
        self.staged.lock().clone()
    }

    /// Makes `staged` the directory of `partition`, which must have none. [`LogDirectory::sync_names`] has to follow.
    pub fn install(&self, staged: &StagedLog, partition: &TopicPartition) -> disk::Result<()> {
        let folder = self.partition_path(partition);
        self.disk().rename(&staged.path, &folder)?;
        self.staged.lock().retain(|other| other != staged);
        Ok(())
    }

    /// Turns the closed log in `unfinished` into `staged`, durably. It replaces earlier copies of the same source.
    pub(super) fn add_staged(&self, unfinished: &Path, staged: StagedLog) -> disk::Result<()> {
        let disk = &**self.disk();
        let earlier = Vec::from_iter(self.staged.lock().extract_if(.., |other| other.source == staged.source));
        for other in earlier {
            if disk.entry(&other.path)?.is_some() {
                delete_stray(disk, &other.path, StrayDeletion::Restaged)?;
            }
        }
        atomic_write(disk, &unfinished.join(MARK), staged.encode().as_bytes())?;
        disk.rename(unfinished, &staged.path)?;
        self.sync_names()?;
        self.staged.lock().push(staged);
        Ok(())
    }
}
