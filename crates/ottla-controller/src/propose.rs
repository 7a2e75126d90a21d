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

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use ottla_base::{Entropy, Offset, Uuid};
use ottla_metadata::{Bootstrap, Context, Decide, Image, RECORDS_PER_REQUEST_MAX, Record, TermRecord, encode_records};
use ottla_net::timer;
use ottla_storage::Ballast;
use tokio::sync::{mpsc, oneshot, watch};

use crate::handle::broker_id;
use crate::quorum::transfer::hand_over;
use crate::raft::types::{ApplyOutcome, Proposal, Raft, TypeConfig};
use crate::start::voters;
use crate::{Error, Options};

/// Number of requests that may wait to be decided. Further callers wait for room.
pub(crate) const QUEUE_MAX: usize = 1024;

/// Size of an entry, in bytes, at which no further request is decided for it. The last request may exceed it by its own records, so an
/// entry stays well below the size of a segment.
const ENTRY_BYTES_MAX: usize = 8 << 20;

/// The bounds of the pause between two attempts to give up the active role because the disk is full. It doubles with each attempt.
const HAND_OVER_PAUSE_MIN: Duration = Duration::from_millis(500);
const HAND_OVER_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A request that waits for its response.
pub(crate) trait PendingRequest: Send {
    /// Decides the request and keeps the response. May be called again on a newer image.
    fn decide(&mut self, context: &Context<'_>) -> Vec<Record>;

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
    /// The reserve for the metadata log on a full disk.
    pub(crate) ballast: Option<Arc<Ballast>>,
    /// The time of the last attempt to give up the active role since the disk is full, and the pause before the next one.
    pub(crate) last_hand_over: Option<(timer::Instant, Duration)>,
    /// The id of the term that this process has proposed last.
    pub(crate) term_id: Option<Uuid>,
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
            let image = self.images.borrow().clone();
            let mut batch = Batch::decide(&image, &*self.entropy, self.founding(&image), &self.options, &mut waiting);
            self.begin_term(&image, &mut batch);
            self.propose(batch, &mut waiting).await;
        }
    }

    /// Has `batch` begin a term, unless the last change in `image` is this process's own.
    fn begin_term(&mut self, image: &Image, batch: &mut Batch) {
        let has_begun = self.term_id.is_some() && self.term_id == image.term_id();
        if has_begun || batch.records.is_empty() || batch.record_level < 4 {
            return;
        }

        let term_id = Uuid::random(&*self.entropy);
        batch.records.push(Record::Term(TermRecord { term_id, after: batch.decided_on }));
        self.term_id = Some(term_id);
    }

    /// The request that founds the cluster, if that has not happened yet.
    fn founding(&self, image: &Image) -> Option<Bootstrap> {
        let is_new = image.cluster_id.is_none();
        is_new.then(|| Bootstrap { controllers: voters(&self.raft), ..self.options.founding.clone() })
    }

    /// Proposes a batch's records. Requests that were decided on a stale image go back to the front of `waiting`.
    async fn propose(&mut self, batch: Batch, waiting: &mut VecDeque<Box<dyn PendingRequest>>) {
        let mut encoded = Vec::new();
        if !batch.records.is_empty() {
            encode_records(&batch.records, &mut encoded);
            if !self.has_room(encoded.len()) {
                return batch.refuse(&self.on_full_disk().await);
            }
            self.last_hand_over = None;
        }
        let deadline = self.options.request_timeout;
        let Ok(outcome) = timer::timeout(deadline, self.commit(batch.decided_on, encoded.into())).await else {
            return batch.refuse(&Error::TimedOut { after: deadline });
        };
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

    /// Has the encoded records committed and applied. If there are none, makes sure that the image was the quorum's newest.
    async fn commit(&self, decided_on: Offset, records: Bytes) -> Result<ApplyOutcome, Error> {
        if records.is_empty() {
            self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await.map_err(read_error)?;
            let is_newest = self.images.borrow().metadata_offset == decided_on;
            return Ok(if is_newest { ApplyOutcome::Nothing } else { ApplyOutcome::Stale });
        }
        let proposal = Proposal { decided_on, records };
        Ok(self.raft.client_write(proposal).await.map_err(write_error)?.data)
    }
}

/// Requests that were decided together.
struct Batch {
    decided_on: Offset,
    records: Vec<Record>,
    /// The level of records once these are applied.
    record_level: i16,
    requests: Vec<Box<dyn PendingRequest>>,
}

impl Batch {
    /// Decides requests from the front of `waiting`, each on the image that the ones before it produce, until the records are enough for
    /// one entry. The first entry of a cluster founds it.
    fn decide(
        image: &Arc<Image>,
        entropy: &dyn Entropy,
        founding: Option<Bootstrap>,
        options: &Options,
        waiting: &mut VecDeque<Box<dyn PendingRequest>>,
    ) -> Batch {
        let decided_on = image.metadata_offset;
        let defaults = &options.defaults;
        let founding = founding.map(|founding| founding.decide(&Context { image, entropy, defaults }).records);
        let mut records = founding.unwrap_or_default();
        let mut image = image.apply(&records, decided_on);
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
        Batch { decided_on, records, record_level: image.record_level(), requests }
    }

    fn refuse(self, error: &Error) {
        self.requests.into_iter().for_each(|request| request.refuse(error.clone()));
    }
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
