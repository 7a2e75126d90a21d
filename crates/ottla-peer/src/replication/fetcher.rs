//! [`Fetcher`]: one connection to a leader, and the partitions that are fetched over it.

use std::fmt::Display;
use std::future::{Future, pending};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use ottla_base::{Lane, Timestamp, wakeups};
use ottla_net::timer::{self, Instant};
use ottla_net::{CallError, Client, ClientOptions, TaskScope, offload};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{FetchResponse, StrBytes};
use ottla_replica::{DeferredReport, Error, FetchPosition, Partition};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::schedule::{Applied, Key, Next, Replica, Round, Schedule, Work, pause};
use super::sync_wait::SyncWait;
use super::wire::{PartitionResponse, VERSION, answers, request};
use super::{Follower, LeaderAddress};

/// The time to connect. It takes a few milliseconds unless the leader or the network is gone.
const CONNECTING_MAX: Duration = Duration::from_secs(1);
/// The time for a response. On a slow network they become small enough for it.
const RESPONSE_MAX: Duration = Duration::from_secs(10);

/// The longest time that one response keeps the thread, which serves clients too. A worker appends the rest.
const TURN_MAX: Duration = Duration::from_millis(5);

/// The most bytes of one partition that the thread appends itself, which takes about as long.
const INLINE_BYTES_MAX: usize = 4 << 20;

/// The largest response for whose sync the next request waits. Bulk data is fetched while the disk writes.
const SYNC_WAIT_BYTES_MAX: usize = 256 << 10;

/// The additional bytes for each partition of that response. Many small batches are bound by the CPU, not by the disk.
const SYNC_WAIT_PARTITION_BYTES: usize = 4 << 10;

/// The bytes that take as much CPU as the work for one partition in a response.
const WORK_BYTES: usize = 16 << 10;

/// The number of errors in a row, a few seconds of them, after which the operator should know.
const FAILURES_TO_REPORT: u32 = 8;

/// Fetches partitions from one leader.
pub(super) struct Fetcher {
    follower: Arc<Follower>,
    leader: LeaderAddress,
    /// The scope of its tasks, which are all on one thread.
    scope: TaskScope,
    /// The work since [`Fetcher::take_load`], in bytes.
    load: AtomicUsize,
    /// Never locked over a wait or together with a partition.
    schedule: Mutex<Schedule<Arc<Partition>>>,
    /// Notified when a partition may have become ready.
    changed: Notify,
}

impl Fetcher {
    pub(super) fn new(
        follower: Arc<Follower>,
        leader: LeaderAddress,
        scope: TaskScope,
        memory_bytes: usize,
    ) -> Arc<Fetcher> {
        let schedule = Mutex::new(Schedule::new(follower.settings, memory_bytes));
        Arc::new(Fetcher { follower, leader, scope, load: AtomicUsize::new(0), schedule, changed: Notify::new() })
    }

    pub(super) fn follow(&self, key: Key, partition: Arc<Partition>, position: FetchPosition) {
        self.schedule.lock().follow(key, partition, position);
        self.changed.notify_one();
    }

    /// Returns the partition with its last known position, if this fetcher had it.
    pub(super) fn unfollow(&self, key: Key) -> Option<(Arc<Partition>, FetchPosition)> {
        self.schedule.lock().unfollow(key)
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.schedule.lock().contains(key)
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.schedule.lock().keys()
    }

    /// Changes the fetcher's share of the memory.
    pub(super) fn set_memory(&self, bytes: usize) {
        if self.schedule.lock().set_memory(bytes) {
            self.changed.notify_one();
        }
    }

    /// The work since the last call, in bytes.
    pub(super) fn take_load(&self) -> usize {
        self.load.swap(0, Ordering::Relaxed)
    }

    pub(super) fn partition_count(&self) -> usize {
        self.schedule.lock().partition_count()
    }

    /// Fetches until the node stops. The owner aborts this task when it needs the fetcher no more.
    pub(super) async fn run(self: Arc<Fetcher>) {
        tokio::select! {
            () = self.scope.stopping() => (),
            () = self.fetch_for_ever() => (),
        }
    }

    async fn fetch_for_ever(self: &Arc<Fetcher>) {
        let mut failures = 0;
        loop {
            let error = match self.connect().await {
                Ok(client) => self.converse(&client, &mut failures).await,
                Err(error) => error.to_string(),
            };
            self.schedule.lock().on_connection_lost();
            let LeaderAddress { broker_id, endpoint } = &self.leader;
            if failures == 0 {
                self.follower.lost_leaders.send_modify(|lost| _ = lost.insert(*broker_id, timer::now()));
            }
            failures += 1;
            report(failures, format_args!("failed to fetch from broker {broker_id} at {endpoint}: {error}"));
            timer::sleep(pause(failures)).await;
        }
    }

    async fn connect(&self) -> std::io::Result<Client> {
        let Follower { broker_id, transport, .. } = &*self.follower;
        let client_id = StrBytes::from_string(format!("broker-{broker_id}-fetcher"));
        let options = ClientOptions { client_id, ..ClientOptions::default() };
        Client::connect(&**transport, &self.leader.endpoint, options, CONNECTING_MAX, &self.scope).await
    }

    /// Sends requests and hands out the work that follows, until a request fails, and returns why. A response sets `failures` to zero.
    async fn converse(self: &Arc<Fetcher>, client: &Client, failures: &mut u32) -> String {
        let mut calls = FuturesOrdered::new();
        let mut sync_wait = SyncWait::default();
        loop {
            let allowance = self.follower.throttles.follower.allowance(self.follower.clock.now());
            let next = self.schedule.lock().next(allowance, timer::now());
            let look_again_at = match next {
                Next::Request(round) => {
                    calls.push_back(self.call(client, round));
                    continue;
                }
                Next::Wait(until) => until,
            };
            tokio::select! {
                biased;
                Some(called) = calls.next() => match called {
                    Ok((_, response)) if response.error_code != 0 => {
                        let error = ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
                        return error.to_string();
                    }
                    Ok((number, response)) => {
                        *failures = 0;
                        self.follower.lost_leaders.send_if_modified(|lost| lost.remove(&self.leader.broker_id).is_some());
                        let may_defer = calls.is_empty() && sync_wait.is_enabled();
                        let deferred = wakeups::batch(|| self.on_response(number, response, may_defer));
                        self.wait_for_sync(&mut sync_wait, deferred).await;
                    }
                    Err(error) => return error.to_string(),
                },
                () = self.changed.notified() => (),
                () = wait_until(look_again_at) => (),
            }
        }
    }

    /// Sends one request. Returns its number and the response.
    fn call<'a>(
        &self,
        client: &'a Client,
        round: Round,
    ) -> impl Future<Output = Result<(u64, FetchResponse), CallError>> + use<'a> {
        let number = round.number;
        let Follower { broker_id, broker_epoch, images, .. } = &*self.follower;
        let generation = images.borrow().generation.clone();
        let secret = generation.as_ref().map(|generation| &generation.secret);
        let request = request((*broker_id, *broker_epoch), secret, round);
        async move { Ok((number, client.call(VERSION, &request, RESPONSE_MAX).await?)) }
    }

    /// Waits a moment for the records of `deferred` to become durable.
    async fn wait_for_sync(&self, sync_wait: &mut SyncWait, deferred: Vec<(Key, DeferredReport)>) {
        // They are on one disk, so the last ones are synced last.
        let Some(synced) = deferred.iter().rev().find_map(|(_, report)| report.wait_for_sync()) else { return };
        sync_wait.wait(deferred.len(), synced).await;
        deferred.into_iter().filter(|(key, _)| self.contains(*key)).for_each(|(_, report)| report.leave_to_fetch());
    }

    /// Returns the reports that are left to the next request.
    fn on_response(
        self: &Arc<Fetcher>,
        number: u64,
        response: FetchResponse,
        may_defer: bool,
    ) -> Vec<(Key, DeferredReport)> {
        let (session_id, answers) = (response.session_id, answers(response));
        let consequences = self.schedule.lock().on_response(number, session_id, answers, timer::now());
        self.follower.throttles.follower.charge(consequences.throttled_bytes);
        for (partition, error, failures) in consequences.refused {
            let (name, leader) = (partition.topic_partition(), self.leader.broker_id);
            report(failures, format_args!("failed to fetch {name} from broker {leader}: {error}"));
        }
        for (key, partition, position, high_watermark) in consequences.high_watermarks {
            if !partition.try_take_high_watermark(&position, high_watermark) {
                self.schedule.lock().repeat(key);
            }
        }
        let response_bytes: usize = consequences.work.iter().map(|work| work.answer.bytes()).sum();
        self.load.fetch_add(response_bytes + consequences.work.len() * WORK_BYTES, Ordering::Relaxed);
        let mut reached = timer::now();
        let (now, turn_ends_at) = (self.follower.clock.wall(), reached + TURN_MAX);
        let is_bulk = response_bytes > SYNC_WAIT_BYTES_MAX + consequences.work.len() * SYNC_WAIT_PARTITION_BYTES;
        let mut defers_reports = may_defer && !is_bulk && !self.follower.serves_consumers;
        let mut deferred = Vec::with_capacity(consequences.work.len());
        let mut by_directory: Vec<Vec<Work<Arc<Partition>>>> = Vec::new();
        for work in consequences.work {
            if self.follower.has_several_disks || reached >= turn_ends_at {
                match by_directory.iter_mut().find(|works| works[0].partition.shares_directory_with(&work.partition)) {
                    Some(works) => works.push(work),
                    None => by_directory.push(vec![work]),
                }
            } else if !is_quick(&work, now) {
                self.hand_to_worker(vec![work], response_bytes, now);
            } else {
                let partition = work.partition.clone();
                let applied = carry_out(work, now);
                match (defers_reports && applied.is_ok).then(|| DeferredReport::begin(&partition)).flatten() {
                    Some(report) => deferred.push((applied.key, report)),
                    // With `write.caching=true`, a producer waits for the next request itself.
                    None => defers_reports = false,
                }
                reached = timer::now();
                self.schedule.lock().on_applied(applied, reached);
            }
        }
        by_directory.into_iter().for_each(|works| self.hand_to_worker(works, response_bytes, now));
        // The next request may have to wait for the workers, and reports must not.
        defers_reports &= !self.schedule.lock().has_jobs();
        if defers_reports { deferred } else { Vec::new() }
    }

    /// Has one job carry out `works`, which are in one log directory. Those that would hold up the others get jobs of their own.
    fn hand_to_worker(
        self: &Arc<Fetcher>,
        mut works: Vec<Work<Arc<Partition>>>,
        response_bytes: usize,
        now: Timestamp,
    ) {
        if works.iter().map(|work| work.answer.bytes()).sum::<usize>() <= response_bytes / 2 {
            // A small slice would keep the whole response in memory for as long as one partition's disk is slow.
            for work in &mut works {
                if let PartitionResponse::Fetched(fetched) = &mut work.answer {
                    fetched.records = Bytes::copy_from_slice(&fetched.records);
                }
            }
        }

        let job = move || {
            let is_alone = works.len() == 1;
            let quick = works.extract_if(.., |work| is_alone || is_quick(work, now));
            let applied = wakeups::batch(|| Vec::from_iter(quick.map(|work| carry_out(work, now))));
            (applied, works)
        };
        // A task of its own, because the connection may end before a slow disk has done the work.
        let fetcher = self.clone();
        self.scope.spawn(async move {
            let (applied, slow) = offload(&*fetcher.follower.workers, Lane::Replication, job).await;
            slow.into_iter().for_each(|work| fetcher.hand_to_worker(vec![work], response_bytes, now));
            applied.into_iter().for_each(|applied| fetcher.schedule.lock().on_applied(applied, timer::now()));
            fetcher.changed.notify_one();
        });
    }
}

/// True if the work is expected to write to the page cache, and to wait for nothing.
fn is_quick(Work { partition, position, answer, .. }: &Work<Arc<Partition>>, now: Timestamp) -> bool {
    answer.bytes() <= INLINE_BYTES_MAX
        && matches!(answer, PartitionResponse::Fetched(fetched) if partition.takes_at_once(position, fetched, now))
}

/// Applies an answer to its partition, and logs a failure.
fn carry_out(work: Work<Arc<Partition>>, now: Timestamp) -> Applied {
    let Work { key, partition, position, answer, number, failures } = work;
    let (bytes, moves_the_end) = (answer.bytes(), answer.moves_the_end());
    let applied = apply(&partition, &position, answer, now);
    let next = partition.fetch_position();
    let end = |position: FetchPosition| (position.generation, position.offset);
    let is_stuck = moves_the_end && next.map(end) == Some(end(position));
    let error = match applied {
        Ok(()) => is_stuck.then(|| "the leader's response did not advance the log".to_owned()),
        Err(error) => Some(error.to_string()),
    };
    if let Some(error) = &error {
        report(
            failures + 1,
            format_args!("failed to append fetched records to {}: {error}", partition.topic_partition()),
        );
    }
    Applied { key, number, bytes, is_ok: error.is_none(), position: next }
}

impl Replica for Arc<Partition> {
    fn is_throttled(&self) -> bool {
        self.is_throttled_as_follower()
    }

    fn refreshed(&self, position: FetchPosition) -> FetchPosition {
        let (durable_log_start, waits_for_disk_space) = (Some(self.durable_log_start()), self.waits_for_disk_space());
        let position = FetchPosition { durable_log_start, waits_for_disk_space, ..position };
        let durable_offset = self.log().durable_offset().min(position.offset);
        // If the log has been cut since, it can have other records there.
        if self.log().generation() == position.generation {
            FetchPosition { durable_offset, ..position }
        } else {
            position
        }
    }

    fn is_settled(&self, named: &FetchPosition) -> bool {
        self.is_in_sync()
            && self.high_watermark() >= named.offset
            && self.log().generation() == named.generation
            && Some(self.durable_log_start()) == named.durable_log_start
            && self.waits_for_disk_space() == named.waits_for_disk_space
    }
}

/// Changes the partition as the leader says. Blocks for the disk.
fn apply(
    partition: &Arc<Partition>,
    position: &FetchPosition,
    answer: PartitionResponse,
    now: Timestamp,
) -> Result<(), Error> {
    match answer {
        PartitionResponse::Fetched(fetched) => partition.append_fetched(position, fetched, now),
        PartitionResponse::Diverging(divergence) => partition.truncate_for(position, divergence, now),
        PartitionResponse::OutOfRange { log_start_offset, producers } => {
            partition.restart_at(position, log_start_offset, now)?;
            producers.map_or(Ok(()), |producers| partition.inherit_producers(position, log_start_offset, &producers))
        }
        PartitionResponse::Refused(_) => Ok(()),
    }
}

/// Logs an error that may pass: for the operator only once it has lasted for some seconds.
fn report(failures: u32, error: impl Display) {
    if failures == FAILURES_TO_REPORT {
        tracing::warn!(code = "replica-fetch-failed", failures, "{error}; retrying");
    } else {
        tracing::debug!(failures, "{error}");
    }
}

async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => timer::sleep_until(deadline).await,
        None => pending().await,
    }
}
