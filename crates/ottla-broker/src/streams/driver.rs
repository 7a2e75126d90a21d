//! The task of one [`LedStream`]: it loads the stream, and then serves its clients in *rounds*.
//!
//! A round runs all waiting commands, waits until the entries that they have added are committed, writes their changes to
//! `__queue_state`, and replies. So stored state never names an entry that may be lost, and the commands that arrive during one round's
//! syncs share those of the next. Nothing is rolled back: if a round fails, the task ends, and the next command loads the stream again.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, PartitionIndex};
use ottla_coordinator::PartitionId;
use ottla_net::timer::Instant;
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_replica::AppendResult;
use ottla_stream::{Command, Job, LoadError, Log, Outcome, Stream};

use super::errors;
use super::led::{Done, Fault, LedStream, Submitted};
use super::partition_log::PartitionLog;
use super::watchers::Watchers;
use crate::Broker;
use crate::partitions::acknowledged;
use crate::queues::{self, Retries, store};

/// The longest time for a load. Commands that have waited for it are tried again, or get TRYAGAIN.
const LOAD_MAX: Duration = Duration::from_secs(10);

/// The longest time for a round, which is that of a Kafka producer's request.
pub(super) const ROUND_MAX: Duration = Duration::from_secs(30);

/// The least time between two moves of the log start, each of which writes a checkpoint.
const TRIM_PAUSE: Duration = Duration::from_secs(1);

/// A stream that has had no round for this time, or for twice as long at most, gives back its cache.
const REST: Duration = Duration::from_secs(5);

/// The most bytes of arguments in a round that runs without a worker.
const LIGHT_BYTES_MAX: usize = 64 << 10;

/// A bound on the growth of arguments in their records. JSON can make a value six times as long.
const GROWTH_MAX: usize = 8;

struct Driver {
    broker: Arc<Broker>,
    led: Arc<LedStream>,
    /// The token of the load, and the number of the last write.
    token: i64,
    sequence: i64,
    watchers: Watchers,
    next_trim_at: Instant,
}

/// The commands of a round, when they have run.
struct Round {
    work: Vec<Submitted>,
    outcomes: Vec<Vec<Outcome>>,
    last_append: Option<AppendResult>,
    took: Duration,
}

/// Runs until the broker stops leading the partition, a round fails, or the stored state is deleted.
pub(super) async fn run(broker: Arc<Broker>, led: Arc<LedStream>) {
    let serve = async {
        let (stream, token) = match timer::timeout(LOAD_MAX, load(&broker, &led)).await {
            Ok(Ok(loaded)) => loaded,
            Ok(Err(fault)) => return fault,
            Err(_) => return stalled(&led),
        };
        led.on_loaded();
        let (broker, led, watchers) = (broker.clone(), led.clone(), Watchers::default());
        Driver { broker, led, token, sequence: 0, watchers, next_trim_at: timer::now() }.serve(stream).await
    };
    let fault = tokio::select! {
        biased;
        fault = serve => fault,
        () = broker.inter_broker.scope.stopping() => Fault::Unavailable,
        () = store::deletion(&broker) => Fault::Unavailable,
        () = queues::leadership_ends(&led.partition, led.leader_epoch) => Fault::Unavailable,
    };
    led.close(&broker, &fault);
}

/// The place of a stream's state in `__queue_state`: a partition that cannot exist, so that it is leased apart from the queues of the real
/// one. **It must never change**, or the stored state is not found.
fn state_id(led: &LedStream) -> PartitionId {
    let (topic_id, PartitionIndex(index)) = led.id();
    (topic_id, PartitionIndex(-1 - index))
}

/// Returns the stream and the token for its writes.
async fn load(broker: &Arc<Broker>, led: &Arc<LedStream>) -> Result<(Stream, i64), Fault> {
    let mut retries = Retries::new();
    let state = loop {
        match store::lease(broker, state_id(led), led.leader_epoch).await {
            Ok(state) => break state,
            Err(_) => retries.pause().await,
        }
    };
    // An earlier task or leader may have left entries above the high watermark, which have the last ID and which the state may name.
    let end = led.partition.log().log_end_offset();
    while led.partition.high_watermark() < end {
        led.partition.wait_for_high_watermark(end).await;
        led.is_leader().then_some(()).ok_or(Fault::Unavailable)?;
    }
    let (token, of_job, now) = (state.token, led.clone(), broker.clock().wall());
    let decode = move || {
        let entries = state.entries.iter().map(|(key, value)| (&key[..], &value[..]));
        Stream::load(entries, &mut PartitionLog::new(&of_job, now), now)
    };
    match offload(&**broker.workers(), Lane::ColdRead, decode).await {
        _ if !led.is_leader() => Err(Fault::Unavailable),
        Ok(stream) => Ok((stream, token)),
        Err(LoadError::Log(error)) => Err(Fault::Rejected(error)),
        Err(LoadError::Malformed) => {
            let partition = led.partition.topic_partition();
            tracing::error!(code = "stream-state-unavailable", %partition, "failed to decode the state of the stream");
            // Each command would cause another load, and another line in the log.
            timer::sleep(LOAD_MAX / 2).await;
            Err(Fault::Rejected(errors::malformed_state()))
        }
    }
}

fn stalled(led: &LedStream) -> Fault {
    let partition = led.partition.topic_partition();
    tracing::warn!(code = "stream-state-unavailable", %partition, "timed out waiting for the stream's entries or state");
    Fault::Unavailable
}

impl Driver {
    /// Returns the fault of the work that is left.
    async fn serve(mut self, mut stream: Stream) -> Fault {
        let mut rest = pin!(timer::rare_sleep(REST));
        let (mut has_cache, mut was_used) = (true, false);
        loop {
            let work = self.led.take_work();
            let trims = self.trim_deadline(&stream).is_some_and(|deadline| deadline <= timer::now());
            if trims || !work.is_empty() {
                (has_cache, was_used) = (true, true);
                stream = match timer::rare_timeout(ROUND_MAX, self.round(stream, work, trims)).await {
                    Ok(Some(stream)) => stream,
                    Ok(None) => return Fault::Unavailable,
                    Err(_) => return stalled(&self.led),
                };
            }
            let high_watermark = self.led.partition.high_watermark();
            self.wake_watchers(&stream);
            let deadline = self.watchers.deadline().into_iter().chain(self.trim_deadline(&stream)).min();
            let is_due = async {
                match deadline {
                    Some(deadline) => timer::sleep_until(deadline).await,
                    None => pending().await,
                }
            };
            let produced = async { self.led.partition.wait_for_high_watermark(high_watermark + 1).await };
            tokio::select! {
                biased;
                () = self.led.has_mail.notified() => (),
                _ = produced, if !self.watchers.is_empty() => (),
                () = is_due => (),
                () = &mut rest, if has_cache => {
                    has_cache = std::mem::take(&mut was_used);
                    if !has_cache {
                        stream.drop_cache();
                    }
                    rest.as_mut().reset(timer::now() + REST);
                }
            }
        }
    }

    /// The time at which the log start is to follow the stream's trim point, if it is behind.
    fn trim_deadline(&self, stream: &Stream) -> Option<Instant> {
        (stream.trim_point() > self.led.partition.log().log_start_offset()).then_some(self.next_trim_at)
    }

    fn wake_watchers(&mut self, stream: &Stream) {
        self.watchers.add(self.led.take_watchers());
        let log = PartitionLog::new(&self.led, self.broker.clock().wall());
        self.watchers.wake(log.visible().end, timer::now(), |read| stream.is_ready(&log, read));
    }

    /// Returns the stream, unless it may have changes that are not durable.
    async fn round(&mut self, stream: Stream, work: Vec<Submitted>, trims: bool) -> Option<Stream> {
        if trims {
            self.next_trim_at = timer::now() + TRIM_PAUSE;
        }
        let (broker, led, is_light) = (self.broker.clone(), self.led.clone(), !trims && self.is_light(&work));
        let job = move || {
            let mut stream = stream;
            if trims {
                // After an error the trim point is still ahead, and this is repeated.
                let _ = led.partition.delete_records(Some(stream.trim_point()));
            }
            let round = Round::run(&broker, &led, &mut stream, work);
            (stream.take_changes(), stream, round)
        };
        let (changes, stream, round) =
            if is_light { job() } else { offload(&**self.broker.workers(), Lane::ColdRead, job).await };
        match &round.last_append {
            Some(appended) => acknowledged(&self.led.partition, appended).await.ok()?,
            // What it has read may be another leader's log, and it has changed nothing.
            None if !self.led.is_leader() => {
                self.led.put_back(round.work);
                return None;
            }
            None => (),
        }
        if !changes.is_empty() {
            self.write(changes).await?;
        }
        self.led.set_unconfirmed_from(None);
        self.led.put_back(round.reply());
        Some(stream)
    }

    /// True if `work` only writes a little to the page cache, which takes less than the way to a worker and back.
    fn is_light(&self, work: &[Submitted]) -> bool {
        let commands = || work.iter().flat_map(|submitted| &submitted.work.commands);
        let bytes: usize = commands().flat_map(Command::args).map(|argument| argument.len() + 1).sum();
        bytes <= LIGHT_BYTES_MAX
            && commands().all(Command::reads_no_entries)
            && self.led.partition.takes_entries_at_once(bytes * GROWTH_MAX, self.broker.clock().wall())
    }

    /// Returns `None` if a later load has voided the token.
    async fn write(&mut self, changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> Option<()> {
        self.sequence += 1;
        let parts = store::parts_of_write(state_id(&self.led), self.token, self.sequence, changes);
        let mut retries = Retries::new();
        loop {
            match store::write(&self.broker, &parts).await {
                Ok(()) => return Some(()),
                Err(ErrorCode::FencedLeaderEpoch) => return None,
                Err(_) => retries.pause().await,
            }
        }
    }
}

impl Round {
    /// Blocks.
    fn run(broker: &Broker, led: &LedStream, stream: &mut Stream, work: Vec<Submitted>) -> Round {
        let (began_at, now) = (broker.clock().now(), broker.clock().wall());
        let jobs = work.iter().map(|Submitted { work, confirmed_end, .. }| Job {
            commands: &work.commands,
            protocol: work.protocol,
            is_atomic: work.is_atomic,
            confirmed_end: *confirmed_end,
        });
        let mut log = PartitionLog::new(led, now);
        let outcomes = stream.run(&mut log, &jobs.collect::<Vec<_>>(), now);
        Round { work, outcomes, last_append: log.last_append, took: broker.clock().now() - began_at }
    }

    /// Returns the work that has not had its turn.
    fn reply(self) -> Vec<Submitted> {
        let commands = self.outcomes.iter().map(Vec::len).sum::<usize>().max(1);
        let (mut outcomes, mut left) = (self.outcomes.into_iter(), Vec::new());
        for submitted in self.work {
            let outcomes = outcomes.next().unwrap_or_default();
            if outcomes.is_empty() && !submitted.work.commands.is_empty() {
                left.push(submitted);
            } else {
                let took = self.took.mul_f64(outcomes.len() as f64 / commands as f64);
                submitted.answer(Ok(Done { outcomes, took }));
            }
        }
        left
    }
}
