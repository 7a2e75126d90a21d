//! The file `.departures`: the replicas that the metadata assigns to this log directory, and that are in another one.
//!
//! A move ends, and a full disk is avoided, before the controller learns of it. If the other disk is missing at the next start,
//! only this file tells that the replica has ever had records.
//!
//! **This shapes bytes on disk.** Each line has a topic id, a partition, and the id of the other log directory.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, DirectoryId, PartitionIndex, TopicId};

use super::{LogDirectory, ReplaceError};
use crate::disk::read_file;
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;

const FILE_NAME: &str = ".departures";

/// Replicas, each with the log directory that it has gone to.
pub type Departures = BTreeMap<(TopicId, PartitionIndex), DirectoryId>;

impl LogDirectory {
    /// The valid lines of the file.
    pub fn read_departures(&self) -> Departures {
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), CHECKPOINT_LEN_MAX).ok().flatten();
        String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().filter_map(parse).collect_map()
    }

    /// Replaces the file, durably.
    pub fn write_departures(&self, departures: &Departures) -> Result<(), ReplaceError> {
        let lines = departures.iter().map(|((topic_id, index), to)| format!("{} {} {}\n", topic_id.0, index.0, to.0));
        self.replace_file(FILE_NAME, String::from_iter(lines).as_bytes())
    }
}

fn parse(line: &str) -> Option<((TopicId, PartitionIndex), DirectoryId)> {
    let [topic_id, index, to] = Vec::from_iter(line.split(' '))[..] else { return None };
    Some(((TopicId(topic_id.parse().ok()?), PartitionIndex(index.parse().ok()?)), DirectoryId(to.parse().ok()?)))
}
