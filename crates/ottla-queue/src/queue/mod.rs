//! [`Queue`]: one group's progress in one partition.
//!
//! A record has been *taken in* if its offset is below the offset cursor, and it has no due time or its key is at most the time cursor.
//! A record with a priority must also lie before that priority's lane. Taken in and not open means finished. So finished, unread and
//! delayed records take no memory.
//!
//! - `intake.rs`: moves the cursors. `priorities.rs`: moves the lanes. `delivery.rs`: hands records to a fetch.
//! - `acknowledge.rs`: ends holds, by acknowledgements, deadlines and the ends of sessions.
//! - `order.rs`: holds records back behind others of their key. `jobs.rs`: finds, cancels and promotes single ones.
//! - `outcomes.rs`: finishes records, and remembers how. `rounds.rs`: keeps returning records from starving others.
//! - `suspects.rs`: keeps records that may crash a member apart from others.
//! - `dead.rs`: dead letters, and the jobs that are dead. `adoption.rs`: the letters that a stored queue has not tracked.
//! - `upkeep.rs`: changes of the log, and the commands of operators.

mod acknowledge;
mod adoption;
mod dead;
mod delivery;
mod intake;
mod jobs;
mod order;
mod outcomes;
mod priorities;
mod rounds;
mod suspects;
mod upkeep;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ottla_base::{DueKey, Instant, Mark, Now, Offset, Timestamp};
use ottla_protocol::dead::Keep;
use ottla_protocol::queue::{OpenRecord, OpenState, QueueTotals};

pub use acknowledge::{AckError, AckKind, Acknowledgement};
pub use dead::{DlqPending, LetterLog};
pub use delivery::{Acquired, Want};
pub(crate) use jobs::Override;
pub use jobs::{Corrections, NoRoom};
pub use priorities::Lane;
pub(crate) use priorities::Lanes;
use rounds::Rounds;
pub use suspects::Suspicion;

use crate::Policy;
use crate::dead_set::DeadSet;
use crate::history::History;
use crate::key_order::KeyOrder;
use crate::open_set::{Counts, OpenSet, State};
use crate::rate::Rate;
use crate::stored_map::StoredMap;

/// The places up to which a queue has taken records in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursors {
    /// The first offset that the queue has not looked at.
    pub offset: Offset,
    /// The last key of the due index that the queue has passed.
    pub time: DueKey,
}

/// The stored state of a queue besides its open records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    /// The lowest offset that the time cursor takes in.
    pub(crate) floor: Offset,
    pub(crate) cursors: Cursors,
    /// True once the topic has had `queue.headers`. It stays true, because records that were skipped as delayed would otherwise be lost.
    pub(crate) obeys_headers: bool,
    /// The offset from which the history knows how each finished record has ended; `None` if the queue keeps none.
    pub(crate) history_from: Option<Offset>,
    pub(crate) letter_log: Option<LetterLog>,
    /// False if the queue may have letters although it has no `letter_log`.
    pub(crate) tracks_all_letters: bool,
    /// The rule of the rejects that wait for their dead letters.
    pub(crate) keep: Keep,
}

/// One group's progress in one partition.
#[derive(Debug)]
pub struct Queue {
    pub(crate) head: Head,
    pub(crate) open: OpenSet,
    pub(crate) history: History,
    pub(crate) dead: DeadSet,
    pub(crate) overrides: StoredMap<Override>,
    /// The head as it was last taken for a write, if it was.
    pub(crate) stored_head: Option<Head>,
    pub(crate) lanes: Lanes,
    /// The lanes as they were last taken for a write.
    pub(crate) stored_lanes: Lanes,
    /// The pages that were not empty when they were last taken for a write.
    pub(crate) stored_pages: BTreeSet<i64>,
    group_hash: u64,
    policy: Policy,
    /// `None` unless the queue is ordered by key.
    order: Option<KeyOrder>,
    log_start_offset: Offset,
    /// The time from which the due index may have a record for the time cursor; `None` if it has none.
    next_due: Option<Timestamp>,
    /// True if the time cursor has used up its last lookahead and had room left, as among the records from before the floor.
    is_skipping_keys: bool,
    skipped_balance: i64,
    /// The records whose next delivery is [`Suspicion::Abandoned`]. They are not stored.
    abandoned: BTreeSet<Offset>,
    rate: Rate,
    rounds: Rounds,
    totals: QueueTotals,
    last_accepted: Option<(Offset, Timestamp)>,
}

impl Head {
    /// The head of a queue that has taken in nothing from `start` on.
    pub(crate) fn at(start: Offset) -> Head {
        Head {
            floor: start,
            cursors: Cursors { offset: start, time: DueKey::MIN },
            obeys_headers: false,
            history_from: None,
            letter_log: None,
            tracks_all_letters: true,
            keep: Keep::default(),
        }
    }
}

impl Queue {
    /// A queue without records. [`Queue::set_policy`] must follow once it has its stored ones.
    pub(crate) fn new(group_id: &str, head: Head, policy: Policy, now: Now) -> Queue {
        Queue {
            head,
            open: OpenSet::default(),
            history: History::new(now.wall),
            dead: DeadSet::default(),
            overrides: StoredMap::default(),
            stored_head: None,
            lanes: Lanes::new(),
            stored_lanes: Lanes::new(),
            stored_pages: BTreeSet::new(),
            group_hash: Mark::group_hash(group_id.as_bytes()),
            policy,
            order: None,
            log_start_offset: Offset::ZERO,
            next_due: head.obeys_headers.then_some(DueKey::MIN.at),
            is_skipping_keys: false,
            skipped_balance: 0,
            abandoned: BTreeSet::new(),
            rate: Rate::new(now.monotonic),
            rounds: Rounds::default(),
            totals: QueueTotals::default(),
            last_accepted: None,
        }
    }

    /// The queue's settings.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Replaces the queue's settings.
    pub fn set_policy(&mut self, policy: Policy) {
        if policy.obeys_headers && !self.head.obeys_headers {
            // The records that were taken in regardless of their headers must not be taken in again when they are due.
            self.head = Head { floor: self.head.cursors.offset, obeys_headers: true, ..self.head };
        }
        self.policy = policy;
        self.follow_priority_policy();
        self.follow_order_policy();
        self.follow_history_policy();
        self.follow_letter_policy();
    }

    /// The places up to which the queue has taken records in.
    pub fn cursors(&self) -> Cursors {
        self.head.cursors
    }

    /// The lowest offset that may be a delayed record of this queue; `None` if the queue does not need the due index.
    pub fn delayed_from(&self) -> Option<Offset> {
        self.head.obeys_headers.then_some(self.head.floor)
    }

    /// The lowest unfinished offset, apart from delayed records.
    pub fn start_offset(&self) -> Offset {
        let in_lanes = self.lanes.values().map(|lane| lane.from);
        in_lanes.chain(self.open.first()).min().unwrap_or(self.head.cursors.offset)
    }

    /// The lowest offset that is ready.
    pub fn first_ready(&self) -> Option<Offset> {
        self.open.ready(Offset::ZERO).next().map(|(offsets, _)| offsets.start)
    }

    /// The numbers of open records.
    pub fn counts(&self) -> Counts {
        self.open.counts()
    }

    /// The counts since the queue was loaded.
    pub fn totals(&self) -> &QueueTotals {
        &self.totals
    }

    /// The oldest of the records that were accepted in the last second with any, and the time of that.
    pub fn last_accepted(&self) -> Option<(Offset, Timestamp)> {
        self.last_accepted
    }

    /// Asserts, in debug builds and without a scan, that the parts of the queue agree. Its owner calls this after
    /// every change.
    ///
    /// The head and the open records are not compared: they are stored apart, and a corrupt log may lose either.
    pub fn check_invariants(&self) {
        let Head { floor, cursors, obeys_headers, history_from, letter_log, .. } = self.head;
        debug_assert!(floor <= cursors.offset, "the floor {floor} is at most the offset cursor {}", cursors.offset);
        debug_assert!(obeys_headers || cursors.time == DueKey::MIN, "only delays move the time cursor");

        debug_assert!(self.lanes().all(|(_, lane)| lane.from < cursors.offset), "lanes are behind the offset cursor");
        debug_assert!(obeys_headers || !self.policy.obeys_headers, "delays apply if the policy has them");
        debug_assert_eq!(history_from.is_some(), self.policy.keeps_history(), "the history follows the policy");
        debug_assert_eq!(self.order.is_some(), self.policy.orders_by_key, "the order follows the policy");

        let counts = self.counts();
        debug_assert!(self.order.is_some() || counts.blocked == 0, "only an order blocks records");
        debug_assert_eq!(counts.total() > 0, self.open.first().is_some(), "open records are counted");
        debug_assert_eq!(counts.ready > 0, self.first_ready().is_some(), "a fetch finds the ready records");
        debug_assert_eq!(counts.dlq_pending > 0, self.dlq_pending().next().is_some(), "dead letters are found");
        debug_assert!(counts.paused == 0 || self.open.next_deadline().is_some(), "each backoff ends");
        debug_assert!(letter_log.is_some() || self.dead.count() == 0, "dead jobs have letters");
    }

    /// The open records among `offsets`, ascending.
    pub fn open_records(&self, offsets: Range<Offset>, now: Now) -> impl Iterator<Item = OpenRecord> {
        self.open.within(offsets).flat_map(move |(offsets, condition)| {
            let state = match &condition.state {
                State::Blocked | State::Outranked | State::Ready | State::Reserved(_) => OpenState::Waiting,
                State::Granted { owner, .. } => {
                    let until = wall_time(now.monotonic + self.policy.lock_duration, now);
                    OpenState::Active { member_id: owner.to_string(), until }
                }
                State::Held { owner, until, .. } => {
                    OpenState::Active { member_id: owner.to_string(), until: wall_time(*until, now) }
                }
                State::Paused { until } => OpenState::Retrying { until: wall_time(*until, now) },
                State::Early { due, .. } => OpenState::Retrying { until: *due },
                State::DlqPending(_) => OpenState::Dying,
            };
            let delivery_count = condition.count;
            (offsets.start.0..offsets.end.0).map(move |offset| OpenRecord {
                offset: Offset(offset),
                delivery_count,
                state: state.clone(),
            })
        })
    }
}

/// The wall-clock time of `instant`, rounded up, and not before `now`.
pub(crate) fn wall_time(instant: Instant, now: Now) -> Timestamp {
    let millis = instant.since(now.monotonic).as_micros().div_ceil(1000);
    Timestamp(now.wall.0.saturating_add(millis.try_into().unwrap_or(i64::MAX)))
}

/// The monotonic time of `timestamp`, and not before `now`.
pub(crate) fn monotonic_time(timestamp: Timestamp, now: Now) -> Instant {
    now.monotonic + Duration::from_millis(timestamp.0.saturating_sub(now.wall.0).max(0).cast_unsigned())
}
