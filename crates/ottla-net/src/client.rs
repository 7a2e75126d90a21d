//! [`Client`]: a connection to a broker, with any number of requests in flight.
//!
//! It knows no API and no cluster: `ottla-client` builds on it. Before a SASL session ends, it waits for the responses
//! that are due and re-authenticates, so no caller notices.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_protocol::messages::StrBytes;
use ottla_protocol::{Encoded, Malformed, Request, RequestHeader, Unencodable};
use tokio::io::AsyncReadExt;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use crate::frame::FrameSizes;
use crate::outbox::Outbox;
use crate::timer;
use crate::transport::{Endpoint, Stream, Transport, connect_within};
use crate::{FrameDecoder, FrameError, TaskScope};

/// While this many bytes are unsent, the connection takes no further requests from its callers.
const UNSENT_BYTES_MAX: usize = 1024 * 1024;

/// The options of a client connection.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// `client.id`, by which the broker's logs and quotas name this client.
    pub client_id: StrBytes,
    /// The most requests that may wait for a response. Further ones wait to be sent.
    pub requests_in_flight_max: usize,
    /// The largest response that is accepted, in bytes.
    pub response_bytes_max: usize,
}

impl Default for ClientOptions {
    fn default() -> ClientOptions {
        let client_id = StrBytes::from_static_str("ottla");
        ClientOptions { client_id, requests_in_flight_max: 64, response_bytes_max: 128 * 1024 * 1024 }
    }
}

/// The reason that a call has no response. Only after [`CallError::TimedOut`] and [`CallError::Unencodable`] is the connection still
/// usable.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// No response came in time. The broker may have carried out the request; a response that still comes is dropped.
    #[error("no response within {within:?}")]
    TimedOut {
        /// The time that the call had.
        within: Duration,
    },
    /// The connection is closed. The broker may have carried out a request that was sent.
    #[error("the connection is closed")]
    Closed,
    /// The response cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The request cannot be encoded in that version.
    #[error(transparent)]
    Unencodable(#[from] Unencodable),
}

/// A connection to one broker. Clones share it, and it closes when the last of them is dropped.
#[derive(Clone, Debug)]
pub struct Client {
    requests: mpsc::Sender<QueuedRequest>,
    next_correlation_id: Arc<AtomicI32>,
    client_id: StrBytes,
    task: AbortHandle,
}

/// A request on its way to the connection's task.
#[derive(Debug)]
struct QueuedRequest {
    message: Encoded,
    correlation_id: i32,
    /// Receives the response; `None` for a request that has none.
    response: Option<oneshot::Sender<Bytes>>,
}

impl Client {
    /// Opens a connection to `peer`, within `within`. A task of `scope` drives it.
    ///
    /// Errors: those of [`connect_within`].
    pub async fn connect(
        transport: &dyn Transport,
        peer: &Endpoint,
        options: ClientOptions,
        within: Duration,
        scope: &TaskScope,
    ) -> io::Result<Client> {
        let stream = connect_within(transport, peer, within).await?;
        Ok(Client::over(stream, options, scope))
    }

    /// A client over `stream`, a connection that is already open.
    pub fn over(stream: Box<dyn Stream>, options: ClientOptions, scope: &TaskScope) -> Client {
        let (requests, queue) = mpsc::channel(options.requests_in_flight_max);
        let mut driver = Driver {
            stream,
            queue,
            queue_open: true,
            decoder: FrameDecoder::new(FrameSizes::of_responses(options.response_bytes_max)),
            outbox: Outbox::default(),
            in_flight: VecDeque::new(),
            in_flight_max: options.requests_in_flight_max,
        };
        let task = scope.spawn(async move {
            let end = driver.run().await;
            tracing::debug!(peer = %driver.stream.peer_address(), reason = ?end.err(), "closed outgoing connection");
        });
        Client {
            requests,
            next_correlation_id: Arc::default(),
            client_id: options.client_id,
            task: task.abort_handle(),
        }
    }

    /// Sends `request` in `version` and waits up to `within` for the response. Requests go out in the order of the calls.
    pub async fn call<R: Request>(
        &self,
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        let correlation_id = self.next_correlation_id();
        let message = self.encode(version, correlation_id, request)?;
        let frame = self.exchange(message, correlation_id, within).await?;
        let (_, response) = ottla_protocol::Response::decode(version, frame)?;
        Ok(response)
    }

    /// Sends a message that is not Kafka's, and waits up to `within` for the response, which is returned without its correlation id. The
    /// message's frame begins like a Kafka request, with key, version and correlation id; there is no client id.
    pub async fn call_raw(&self, key: i16, version: i16, body: &[u8], within: Duration) -> Result<Bytes, CallError> {
        let correlation_id = self.next_correlation_id();
        let mut message = BytesMut::with_capacity(8 + body.len());
        message.put_i16(key);
        message.put_i16(version);
        message.put_i32(correlation_id);
        message.put_slice(body);
        let mut frame = self.exchange(message.freeze().into(), correlation_id, within).await?;
        // The connection has compared the correlation id.
        frame.advance(size_of::<i32>());
        Ok(frame)
    }

    /// Sends a `request` that has no response: a Produce with acks=0. Returns once the request is queued, and waits up to `within` for
    /// that.
    pub async fn send<R: Request>(&self, version: i16, request: &R, within: Duration) -> Result<(), CallError> {
        let correlation_id = self.next_correlation_id();
        let message = self.encode(version, correlation_id, request)?;
        let queued = self.enqueue(QueuedRequest { message, correlation_id, response: None });
        timer::timeout(within, queued).await.map_err(|_| CallError::TimedOut { within })?
    }

    /// Returns true if the connection is known to be closed.
    pub fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    /// Closes the connection for all clones, without waiting for unsent requests or outstanding responses.
    pub fn close(&self) {
        self.task.abort();
    }

    fn next_correlation_id(&self) -> i32 {
        self.next_correlation_id.fetch_add(1, Ordering::Relaxed)
    }

    fn encode<R: Request>(&self, version: i16, correlation_id: i32, request: &R) -> Result<Encoded, Unencodable> {
        let client_id = Some(self.client_id.clone());
        request.encode(&RequestHeader { api_key: R::KEY, api_version: version, correlation_id, client_id })
    }

    /// Sends `message` and waits for the frame of its response.
    async fn exchange(&self, message: Encoded, correlation_id: i32, within: Duration) -> Result<Bytes, CallError> {
        let (response, answered) = oneshot::channel();
        let exchange = async {
            self.enqueue(QueuedRequest { message, correlation_id, response: Some(response) }).await?;
            answered.await.map_err(|_| CallError::Closed)
        };
        timer::rare_timeout(within, exchange).await.map_err(|_| CallError::TimedOut { within })?
    }

    async fn enqueue(&self, request: QueuedRequest) -> Result<(), CallError> {
        self.requests.send(request).await.map_err(|_| CallError::Closed)
    }
}

/// The reason that the connection's task ends while there are still clients.
#[derive(Debug)]
#[expect(dead_code, reason = "read by Debug, for the log")]
enum ConnectionFailure {
    ByBroker,
    /// A response does not belong to the oldest request in flight.
    OutOfOrder {
        correlation_id: Option<i32>,
    },
    Frame(FrameError),
    Io(io::Error),
}

/// The connection's task.
struct Driver {
    stream: Box<dyn Stream>,
    queue: mpsc::Receiver<QueuedRequest>,
    queue_open: bool,
    decoder: FrameDecoder,
    outbox: Outbox,
    /// The requests that wait for a response, in the order in which they were sent: brokers answer in that order.
    in_flight: VecDeque<(i32, oneshot::Sender<Bytes>)>,
    in_flight_max: usize,
}

impl Driver {
    async fn run(&mut self) -> Result<(), ConnectionFailure> {
        loop {
            poll_fn(|context| self.poll_drained(context)).await?;
            if !self.queue_open {
                return Ok(());
            }
            self.stream.renew().await.map_err(ConnectionFailure::Io)?;
        }
    }

    /// Exchanges messages until none is under way and no more may be sent: the clients are gone, or the stream needs renewal.
    fn poll_drained(&mut self, context: &mut Context<'_>) -> Poll<Result<(), ConnectionFailure>> {
        loop {
            let needs_renewal = self.stream.needs_renewal();
            if !needs_renewal {
                self.take_requests(context);
            }
            let mut bytes_max = usize::MAX;
            let sent = match self.outbox.poll_send(context, &mut *self.stream, &mut bytes_max, &|_| None) {
                Poll::Ready(Err(e)) => return Poll::Ready(Err(ConnectionFailure::Io(e))),
                sent => sent.is_ready(),
            };
            if (needs_renewal || !self.queue_open) && sent && self.in_flight.is_empty() {
                return Poll::Ready(Ok(()));
            }
            let mut space = self.decoder.space();
            match pin!(self.stream.read_buf(&mut space)).poll(context) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(ConnectionFailure::ByBroker)),
                Poll::Ready(Ok(_)) => self.hand_out_responses()?,
                Poll::Ready(Err(e)) => return Poll::Ready(Err(ConnectionFailure::Io(e))),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn take_requests(&mut self, context: &mut Context<'_>) {
        while self.queue_open && self.in_flight.len() < self.in_flight_max && self.outbox.bytes() < UNSENT_BYTES_MAX {
            match self.queue.poll_recv(context) {
                Poll::Ready(Some(QueuedRequest { message, correlation_id, response })) => {
                    self.outbox.push(message);
                    self.in_flight.extend(response.map(|response| (correlation_id, response)));
                }
                Poll::Ready(None) => self.queue_open = false,
                Poll::Pending => return,
            }
        }
    }

    fn hand_out_responses(&mut self) -> Result<(), ConnectionFailure> {
        while let Some(frame) = self.decoder.next_frame().map_err(ConnectionFailure::Frame)? {
            self.hand_out(frame)?;
        }
        Ok(())
    }

    fn hand_out(&mut self, frame: Bytes) -> Result<(), ConnectionFailure> {
        let correlation_id = frame.first_chunk().map(|id| i32::from_be_bytes(*id));
        match self.in_flight.pop_front() {
            Some((expected, waiting)) if correlation_id == Some(expected) => {
                // The receiver is gone if the call has timed out.
                let _ = waiting.send(frame);
                Ok(())
            }
            _ => Err(ConnectionFailure::OutOfOrder { correlation_id }),
        }
    }
}
