//! The task of one [`LeaderQueues`]: it loads them, and then writes their changes and keeps their deadlines until they
//! end.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_base::Lane;
use ottla_metadata::{AlterConfigs, ConfigChange, ConfigResource, DELETION_PAUSED, Image, ResourceChange};
use ottla_net::{TaskScope, timer};
use ottla_queue::{Malformed, PartitionQueues};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::leader::LeaderQueues;
use super::{Queues, adoption, dead_letters, policy_of, schedules, settings_of, status};
use crate::state_store::{StateLease, StoredState, leadership_ends};

/// The pause after a load of state that this version cannot read.
const MALFORMED_PAUSE: Duration = Duration::from_secs(60);

/// The longest time for which a load waits for the controller to pause deletion.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the task of `leader`.
pub(super) fn start(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    spawn_moving(host.scope.clone(), leader.thread.subscribe(), Box::pin(run(host.clone(), leader.clone())));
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
async fn run(host: Arc<Queues>, leader: Arc<LeaderQueues>) {
    let serve = async {
        let lease = load(&host, &leader).await;
        let replacement = lease.replacement(&leader.partition);
        tokio::select! {
            biased;
            () = write_changes(&leader, lease) => (),
            () = keep_alarms(&leader) => (),
            () = replacement => (),
            () = add_records(&host, &leader) => (),
            () = status::publish_statuses(&host, &leader) => (),
        }
    };
    tokio::select! {
        biased;
        () = host.scope.stopping() => (),
        () = leadership_ends(&leader.partition, leader.leader_epoch) => (),
        () = host.store.deletion() => host.was_fenced.notify_one(),
        () = serve => host.was_fenced.notify_one(),
    }
    let mut all = host.leaders.lock();
    if all.get(&leader.id()).is_some_and(|current| Arc::ptr_eq(current, &leader)) {
        all.remove(&leader.id());
    }
    drop(all);
    leader.on_ended();
}

async fn load(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) -> StateLease {
    loop {
        let (lease, state) = StateLease::load(&host.store, leader.id(), &leader.partition, leader.leader_epoch).await;
        match host.offload(Lane::Groups, leader, move |host, leader| decode(host, leader, &state)).await {
            Ok(queues) => {
                if lease.has_losses() && leader.partition.config().queue.retains_until_finished {
                    pause_deletion(host).await;
                }
                leader.may_lack_queues.store(lease.has_losses(), Ordering::Relaxed);
                leader.on_loaded(queues);
                return lease;
            }
            Err(error) => {
                let partition = leader.partition.topic_partition();
                tracing::error!(code = "queue-state-unavailable", %partition, %error, "failed to load queues");
                timer::sleep(MALFORMED_PAUSE).await;
            }
        }
    }
}

/// Only the replicas that have had a loss report it. Under a new one, retention would not wait for the lost queues.
async fn pause_deletion(host: &Queues) {
    if host.cluster.image().may_be_outdated() {
        return;
    }
    let changes = vec![ConfigChange { name: DELETION_PAUSED.to_owned(), value: Some(true.to_string()) }];
    let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
    // After an error, the next load tries again.
    let _ = host.controller.decide(AlterConfigs { resources, validate_only: false }, PAUSE_TIMEOUT).await;
}

fn decode(host: &Queues, leader: &LeaderQueues, state: &StoredState) -> Result<PartitionQueues, Malformed> {
    let partition = &leader.partition;
    let end_of_epoch = |epoch| {
        let found = partition.with_log(|log| log.end_offset_for_epoch(epoch));
        found.map_or(partition.log().log_end_offset(), |(_, end_offset)| end_offset)
    };
    let policy = |group_id: &str| policy_of(host, &settings_of(host, group_id), partition);
    PartitionQueues::load(state.entries(), leader.leader_epoch, policy, end_of_epoch, leader.now())
}

/// Returns when the lease is fenced.
async fn write_changes(leader: &LeaderQueues, mut lease: StateLease) {
    while lease.write(leader.begin_write()).await.is_ok() {
        leader.may_lack_queues.fetch_and(lease.has_losses(), Ordering::Relaxed);
        leader.on_written();
        leader.write_notify.notified().await;
    }
}

/// Writes dead letters and the jobs of schedules. In a mirrored partition, that is up to the source. Never returns.
async fn add_records(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let topic_id = leader.partition.topic_id();
    let is_promoted = move |image: &Image| image.topics.by_id(topic_id).is_some_and(|topic| !topic.is_mirrored());
    // The partition has its new writer before the image is published.
    host.cluster.published().satisfies(is_promoted).await;
    // The end of a promotion begins no leader epoch, so nothing else would wake the fetches.
    leader.on_promoted();

    tokio::join!(
        biased;
        dead_letters::write_dead_letters(host, leader),
        schedules::run_schedules(host, leader),
        Box::pin(adoption::adopt_letters(host, leader)),
    );
}

async fn keep_alarms(leader: &LeaderQueues) {
    loop {
        let appended = leader.partition.wait_for_high_watermark(leader.partition.high_watermark() + 1);
        let alarm = leader.on_alarm();
        let deadline = async {
            match alarm.deadline {
                Some(deadline) => timer::sleep(deadline.since(leader.now().monotonic)).await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = leader.alarm_notify.notified() => (),
            _ = appended, if alarm.watches_log => (),
            () = deadline => (),
        }
    }
}
