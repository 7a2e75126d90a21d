//! Finds the strays that an operator means, and the replicas that they would replace. Everything here blocks.

use std::path::Path;

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid};
use ottla_metadata::Topic;
use ottla_protocol::strays::{Listing, LiveReplica, Location, Stray};
use ottla_records::batches;
use ottla_storage::directory::stray_listing;
use ottla_storage::{Access, LogDirectory, LogReader, PartitionFolder, ReadRequest, read_topic_id};

use super::{Rejection, Strays};
use crate::is_internal;
use crate::topics::internal::CLUSTER_METADATA;

impl Strays {
    pub(super) fn list(&self, source: &str, target: &TopicName) -> Result<Listing, Rejection> {
        if source != target.as_str() && (is_internal(target.as_str()) || target.as_str() == CLUSTER_METADATA) {
            return Err(format!("{target} is the name of an internal topic").into());
        }
        let mut strays = Vec::new();
        for directory in self.log_dirs.all() {
            if directory.health().failure().is_some() {
                let path = directory.path().display();
                return Err(format!("log directory {path} is offline, and may have a longer copy").into());
            }
            strays.extend(find(directory, source)?);
        }
        let image = self.cluster.image();
        let topic = image.topics.by_name(target.as_str());
        Ok(Listing {
            strays,
            target_id: topic.map(|topic| topic.topic_id),
            partition_count: topic.map_or(0, |topic| topic.partitions.len()),
            replicas: topic.map_or(Ok(Vec::new()), |topic| self.live_replicas(topic))?,
            unused_id: TopicId(Uuid::random(&*self.entropy)),
        })
    }

    fn live_replicas(&self, topic: &Topic) -> Result<Vec<LiveReplica>, Rejection> {
        let assigned = topic.indexed_partitions().filter(|(_, it)| it.replicas.contains(&self.cluster.broker_id()));
        let mut replicas = Vec::new();
        for (partition, _) in assigned {
            // The files count, because a log that is corrupt or could not be opened shows no records.
            let name = TopicPartition::new(topic.name.clone(), partition);
            let mut has_records = false;
            for directory in self.log_dirs.all() {
                has_records |= stray_listing::log_has_records(&**directory.disk(), &directory.partition_path(&name))?;
            }
            let replica = self.partitions.replicas().get(topic.name.as_str(), partition);
            let log = replica.as_ref().map(|replica| replica.log());
            let offsets =
                log.map_or(Offset::ZERO..Offset::ZERO, |log| log.local_start().offset()..log.log_end_offset());
            let last_epoch = log.filter(|_| !offsets.is_empty()).and_then(|log| epoch_before(log, offsets.end));
            replicas.push(LiveReplica { partition, has_records, offsets, last_epoch });
        }
        Ok(replicas)
    }
}

/// The leader epoch of the record before `end`. The log's own latest epoch may have no records.
fn epoch_before(log: &LogReader, end: Offset) -> Option<LeaderEpoch> {
    let from = Offset(end.0 - 1);
    let request = ReadRequest { from, up_to: end, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
    let batch = batches(log.read(request).ok()?.bytes).flatten().next()?;
    Some(batch.header().leader_epoch)
}

/// The stray that is called `source`, or those of the topic of that name.
pub(super) fn find(directory: &LogDirectory, source: &str) -> Result<Vec<Stray>, Rejection> {
    let disk = &**directory.disk();
    let location = |name: &str| Location { directory: directory.id(), name: name.to_owned() };
    if is_stray_name(source) && disk.entry(&directory.path().join(source))?.is_some() {
        let partition = PartitionIndex(0);
        return Ok(vec![Stray {
            location: location(source),
            topic_id: None,
            partition,
            has_reason: false,
            vanished_end: Offset::ZERO,
        }]);
    }
    let staged = directory.staged();
    let mut found = Vec::new();
    for stray in stray_listing::directories(disk, directory.path())? {
        let name = stray.path.file_name().unwrap_or_default().to_string_lossy();
        let Some(partition) = PartitionFolder::future_index(&name) else { continue };
        if PartitionFolder::is_of_topic(&name, source) && !staged.iter().any(|it| it.path == stray.path) {
            let topic_id = read_topic_id(disk, &stray.path)?;
            let (has_reason, vanished_end) = (stray.reason.is_some(), directory.vanished_end(&stray.path)?);
            found.push(Stray { location: location(&name), topic_id, partition, has_reason, vanished_end });
        }
    }
    Ok(found)
}

/// True if `name`, which comes from a client, can only lead to set-aside data in a log directory.
pub(super) fn is_stray_name(name: &str) -> bool {
    let Some((folder, file)) = name.split_once('/') else {
        return PartitionFolder::parse(name) == Some(PartitionFolder::Stray);
    };
    PartitionFolder::parse(folder).is_some() && !file.contains('/') && stray_listing::is_cut_file(Path::new(file))
}

#[cfg(test)]
mod tests {
    use super::is_stray_name;

    #[test]
    fn only_set_aside_data_can_be_named() {
        assert!(is_stray_name("t-0.1-stray"));
        assert!(is_stray_name("t-0/00000000000000000007.cut"));
        for name in ["t-0", "../t-0.1-stray", "/t-0.1-stray", "t-0/00000000000000000007.log", "t-0.1-stray/.."] {
            assert!(!is_stray_name(name), "{name}");
        }
    }
}
