//! The file `scrub-checkpoint`: the place that the scrub of a node's replicas has reached.
//!
//! It has the [format of the other checkpoints](checkpoint_file), with one entry.

use std::collections::BTreeMap;

use ottla_base::{Offset, TopicPartition};

use super::{LogDirectory, ReplaceError};
use crate::disk::read_file;
use crate::formats::checkpoint_file;
use crate::formats::own_files::SMALL_FILE_LEN_MAX;

const FILE_NAME: &str = "scrub-checkpoint";

impl LogDirectory {
    /// The partition and the offset that the scrub reads next; `None` if there is no valid file, which only costs the scrub its place.
    pub fn read_scrub_checkpoint(&self) -> Option<(TopicPartition, Offset)> {
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), SMALL_FILE_LEN_MAX).ok()??;
        checkpoint_file::decode_offsets(&bytes).ok()?.pop_first()
    }

    /// Replaces the scrub's place, durably.
    pub fn write_scrub_checkpoint(&self, partition: TopicPartition, offset: Offset) -> Result<(), ReplaceError> {
        self.replace_file(FILE_NAME, &checkpoint_file::encode_offsets(&BTreeMap::from([(partition, offset)])))
    }
}
