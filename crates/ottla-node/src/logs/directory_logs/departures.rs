//! Remembers the replicas that have left for another log directory, until the metadata has that.

use ottla_base::{DirectoryId, PartitionIndex, TopicId, TopicPartition};
use ottla_metadata::Image;
use ottla_storage::directory::departures::Departures;
use ottla_storage::{Checkpoint, ReplaceError};

use super::DirectoryLogs;

impl DirectoryLogs {
    /// Notes durably that `replicas` continue in other log directories. They must take no records there before.
    pub(crate) fn note_departures(
        &self,
        replicas: impl IntoIterator<Item = (TopicId, PartitionIndex, DirectoryId)>,
    ) -> Result<(), ReplaceError> {
        self.change_departures(|all| all.extend(replicas.into_iter().map(|(id, index, to)| ((id, index), to))))
    }

    /// Forgets the replicas that `image` no longer assigns to this directory.
    pub(crate) fn forget_departures(&self, image: &Image) -> Result<(), ReplaceError> {
        let assigned = |topic_id, index| image.partition(topic_id, index)?.directory_of(self.directory.node_id());
        self.change_departures(|all| all.retain(|(id, index), _| assigned(*id, *index) == Some(self.directory.id())))
    }

    /// The log directory that a replica has left for. While it is in the checkpoints, its move may not have ended.
    pub(crate) fn departed_to(&self, name: &TopicPartition, topic_id: TopicId) -> Option<DirectoryId> {
        let target = self.departures.lock().get(&(topic_id, name.partition)).copied();
        target.filter(|_| !self.checkpoints.contains(Checkpoint::RecoveryPoint, name))
    }

    fn change_departures(&self, change: impl FnOnce(&mut Departures)) -> Result<(), ReplaceError> {
        let mut departures = self.departures.lock();
        let mut changed = departures.clone();
        change(&mut changed);

        if changed != *departures {
            self.directory.write_departures(&changed)?;
            *departures = changed;
        }
        Ok(())
    }
}
