//! Remembers the replicas that have left for another log directory, until the metadata has that.

use ottla_base::{DirectoryId, PartitionIndex, TopicId, TopicPartition};
use ottla_metadata::Image;
use ottla_storage::manifest::Departure;
use ottla_storage::{Checkpoint, ReplaceError};

use super::DirectoryLogs;

impl DirectoryLogs {
    /// Notes durably that `replicas` continue in other log directories. They must take no records there before.
    pub(crate) fn note_departures(
        &self,
        replicas: impl IntoIterator<Item = (TopicId, PartitionIndex, DirectoryId)>,
    ) -> Result<(), ReplaceError> {
        self.directory.update_manifest(|manifest| {
            let departures = &mut manifest.header.departures;
            for (topic_id, partition, to) in replicas {
                departures.retain(|earlier| (earlier.topic_id, earlier.partition) != (topic_id, partition));
                departures.push(Departure { topic_id, partition, to });
            }
        })
    }

    /// Forgets the replicas that `image` no longer assigns to this directory.
    pub(crate) fn forget_departures(&self, image: &Image) -> Result<(), ReplaceError> {
        let assigned =
            |it: &Departure| image.partition(it.topic_id, it.partition)?.directory_of(self.directory.node_id());
        let is_pending = |departure: &Departure| assigned(departure) == Some(self.directory.id());

        if self.directory.manifest().header.departures.iter().all(is_pending) {
            return Ok(());
        }
        self.directory.update_manifest(|manifest| manifest.header.departures.retain(is_pending))
    }

    /// The log directory that a replica has left for. While it has a recovery point here, its move may not have ended.
    pub(crate) fn departed_to(&self, name: &TopicPartition, topic_id: TopicId) -> Option<DirectoryId> {
        let manifest = self.directory.manifest();
        if manifest.offset(Checkpoint::RecoveryPoint, name).is_some() {
            return None;
        }

        let mut departures = manifest.header.departures.iter();
        departures.find(|it| (it.topic_id, it.partition) == (topic_id, name.partition)).map(|it| it.to)
    }
}
