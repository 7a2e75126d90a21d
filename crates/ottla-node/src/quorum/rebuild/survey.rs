//! [`Survey`]: the topics of a single node, as its log directories show them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use ottla_base::{CollectMap as _, DirectoryId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid};
use ottla_broker::coordinators::new_topic;
use ottla_broker::strays::ReadPositions;
use ottla_broker::topics::internal::is_internal_in;
use ottla_metadata::{Context, RebuiltTopic};
use ottla_settings::BrokerSettings;
use ottla_storage::{Checkpoint, Error, LogDirectory, read_topic_id};

use crate::logs::LogDirectories;

/// The most partitions of a topic that may be missing. A name such as `backup-20250101` must not create millions.
const MISSING_MAX: usize = 1_000;

/// The assumed end of a log that has left no trace. From offset 0, its groups would skip new records.
const UNKNOWN_END: Offset = Offset(100_000_000);

/// The topics to rebuild.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) topics: Vec<RebuiltTopic>,
    pub(super) missing_partitions: Vec<TopicPartition>,
    pub(super) dropped_topics: Vec<TopicName>,
    /// The offsets that groups have reached.
    positions: BTreeMap<TopicPartition, Offset>,
}

/// The traces of one topic.
#[derive(Default)]
struct Traces {
    /// The id, with a directory that has it.
    topic_id: Option<(TopicId, PathBuf)>,
    /// The id that the old metadata has for the name.
    old_id: Option<TopicId>,
    /// The partition directories.
    paths: BTreeMap<i32, PathBuf>,
    /// The log directory of each partition, also of those that only a checkpoint or the old metadata names.
    directories: BTreeMap<i32, DirectoryId>,
}

impl Survey {
    /// The image of `context` is the readable part of the old metadata. Errors: the directories contradict each other.
    pub(super) fn run(
        directories: &LogDirectories,
        settings: &BrokerSettings,
        context: &Context<'_>,
    ) -> anyhow::Result<Survey> {
        let mut found = BTreeMap::<TopicName, Traces>::new();
        for directory in directories.data() {
            for partition in directory.folders()?.live {
                found.entry(partition.topic.clone()).or_default().add(directory, &partition)?;
            }
        }
        let taken_ids = distinct_ids(&found)?;

        let mut named: BTreeSet<_> = context.image.topics.iter().map(|topic| topic.name.clone()).collect();
        for directory in directories.data() {
            let deleted = deleted_partitions(directory)?;
            for partition in checkpointed(directory).into_keys() {
                // An entry outlives the deletion of its partition until the next checkpoint.
                if deleted.contains(&partition.to_string()) {
                    named.insert(partition.topic);
                    continue;
                }
                let traces = found.entry(partition.topic).or_default();
                traces.directories.entry(partition.partition.0).or_insert(directory.id());
            }
        }
        // A directory that was renamed has taken the id of its former topic along.
        for old in context.image.topics.iter().filter(|old| !taken_ids.contains(&old.topic_id)) {
            if let Some(traces) = found.get_mut(&old.name) {
                traces.old_id = Some(old.topic_id);
            }
        }

        let mut survey = Survey::default();
        survey.dropped_topics.extend(named.into_iter().filter(|name| !found.contains_key(name)));
        for (name, traces) in found {
            survey.add_topic(name, traces, directories, settings, context)?;
        }
        Ok(survey)
    }

    /// Adds the last partitions of each topic that only their readers still name.
    pub(super) fn add_positions(&mut self, positions: &ReadPositions, directories: &LogDirectories) {
        for topic in &mut self.topics {
            let partition = |index| TopicPartition::new(topic.name.clone(), index);
            for (index, offset) in positions.of(topic.topic_id) {
                self.positions.insert(partition(index), offset);
                for missing in topic.directories.len() as i32..=index.0 {
                    self.missing_partitions.push(partition(PartitionIndex(missing)));
                    topic.directories.push(directories.data()[0].id());
                }
            }
        }
    }

    /// Gives each missing partition a recovery point, so that the start reports its loss and continues behind it.
    pub(super) fn record_losses(&self, directories: &LogDirectories) -> anyhow::Result<()> {
        let assigned = self.topics.iter().map(|topic| (&topic.name, &topic.directories)).collect_map();
        for directory in directories.data() {
            let is_here = |it: &&TopicPartition| assigned[&it.topic][it.partition.0 as usize] == directory.id();
            let reached = checkpointed(directory);
            directory.update_manifest(|manifest| {
                for missing in self.missing_partitions.iter().filter(is_here) {
                    let known_ends = reached.get(missing).into_iter().chain(self.positions.get(missing));
                    let row = manifest.rows.entry(missing.clone()).or_default();
                    row.recovery_point.get_or_insert(known_ends.copied().fold(UNKNOWN_END, Offset::max));
                }
            })?;
        }
        Ok(())
    }

    fn add_topic(
        &mut self,
        name: TopicName,
        mut traces: Traces,
        directories: &LogDirectories,
        settings: &BrokerSettings,
        context: &Context<'_>,
    ) -> anyhow::Result<()> {
        let old_topics = &context.image.topics;
        let known_id = traces.topic_id.map(|(id, _)| id).or(traces.old_id);
        let topic_id = known_id.unwrap_or_else(|| TopicId(Uuid::random(context.entropy)));
        let old = old_topics.by_id(topic_id);
        for (index, partition) in old.iter().flat_map(|old| old.indexed_partitions()) {
            traces.directories.entry(index.0).or_insert(partition.directories[0]);
        }

        let mut count = traces.directories.keys().last().map_or(0, |last| *last as usize + 1);
        ensure!(
            count - traces.directories.len() <= MISSING_MAX,
            "{name}-{} does not look like a partition: move it out of the log directory",
            count - 1
        );
        let internal =
            is_internal_in(context.image, name.as_str()).then(|| new_topic(settings, context.image, name.as_str()));
        // Keys are hashed by the count. The setting may have changed, so it counts only if directories are lost.
        let may_lack_last = traces.directories.len() < count || directories.data().iter().any(|it| is_blank(it));
        if let Some(internal) = internal.as_ref().filter(|_| old.is_none() && may_lack_last) {
            count = count.max(internal.partitions as usize);
        }

        let mut assigned = Vec::new();
        for index in (0..).take(count) {
            assigned.push(traces.directories.get(&index).copied().unwrap_or(directories.data()[0].id()));
            if !traces.paths.contains_key(&index) {
                self.missing_partitions.push(TopicPartition::new(name.clone(), PartitionIndex(index)));
            }
        }
        let internal_configs = internal.map(|internal| internal.configs);
        self.topics.push(RebuiltTopic { name, topic_id, directories: assigned, internal_configs });
        Ok(())
    }
}

impl Traces {
    fn add(&mut self, directory: &LogDirectory, partition: &TopicPartition) -> anyhow::Result<()> {
        let path = directory.partition_path(partition);
        if let Some(other) = self.paths.insert(partition.partition.0, path.clone()) {
            return Err(conflict(&other, &path, "are the same partition"));
        }
        self.directories.insert(partition.partition.0, directory.id());

        let topic_id = match read_topic_id(&**directory.disk(), &path) {
            Ok(None) | Err(Error::InvalidFile { .. }) => directory.survey(partition)?.spare_topic_id(),
            read => read?,
        };
        // The start deals with a directory without any, as it does without a rebuild.
        let Some(topic_id) = topic_id else { return Ok(()) };
        let (known, other) = self.topic_id.get_or_insert((topic_id, path.clone()));
        if *known == topic_id { Ok(()) } else { Err(conflict(other, &path, "have different topic ids")) }
    }
}

/// The partitions in the manifest, each with an offset that it has reached.
fn checkpointed(directory: &LogDirectory) -> BTreeMap<TopicPartition, Offset> {
    // An older release has written the later ones less often, so they name deleted partitions longer.
    let checkpoints = [Checkpoint::RecoveryPoint, Checkpoint::HighWatermark, Checkpoint::LogStartOffset];
    let manifest = directory.manifest();
    let first = checkpoints.into_iter().find(|it| manifest.offsets(*it).next().is_some());
    first.iter().flat_map(|it| manifest.offsets(*it)).map(|(name, offset)| (name.clone(), offset)).collect_map()
}

/// The names of the partitions whose directories wait for their removal.
fn deleted_partitions(directory: &LogDirectory) -> anyhow::Result<BTreeSet<String>> {
    let name = |path: &PathBuf| Some(path.file_stem()?.to_str()?.to_owned());
    Ok(directory.folders()?.to_delete.iter().filter_map(name).collect())
}

/// True if no node has run on the directory, although a failed start may have given it an identity.
fn is_blank(directory: &LogDirectory) -> bool {
    let checkpoint = directory.path().join(Checkpoint::RecoveryPoint.file_name());
    let was_used = !directory.manifest().rows.is_empty() || directory.disk().entry(&checkpoint) != Ok(None);
    !was_used && directory.folders().is_ok_and(|it| it.live.is_empty())
}

/// The topic ids in the partition directories. Errors: two topics have the same.
fn distinct_ids(found: &BTreeMap<TopicName, Traces>) -> anyhow::Result<BTreeSet<TopicId>> {
    let mut seen = BTreeMap::new();
    for (topic_id, path) in found.values().filter_map(|traces| traces.topic_id.as_ref()) {
        if let Some(other) = seen.insert(topic_id, path) {
            return Err(conflict(other, path, "have the same topic id"));
        }
    }
    Ok(seen.into_keys().copied().collect())
}

fn conflict(first: &Path, second: &Path, problem: &str) -> anyhow::Error {
    anyhow!("{} and {} {problem}: move the outdated one out of the log directory", first.display(), second.display())
}
