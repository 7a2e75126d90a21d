//! [`Fetcher`]: the conversation with one leader.

use std::fmt::Display;
use std::future::{Future, pending};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use ottla_base::{Lane, Timestamp};
use ottla_net::timer::{self, Instant};
use ottla_net::{CallError, Client, ClientOptions, offload};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{FetchResponse, StrBytes};
use ottla_replica::{Error, FetchPosition, Partition};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::schedule::{Applied, Key, Next, Round, Schedule, Work, pause};
use super::wire::{PartitionResponse, VERSION, answers, request};
use super::{Follower, LeaderAddress};

/// The time to connect. It takes a few milliseconds unless the leader or the network is gone.
const CONNECTING_MAX: Duration = Duration::from_secs(1);
/// The time for a response. A full one takes this long at 8 Mbit/s.
const RESPONSE_MAX: Duration = Duration::from_secs(10);

/// The longest time that one response keeps the thread, which serves clients too. Workers append the rest.
const TURN_MAX: Duration = Duration::from_millis(5);

/// The number of errors in a row, a few seconds of them, after which the operator should know.
const FAILURES_TO_REPORT: u32 = 8;

/// Fetches partitions from one leader.
pub(super) struct Fetcher {
    follower: Arc<Follower>,
    leader: LeaderAddress,
    /// Never locked over a wait or together with a partition.
    schedule: Mutex<Schedule<Arc<Partition>>>,
    /// Notified when a partition may have become ready.
    changed: Notify,
}

impl Fetcher {
    pub(super) fn new(follower: Arc<Follower>, leader: LeaderAddress) -> Arc<Fetcher> {
        Arc::new(Fetcher { follower, leader, schedule: Mutex::default(), changed: Notify::new() })
    }

    pub(super) fn follow(&self, key: Key, partition: Arc<Partition>, position: FetchPosition) {
        self.schedule.lock().follow(key, partition, position);
        self.changed.notify_one();
    }

    /// Returns true if no partition is left.
    pub(super) fn unfollow(&self, key: Key) -> bool {
        let mut schedule = self.schedule.lock();
        schedule.unfollow(key);
        schedule.partition_count() == 0
    }

    pub(super) fn partition_count(&self) -> usize {
        self.schedule.lock().partition_count()
    }

    /// Fetches until the node stops. The owner aborts this task when no partition is left.
    pub(super) async fn run(self: Arc<Fetcher>) {
        tokio::select! {
            () = self.follower.scope.stopping() => (),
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
        let Follower { broker_id, transport, scope, .. } = &*self.follower;
        let client_id = StrBytes::from_string(format!("broker-{broker_id}-fetcher"));
        let options = ClientOptions { client_id, ..ClientOptions::default() };
        Client::connect(&**transport, &self.leader.endpoint, options, CONNECTING_MAX, scope).await
    }

    /// Sends requests and hands out the work that follows, until a request fails, and returns why. A response sets `failures` to zero.
    async fn converse(self: &Arc<Fetcher>, client: &Client, failures: &mut u32) -> String {
        let mut calls = FuturesOrdered::new();
        loop {
            let allowance = self.follower.throttles.follower.allowance(self.follower.clock.now());
            let next = self.schedule.lock().next(allowance, |it| it.is_throttled_as_follower(), timer::now());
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
                        self.on_response(number, response);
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
        round: Round<Arc<Partition>>,
    ) -> impl Future<Output = Result<(u64, FetchResponse), CallError>> + use<'a> {
        let Round { number, session, partitions, throttled_fetch, wait } = round;
        let positions = partitions.iter().map(|(key, partition, position)| (*key, with_durable(partition, *position)));
        let Follower { broker_id, broker_epoch, images, .. } = &*self.follower;
        let generation = images.borrow().generation.clone();
        let secret = generation.as_ref().map(|generation| &generation.secret);
        let request = request((*broker_id, *broker_epoch), secret, positions, throttled_fetch, wait);
        let request = request.with_session_id(session.id).with_session_epoch(session.epoch);
        async move { Ok((number, client.call(VERSION, &request, RESPONSE_MAX).await?)) }
    }

    fn on_response(self: &Arc<Fetcher>, number: u64, response: FetchResponse) {
        let (session_id, answers) = (response.session_id, answers(response));
        let consequences = self.schedule.lock().on_response(number, session_id, answers, timer::now());
        self.follower.throttles.follower.charge(consequences.throttled_bytes);
        for (partition, error, failures) in consequences.refused {
            let (name, leader) = (partition.topic_partition(), self.leader.broker_id);
            report(failures, format_args!("failed to fetch {name} from broker {leader}: {error}"));
        }
        let (now, turn_ends_at) = (self.follower.clock.wall(), timer::now() + TURN_MAX);
        for work in consequences.work {
            let Work { partition, position, answer, .. } = &work;
            let is_quick = matches!(answer, PartitionResponse::Fetched(fetched) if partition.takes_at_once(position, fetched, now));
            if is_quick && !self.follower.has_several_disks && timer::now() < turn_ends_at {
                let applied = carry_out(work, now);
                self.schedule.lock().on_applied(applied, timer::now());
            } else {
                self.follower.scope.spawn(self.clone().carry_out_on_worker(work, now));
            }
        }
    }

    /// A task of its own, because the connection may end before a slow disk has done the work.
    async fn carry_out_on_worker(self: Arc<Fetcher>, mut work: Work<Arc<Partition>>, now: Timestamp) {
        if let PartitionResponse::Fetched(fetched) = &mut work.answer {
            // A slice would keep the whole response in memory for as long as one partition's disk is slow.
            fetched.records = Bytes::copy_from_slice(&fetched.records);
        }
        let applied = offload(&*self.follower.workers, Lane::Replication, move || carry_out(work, now)).await;
        self.schedule.lock().on_applied(applied, timer::now());
        self.changed.notify_one();
    }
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

/// The position with what has become durable since, and with the state of the disk.
fn with_durable(partition: &Partition, position: FetchPosition) -> FetchPosition {
    let (durable_log_start, waits_for_disk_space) =
        (Some(partition.durable_log_start()), partition.waits_for_disk_space());
    let position = FetchPosition { durable_log_start, waits_for_disk_space, ..position };
    let log = partition.log();
    let durable_offset = log.durable_offset().min(position.offset);
    // If the log has been cut since, it can have other records there.
    if log.generation() == position.generation { FetchPosition { durable_offset, ..position } } else { position }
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
        PartitionResponse::OutOfRange { log_start_offset } => partition.restart_at(position, log_start_offset, now),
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
