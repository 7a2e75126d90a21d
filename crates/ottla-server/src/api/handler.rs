//! [`Handler`]: one API's part of serving a request, and [`serve`], which is the same for all: decode, authorize, handle, charge, encode.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use ottla_base::Instant;
use ottla_broker::Broker;
use ottla_broker::quotas::{Account, Quotas, admit_connection};
use ottla_metadata::QuotaKind;
use ottla_net::{ConnectionId, ConnectionInfo, MemoryPermit, Reply, ServiceOutcome, Session, timer};
use ottla_protocol::messages::StrBytes;
use ottla_protocol::{ApiKey, ErrorCode, Request, Response};
use ottla_security::acl::Rights;

use super::access::Access;
use crate::api::common::current_leaders::{self, CurrentLeaders};
use crate::api::common::meter::Meter;
use crate::dispatch::expected_errors::expected_code;
use crate::dispatch::pipelining::pipelined_behind;

/// The circumstances of one request.
pub(crate) struct Call<'a> {
    /// The connection that the request came by.
    pub(crate) connection: &'a ConnectionInfo,
    /// The version of the request, in which the response is encoded too.
    pub(crate) version: i16,
    /// The correlation id that the response repeats.
    pub(crate) correlation_id: i32,
    /// `client.id`; a slice of the frame.
    pub(crate) client_id: Option<StrBytes>,
    /// The things that the client may do.
    pub(crate) rights: Rights,
    /// The memory charged for the request. Drop it as soon as nothing holds the request's bytes any more.
    pub(crate) memory: MemoryPermit,
}

impl Call<'_> {
    /// The client's account; `None` if it has no quota of this kind.
    pub(crate) fn account(&self, quotas: &Quotas, kind: QuotaKind) -> Option<Arc<Account>> {
        quotas.account_of(kind, &self.connection.session, self.client_id.as_deref().unwrap_or_default())
    }

    /// The most bytes of records for one Fetch of this client: those of one window, so that its pauses are short.
    pub(crate) fn fetch_bytes_max(&self, quotas: &Quotas) -> usize {
        self.account(quotas, QuotaKind::ConsumerByteRate).map_or(usize::MAX, |account| account.per_window() as usize)
    }
}

/// The outcome of a request's ordered part.
pub(crate) enum Outcome<R> {
    /// The response is there.
    Done(R),
    /// The response comes later. The connection's next request waits for it, unless the two are [pipelined](pipelined_behind).
    Later(Pin<Box<dyn Future<Output = R> + Send>>),
    /// The response comes later and may take much memory. The connection's next request waits for it, whatever its API.
    LaterAlone(Pin<Box<dyn Future<Output = R> + Send>>),
    /// The ordered part goes on elsewhere, as on a worker, and the future returns its outcome. The connection's next request waits until
    /// the response is there, or behind a Produce only for that outcome.
    Unfinished(Pin<Box<dyn Future<Output = Outcome<R>> + Send>>),
    /// The client asked for no response.
    NoResponse,
    /// The connection ends without a response.
    Close,
}

impl<R> Outcome<R> {
    /// The response comes later: it is the output of `future`.
    pub(crate) fn later(future: impl Future<Output = R> + Send + 'static) -> Outcome<R> {
        Outcome::Later(Box::pin(future))
    }

    /// The response is the output of `future`, which runs up to its first wait within the ordered part.
    pub(crate) fn begun(future: impl Future<Output = R> + Send + 'static) -> Outcome<R> {
        let mut future = Box::pin(future);
        match (&mut future).now_or_never() {
            Some(response) => Outcome::Done(response),
            None => Outcome::Later(future),
        }
    }
}

/// The function that runs the ordered part of one request. It must not block. The connection's next request sees its effects.
pub(super) type HandleFn<R> = fn(&Arc<Broker>, Call<'_>, R) -> Outcome<<R as Request>::Response>;

/// The request of a served API. A trait, so that decoding and encoding are compiled for each message but written once.
pub(super) trait Handler: Request {
    /// The rights that the client needs.
    const ACCESS: Access<Self>;

    /// The ordered part.
    const HANDLE: HandleFn<Self>;

    /// The error codes in a response. They are counted by API, and replaced where clients do not expect them. Empty for APIs that neither
    /// producers nor consumers depend on.
    fn error_codes(_response: &mut Self::Response) -> impl Iterator<Item = &mut i16> {
        std::iter::empty()
    }

    /// Tells the client the current leaders of partitions for which it has asked the wrong broker (KIP-951).
    fn name_leaders(_response: &mut Self::Response, _version: i16, _leaders: CurrentLeaders) {}

    /// Returns true if `request` is proven to come from another broker of the cluster, to which no quota of clients applies.
    fn is_from_broker(_broker: &Broker, _request: &Self) -> bool {
        false
    }
}

/// The facts of a request that its response needs.
struct Exchange {
    version: i16,
    correlation_id: i32,
    meter: Meter,
    arrived_at: Instant,
}

/// Serves the request whose body is `body`.
pub(super) fn serve<R: Handler>(broker: &Arc<Broker>, call: Call<'_>, body: Bytes) -> ServiceOutcome {
    let (version, correlation_id) = (call.version, call.correlation_id);
    let (connection, arrived_at) = (call.connection, broker.clock().now());
    let request_bytes = body.len();
    if R::ACCESS.refuses_unread(&call.rights, request_bytes) {
        return ServiceOutcome::Close;
    }
    let request = match R::decode(version, body) {
        Ok(request) => request,
        Err(error) => {
            let reason = format_args!("malformed request: {error}");
            call.connection.refuse(("body", R::KEY.name()), reason, call.client_id.as_deref());
            return ServiceOutcome::Close;
        }
    };
    let is_exempt = || R::is_from_broker(broker, &request);
    let meter = Meter::new(&broker.quotas, R::KEY, &call, is_exempt);
    let outcome = match admit_connection(&broker.quotas, connection, is_exempt) {
        Ok(None) => handle::<R>(broker, call, request),
        Ok(Some(turn)) => handle_at(turn, handle::<R>, broker, call, request),
        Err(limit) => {
            let reason = format_args!("the connection rate exceeds {limit}");
            connection.refuse((limit, ""), reason, call.client_id.as_deref());
            return ServiceOutcome::Close;
        }
    };
    meter.on_request(&connection.session, request_bytes, || broker.clock().now() - arrived_at);
    respond::<R>(broker, connection, outcome, Exchange { version, correlation_id, meter, arrived_at })
}

/// Encodes the response of `outcome`, now or later, and tells the connection what it may handle meanwhile.
fn respond<R: Handler>(
    broker: &Arc<Broker>,
    connection: &ConnectionInfo,
    outcome: Outcome<R::Response>,
    exchange: Exchange,
) -> ServiceOutcome {
    let arrived_at = exchange.arrived_at;
    let record_time = move |broker: &Broker, connection: ConnectionId| {
        broker.request_metrics.times.record(R::KEY, connection, broker.clock().now() - arrived_at);
    };
    let finish = |outcome, exchange: Exchange| {
        let (broker, connection) = (broker.clone(), connection.clone());
        async move {
            let mut reply = pin!(reply::<R>(&broker, &connection, outcome, &exchange));
            let reply = poll_fn(|context| exchange.meter.timed(broker.clock(), || reply.as_mut().poll(context))).await;
            record_time(&broker, connection.id);
            reply
        }
    };
    match outcome {
        Outcome::Done(response) => {
            match exchange.meter.timed(broker.clock(), || encode::<R>(broker, connection, response, &exchange)) {
                Reply::Send(reply) => {
                    record_time(broker, connection.id);
                    ServiceOutcome::Done(reply)
                }
                Reply::Last(_) | Reply::Nothing | Reply::Close => ServiceOutcome::Close,
            }
        }
        outcome @ Outcome::Later(_) => {
            let pipelined = pipelined_behind(R::KEY, &connection.session);
            ServiceOutcome::LaterInOrder(Box::pin(finish(outcome, exchange)), pipelined)
        }
        Outcome::Unfinished(mut rest) if matches!(R::KEY, ApiKey::Produce) => {
            let broker = broker.clone();
            let connection = connection.clone();
            ServiceOutcome::Unfinished(Box::pin(async move {
                let rest = poll_fn(|context| exchange.meter.timed(broker.clock(), || rest.as_mut().poll(context)));
                let outcome = rest.await;
                respond::<R>(&broker, &connection, outcome, exchange)
            }))
        }
        outcome @ (Outcome::LaterAlone(_) | Outcome::Unfinished(_)) => {
            ServiceOutcome::LaterAlone(Box::pin(finish(outcome, exchange)))
        }
        Outcome::NoResponse => {
            record_time(broker, connection.id);
            ServiceOutcome::NoReply
        }
        Outcome::Close => ServiceOutcome::Close,
    }
}

/// Runs the ordered part of a request, unless the client lacks the right to all of it.
fn handle<R: Handler>(broker: &Arc<Broker>, call: Call<'_>, request: R) -> Outcome<R::Response> {
    match R::ACCESS.refusal(&call.rights, &request, call.version) {
        Some(response) => Outcome::Done(response),
        None => (R::HANDLE)(broker, call, request),
    }
}

/// Puts off the ordered part of a request until `turn`.
fn handle_at<R: Request>(
    turn: timer::Instant,
    handle: HandleFn<R>,
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: R,
) -> Outcome<R::Response> {
    let Call { connection, version, correlation_id, client_id, rights, memory } = call;
    let (broker, connection) = (broker.clone(), connection.clone());
    Outcome::Unfinished(Box::pin(async move {
        timer::sleep_until(turn).await;
        handle(&broker, Call { connection: &connection, version, correlation_id, client_id, rights, memory }, request)
    }))
}

async fn reply<R: Handler>(
    broker: &Broker,
    connection: &ConnectionInfo,
    mut outcome: Outcome<R::Response>,
    exchange: &Exchange,
) -> Reply {
    let response = loop {
        match outcome {
            Outcome::Done(response) => break response,
            Outcome::Later(response) | Outcome::LaterAlone(response) => break response.await,
            Outcome::Unfinished(rest) => outcome = rest.await,
            Outcome::NoResponse => return Reply::Nothing,
            Outcome::Close => return Reply::Close,
        }
    };
    encode::<R>(broker, connection, response, exchange)
}

fn encode<R: Handler>(
    broker: &Broker,
    connection: &ConnectionInfo,
    mut response: R::Response,
    exchange: &Exchange,
) -> Reply {
    let api = R::KEY;
    let Exchange { version, correlation_id, ref meter, .. } = *exchange;
    let mut asked_wrong_broker = false;
    for code in R::error_codes(&mut response).filter(|code| **code != ErrorCode::None.code()) {
        *code = expected_code(api, version, *code);
        asked_wrong_broker |= current_leaders::is_due(*code);
    }
    if asked_wrong_broker {
        R::name_leaders(&mut response, version, CurrentLeaders::new(broker, connection));
    }
    broker.request_metrics.errors.record(api, R::error_codes(&mut response).map(|code| *code));
    let encoded = response.encode(version, correlation_id).and_then(|encoded| {
        // The pause depends on the size of the response, so the response to a client that must pause is encoded twice.
        meter.on_response(&connection.session, encoded.size_in_bytes());
        let Some(millis) = throttle_time_ms(&connection.session) else { return Ok(encoded) };
        response.set_throttle_time_ms(millis);
        response.encode(version, correlation_id)
    });
    match encoded {
        Ok(encoded) if i32::try_from(encoded.size_in_bytes()).is_err() => {
            tracing::warn!(
                code = "response-too-large",
                bytes = encoded.size_in_bytes(),
                "response exceeds the maximum frame size; closing the connection"
            );
            Reply::Close
        }
        Ok(encoded) => Reply::Send(encoded),
        Err(error) => {
            tracing::error!(code = "internal-error", %error, "failed to encode response; closing the connection");
            Reply::Close
        }
    }
}

/// The time for which the connection stays muted, rounded up; `None` if it is not muted.
fn throttle_time_ms(session: &Session) -> Option<i32> {
    let pause = session.muted_until()?.saturating_duration_since(timer::now());
    Some(i32::try_from(pause.as_micros().div_ceil(1000)).unwrap_or(i32::MAX))
}
