//! Skips the record that a group is stuck at, and keeps a copy. The copy is durable before the offset moves, so a failure in between leaves
//! a second copy at worst.

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_client::{Producer, ProducerOptions, ProducerRecord};
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::configs::Resource;
use crate::offsets::OffsetSpec;
use crate::records::{Isolation, Query, ReadLimits, Record};
use crate::topics::NewTopic;
use crate::{Admin, ByPartition, Error, Result, TopicPartition};

/// The bytes of the record that a plan shows.
const PREVIEW_BYTES: usize = 4096;

/// The bytes by which a copy may exceed its record's batch, for the added headers.
const COPY_OVERHEAD: usize = 64 << 10;

/// The record that a group would skip.
#[derive(Debug)]
pub struct SkipPlan {
    /// The group's id.
    pub group: String,
    /// The record's partition.
    pub partition: TopicPartition,
    /// The start of the record.
    pub record: Record,
    /// The topic for the copy.
    pub copy_topic: String,
}

/// A record that a group has skipped.
#[derive(Debug, Serialize, JsonSchema)]
pub struct SkippedRecord {
    /// The group's id.
    pub group: String,
    /// The record's partition.
    #[serde(flatten)]
    pub partition: TopicPartition,
    /// The record's offset. The group continues after it.
    pub offset: i64,
    /// The topic of the copy.
    pub copy_topic: String,
    /// The partition of the copy; null until it is written.
    pub copy_partition: Option<i32>,
    /// The offset of the copy; null until it is written.
    pub copy_offset: Option<i64>,
}

impl Admin {
    /// Finds the first record that `group` has not committed in `partition`, and changes nothing. The copy goes to `copy_topic`, by default
    /// `TOPIC.skipped`. Errors: [`Error::NothingToSkip`].
    pub async fn plan_skip(
        &self,
        group: &str,
        partition: TopicPartition,
        copy_topic: Option<String>,
        limits: &ReadLimits,
    ) -> Result<SkipPlan> {
        let nothing = || Error::NothingToSkip { group: group.to_owned(), partition: partition.clone() };
        let committed = self.committed_offsets(group).await?.remove(&partition);
        self.topic(&partition.topic).await?.partition(partition.partition)?;
        let (reader, from) =
            (self.reader(&partition.topic, limits), OffsetSpec::Offset(committed.ok_or_else(nothing)?));
        let (mut cursor, offline) = reader.cursor_to_end(&[partition.partition], from).await?;
        if !offline.is_empty() {
            return Err(Error::no_leader());
        }
        // A record of an aborted transaction stops no consumer with read_committed. For the others, a reset moves past it.
        let query = Query::new(1, PREVIEW_BYTES, Isolation::ReadCommitted);
        while !cursor.is_finished() {
            let mut page = reader.oldest(cursor, &query).await?;
            if let Some(record) = page.records.pop() {
                let copy_topic = copy_topic.unwrap_or_else(|| format!("{}.skipped", partition.topic));
                return Ok(SkipPlan { group: group.to_owned(), partition, record, copy_topic });
            }
            cursor = page.cursor;
        }
        Err(nothing())
    }

    /// Copies the record of `plan` with the timestamp `now`, and commits the offset after it. The topic for the copy is created if
    /// necessary. Errors: [`Error::ActiveGroup`], [`Error::RecordTooLarge`].
    pub async fn execute_skip(&self, plan: &SkipPlan, limits: &ReadLimits, now: Timestamp) -> Result<SkippedRecord> {
        let SkipPlan { group, partition, record, copy_topic } = plan;
        if !self.group_membership(group).await?.members.is_empty() {
            return Err(Error::ActiveGroup(group.clone()));
        }
        let record = self.reader(&partition.topic, limits).whole_record(partition.partition, record.offset).await?;
        self.create_copy_topic(&partition.topic, copy_topic).await?;
        let mut producer = Producer::new(&self.cluster, copy_topic, ProducerOptions::default()).await?;
        let mut report = producer.send(vec![copy(plan, &record, now)]).await;
        if let Some(failure) = report.failures.pop() {
            return Err(Error::from(failure.error).about(copy_topic));
        }
        self.commit_offsets(group, &ByPartition::from([(partition.clone(), record.offset + 1)])).await?;
        let (copy_partition, copy_offset) = report.batches.pop().map(|it| (it.partition, it.base_offset)).unzip();
        Ok(SkippedRecord { copy_partition, copy_offset: copy_offset.flatten(), ..plan.outcome() })
    }

    /// A topic that is created here keeps its records for ever, and takes any that `source` takes.
    async fn create_copy_topic(&self, source: &str, name: &str) -> Result<()> {
        match self.topic(name).await {
            Err(Error::UnknownTopic(_)) => {}
            exists => return exists.map(drop).map_err(|error| error.about(name)),
        }
        let configs = self.describe_configs(&Resource::Topic(source.to_owned())).await.unwrap_or_default();
        let limit = configs
            .into_iter()
            .find(|config| config.name == "max.message.bytes")
            .and_then(|it| it.value?.parse::<i32>().ok());
        let limit = limit.map(|limit| ("max.message.bytes", limit.saturating_add(COPY_OVERHEAD as i32).to_string()));
        let configs =
            [("retention.ms", "-1".to_owned()), ("cleanup.policy", "delete".to_owned())].into_iter().chain(limit);
        let configs = configs.map(|(name, value)| (name.to_owned(), value)).collect();
        match self
            .create_topic(&NewTopic { name: name.to_owned(), partitions: Some(1), configs, ..NewTopic::default() })
            .await
        {
            Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error.about(name)),
            _ => Ok(()),
        }
    }
}

impl SkipPlan {
    /// The outcome that the plan would have, without the place of the copy.
    pub fn outcome(&self) -> SkippedRecord {
        SkippedRecord {
            group: self.group.clone(),
            partition: self.partition.clone(),
            offset: self.record.offset,
            copy_topic: self.copy_topic.clone(),
            copy_partition: None,
            copy_offset: None,
        }
    }
}

/// The copy has the key, the value and the headers of `record`, and further headers that say where it comes from.
fn copy(plan: &SkipPlan, record: &Record, now: Timestamp) -> ProducerRecord {
    let origin = [
        ("group", plan.group.clone()),
        ("topic", plan.partition.topic.clone()),
        ("partition", record.partition.to_string()),
        ("offset", record.offset.to_string()),
        ("timestamp", record.timestamp.to_string()),
    ];
    let origin = origin.map(|(name, value)| (format!("ottla.skipped.{name}"), Some(Bytes::from(value))));
    let copy = record.to_producer_record(now);
    ProducerRecord { headers: copy.headers.iter().cloned().chain(origin).collect(), ..copy }
}
