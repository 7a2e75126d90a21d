//! Sends dead jobs back to their queue. Its leader opens each at most once. A job whose record is gone returns as a copy of its letter.

use std::ops::Range;

use bytes::Bytes;
use ottla_base::{Offset, Timestamp, Uuid, queue_headers};
use ottla_client::{Producer, ProducerOptions, ProducerRecord};
use ottla_protocol::ErrorCode;
use ottla_protocol::dead::DeadAction;
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_records::Compression;
use schemars::JsonSchema;
use serde::Serialize;

use super::dead::{HEADER_PREFIX, about, needing};
use super::letters::{DeadQueue, Letters};
use super::{LetterId, QueueName, settings};
use crate::configs::Resource;
use crate::records::{Cursor, Isolation, Query, ReadLimits, Record, TopicReader};
use crate::topics::Topic;
use crate::{Admin, Result, queues};

/// The most letters that are redriven in one step, and the bytes that are read of each at first.
const STEP_LETTERS: usize = 500;
const STEP_RECORD_BYTES: usize = 64 << 10;

/// The numbers of the jobs that a redrive has handled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Redriven {
    /// Jobs that wait again at their original offsets, with all their attempts.
    pub reopened: u64,
    /// Jobs whose records were gone, and were added again from their letters.
    pub copied: u64,
    /// Jobs whose records were gone, and that could not be added again. Their letters stay in the dead-letter topic.
    pub gone: u64,
}

/// A redrive under way.
struct Redrive<'a> {
    admin: &'a Admin,
    letters: &'a Letters,
    reader: TopicReader<'a>,
    /// The timestamp of copies.
    now: Timestamp,
    done: Redriven,
}

impl Admin {
    /// Redrives the jobs that are dead now in the queue's group, each to the topic that it came from. Only this group gets them again.
    /// Copies get the timestamp `now`. After an error, another call goes on where this one has stopped.
    pub async fn redrive_all(&self, name: &QueueName, limits: &ReadLimits, now: Timestamp) -> Result<Redriven> {
        let letters = self.letters(name).await?;
        let mut redrive = Redrive::new(self, &letters, limits, now);

        for queue in Vec::from_iter(letters.queues()) {
            let offsets = letters.offsets_of(&queue.tally).unwrap_or_default();
            for start in offsets.clone().step_by(STEP_LETTERS) {
                redrive.send_back(queue, start..offsets.end.min(start + STEP_LETTERS as i64)).await?;
            }
        }
        Ok(redrive.done)
    }

    /// Like [`Admin::redrive_all`], for one job. Errors: [`queues::Error::UnknownDeadJob`].
    pub async fn redrive_one(
        &self,
        name: &QueueName,
        id: LetterId,
        limits: &ReadLimits,
        now: Timestamp,
    ) -> Result<Redriven> {
        let letters = self.letters(name).await?;
        let queue = self.queue_of(&letters, id).await?;

        let mut redrive = Redrive::new(self, &letters, limits, now);
        redrive.send_back(queue, id.offset..id.offset + 1).await?;
        if redrive.done == Redriven::default() { Err(id.unknown_in(&name.group)) } else { Ok(redrive.done) }
    }

    /// Adds `copies` to `topic`, and returns their number. A job that the topic will never take is left out, so that it does not block
    /// those after it.
    async fn add_copies(&self, topic: &Topic, copies: Vec<ProducerRecord>) -> Result<u64> {
        let named = needing("WRITE and DESCRIBE_CONFIGS", format!("topic {}", topic.name));
        // In a compacted topic, a copy would replace the newer record of its key.
        if copies.is_empty() || self.is_compacted(&topic.name).await.map_err(&named)? {
            return Ok(0);
        }
        // The original may have fitted into the topic only because it was compressed.
        let options = ProducerOptions { compression: Compression::Lz4, ..ProducerOptions::default() };
        let report = Producer::new(&self.cluster, &topic.name, options)
            .await
            .map_err(|error| named(error.into()))?
            .send(copies)
            .await;
        match report.failures.into_iter().find(|failure| failure.error.code() != Some(ErrorCode::MessageTooLarge)) {
            Some(failure) => Err(named(failure.error.into())),
            None => Ok(report.written),
        }
    }

    async fn is_compacted(&self, topic: &str) -> Result<bool> {
        let configs = self.describe_configs(&Resource::Topic(topic.to_owned())).await?;
        Ok(settings::is_compacted(&configs))
    }
}

impl<'a> Redrive<'a> {
    fn new(admin: &'a Admin, letters: &'a Letters, limits: &'a ReadLimits, now: Timestamp) -> Redrive<'a> {
        let reader = admin.reader(&letters.topic.name, limits);
        Redrive { admin, letters, reader, now, done: Redriven::default() }
    }

    /// Redrives the dead jobs of `queue` that have one of the letters `offsets`.
    async fn send_back(&mut self, queue: DeadQueue<'_>, offsets: Range<i64>) -> Result<()> {
        let actions = [(queue.partition, QueueAction::Dead(DeadAction::Redrive(offsets.map(Offset).collect())))];
        let mut replies = match self.admin.run_commands(&self.letters.group, queue.topic, actions.into()).await {
            Err(error) if error.code() == Some(ErrorCode::PolicyViolation) => {
                return Err(queues::Error::TooManyOpenJobs(queue.topic.name.clone()).into());
            }
            replies => replies?,
        };

        let Some(QueueReply::Redriven { reopened, missing }) = replies.remove(&queue.partition) else { return Ok(()) };
        self.done.reopened += reopened;
        self.copy(queue, &missing).await
    }

    /// Adds the jobs of the letters `missing`, which are sorted, again. Each stays dead until it has its copy.
    async fn copy(&mut self, queue: DeadQueue<'_>, missing: &[Offset]) -> Result<()> {
        let Letters { group, topic, .. } = self.letters;
        let mut left = missing.first().zip(missing.last()).map_or(0..0, |(first, last)| first.0..last.0 + 1);

        while !left.is_empty() {
            let step = next_step(&self.reader, queue.tally.partition.0, &mut left).await;
            let mut letters = step.map_err(about(&topic.name))?;
            letters.retain(|letter| missing.binary_search(&Offset(letter.offset)).is_ok());

            let copies = letters.iter().filter_map(|letter| copy_of(letter, topic.id, group, self.now));
            let copies = copies.map(|copy| ProducerRecord { partition: Some(queue.partition), ..copy }).collect();
            let copied = self.admin.add_copies(queue.topic, copies).await?;

            let offsets = letters.iter().map(|letter| Offset(letter.offset)).collect();
            let removed = self.admin.remove_dead(group, queue, offsets).await?;
            self.done.copied += copied.min(removed);
            self.done.gone += removed.saturating_sub(copied);
        }
        Ok(())
    }
}

/// Reads the first letters among the offsets that are `left`, and takes them off those.
async fn next_step(reader: &TopicReader<'_>, partition: i32, left: &mut Range<i64>) -> Result<Vec<Record>> {
    let isolation = Isolation::ReadUncommitted;
    let query = Query::new(STEP_LETTERS, STEP_RECORD_BYTES, isolation);
    let mut page = reader.oldest(Cursor::from_iter([(partition, left.clone())]), &query).await?;
    left.start = page.cursor.into_ranges().next().map_or(left.end, |(_, offsets)| offsets.start);

    // A large letter is read whole, and ends its step, so that only one is in memory.
    if let Some(large) = page.records.iter().position(|record| record.is_truncated || record.fault.is_some()) {
        let offset = page.records[large].offset;
        page.records.truncate(large);
        page.records.push(reader.whole_record(partition, offset).await?);
        left.start = offset + 1;
    }
    Ok(page.records)
}

/// The job of `letter`, which is in `letter_topic`, as a new record that only `group` gets; `None` if the letter has nothing of it.
fn copy_of(letter: &Record, letter_topic: Uuid, group: &str, now: Timestamp) -> Option<ProducerRecord> {
    let copy = letter.to_producer_record(now);
    let mut headers = Vec::from_iter(copy.headers.iter().filter(|(name, _)| !name.starts_with(HEADER_PREFIX)).cloned());
    if copy.key.is_none() && copy.value.is_none() && headers.is_empty() {
        return None;
    }

    // Queues skip all copies but the first, which concurrent or interrupted redrives may add.
    let unique = format!("{letter_topic}:{}:{}", letter.partition, letter.offset);
    let added = [(queue_headers::UNIQUE, unique), (queue_headers::ONLY_GROUP, group.to_owned())];
    headers.extend(added.map(|(name, value)| (name.to_owned(), Some(Bytes::from(value)))));
    Some(ProducerRecord { headers: headers.into(), ..copy })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Part;

    fn copy(value: Option<&'static str>, own_headers: &[(&'static str, &'static str)]) -> Option<ProducerRecord> {
        let part = |text: &'static str| Part::from(Bytes::from(text));
        let headers = own_headers.iter().chain(&[("__dlq.errors.offset", "17")]);
        let mut letter = Record::default();
        letter.value = value.map(part);
        letter.headers = headers.map(|(key, value)| (part(key), Some(part(value)))).collect();
        copy_of(&letter, Uuid::ZERO, "mail", Timestamp(5))
    }

    #[test]
    fn a_copy_is_unique_is_only_for_its_group_and_needs_something_of_the_job() {
        let names = |job: &ProducerRecord| Vec::from_iter(job.headers.iter().map(|(name, _)| name.clone()));
        let job = copy(Some("hello"), &[]).unwrap();
        assert_eq!(job.value, Some("hello".into()));
        assert_eq!(names(&job), ["ottla-unique", "ottla-only-group"]);
        assert_eq!(job.headers[1].1, Some("mail".into()));

        assert_eq!(copy(None, &[]), None);
        let job = copy(None, &[("ottla-attempts", "3")]).unwrap();
        assert_eq!(names(&job), ["ottla-attempts", "ottla-unique", "ottla-only-group"]);
    }
}
