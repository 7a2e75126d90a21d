//! The task of one [`LeaderStream`]: it loads the stream, and then serves its clients in *rounds*.
//!
//! A round runs all waiting commands, waits until the entries that they have added are committed, writes their changes
//! to `__queue_state`, and replies. So stored state never names an entry that may be lost, and the commands that arrive
//! during one round's syncs share those of the next. Nothing is rolled back: if a round fails, the task ends, and the
//! next command loads the stream again.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, PartitionIndex};
use ottla_coordinator::PartitionId;
use ottla_net::timer::Instant;
use ottla_net::{offload, timer};
use ottla_replica::AppendResult;
use ottla_stream::{Command, Job, LoadError, Log, Stream, Turn};

use super::Streams;
use super::errors;
use super::leader::{Done, Fault, LeaderStream, Submitted};
use super::partition_log::PartitionLog;
use super::tiered_trim;
use super::watchers::Watchers;
use crate::partitions::acknowledged;
use crate::state_store::{StateLease, leadership_ends};

/// The longest time for a load. Commands that have waited for it are tried again, or get TRYAGAIN.
const LOAD_MAX: Duration = Duration::from_secs(10);

/// The longest time for a round, which is that of a Kafka producer's request.
pub(super) const ROUND_MAX: Duration = Duration::from_secs(30);

/// The least time between two moves of the log start, each of which writes a checkpoint.
const TRIM_PAUSE: Duration = Duration::from_secs(1);

/// A stream that has had no round for this time, or for twice as long at most, gives back its cache.
const CACHE_IDLE_MAX: Duration = Duration::from_secs(5);

/// The most bytes of arguments in a round that runs without a worker.
const LIGHT_BYTES_MAX: usize = 64 << 10;

/// A bound on the growth of arguments in their records. JSON can make a value six times as long.
const GROWTH_MAX: usize = 8;

struct Driver {
    streams: Arc<Streams>,
    leader: Arc<LeaderStream>,
    lease: StateLease,
    watchers: Watchers,
    next_trim_at: Instant,
    /// True once a client has blocked on `$`.
    has_dollar_readers: bool,
}

/// The commands of a round, when they have run.
struct Round {
    work: Vec<Submitted>,
    turns: Vec<Turn>,
    last_append: Option<AppendResult>,
    took: Duration,
}

/// Runs until the broker stops leading the partition, a round fails, or the stored state is deleted.
pub(super) async fn run(streams: Arc<Streams>, leader: Arc<LeaderStream>) {
    let serve = async {
        let (stream, lease) = match timer::timeout(LOAD_MAX, load(&streams, &leader)).await {
            Ok(Ok(loaded)) => loaded,
            Ok(Err(fault)) => return fault,
            Err(_) => return stalled(&leader),
        };
        leader.on_loaded();
        let replacement = lease.replacement(&leader.partition);
        let driver = Driver {
            streams: streams.clone(),
            leader: leader.clone(),
            lease,
            watchers: Watchers::default(),
            next_trim_at: timer::now(),
            has_dollar_readers: false,
        };
        driver.serve(stream, replacement).await
    };
    let fault = tokio::select! {
        biased;
        fault = serve => fault,
        () = streams.inter_broker.scope.stopping() => Fault::Unavailable,
        () = streams.store.deletion() => Fault::Unavailable,
        () = leadership_ends(&leader.partition, leader.leader_epoch) => Fault::Unavailable,
    };
    leader.close(&streams, &fault);
}

/// The place of a stream's state in `__queue_state`: a partition that cannot exist, so that it is leased apart from the
/// queues of the real one. **It must never change**, or the stored state is not found.
pub(crate) fn state_id((topic_id, PartitionIndex(index)): PartitionId) -> PartitionId {
    (topic_id, PartitionIndex(-1 - index))
}

async fn load(streams: &Arc<Streams>, leader: &Arc<LeaderStream>) -> Result<(Stream, StateLease), Fault> {
    let (lease, state) =
        StateLease::load(&streams.store, state_id(leader.id()), &leader.partition, leader.leader_epoch).await;
    // An earlier task or leader may have left entries above the high watermark, which have the last ID and which the
    // state may name.
    let end = leader.partition.log().log_end_offset();
    while leader.partition.high_watermark() < end {
        leader.partition.wait_for_high_watermark(end).await;
        leader.is_current().then_some(()).ok_or(Fault::Unavailable)?;
    }
    let now = streams.clock.wall();
    let loading = leader.clone();
    let decode = move || Stream::load(state.entries(), &mut PartitionLog::new(&loading, now), now);
    match offload(&*streams.workers, Lane::ColdRead, decode).await {
        _ if !leader.is_current() => Err(Fault::Unavailable),
        Ok(stream) => Ok((stream, lease)),
        Err(LoadError::Log(error)) => Err(Fault::Rejected(error)),
        Err(LoadError::Malformed) => {
            let partition = leader.partition.topic_partition();
            tracing::error!(code = "stream-state-unavailable", %partition, "failed to decode the state of the stream");
            // Each command would cause another load, and another line in the log.
            timer::sleep(LOAD_MAX / 2).await;
            Err(Fault::Rejected(errors::malformed_state()))
        }
    }
}

fn stalled(leader: &LeaderStream) -> Fault {
    let partition = leader.partition.topic_partition();
    tracing::warn!(code = "stream-state-unavailable", %partition, "timed out waiting for the stream's entries or state");
    Fault::Unavailable
}

impl Driver {
    /// Returns the fault of the work that is left.
    async fn serve(mut self, mut stream: Stream, replacement: impl Future<Output = ()>) -> Fault {
        let mut replacement = pin!(replacement);
        let mut idle = pin!(timer::rare_sleep(CACHE_IDLE_MAX));
        let mut has_cache = true;
        let mut was_used = false;
        loop {
            let work = self.leader.take_work();
            let trims = self.trim_deadline(&stream).is_some_and(|deadline| deadline <= timer::now());
            if trims || !work.is_empty() {
                (has_cache, was_used) = (true, true);
                stream = match timer::rare_timeout(ROUND_MAX, self.round(stream, work, trims)).await {
                    Ok(Some(stream)) => stream,
                    Ok(None) => return Fault::Unavailable,
                    Err(_) => return stalled(&self.leader),
                };
            }
            let high_watermark = self.leader.partition.high_watermark();
            self.wake_watchers(&stream);
            let deadline = self.watchers.deadline().into_iter().chain(self.trim_deadline(&stream)).min();
            let is_due = async {
                match deadline {
                    Some(deadline) => timer::sleep_until(deadline).await,
                    None => pending().await,
                }
            };
            let produced = async { self.leader.partition.wait_for_high_watermark(high_watermark + 1).await };
            tokio::select! {
                biased;
                () = &mut replacement => return Fault::Unavailable,
                () = self.leader.inbox_notify.notified() => (),
                _ = produced, if !self.watchers.is_empty() => (),
                () = is_due => (),
                () = &mut idle, if has_cache => {
                    has_cache = std::mem::take(&mut was_used);
                    if !has_cache {
                        stream.drop_cache();
                    }
                    idle.as_mut().reset(timer::now() + CACHE_IDLE_MAX);
                }
            }
        }
    }

    /// The time at which the log start is to follow the stream's trim point, if it is behind.
    fn trim_deadline(&self, stream: &Stream) -> Option<Instant> {
        (stream.trim_point() > self.leader.partition.log_start_offset()).then_some(self.next_trim_at)
    }

    fn wake_watchers(&mut self, stream: &Stream) {
        self.watchers.add(self.leader.take_watchers());
        let log = PartitionLog::new(&self.leader, self.streams.clock.wall());
        self.watchers.wake(log.visible().end, timer::now(), |read| stream.is_ready(&log, read));
    }

    /// Returns the stream, unless it may have changes that are not durable.
    async fn round(&mut self, stream: Stream, work: Vec<Submitted>, trims: bool) -> Option<Stream> {
        if trims {
            self.next_trim_at = timer::now() + TRIM_PAUSE;
        }
        if trims && self.leader.partition.is_tiered() {
            self.next_trim_at = timer::now() + tiered_trim::PAUSE;
            let trim = tiered_trim::run(self.streams.clone(), self.leader.partition.clone(), stream.trim_point());
            self.streams.inter_broker.scope.spawn(trim);
        }

        let streams = self.streams.clone();
        let leader = self.leader.clone();
        let is_light = !trims && self.is_light(&work);
        self.has_dollar_readers |=
            work.iter().any(|it| it.work.commands.first().is_some_and(Command::awaits_new_entries));
        let job = move || {
            let mut stream = stream;
            if trims {
                // After an error the trim point is still ahead, and this is repeated.
                let _ = leader.partition.delete_records(Some(stream.trim_point()));
            }
            let round = Round::run(&streams, &leader, &mut stream, work);
            (stream.take_changes(), stream, round)
        };
        let (changes, stream, round) =
            if is_light { job() } else { offload(&*self.streams.workers, Lane::ColdRead, job).await };
        match &round.last_append {
            Some(appended) => acknowledged(&self.leader.partition, appended).await.ok()?,
            // What it has read may be another leader's log, and it has changed nothing.
            None if !self.leader.is_current() => {
                self.leader.put_back(round.work);
                return None;
            }
            None => (),
        }
        self.lease.write(changes).await.ok()?;
        if self.has_dollar_readers && round.last_append.is_some() {
            // A `$` that waits in a socket was sent before these entries are confirmed.
            tokio::task::yield_now().await;
        }
        self.leader.set_unconfirmed_from(None);
        self.leader.put_back(round.reply());
        Some(stream)
    }

    /// True if `work` only writes a little to the page cache, which takes less than the way to a worker and back.
    fn is_light(&self, work: &[Submitted]) -> bool {
        let commands = || work.iter().flat_map(|submitted| &submitted.work.commands);
        let bytes: usize = commands().flat_map(Command::args).map(|argument| argument.len() + 1).sum();
        bytes <= LIGHT_BYTES_MAX
            && commands().all(Command::reads_no_entries)
            && self.leader.partition.takes_entries_at_once(bytes * GROWTH_MAX, self.streams.clock.wall())
    }
}

impl Round {
    /// Blocks.
    fn run(streams: &Streams, leader: &LeaderStream, stream: &mut Stream, work: Vec<Submitted>) -> Round {
        let began_at = streams.clock.now();
        let now = streams.clock.wall();
        let jobs = work.iter().map(|Submitted { work, confirmed_end, waited, .. }| Job {
            commands: &work.commands,
            protocol: work.protocol,
            is_atomic: work.is_atomic,
            confirmed_end: *confirmed_end,
            waited: *waited,
        });
        let mut log = PartitionLog::new(leader, now);
        let turns = stream.run(&mut log, &jobs.collect::<Vec<_>>(), now);
        Round { work, turns, last_append: log.last_append, took: streams.clock.now() - began_at }
    }

    /// Returns the work that has not had its turn.
    fn reply(self) -> Vec<Submitted> {
        let count = |turn: &Turn| match turn {
            Turn::Ran(outcomes) => outcomes.len(),
            Turn::NotYet => 0,
        };
        let commands = self.turns.iter().map(count).sum::<usize>().max(1);

        let mut left = Vec::new();
        for (submitted, turn) in self.work.into_iter().zip(self.turns) {
            match turn {
                Turn::NotYet => submitted.postpone(),
                Turn::Ran(outcomes) if outcomes.is_empty() && !submitted.work.commands.is_empty() => {
                    left.push(submitted)
                }
                Turn::Ran(outcomes) => {
                    let took = self.took.mul_f64(outcomes.len() as f64 / commands as f64);
                    submitted.answer(Ok(Done { outcomes, took }));
                }
            }
        }
        left
    }
}
