//! [`LeaderStream`]: the inbox of a stream that this broker leads, through which clients reach its task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset};
use ottla_coordinator::PartitionId;
use ottla_net::timer;
use ottla_replica::Partition;
use ottla_stream::{Command, Error, Outcome, Protocol};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

use super::watchers::Watcher;
use super::{Streams, driver, errors, rights, schemas};
use crate::fetch::wait_for_download;

/// The longest pause of work that waits for the bucket.
const BUCKET_PAUSE_MAX: Duration = Duration::from_millis(100);

/// Commands of one client for one stream.
#[derive(Clone)]
pub(super) struct Work {
    pub(super) commands: Vec<Command>,
    pub(super) protocol: Protocol,
    /// True for a MULTI, of which all commands run, with no others between them.
    pub(super) is_atomic: bool,
}

/// The durable result of [`Work`].
pub(super) struct Done {
    /// Those of the first commands; the others have not run.
    pub(super) outcomes: Vec<Outcome>,
    /// The work's share of the leader's time, for quotas.
    pub(super) took: Duration,
}

/// The reason that work has no result.
#[derive(Clone, Debug)]
pub(super) enum Fault {
    /// Nothing has run, and a later attempt may succeed.
    Unavailable,
    /// Nothing has run, and the client gets this error.
    Rejected(Error),
    /// The commands may have taken effect.
    Unknown,
}

/// Work, and the way to its client. If that is dropped, the outcome is unknown.
pub(super) struct Submitted {
    pub(super) work: Work,
    /// See [`ottla_stream::Job::confirmed_end`].
    pub(super) confirmed_end: Offset,
    /// See [`ottla_stream::Job::waited`].
    pub(super) waited: Duration,
    pub(super) reply: oneshot::Sender<Result<Reply, Fault>>,
}

/// The task's reply to [`Submitted`] work.
pub(super) enum Reply {
    Done(Done),
    /// The work needs records from the bucket. Its client waits for them, so that the task can serve the others.
    NotYet {
        work: Work,
        confirmed_end: Offset,
    },
}

/// A stream in one leader epoch.
pub(super) struct LeaderStream {
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,

    /// `None` once the task has ended.
    inbox: Mutex<Option<Inbox>>,
    pub(super) inbox_notify: Notify,
}

/// Every item has a client that waits for it, which bounds the lists.
#[derive(Default)]
struct Inbox {
    work: VecDeque<Submitted>,
    watchers: Vec<Watcher>,
    /// The first offset that the running round has appended.
    unconfirmed_from: Option<Offset>,
}

impl Work {
    /// Work that only finds out whether the stream is served.
    pub(super) fn none() -> Work {
        Work { commands: Vec::new(), protocol: Protocol::Resp2, is_atomic: false }
    }
}

impl Done {
    /// The result of work that has not reached the stream.
    pub(super) fn at_once(outcomes: Vec<Outcome>) -> Done {
        Done { outcomes, took: Duration::ZERO }
    }
}

impl LeaderStream {
    /// The stream of a partition that this broker leads. The first call in a leader epoch begins to load it.
    pub(super) fn open(streams: &Arc<Streams>, id: PartitionId) -> Result<Arc<LeaderStream>, Fault> {
        let partition = streams.partitions.get_by_id(id.0, id.1).map_err(|_| Fault::Unavailable)?;
        let mut all = streams.leaders.lock();
        let leader_epoch = partition.leader_epoch().map_err(|_| Fault::Unavailable)?;
        let is_current = |leader: &&Arc<LeaderStream>| {
            leader.leader_epoch == leader_epoch && Arc::ptr_eq(&leader.partition, &partition)
        };
        if let Some(leader) = all.get(&id).filter(is_current) {
            return Ok(leader.clone());
        }
        if streams.cluster.image().topics.by_id(id.0).is_none() {
            return Err(Fault::Unavailable);
        }
        let leader = Arc::new(LeaderStream {
            partition,
            leader_epoch,

            inbox: Mutex::new(Some(Inbox::default())),
            inbox_notify: Notify::new(),
        });
        all.insert(id, leader.clone());
        drop(all);
        // On the thread of its clients, the task takes the commands of all that are ready in one turn.
        streams.inter_broker.scope.spawn_on(&Handle::current(), driver::run(streams.clone(), leader.clone()));
        Ok(leader)
    }

    /// Runs `work`. The stream's task and the registry set the deadlines.
    pub(super) async fn run(&self, streams: &Streams, mut work: Work) -> Result<Done, Fault> {
        let read_only = match self.partition.check_writable() {
            Err(error @ ottla_replica::Error::Mirrored) => Some(errors::error_of(error)),
            // A promotion is under way, and the client waits for its end.
            Err(_) if work.commands.iter().any(rights::changes_entries) => return Err(Fault::Unavailable),
            _ => self.partition.config().rules.is_compacted.then(errors::compacted),
        };
        if let Some(error) = read_only {
            let check = |command: &Command| if rights::changes_entries(command) { Err(error.clone()) } else { Ok(()) };
            match rights::admit(&work.commands, work.is_atomic, check) {
                Ok(count) => work.commands.truncate(count),
                Err(outcomes) => return Ok(Done::at_once(outcomes)),
            }
        }
        if self.partition.validates_schemas() {
            match Box::pin(schemas::admit(&streams.registry, &*streams.workers, &self.partition, &work)).await {
                Ok(count) => work.commands.truncate(count),
                Err(outcomes) => return Ok(Done::at_once(outcomes)),
            }
        }

        let (reply, replied) = oneshot::channel();
        let visible_end = self.partition.last_stable_offset();
        self.post(|inbox| {
            let confirmed_end = visible_end.min(inbox.unconfirmed_from.unwrap_or(Offset::MAX));
            inbox.work.push_back(Submitted { work, confirmed_end, waited: Duration::ZERO, reply });
        })?;
        match replied.await.unwrap_or(Err(Fault::Unknown))? {
            Reply::Done(done) => Ok(done),
            Reply::NotYet { work, confirmed_end } => Box::pin(self.run_after_downloads(work, confirmed_end)).await,
        }
    }

    /// Repeats `work` until its records have come from the bucket, or the stream finds that it has waited long enough.
    async fn run_after_downloads(&self, work: Work, confirmed_end: Offset) -> Result<Done, Fault> {
        let began_at = timer::now();
        loop {
            let download = self.partition.wait_for_download();
            let (reply, replied) = oneshot::channel();
            let submitted = Submitted { work: work.clone(), confirmed_end, waited: began_at.elapsed(), reply };
            self.post(|inbox| inbox.work.push_back(submitted))?;
            if let Reply::Done(done) = replied.await.unwrap_or(Err(Fault::Unknown))? {
                return Ok(done);
            }

            match download {
                Some(download) => wait_for_download(download, timer::now() + BUCKET_PAUSE_MAX).await,
                None => timer::sleep(BUCKET_PAUSE_MAX).await,
            }
        }
    }

    /// Waits until `read` may find something, or the task ends. Has no deadline: the caller sets one.
    pub(super) async fn watch(&self, read: Command) -> Result<(), Fault> {
        let (wake, woken) = oneshot::channel();
        self.post(|inbox| inbox.watchers.push(Watcher { read, wake }))?;
        woken.await.map_err(|_| Fault::Unavailable)
    }

    pub(super) fn id(&self) -> PartitionId {
        (self.partition.topic_id(), self.partition.topic_partition().partition)
    }

    pub(super) fn is_current(&self) -> bool {
        self.partition.leader_epoch().is_ok_and(|leader_epoch| leader_epoch == self.leader_epoch)
    }

    /// Takes all work, in the order of its arrival.
    pub(super) fn take_work(&self) -> Vec<Submitted> {
        self.inbox.lock().iter_mut().flat_map(|inbox| inbox.work.drain(..)).collect()
    }

    /// Puts back `work` that was taken and has not run, ahead of what has arrived since.
    pub(super) fn put_back(&self, work: Vec<Submitted>) {
        if !work.is_empty() {
            // Only the task calls this, and so the inbox is open.
            let _ = self.post(|inbox| work.into_iter().rev().for_each(|submitted| inbox.work.push_front(submitted)));
        }
    }

    /// Notes the first offset that the running round has appended, or with `None` that the round is about to reply.
    pub(super) fn set_unconfirmed_from(&self, offset: Option<Offset>) {
        self.inbox.lock().iter_mut().for_each(|inbox| inbox.unconfirmed_from = offset);
    }

    /// Ends the loading. The waiting work may have arrived before this leader knew what its predecessor had confirmed.
    pub(super) fn on_loaded(&self) {
        let visible_end = self.partition.last_stable_offset();
        for submitted in self.inbox.lock().iter_mut().flat_map(|inbox| &mut inbox.work) {
            submitted.confirmed_end = visible_end;
        }
    }

    pub(super) fn take_watchers(&self) -> Vec<Watcher> {
        self.inbox.lock().as_mut().map(|inbox| std::mem::take(&mut inbox.watchers)).unwrap_or_default()
    }

    /// Ends the stream, so that the next command loads it again. Work that has not run gets `fault`.
    pub(super) fn close(self: &Arc<Self>, streams: &Streams, fault: &Fault) {
        let mut all = streams.leaders.lock();
        if all.get(&self.id()).is_some_and(|current| Arc::ptr_eq(current, self)) {
            all.remove(&self.id());
        }
        drop(all);
        let inbox = self.inbox.lock().take().unwrap_or_default();
        inbox.work.into_iter().for_each(|submitted| submitted.answer(Err(fault.clone())));
    }

    fn post(&self, add: impl FnOnce(&mut Inbox)) -> Result<(), Fault> {
        self.inbox.lock().as_mut().map(add).ok_or(Fault::Unavailable)?;
        self.inbox_notify.notify_one();
        Ok(())
    }
}

impl Submitted {
    pub(super) fn answer(self, result: Result<Done, Fault>) {
        // The client may be gone.
        let _ = self.reply.send(result.map(Reply::Done));
    }

    /// Gives the work back to its client, which waits for the bucket.
    pub(super) fn postpone(self) {
        let _ = self.reply.send(Ok(Reply::NotYet { work: self.work, confirmed_end: self.confirmed_end }));
    }
}

/// If appends to `partition` need the last ID of its stream, waits until that is loaded, or has failed to load.
pub async fn await_load(streams: &Arc<Streams>, partition: &Partition) {
    if partition.config().is_stream
        && let Ok(leader) = LeaderStream::open(streams, (partition.topic_id(), partition.topic_partition().partition))
    {
        // The caller's next append finds out which.
        let _ = leader.run(streams, Work::none()).await;
    }
}
