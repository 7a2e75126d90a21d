//! The dead jobs of a group: the letters in its dead-letter topic that were neither redriven nor purged.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use futures_util::future::try_join3;
use ottla_base::{CollectMap as _, Offset};
use ottla_client::offsets::{self, EpochOffset};
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_protocol::redrive::{Place, TopicEpoch};
use schemars::JsonSchema;
use serde::Serialize;

use super::{JobId, QueueName};
use crate::offsets::OffsetSpec;
use crate::records::{Cursor, Isolation, Part, Query, ReadLimits, Record};
use crate::{Admin, Error, Result};

/// The beginning of the names of the headers that the broker adds to a letter (KIP-1191).
pub(super) const HEADER_PREFIX: &str = "__dlq.errors.";

/// The letters in one step of a search, and the bytes that are read of each at first.
const SEARCH_LETTERS: usize = 500;
const SEARCH_RECORD_BYTES: usize = 16 << 10;

/// The place of a letter in its dead-letter topic. As a text it is `PARTITION:OFFSET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct LetterId {
    /// The partition of the dead-letter topic.
    pub partition: i32,
    /// The letter's offset.
    pub offset: i64,
}

/// A job that was given up. Its facts are null if the letter is too large to be read as far as them, or was not written by a broker.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct DeadJob {
    /// The place of its letter.
    pub letter: LetterId,
    /// The time at which it was given up, in milliseconds since 1970.
    pub timestamp: i64,
    /// The job's topic.
    pub topic: Option<String>,
    /// The job's partition.
    pub partition: Option<i32>,
    /// The job's offset.
    pub offset: Option<i64>,
    /// The number of its deliveries.
    pub attempts: Option<u16>,
    /// The broker's reason to give it up.
    pub reason: Option<String>,
    /// The last reason that a worker gave for a failure.
    pub worker_reason: Option<String>,
    /// The letter, with the job's key, value and headers.
    #[serde(skip)]
    pub record: Record,
}

/// Some dead jobs, and the way on.
#[derive(Debug)]
pub struct DeadPage {
    /// The dead-letter topic.
    pub topic: String,
    /// The jobs, newest first.
    pub jobs: Vec<DeadJob>,
    /// The older letters.
    pub cursor: Cursor,
}

/// A partition of a dead-letter topic.
#[derive(Debug)]
pub(super) struct Letters {
    /// The offsets in the log.
    pub(super) log: Range<i64>,
    pub(super) place: Place,
}

impl Admin {
    /// Lists up to `limit` dead jobs of the queue's group, from all its topics. Without a `cursor` the list begins with the newest. A page
    /// may be short although more are left. Errors: [`NoDeadLetterTopic`](super::Error::NoDeadLetterTopic).
    pub async fn dead_jobs(
        &self,
        name: &QueueName,
        cursor: Option<Cursor>,
        limit: usize,
        record_bytes_max: usize,
        limits: &ReadLimits,
    ) -> Result<DeadPage> {
        let topic = self.dead_letter_topic(&name.group).await?;
        if let Some(cursor) = &cursor {
            self.topic(&topic).await?.select(&cursor.partitions())?;
        }
        let letters = self.letters(&name.group, &topic).await?;
        let rest =
            || letters.iter().map(|(partition, letters)| (*partition, letters.place.rest(&letters.log))).collect();
        let query =
            Query { filter: None, limit: limit.max(1), record_bytes_max, isolation: Isolation::ReadUncommitted };
        let page =
            self.reader(&topic, limits).newest(cursor.unwrap_or_else(rest), &query).await.map_err(about(&topic))?;
        let is_dead = |record: &Record| {
            letters.get(&record.partition).is_some_and(|letters| !letters.place.contains(record.offset))
                && fact::<String>(record, "group").is_none_or(|group| group == name.group)
        };
        let jobs = page.records.into_iter().filter(is_dead).map(DeadJob::new).collect();
        Ok(DeadPage { topic, jobs, cursor: page.cursor })
    }

    /// Searches the dead jobs of the queue's group, from the newest, for the letter of the job `id`.
    pub async fn find_letter(&self, name: &QueueName, id: &JobId, limits: &ReadLimits) -> Result<Option<LetterId>> {
        let mut cursor = None;
        loop {
            let page = self.dead_jobs(name, cursor, SEARCH_LETTERS, SEARCH_RECORD_BYTES, limits).await?;
            for mut job in page.jobs {
                let LetterId { partition, offset } = job.letter;
                if job.offset.is_none() && job.record.is_truncated {
                    job = DeadJob::new(self.reader(&page.topic, limits).whole_record(partition, offset).await?);
                }
                if job.topic.as_ref() == Some(&id.topic)
                    && job.partition.zip(job.offset) == Some((id.partition, id.offset))
                {
                    return Ok(Some(job.letter));
                }
            }

            if page.cursor.is_finished() {
                return Ok(None);
            }
            cursor = Some(page.cursor);
        }
    }

    /// Gives up the dead jobs of the queue's group for good, and returns their number. The letters stay in their topic.
    pub async fn purge_dead_jobs(&self, name: &QueueName) -> Result<u64> {
        let topic = self.dead_letter_topic(&name.group).await?;
        self.check_not_mirrored(&name.group, &topic).await?;
        let letters = self.letters(&name.group, &topic).await?;
        let purged = self.count_letters(&name.group, &topic, &letters).await?;

        for (partition, Letters { log, mut place }) in letters {
            if place.count_left(&log) > 0 {
                place.advance(log.end);
                self.commit_place(&name.group, &topic, partition, &place).await?;
            }
        }
        Ok(purged)
    }

    /// A commit succeeds in a mirrored topic too, so a command that changes nothing asks.
    async fn check_not_mirrored(&self, group: &str, topic: &str) -> Result<()> {
        let topic = self.topic(topic).await.map_err(about(topic))?;
        let replies = self.try_listed_commands(group, &topic, &[(0, QueueAction::Reopen(Vec::new()))]).await;
        match replies.as_deref() {
            Ok([Some(QueueReply::Invalid(_))]) => Err(super::Error::Mirrored(topic.name).into()),
            _ => Ok(()),
        }
    }

    /// Counts offsets, so the letters of other groups in the same `topic` are among them.
    pub(super) async fn count_dead_jobs(&self, group: &str, topic: &str) -> Result<u64> {
        self.count_letters(group, topic, &self.letters(group, topic).await?).await
    }

    async fn count_letters(&self, group: &str, topic: &str, letters: &BTreeMap<i32, Letters>) -> Result<u64> {
        let offsets: u64 = letters.values().map(|it| it.place.count_left(&it.log)).sum();
        if offsets == 0 {
            return Ok(0);
        }

        let action = |it: &Letters| QueueAction::CountMarkers(Offset(it.place.rest(&it.log).start));
        let actions = Vec::from_iter(letters.iter().map(|(partition, it)| (*partition, action(it))));
        // Brokers before 0.5 reject the command.
        let replies = self.try_listed_commands(group, &self.topic(topic).await?, &actions).await.unwrap_or_default();
        let markers = replies.into_iter().map(|it| if let Some(QueueReply::Markers(count)) = it { count } else { 0 });
        Ok(offsets.saturating_sub(markers.sum()))
    }

    /// The partitions of the dead-letter `topic` of `group`. Errors: one of them is offline.
    pub(super) async fn letters(&self, group: &str, topic: &str) -> Result<BTreeMap<i32, Letters>> {
        let metadata = self.topic(topic).await.map_err(about(topic))?;
        if metadata.partitions.iter().any(|partition| partition.leader.is_none()) {
            return Err(about(topic)(Error::no_leader()));
        }
        let partitions = metadata.partition_numbers();
        let (starts, ends, mut places) = try_join3(
            self.list_offsets(topic, &partitions, OffsetSpec::Earliest),
            async { Ok(offsets::ends(&self.cluster, topic, &partitions).await?) },
            self.places(group, topic, &partitions),
        )
        .await?;

        // This comes after the ends, so that a place gets no later epoch than it was checked in.
        let epochs =
            places.iter().filter_map(|(partition, place)| Some((*partition, place.leader_epoch(metadata.id)?)));
        let epochs = epochs.collect_map();
        let epoch_ends = offsets::epoch_ends(&self.cluster, topic, &epochs).await?;

        let mut letters = BTreeMap::new();
        for (partition, EpochOffset { offset: end, leader_epoch }) in ends {
            let mut place = places.remove(&partition).unwrap_or_default();
            if let Some(epoch_end) = epoch_ends.get(&partition) {
                place.truncate(epoch_end.offset);
            }
            place.set_epoch(leader_epoch.map(|leader_epoch| TopicEpoch { topic_id: metadata.id, leader_epoch }));

            let log = starts.get(&partition).map_or(end, |start| end.min(*start))..end;
            letters.insert(partition, Letters { log, place });
        }
        Ok(letters)
    }
}

impl DeadJob {
    /// The reason that tells the most.
    pub fn best_reason(&self) -> Option<&str> {
        self.worker_reason.as_deref().or(self.reason.as_deref())
    }

    fn new(record: Record) -> DeadJob {
        DeadJob {
            letter: LetterId { partition: record.partition, offset: record.offset },
            timestamp: record.timestamp,
            topic: fact(&record, "topic"),
            partition: fact(&record, "partition"),
            offset: fact(&record, "offset"),
            attempts: fact(&record, "delivery.count"),
            reason: fact(&record, "message").or_else(|| record.fault.clone()),
            worker_reason: worker_reason(&record),
            record,
        }
    }
}

/// Names the dead-letter `topic` in a rejection, which a user would otherwise take to be about the queue's own.
pub(super) fn about(topic: &str) -> impl Fn(Error) -> Error {
    move |error| error.about(format_args!("topic {topic}"))
}

/// The value of the broker's header `name`, if all of it was read.
pub(super) fn fact<T: FromStr>(letter: &Record, name: &str) -> Option<T> {
    let value = header(letter, name)?;
    str::from_utf8(&value.bytes).ok().filter(|_| !value.is_truncated())?.parse().ok()
}

/// The worker's reason. Unlike a fact, it is of use also if only its beginning was read.
fn worker_reason(letter: &Record) -> Option<String> {
    let value = header(letter, "reason").filter(|value| !value.bytes.is_empty())?;
    let ellipsis = if value.is_truncated() { "…" } else { "" };
    Some(format!("{}{ellipsis}", String::from_utf8_lossy(&value.bytes)))
}

/// The job's own headers come first, and may have the same names as the broker's.
fn header<'a>(letter: &'a Record, name: &str) -> Option<&'a Part> {
    let is_named = |key: &[u8]| key.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(name.as_bytes());
    letter.headers.iter().rfind(|(key, _)| is_named(&key.bytes))?.1.as_ref()
}

impl fmt::Display for LetterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.partition, self.offset)
    }
}

impl FromStr for LetterId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LetterId, &'static str> {
        let parse = |(partition, offset): (&str, &str)| {
            Some(LetterId { partition: partition.parse().ok()?, offset: offset.parse().ok()? })
        };
        let id = text.split_once(':').and_then(parse).filter(|id| id.partition >= 0 && id.offset >= 0);
        id.ok_or("write the letter's PARTITION:OFFSET, as in 0:17")
    }
}
