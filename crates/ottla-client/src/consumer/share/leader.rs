//! [`Leader`]: the task that sends a consumer's requests to one broker, so that a hung broker delays no other.
//!
//! A broker releases a session's records when its connection closes, but not when another session replaces it. So the
//! connection of a failed session stays open until its successor is there, and running jobs survive a timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, ShareFetchResponse};
use ottla_protocol::share::LockTimeout;
use tokio::sync::{mpsc, oneshot};

use super::acknowledge::{Acknowledgement, rejection_of};
use super::context::Context;
use super::session::{Fetch, Ranges, Session};
use super::{AcknowledgeType, Acknowledger, PartitionId};
use crate::{Error, Rejection, Result};

/// The most commands that wait for the task, and so the most acknowledgements of a request.
const COMMANDS_MAX: usize = 1000;

/// The handle of a broker's task.
#[derive(Debug, Clone)]
pub(super) struct Leader(mpsc::Sender<Command>);

type Reply<T> = oneshot::Sender<Result<T>>;

#[derive(Debug)]
enum Command {
    Open(Reply<()>),
    Fetch(Fetch, Reply<ShareFetchResponse>),
    Acknowledge(Acknowledgement, Reply<()>),
    Close(Reply<()>),
}

struct Task {
    context: Arc<Context>,
    broker_id: BrokerId,
    session: Option<Session>,
    /// True if the session's last request has failed or was abandoned, which leaves its epoch unknown.
    has_failed: bool,
}

impl Leader {
    pub(super) fn start(context: &Arc<Context>, broker_id: BrokerId) -> Leader {
        let (sender, commands) = mpsc::channel(COMMANDS_MAX);
        context
            .scope
            .spawn(Task { context: context.clone(), broker_id, session: None, has_failed: false }.run(commands));
        Leader(sender)
    }

    /// Opens a session, unless there is a usable one. That cancels an abandoned fetch, whose records lose no attempt.
    pub(super) async fn open(self) -> Result<()> {
        self.call(Command::Open).await
    }

    /// Acquires records. Dropping the future abandons the fetch. Errors of partitions are in the response.
    pub(super) async fn fetch(&self, fetch: Fetch) -> Result<ShareFetchResponse> {
        self.call(|reply| Command::Fetch(fetch, reply)).await
    }

    /// Sends `acknowledgement` once, together with the others that are waiting.
    pub(super) async fn acknowledge(&self, acknowledgement: Acknowledgement) -> Result<()> {
        self.call(|reply| Command::Acknowledge(acknowledgement, reply)).await
    }

    /// Has the broker release the consumer's records.
    pub(super) async fn close(self) {
        let _ = self.call(Command::Close).await;
    }

    async fn call<T>(&self, command: impl FnOnce(Reply<T>) -> Command) -> Result<T> {
        let (reply, outcome) = oneshot::channel();
        // If the task has ended, `reply` is dropped.
        let _ = self.0.send(command(reply)).await;
        outcome.await.unwrap_or_else(|_| Err(Error::Rejected(ErrorCode::ShareSessionNotFound.into())))
    }
}

impl Task {
    async fn run(mut self, mut receiver: mpsc::Receiver<Command>) {
        let mut commands = Vec::new();
        while receiver.recv_many(&mut commands, COMMANDS_MAX).await > 0 {
            // Acknowledgements go first, because a fetch may wait.
            let mut acknowledgements = Vec::new();
            let mut last_fetch = None;
            let mut closing = None;
            for command in commands.drain(..) {
                match command {
                    Command::Open(reply) => drop(reply.send(self.open().await.map(drop))),
                    Command::Fetch(fetch, reply) => last_fetch = Some((fetch, reply)),
                    Command::Acknowledge(acknowledgement, reply) => acknowledgements.push((acknowledgement, reply)),
                    Command::Close(reply) => closing = Some(reply),
                }
            }
            self.acknowledge(acknowledgements).await;
            if let Some(reply) = closing {
                if let Some(session) = self.session {
                    session.close().await;
                }
                return drop(reply.send(Ok(())));
            }
            if let Some((fetch, reply)) = last_fetch {
                self.fetch(fetch, reply).await;
            }
        }
    }

    async fn open(&mut self) -> Result<&mut Session> {
        if self.has_failed || !self.session.as_ref().is_some_and(Session::is_connected) {
            let Context { cluster, identity, .. } = &*self.context;
            let endpoint = cluster.endpoint(self.broker_id).ok_or(Rejection::from(ErrorCode::LeaderNotAvailable))?;
            let opening =
                async { Session::open(cluster.dedicated_connection(&endpoint).await?, identity.clone()).await };
            self.session = Some(within(self.context.request_timeout(), opening).await?);
            self.has_failed = false;
        }
        Ok(self.session.as_mut().expect("it has been opened"))
    }

    async fn fetch(&mut self, fetch: Fetch, mut reply: Reply<ShareFetchResponse>) {
        let timeout = fetch.wait + self.context.request_timeout();
        let mut fetching = match self.open().await {
            Ok(_) if reply.is_closed() => return,
            Ok(session) => Box::pin(within(timeout, session.fetch(fetch))),
            Err(error) => return drop(reply.send(Err(error))),
        };
        tokio::select! {
            biased;
            () = reply.closed() => {
                self.has_failed = true;
                self.context.scope.spawn(release_late(Acknowledger(self.context.clone()), fetching));
            }
            response = &mut fetching => {
                self.has_failed = response.is_err();
                drop(reply.send(response));
            }
        }
    }

    /// A partition's acknowledgements fail together, so one lost lock would fail the records that the consumer does
    /// hold. Those are found by halving.
    async fn acknowledge(&mut self, mut all: Vec<(Acknowledgement, Reply<()>)>) {
        all.sort_by_key(|(it, _)| (it.partition, *it.offsets.start()));
        let mut batches = vec![all];
        while let Some(mut batch) = batches.pop() {
            batch.retain(|(_, reply)| !reply.is_closed());
            if batch.is_empty() {
                continue;
            }
            let ranges = ranges(batch.iter().map(|(it, _)| it));
            let rejections = self.send(&ranges).await.map_err(rejection_of);
            let is_single = batch.len() == 1;
            let mut undecided = Vec::new();
            for (acknowledgement, reply) in batch {
                let rejection = rejections.as_ref().map_or_else(Some, |all| all.get(&acknowledgement.partition));
                match rejection.and_then(Rejection::code) {
                    Some(ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest) if !is_single => {
                        undecided.push((acknowledgement, reply));
                    }
                    _ => drop(reply.send(rejection.map_or(Ok(()), |rejection| Err(rejection.clone().into())))),
                }
            }
            batches.push(undecided.split_off(undecided.len() / 2));
            batches.push(undecided);
        }
    }

    /// Returns the errors of single partitions.
    async fn send(&mut self, ranges: &Ranges) -> Result<BTreeMap<PartitionId, Rejection>> {
        let timeout = self.context.request_timeout();
        let session = self.open().await?;
        let response = within(timeout, session.acknowledge(ranges)).await;
        self.has_failed = response.is_err();
        let response = response?;
        self.context.note_lock_duration(response.acquisition_lock_timeout_ms());
        let mut missing = BTreeSet::from_iter(ranges.keys().copied());
        let mut rejections = BTreeMap::new();
        for topic in &response.responses {
            for data in &topic.partitions {
                let partition = (topic.topic_id, data.partition_index);
                missing.remove(&partition);
                rejections
                    .extend(Rejection::of(data.error_code, data.error_message.as_ref()).map(|it| (partition, it)));
            }
        }
        rejections.extend(missing.into_iter().map(|partition| (partition, ErrorCode::UnknownServerError.into())));
        Ok(rejections)
    }
}

/// The error of a request that a leader has not responded to in time.
pub(super) fn timed_out() -> Error {
    Error::TimedOut { awaited: "the partition's leader" }
}

async fn within<T>(timeout: Duration, request: impl Future<Output = Result<T>>) -> Result<T> {
    timer::timeout(timeout, request).await.map_err(|_| timed_out())?
}

/// Releases any records that an abandoned fetch still acquires. They would otherwise wait for the end of their locks.
async fn release_late(acknowledger: Acknowledger, fetching: impl Future<Output = Result<ShareFetchResponse>>) {
    let Ok(response) = fetching.await else { return };
    let code = AcknowledgeType::Release.code();
    let mut ranges = Ranges::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            let acquired = data.acquired_records.iter().map(|it| (it.first_offset..=it.last_offset, code));
            ranges.insert((topic.topic_id, data.partition_index), acquired.collect());
        }
    }
    acknowledger.send_all(ranges).await;
}

/// Joins the neighbours of one type among `acknowledgements`, which ascend.
fn ranges<'a>(acknowledgements: impl Iterator<Item = &'a Acknowledgement>) -> Ranges {
    let mut by_partition = Ranges::new();
    for Acknowledgement { partition, offsets, code } in acknowledgements {
        let ranges = by_partition.entry(*partition).or_default();
        match ranges.last_mut() {
            Some((last, last_code)) if last_code == code && last.end().checked_add(1) == Some(*offsets.start()) => {
                *last = *last.start()..=*offsets.end();
            }
            _ => ranges.push((offsets.clone(), *code)),
        }
    }
    by_partition
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::Uuid;

    use super::*;

    #[test]
    fn neighbours_of_one_type_are_one_range() {
        let partition = (Uuid::nil(), 0);
        let one = |(offset, code)| Acknowledgement { partition, offsets: offset..=offset, code };
        let all = [(3, 1), (4, 1), (5, 4), (6, 1), (8, 1)].map(one);
        assert_eq!(ranges(all.iter())[&partition], [(3..=4, 1), (5..=5, 4), (6..=6, 1), (8..=8, 1)]);
    }
}
