//! [`Leader`]: the task that sends a consumer's requests to one broker, so that a hung broker delays no other.
//!
//! A broker releases a session's records when its connection closes, but not when another session replaces it. So the
//! connection of a failed session stays open until its successor is there, and running jobs survive a timeout.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, ShareAcknowledgeResponse, ShareFetchResponse};
use tokio::sync::{mpsc, oneshot};

use super::Acknowledger;
use super::acknowledge::{Acknowledgement, Leftover, Leftovers, rejection_of};
use super::bundle::{self, Bundle, Outcomes};
use super::context::Context;
use super::session::{Fetch, Session};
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
            // Acknowledgements go first, unless the fetch can carry them.
            let mut bundles = Bundle::pack(acknowledgements);
            let carrier = last_fetch.as_ref().filter(|_| closing.is_none());
            let carried = bundles.pop_if(|last| carrier.is_some_and(|(fetch, _)| last.fits(fetch)));
            self.acknowledge(bundles).await;
            if let Some(reply) = closing {
                if let Some(session) = self.session {
                    session.close().await;
                }
                return drop(reply.send(Ok(())));
            }
            if let Some((fetch, reply)) = last_fetch {
                let undecided = self.fetch(fetch, carried.unwrap_or_default(), reply).await;
                self.acknowledge(undecided).await;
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

    /// Returns those of the `carried` acknowledgements that have no outcome yet.
    async fn fetch(&mut self, fetch: Fetch, mut carried: Bundle, mut reply: Reply<ShareFetchResponse>) -> Vec<Bundle> {
        let timeout = fetch.wait + self.context.request_timeout();
        let mut fetching = match self.open().await {
            Ok(_) if reply.is_closed() => return vec![carried],
            Ok(session) => Box::pin(within(timeout, session.fetch(fetch, &carried.batches()))),
            Err(error) => return finish(Err(error), carried, reply),
        };
        tokio::select! {
            biased;
            () = reply.closed() => {
                self.has_failed = true;
                self.context.scope.spawn(finish_late(Acknowledger(self.context.clone()), fetching, carried));
                Vec::new()
            }
            response = &mut fetching => {
                self.has_failed = response.is_err();
                finish(response, carried, reply)
            }
        }
    }

    /// Sends `bundles` in order, until each acknowledgement has its outcome.
    async fn acknowledge(&mut self, mut bundles: Vec<Bundle>) {
        bundles.reverse();
        while let Some(mut bundle) = bundles.pop() {
            let batches = bundle.batches();
            if !batches.is_empty() {
                let response = self.send(&batches).await;
                let outcomes = response.as_ref().map(bundle::acknowledged).map_err(rejection_of);
                bundles.extend(bundle.settle(&outcomes).into_iter().rev());
            }
        }
    }

    async fn send(&mut self, batches: &[Acknowledgement]) -> Result<ShareAcknowledgeResponse> {
        let timeout = self.context.request_timeout();
        let session = self.open().await?;
        let response = within(timeout, session.acknowledge(batches)).await;
        self.has_failed = response.is_err();
        response.inspect(|response| self.context.note_lock_duration(response.acquisition_lock_timeout_ms))
    }
}

/// The error of a request that a leader has not responded to in time.
pub(super) fn timed_out() -> Error {
    Error::TimedOut { awaited: "the partition's leader" }
}

async fn within<T>(timeout: Duration, request: impl Future<Output = Result<T>>) -> Result<T> {
    timer::timeout(timeout, request).await.map_err(|_| timed_out())?
}

/// Ends a fetch, and returns the acknowledgements that have no outcome yet. The others get theirs first, because a
/// released record may be back in the same response.
fn finish(response: Result<ShareFetchResponse>, carried: Bundle, reply: Reply<ShareFetchResponse>) -> Vec<Bundle> {
    let undecided = carried.settle(&outcomes_of(&response));
    drop(reply.send(response));
    undecided.into()
}

fn outcomes_of(response: &Result<ShareFetchResponse>) -> Outcomes {
    response.as_ref().map(bundle::carried).map_err(rejection_of)
}

/// Ends an abandoned fetch. Gives back any records that it still acquires, which would otherwise wait for the end of their locks.
async fn finish_late(
    acknowledger: Acknowledger,
    fetching: impl Future<Output = Result<ShareFetchResponse>>,
    carried: Bundle,
) {
    let response = fetching.await;
    for undecided in carried.settle(&outcomes_of(&response)) {
        // Their callers retry.
        undecided.settle(&Err(ErrorCode::RequestTimedOut.into()));
    }
    let Ok(response) = response else { return };
    let mut ranges = Leftovers::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            let acquired = data.acquired_records.iter().map(|it| (it.first_offset..=it.last_offset, Leftover::Unseen));
            ranges.insert((topic.topic_id, data.partition_index), acquired.collect());
        }
    }
    acknowledger.send_all(ranges).await;
}
