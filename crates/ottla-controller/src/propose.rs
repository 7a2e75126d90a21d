//! Decides requests and proposes the decisions, one proposal in flight.
//!
//! ```text
//! requests --> [queue] --> batch --> decide on image, image + 1, image + 2.. --> one entry --> commit --> apply --> answer all
//!                            ^                                                                      |
//!                            '----------------------- decided on a stale image --------------------'
//! ```
//!
//! An entry names the image that it was decided on, and does nothing if it is applied to any other. So nothing is speculative: after a
//! change of leader, or a proposal whose outcome is unknown, the requests are decided again. Requests are answered only after apply.
//!
//! A change that is too large for one entry is proposed in fragments, each on the image with the one before it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use ottla_base::{Entropy, Lane, Offset, Uuid, Workers};
use ottla_metadata::{
    Bootstrap, Context, Decide, Defaults, FragmentRecord, Image, Migrate, RECORDS_PER_REQUEST_MAX, Record, TermRecord,
    encode_records,
};
use ottla_net::timer;
use ottla_storage::Ballast;
use tokio::sync::{mpsc, oneshot, watch};

use crate::handle::broker_id;
use crate::quorum::transfer::hand_over;
use crate::raft::job;
use crate::raft::types::{ApplyOutcome, Proposal, Raft, TypeConfig};
use crate::start::voters;
use crate::{Error, Options};

/// Number of requests that may wait to be decided. Further callers wait for room.
pub(crate) const QUEUE_MAX: usize = 1024;

/// Size of an entry, in bytes, at which no further request is decided for it. The last request may exceed it by its own records.
const ENTRY_BYTES_MAX: usize = FragmentRecord::BYTES_MAX / 2;

/// The bounds of the pause between two attempts to give up the active role because the disk is full. It doubles with each attempt.
const HAND_OVER_PAUSE_MIN: Duration = Duration::from_millis(500);
const HAND_OVER_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A request that waits for its response.
pub(crate) trait PendingRequest: Send {
    /// Decides the request and keeps the response. May be called again on a newer image.
    fn decide(&mut self, context: &Context<'_>) -> Vec<Record>;

    /// See [`Decide::is_slow`].
    fn is_slow(&self) -> bool;

    /// Sends the response, because the decision's records are applied.
    fn answer(self: Box<Self>);

    /// Fails the request with `error`.
    fn refuse(self: Box<Self>, error: Error);
}

/// The implementation of [`PendingRequest`] for every request type.
pub(crate) struct SubmittedRequest<R: Decide> {
    request: R,
    response: Option<R::Response>,
    reply: oneshot::Sender<Result<R::Response, Error>>,
}

impl<R: Decide> SubmittedRequest<R> {
    pub(crate) fn new(request: R, reply: oneshot::Sender<Result<R::Response, Error>>) -> SubmittedRequest<R> {
        SubmittedRequest { request, response: None, reply }
    }
}

impl<R: Decide> PendingRequest for SubmittedRequest<R> {
    fn decide(&mut self, context: &Context<'_>) -> Vec<Record> {
        let decision = self.request.decide(context);
        self.response = Some(decision.response);
        decision.records
    }

    fn is_slow(&self) -> bool {
        self.request.is_slow()
    }

    fn answer(self: Box<Self>) {
        let response = self.response.expect("only what was decided is answered");
        // The caller may have given up waiting.
        let _ = self.reply.send(Ok(response));
    }

    fn refuse(self: Box<Self>, error: Error) {
        let _ = self.reply.send(Err(error));
    }
}

/// Decides and proposes requests. Runs until every [`Handle`](crate::Handle) is gone or the task is aborted.
pub(crate) struct Proposer {
    pub(crate) options: Options,
    pub(crate) raft: Raft,
    pub(crate) images: watch::Receiver<Arc<Image>>,
    pub(crate) requests: mpsc::Receiver<Box<dyn PendingRequest>>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) workers: Arc<dyn Workers>,
    /// The reserve for the metadata log on a full disk.
    pub(crate) ballast: Option<Arc<Ballast>>,
    /// The time of the last attempt to give up the active role since the disk is full, and the pause before the next one.
    pub(crate) last_hand_over: Option<(timer::Instant, Duration)>,
    /// The id of the term that this process has proposed last.
    pub(crate) term_id: Option<Uuid>,
    /// True if this process has started with an empty log. It has then not waited for a majority of the voters to run this release.
    pub(crate) was_empty: bool,
}

impl Proposer {
    pub(crate) async fn run(mut self) {
        let mut waiting = VecDeque::new();
        loop {
            if waiting.is_empty() {
                let Some(first) = self.requests.recv().await else { return };
                waiting.push_back(first);
            }
            while waiting.len() < QUEUE_MAX {
                let Ok(next) = self.requests.try_recv() else { break };
                waiting.push_back(next);
            }
            if !self.raft.is_leader() {
                let active = self.raft.current_leader().await.map(broker_id);
                waiting.drain(..).for_each(|request| request.refuse(Error::NotActive { active }));
                continue;
            }
            if self.was_empty && self.images.borrow().needs_migration() {
                self.decline_migration(&mut waiting).await;
                continue;
            }
            if let Some(batch) = self.decide(&mut waiting).await {
                self.term_id = batch.begun_term.or(self.term_id);
                self.propose(batch, &mut waiting).await;
            }
        }
    }

    /// Leaves the active role to another voter, unless the image only lags. A migration would shut out the nodes that run the cluster.
    async fn decline_migration(&self, waiting: &mut VecDeque<Box<dyn PendingRequest>>) {
        let newest = self.images.borrow().metadata_offset;
        let error = match self.commit(newest, &[]).await {
            Ok(_) if !self.images.borrow().needs_migration() => return,
            Ok(_) => Error::NotActive { active: hand_over(&self.raft, self.options.election_timeout).await },
            Err(error) => error,
        };
        waiting.drain(..).for_each(|request| request.refuse(error.clone()));
    }

    /// Decides the next batch, on a worker if that is slow: this thread also sends the quorum's heartbeats. `None` if no worker
    /// takes it, which fails the waiting requests.
    async fn decide(&mut self, waiting: &mut VecDeque<Box<dyn PendingRequest>>) -> Option<Batch> {
        let image = self.images.borrow().clone();
        let (founding, entropy, defaults) = (self.founding(&image), self.entropy.clone(), &self.options.defaults);
        let has_term = self.term_id.is_some() && self.term_id == image.term_id();
        if !waiting.iter().any(|request| request.is_slow()) {
            return Some(Batch::decide(&image, &*entropy, founding, defaults, has_term, waiting));
        }

        let (defaults, mut requests) = (defaults.clone(), std::mem::take(waiting));
        let work = move || (Batch::decide(&image, &*entropy, founding, &defaults, has_term, &mut requests), requests);
        let (batch, undecided) = job::run(&self.workers, Lane::Background, work).await.ok()?;
        *waiting = undecided;
        Some(batch)
    }

    /// The request that founds the cluster, if that has not happened yet.
    fn founding(&self, image: &Image) -> Option<Bootstrap> {
        let is_new = image.cluster_id.is_none();
        is_new.then(|| Bootstrap { controllers: voters(&self.raft), ..self.options.founding.clone() })
    }

    /// Proposes a batch's records. Requests that were decided on a stale image go back to the front of `waiting`.
    async fn propose(&mut self, batch: Batch, waiting: &mut VecDeque<Box<dyn PendingRequest>>) {
        if !batch.entries.is_empty() {
            if !self.has_room(batch.entries.iter().map(Bytes::len).sum()) {
                return batch.refuse(&self.on_full_disk().await);
            }
            self.last_hand_over = None;
        }
        let outcome = self.commit(batch.decided_on, &batch.entries).await;
        match outcome {
            Ok(ApplyOutcome::Accepted | ApplyOutcome::Nothing) => {
                batch.requests.into_iter().for_each(PendingRequest::answer)
            }
            Ok(ApplyOutcome::Stale) => {
                tracing::debug!(requests = batch.requests.len(), "decided on a stale metadata image; retrying");
                batch.requests.into_iter().rev().for_each(|request| waiting.push_front(request));
            }
            Err(error) => batch.refuse(&error),
        }
    }

    /// Hands the active role to another voter, which may have room. Returns the error for the callers.
    ///
    /// The first pauses are short, because an attempt can fail, and no replica leaves an ISR until one has succeeded. They grow, so that
    /// the role does not go round in circles if the other disks are full too.
    async fn on_full_disk(&mut self) -> Error {
        let pause = match self.last_hand_over {
            Some((at, pause)) if at.elapsed() < pause => return Error::DiskFull,
            Some((_, pause)) => HAND_OVER_PAUSE_MAX.min(pause * 2),
            None => HAND_OVER_PAUSE_MIN,
        };
        self.last_hand_over = Some((timer::now(), pause));
        let successor = hand_over(&self.raft, self.options.election_timeout).await;
        successor.map_or(Error::DiskFull, |successor| Error::NotActive { active: Some(successor) })
    }

    /// Returns true if the metadata log has room for an entry of `bytes`. Raft takes a log that cannot be written for a failure that ends
    /// the node.
    fn has_room(&self, bytes: usize) -> bool {
        // If the space cannot be told, the write shows whether there is any.
        self.ballast.as_ref().is_none_or(|ballast| ballast.has_room(bytes as u64).unwrap_or(true))
    }

    /// Has the entries committed and applied, one after the other. If there are none, makes sure that the image was the quorum's newest.
    async fn commit(&self, mut decided_on: Offset, entries: &[Bytes]) -> Result<ApplyOutcome, Error> {
        let after = self.options.request_timeout;
        if entries.is_empty() {
            let read = timer::timeout(after, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await;
            read.map_err(|_| Error::TimedOut { after })?.map_err(read_error)?;
            let is_newest = self.images.borrow().metadata_offset == decided_on;
            return Ok(if is_newest { ApplyOutcome::Nothing } else { ApplyOutcome::Stale });
        }

        for records in entries {
            let write = self.raft.client_write(Proposal { decided_on, records: records.clone() });
            let written = timer::timeout(after, write).await.map_err(|_| Error::TimedOut { after })?;
            let written = written.map_err(write_error)?;
            if written.data != ApplyOutcome::Accepted {
                return Ok(written.data);
            }
            decided_on = Offset(written.log_id.index() as i64);
        }
        Ok(ApplyOutcome::Accepted)
    }
}

/// Requests that were decided together.
struct Batch {
    decided_on: Offset,
    /// The encoded records of each entry.
    entries: Vec<Bytes>,
    /// The id of the term that the first entry begins.
    begun_term: Option<Uuid>,
    requests: Vec<Box<dyn PendingRequest>>,
}

impl Batch {
    /// Decides requests from the front of `waiting`, each on the image that the ones before it produce, until the records are enough for
    /// one entry. The first entry of a cluster founds it, and that of a term migrates it. `has_term` is true if the last change in `base`
    /// is this process's own.
    fn decide(
        base: &Image,
        entropy: &dyn Entropy,
        founding: Option<Bootstrap>,
        defaults: &Defaults,
        has_term: bool,
        waiting: &mut VecDeque<Box<dyn PendingRequest>>,
    ) -> Batch {
        let decided_on = base.metadata_offset;
        let context = Context { image: base, entropy, defaults };
        let mut records = match founding {
            Some(founding) => founding.decide(&context).records,
            None if !has_term => Migrate.decide(&context).records,
            None => Vec::new(),
        };
        let mut image = base.apply(&records, decided_on);
        let mut requests = Vec::new();
        let mut encoded = Vec::new();
        while records.len() < RECORDS_PER_REQUEST_MAX
            && encoded.len() < ENTRY_BYTES_MAX
            && let Some(mut request) = waiting.pop_front()
        {
            let decided = request.decide(&Context { image: &image, entropy, defaults });
            image = image.apply(&decided, decided_on);
            encode_records(&decided, &mut encoded);
            records.extend(decided);
            requests.push(request);
        }

        let begins_term = !has_term && !records.is_empty();
        let begun_term = begins_term.then(|| Uuid::random(entropy));
        let term = begun_term.map(|term_id| Record::Term(TermRecord { term_id, after: decided_on }));
        let entries = if encoded.len() > FragmentRecord::BYTES_MAX && base.takes_large_changes() {
            fragments(&records, term)
        } else {
            records.extend(term);
            Vec::from_iter((!records.is_empty()).then(|| encode(&records)))
        };
        Batch { decided_on, entries, begun_term, requests }
    }

    fn refuse(self, error: &Error) {
        self.requests.into_iter().for_each(|request| request.refuse(error.clone()));
    }
}

/// The entries of a large change. The first also has the `term`, which must be known whether or not the last is committed.
fn fragments(records: &[Record], mut term: Option<Record>) -> Vec<Bytes> {
    let entry = |fragment| encode(&Vec::from_iter(term.take().into_iter().chain([Record::Fragment(fragment)])));
    FragmentRecord::cut(&encode(records)).map(entry).collect()
}

fn encode(records: &[Record]) -> Bytes {
    let mut encoded = Vec::new();
    encode_records(records, &mut encoded);
    encoded.into()
}

pub(crate) fn write_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> Error {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => not_active(&forward),
        // The next leader may still commit the entry.
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => Error::TimedOut { after: Duration::ZERO },
        // The other API errors concern changes of membership.
        RaftError::APIError(_) | RaftError::Fatal(_) => Error::Stopped,
    }
}

pub(crate) fn read_error(error: RaftError<TypeConfig, LinearizableReadError<TypeConfig>>) -> Error {
    match error {
        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => not_active(&forward),
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => Error::NotActive { active: None },
        RaftError::Fatal(_) => Error::Stopped,
    }
}

fn not_active(forward: &ForwardToLeader<TypeConfig>) -> Error {
    Error::NotActive { active: forward.leader_id.map(broker_id) }
}
