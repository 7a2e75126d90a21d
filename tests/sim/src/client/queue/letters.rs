//! [`LetterReader`]: reads the dead letters of all groups, and redrives or removes some as soon as it sees them. All readers
//! choose the same letters, and come back to them later.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use history::Outcome;
use history::queues::{Group, Letter, Place, Redrive, Removal};
use ottla_base::{Entropy, Offset};
use ottla_protocol::dead::DeadAction;
use ottla_protocol::queue::{QueueAction, QueueReply, RECORDS_MAX};
use ottla_records::{Record, batches};

use super::{Ledger, TOPIC, commands, group_id, job, place};
use crate::client::consumer::list_offset;
use crate::client::messages::{FetchTerms, Position};
use crate::client::{ClientContext, messages};
use crate::journal::PartitionId;
use crate::queue_options::QueuesPlan;

/// The limits of a Fetch. It waits, so that a redrive follows its letter closely.
const TERMS: FetchTerms = FetchTerms { wait_ms: 400, bytes_min: 1, bytes_max: 1 << 16, is_read_committed: false };

/// Time limit for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// One in so many letters is chosen.
const CHOSEN_ONE_IN: i64 = 3;

/// A reader of dead letters.
pub(crate) struct LetterReader {
    context: ClientContext,
    ledger: Ledger,
    /// The partitions of the dead-letter topics, each with its group and the next offset to read.
    positions: BTreeMap<PartitionId, (Group, i64)>,
    /// The job of each letter that was read.
    jobs: BTreeMap<(PartitionId, i64), Place>,
}

impl LetterReader {
    pub(crate) fn new(context: ClientContext, ledger: Ledger, plan: &QueuesPlan) -> LetterReader {
        let start = |partition: PartitionId| {
            let group = plan.groups.iter().find(|group| group.dead_letters == Some(partition.topic))?;
            Some((partition, (group.group, 0)))
        };
        let positions = context.partitions().into_iter().filter_map(start).collect();
        LetterReader { context, ledger, positions, jobs: BTreeMap::new() }
    }

    /// Reads and redrives until the last fault.
    pub(crate) async fn run(mut self) {
        let mut chosen = Vec::new();
        while !self.context.is_healed() {
            for partition in Vec::from_iter(self.positions.keys().copied()) {
                let mut letters = self.read(partition).await;
                letters.retain(|(letter, _)| letter % CHOSEN_ONE_IN == 0);
                chosen.extend(&letters);

                let earlier = chosen.get(self.context.entropy.below(chosen.len() as u64 + 1) as usize);
                for (letter, place) in letters.into_iter().chain(earlier.copied()) {
                    match self.context.entropy.below(8) {
                        _ if self.context.is_healed() => return,
                        0 => self.redrive(place, None).await,
                        1 | 2 => self.remove(place, letter).await,
                        _ => self.redrive(place, Some(letter)).await,
                    }
                }
            }
        }
    }

    /// Reads all letters, and lists the dead jobs. Retries without a limit; the caller sets a deadline.
    pub(crate) async fn read_all(mut self) {
        for partition in Vec::from_iter(self.positions.keys().copied()) {
            loop {
                match list_offset(&mut self.context, partition, messages::LATEST).await {
                    Some(end) if end <= self.positions[&partition].1 => break,
                    Some(_) => drop(self.read(partition).await),
                    None => self.context.cluster.back_off().await,
                }
            }
        }

        let queues =
            BTreeMap::from_iter(self.jobs.iter().map(|((partition, _), job)| ((job.group, job.key), *partition)));
        let mut dead = Vec::new();
        for ((group, key), partition) in queues {
            for letter in self.list(group, key.0.cast_signed()).await {
                match self.jobs.get(&(partition, letter.0)).filter(|job| job.key == key) {
                    Some(job) => dead.push(*job),
                    None => self
                        .context
                        .journal
                        .violation(format_args!("{group} lists {letter} in {key}, a foreign letter")),
                }
            }
        }
        self.ledger.write(|history| history.dead = Some(dead));
    }

    /// The letters of all dead jobs of a queue.
    async fn list(&mut self, group: Group, partition: i32) -> Vec<Offset> {
        let action = QueueAction::Dead(DeadAction::List { letters: Offset::ZERO..Offset::MAX, count: RECORDS_MAX });
        loop {
            match commands::run(&mut self.context, group, partition, action.clone()).await {
                Some(QueueReply::Letters { newest, .. }) => return newest,
                _ => self.context.cluster.back_off().await,
            }
        }
    }

    /// Fetches once, and returns the offsets of the letters with their jobs.
    async fn read(&mut self, partition: PartitionId) -> Vec<(i64, Place)> {
        let (group, offset) = self.positions[&partition];
        let Some((records, _)) = fetch(&mut self.context, partition, offset).await else { return Vec::new() };
        let journal = &self.context.journal;
        let mut places = Vec::new();
        for record in &records {
            self.positions.insert(partition, (group, record.offset.0 + 1));
            let Some(letter) = letter_of(record, group, self.ledger.now_ns()) else {
                journal.violation(format_args!("a dead letter of {group} does not name its source: {record:?}"));
                continue;
            };
            journal.trace(format_args!("a dead letter for {} has the count {}", letter.place, letter.count));
            self.ledger.add_letter(partition, record.offset.0, letter);
            self.jobs.insert((partition, record.offset.0), letter.place);
            places.push((record.offset.0, letter.place));
        }
        places
    }

    /// Opens a job by its `letter`, or else by its own offset.
    async fn redrive(&mut self, place: Place, letter: Option<i64>) {
        let span = self.ledger.begin();
        let redrive = Redrive { place, span, outcome: Outcome::Info, letter: letter.map(history::Offset) };
        let index = self.ledger.write(|history| {
            history.redrives.push(redrive);
            history.redrives.len() - 1
        });

        let action = match letter {
            Some(letter) => QueueAction::Dead(DeadAction::Redrive(vec![Offset(letter)])),
            None => QueueAction::Reopen(vec![Offset(place.offset.0)]),
        };
        let outcome = self.settle(place, action).await;
        let span = self.ledger.end(span);
        self.ledger.write(|history| history.redrives[index] = Redrive { span, outcome, ..redrive });
    }

    async fn remove(&mut self, place: Place, letter: i64) {
        let span = self.ledger.begin();
        let removal = Removal { place, span, outcome: Outcome::Info, letter: history::Offset(letter) };
        let index = self.ledger.write(|history| {
            history.removals.push(removal);
            history.removals.len() - 1
        });

        let outcome = self.settle(place, QueueAction::Dead(DeadAction::Remove(vec![Offset(letter)]))).await;
        let span = self.ledger.end(span);
        self.ledger.write(|history| history.removals[index] = Removal { span, outcome, ..removal });
    }

    /// Sends `action` on the job at `place` once.
    async fn settle(&mut self, place: Place, action: QueueAction) -> Outcome {
        let outcome = match commands::run(&mut self.context, place.group, place.key.0.cast_signed(), action.clone())
            .await
        {
            Some(QueueReply::Reopened { missing }) if missing.is_empty() => Outcome::Ok,
            Some(QueueReply::Redriven { reopened: 1, .. } | QueueReply::Removed(1)) => Outcome::Ok,
            Some(QueueReply::Reopened { .. } | QueueReply::Redriven { .. } | QueueReply::Removed(_)) => Outcome::Fail,
            _ => Outcome::Info,
        };
        self.context.journal.trace(format_args!("{action:?} for {place} ends with {outcome:?}"));
        outcome
    }
}

/// Fetches once, and returns the records from `offset` on and the next offset to read; `None` after an error.
pub(super) async fn fetch(
    context: &mut ClientContext,
    partition: PartitionId,
    offset: i64,
) -> Option<(Vec<Record>, i64)> {
    let from = (context.topic_of(partition), partition.partition, Position { offset, leader_epoch: -1 });
    let request = messages::fetch(&[from], TERMS);
    let response = context.call_leader(partition, messages::FETCH, &request, RESPONSE_TIMEOUT).await;
    let data = response.unwrap_or_default().responses.into_iter().flat_map(|topic| topic.partitions).next();
    let Some(data) = data.filter(|data| data.error_code == 0) else {
        context.doubt_leader(partition);
        context.cluster.back_off().await;
        return None;
    };
    let bytes = data.records.unwrap_or_default();
    let next = batches(bytes.clone()).flatten().last().map_or(offset, |batch| batch.header().last_offset().0 + 1);
    let mut records = super::messages::records(bytes).unwrap_or_else(|what| {
        context.journal.violation(format_args!("in {partition}, {what}"));
        Vec::new()
    });
    records.retain(|record| record.offset.0 >= offset);
    Some((records, next))
}

/// The letter that `record` is; `None` if its headers do not name a job of `group`.
fn letter_of(record: &Record, group: Group, read_ns: u64) -> Option<Letter> {
    let is_ours = header::<String>(record, "topic")? == TOPIC && header::<String>(record, "group")? == group_id(group);
    let place = place(group, header(record, "partition")?, header(record, "offset")?);
    let (count, reason) = (header(record, "delivery.count")?, header(record, "reason"));
    is_ours.then_some(Letter { place, value: job::value_of(record), count, reason, read_ns })
}

fn header<T: FromStr>(record: &Record, name: &str) -> Option<T> {
    job::parsed_header(record, &format!("__dlq.errors.{name}"))
}
