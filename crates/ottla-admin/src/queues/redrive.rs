//! Sends dead jobs back to their queue. A queue that tracks a letter opens its job at most once. For another letter, the job is back
//! before the place has it, so a failure in between repeats it at worst.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use ottla_base::{CollectMap as _, Offset, Timestamp, Uuid, queue_headers};
use ottla_client::offsets::{self, EpochOffset};
use ottla_client::{Producer, ProducerOptions, ProducerRecord};
use ottla_protocol::ErrorCode;
use ottla_protocol::dead::DeadAction;
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_records::Compression;
use schemars::JsonSchema;
use serde::Serialize;

use super::commands::Actions;
use super::dead::{HEADER_PREFIX, about, fact, needing};
use super::letters::Letters;
use super::{LetterId, QueueName, settings};
use crate::configs::Resource;
use crate::records::{Cursor, Isolation, Part, Query, ReadLimits, Record, TopicReader};
use crate::topics::Topic;
use crate::{Admin, Error, Result, queues};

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
    /// Letters that name a topic in which the group has no queue. They stay in the dead-letter topic. Absent if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub foreign: u64,
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}

/// A letter, with the place of its job.
struct Letter {
    topic: String,
    topic_id: Option<Uuid>,
    partition: i32,
    offset: i64,
    /// The leader epoch of the job's record. The first format of letters has none.
    leader_epoch: Option<i32>,
    record: Record,
}

/// A leader epoch of a partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionEpoch {
    partition: i32,
    leader_epoch: i32,
}

/// The leaders' responses to OffsetForLeaderEpoch.
type EpochEnds = BTreeMap<PartitionEpoch, EpochOffset>;

impl Admin {
    /// Redrives the jobs that are dead now in the queue's group, each to the topic that it came from. Only this group gets them again.
    /// Copies get the timestamp `now`. After an error, another call goes on where this one has stopped.
    pub async fn redrive_all(&self, name: &QueueName, limits: &ReadLimits, now: Timestamp) -> Result<Redriven> {
        let letters = self.letters(name).await?;
        let reader = self.reader(&letters.topic.name, limits);
        let mut redriven = Redriven::default();

        for (&partition, it) in &letters.partitions {
            let mut place = it.place.clone();
            let tallies = letters.tallies().filter(|tally| tally.partition.0 == partition);
            let start =
                tallies.filter_map(|tally| tally.oldest).fold(place.offset(), |start, oldest| start.min(oldest.0));
            let mut left = start.max(it.log.start)..it.log.end;

            while !left.is_empty() {
                let records = next_step(&reader, partition, &mut left).await.map_err(about(&letters.topic.name))?;
                let (tracked, mut others): (Vec<_>, Vec<_>) =
                    records.into_iter().partition(|record| it.is_tracked(record));
                others.retain(|record| !it.place.contains(record.offset));

                self.redrive_tracked(&letters, tracked, now, &mut redriven).await?;
                let others =
                    Vec::from_iter(others.into_iter().filter_map(|record| Letter::of_group(record, &name.group)));
                let needs_place = !others.is_empty() || left.is_empty();
                self.redrive(name, others, limits, now, &mut redriven).await?;

                if needs_place && left.start > place.offset() {
                    place.advance(left.start);
                    self.commit_place(&name.group, &letters.topic.name, partition, &place).await?;
                }
            }
        }
        Ok(redriven)
    }

    /// Like [`Admin::redrive_all`], for one job. Errors: [`queues::Error::UnknownDeadJob`], [`queues::Error::TooManySingleRedrives`].
    pub async fn redrive_one(
        &self,
        name: &QueueName,
        id: LetterId,
        limits: &ReadLimits,
        now: Timestamp,
    ) -> Result<Redriven> {
        let letters = self.letters(name).await?;
        let record = self.read_letter(&letters, id, limits).await?;
        let partition = &letters.partitions[&id.partition];
        let mut redriven = Redriven::default();

        if partition.is_tracked(&record) {
            self.redrive_tracked(&letters, vec![record], now, &mut redriven).await?;
            if redriven == Redriven::default() {
                return Err(id.unknown_in(&name.group));
            }
            self.note_in_place(&letters, id).await;
            return Ok(redriven);
        }

        let place = partition.place_with(&name.group, id)?;
        let letter = Letter::of_group(record, &name.group).ok_or_else(|| id.unknown_in(&name.group))?;
        self.redrive(name, vec![letter], limits, now, &mut redriven).await?;
        self.commit_place(&name.group, &letters.topic.name, id.partition, &place).await?;
        Ok(redriven)
    }

    /// Has the leaders open the jobs of those `records` that are dead. A job whose record is gone stays dead until it has a copy.
    async fn redrive_tracked(
        &self,
        letters: &Letters,
        records: Vec<Record>,
        now: Timestamp,
        redriven: &mut Redriven,
    ) -> Result<()> {
        let group = &letters.group;
        let mut by_queue = BTreeMap::new();
        for letter in records.into_iter().filter_map(|record| Letter::of_group(record, group)) {
            if let Some((topic, partition)) = letters.queue_of(&letter.record) {
                by_queue.entry((&topic.name, partition)).or_insert((topic, Vec::new())).1.push(letter);
            }
        }

        for ((_, partition), (topic, mut of_queue)) in by_queue {
            let offsets = of_queue.iter().map(|letter| Offset(letter.record.offset)).collect();
            let action = QueueAction::Dead(DeadAction::Redrive(offsets));
            let mut replies = self.reopen_in(group, topic, [(partition, action)].into()).await?;
            let Some(QueueReply::Redriven { reopened, missing }) = replies.remove(&partition) else { continue };
            redriven.reopened += reopened;
            if missing.is_empty() {
                continue;
            }

            of_queue.retain(|letter| missing.contains(&Offset(letter.record.offset)));
            of_queue.iter_mut().for_each(|letter| letter.make_unique(letters.topic.id));
            let copied = self.add_copies(group, topic, &of_queue, now).await?;
            let removed = self.remove_tracked(group, topic, partition, missing).await?;
            redriven.copied += copied.min(removed);
            redriven.gone += removed.saturating_sub(copied);
        }
        Ok(())
    }

    /// Redrives `letters` that no queue tracks.
    async fn redrive(
        &self,
        queue: &QueueName,
        letters: Vec<Letter>,
        limits: &ReadLimits,
        now: Timestamp,
        redriven: &mut Redriven,
    ) -> Result<()> {
        let group = &queue.group;
        let mut by_topic: BTreeMap<String, Vec<Letter>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        // A leader that crashes may write a letter twice.
        for letter in letters {
            if seen.insert((
                letter.topic.clone(),
                letter.topic_id,
                letter.partition,
                letter.offset,
                letter.leader_epoch,
            )) {
                by_topic.entry(letter.topic.clone()).or_default().push(letter);
            }
        }
        for (topic, mut letters) in by_topic {
            let count = letters.len() as u64;
            let (missing, copied) = match self.topic(&topic).await {
                Err(Error::UnknownTopic(_)) => (count, 0),
                Err(error) => return Err(error),
                // Anybody who may write to the dead-letter topic could have chosen the name.
                Ok(topic) if !self.has_queue(group, &topic).await? => {
                    if topic.name == queue.topic {
                        return Err(queues::Error::UnknownQueue(queue.clone()).into());
                    }
                    redriven.foreign += count;
                    continue;
                }
                Ok(topic) => {
                    self.find_mirrored_jobs(&topic, &mut letters, limits).await?;
                    let missing = self.reopen(group, &topic, letters).await?;
                    (missing.len() as u64, self.add_copies(group, &topic, &missing, now).await?)
                }
            };
            redriven.reopened += count - missing;
            redriven.copied += copied;
            redriven.gone += missing - copied;
        }
        Ok(())
    }

    /// Adds the jobs of `letters` to `topic` again, and returns their number. A job that the topic will never take is left out, so that it
    /// does not block those after it.
    async fn add_copies(&self, group: &str, topic: &Topic, letters: &[Letter], now: Timestamp) -> Result<u64> {
        let copies: Vec<_> = letters.iter().filter_map(|letter| letter.copy(group, topic, now)).collect();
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

    async fn has_queue(&self, group: &str, topic: &Topic) -> Result<bool> {
        let actions =
            topic.partition_numbers().into_iter().map(|partition| (partition, QueueAction::Describe)).collect_map();
        let replies = self.try_commands(group, topic, actions).await?;
        if replies.values().flatten().any(|reply| *reply != QueueReply::NoQueue) {
            return Ok(true);
        }
        if replies.values().any(Option::is_none) { Err(about(&topic.name)(Error::no_leader())) } else { Ok(false) }
    }

    async fn is_compacted(&self, topic: &str) -> Result<bool> {
        let configs = self.describe_configs(&Resource::Topic(topic.to_owned())).await?;
        Ok(settings::is_compacted(&configs))
    }

    /// A letter that a mirror has copied has the source's topic id. It gets that of `topic` if its job is still at its offset.
    async fn find_mirrored_jobs(&self, topic: &Topic, letters: &mut [Letter], limits: &ReadLimits) -> Result<()> {
        let reader = self.reader(&topic.name, limits);
        for letter in letters.iter_mut().filter(|letter| letter.topic_id.is_some_and(|id| id != topic.id)) {
            match reader.whole_record(letter.partition, letter.offset).await {
                Ok(job) if letter.is_copy_of(&job) => {
                    letter.topic_id = Some(topic.id);
                    letter.leader_epoch = None;
                }
                // A job that cannot be read now may still be there.
                Err(error) if error.is_transient() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Reopens the jobs of `letters` in `topic`, and returns those that it no longer has.
    async fn reopen(&self, group: &str, topic: &Topic, mut letters: Vec<Letter>) -> Result<Vec<Letter>> {
        // The offsets of a topic that was created again belong to other records, and so may those after an unclean election.
        let is_of_topic =
            |letter: &Letter| letter.topic_id == Some(topic.id) && topic.partition(letter.partition).is_ok();
        let epochs = letters.iter().filter(|it| is_of_topic(it)).filter_map(Letter::epoch).collect();
        let epoch_ends = self.epoch_ends(&topic.name, epochs).await?;
        let is_there = |letter: &Letter| is_of_topic(letter) && letter.owns_offset(&epoch_ends);

        let mut offsets: BTreeMap<i32, Vec<Offset>> = BTreeMap::new();
        for letter in letters.iter().filter(|letter| is_there(letter)) {
            offsets.entry(letter.partition).or_default().push(Offset(letter.offset));
        }
        let actions =
            offsets.into_iter().map(|(partition, offsets)| (partition, QueueAction::Reopen(offsets))).collect_map();
        let replies = self.reopen_in(group, topic, actions).await?;
        if replies.values().any(|reply| *reply == QueueReply::NoQueue) {
            return Err(queues::Error::UnknownQueue(QueueName::new(&topic.name, Some(group))).into());
        }
        letters.retain(|letter| match replies.get(&letter.partition) {
            Some(QueueReply::Reopened { missing }) if is_there(letter) => missing.contains(&Offset(letter.offset)),
            _ => true,
        });
        Ok(letters)
    }

    /// Runs `actions` that open jobs again.
    async fn reopen_in(&self, group: &str, topic: &Topic, actions: Actions) -> Result<BTreeMap<i32, QueueReply>> {
        self.run_commands(group, topic, actions).await.map_err(|error| match error.code() {
            Some(ErrorCode::PolicyViolation) => queues::Error::TooManyOpenJobs(topic.name.clone()).into(),
            _ => error,
        })
    }

    /// The ends of `epochs` in `topic`, as far as its leaders know them.
    async fn epoch_ends(&self, topic: &str, epochs: BTreeSet<PartitionEpoch>) -> Result<EpochEnds> {
        let mut ends = EpochEnds::new();
        for epoch in epochs {
            let requested = BTreeMap::from([(epoch.partition, epoch.leader_epoch)]);
            let found = offsets::epoch_ends(&self.cluster, topic, &requested).await?;
            ends.extend(found.into_values().map(|end| (epoch, end)));
        }
        Ok(ends)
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

impl Letter {
    /// `None` if `record` is another group's letter, or none at all.
    fn of_group(record: Record, group: &str) -> Option<Letter> {
        fact::<String>(&record, "group").filter(|own| own == group)?;
        Some(Letter {
            topic: fact(&record, "topic")?,
            topic_id: fact(&record, "topic.id"),
            partition: fact(&record, "partition")?,
            offset: fact(&record, "offset")?,
            leader_epoch: fact(&record, "leader.epoch").filter(|epoch| *epoch >= 0),
            record,
        })
    }

    /// Has queues skip all copies but the first, which concurrent or interrupted redrives may add. The letter is in `letter_topic`.
    fn make_unique(&mut self, letter_topic: Uuid) {
        if self.record.key.is_some() || self.record.value.is_some() {
            let id = format!("{letter_topic}:{}:{}", self.record.partition, self.record.offset);
            self.record.headers.push((Bytes::from(queue_headers::UNIQUE).into(), Some(Part::from(Bytes::from(id)))));
        }
    }

    fn epoch(&self) -> Option<PartitionEpoch> {
        Some(PartitionEpoch { partition: self.partition, leader_epoch: self.leader_epoch? })
    }

    /// An equal job in a topic that was created again is newer than the letter.
    fn is_copy_of(&self, job: &Record) -> bool {
        let content = |it: &Record| [&it.key, &it.value].map(|part| part.as_ref().map(|part| part.bytes.clone()));
        job.timestamp <= self.record.timestamp && job.value.is_some() && content(job) == content(&self.record)
    }

    /// Returns false if another record may have taken the job's offset.
    fn owns_offset(&self, ends: &EpochEnds) -> bool {
        let Some(epoch) = self.epoch() else { return true };
        ends.get(&epoch).is_some_and(|end| end.leader_epoch == self.leader_epoch && self.offset < end.offset)
    }

    /// The job as a new record that only `group` gets; `None` if the letter has nothing of it.
    fn copy(&self, group: &str, topic: &Topic, now: Timestamp) -> Option<ProducerRecord> {
        let letter = self.record.to_producer_record(now);
        let mut headers: Vec<_> =
            letter.headers.iter().filter(|(name, _)| !name.starts_with(HEADER_PREFIX)).cloned().collect();
        if letter.key.is_none() && letter.value.is_none() && headers.is_empty() {
            return None;
        }
        headers.push((queue_headers::ONLY_GROUP.to_owned(), Some(Bytes::copy_from_slice(group.as_bytes()))));
        let partition = topic.partition(self.partition).ok().map(|_| self.partition);
        Some(ProducerRecord { partition, headers: headers.into(), ..letter })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(value: Option<&'static str>, group: &'static str) -> Record {
        let part = |text: &'static str| Part::from(Bytes::from(text));
        let headers = [
            ("__dlq.errors.offset", "1"),
            ("__dlq.errors.topic", "jobs"),
            ("__dlq.errors.partition", "2"),
            ("__dlq.errors.offset", "17"),
            ("__dlq.errors.group", group),
            ("__dlq.errors.reason", "exit code 1"),
        ];
        let mut record = Record::default();
        (record.value, record.headers) =
            (value.map(part), headers.map(|(key, value)| (part(key), Some(part(value)))).into());
        record
    }

    #[test]
    fn a_letter_belongs_to_one_group_and_the_brokers_headers_count() {
        let letter = Letter::of_group(record(None, "mail"), "mail").unwrap();
        assert_eq!((letter.topic.as_str(), letter.partition, letter.offset), ("jobs", 2, 17));
        assert!(Letter::of_group(record(None, "audit"), "mail").is_none());
        assert!(Letter::of_group(Record::default(), "mail").is_none());
    }

    #[test]
    fn a_copy_is_only_for_its_group_and_needs_something_of_the_job() {
        let topic = Topic { name: "jobs".to_owned(), id: Uuid::ZERO, is_internal: false, partitions: Vec::new() };
        let copy = |value| Letter::of_group(record(value, "mail"), "mail").unwrap().copy("mail", &topic, Timestamp(5));
        let job = copy(Some("hello")).unwrap();
        assert_eq!((job.value, job.partition), (Some("hello".into()), None));
        assert_eq!(*job.headers, [("ottla-only-group".to_owned(), Some("mail".into()))]);
        assert_eq!(copy(None), None);

        let mut letter = Letter::of_group(record(None, "mail"), "mail").unwrap();
        letter.record.headers.push((Bytes::from("ottla-attempts").into(), Some(Bytes::from("3").into())));
        let job = letter.copy("mail", &topic, Timestamp(5)).unwrap();
        assert_eq!(job.headers[0], ("ottla-attempts".to_owned(), Some("3".into())));
    }

    #[test]
    fn a_job_keeps_its_offset_only_while_its_epoch_reaches_beyond_it() {
        let mut record = record(None, "mail");
        assert!(Letter::of_group(record.clone(), "mail").unwrap().owns_offset(&EpochEnds::new()));

        record.headers.push((Bytes::from("__dlq.errors.leader.epoch").into(), Some(Bytes::from("3").into())));
        let letter = Letter::of_group(record, "mail").unwrap();
        let owns_offset = |(epoch, end)| {
            let asked = PartitionEpoch { partition: 2, leader_epoch: 3 };
            letter.owns_offset(&EpochEnds::from([(asked, EpochOffset::from_wire(end, epoch))]))
        };
        assert_eq!([(3, 18), (3, 17), (2, 18)].map(owns_offset), [true, false, false]);
        assert!(!letter.owns_offset(&EpochEnds::new()));
    }
}
