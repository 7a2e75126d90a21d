//! The end of a pause of deletion, and a preview of what the cluster deletes afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_base::Timestamp;
use ottla_protocol::strays::Scope;
use serde::Serialize;

use crate::backup::FORGOTTEN_RECORDS;
use crate::configs::{Config, Operation, Resource};
use crate::offsets::OffsetSpec;
use crate::text::problems::forgotten_topics;
use crate::text::time;
use crate::topics::Topic;
use crate::{Admin, ByPartition, Error, Result, TopicPartition};

const DELETION_PAUSED: &str = "deletion.paused";
const DELETION_PAUSED_AT: &str = "deletion.paused.at";
const DELETION_RESUMED_AT: &str = "deletion.resumed.at";

/// The data that the cluster's current policies allow it to delete.
#[derive(Debug, Default, Serialize)]
pub struct DeletionPreview {
    /// The topics that may lose records, sorted by name.
    pub topics: Vec<TopicDeletion>,
    /// The groups without members. Their offsets expire once they have been empty for `offsets.retention.minutes`.
    pub empty_groups: Vec<String>,
    /// The topics that do not exist although groups have committed offsets in them.
    pub missing_topics: BTreeSet<String>,
    /// The topics that have fewer partitions than their groups or queues have read.
    pub shrunk_topics: BTreeSet<String>,
    /// The share groups that have no queue in any existing topic.
    pub groups_without_queues: Vec<String>,
    /// The share groups without a dead-letter topic. Nothing tells if they have lost that setting.
    pub groups_without_settings: Vec<String>,
    /// The topics whose set-aside replicas wait for an adoption.
    pub unadopted_topics: Vec<String>,
    /// The problems with evicted records that would count as deleted, each with its remedy.
    pub forgotten_records: BTreeSet<String>,
}

/// A topic's policy, and the data beyond it. Retention deletes whole segments and may wait for queues, so the amounts
/// are upper bounds.
#[derive(Debug, Serialize)]
pub struct TopicDeletion {
    /// The topic's name.
    pub topic: String,
    /// True if compaction removes replaced records and tombstones.
    pub compacted: bool,
    /// The mirror that fills the topic. It deletes what its source has deleted, unless it has a time to keep that.
    pub mirror: Option<String>,
    /// `retention.ms`, if it applies.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`, if it applies.
    pub retention_bytes: Option<u64>,
    /// The records that are older than `retention_ms`; `None` if a partition is offline, or the topic is mirrored.
    pub expired_records: Option<u64>,
    /// The bytes by which partitions exceed `retention_bytes`; `None` if a partition is offline.
    pub excess_bytes: Option<u64>,
    /// True if retention keeps the jobs that a queue has not finished.
    pub keeps_unfinished_jobs: bool,
    /// The share groups that have a queue in it.
    pub queues: Vec<String>,
    /// Those of them without a dead-letter topic. They keep their failed jobs only while deletion is paused.
    pub queues_without_dead_letters: Vec<String>,
}

impl Admin {
    /// Returns true if deletion is paused in the cluster.
    pub async fn is_deletion_paused(&self) -> Result<bool> {
        let configs = self.describe_configs(&Resource::Cluster).await?;
        Ok(value(&configs, DELETION_PAUSED).is_some_and(|value| value.eq_ignore_ascii_case("true")))
    }

    /// Ends the pause of deletion, if there is one.
    pub async fn resume_deletion(&self) -> Result<()> {
        self.alter_configs(&Resource::Cluster, &[(DELETION_PAUSED.to_owned(), Operation::Delete)], false).await
    }

    /// The time of the brokers whose retention does not count a jump of their clock yet; `None` if there are none.
    pub async fn unconfirmed_time(&self) -> Result<Option<Timestamp>> {
        let brokers = self.probe_all(self.describe_cluster().await?.brokers).await;
        Ok(brokers.iter().filter_map(|broker| Some(broker.clock_jump?.now)).max())
    }

    /// Has retention count the jumps of clocks up to `time`.
    pub async fn confirm_time(&self, time: Timestamp) -> Result<()> {
        let operations = [(DELETION_RESUMED_AT.to_owned(), Operation::Set(time.0.to_string()))];
        self.alter_configs(&Resource::Cluster, &operations, false).await
    }

    /// The topics in which a mirror's failover has paused deletion.
    pub async fn topics_with_paused_deletion(&self) -> Result<Vec<String>> {
        let (mirrors, mut paused) = (self.mirrors_by_topic().await?, Vec::new());
        for Topic { name, .. } in self.list_topics().await? {
            let configs = self.describe_configs(&Resource::Topic(name.clone())).await?;
            if value(&configs, DELETION_PAUSED_AT).is_some() && !mirrors.contains_key(&name) {
                paused.push(name);
            }
        }
        Ok(paused)
    }

    /// Ends the pause of deletion in one topic.
    pub async fn resume_topic_deletion(&self, topic: &str) -> Result<()> {
        let operations = [(DELETION_PAUSED_AT.to_owned(), Operation::Delete)];
        self.alter_configs(&Resource::Topic(topic.to_owned()), &operations, false).await
    }

    /// Finds the data that may be deleted at the time `now`, in the topics and groups that the user can describe.
    pub async fn preview_deletion(&self, now: Timestamp) -> Result<DeletionPreview> {
        let sizes = self.largest_replica_sizes().await?;
        let mut mirrors = self.mirrors_by_topic().await?;
        let health = self.health().await?;
        let unadopted_topics = forgotten_topics(&health.log_dirs).into_iter().map(str::to_owned).collect();
        let warnings = health.brokers.into_iter().flat_map(|broker| broker.config_warnings);
        let forgotten_records = warnings.filter(|warning| warning.starts_with(FORGOTTEN_RECORDS)).collect();
        let mut preview = DeletionPreview { unadopted_topics, forgotten_records, ..DeletionPreview::default() };
        for topic in self.list_topics().await? {
            let configs = self.describe_configs(&Resource::Topic(topic.name.clone())).await?;
            let mut deletion = TopicDeletion::new(&topic, &configs, mirrors.remove(&topic.name));
            if let Some(retention_ms) = deletion.retention_ms {
                let kept_from = time::before(now, Duration::from_millis(retention_ms));
                deletion.expired_records = self.count_records_before(&topic, kept_from).await;
            }
            if let Some(retention_bytes) = deletion.retention_bytes {
                deletion.excess_bytes = excess_bytes(&topic, &sizes, retention_bytes);
            }
            preview.topics.push(deletion);
        }

        let existing = BTreeSet::from_iter(preview.topics.iter().map(|it| it.topic.clone()));
        for listing in self.list_groups().await? {
            if listing.is_share_group() {
                self.note_queues(&listing.group, &mut preview).await?;
                continue;
            }

            let committed = self.committed_offsets(&listing.group).await.unwrap_or_default();
            let read = committed.into_keys().map(|partition| partition.topic);
            preview.missing_topics.extend(read.filter(|topic| !existing.contains(topic)));
            if listing.state == "Empty" {
                preview.empty_groups.push(listing.group);
            }
        }

        // A user who may not adopt them still gets the rest.
        let forgotten = self.trace_partitions(Scope::Forgotten).await.unwrap_or_default();
        preview.shrunk_topics.extend(forgotten.iter().map(|trace| trace.topic.to_string()));

        preview.topics.retain(TopicDeletion::may_delete);
        Ok(preview)
    }

    async fn mirrors_by_topic(&self) -> Result<BTreeMap<String, String>> {
        match self.mirrored_topics().await {
            Err(Error::MirrorsUnsupported) => Ok(BTreeMap::new()),
            mirrors => mirrors,
        }
    }

    async fn note_queues(&self, group: &str, preview: &mut DeletionPreview) -> Result<()> {
        let offsets = self.share_offsets(group).await?;
        if offsets.is_empty() {
            preview.groups_without_queues.push(group.to_owned());
        }

        // The user may have no right to read the group's configs.
        let drops_failed_jobs = self.queue_settings(group).await.is_ok_and(|it| it.dead_letter_topic.is_none());
        if drops_failed_jobs {
            preview.groups_without_settings.push(group.to_owned());
        }

        for deletion in preview.topics.iter_mut().filter(|it| it.mirror.is_none()) {
            if offsets.iter().any(|offset| offset.name.topic == deletion.topic) {
                deletion.queues.push(group.to_owned());
                deletion.queues_without_dead_letters.extend(drops_failed_jobs.then(|| group.to_owned()));
            }
        }
        Ok(())
    }

    async fn largest_replica_sizes(&self) -> Result<ByPartition<u64>> {
        let mut sizes = ByPartition::<u64>::new();
        for broker in self.live_brokers().await? {
            for replica in self.describe_log_dirs(broker.id).await?.into_iter().flat_map(|log_dir| log_dir.replicas) {
                let size = sizes.entry(replica.partition).or_default();
                *size = replica.size_bytes.max(*size);
            }
        }
        Ok(sizes)
    }

    async fn count_records_before(&self, topic: &Topic, time: Timestamp) -> Option<u64> {
        // Negative timestamps have other meanings in a lookup.
        let spec = OffsetSpec::Timestamp(time.max(Timestamp(0)));
        let first_kept = self.look_up_available(&topic.name, &topic.partition_numbers(), spec).await;
        let mut count = 0;
        for partition in self.describe_partitions(topic).await {
            let found = *first_kept.get(&partition.metadata.partition)?;
            let end = if found < 0 { partition.end_offset? } else { found };
            count += u64::try_from(end - partition.start_offset?).unwrap_or(0);
        }
        Some(count)
    }
}

impl DeletionPreview {
    /// The part that the end of the pause in these topics would delete.
    pub fn of_topics(self, names: &[String]) -> DeletionPreview {
        let DeletionPreview { mut topics, mut groups_without_settings, .. } = self;
        topics.retain(|it| names.contains(&it.topic));
        groups_without_settings
            .retain(|group| topics.iter().any(|it| it.keeps_unfinished_jobs && it.queues.contains(group)));
        DeletionPreview { topics, groups_without_settings, ..DeletionPreview::default() }
    }
}

impl TopicDeletion {
    /// The policy of `topic`, with no data beyond it.
    fn new(topic: &Topic, configs: &[Config], mirror: Option<String>) -> TopicDeletion {
        let policy = value(configs, "cleanup.policy").unwrap_or_default();
        let has_retention = policy.contains("delete") && mirror.is_none();
        // A negative limit is none.
        let limit = |name| value(configs, name).filter(|_| has_retention)?.parse::<u64>().ok();
        TopicDeletion {
            topic: topic.name.clone(),
            compacted: policy.contains("compact") && !topic.is_internal,
            retention_ms: limit("retention.ms"),
            retention_bytes: limit("retention.bytes"),
            expired_records: mirror.is_none().then_some(0),
            excess_bytes: Some(0),
            keeps_unfinished_jobs: value(configs, "retention.until.finished")
                .is_some_and(|it| it.eq_ignore_ascii_case("true")),
            queues: Vec::new(),
            queues_without_dead_letters: Vec::new(),
            mirror,
        }
    }

    fn may_delete(&self) -> bool {
        // After a rebuild, a queue keeps its jobs only until the operator sets its retention again.
        let has_unprotected_jobs =
            (!self.queues.is_empty() && !self.keeps_unfinished_jobs) || !self.queues_without_dead_letters.is_empty();
        has_unprotected_jobs || self.compacted || self.expired_records != Some(0) || self.excess_bytes != Some(0)
    }
}

fn excess_bytes(topic: &Topic, sizes: &ByPartition<u64>, retention_bytes: u64) -> Option<u64> {
    let excess = |number| Some(sizes.get(&TopicPartition::new(&topic.name, number))?.saturating_sub(retention_bytes));
    topic.partition_numbers().into_iter().map(excess).sum()
}

fn value<'a>(configs: &'a [Config], name: &str) -> Option<&'a str> {
    configs.iter().find(|config| config.name == name)?.value.as_deref().map(str::trim)
}
