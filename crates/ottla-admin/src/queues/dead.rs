//! Lists, finds and counts the dead jobs of a group.

use std::collections::BTreeMap;
use std::ops::Range;
use std::str::FromStr;

use ottla_base::{CollectMap as _, Offset};
use ottla_protocol::ErrorCode;
use ottla_protocol::dead::{DeadAction, Tally};
use ottla_protocol::queue::QueueReply;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::QueueName;
use super::letters::Letters;
use crate::records::{Cursor, Part, ReadLimits, Record};
use crate::{Admin, Error, Result};

/// The beginning of the names of the headers that the broker adds to a letter (KIP-1191).
pub(super) const HEADER_PREFIX: &str = "__dlq.errors.";

/// The most bytes of the letters that are read for a page.
const PAGE_BYTES: usize = 2 << 20;

/// The place of a letter in its dead-letter topic. As a text it is `PARTITION:OFFSET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, derive_more::Display)]
#[serde(deny_unknown_fields)]
#[display("{partition}:{offset}")]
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

/// The offsets that a list has yet to pass in each partition of a dead-letter topic.
type Ranges = BTreeMap<i32, Range<i64>>;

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
        let letters = self.letters(name).await?;
        let cursor = cursor.unwrap_or_else(|| Cursor::from_iter(letters.logs.clone()));
        letters.topic.select(&cursor.partitions())?;

        let mut left = cursor.into_ranges().collect_map();
        let records = self.newest_letters(&letters, &mut left, limit.max(1), record_bytes_max, limits).await?;
        let jobs = records.into_iter().map(DeadJob::new).collect();
        Ok(DeadPage { topic: letters.topic.name, jobs, cursor: Cursor::from_iter(left) })
    }

    /// The number of the dead jobs of the queue's group, whose dead-letter topic is `topic`.
    pub(super) async fn count_dead_jobs(&self, name: &QueueName, topic: &str) -> Result<u64> {
        let letters = self.letters_in(name, topic).await?;

        // A leader notices only after some seconds that letters are deleted.
        let list_deleted = |tally: &Tally| {
            let log_start = Offset(letters.logs.get(&tally.partition.0)?.start);
            (tally.oldest? < log_start).then_some(DeadAction::List { letters: Offset::ZERO..log_start, count: 0 })
        };
        let mut dead: u64 = letters.queues().map(|queue| queue.tally.count).sum();
        for (_, reply) in self.run_on_dead(&letters, list_deleted).await? {
            if let QueueReply::Letters { count, .. } = reply {
                dead = dead.saturating_sub(count);
            }
        }
        Ok(dead)
    }

    /// Reads the newest letters among `left` whose leaders say that they are dead, and takes them off `left`.
    async fn newest_letters(
        &self,
        letters: &Letters,
        left: &mut Ranges,
        limit: usize,
        record_bytes_max: usize,
        limits: &ReadLimits,
    ) -> Result<Vec<Record>> {
        let listed = self.list_letters(letters, left, limit).await?;
        let count: usize = listed.values().map(Vec::len).sum();
        let record_bytes_max = record_bytes_max.min(PAGE_BYTES / count.max(1));

        let reader = self.reader(&letters.topic.name, limits);
        let mut read = Vec::new();
        for (partition, offsets) in listed {
            let records = reader.records(partition, offsets, record_bytes_max).await;
            read.push(records.map_err(about(&letters.topic.name))?);
        }

        let newest = take_newest(&mut read, limit);
        for last in read.iter().filter_map(|records| records.last()) {
            let start = left.get(&last.partition).map_or(0, |offsets| offsets.start);
            left.insert(last.partition, start..last.offset + 1);
        }
        Ok(newest)
    }

    /// The offsets of up to `count` of those letters in each partition. It ends `left` before them.
    async fn list_letters(
        &self,
        letters: &Letters,
        left: &mut Ranges,
        count: usize,
    ) -> Result<BTreeMap<i32, Vec<i64>>> {
        let list = |tally: &Tally| {
            let offsets = left.get(&tally.partition.0)?;
            let start = offsets.start.max(letters.offsets_of(tally)?.start);
            Some(DeadAction::List { letters: Offset(start)..Offset(offsets.end), count })
        };
        let replies = self.run_on_dead(letters, list).await?;

        let mut listed = BTreeMap::new();
        for (partition, offsets) in left {
            let lists =
                replies.iter().filter(|(queue, _)| queue.tally.partition.0 == *partition).map(|(_, reply)| reply);
            let (newest, rest_end) = merge(lists, count);
            offsets.end = offsets.end.min(rest_end.unwrap_or(offsets.start));
            listed.insert(*partition, newest);
        }
        Ok(listed)
    }
}

/// The newest `count` letters of several queues in one partition, and the end of those that are left out, if any are.
fn merge<'a>(lists: impl Iterator<Item = &'a QueueReply>, count: usize) -> (Vec<i64>, Option<i64>) {
    let mut merged = Vec::new();
    let mut rest_end = None;
    for list in lists {
        let QueueReply::Letters { newest, count } = list else { continue };
        merged.extend(newest.iter().map(|letter| letter.0));
        if (newest.len() as u64) < *count {
            rest_end = rest_end.max(newest.last().map(|letter| letter.0));
        }
    }

    merged.sort_unstable_by(|one, other| other.cmp(one));
    rest_end = rest_end.max(merged.get(count).map(|first_left_out| first_left_out + 1));
    merged.retain(|letter| Some(*letter) >= rest_end);
    (merged, rest_end)
}

/// Takes the newest `count` records off the ends of `partitions`.
fn take_newest(partitions: &mut [Vec<Record>], count: usize) -> Vec<Record> {
    let next = || partitions.iter_mut().max_by_key(|records| records.last().map(|it| it.timestamp))?.pop();
    std::iter::from_fn(next).take(count).collect()
}

impl LetterId {
    pub(super) fn unknown_in(self, group: &str) -> Error {
        super::Error::UnknownDeadJob { group: group.to_owned(), letter: self }.into()
    }
}

impl DeadJob {
    /// The reason that tells the most.
    pub fn best_reason(&self) -> Option<&str> {
        self.worker_reason.as_deref().or(self.reason.as_deref())
    }

    pub(super) fn new(record: Record) -> DeadJob {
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

/// Names the `resource` in a rejection, and in a denial also the `operations` that its ACLs must allow.
pub(super) fn needing(operations: &'static str, resource: String) -> impl Fn(Error) -> Error {
    move |error| {
        if is_denial(&error) {
            return error.about(format_args!("the request needs {operations} on {resource}"));
        }
        error.about(&resource)
    }
}

/// Returns true if the user lacks an ACL on a topic or a group.
pub(super) fn is_denial(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed))
}

/// The value of the broker's header `name`, if all of it was read.
fn fact<T: FromStr>(letter: &Record, name: &str) -> Option<T> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn list(newest: &[i64], count: u64) -> QueueReply {
        QueueReply::Letters { newest: newest.iter().copied().map(Offset).collect(), count }
    }

    #[test]
    fn a_page_ends_where_a_queue_may_have_letters_that_it_has_not_listed() {
        assert_eq!(merge([list(&[9, 2], 2), list(&[7, 5], 2)].iter(), 10), (vec![9, 7, 5, 2], None));
        assert_eq!(merge([list(&[9, 2], 2), list(&[7, 5], 3)].iter(), 10), (vec![9, 7, 5], Some(5)));
        assert_eq!(merge([list(&[9, 2], 2), list(&[7, 5], 3)].iter(), 2), (vec![9, 7], Some(6)));
    }
}
