//! [`GroupShard`]: the groups of one partition of `__consumer_offsets`, and the only path by which they change.
//!
//! - `members.rs`, `offsets.rs`: one method for each request. `outcome.rs`: their results.
//! - `consumers.rs`: the requests for consumer groups, which consist of the steps in `steps.rs`.
//! - `shares.rs`, `share_queues.rs`: the requests for share groups, and their work for the leaders of their queues.
//! - `streams.rs`: the requests for streams groups.
//! - `groups.rs`: the state machine, with the effect of each record. `transactions.rs`: its index of pending offsets.

mod consumers;
mod groups;
mod members;
mod offsets;
mod outcome;
mod progress;
#[cfg(test)]
mod replay;
mod share_queues;
mod shares;
mod steps;
mod streams;
mod transactions;

use std::sync::Arc;

use ottla_base::{Entropy, Instant, LeaderEpoch, Offset, Timestamp};

use groups::Groups;
pub use offsets::ItemResults;
pub(crate) use outcome::Completions;
pub use outcome::{Completion, Outcome, ParkedReply, Ticket};
pub use progress::{GroupProgress, PartitionProgress};
use share_queues::GroupsWithWork;

use crate::group::classic::{ClassicGroup, Context, Effects};
use crate::group::{Group, Kind};
use crate::record::Record;
use crate::runtime::{Deadlines, Journal, RETRY_DELAY};
use crate::{AppendError, Config, Error, LoadError, LoadReport, Now, PartitionWriter};

/// The groups of one partition of `__consumer_offsets`, on the node that leads it.
///
/// The caller guards it with one lock and never waits while it holds that. For each request it calls one method, and sends nothing of the
/// [`Outcome`] before the high watermark has reached `wait_for`. It also calls [`GroupShard::on_time`] at [`GroupShard::next_deadline`].
#[derive(Debug)]
pub struct GroupShard<W> {
    journal: Journal<W>,
    config: Config,
    entropy: Arc<dyn Entropy>,
    groups: Groups,
    deadlines: Deadlines,
    queue_work: GroupsWithWork,
    next_expiry: Instant,
    next_ticket: u64,
}

impl<W: PartitionWriter> GroupShard<W> {
    /// Loads the shard whose partition `writer` writes to. This node leads the partition in `leader_epoch`. Reads the whole log, so the
    /// caller runs it on a worker and holds no lock.
    ///
    /// Every member's session begins anew when the load is over, which is the time that `now` returns: until then the shard hears nobody.
    /// Records that this broker does not understand are skipped, and the report lists them.
    pub fn load(
        writer: W,
        leader_epoch: LeaderEpoch,
        config: Config,
        entropy: Arc<dyn Entropy>,
        now: impl FnOnce() -> Now,
    ) -> Result<(GroupShard<W>, LoadReport), LoadError> {
        let mut groups = Groups::default();
        let (journal, report) = Journal::load(writer, leader_epoch, &mut groups)?;
        let now = now();
        groups.on_loaded(Context { config: &config, now });
        let (mut deadlines, queue_work) = (Deadlines::default(), GroupsWithWork::default());
        for (group_id, group) in groups.iter() {
            deadlines.set(group_id, group.next_deadline());
        }
        let next_expiry = now.monotonic + config.offsets_retention_check_interval;
        let mut shard =
            GroupShard { journal, config, entropy, groups, deadlines, queue_work, next_expiry, next_ticket: 0 };
        let _ = shard.find_queue_work();
        Ok((shard, report))
    }

    /// The number of groups.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Replaces the settings. Rebalances and sessions that have begun keep their deadlines.
    pub fn reconfigure(&mut self, config: Config) {
        self.config = config;
    }

    /// Gives the shard up because this node no longer leads its partition. Completes every parked request with `NotCoordinator`, which the
    /// caller can send at once.
    pub fn resign(mut self) -> Vec<Completion> {
        let mut effects = Effects::default();
        let group_ids: Vec<_> = self.groups.iter().map(|(group_id, _)| group_id.clone()).collect();
        for group_id in group_ids {
            if let Some(group) = self.groups.get_mut(&group_id) {
                group.classic.complete_all(&Error::NotCoordinator, &mut effects);
            }
        }
        completions(effects.completions)
    }

    /// The time at which [`GroupShard::on_time`] has to be called next. Every other operation may change it.
    pub fn next_deadline(&self) -> Instant {
        self.deadlines.next().map_or(self.next_expiry, |deadline| deadline.min(self.next_expiry))
    }

    /// Handles the timeouts that have passed: sessions, rebalances, the retention of offsets. A change that cannot be recorded is tried
    /// again a little later.
    pub fn on_time(&mut self, now: Now) -> Outcome<()> {
        let mut completed = Vec::new();
        while let Some(group_id) = self.deadlines.pop_due(now.monotonic) {
            let expired = match self.groups.get(&group_id).map(Group::kind) {
                Some(Kind::Classic(_)) => self.expire_classic_members(&group_id, now).map(|it| completed.extend(it)),
                Some(Kind::Consumer(_)) => self.expire_consumers(&group_id, now),
                Some(Kind::Share(_)) => self.expire_share_members(&group_id, now),
                Some(Kind::Streams(_)) => self.expire_streams_members(&group_id, now),
                // The group has been deleted since.
                None => Ok(()),
            };
            if expired.is_err() {
                self.deadlines.set(&group_id, Some(now.monotonic + RETRY_DELAY));
            }
        }
        if self.next_expiry <= now.monotonic {
            self.expire_offsets(now);
            self.next_expiry = now.monotonic + self.config.offsets_retention_check_interval;
        }
        self.outcome((), completed)
    }

    fn expire_classic_members(&mut self, group_id: &str, now: Now) -> Result<Completions, Error> {
        let ((), completed) =
            self.change_members(group_id, now, ClassicGroup::on_time).ok_or(Error::GroupNotFound)??;
        Ok(completed)
    }

    /// Deletes the offsets and the groups whose retention is over. Those whose tombstones cannot be appended are left for the next check.
    fn expire_offsets(&mut self, now: Now) {
        if self.config.cluster.topics().is_deletion_paused() {
            return;
        }

        let lead_ms = self.config.cluster.clock_lead().as_millis() as u64;
        let reached = Timestamp(now.wall.0.saturating_sub_unsigned(lead_ms));

        // The offsets of an old backup are all overdue, so their groups get a whole period to come back.
        let retention = self.config.cluster.offsets_retention();
        let resumed_at = self.config.cluster.deletion_resumed_at();
        if resumed_at.is_some_and(|at| reached.0.saturating_sub(at.0) < retention.as_millis() as i64) {
            return;
        }
        let groups = self.groups.iter();
        let tombstones = groups.flat_map(|(group_id, group)| group.expire(group_id, retention, reached)).collect();
        // After an error the appended tombstones hold, and the next check finds the other expired offsets again.
        let _ = self.append_in_parts(tombstones, now);
    }

    /// Changes a copy of a group's membership, records it if necessary, and installs it. Returns `None` if there is no such group.
    fn change_members<R>(
        &mut self,
        group_id: &str,
        now: Now,
        change: impl FnOnce(&mut ClassicGroup, Context<'_>, &mut Effects) -> R,
    ) -> Option<Result<(R, Completions), AppendError>> {
        let (group_id, group) = self.groups.get_key_value(group_id)?;
        let (group_id, mut next) = (group_id.clone(), group.classic.clone());
        let mut effects = Effects::default();
        let result = change(&mut next, Context { config: &self.config, now }, &mut effects);
        Some(self.settle(&group_id, next, effects, Vec::new(), now).map(|completed| (result, completed)))
    }

    /// Appends `records`, and the group's own record if `effects` ask for it, and only then installs `next` as the membership.
    ///
    /// A group that becomes empty does so even if that cannot be recorded. Its members have left or are silent, and a member that joins
    /// must not wait for them. The group is then recorded as soon as the log takes the record. Until that, a failover restores its members
    /// for the length of a session.
    fn settle(
        &mut self,
        group_id: &Arc<str>,
        mut next: ClassicGroup,
        effects: Effects,
        mut records: Vec<Record>,
        now: Now,
    ) -> Result<Completions, AppendError> {
        if effects.persist {
            records.push(Record::GroupMetadata { group_id: group_id.clone(), value: Some(next.metadata()) });
        }
        match self.append(records, now) {
            Err(_) if effects.persist && next.is_empty() => next.return_to_join_phase(now.monotonic + RETRY_DELAY),
            appended => appended?,
        }
        self.groups.install(group_id, next);
        // A classic request may also reach a group of another kind, which keeps its own deadline.
        self.deadlines.set(group_id, self.groups.get(group_id).and_then(Group::next_deadline));
        Ok(effects.completions)
    }

    fn append(&mut self, records: Vec<Record>, now: Now) -> Result<(), AppendError> {
        self.journal.append(&mut self.groups, records, now.wall)
    }

    fn append_in_parts(&mut self, records: Vec<Record>, now: Now) -> Result<(), AppendError> {
        self.journal.append_in_parts(&mut self.groups, records, now.wall)
    }

    fn config(&self) -> &Config {
        &self.config
    }

    fn new_ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    fn outcome<R>(&self, response: R, completed: Completions) -> Outcome<R> {
        Outcome { response, completions: completions(completed), wait_for: self.journal.end_offset() }
    }

    /// The outcome of a heartbeat, which waits only for `own_end`, the end of its group's records, if it succeeds. librdkafka gives a
    /// heartbeat no more time than its interval, which is too little to wait for the commits of others.
    fn heartbeat_outcome<R>(
        &self,
        result: Result<R, Error>,
        own_end: Option<Offset>,
        completed: Completions,
    ) -> Outcome<Result<R, Error>> {
        let wait_for = own_end.filter(|_| result.is_ok()).unwrap_or(self.journal.end_offset());
        Outcome { wait_for, ..self.outcome(result, completed) }
    }
}

fn completions(completed: Completions) -> Vec<Completion> {
    completed.into_iter().map(|(ticket, reply)| Completion { ticket, reply }).collect()
}
