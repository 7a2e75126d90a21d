//! Dead jobs. A job is dead exactly while it is in the [`DeadSet`](crate::dead_set::DeadSet): the write that finishes it puts it
//! there, and the write that opens it again takes it out. So a redrive or a removal that is repeated finds nothing to do.

use std::ops::Range;

use ottla_base::{Now, Offset, PartitionIndex, TopicId};
use ottla_protocol::dead::{Keep, Tally};

use super::Queue;
use crate::dead_set::{DeadJob, IdHash};
use crate::history::{Note, Outcome};
use crate::open_set::{Cause, Condition, EVERYTHING, State, len};

/// The most dead jobs that one step removes, so that no fetch waits long for the queue.
const REMOVALS_MAX: usize = 10_000;

/// A record that waits for its dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DlqPending {
    /// Its offset.
    pub offset: Offset,
    /// Its deliveries.
    pub delivery_count: u16,
    /// The cause for which it was given up.
    pub cause: Cause,
}

/// The partition that takes the letters of a queue which tracks its dead jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LetterLog {
    /// The dead-letter topic; `None` in a copy for a mirror, whose own topic has another id.
    pub topic_id: Option<TopicId>,
    /// The partition. It stays the same if the topic grows.
    pub partition: PartitionIndex,
    /// The offset from which the queue tracks its letters. It is 0 unless some are yet to be [adopted](Queue::adopt).
    pub tracked_from: Offset,
}

impl Queue {
    /// The records that wait for their dead letters, ascending.
    pub fn dlq_pending(&self) -> impl Iterator<Item = DlqPending> {
        self.open.dlq_pending().flat_map(|(offsets, Condition { count, state, .. })| {
            let State::DlqPending(cause) = *state else { unreachable!("the index has only dlq_pending runs") };
            (offsets.start.0..offsets.end.0).map(move |offset| DlqPending {
                offset: Offset(offset),
                delivery_count: *count,
                cause,
            })
        })
    }

    /// The partition of the letters; `None` until the queue tracks its dead jobs.
    pub fn letter_log(&self) -> Option<LetterLog> {
        self.head.letter_log
    }

    /// Begins to track the dead jobs, if the policy names the topic of `log`. This must be durable before their first letter.
    pub fn track_letters(&mut self, log: LetterLog) {
        if self.head.letter_log.is_none() && log.topic_id == self.policy.letter_topic {
            self.head.letter_log = Some(log);
        }
    }

    /// Finishes DLQ-pending records whose letters are durable in `topic_id`. They are sorted, and have consecutive letters.
    pub fn archive(&mut self, topic_id: TopicId, mut jobs: Vec<DeadJob>, now: Now) {
        let Some(first_letter) = jobs.first().map(|job| job.letter) else { return };
        // The group has got another topic meanwhile, which needs letters of its own.
        if self.head.letter_log.is_some_and(|log| log.topic_id != Some(topic_id)) {
            return;
        }

        // An operator may have removed a job meanwhile.
        jobs.retain(|job| self.finish_dead(job.offset..job.offset + 1) > 0);
        self.totals.dead_lettered += jobs.len() as u64;

        if self.head.letter_log.is_some() {
            self.on_letters_lost(first_letter);
            self.dead.insert(&jobs);
        }
        self.obey_keep(now);
    }

    /// Finishes a DLQ-pending record that gets no letter, because the log no longer has it.
    pub fn archive_lost(&mut self, offset: Offset) {
        self.totals.lost += self.finish_dead(offset..offset + 1);
    }

    /// Finishes all DLQ-pending records without letters, because the group no longer has a dead-letter topic.
    pub fn archive_dlq_pending(&mut self) {
        self.totals.archived += self.finish_dead(EVERYTHING);
        self.head.keep = Keep::default();
    }

    /// Has the jobs whose letters were at `end` or later wait for new ones, and returns their number. An unclean election or a
    /// mirror's lag has cut those letters off.
    pub fn on_letters_lost(&mut self, end: Offset) -> u64 {
        let Some(log) = &mut self.head.letter_log else { return 0 };
        log.tracked_from = log.tracked_from.min(end);

        let letters = Vec::from_iter(self.dead.within(&(end..Offset::MAX)).map(|job| job.letter));
        for job in self.dead.take(&letters).into_iter().filter(|job| job.owns_offset) {
            let pending = Condition::undelivered(State::DlqPending(job.cause));
            self.open.insert(job.offset..job.offset + 1, Condition { count: job.attempts, ..pending });
        }
        letters.len() as u64
    }

    /// The dead jobs in sum; `None` until the queue tracks them.
    pub fn tally(&self) -> Option<Tally> {
        let LetterLog { partition, tracked_from, .. } = self.head.letter_log?;
        let oldest = self.dead.within(&EVERYTHING).next().map(|job| job.letter);
        Some(Tally { partition, tracked_from, oldest, count: self.dead.count() })
    }

    /// The dead jobs whose letters are among `letters`, from the oldest.
    pub fn dead_jobs(&self, letters: &Range<Offset>) -> impl DoubleEndedIterator<Item = &DeadJob> {
        self.dead.within(letters)
    }

    /// Their number.
    pub fn count_dead(&self, letters: &Range<Offset>) -> u64 {
        self.dead.count_within(letters)
    }

    /// The job of `letter`, if it is dead.
    pub fn dead_job(&self, letter: Offset) -> Option<&DeadJob> {
        self.dead.with_letter(letter)
    }

    /// The latest dead job whose `ottla-id` is `id`.
    pub fn find_dead(&self, id: &[u8]) -> Option<&DeadJob> {
        self.dead.with_id(IdHash::of(id))
    }

    /// Opens the dead jobs of `letters` again, and returns their number. The letters are sorted, and the log has their records.
    pub fn redrive(&mut self, letters: &[Offset]) -> u64 {
        let jobs = self.dead.take(letters);
        for job in &jobs {
            self.history.remove(job.offset);
            self.open_undelivered(job.offset..job.offset + 1);
        }
        jobs.len() as u64
    }

    /// Removes the dead jobs of `letters`, which are sorted, and returns their number. They count as cancelled.
    pub fn remove_dead(&mut self, letters: &[Offset]) -> u64 {
        let jobs = self.dead.take(letters);
        for job in jobs.iter().filter(|job| job.owns_offset) {
            if self.history.notes.contains_key(&job.offset) {
                self.history.update(job.offset, |note| Note { outcome: Some(Outcome::Cancelled), ..note });
            }
        }
        jobs.len() as u64
    }

    /// Removes some of the oldest dead jobs whose letters are before `end`, and returns their number.
    pub fn purge_dead(&mut self, end: Offset) -> u64 {
        self.remove_oldest(|_, job| job.letter < end)
    }

    /// Ends the death of the job at `offset`, if it is dead.
    pub(super) fn forget_death(&mut self, offset: Offset) {
        let letter = self.dead.at(offset).map(|job| job.letter);
        self.dead.take(letter.as_slice());
    }

    /// Notes that the records from `end` on are cut from the log. Their jobs stay dead, and can only return as copies.
    pub(super) fn disown_dead(&mut self, end: Offset) {
        let mut jobs = self.dead.take(&self.dead.letters_of_jobs_from(end));
        jobs.iter_mut().for_each(|job| job.owns_offset = false);
        self.dead.insert(&jobs);
    }

    /// Takes over the dead jobs of the `former` queue of the group, but for those that this one will deliver again.
    pub(crate) fn inherit_dead(&mut self, former: &mut Queue) {
        self.head.letter_log = former.head.letter_log;
        self.head.tracks_all_letters = former.head.tracks_all_letters;
        self.dead = std::mem::take(&mut former.dead);
        self.dead.take(&self.dead.letters_of_jobs_from(self.head.cursors.offset));
    }

    /// Removes the dead jobs once the group has another dead-letter topic, which lacks their letters.
    pub(super) fn follow_letter_policy(&mut self) {
        self.head.tracks_all_letters |= self.head.letter_log.is_none() && !self.policy.has_dead_letters;

        // A head without a letter log was stored without regard to the dead jobs, whose letters are untracked.
        let Some(log) = &mut self.head.letter_log else { return self.dead.clear() };

        if self.policy.letter_topic.is_some_and(|topic_id| *log.topic_id.get_or_insert(topic_id) != topic_id) {
            while self.purge_dead(Offset::MAX) > 0 {}
            (self.head.letter_log, self.head.tracks_all_letters) = (None, true);
        }
    }

    /// Removes the dead jobs that the rejects do not keep. Their rule lasts until all have their letters.
    fn obey_keep(&mut self, now: Now) {
        let Keep { count, age_ms } = self.head.keep;
        let surplus = self.dead.count().saturating_sub(count.unwrap_or(u64::MAX));
        let is_too_old =
            |job: &DeadJob| age_ms.is_some_and(|age| job.died_at.0.saturating_add_unsigned(age) < now.wall.0);
        self.remove_oldest(|rank, job| rank < surplus || is_too_old(job));

        if self.counts().dlq_pending == 0 {
            self.head.keep = Keep::default();
        }
    }

    /// Removes jobs from the oldest on, while they and their ranks fulfil `is_unwanted`.
    fn remove_oldest(&mut self, is_unwanted: impl Fn(u64, &DeadJob) -> bool) -> u64 {
        let oldest = (0..).zip(self.dead.within(&EVERYTHING)).take(REMOVALS_MAX);
        let unwanted = oldest.take_while(|(rank, job)| is_unwanted(*rank, job));
        let letters = Vec::from_iter(unwanted.map(|(_, job)| job.letter));
        self.remove_dead(&letters)
    }

    /// Finishes the DLQ-pending records among `offsets`, and returns their number.
    fn finish_dead(&mut self, offsets: Range<Offset>) -> u64 {
        let dead = self.open.take(offsets, State::is_dlq_pending);
        dead.iter().for_each(|(part, condition)| self.finish(part.clone(), condition.count, Outcome::Dead, None));
        dead.iter().map(|(part, _)| len(part)).sum()
    }
}
