//! The markers that a log directory reads and leaves in the directories of its partitions.

use ottla_base::{Offset, TopicId, TopicPartition};

use super::LogDirectory;
use crate::disk;
use crate::formats::file_names::LOG;
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::formats::{log_start_marker, loss_marker};

impl LogDirectory {
    /// Lists the directory of `partition`.
    pub fn survey(&self, partition: &TopicPartition) -> disk::Result<Survey> {
        Survey::read(&*self.disk, &self.partition_path(partition))
    }

    /// Ties the directory of `partition` to its topic. If that fails, or a crash undoes it, the next start repeats it.
    pub fn write_spare_topic_id(&self, partition: &TopicPartition, topic_id: TopicId) {
        self.tie(partition, &Marker::Topic(topic_id));
    }

    /// Likewise ties it to its number.
    pub fn write_partition_number(&self, partition: &TopicPartition) {
        self.tie(partition, &Marker::Partition(partition.partition));
    }

    /// The offset below which the segments of `partition` are durably deleted; `None` during a deletion.
    pub fn read_deleted_end(&self, partition: &TopicPartition) -> Option<Offset> {
        self.survey(partition).ok()?.deleted_end(false)
    }

    /// Tells an unopened log that its segments below `offset` were deleted, so that it sets aside those that are back. The
    /// `survey` of its directory follows.
    pub fn restore_deleted_end(&self, survey: &mut Survey, offset: Offset) -> disk::Result<()> {
        if survey.log_start() < Some(offset) {
            log_start_marker::place_at(&*self.disk, &survey.directory, offset)?;
            self.disk.sync_dir(&survey.directory)?;
            *survey = Survey::read(&*self.disk, &survey.directory)?;
        }
        Ok(())
    }

    /// Notes durably that the log start `offset` of `partition`, whose log is not open, may be another log's.
    pub fn mark_start_unconfirmed(&self, partition: &TopicPartition, offset: Offset) -> disk::Result<()> {
        let survey = self.survey(partition)?;
        if survey.offsets_of(LOG).any(|base_offset| base_offset < offset) {
            let path = Marker::UnconfirmedStart(offset).path(&survey.directory);
            self.ballast.with_room(|| loss_marker::create_with_line(&*self.disk, &path))?;
            self.disk.sync_dir(&survey.directory)?;
            tracing::info!(%partition, offset = offset.0, "keeping the segments below an unconfirmed log start offset");
        }
        Ok(())
    }

    fn tie(&self, partition: &TopicPartition, marker: &Marker) {
        if let Err(error) = marker.create(&*self.disk, &self.partition_path(partition)) {
            tracing::debug!(%partition, %error, "failed to tie a directory to its partition");
        }
    }
}
