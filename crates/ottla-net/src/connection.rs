//! [`Connection`]: serves one accepted connection. It reads frames, hands them to the service and sends the replies in request order. Every
//! request takes this path.
//!
//! One task does all of it, without a channel or another task between the socket and the service:
//!
//! ```text
//!             ┌────────────── read ◄─────────────┐  not while requests in flight, or unsent bytes, are at their limit
//!             ▼                                  │
//!     every complete frame ──► Service::call ──► replies, in request order ──► one vectored write
//!     (memory charged first)                       ▲
//!                                   futures ───────┘  polled when one of them has woken us
//! ```
//!
//! Besides the socket, two [`Signal`]s wake the task: one for the replies, and one for the rest (memory, the timer, a stop). So a read does
//! not poll a hundred parked futures. The timer for deadlines is reset only when it fires or when a large frame or buffer needs an
//! earlier deadline.
//!
//! A connection that waits reads a little ahead, to notice that its client has closed it. It then drops the pending
//! replies, but still handles the requests that have arrived: a producer with `acks=0` closes right behind its last one.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ottla_base::wakeups;
use tokio::io::AsyncReadExt;
use tokio::time::Sleep;

use crate::end::End;
use crate::frame::FrameSizes;
use crate::replies::Replies;
use crate::reply_memory::HeldReplies;
use crate::reply_sender::ReplySender;
use crate::signal::Signal;
use crate::timer::{self, Instant};
use crate::traffic::Traffic;
use crate::transport::{BoxFuture, Stream};
use crate::{ConnectionInfo, Frame, FrameDecoder, FrameHead, Limits, MemoryPermit, Reply, RequestMemory};
use crate::{PreAuthLimits, Service, ServiceOutcome, TaskScope};

/// After handling this many bytes of requests, which takes half a millisecond, the task yields to the other tasks and sockets of its
/// thread.
const TURN_BYTES_MAX: usize = 1024 * 1024;

/// A connection that has been silent for this time, or for twice as long at most, gives back its large receive buffer.
const REST: Duration = Duration::from_secs(5);

/// The time for which a client that has closed its side still gets replies. It may have closed only its sending side,
/// as `nc` does, and TCP does not tell the difference.
const HALF_CLOSE_GRACE: Duration = Duration::from_millis(250);

/// A connection's shares of what all connections have together.
pub(crate) struct Shares {
    pub(crate) limits: Arc<Limits>,
    pub(crate) memory: RequestMemory,
    pub(crate) held_replies: HeldReplies,
    pub(crate) traffic: Arc<Traffic>,
}

/// The future that serves a connection until its end.
pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    info: ConnectionInfo,
    service: Arc<dyn Service>,
    limits: Arc<Limits>,
    memory: RequestMemory,
    traffic: Arc<Traffic>,
    decoder: FrameDecoder,
    /// The memory for the next frame, once it is charged.
    charged: Option<MemoryPermit>,
    /// The wait for the next frame's memory.
    charging: Option<BoxFuture<MemoryPermit>>,
    /// The replies that are not being sent yet.
    replies: Replies,
    sender: ReplySender,
    held_replies: HeldReplies,
    /// The wait for room for the next frame's reply.
    awaiting_room: Option<BoxFuture<()>>,
    /// The wait for the end of the time for which the service has muted the connection.
    muted: Option<Pin<Box<Sleep>>>,
    reply_signal: Signal,
    other_signal: Signal,
    timer: Pin<Box<Sleep>>,
    /// True if bytes came in or went out since `active_at`. So the clock is read once a turn and not at every read and write.
    was_active: bool,
    /// The time at which bytes last came in or went out.
    active_at: Instant,
    /// The time at which the connection ends if the client has not authenticated; `None` once it has.
    pre_auth_until: Option<Instant>,
    /// The number of requests that the client has sent before authentication.
    pre_auth_requests: u8,
    /// The time since which a frame that is still arriving holds memory.
    transfer_began_at: Option<Instant>,
    stopping: BoxFuture<()>,
    /// The cause of the connection's end, once it is known. From then on nothing is read, but the replies to earlier requests are still
    /// sent.
    ending: Option<End>,
    client_side: ClientSide,
    /// True if the last handled request carries records.
    has_handled_records: bool,
}

/// The state of the client's side of the connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientSide {
    Open,
    /// All its bytes are in the decoder. It gets replies until the deadline.
    Closed {
        deadline: Instant,
    },
    /// It gets no further reply.
    Gone,
}

/// The progress of [`Connection::handle_frames`].
enum FrameProgress {
    /// All complete frames are handled.
    All,
    /// The next frame waits for memory, for replies to go out, or for the end of a muting.
    Blocked,
    /// The next frame waits for the reply to an earlier request.
    InLine,
    /// The task has handled [`TURN_BYTES_MAX`] and is to yield.
    TurnOver,
}

impl Connection {
    pub(crate) fn new(
        stream: Box<dyn Stream>,
        info: ConnectionInfo,
        service: Arc<dyn Service>,
        shares: Shares,
        pre_auth: Option<PreAuthLimits>,
        accepted_at: Instant,
        scope: &TaskScope,
    ) -> Connection {
        let Shares { limits, memory, held_replies, traffic } = shares;
        let active_at = timer::now();
        let sizes = FrameSizes::of_requests(&limits);
        let pre_auth_until = pre_auth.map(|pre_auth| accepted_at + pre_auth.time_max);
        let idle_at = active_at + limits.idle_max;
        Connection {
            stream,
            info,
            service,
            decoder: FrameDecoder::new(pre_auth.map_or(sizes, |pre_auth| sizes.up_to(pre_auth.frame_bytes_max))),
            memory,
            traffic,
            charged: None,
            charging: None,
            replies: Replies::default(),
            sender: ReplySender::default(),
            held_replies,
            awaiting_room: None,
            muted: None,
            reply_signal: Signal::new(),
            other_signal: Signal::new(),
            timer: Box::pin(scope.rare_timer(pre_auth_until.map_or(idle_at, |until| until.min(idle_at)))),
            limits,
            was_active: false,
            active_at,
            pre_auth_until,
            pre_auth_requests: 0,
            transfer_began_at: None,
            stopping: Box::pin(scope.stopping()),
            ending: None,
            client_side: ClientSide::Open,
            has_handled_records: false,
        }
    }

    fn poll_end(&mut self, context: &mut Context<'_>) -> Result<Poll<End>, End> {
        self.reply_signal.register(context);
        self.other_signal.register(context);
        let mut turn_bytes = 0;
        loop {
            if self.other_signal.take() {
                self.on_other_signal()?;
            }
            if self.held_replies.memory().is_overdrawn() {
                // The connections that are to free memory run first.
                yield_turn(context);
                return Ok(Poll::Pending);
            }
            if self.reply_signal.take() {
                self.replies.wake();
            }
            if self.replies.needs_poll(self.reply_bytes_left()) {
                self.replies.poll(&mut self.reply_signal.context(), self.reply_bytes_left());
            }
            // Requests that have arrived together share one sync and one round of replication.
            let progress = wakeups::batch(|| self.handle_frames(&mut turn_bytes));
            if self.client_side != ClientSide::Open && matches!(progress, FrameProgress::All) {
                self.ending.get_or_insert(End::ByClient);
            }
            self.queue_replies();
            let sent = self.send(context)?;
            if self.ending.is_some() && self.replies.count() == 0 && sent.is_ready() {
                return Ok(Pin::new(&mut *self.stream).poll_shutdown(context).map(|_| self.take_end()));
            }
            match progress {
                FrameProgress::TurnOver => yield_turn(context),
                // Sending, or a reply that was there at once, may have made room for the next request.
                FrameProgress::Blocked if sent.is_ready() && self.has_room() && !self.is_waiting() => continue,
                FrameProgress::All if self.may_read() => {
                    if self.poll_read(context)?.is_ready() {
                        continue;
                    }
                }
                _ if self.may_read_ahead() && self.poll_read_ahead(context).is_ready() => continue,
                FrameProgress::All | FrameProgress::Blocked | FrameProgress::InLine => (),
            }
            if let ClientSide::Closed { deadline } = self.client_side {
                self.set_timer_by(deadline);
            }
            let is_woken = self.reply_signal.is_raised() || self.replies.needs_poll(self.reply_bytes_left());
            if !is_woken && !self.other_signal.is_raised() {
                if self.was_active {
                    self.note_activity(timer::now());
                }
                return Ok(Poll::Pending);
            }
        }
    }

    /// Polls what the connection waits for besides the socket and the replies: a stop, memory and the timers.
    fn on_other_signal(&mut self) -> Result<(), End> {
        if self.held_replies.must_close() {
            return Err(End::Unread);
        }
        let mut context = self.other_signal.context();
        if self.ending.is_none() && self.stopping.as_mut().poll(&mut context).is_ready() {
            self.ending = Some(End::Stopping);
        }
        if let Some(charging) = &mut self.charging
            && let Poll::Ready(charged) = charging.as_mut().poll(&mut context)
        {
            self.charging = None;
            self.charged = Some(charged);
        }
        if let Some(room) = &mut self.awaiting_room
            && room.as_mut().poll(&mut context).is_ready()
        {
            self.awaiting_room = None;
        }
        self.muted.take_if(|muted| muted.as_mut().poll(&mut context).is_ready());
        while self.timer.as_mut().poll(&mut self.other_signal.context()).is_ready() {
            let next = self.on_timer()?;
            self.timer.as_mut().reset(next);
        }
        Ok(())
    }

    /// Checks the deadlines after the timer has fired, and returns the next one.
    fn on_timer(&mut self) -> Result<Instant, End> {
        let now = timer::now();
        if self.was_active {
            self.note_activity(now);
        }
        self.look_if_admitted();
        if self.pre_auth_until.is_some_and(|until| until <= now) {
            return Err(End::Idle);
        }
        if matches!(self.client_side, ClientSide::Closed { deadline } if deadline <= now) {
            self.client_side = ClientSide::Gone;
            self.muted = None;
        }
        let transfer_deadline = self.transfer_deadline();
        if transfer_deadline.is_some_and(|deadline| deadline <= now) {
            return Err(End::Slow);
        }
        // A client that waits for a reply is not idle. One that does not read its replies is.
        let is_unanswered = self.replies.count() > 0 || self.info.session.muted_until().is_some();
        let awaits_reply = is_unanswered && self.sender.is_empty() && self.ending.is_none();
        let mut idle_deadline = self.active_at + self.limits.idle_max;
        if idle_deadline <= now {
            if !awaits_reply {
                return Err(End::Idle);
            }
            idle_deadline = now + self.limits.idle_max;
        }
        if self.active_at + REST <= now {
            self.decoder.shrink();
        }
        let rest_at = self.decoder.is_grown().then(|| now + REST);
        let others = [transfer_deadline, self.pre_auth_until, rest_at].into_iter().flatten();
        Ok(others.fold(idle_deadline, Instant::min))
    }

    /// Ends the pre-authentication limits once the client is known.
    fn look_if_admitted(&mut self) {
        if self.pre_auth_until.is_some() && self.info.session.is_admitted() {
            self.pre_auth_until = None;
            self.decoder.set_sizes(FrameSizes::of_requests(&self.limits));
        }
    }

    /// The time by which more must have arrived of the frame that holds memory; `None` if there is no such frame.
    fn transfer_deadline(&self) -> Option<Instant> {
        let received_bytes = self.decoder.large_received_bytes();
        self.transfer_began_at.map(|began_at| began_at + self.limits.transfer_max(received_bytes))
    }

    fn note_activity(&mut self, now: Instant) {
        self.was_active = false;
        self.active_at = now;
    }

    /// Hands every complete frame to the service, as far as the limits and the memory allow. Begins a large frame once it is charged.
    fn handle_frames(&mut self, turn_bytes: &mut usize) -> FrameProgress {
        while self.ending.is_none() {
            self.look_if_admitted();
            let head = match self.decoder.head() {
                Ok(Some(head)) => head,
                Ok(None) => return FrameProgress::All,
                Err(e) => {
                    self.ending = Some(e.into());
                    return FrameProgress::All;
                }
            };
            let complete = self.decoder.is_complete(head);
            if !complete && !self.decoder.needs_large(head) {
                return FrameProgress::All;
            }
            if self.replies.holds_back(head.api_key) {
                return FrameProgress::InLine;
            }
            if !self.has_room() || self.is_muted() || !self.has_reply_room(head) {
                // Other connections may need the memory sooner. A large frame keeps it, because its buffer is allocated; it has a deadline.
                self.charged = self.charged.take().filter(|_| self.transfer_began_at.is_some());
                return FrameProgress::Blocked;
            }
            if !self.charge(head) {
                return FrameProgress::Blocked;
            }
            if !complete {
                self.begin_large(head);
                return FrameProgress::All;
            }
            if *turn_bytes >= TURN_BYTES_MAX {
                return FrameProgress::TurnOver;
            }
            *turn_bytes += head.size;
            self.handle(head);
        }
        FrameProgress::All
    }

    fn handle(&mut self, head: FrameHead) {
        if self.pre_auth_until.is_some() {
            self.pre_auth_requests += 1;
            if self.pre_auth_requests > PreAuthLimits::REQUESTS_MAX {
                self.info.refuse(("stranger", ""), "too many requests before authentication", None);
                self.ending = Some(End::ByService);
                return;
            }
        }
        self.transfer_began_at = None;
        let mut memory = self.charged.take().expect("every frame is charged before it is handled");
        memory.arrived();
        let frame = Frame { bytes: self.decoder.take(head), memory };
        self.has_handled_records = head.carries_records();
        let outcome = self.service.call(&self.info, frame);
        if matches!(outcome, ServiceOutcome::Close) {
            self.ending = Some(End::ByService);
        }
        let with_room =
            |reply| if head.has_long_reply() { self.held_replies.memory().finish_with_room(reply) } else { reply };
        let outcome = match outcome {
            ServiceOutcome::Done(_) if self.client_side == ClientSide::Gone => return,
            ServiceOutcome::Done(reply) if self.replies.count() == 0 => return self.sender.push(reply),
            ServiceOutcome::Later(reply) => ServiceOutcome::Later(with_room(reply)),
            ServiceOutcome::LaterInOrder(reply, pipelined) => ServiceOutcome::LaterInOrder(with_room(reply), pipelined),
            ServiceOutcome::LaterAlone(reply) => ServiceOutcome::LaterAlone(with_room(reply)),
            outcome => outcome,
        };
        self.replies.push(outcome, &mut self.reply_signal.context());
    }

    /// Returns true if the connection is muted, and then waits for the end of that. A large frame that has begun is exempt: it holds
    /// memory, and has a deadline.
    fn is_muted(&mut self) -> bool {
        if self.muted.is_none()
            && self.client_side != ClientSide::Gone
            && self.transfer_began_at.is_none()
            && let Some(until) = self.info.session.muted_until()
        {
            self.muted = Some(Box::pin(timer::sleep_until(until)));
            // `on_other_signal` polls it for the first time.
            self.other_signal.raise();
        }
        self.muted.is_some()
    }

    /// Returns true if there is room for the next frame's reply. Otherwise the connection waits for it from now on.
    fn has_reply_room(&mut self, head: FrameHead) -> bool {
        if self.awaiting_room.is_none() {
            if !head.has_long_reply() || self.held_replies.memory().has_room() {
                return true;
            }
            self.awaiting_room = Some(Box::pin(self.held_replies.memory().clone().room()));
            // `on_other_signal` polls it for the first time.
            self.other_signal.raise();
        }
        false
    }

    /// Returns true if the next frame's memory is charged. Otherwise the connection waits for it from now on.
    fn charge(&mut self, head: FrameHead) -> bool {
        if self.charged.is_none() && self.charging.is_none() {
            let bytes = (self.limits.memory_charge)(head.api_key, head.size);
            let memory = self.memory.clone();
            let is_complete = self.decoder.is_complete(head);
            self.charged = if is_complete { memory.try_acquire(bytes) } else { memory.try_acquire_arriving(bytes) };
            if self.charged.is_none() {
                self.charging = Some(match is_complete {
                    true => Box::pin(memory.acquire(bytes)),
                    false => Box::pin(memory.acquire_arriving(bytes)),
                });
                // `on_other_signal` polls it for the first time.
                self.other_signal.raise();
            }
        }
        self.charged.is_some()
    }

    fn begin_large(&mut self, head: FrameHead) {
        self.decoder.begin_large(head);
        self.transfer_began_at = Some(timer::now());
        self.set_timer_by(self.transfer_deadline().expect("it has begun"));
    }

    /// Has the timer fire at `deadline` or earlier.
    fn set_timer_by(&mut self, deadline: Instant) {
        if deadline < self.timer.deadline() {
            self.timer.as_mut().reset(deadline);
            // `on_other_signal` must poll the timer again, so that it registers its waker.
            self.other_signal.raise();
        }
    }

    /// Moves the replies that are due into the outbox.
    fn queue_replies(&mut self) {
        let is_gone = self.client_side == ClientSide::Gone;
        while let Some(reply) = self.replies.pop() {
            match reply {
                Reply::Send(_) if is_gone => {}
                Reply::Last(_) if is_gone => self.end_by_service(),
                Reply::Send(reply) => self.sender.push_late(reply),
                Reply::Nothing => {}
                Reply::Last(reply) => {
                    self.sender.push_late(reply);
                    self.end_by_service();
                }
                Reply::Close => self.end_by_service(),
            }
        }
        // The future of a Produce that waits alone may still have records to append.
        let is_appending = self.replies.waits_alone() && self.has_handled_records;
        if is_gone && self.replies.count() > 0 && !is_appending {
            self.replies = Replies::default();
            // The requests behind them are due now.
            self.reply_signal.raise();
        }
    }

    fn end_by_service(&mut self) {
        self.ending.get_or_insert(End::ByService);
        self.replies = Replies::default();
    }

    fn send(&mut self, context: &mut Context<'_>) -> Result<Poll<()>, End> {
        if self.sender.is_empty() {
            return Ok(Poll::Ready(()));
        }
        let unsent = self.sender.bytes();
        let sent = self.sender.poll_send(context, &mut *self.stream, &*self.service);
        let sent_bytes = unsent - self.sender.bytes();
        if sent_bytes > 0 {
            self.was_active = true;
            self.held_replies.note_taken();
            self.traffic.add_sent(sent_bytes);
        }
        match sent {
            Poll::Ready(done) => Ok(Poll::Ready(done?)),
            Poll::Pending => Ok(Poll::Pending),
        }
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Result<Poll<()>, End> {
        let was_grown = self.decoder.is_grown();
        let polled = pin!(self.stream.read_buf(&mut self.decoder.space())).poll(context);
        if self.decoder.is_grown() && !was_grown {
            self.set_timer_by(timer::now() + REST);
        }
        let read = match polled {
            Poll::Ready(read) => read?,
            Poll::Pending => return Ok(Poll::Pending),
        };
        if read == 0 {
            self.on_closed_by_client();
        } else {
            self.was_active = true;
            self.traffic.add_received(read);
        }
        Ok(Poll::Ready(()))
    }

    /// Reads behind requests that wait. An error counts as a close, so that those are still handled.
    fn poll_read_ahead(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.poll_read(context).unwrap_or_else(|_| {
            self.on_closed_by_client();
            Poll::Ready(())
        })
    }

    fn on_closed_by_client(&mut self) {
        self.client_side = ClientSide::Closed { deadline: timer::now() + HALF_CLOSE_GRACE };
    }

    /// A connection with unsent bytes learns of a close from its write, and an unauthenticated one has a deadline.
    fn may_read_ahead(&self) -> bool {
        self.client_side == ClientSide::Open
            && self.ending.is_none()
            && self.sender.is_empty()
            && self.pre_auth_until.is_none()
            && self.decoder.can_read_ahead()
    }

    fn may_read(&self) -> bool {
        self.ending.is_none() && self.has_room()
    }

    /// Returns true if the limits allow one more request.
    fn has_room(&self) -> bool {
        self.replies.count() < self.limits.requests_in_flight_max
            && !self.replies.waits_alone()
            && self.replies.bytes() < self.reply_bytes_left()
    }

    /// The number of bytes that finished replies may take besides those that are being sent.
    fn reply_bytes_left(&self) -> usize {
        self.limits.unsent_bytes_max.saturating_sub(self.sender.bytes())
    }

    fn is_waiting(&self) -> bool {
        self.charging.is_some() || self.awaiting_room.is_some() || self.muted.is_some()
    }

    fn take_end(&mut self) -> End {
        self.ending.take().unwrap_or(End::ByClient)
    }
}

/// Has the task polled again after all other tasks that are ready, and after the runtime has polled its sockets.
pub(crate) fn yield_turn(context: &mut Context<'_>) {
    let first = pin!(tokio::task::yield_now()).poll(context);
    assert!(first.is_pending(), "a yield is pending at first");
}

impl Future for Connection {
    type Output = End;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<End> {
        let connection = self.get_mut();
        match connection.poll_end(context) {
            Ok(Poll::Pending) => {
                let held_bytes = connection.sender.held_bytes() + connection.replies.held_bytes();
                // Brokers are few, and `Limits::unsent_bytes_max` bounds each of their connections.
                let held_bytes = if held_bytes > 0 && connection.info.session.is_broker() { 0 } else { held_bytes };
                let is_socket_full = !connection.sender.is_empty();
                connection.held_replies.update(held_bytes, is_socket_full, connection.other_signal.waker());
                Poll::Pending
            }
            Ok(Poll::Ready(end)) | Err(end) => Poll::Ready(end),
        }
    }
}
