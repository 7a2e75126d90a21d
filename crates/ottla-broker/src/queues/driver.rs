//! The task of one [`LedQueues`]: it loads them, and then writes their changes and keeps their deadlines until they end.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_base::{Lane, LeaderEpoch, Offset};
use ottla_coordinator::LeasedState;
use ottla_net::{TaskScope, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_queue::{Malformed, PartitionQueues};
use ottla_replica::Partition;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::led::LedQueues;
use super::{letters, policy_of, settings_of, status, store};
use crate::Broker;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The time after which the operator is told that queues are stalled. A failover takes less.
const WARNING_AFTER: Duration = Duration::from_secs(30);

/// The pause after a load of state that this version cannot read.
const MALFORMED_PAUSE: Duration = Duration::from_secs(60);

/// Paces the attempts at something that must succeed in the end.
pub(crate) struct Retries {
    began_at: timer::Instant,
    pause: Duration,
    has_warned: bool,
}

impl Retries {
    pub(crate) fn new() -> Retries {
        Retries { began_at: timer::now(), pause: PAUSE_MIN, has_warned: false }
    }

    /// Returns true once, when the attempts have failed for long.
    pub(super) fn should_warn(&mut self) -> bool {
        let is_due = !self.has_warned && timer::now() >= self.began_at + WARNING_AFTER;
        self.has_warned |= is_due;
        is_due
    }

    /// Waits before the next attempt.
    pub(crate) async fn pause(&mut self) {
        timer::sleep(self.pause).await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }
}

/// Starts the task of `led`.
pub(super) fn start(broker: &Arc<Broker>, led: &Arc<LedQueues>) {
    spawn_moving(broker.inter_broker.scope.clone(), led.thread.subscribe(), Box::pin(run(broker.clone(), led.clone())));
}

/// Runs `task` on `thread`, and takes it along whenever that changes.
fn spawn_moving(scope: TaskScope, mut thread: watch::Receiver<Handle>, mut task: BoxFuture<'static, ()>) {
    let runtime = thread.borrow_and_update().clone();
    scope.clone().spawn_on(&runtime, async move {
        tokio::select! {
            biased;
            () = &mut task => (),
            Ok(()) = thread.changed() => spawn_moving(scope, thread, task),
        }
    });
}

/// Runs until the broker stops leading the partition, a write is rejected, or the stored state is deleted.
/// The next request then loads the queues again.
async fn run(broker: Arc<Broker>, led: Arc<LedQueues>) {
    let serve = async {
        let token = load(&broker, &led).await;
        tokio::select! {
            biased;
            () = write_changes(&broker, &led, token) => (),
            () = keep_alarms(&led) => (),
            () = letters::write_letters(&broker, &led) => (),
            () = status::publish_statuses(&broker, &led) => (),
        }
    };
    tokio::select! {
        biased;
        () = broker.inter_broker.scope.stopping() => (),
        () = leadership_ends(&led.partition, led.leader_epoch) => (),
        () = store::deletion(&broker) => broker.queues.was_fenced.notify_one(),
        () = serve => broker.queues.was_fenced.notify_one(),
    }
    let mut all = broker.queues.led.lock();
    if all.get(&led.id()).is_some_and(|current| Arc::ptr_eq(current, &led)) {
        all.remove(&led.id());
    }
    drop(all);
    led.on_ended();
}

/// Waits until this broker no longer leads `partition` in `leader_epoch`.
pub(crate) async fn leadership_ends(partition: &Partition, leader_epoch: LeaderEpoch) {
    loop {
        // The wait is created before the check, so that it does not miss an interruption in between.
        let interrupted = partition.wait_for_high_watermark(Offset::MAX);
        if !partition.leader_epoch().is_ok_and(|current| current == leader_epoch) {
            return;
        }
        interrupted.await;
    }
}

/// Returns the token of the load.
async fn load(broker: &Arc<Broker>, led: &Arc<LedQueues>) -> i64 {
    let mut retries = Retries::new();
    loop {
        match store::lease(broker, led.id(), led.leader_epoch).await {
            Ok(state) => {
                let (token, of_job) = (state.token, (broker.clone(), led.clone()));
                match offload(&**broker.workers(), Lane::Groups, move || decode(&of_job.0, &of_job.1, &state)).await {
                    Ok(queues) => {
                        led.on_loaded(queues);
                        return token;
                    }
                    Err(error) => {
                        let partition = led.partition.topic_partition();
                        tracing::error!(code = "queue-state-unavailable", %partition, %error, "failed to load queues");
                        timer::sleep(MALFORMED_PAUSE).await;
                    }
                }
            }
            Err(code) => pause(led, &mut retries, code).await,
        }
    }
}

fn decode(broker: &Broker, led: &LedQueues, state: &LeasedState) -> Result<PartitionQueues, Malformed> {
    let partition = &led.partition;
    let end_of_epoch = |epoch| {
        let found = partition.with_log(|log| log.end_offset_for_epoch(epoch));
        found.map_or(partition.log().log_end_offset(), |(_, end_offset)| end_offset)
    };
    let entries = state.entries.iter().map(|(key, value)| (&key[..], &value[..]));
    let policy = |group_id: &str| policy_of(broker, &settings_of(broker, group_id), partition);
    PartitionQueues::load(entries, led.leader_epoch, policy, end_of_epoch, led.now())
}

/// Returns when a later load has voided `token`.
async fn write_changes(broker: &Broker, led: &LedQueues, token: i64) {
    let mut sequence = 0;
    loop {
        let changes = led.begin_write();
        if !changes.is_empty() {
            sequence += 1;
            let parts = store::parts_of_write(led.id(), token, sequence, changes);
            let mut retries = Retries::new();
            while let Err(code) = store::write(broker, &parts).await {
                if code == ErrorCode::FencedLeaderEpoch {
                    return;
                }
                pause(led, &mut retries, code).await;
            }
        }
        led.on_written();
        led.write_is_due.notified().await;
    }
}

async fn pause(led: &LedQueues, retries: &mut Retries, code: ErrorCode) {
    if retries.should_warn() {
        tracing::warn!(
            code = "queue-state-unavailable",
            partition = %led.partition.topic_partition(),
            error = ?code,
            "failed to reach the state of the partition's queues; retrying"
        );
    }
    retries.pause().await;
}

async fn keep_alarms(led: &LedQueues) {
    loop {
        let appended = led.partition.wait_for_high_watermark(led.partition.high_watermark() + 1);
        let alarm = led.on_alarm();
        let deadline = async {
            match alarm.deadline {
                Some(deadline) => timer::sleep(deadline.since(led.now().monotonic)).await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = led.alarm_is_stale.notified() => (),
            _ = appended, if alarm.watches_log => (),
            () = deadline => (),
        }
    }
}
