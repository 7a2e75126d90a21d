//! [`Hosted`]: a shard of either kind, with its lock and its timer.
//!
//! ```text
//!   lead ──► loading (a job on the workers) ──► loaded: operations and deadlines, one at a time ──► ended
//!               └──► failed: loaded again after a pause
//! ```
//!
//! Clients get the reply to an operation only by way of the shard's [`Leadership`]. Nothing is awaited under the lock.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Instant, Lane, Workers};
use ottla_coordinator::{DeletedPartition, LoadError, LoadReport, Now};
use ottla_net::{Backoff, offload, timer};
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Leadership;

/// The pause after a load that has failed. It doubles with each further one, up to [`RELOAD_PAUSE_MAX`].
const RELOAD_PAUSE_MIN: Duration = Duration::from_secs(1);
const RELOAD_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A loaded shard, with the requests that wait for it.
pub trait Coordinator: Send + Sized + 'static {
    /// The topic whose partitions hold the shards.
    const TOPIC: &'static str;

    /// The settings and seams that all shards of a node have in common.
    type Shared: fmt::Debug + Send + Sync + 'static;

    /// Reads the partition's whole log.
    fn load(
        shared: &Self::Shared,
        leadership: &Leadership,
        clock: &Arc<dyn Clock>,
    ) -> Result<(Self, LoadReport), LoadError>;

    /// The time at which [`Coordinator::on_time`] has to be called next. Every operation may change it.
    fn next_deadline(&self) -> Instant;

    /// Handles the deadlines that have passed.
    fn on_time(&mut self, now: Now);

    /// Drops what the shard keeps of `partitions`, which are deleted.
    fn forget_partitions(&mut self, partitions: &[DeletedPartition], now: Now);

    /// Ends the shard. Every request that waits for it gets its reply.
    fn resign(self);
}

/// A shard that this node hosts for one leader epoch of its partition.
pub struct Hosted<C> {
    leadership: Leadership,
    clock: Arc<dyn Clock>,
    state: Mutex<State<C>>,
    /// The shard's next deadline, for its timer. `None` while the shard loads and once it has ended.
    deadline: watch::Sender<Option<Instant>>,
    is_loading: watch::Sender<bool>,
}

enum State<C> {
    /// The shard is being loaded. Holds the partitions that were deleted meanwhile.
    Loading(Vec<DeletedPartition>),
    /// A load has failed, and is repeated. Holds the partitions that were deleted since the first one began.
    Failed(Vec<DeletedPartition>),
    Loaded(Box<C>),
    /// The node has ceased to lead the partition.
    Ended,
}

impl<C: Coordinator> Hosted<C> {
    /// A shard that begins to load with [`Hosted::run`].
    pub(super) fn new(leadership: Leadership, clock: Arc<dyn Clock>) -> Hosted<C> {
        let state = Mutex::new(State::Loading(Vec::new()));
        let deadline = watch::Sender::new(None);
        let is_loading = watch::Sender::new(true);
        Hosted { leadership, clock, state, deadline, is_loading }
    }

    /// The leadership for which the shard is hosted.
    pub fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    /// Loads the shard, and then runs what is due at its deadlines, until the shard ends.
    pub async fn run(self: Arc<Self>, shared: Arc<C::Shared>, workers: Arc<dyn Workers>) {
        let mut deadline = self.deadline.subscribe();
        let backoff = Backoff::new(RELOAD_PAUSE_MIN, RELOAD_PAUSE_MAX);
        for failures in 0.. {
            let hosted = self.clone();
            let shared = shared.clone();
            let has_failed = offload(&*workers, Lane::Background, move || hosted.load(&shared)).await;
            // Only its end changes the deadline of a shard that is not loaded.
            if !has_failed || timer::timeout(backoff.delay_after(failures), deadline.changed()).await.is_ok() {
                break;
            }
        }
        loop {
            let next = *deadline.borrow_and_update();
            let Some(next) = next else { return };
            let wait = next.since(self.clock.now());
            tokio::select! {
                biased;
                changed = deadline.changed() => changed.expect("this task holds the sender"),
                // The work at a deadline may append records. A worker does it, so that a disk that hangs does not block
                // this thread.
                () = timer::sleep(wait) => {
                    let hosted = self.clone();
                    offload(&*workers, Lane::Groups, move || hosted.on_time()).await;
                }
            }
        }
    }

    /// Returns true if the load has failed and must be repeated.
    fn load(&self, shared: &C::Shared) -> bool {
        let partition = self.leadership.partition.topic_partition();
        let began_at = self.clock.now();
        let loaded = C::load(shared, &self.leadership, &self.clock);
        let mut state = self.state.lock();
        let (State::Loading(deleted) | State::Failed(deleted)) = &mut *state else { return false };
        let deleted = std::mem::take(deleted);
        let has_failed = loaded.is_err();
        *state = match loaded {
            Ok((mut coordinator, LoadReport { record_count, skipped_count, skipped })) => {
                let took = self.clock.now().since(began_at);
                if record_count > 0 {
                    tracing::info!(
                        %partition,
                        records = record_count,
                        took_ms = took.as_millis(),
                        "loaded coordinator state"
                    );
                }
                if let Some(first) = skipped.first() {
                    tracing::warn!(
                        code = "coordinator-records-skipped",
                        %partition,
                        records = skipped_count,
                        first = format!("offset {}: {}", first.offset, first.reason),
                        "skipped unknown records while loading coordinator state"
                    );
                }
                if !deleted.is_empty() {
                    coordinator.forget_partitions(&deleted, Now::of(&*self.clock));
                }
                self.deadline.send_replace(Some(coordinator.next_deadline()));
                State::Loaded(Box::new(coordinator))
            }
            Err(error) => {
                tracing::error!(
                    code = "coordinator-load-failed",
                    %partition,
                    %error,
                    "failed to load coordinator state; retrying"
                );
                State::Failed(deleted)
            }
        };
        drop(state);
        self.is_loading.send_replace(false);
        has_failed
    }

    /// Waits until the shard is loaded, has failed to load, or has ended. Has no deadline: the caller sets one.
    pub async fn loaded(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self.is_loading.subscribe().wait_for(|is_loading| !is_loading).await;
    }

    /// Runs `operation` under the shard's lock. Errors: COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub fn operate<R>(&self, operation: impl FnOnce(&mut C, Now) -> R) -> Result<R, ErrorCode> {
        let mut state = self.state.lock();
        let coordinator = match &mut *state {
            State::Loaded(coordinator) => coordinator,
            State::Loading(_) => return Err(ErrorCode::CoordinatorLoadInProgress),
            State::Failed(_) | State::Ended => return Err(ErrorCode::NotCoordinator),
        };
        let result = operation(coordinator, Now::of(&*self.clock));
        let deadline = coordinator.next_deadline();
        // The timer needs to know only of an earlier deadline. A later one it finds by itself when it fires.
        self.deadline.send_if_modified(|known| {
            let is_nearer = known.is_none_or(|known| deadline < known);
            if is_nearer {
                *known = Some(deadline);
            }
            is_nearer
        });
        Ok(result)
    }

    /// Reads the shard. `None` if it is not loaded, or if its lock is not free within `wait_max`.
    pub fn inspect<R>(&self, wait_max: Duration, read: impl FnOnce(&C) -> R) -> Option<R> {
        match &*self.state.try_lock_for(wait_max)? {
            State::Loaded(coordinator) => Some(read(coordinator)),
            State::Loading(_) | State::Failed(_) | State::Ended => None,
        }
    }

    fn on_time(&self) {
        if let State::Loaded(coordinator) = &mut *self.state.lock() {
            coordinator.on_time(Now::of(&*self.clock));
            self.deadline.send_replace(Some(coordinator.next_deadline()));
        }
    }

    /// Tells the shard that `partitions` are deleted. While it loads, that is postponed until it is loaded.
    pub(super) fn forget_partitions(&self, partitions: &[DeletedPartition]) {
        if let State::Loading(deleted) | State::Failed(deleted) = &mut *self.state.lock() {
            return deleted.extend_from_slice(partitions);
        }
        // An error means that the shard has ended.
        let _ = self.operate(|coordinator, now| coordinator.forget_partitions(partitions, now));
    }

    /// Ends the shard, because the node has ceased to lead the partition or stops.
    pub(super) fn resign(&self) {
        let state = std::mem::replace(&mut *self.state.lock(), State::Ended);
        self.deadline.send_replace(None);
        self.is_loading.send_replace(false);
        if let State::Loaded(coordinator) = state {
            coordinator.resign();
        }
    }
}

impl<C> fmt::Debug for Hosted<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Leadership { partition, leader_epoch, .. } = &self.leadership;
        write!(f, "Hosted({} in epoch {leader_epoch})", partition.topic_partition())
    }
}
