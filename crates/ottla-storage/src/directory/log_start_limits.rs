//! The file `.log_start_limits`: the highest log start offset that each log was given, by topic id.
//!
//! `log-start-offset-checkpoint` knows only names. An older copy of it, or a partition that is moved here by hand,
//! could pair a log with the offset of an earlier topic, and erase it. So this file is written first, and limits it.
//!
//! It has the [format of the checkpoints](checkpoint_file), without entries of zero. An older version
//! [removes it](SpareFile). Without it, the checkpoint's offsets are *unconfirmed*: they hide records, but delete no
//! segment (`log/confirmed_start.rs`).

use std::collections::BTreeMap;

use ottla_base::{Offset, TopicName, TopicPartition};

use super::spare_file::SpareFile;
use super::{LogDirectory, ReplaceError};
use crate::disk;
use crate::formats::partition_metadata::read_topic_id;
use crate::formats::{checkpoint_file, unconfirmed_start};

pub(super) const FILE_NAME: &str = ".log_start_limits";

type Offsets = BTreeMap<TopicPartition, Offset>;

/// The limits of the log start offsets of one log directory. Its methods block.
#[derive(Debug)]
pub struct LogStartLimits {
    file: SpareFile,
    /// `None` without a valid file, and after a failed write.
    on_file: Option<Offsets>,
    /// The key in the file for each partition name, as far as it has been read.
    keys: BTreeMap<TopicPartition, TopicPartition>,
}

impl LogStartLimits {
    /// Reads the file of `directory`.
    pub fn read(directory: &LogDirectory) -> LogStartLimits {
        let file = SpareFile::find(directory, FILE_NAME);
        let on_file =
            file.read(directory).ok().flatten().and_then(|bytes| checkpoint_file::decode_offsets(&bytes).ok());
        LogStartLimits { file, on_file, keys: BTreeMap::new() }
    }

    /// Gives the file its permanent name. No older version may use the directory afterwards.
    pub fn make_permanent(&mut self, directory: &LogDirectory) -> disk::Result<()> {
        self.file.make_permanent(directory)
    }

    /// True if there is a valid file.
    pub fn are_known(&self) -> bool {
        self.on_file.is_some()
    }

    /// Lowers the checkpointed `offsets` that their logs were never given. Returns true if there are any.
    pub fn apply(&self, directory: &LogDirectory, offsets: &mut Offsets) -> bool {
        let Some(limits) = &self.on_file else { return false };
        let mut has_lowered = false;
        for (partition, offset) in offsets.iter_mut().filter(|(_, offset)| **offset > Offset::ZERO) {
            let Some(key) = read_key(directory, partition) else { continue };
            let limit = limits.get(&key).or(limits.get(partition)).copied().unwrap_or_default();
            if *offset > limit {
                tracing::warn!(
                    code = "checkpoint-invalid",
                    %partition,
                    offset = offset.0,
                    "ignored a log start offset that does not belong to this log"
                );
                *offset = limit;
                has_lowered = true;
            }
        }
        has_lowered
    }

    /// Permits the `offsets` that are about to be checkpointed, durably. A log without a known topic id, such as one
    /// that has yet to arrive, is listed by its name.
    pub fn permit(&mut self, directory: &LogDirectory, offsets: &Offsets) -> Result<(), ReplaceError> {
        self.keys.retain(|partition, _| offsets.contains_key(partition));
        let mut limits = Offsets::new();
        for (partition, offset) in offsets.iter().filter(|(_, offset)| **offset > Offset::ZERO) {
            if !self.keys.contains_key(partition) {
                self.keys.extend(read_key(directory, partition).map(|key| (partition.clone(), key)));
            }
            limits.insert(self.keys.get(partition).unwrap_or(partition).clone(), *offset);
        }
        if self.on_file.take().as_ref() != Some(&limits) {
            self.file.replace(directory, &checkpoint_file::encode_offsets(&limits))?;
        }
        self.on_file = Some(limits);
        Ok(())
    }

    /// Notes that the name of `partition` passes to another log.
    pub fn on_replaced(&mut self, partition: &TopicPartition) {
        self.keys.remove(partition);
    }
}

impl LogDirectory {
    /// Notes durably that the log start `offset` of `partition`, whose log is not open, may be another log's.
    pub fn mark_start_unconfirmed(&self, partition: &TopicPartition, offset: Offset) -> disk::Result<()> {
        let folder = self.partition_path(partition);
        if self.ballast.with_room(|| unconfirmed_start::create(&*self.disk, &folder, offset))? {
            self.disk.sync_dir(&folder)?;
            tracing::info!(%partition, offset = offset.0, "keeping the segments below an unconfirmed log start offset");
        }
        Ok(())
    }
}

/// `partition` with the topic id of its log in place of the topic's name.
fn read_key(directory: &LogDirectory, partition: &TopicPartition) -> Option<TopicPartition> {
    let topic_id = read_topic_id(&*directory.disk, &directory.partition_path(partition)).ok()??;
    Some(TopicPartition::new(TopicName::new(topic_id.0.to_string().as_str()).ok()?, partition.partition))
}
