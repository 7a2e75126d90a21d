//! [`HostedShard`]: a shard with its lock, its timer and its parked requests.
//!
//! ```text
//!   lead ──► loading (a job on the workers) ──► loaded: operations and deadlines, one at a time ──► ended
//!               └──► failed: loaded again after a pause
//! ```
//!
//! Clients get the reply to an operation only from [`HostedShard::acknowledged`]: once the high watermark has passed all records that the
//! shard had applied by then, and while the node still leads in the same epoch. Nothing is awaited under the lock.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Entropy, Instant, Lane, LeaderEpoch, Offset, TopicPartition, Workers};
use ottla_coordinator::{Completion, Config, Error, LoadReport, Now, Outcome, ParkedReply, Shard, Ticket};
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_replica::Partition;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{oneshot, watch};

use super::writer::ReplicaWriter;

/// Time for which a member is kept waiting if its join or assignment could not be recorded, as on a full disk. Clients then look for the
/// coordinator, which is this node again. Without the pause some would try again thousands of times a second.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// The pause after a load that has failed. It doubles with each further one, up to [`RELOAD_PAUSE_MAX`].
const RELOAD_PAUSE_MIN: Duration = Duration::from_secs(1);
const RELOAD_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A reply that no client may see before the high watermark has reached `wait_for`.
#[derive(Debug)]
pub(crate) struct Unacknowledged<R> {
    reply: R,
    wait_for: Offset,
}

impl<R> Unacknowledged<R> {
    /// Takes the reply. The caller has checked [`HostedShard::is_acknowledged`].
    pub(super) fn into_inner(self) -> R {
        self.reply
    }
}

/// A shard that this node hosts for one leader epoch of its partition.
pub(crate) struct HostedShard {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    clock: Arc<dyn Clock>,
    /// The longest time that a reply waits for the high watermark (`offsets.commit.timeout.ms`).
    acknowledgement_timeout: Duration,
    state: Mutex<State>,
    /// The shard's next deadline, for its timer. `None` while the shard loads and once it has ended.
    deadline: watch::Sender<Option<Instant>>,
    is_loading: watch::Sender<bool>,
}

enum State {
    /// The shard is being loaded. Holds the partitions that were deleted meanwhile.
    Loading(Vec<TopicPartition>),
    /// A load has failed, and is repeated. Holds the partitions that were deleted since the first one began.
    Failed(Vec<TopicPartition>),
    Loaded(Box<Running>),
    /// The node has ceased to lead the partition.
    Ended,
}

/// A loaded shard, with the senders that deliver the replies to its parked requests.
struct Running {
    shard: Shard<ReplicaWriter>,
    parked: BTreeMap<Ticket, oneshot::Sender<Unacknowledged<ParkedReply>>>,
}

impl HostedShard {
    /// The shard of `partition`, which this node leads in `leader_epoch`. It begins to load with [`HostedShard::run`].
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        clock: Arc<dyn Clock>,
        acknowledgement_timeout: Duration,
    ) -> HostedShard {
        let state = Mutex::new(State::Loading(Vec::new()));
        let (deadline, is_loading) = (watch::Sender::new(None), watch::Sender::new(true));
        HostedShard { partition, leader_epoch, clock, acknowledgement_timeout, state, deadline, is_loading }
    }

    /// The leader epoch for which the shard is hosted.
    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Loads the shard, and then runs what is due at its deadlines, until the shard ends.
    pub(super) async fn run(
        self: Arc<Self>,
        config: Config,
        entropy: Arc<dyn Entropy>,
        workers: Arc<dyn Workers>,
        read_bytes_max: usize,
    ) {
        let mut deadline = self.deadline.subscribe();
        let mut pause = RELOAD_PAUSE_MIN;
        loop {
            let (hosted, config, entropy) = (self.clone(), config.clone(), entropy.clone());
            let load = move || hosted.load(config, entropy, read_bytes_max);
            let has_failed = offload(&*workers, Lane::Background, load).await;
            // Only its end changes the deadline of a shard that is not loaded.
            if !has_failed || timer::timeout(pause, deadline.changed()).await.is_ok() {
                break;
            }
            pause = (pause * 2).min(RELOAD_PAUSE_MAX);
        }
        loop {
            let next = *deadline.borrow_and_update();
            let Some(next) = next else { return };
            let wait = next.since(self.clock.now());
            tokio::select! {
                biased;
                changed = deadline.changed() => changed.expect("this task holds the sender"),
                // The work at a deadline may append records. A worker does it, so that a disk that hangs does not block this thread.
                () = timer::sleep(wait) => {
                    let hosted = self.clone();
                    offload(&*workers, Lane::Groups, move || hosted.on_time()).await;
                }
            }
        }
    }

    /// Returns true if the load has failed and must be repeated.
    fn load(&self, config: Config, entropy: Arc<dyn Entropy>, read_bytes_max: usize) -> bool {
        let partition = self.partition.topic_partition();
        let writer = ReplicaWriter::new(self.partition.clone(), self.clock.clone(), read_bytes_max);
        let began_at = self.clock.now();
        let loaded = Shard::load(writer, self.leader_epoch, config, entropy, || Now::of(&*self.clock));
        let mut state = self.state.lock();
        let (State::Loading(deleted) | State::Failed(deleted)) = &mut *state else { return false };
        let deleted = std::mem::take(deleted);
        match loaded {
            Ok((shard, LoadReport { record_count, group_count, skipped_count, skipped })) => {
                let took = self.clock.now().since(began_at);
                if record_count > 0 {
                    tracing::info!(%partition, groups = group_count, records = record_count, took_ms = took.as_millis(), "groups loaded");
                }
                if let Some(first) = skipped.first() {
                    tracing::warn!(%partition, records = skipped_count, ?first, "records that mean nothing here were skipped");
                }
                self.deadline.send_replace(Some(shard.next_deadline()));
                *state = State::Loaded(Box::new(Running { shard, parked: BTreeMap::new() }));
            }
            Err(error) => {
                tracing::error!(%partition, %error, "groups cannot be loaded: they have no coordinator until a later attempt succeeds");
                *state = State::Failed(deleted);
                self.is_loading.send_replace(false);
                return true;
            }
        }
        drop(state);
        self.is_loading.send_replace(false);
        if !deleted.is_empty() {
            self.forget_partitions(&deleted);
        }
        false
    }

    /// Waits until the shard is loaded, has failed to load, or has ended. Has no deadline: the caller sets one.
    pub(crate) async fn loaded(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self.is_loading.subscribe().wait_for(|is_loading| !is_loading).await;
    }

    /// Runs `operation` on the shard. Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) fn execute<R>(
        &self,
        operation: impl FnOnce(&mut Shard<ReplicaWriter>, Now) -> Outcome<R>,
    ) -> Result<Unacknowledged<R>, ErrorCode> {
        self.run_operation(|running, now| operation(&mut running.shard, now))
    }

    /// Runs `operation`, whose reply comes when a later operation completes its ticket. [`HostedShard::completed`] waits for that. Errors:
    /// as [`HostedShard::execute`].
    pub(crate) fn park(
        &self,
        operation: impl FnOnce(&mut Shard<ReplicaWriter>, Now) -> Outcome<Ticket>,
    ) -> Result<oneshot::Receiver<Unacknowledged<ParkedReply>>, ErrorCode> {
        let parked = self.run_operation(|running, now| {
            let Outcome { response: ticket, completions, wait_for } = operation(&mut running.shard, now);
            let (sender, receiver) = oneshot::channel();
            running.parked.insert(ticket, sender);
            Outcome { response: receiver, completions, wait_for }
        });
        parked.map(|parked| parked.reply)
    }

    fn run_operation<R>(
        &self,
        operation: impl FnOnce(&mut Running, Now) -> Outcome<R>,
    ) -> Result<Unacknowledged<R>, ErrorCode> {
        let mut state = self.state.lock();
        let running = running(&mut state)?;
        let Outcome { response, completions, wait_for } = operation(running, Now::of(&*self.clock));
        running.complete(completions, wait_for);
        let deadline = running.shard.next_deadline();
        // The timer needs to know only of an earlier deadline. A later one it finds by itself when it fires.
        self.deadline.send_if_modified(|known| {
            let is_nearer = known.is_none_or(|known| deadline < known);
            if is_nearer {
                *known = Some(deadline);
            }
            is_nearer
        });
        Ok(Unacknowledged { reply: response, wait_for })
    }

    /// Reads the shard. `None` if it is not loaded, or if its lock is not free within `wait_max`.
    pub(super) fn inspect<R>(&self, wait_max: Duration, read: impl FnOnce(&Shard<ReplicaWriter>) -> R) -> Option<R> {
        match &*self.state.try_lock_for(wait_max)? {
            State::Loaded(running) => Some(read(&running.shard)),
            State::Loading(_) | State::Failed(_) | State::Ended => None,
        }
    }

    fn on_time(&self) {
        let mut state = self.state.lock();
        if let Ok(running) = running(&mut state) {
            let Outcome { completions, wait_for, .. } = running.shard.on_time(Now::of(&*self.clock));
            running.complete(completions, wait_for);
            self.deadline.send_replace(Some(running.shard.next_deadline()));
        }
    }

    /// Deletes the committed offsets of `partitions`, which are deleted. While the shard loads, that is postponed until it is loaded.
    pub(super) fn forget_partitions(&self, partitions: &[TopicPartition]) {
        if let State::Loading(deleted) | State::Failed(deleted) = &mut *self.state.lock() {
            return deleted.extend_from_slice(partitions);
        }
        // An error of `execute` itself means that the shard has ended and has no offsets.
        if let Ok(Unacknowledged { reply: Err(error), .. }) =
            self.execute(|shard, now| shard.forget_partitions(partitions, now))
        {
            let partition = self.partition.topic_partition();
            tracing::warn!(%partition, %error, "the offsets of a deleted topic stay until they expire");
        }
    }

    /// Ends the shard, because the node has ceased to lead the partition or stops. Every parked request gets its reply.
    pub(super) fn resign(&self) {
        let state = std::mem::replace(&mut *self.state.lock(), State::Ended);
        self.deadline.send_replace(None);
        self.is_loading.send_replace(false);
        if let State::Loaded(running) = state {
            let Running { shard, mut parked } = *running;
            complete(&mut parked, shard.resign(), Offset::ZERO);
        }
    }

    /// Returns true if clients may see `reply` now: the high watermark has reached its offset, and the node still leads.
    pub(crate) fn is_acknowledged<R>(&self, reply: &Unacknowledged<R>) -> bool {
        self.partition.high_watermark() >= reply.wait_for && self.leads()
    }

    /// Waits until clients may see `reply`, and returns it. Errors: NOT_COORDINATOR if the node has ceased to lead; as in Kafka,
    /// COORDINATOR_NOT_AVAILABLE after `offsets.commit.timeout.ms`.
    pub(crate) async fn acknowledged<R>(&self, reply: Unacknowledged<R>) -> Result<R, ErrorCode> {
        let deadline = timer::now() + self.acknowledgement_timeout;
        loop {
            // The wait is created before the checks, so that it does not miss an interruption between them and the await.
            let wait = self.partition.wait_for_high_watermark(reply.wait_for);
            if !self.leads() {
                return Err(ErrorCode::NotCoordinator);
            }
            if self.partition.high_watermark() >= reply.wait_for {
                return Ok(reply.reply);
            }
            if timer::timeout(deadline.duration_since(timer::now()), wait).await.is_err() {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
        }
    }

    /// Waits until a parked request is completed and clients may see its reply. The shard's deadlines bound the wait for the completion.
    /// Errors: as [`HostedShard::acknowledged`]. A reply that says that nothing could be recorded comes after [`REFUSAL_PAUSE`].
    pub(crate) async fn completed(
        &self,
        parked: oneshot::Receiver<Unacknowledged<ParkedReply>>,
    ) -> Result<ParkedReply, ErrorCode> {
        let reply = self.acknowledged(parked.await.map_err(|_| ErrorCode::NotCoordinator)?).await?;
        if let ParkedReply::Join(Err(Error::Append(_))) | ParkedReply::Sync(Err(Error::Append(_))) = &reply {
            timer::sleep(REFUSAL_PAUSE).await;
        }
        Ok(reply)
    }

    fn leads(&self) -> bool {
        self.partition.leader_epoch().is_ok_and(|epoch| epoch == self.leader_epoch)
    }
}

impl Running {
    fn complete(&mut self, completions: Vec<Completion>, wait_for: Offset) {
        complete(&mut self.parked, completions, wait_for);
    }
}

fn running<'a>(state: &'a mut MutexGuard<'_, State>) -> Result<&'a mut Running, ErrorCode> {
    match &mut **state {
        State::Loading(_) => Err(ErrorCode::CoordinatorLoadInProgress),
        State::Loaded(running) => Ok(running),
        State::Failed(_) | State::Ended => Err(ErrorCode::NotCoordinator),
    }
}

fn complete(
    parked: &mut BTreeMap<Ticket, oneshot::Sender<Unacknowledged<ParkedReply>>>,
    completions: Vec<Completion>,
    wait_for: Offset,
) {
    for Completion { ticket, reply } in completions {
        let sender = parked.remove(&ticket).expect("a ticket is completed once");
        // The receiver is gone if the connection has ended.
        let _ = sender.send(Unacknowledged { reply, wait_for });
    }
}

impl fmt::Debug for HostedShard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Hosted({} in epoch {})", self.partition.topic_partition(), self.leader_epoch)
    }
}
