//! The empty file `partition-<number>` in a partition's directory.
//!
//! `partition.metadata` names only the topic. Two directories of one topic that an operator has swapped would be served
//! as each other, and be trimmed or truncated by each other's checkpoints and leaders. Older versions ignore the file.

use ottla_base::{PartitionIndex, TopicPartition};

use super::LogDirectory;
use crate::disk::Open;
use crate::error::{Error, Result};

const PREFIX: &str = "partition-";

impl LogDirectory {
    /// Ties the directory of `partition` to its number. If that fails, or a crash undoes it, the next start repeats it.
    pub fn write_partition_number(&self, partition: &TopicPartition) {
        let path = self.partition_path(partition).join(format!("{PREFIX}{}", partition.partition));
        if let Err(error) = self.disk.open(&path, Open::CreateIfMissing) {
            tracing::debug!(%partition, %error, "failed to write the partition number");
        }
    }

    /// Checks that the directory of `partition` has no other number. Errors: `InvalidFile` if it has, `Disk`.
    pub fn check_partition_number(&self, partition: &TopicPartition) -> Result<()> {
        let folder = self.partition_path(partition);
        let entries = self.disk.list(&folder)?;
        let mut numbers = entries.iter().filter_map(|entry| entry.name.strip_prefix(PREFIX)?.parse().ok());
        let Some(other) = numbers.find(|number| PartitionIndex(*number) != partition.partition) else { return Ok(()) };
        let problem = format!(
            "it has the files of partition {other}: stop the node and give the directory its original name, or remove \
             its file {PREFIX}{other} if the present name is right"
        );
        Err(Error::invalid_file(&folder, problem))
    }
}
