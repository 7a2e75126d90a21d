//! Puts the logs that a restore has downloaded in their places, once the metadata has their partitions.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, DirectoryId, TopicId, TopicPartition};
use ottla_metadata::Image;

use super::replica_store::ReplicaStore;
use crate::logs::DirectoryLogs;

impl ReplicaStore {
    /// Installs the downloads of those `missing` replicas that have one. [`ReplicaStore::end_arrivals`] has to follow.
    ///
    /// Returns the errors of log directories. No replica may be created in those, because it would be empty.
    pub(super) fn install_restored(
        &self,
        image: &Image,
        broker_id: BrokerId,
        missing: &[(TopicPartition, TopicId)],
    ) -> BTreeMap<DirectoryId, String> {
        let mut failures = BTreeMap::new();
        for logs in self.logs.all().iter().filter(|logs| logs.directory().health().failure().is_none()) {
            let id = logs.directory().id();
            let is_here = |(name, topic_id): &&(TopicPartition, TopicId)| {
                image.partition(*topic_id, name.partition).and_then(|it| it.directory_of(broker_id)) == Some(id)
            };
            let here = Vec::from_iter(missing.iter().filter(is_here));
            if !here.is_empty()
                && let Err(error) = self.install_in(logs, image, &here)
            {
                failures.insert(id, format!("install restored logs: {error:#}"));
            }
        }
        failures
    }

    /// Lets the checkpoints follow the replicas again, which are open by now or will be retried.
    pub(super) fn end_arrivals(&self, missing: &[(TopicPartition, TopicId)]) {
        for logs in self.logs.all() {
            missing.iter().for_each(|(name, _)| logs.checkpoints().end_arrival(name));
        }
    }

    fn install_in(
        &self,
        logs: &DirectoryLogs,
        image: &Image,
        missing: &[&(TopicPartition, TopicId)],
    ) -> anyhow::Result<()> {
        let names = BTreeMap::from_iter(missing.iter().map(|(name, topic_id)| ((*topic_id, name.partition), name)));
        let mut ready = Vec::new();
        for log in logs.directory().restored_logs()? {
            if image.backup.restored.contains(&log.key.restore_id)
                && let (Some(&name), Some(offsets)) = (names.get(&(log.key.topic_id, log.key.partition)), log.offsets)
                && !self.logs.all().iter().any(|it| it.holds(name, log.key.topic_id) && it.may_have_records(name))
            {
                self.logs.all().iter().try_for_each(|logs| logs.vacate(name))?;
                ready.push((name, log.path, offsets));
            }
        }
        if ready.is_empty() { Ok(()) } else { logs.install_restored(&ready) }
    }
}
