//! [`Stream`]: runs the commands of one stream in order, and collects what they change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};

use crate::command::op::{Deferred, GroupOp, GroupRead, GroupStart, NewId, Op};
use crate::entries::{Addition, Entries, Position, check_group_id, last_usable_id};
use crate::group::{Group, Name, Progress};
use crate::limits::{BUCKET_WAIT_MAX, GROUPS_MAX, check_state, reply_bytes_max, run_bytes_max};
use crate::stored::{self, Loaded, Writes};
use crate::{Change, Command, EntryId, Error, Kind, LoadError, Log, Outcome, Protocol, Writer, info};

/// The time for which the cache keeps what a command has read before it had to wait for the bucket.
const CACHE_HELD_MS: i64 = 2000;

/// Commands of one client.
#[derive(Clone, Copy, Debug)]
pub struct Job<'a> {
    /// The commands, in their order.
    pub commands: &'a [Command],
    /// The protocol of the replies.
    pub protocol: Protocol,
    /// True for a MULTI: all of its commands run or none, and consecutive XADDs are in one batch if they fit into one.
    pub is_atomic: bool,
    /// The end of the entries that were confirmed when the job arrived. A blocking read of `$` gets the later ones,
    /// because it was waiting when they were confirmed.
    pub confirmed_end: Offset,
    /// The time since its first [`Turn::NotYet`].
    pub waited: Duration,
}

/// The result of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Turn {
    /// The outcomes of its first commands. The caller submits the others again.
    Ran(Vec<Outcome>),
    /// Nothing has run, because the job needs records from the bucket. The caller submits it again after a download. Once it has
    /// [waited](Job::waited) for some seconds, the commands that still lack their records fail with TRYAGAIN.
    NotYet,
}

impl Job<'_> {
    /// Returns true if the command at `index` may wait for the bucket. A MULTI then begins anew, so it must not have changed anything.
    fn may_wait_at(&self, index: usize) -> bool {
        let only_reads = |command: &Command| matches!(command.kind(), Kind::Read | Kind::Describe);
        self.waited < BUCKET_WAIT_MAX && (!self.is_atomic || self.commands[..index].iter().all(only_reads))
    }

    /// The start of the job's XREAD, if that is all it has. `Some(None)` is `$`.
    fn lone_read(&self) -> Option<Option<EntryId>> {
        match self.commands {
            [Command { op: Op::Read { after, .. }, .. }] if !self.is_atomic => Some(*after),
            _ => None,
        }
    }
}

/// The state of one stream on its leader.
#[derive(Debug)]
pub struct Stream {
    entries: Entries,
    groups: BTreeMap<Name, Group>,
    /// The sum of their stored sizes.
    groups_bytes: usize,
    changed_groups: BTreeSet<Name>,
    /// The deletions of destroyed groups.
    writes: Writes,
    leader_epoch: LeaderEpoch,
    cache_held_until: Timestamp,
}

/// The outcomes of one [`Stream::run`] so far.
struct Run<'a> {
    outcomes: Vec<Vec<Outcome>>,
    reply_bytes: usize,
    /// The indexes of the jobs that have stopped at a command that waits for the bucket.
    waiting_jobs: BTreeSet<usize>,
    /// The XADDs that wait for their batch, and the index of the job of each.
    additions: Vec<Addition<'a>>,
    addition_jobs: Vec<usize>,
}

impl Stream {
    /// Loads a stream from the keys and values that [`Stream::take_changes`] has left, in any order; a new stream has none. Finds the last
    /// ID, and holds the log's append time above it. State that refers to lost records is dropped.
    pub fn load<'a>(
        entries: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        log: &mut dyn Log,
        now: Timestamp,
    ) -> Result<Stream, LoadError> {
        let Loaded { mut entries, mut groups, writes } = stored::load(entries, now)?;
        let log_end = entries.valid_end(log);
        let last_usable_id = last_usable_id(log, log_end);
        groups.values_mut().for_each(|group| group.truncate(log_end, last_usable_id));
        let delivered = groups.values().flat_map(Group::last_delivered);
        entries.finish_loading(log, log_end, delivered, now).map_err(LoadError::Log)?;

        let groups_bytes = groups.values().map(Group::stored_bytes).sum();
        let changed_groups =
            groups.iter().filter(|(_, group)| group.has_changes()).map(|(name, _)| name.clone()).collect();
        Ok(Stream {
            entries,
            groups,
            groups_bytes,
            changed_groups,
            writes,
            leader_epoch: log.leader_epoch(),
            cache_held_until: Timestamp::NONE,
        })
    }

    /// Runs `jobs` in order, and returns the outcomes of each. Consecutive XADDs become one batch, even those of different jobs.
    ///
    /// Once the replies exceed some MiB, no more commands run, except the rest of an atomic job. Lists of outcomes are then short or empty,
    /// and the caller submits the rest again. It does the same with an XREAD that found nothing just before an XADD.
    pub fn run(&mut self, log: &mut dyn Log, jobs: &[Job<'_>], now: Timestamp) -> Vec<Turn> {
        self.entries.observe(log);
        self.entries.hold_cache(now < self.cache_held_until);

        let outcomes = jobs.iter().map(|job| Vec::with_capacity(job.commands.len())).collect();
        let mut run = Run {
            outcomes,
            reply_bytes: 0,
            waiting_jobs: BTreeSet::new(),
            additions: Vec::new(),
            addition_jobs: Vec::new(),
        };
        'jobs: for (job_index, job) in jobs.iter().enumerate() {
            let bytes_before = run.reply_bytes;
            for (index, command) in job.commands.iter().enumerate() {
                let is_joined = job.is_atomic && index > 0;
                if run.reply_bytes > run_bytes_max() && !is_joined {
                    break 'jobs;
                }
                if let Op::Add(add) = &command.op {
                    if add.id != NewId::Auto && self.lacks_last_id(log) && job.may_wait_at(index) {
                        run.waiting_jobs.insert(job_index);
                        break;
                    }
                    run.additions.push(Addition { add, fields: &command.args()[add.fields_index..], is_joined });
                    run.addition_jobs.push(job_index);
                    continue;
                }
                self.add(log, &mut run, now);
                let outcome = if run.reply_bytes - bytes_before > reply_bytes_max() && command.op.has_unbounded_reply()
                {
                    Err(Error::new(format!("ERR the replies of this MULTI exceed {} MiB", reply_bytes_max() >> 20)))
                } else {
                    self.run_one(log, command, job, now)
                };
                if outcome.as_ref().is_err_and(Error::is_not_yet) && job.may_wait_at(index) {
                    run.waiting_jobs.insert(job_index);
                    break;
                }
                run.push(job_index, outcome.unwrap_or_else(Outcome::from));
            }
        }
        self.add(log, &mut run, now);
        for (job, outcomes) in jobs.iter().zip(&mut run.outcomes) {
            // A reader's time may be up by the end of the sync, and its next `$` would skip what later jobs have added.
            if matches!(outcomes[..], [Outcome::Empty(_)])
                && let Some(after) = job.lone_read()
                && matches!(first_to_read(after, job, &mut self.entries, log), Ok(Some(_)))
            {
                outcomes.clear();
            }
        }

        if !run.waiting_jobs.is_empty() {
            self.cache_held_until = Timestamp(now.0.saturating_add(CACHE_HELD_MS));
        }
        self.entries.shrink_cache();
        run.into_turns(jobs)
    }

    /// Returns true if running the blocked `read` now might return entries or an error. After it has been [`Outcome::Empty`], this is
    /// false until the stream changes. Reads nothing.
    pub fn is_ready(&self, log: &dyn Log, read: &Command) -> bool {
        let group = self.groups.get(read.group_name());
        match &read.op {
            Op::Read { after, .. } => after.is_some_and(|after| self.entries.may_have_after(log, after)),
            Op::Group(GroupOp::Read(Ok(GroupRead { history_after: None, .. }))) => {
                group.is_none_or(|group| self.entries.may_have_after(log, group.progress().last_delivered_id))
            }
            Op::Group(GroupOp::Probe) => group.is_none(),
            _ => true,
        }
    }

    /// The changes to `__queue_state` since the last call, with each key once. Plain `XADD *` and reads that deliver nothing cause none.
    ///
    /// If they must be split into several writes, their order makes sure that a crash in between skips no entry of a group.
    pub fn take_changes(&mut self) -> Vec<Change> {
        let mut changed_groups = self.changed_groups.iter().filter_map(|name| self.groups.get(name));
        self.entries.on_storing(self.leader_epoch, changed_groups.any(Group::has_changes));

        let mut writes = std::mem::take(&mut self.writes);
        writes.add_entries(&mut self.entries);
        for name in std::mem::take(&mut self.changed_groups) {
            if let Some(group) = self.groups.get_mut(&name) {
                self.groups_bytes -= group.stored_bytes();
                writes.add_group(&name, group);
                self.groups_bytes += group.stored_bytes();
            }
        }
        writes.finish()
    }

    /// The offset below which entries are trimmed. The caller moves the log start there once the changes are durable.
    pub fn trim_point(&self) -> Offset {
        self.entries.trim_point()
    }

    /// Frees the cached entries of a stream that is idle.
    pub fn drop_cache(&mut self) {
        self.entries.drop_cache();
    }

    /// Returns true if the last entry, with which an explicit ID is compared, has yet to come from the bucket.
    fn lacks_last_id(&mut self, log: &mut dyn Log) -> bool {
        self.entries.last_id(log).is_err_and(|error| error.is_not_yet())
    }

    /// Runs the XADDs that have gathered.
    fn add(&mut self, log: &mut dyn Log, run: &mut Run<'_>, now: Timestamp) {
        if run.additions.is_empty() {
            return;
        }
        let mut out = Writer::new(Protocol::Resp2);
        for (result, job_index) in
            self.entries.add(log, &run.additions, now).into_iter().zip(run.addition_jobs.drain(..))
        {
            out.truncate(0);
            match result {
                Ok(id) => out.id(id),
                Err(error) => out.error(&error),
            }
            run.outcomes[job_index].push(Outcome::Reply(Bytes::copy_from_slice(out.as_bytes())));
        }
        run.additions.clear();
    }

    fn run_one(
        &mut self,
        log: &mut dyn Log,
        command: &Command,
        job: &Job<'_>,
        now: Timestamp,
    ) -> Result<Outcome, Error> {
        let (mut out, entries) = (Writer::new(job.protocol), &mut self.entries);
        match &command.op {
            Op::Add(_) => unreachable!("XADDs run in batches"),
            Op::Trim(trim) => out.integer(entries.trim(log, trim)?),
            Op::Delete(ids) => out.count(entries.delete(log, checked(ids)?)?),
            Op::SetId(set) => {
                entries.set_id(log, set, now)?;
                out.simple("OK");
            }
            Op::Len => out.integer(entries.summary(log)?.length),
            Op::Range(range) => entries.write_range(log, range, &mut out)?,
            Op::Read { after, count } => {
                if let Some(first) = first_to_read(*after, job, entries, log)? {
                    entries.write_from(log, first, *count, &mut out, |_| ())?;
                }
            }
            Op::InfoStream(full_count) => {
                info::write_stream(entries, &self.groups, log, *checked(full_count)?, &mut out)?
            }
            Op::InfoGroups => info::write_groups(&self.groups, &entries.summary(log)?, &mut out),
            Op::Report => info::write_report(&mut self.groups, entries, log, now, &mut out)?,
            Op::CreateGroup { start, .. } => {
                let progress = progress_at(checked(start)?, entries, log)?;
                self.create_group(command.group_name(), progress)?;
                out.simple("OK");
            }
            Op::DestroyGroup => out.integer(self.destroy_group(command.group_name()).into()),
            Op::Group(op) => {
                let name = command.group_name();
                let Some(group) = self.groups.get_mut(name) else {
                    return Ok(command.without_group(op));
                };
                let others_bytes = self.groups_bytes - group.stored_bytes();
                let result = run_in_group(op, group, others_bytes, entries, log, now, &mut out);
                self.groups_bytes = others_bytes + group.stored_bytes();
                if group.has_changes() && !self.changed_groups.contains(name) {
                    self.changed_groups.insert(name.into());
                }
                result?;
            }
        }
        // Only a read that has found nothing writes nothing.
        Ok(if out.is_empty() {
            Outcome::Empty(self.entries.last_visible_id(log)?)
        } else {
            Outcome::Reply(out.finish())
        })
    }

    fn create_group(&mut self, name: &[u8], progress: Progress) -> Result<(), Error> {
        if self.groups.contains_key(name) {
            return Err(Error::new("BUSYGROUP Consumer Group name already exists"));
        }
        if self.groups.len() >= GROUPS_MAX {
            return Err(Error::new(format!(
                "ERR a stream has at most {GROUPS_MAX} groups: delete some with XGROUP DESTROY"
            )));
        }
        let group = Group::new(name, progress);
        check_state(self.groups_bytes + group.stored_bytes())?;
        self.groups_bytes += group.stored_bytes();
        self.groups.insert(name.into(), group);
        self.changed_groups.insert(name.into());
        Ok(())
    }

    /// Returns false if there is no such group.
    fn destroy_group(&mut self, name: &[u8]) -> bool {
        let Some(group) = self.groups.remove(name) else { return false };
        self.groups_bytes -= group.stored_bytes();
        self.writes.delete_group(name, group);
        true
    }
}

impl Run<'_> {
    fn push(&mut self, job_index: usize, outcome: Outcome) {
        if let Outcome::Reply(reply) = &outcome {
            self.reply_bytes += reply.len();
        }
        self.outcomes[job_index].push(outcome);
    }

    fn into_turns(self, jobs: &[Job<'_>]) -> Vec<Turn> {
        let mut turns = Vec::with_capacity(jobs.len());
        for (index, outcomes) in self.outcomes.into_iter().enumerate() {
            let begins_anew = self.waiting_jobs.contains(&index) && (outcomes.is_empty() || jobs[index].is_atomic);
            turns.push(if begins_anew { Turn::NotYet } else { Turn::Ran(outcomes) });
        }
        turns
    }
}

/// The first entry for an XREAD of `job`. `after` is `None` for `$`.
fn first_to_read(
    after: Option<EntryId>,
    job: &Job<'_>,
    entries: &mut Entries,
    log: &mut dyn Log,
) -> Result<Option<Position>, Error> {
    if let Some(id) = after {
        return entries.first_after(log, id);
    }
    if job.lone_read().is_none() || entries.last(log)?.is_none_or(|last| last.offset < job.confirmed_end) {
        return Ok(None);
    }
    entries.first_from(log, job.confirmed_end)
}

fn run_in_group(
    op: &GroupOp,
    group: &mut Group,
    others_bytes: usize,
    entries: &mut Entries,
    log: &mut dyn Log,
    now: Timestamp,
    out: &mut Writer,
) -> Result<(), Error> {
    match op {
        GroupOp::Read(read) => group.read(entries, log, checked(read)?, others_bytes, now, out)?,
        GroupOp::Probe => {}
        GroupOp::Ack(ids) => out.count(group.complete(checked(ids)?, now)),
        GroupOp::Pending(None) => group.write_pending_summary(out)?,
        GroupOp::Pending(Some(range)) => group.write_pending_range(range, now, out)?,
        GroupOp::Claim(claim) => group.claim(entries, log, checked(claim)?, others_bytes, now, out)?,
        GroupOp::AutoClaim(claim) => group.auto_claim(entries, log, claim, others_bytes, now, out)?,
        GroupOp::SetId(start) => {
            group.set_progress(progress_at(checked(start)?, entries, log)?);
            out.simple("OK");
        }
        GroupOp::CreateConsumer(name) => out.integer(group.create_consumer(name, others_bytes, now)?.into()),
        GroupOp::DeleteConsumer(name) => out.count(group.delete_consumer(name)),
        GroupOp::InfoConsumers => info::write_consumers(group, now, out)?,
    }
    Ok(())
}

fn progress_at(start: &GroupStart, entries: &mut Entries, log: &mut dyn Log) -> Result<Progress, Error> {
    let last_delivered_id = match start.last_delivered_id {
        Some(id) => check_group_id(id, log).map(|()| id)?,
        None => entries.last_visible_id(log)?,
    };
    Ok(Progress { last_delivered_id, entries_read: start.entries_read, next_offset: None })
}

fn checked<T>(arguments: &Deferred<T>) -> Result<&T, Error> {
    arguments.as_ref().map_err(Error::clone)
}
