//! The tests of the rules, and [`Leader`], which drives a queue as the server does.

mod deaths;
mod drains;
mod histories;
mod jobs;
mod limits;
mod order;
mod priorities;
mod rules;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ottla_base::{DueKey, Instant, LeaderEpoch, Lookahead, Mark, Now, Offset, Prioritized, Timestamp, TopicId, Uuid};
use ottla_protocol::job::{AckNote, JobState, JobStatus};

use crate::{AckError, AckKind, Acknowledgement, KeyHash, NoRoom, PartitionQueues, Policy, Queue, Ticket, Want};

const GROUP: &str = "workers";

const LETTERS: TopicId = TopicId(Uuid([1; 16]));

const POLICY: Policy = Policy {
    lock_duration: Duration::from_secs(30),
    delivery_count_limit: 5,
    locks_max: 2000,
    active_max: None,
    open_max: 100_000,
    backoff: Duration::ZERO,
    backoff_max: Duration::from_secs(3600),
    jitter: 0.0,
    rate_max: None,
    is_strict: false,
    allows_renew: true,
    is_read_committed: false,
    has_dead_letters: true,
    letter_topic: Some(LETTERS),
    obeys_headers: true,
    is_paused: false,
    orders_by_key: false,
    history_bytes_max: 1 << 20,
};

/// A partition with one queue, its stored state, and a due index without tricks.
struct Leader {
    policy: Policy,
    queues: PartitionQueues,
    stored: BTreeMap<Vec<u8>, Vec<u8>>,
    log: Vec<Option<Mark>>,
    keys: BTreeMap<Offset, KeyHash>,
    now: Now,
    last_ticket: u64,
}

impl Leader {
    fn new(policy: Policy, records: usize) -> Leader {
        let now = Now { monotonic: Instant::default(), wall: Timestamp(1_000_000) };
        let mut queues =
            PartitionQueues::load([].into_iter(), LeaderEpoch(0), |_| policy, |_| Offset::MAX, now).unwrap();
        queues.reset(GROUP, Offset::ZERO, policy, now);
        Leader {
            policy,
            queues,
            stored: BTreeMap::new(),
            log: vec![None; records],
            keys: BTreeMap::new(),
            now,
            last_ticket: 0,
        }
    }

    fn queue(&mut self) -> &mut Queue {
        self.queues.get_mut(GROUP).unwrap()
    }

    fn end(&self) -> Offset {
        Offset(self.log.len() as i64)
    }

    fn append_delayed(&mut self, millis: i64) {
        self.log.push(Some(Mark::Due(Timestamp(self.now.wall.0 + millis))));
    }

    fn pass(&mut self, millis: u64) {
        self.now.monotonic = self.now.monotonic + Duration::from_millis(millis);
        self.now.wall.0 += millis as i64;
        let now = self.now;
        self.queue().on_time(now);
    }

    fn write(&mut self) {
        for (key, value) in self.queues.take_changes(self.now) {
            match value {
                Some(value) => self.stored.insert(key, value),
                None => self.stored.remove(&key),
            };
        }
        assert!(!self.queues.has_changes());
    }

    /// Loses what is not written. The new leader's monotonic clock has another origin.
    fn fail_over(&mut self) {
        self.now.monotonic = self.now.monotonic + Duration::from_secs(12_345);
        let entries = self.stored.iter().map(|(key, value)| (&key[..], &value[..]));
        self.queues =
            PartitionQueues::load(entries, LeaderEpoch(1), |_| self.policy, |_| self.end(), self.now).unwrap();
    }

    /// The lookahead of an index that ends at `index_end`, with at most `entries_max` entries of each kind.
    fn look_ahead(&mut self, index_end: Offset, entries_max: usize) -> Lookahead {
        let cursors = self.queue().cursors();
        let marked = (0..index_end.0).filter_map(|offset| Some((Offset(offset), self.log[offset as usize]?)));
        let mut marks: Vec<_> = marked.clone().filter(|(offset, _)| *offset >= cursors.offset).collect();
        let marks_end = marks.get(entries_max).map_or(index_end, |(offset, _)| *offset);
        marks.truncate(entries_max);
        let key = |(offset, mark)| if let Mark::Due(at) = mark { Some(DueKey { at, offset }) } else { None };
        let mut due: Vec<_> = marked.filter_map(key).filter(|key| *key > cursors.time).collect();
        due.sort();
        due.truncate(entries_max);
        Lookahead { marks, marks_end, due, index_end }
    }

    fn reserve(&mut self, count: u64, ahead: &Lookahead) -> (Ticket, Vec<Range<Offset>>) {
        self.last_ticket += 1;
        let (ticket, end, now) = (Ticket(self.last_ticket), self.end(), self.now);
        let index = Some((self.queue().cursors(), ahead));
        let want = Want { count, end, has_others: false, index };
        self.queue().take_in_blocked(Want { count: count + 4, ..want.clone() }, now);
        while let Some(offsets) = self.queue().unread_keys() {
            let keys = Vec::from_iter(self.keys.range(offsets.clone()).map(|(offset, key)| (*offset, *key)));
            self.queue().on_keys_read(offsets, &keys);
        }
        let reserved = self.queue().reserve(ticket, want.clone(), now);
        if !reserved.is_empty() {
            return (ticket, reserved);
        }
        self.take_in_lane(count, ahead.index_end);
        (ticket, self.queue().reserve(ticket, want, now))
    }

    fn take_in_lane(&mut self, count: u64, index_end: Offset) {
        let (end, now) = (self.end(), self.now);
        let Some((priority, lane)) = self.queue().next_lane(end, now) else { return };
        let count = count.min(self.policy.open_max - self.queue().counts().total()) as usize;
        let of_lane =
            (lane.from.0..index_end.0).filter(|offset| self.log[*offset as usize] == Some(Mark::Priority(priority)));
        let mut offsets = Vec::from_iter(of_lane.map(Offset));
        let end = offsets.get(count).copied().unwrap_or(index_end);
        offsets.truncate(count);
        self.queue().take_in_lane(priority, lane.from, &Prioritized { offsets, end });
    }

    /// Returns offsets and delivery counts.
    fn fetch_with(&mut self, member: &str, count: u64, ahead: &Lookahead) -> Vec<(i64, u16)> {
        let ((ticket, reserved), now) = (self.reserve(count, ahead), self.now);
        reserved.iter().for_each(|offsets| self.queue().grant(ticket, offsets.clone(), &member.into()));
        self.write();
        let acquired = reserved.into_iter().flat_map(|offsets| self.queue().deliver(ticket, offsets, now));
        acquired.flat_map(|it| (it.offsets.start.0..it.offsets.end.0).map(move |at| (at, it.delivery_count))).collect()
    }

    fn fetch(&mut self, member: &str, count: u64) -> Vec<(i64, u16)> {
        let ahead = self.look_ahead(self.end(), usize::MAX);
        self.fetch_with(member, count, &ahead)
    }

    fn acknowledge(&mut self, member: &str, offsets: Range<i64>, kind: AckKind) -> Result<(), AckError> {
        let (offsets, now) = (Offset(offsets.start)..Offset(offsets.end), self.now);
        self.queue().acknowledge(member, &[Acknowledgement { offsets, kind, note: None }], now)?;
        self.write();
        Ok(())
    }

    /// Acknowledges a record of the member `a`.
    fn acknowledge_with(&mut self, offset: i64, kind: AckKind, text: Option<&str>, delay_ms: Option<u64>) {
        let note = Some(AckNote { text: text.map(str::to_owned), delay_ms, ..AckNote::default() }.into());
        let acknowledgement = Acknowledgement { offsets: Offset(offset)..Offset(offset + 1), kind, note };
        let now = self.now;
        self.queue().acknowledge("a", &[acknowledgement], now).unwrap();
        self.write();
    }

    fn job(&mut self, offset: i64) -> JobStatus {
        let (mark, now) = (self.log[offset as usize], self.now);
        self.queue().job(Offset(offset), mark, now)
    }

    fn cancel(&mut self, offset: i64) -> JobState {
        let (mark, now) = (self.log[offset as usize], self.now);
        self.queue().cancel(Offset(offset), mark, now).unwrap();
        self.write();
        self.job(offset).state
    }

    fn promote(&mut self, offset: i64) -> Result<JobState, NoRoom> {
        let (mark, now) = (self.log[offset as usize], self.now);
        self.queue().promote(Offset(offset), mark, now)?;
        self.write();
        Ok(self.job(offset).state)
    }
}
