//! [`Link`]: a connection's socket with its two buffers. Replies are sent whenever the connection waits, so a pipeline gets one write.
//!
//! Some clients write a whole pipeline before they read a reply. If the node stopped reading at the first megabyte of unsent replies, both
//! sides would wait for ever. So it then goes on reading requests, and serves them while its replies are smaller than that backlog. Both
//! have a bound, and a client that reaches both and reads nothing is disconnected.

mod input;
mod memory;
mod output;

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use ottla_net::timer::{self, Instant};
use ottla_net::{End, PreAuthLimits, RawConnection, TRANSFER_BYTES_PER_SECOND_MIN};
use ottla_stream::Error;

use self::input::{FREE_BYTES, Input};
use self::memory::Charge;
pub use self::memory::CommandMemory;
use self::output::Output;
use crate::parser::{Limits, ProtocolError, Request};

/// The most bytes of a pipeline that are read before the first of its commands is served.
const BURST_BYTES: usize = 1024 * 1024;

/// The most bytes of unsent replies at which a further request is served.
const UNSENT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The time for which a rejected client may go on sending. To close a socket with unread bytes resets it, which may discard the error.
const LINGER: Duration = Duration::from_secs(1);

/// The socket and the buffers.
pub(crate) struct Link {
    socket: RawConnection,
    input: Input,
    output: Output,
    cost_max: usize,
    /// True once the client has closed its side.
    is_at_end: bool,
    /// True if the client has left while it was throttled. Replies would get around its quota.
    discards_replies: bool,
    /// The time at which the connection ends if the client has not logged in; `None` once it has.
    login_deadline: Option<Instant>,
    /// The time for which the client may still keep the connection waiting while that holds shared memory. Each transfer adds to it.
    patience: Duration,
}

impl Link {
    pub(crate) fn new(socket: RawConnection, memory: CommandMemory) -> Link {
        // A request and the backlog behind it fit into the three quarters of the budget that a turn has.
        let cost_max = socket.limits().record_frame_bytes_max.min(socket.memory().total() / 2);
        Link {
            input: Input::new(Charge::new(memory)),
            output: Output::default(),
            cost_max,
            is_at_end: false,
            discards_replies: false,
            login_deadline: None,
            patience: socket.limits().frame_transfer_max,
            socket,
        }
    }

    /// The most memory, in bytes, of one request and of one MULTI.
    pub(crate) fn cost_max(&self) -> usize {
        self.cost_max
    }

    /// Waits for the next request. Errors: the connection ends; after a protocol error, its reply is queued.
    pub(crate) async fn next_request(&mut self, is_logged_in: bool) -> Result<Request, End> {
        let time_max = PreAuthLimits::BEFORE_AUTHENTICATION.time_max;
        self.login_deadline = (!is_logged_in).then(|| self.login_deadline.unwrap_or_else(|| timer::now() + time_max));
        loop {
            if self.socket.is_stopping() {
                return Err(End::Stopping);
            }
            match self.input.take(Limits { cost_max: self.cost_max, is_logged_in }) {
                Ok(Some(request)) => return Ok(request),
                Ok(None) if self.is_at_end => return Err(End::ByClient),
                Ok(None) => self.exchange(usize::MAX, if is_logged_in { BURST_BYTES } else { 0 }).await?,
                Err(ProtocolError(reason)) => {
                    self.socket.info().refuse(
                        ("protocol", "Redis"),
                        format_args!("Redis protocol error: {reason}"),
                        None,
                    );
                    self.send(Error::new(format!("ERR Protocol error: {reason}")).reply());
                    return Err(End::ByService);
                }
            }
        }
    }

    /// The next request of a client that has logged in, if it has arrived. An error is left to [`Link::next_request`].
    pub(crate) fn buffered_request(&mut self) -> Option<Request> {
        self.input.take(Limits { cost_max: self.cost_max, is_logged_in: true }).ok().flatten()
    }

    /// Returns the memory of the requests so far, which the caller has dropped.
    pub(crate) fn release_requests(&mut self) {
        self.input.release();
        if !self.input.is_charged() {
            self.patience = self.socket.limits().frame_transfer_max;
        }
    }

    /// Queues a reply, or a part of one.
    pub(crate) fn send(&mut self, bytes: Bytes) {
        if !self.discards_replies {
            self.output.push(bytes);
        }
    }

    /// Waits until the unsent replies, of this connection and of all, allow further ones.
    pub(crate) async fn wait_for_reader(&mut self) -> Result<(), End> {
        let unsent_bytes_min = self.socket.limits().unsent_bytes_max;
        while self.output.len() >= self.input.len().min(UNSENT_BYTES_MAX).max(unsent_bytes_min) {
            if self.socket.is_stopping() {
                return Err(End::Stopping);
            }
            self.exchange(self.cost_max / 2, 0).await.map_err(unread_if_slow)?;
        }
        match self.socket.wait_for_reply_memory() {
            Some(memory) => self.unless_stopping(memory).await,
            None => Ok(()),
        }
    }

    /// Waits for `work`, which neither a stop nor the client's leaving interrupts: Redis too serves the commands that have arrived.
    pub(crate) async fn finish<T>(&mut self, work: impl Future<Output = T>) -> Result<T, End> {
        let mut work = pin!(work);
        poll_fn(|context| match work.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => self.flush(context).err().map_or(Poll::Pending, |end| Poll::Ready(Err(end))),
        })
        .await
    }

    /// Waits for the end of a throttling. If the client leaves, the few commands that it has sent run without a wait.
    pub(crate) async fn throttle(&mut self, until: Instant) -> Result<(), End> {
        let mut wait = pin!(timer::sleep_until(until));
        poll_fn(|context| {
            self.flush(context)?;
            if self.socket.is_stopping() {
                return Poll::Ready(Err(End::Stopping));
            }
            while self.input.can_read_uncharged() {
                if self.is_at_end {
                    self.discards_replies = true;
                    return Poll::Ready(Ok(()));
                }
                let Poll::Ready(received) = self.input.poll_receive(context, &mut self.socket, 0) else { break };
                self.is_at_end = !matches!(received, Ok(1..));
            }
            wait.as_mut().poll(context).map(Ok)
        })
        .await
    }

    /// Waits for `wait`, or for the node's stop.
    async fn unless_stopping(&mut self, wait: impl Future<Output = ()>) -> Result<(), End> {
        let mut wait = pin!(wait);
        poll_fn(|context| {
            self.flush(context)?;
            if self.socket.is_stopping() {
                Poll::Ready(Err(End::Stopping))
            } else {
                wait.as_mut().poll(context).map(Ok)
            }
        })
        .await
    }

    /// Waits for a blocking `read`, unless the client leaves or the node stops.
    pub(crate) async fn block<T>(&mut self, read: impl Future<Output = T>) -> Result<T, End> {
        let mut read = pin!(read);
        loop {
            // The client's leaving shows only behind the requests that it has sent, so a burst of them is read. With more than
            // that, the connection holds shared memory, and so ends when its patience does.
            let exchange = async {
                match (self.is_at_end, self.socket.is_stopping()) {
                    (true, _) => Err(End::ByClient),
                    (_, true) => Err(End::Stopping),
                    _ => self.exchange(BURST_BYTES, 0).await,
                }
            };
            let output = tokio::select! {
                biased;
                output = &mut read => Some(output),
                exchanged = exchange => exchanged.map(|()| None)?,
            };
            self.input.stop_charging();
            if let Some(output) = output {
                return Ok(output);
            }
        }
    }

    /// Sends the remaining replies if the client can still take them, and closes the connection.
    pub(crate) async fn close(mut self, end: &End) {
        if matches!(end, End::Io(_) | End::Unread | End::Slow) {
            return;
        }
        self.input.clear();
        let time_max = self.socket.limits().frame_transfer_max + earned(self.output.len());
        let shut_down = poll_fn(|context| {
            self.flush(context)?;
            if self.output.is_sent() { self.socket.poll_shutdown(context).map_err(End::Io) } else { Poll::Pending }
        });
        if matches!((timer::rare_timeout(time_max, shut_down).await, end), (Ok(Ok(())), End::ByService)) {
            let mut discarded = vec![0; FREE_BYTES / 4];
            let drain = async {
                while let Ok(1..) = poll_fn(|context| self.socket.poll_read(context, &mut &mut discarded[..])).await {}
            };
            let _ = timer::rare_timeout(LINGER, drain).await;
        }
    }

    /// Waits until bytes have moved in either direction, the client has closed its side, or the node stops. Reads only while fewer than
    /// `backlog_bytes` are buffered.
    async fn exchange(&mut self, backlog_bytes: usize, burst_bytes: usize) -> Result<(), End> {
        // Only a connection that holds shared memory, or has not logged in, has a timer.
        let mut timeout = None;
        let moved_bytes = poll_fn(|context| {
            let sent = self.flush(context)?;
            let may_read = !self.is_at_end && self.input.len() < backlog_bytes;
            if may_read
                && let Poll::Ready(received) = self.input.poll_receive(context, &mut self.socket, burst_bytes)?
            {
                self.is_at_end = received == 0;
                return Poll::Ready(Ok(sent + received));
            }
            if sent > 0 || self.socket.is_stopping() {
                return Poll::Ready(Ok(sent));
            }
            if timeout.is_none() {
                timeout = self.time_left().map(|left| Box::pin(timer::rare_sleep(left)));
            }
            match timeout.as_mut().map(|timeout| timeout.as_mut().poll(context)) {
                Some(Poll::Ready(())) => {
                    Poll::Ready(Err(if self.login_deadline.is_some() { End::Idle } else { End::Slow }))
                }
                _ => Poll::Pending,
            }
        })
        .await?;
        self.input.stop_charging();
        let left = timeout.map(|timeout| timeout.deadline().saturating_duration_since(timer::now()));
        self.patience =
            (left.unwrap_or(self.patience) + earned(moved_bytes)).min(self.socket.limits().frame_transfer_max);
        match self.login_deadline {
            Some(deadline) if deadline <= timer::now() => Err(End::Idle),
            _ => Ok(()),
        }
    }

    fn time_left(&self) -> Option<Duration> {
        let of_login = self.login_deadline.map(|deadline| deadline.saturating_duration_since(timer::now()));
        // A wait for memory is not the client's doing. It ends, because the connections that it waits for have this timer.
        of_login.or((self.input.is_charged() && !self.input.waits_for_memory()).then_some(self.patience))
    }

    /// Sends what the socket takes, and returns the number of these bytes.
    fn flush(&mut self, context: &mut Context<'_>) -> Result<usize, End> {
        let sent = self.output.send(context, &mut self.socket)?;
        self.socket.check(context, self.output.len())?;
        Ok(sent)
    }
}

/// The time that the transfer of `bytes` may take.
fn earned(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64 * 1_000_000 / TRANSFER_BYTES_PER_SECOND_MIN as u64)
}

/// A client that runs out of time while replies wait for it has not read them.
fn unread_if_slow(end: End) -> End {
    if matches!(end, End::Slow) { End::Unread } else { end }
}
