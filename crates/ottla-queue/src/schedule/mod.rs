//! [`Schedules`]: the repeating jobs of all queues in a partition, and how far each has come.
//!
//! A job goes to the partition's log and the progress to `__queue_state`, so no write is atomic with both. A tick gets
//! exactly one job in three steps:
//!
//! 1. [`Schedules::claim_due`] gives it an *intent*, which the caller makes durable.
//! 2. The caller appends the job.
//! 3. [`Schedules::on_added`] ends the intent, once the high watermark has passed the job.
//!
//! A caller that finds [`Schedules::intents`] after a load or a failure searches the log for their jobs before step 1.
//!
//! - `checked.rs`: the limits of a schedule. `ticks.rs`: cron expressions, zones and intervals.
//! - `progress.rs`: how far a schedule has come. `stored.rs`: the keys and values in `__queue_state`.

mod checked;
mod progress;
mod stored;
#[cfg(test)]
mod tests;
mod ticks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{Now, Offset, Timestamp};
use ottla_protocol::schedule::{Owner, Schedule, ScheduleStatus};

pub use checked::{CheckedSchedule, InvalidSchedule};

use self::progress::Progress;
use self::stored::{DEFINITION, PROGRESS};
use self::ticks::Ticks;
use crate::{Change, Malformed};

/// The most schedules of a partition, and their most stored bytes. A load gets them all in one response.
const SCHEDULES_MAX: usize = 50_000;
const TOTAL_BYTES_MAX: usize = 16 << 20;

/// The most intents at a time, which bounds the work under the caller's lock.
const INTENTS_MAX: usize = 1000;

/// The stored bytes at which a part of a list ends.
const LIST_BYTES: usize = 256 << 10;

/// The due time of a schedule with an intent. It does not depend on the clock, which may have gone back.
const AT_ONCE: Timestamp = Timestamp(i64::MIN);

/// The schedules of a partition.
#[derive(Debug, Default)]
pub struct Schedules {
    entries: BTreeMap<ScheduleId, Entry>,
    /// The entries that have a due time, in its order.
    due: BTreeSet<(Timestamp, ScheduleId)>,
    /// The entries whose last tick got no job, or stood for several.
    skipping: BTreeSet<ScheduleId>,
    /// No entry needs to follow a clock that is at least at this time.
    return_before: Option<Timestamp>,
    total_bytes: usize,
    changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

/// Names a schedule in its partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduleId {
    /// The group of its queue.
    pub group_id: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
}

/// A tick whose job is about to be added, or may have been.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intent {
    /// The tick.
    pub tick: Timestamp,
    /// The lowest offset that the job can have.
    pub from: Offset,
}

/// The job of an [`Intent`].
#[derive(Clone, Debug)]
pub struct IntendedJob {
    /// The schedule's id.
    pub id: ScheduleId,
    /// The schedule.
    pub schedule: Arc<Schedule>,
    /// Its owner.
    pub owner: Option<Owner>,
    /// The intent.
    pub intent: Intent,
}

#[derive(Debug)]
struct Entry {
    schedule: Arc<Schedule>,
    owner: Option<Owner>,
    /// The time until which its owner's quota holds it back.
    throttled_until: Timestamp,
    /// `None` if a newer version has stored a zone that this one lacks. That must not stop the partition's queues.
    ticks: Option<Ticks>,
    progress: Progress,
    /// The first tick after `progress.reached`.
    next_tick: Option<Timestamp>,
    /// True if its last claim has passed over ticks.
    has_missed_ticks: bool,
    /// True if its last job was not accepted.
    was_rejected: bool,
    stored_bytes: usize,
}

impl Schedules {
    /// Returns true if the stored `key` is one of a schedule.
    pub(crate) fn owns(key: &[u8]) -> bool {
        matches!(key.first(), Some(&(DEFINITION | PROGRESS)))
    }

    pub(crate) fn group_of(key: &[u8]) -> Result<String, Malformed> {
        Ok(stored::decode_key(key)?.1.group_id.to_string())
    }

    /// Loads the schedules from those of the stored `entries` that they own.
    pub(crate) fn load<'a>(
        entries: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        now: Now,
    ) -> Result<Schedules, Malformed> {
        let mut definitions = Vec::new();
        let mut progresses = BTreeMap::new();
        for (key, value) in entries.filter(|(key, _)| Schedules::owns(key)) {
            match stored::decode_key(key)? {
                (DEFINITION, id) => definitions.push((id, value)),
                (_, id) => _ = progresses.insert(id, stored::decode_progress(value)?),
            }
        }
        let mut schedules = Schedules::default();
        for (id, definition) in definitions {
            let (schedule, owner) = stored::decode_definition(&id.name, definition)?;
            let ticks = Ticks::parse(&schedule.timing).ok();
            let progress = progresses.remove(&id).unwrap_or(Progress::new(now.wall));
            let entry = Entry::new(schedule, owner, ticks, progress, stored_bytes(&id, definition));
            schedules.insert(id, entry);
        }
        Ok(schedules)
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes).into_iter().collect()
    }

    /// Creates or replaces a schedule. With a new timing, its ticks begin after `now`. Errors: `TopicFull`.
    pub fn set(
        &mut self,
        group_id: &str,
        checked: CheckedSchedule,
        owner: Option<Owner>,
        now: Timestamp,
    ) -> Result<ScheduleStatus, InvalidSchedule> {
        let CheckedSchedule { schedule, ticks, .. } = checked;
        let id = ScheduleId::new(group_id, &schedule.name);
        let definition = stored::encode_definition(&schedule, owner.as_ref());
        let bytes = stored_bytes(&id, &definition);
        let (progress, freed_bytes) = match self.entries.get(&id) {
            Some(old) if *old.schedule == schedule && old.owner == owner => return Ok(old.status()),
            Some(old) if old.schedule.timing == schedule.timing => (old.progress, old.stored_bytes),
            Some(Entry { progress, stored_bytes, .. }) => {
                let mut progress = *progress;
                progress.pass_over_to(now);
                (progress, *stored_bytes)
            }
            None if self.entries.len() >= SCHEDULES_MAX => return Err(InvalidSchedule::TopicFull),
            None => (Progress::new(now), 0),
        };
        if self.total_bytes - freed_bytes + bytes > TOTAL_BYTES_MAX {
            return Err(InvalidSchedule::TopicFull);
        }
        self.changes.insert(stored::encode_key(DEFINITION, &id), Some(definition));
        self.changes.insert(stored::encode_key(PROGRESS, &id), Some(stored::encode_progress(&progress)));
        let entry = Entry::new(schedule, owner, Some(ticks), progress, bytes);
        let status = entry.status();
        self.remove(&id);
        self.insert(id, entry);
        Ok(status)
    }

    /// Deletes a schedule, and returns it if there was one.
    pub fn delete(&mut self, group_id: &str, name: &str) -> Option<ScheduleStatus> {
        let id = ScheduleId::new(group_id, name);
        let entry = self.remove(&id)?;
        self.changes.extend([DEFINITION, PROGRESS].map(|kind| (stored::encode_key(kind, &id), None)));
        Some(entry.status())
    }

    /// Deletes all schedules of a group.
    pub fn delete_group(&mut self, group_id: &str) {
        let names: Vec<_> = self.of_group(group_id, "").map(|(id, _)| id.name.clone()).collect();
        for name in names {
            self.delete(group_id, &name);
        }
    }

    /// The first `count` schedules of a group from the name `from` on, or fewer if they are large.
    pub fn list(&self, group_id: &str, from: &str, count: usize) -> Vec<ScheduleStatus> {
        let mut listed = Vec::new();
        let mut bytes = 0;
        for (_, entry) in self.of_group(group_id, from).take(count) {
            listed.push(entry.status());
            bytes += entry.stored_bytes;
            if bytes >= LIST_BYTES {
                break;
            }
        }
        listed
    }

    /// The number of a group's schedules whose last tick got no job, or stood for several.
    pub fn count_skipping(&self, group_id: &str) -> u64 {
        self.skipping.range(ScheduleId::new(group_id, "")..).take_while(|id| &*id.group_id == group_id).count() as u64
    }

    /// The time from which on there is an intent or a tick to claim.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Has the schedules continue from `now` if the clock has returned from a jump ahead.
    pub fn follow_clock(&mut self, now: Timestamp) {
        if self.return_before <= Some(now) {
            return;
        }
        let returned = self.entries.iter().filter(|(_, entry)| entry.progress.return_before() > Some(now));
        for id in Vec::from_iter(returned.map(|(id, _)| id.clone())) {
            self.update(&id, |entry| {
                entry.progress.return_to(now);
                entry.throttled_until = AT_ONCE;
                entry.find_next_tick();
            });
        }
        self.return_before = self.entries.values().filter_map(|entry| entry.progress.return_before()).max();
    }

    /// The last jobs of the schedules that [`Schedules::claim_due`] would claim, and that skip their ticks while those wait.
    pub fn last_jobs_of_due(&self, now: Timestamp) -> Vec<(ScheduleId, Offset)> {
        let last_job = |id: ScheduleId| {
            let entry =
                self.entries.get(&id).filter(|it| it.schedule.skip_if_waiting && it.progress.intent.is_none())?;
            Some((id, entry.progress.last_job?.1))
        };
        self.first_due(now).into_iter().filter_map(last_job).collect()
    }

    /// Gives intents to the schedules that have been due longest, each for its latest tick. The caller knows that no
    /// earlier intent has a job in the log.
    ///
    /// The log's end would not do in place of `high_watermark`: a former leader may come back with a job of its own at a
    /// lower offset. For the same reason an intent that had no job is never just dropped, nor moved to an earlier tick.
    ///
    /// The schedules in `waiting` pass their ticks instead.
    pub fn claim_due(&mut self, now: Timestamp, high_watermark: Offset, waiting: &BTreeSet<ScheduleId>) {
        for id in self.first_due(now) {
            self.update(&id, |entry| match waiting.contains(&id) && entry.progress.intent.is_none() {
                true => _ = entry.advance(now),
                false => entry.claim(now, high_watermark),
            });
        }
    }

    /// The jobs of all intents.
    pub fn intents(&self) -> Vec<IntendedJob> {
        let job = |(_, id): &(Timestamp, ScheduleId)| {
            let entry = self.entries.get(id)?;
            Some(IntendedJob {
                id: id.clone(),
                schedule: entry.schedule.clone(),
                owner: entry.owner.clone(),
                intent: entry.progress.intent?,
            })
        };
        self.due.iter().map_while(job).collect()
    }

    /// Ends the intent of `job`, which is at `offset` and below the high watermark.
    pub fn on_added(&mut self, job: &IntendedJob, offset: Offset) {
        self.end_intent(job, Some((job.intent.tick, offset)));
    }

    /// Ends the intent of `job`, which the topic does not accept.
    pub fn on_rejected(&mut self, job: &IntendedJob) {
        self.end_intent(job, None);
    }

    /// Claims no tick of a schedule before `until`. One job then stands for all that it has missed.
    pub fn throttle(&mut self, id: &ScheduleId, until: Timestamp) {
        self.update(id, |entry| entry.throttled_until = until);
    }

    fn first_due(&self, now: Timestamp) -> Vec<ScheduleId> {
        self.due.iter().take_while(|(at, _)| *at <= now).take(INTENTS_MAX).map(|(_, id)| id.clone()).collect()
    }

    fn end_intent(&mut self, job: &IntendedJob, added: Option<(Timestamp, Offset)>) {
        self.update(&job.id, |Entry { progress, was_rejected, .. }| {
            // The schedule may have been deleted and created again meanwhile.
            if progress.intent.take_if(|intent| *intent == job.intent).is_some() {
                progress.last_job = added.or(progress.last_job);
                *was_rejected = added.is_none();
            }
        });
    }

    fn of_group(&self, group_id: &str, from: &str) -> impl Iterator<Item = (&ScheduleId, &Entry)> {
        let entries = self.entries.range(ScheduleId::new(group_id, from)..);
        entries.take_while(move |(id, _)| &*id.group_id == group_id)
    }

    /// Changes the progress of a schedule, if it exists.
    fn update(&mut self, id: &ScheduleId, change: impl FnOnce(&mut Entry)) {
        let Some(mut entry) = self.remove(id) else { return };
        let before = entry.progress;
        change(&mut entry);
        if entry.progress != before {
            self.changes.insert(stored::encode_key(PROGRESS, id), Some(stored::encode_progress(&entry.progress)));
        }
        self.insert(id.clone(), entry);
    }

    fn insert(&mut self, id: ScheduleId, entry: Entry) {
        self.total_bytes += entry.stored_bytes;
        self.return_before = self.return_before.max(entry.progress.return_before());
        self.due.extend(entry.due_at().map(|at| (at, id.clone())));
        if entry.has_missed_ticks || entry.was_rejected {
            self.skipping.insert(id.clone());
        }
        self.entries.insert(id, entry);
    }

    fn remove(&mut self, id: &ScheduleId) -> Option<Entry> {
        let entry = self.entries.remove(id)?;
        self.total_bytes -= entry.stored_bytes;
        self.skipping.remove(id);
        if let Some(at) = entry.due_at() {
            self.due.remove(&(at, id.clone()));
        }
        Some(entry)
    }
}

impl ScheduleId {
    /// The id of the schedule `name` of a group.
    pub fn new(group_id: &str, name: &str) -> ScheduleId {
        ScheduleId { group_id: group_id.into(), name: name.into() }
    }
}

impl Entry {
    fn new(
        schedule: Schedule,
        owner: Option<Owner>,
        ticks: Option<Ticks>,
        progress: Progress,
        stored_bytes: usize,
    ) -> Entry {
        let mut entry = Entry {
            schedule: Arc::new(schedule),
            owner,
            throttled_until: AT_ONCE,
            ticks,
            progress,
            next_tick: None,
            has_missed_ticks: false,
            was_rejected: false,
            stored_bytes,
        };
        entry.find_next_tick();
        entry
    }

    fn find_next_tick(&mut self) {
        let after = |time| self.ticks.as_ref()?.after(time);
        let next = after(self.progress.reached);
        self.next_tick = next.and_then(|next| self.progress.end_of_used(next)).map_or(next, after);
    }

    fn due_at(&self) -> Option<Timestamp> {
        if self.progress.intent.is_some() {
            Some(AT_ONCE)
        } else {
            self.next_tick.map(|tick| tick.max(self.throttled_until))
        }
    }

    fn claim(&mut self, now: Timestamp, from: Offset) {
        let tick = self.advance(now).or(self.progress.intent.map(|intent| intent.tick));
        self.progress.intent = tick.map(|tick| Intent { tick, from });
    }

    /// Passes all ticks up to `now`, and returns the latest of them.
    fn advance(&mut self, now: Timestamp) -> Option<Timestamp> {
        let first = self.next_tick.filter(|tick| *tick <= now)?;
        let latest = self.ticks.as_ref()?.until(now).filter(|tick| self.progress.end_of_used(*tick).is_none());
        let latest = latest.unwrap_or(first).clamp(first, now);
        self.has_missed_ticks = latest > first;
        if self.has_missed_ticks {
            self.progress.pass_over_to(latest);
        }
        self.progress.reached = latest;
        self.find_next_tick();
        Some(latest)
    }

    fn status(&self) -> ScheduleStatus {
        ScheduleStatus {
            schedule: Schedule::clone(&self.schedule),
            next_tick: self.progress.intent.map(|intent| intent.tick).or(self.next_tick),
            last_job: self.progress.last_job,
            owner: self.owner.clone(),
            denial: None,
        }
    }
}

/// About the size of both entries of a schedule.
fn stored_bytes(id: &ScheduleId, definition: &[u8]) -> usize {
    const PROGRESS_BYTES: usize = 64;
    2 * (id.group_id.len() + id.name.len()) + definition.len() + PROGRESS_BYTES
}
