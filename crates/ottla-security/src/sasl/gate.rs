//! [`Gate`]: holds the SASL conversation with a client, and keeps its requests from the service until it has authenticated.
//!
//! ```text
//! ApiVersions ► SaslHandshake 1 ► SaslAuthenticate … ► any request, until the session ends
//!                      ▲                                    │
//!                      └──── the same user again (KIP-368) ─┘
//! ```
//!
//! After SaslHandshake 0 the mechanism's messages are bare frames. Every failure ends the connection.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_net::transport::{BoxFuture, FilePosition};
use ottla_net::{Authenticated, ConnectionInfo, Frame, Reply, Service, ServiceOutcome, timer};
use ottla_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use ottla_protocol::{ApiKey, Encoded, ErrorCode, Request, RequestHeader, Response};
use parking_lot::{Mutex, MutexGuard};

use super::lease::{Lease, Stored};
use super::listener::{Listener, Offer, Step};
use super::scram::Challenge;
use super::server::Context;
use super::{Event, Identity, LoginFailure, MESSAGE_BYTES_MAX, Mechanism, time_left};
use crate::audit::{self, Actor};

/// The longest session that has an end. Some clients overflow when they count a longer one in nanoseconds.
const SESSION_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// A service with authentication in front of it.
pub(super) struct Gate {
    pub(super) service: Arc<dyn Service>,
    /// The listeners that have SASL, by name.
    pub(super) listeners: BTreeMap<String, Listener>,
    pub(super) context: Arc<Context>,
}

/// The state of a connection, a fact of its session.
#[derive(Default)]
struct State {
    access: Access,
    /// The authentication that waits for the client's next message.
    conversation: Option<Conversation>,
}

#[derive(Default)]
enum Access {
    #[default]
    Stranger,
    Granted {
        offer: Arc<Offer>,
        lease: Lease,
    },
    /// The connection is about to end, but more of its requests may have arrived.
    Refused,
}

struct Conversation {
    offer: Arc<Offer>,
    /// True after SaslHandshake 0.
    is_bare: bool,
    challenge: Option<Box<Challenge>>,
}

/// The version and the correlation id of a response.
#[derive(Clone, Copy)]
struct Envelope(i16, i32);

/// The destination of a frame.
enum Route {
    Service,
    Handshake,
    Conversation(Conversation),
    Close,
}

impl Service for Gate {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let Some(listener) = self.listeners.get(&*connection.listener) else {
            return self.service.call(connection, frame);
        };
        let outcome = match self.route(connection, &frame.bytes) {
            Route::Service => return self.service.call(connection, frame),
            Route::Close => return ServiceOutcome::Close,
            Route::Handshake if !self.service.count_login(connection) => return ServiceOutcome::Close,
            _ if frame.bytes.len() > MESSAGE_BYTES_MAX => None,
            Route::Handshake => self.handshake(listener, connection, frame.bytes),
            Route::Conversation(conversation) => self.converse(conversation, connection, frame.bytes),
        };
        outcome.unwrap_or_else(|| {
            self.context.refuse(connection, "SASL request", "malformed SASL request");
            ServiceOutcome::Close
        })
    }

    fn load(&self, records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        self.service.load(records)
    }

    fn file_of(&self, records: &[u8]) -> Option<FilePosition> {
        self.service.file_of(records)
    }
}

impl Gate {
    fn route(&self, connection: &ConnectionInfo, frame: &[u8]) -> Route {
        let api = frame.first_chunk().and_then(|key| ApiKey::try_from(i16::from_be_bytes(*key)).ok());
        let mut state = state(connection);
        if let Some(due) = state.conversation.take_if(|it| it.is_bare || api == Some(ApiKey::SaslAuthenticate)) {
            return Route::Conversation(due);
        }
        let (cause, reason) = match (&mut state.access, api) {
            (Access::Refused, _) => return Route::Close,
            (_, Some(ApiKey::SaslHandshake)) => return Route::Handshake,
            (Access::Granted { offer, lease }, _) => {
                let Err(end) = lease.check() else { return Route::Service };
                offer.count(Event::Expired);
                ("SASL expiry", end)
            }
            (Access::Stranger, Some(ApiKey::ApiVersions)) => return Route::Service,
            (Access::Stranger, _) => {
                ("SASL missing", "it has not authenticated: its security.protocol must be SASL_SSL or SASL_PLAINTEXT")
            }
        };
        drop(state);
        self.context.refuse(connection, cause, reason);
        Route::Close
    }

    /// Begins a conversation. Returns `None` if the request cannot be read.
    fn handshake(&self, listener: &Listener, connection: &ConnectionInfo, frame: Bytes) -> Option<ServiceOutcome> {
        let (envelope, request) = decode::<SaslHandshakeRequest>(connection, frame)?;
        let names: Vec<_> = listener.offers.iter().map(|offer| offer.mechanism.name()).collect();
        let response = SaslHandshakeResponse::default().with_mechanisms(names.iter().map(|&it| it.into()).collect());
        let (is_bare, mut state) = (envelope.0 == 0, state(connection));
        let is_in_turn = state.conversation.is_none() && (!is_bare || matches!(state.access, Access::Stranger));
        let (code, reason) = match listener.offers.iter().find(|offer| offer.mechanism.name() == &*request.mechanism) {
            Some(offer) if is_in_turn => {
                state.conversation = Some(Conversation { offer: offer.clone(), is_bare, challenge: None });
                return Some(ServiceOutcome::Done(envelope.around(&response)));
            }
            Some(_) => (ErrorCode::IllegalSaslState, "unexpected SaslHandshake request".to_owned()),
            None => {
                let reason =
                    format!("SASL mechanism \"{:.20}\" is not among {}", &*request.mechanism, names.join(", "));
                (ErrorCode::UnsupportedSaslMechanism, reason)
            }
        };
        drop(state);
        self.context.refuse(connection, "SASL handshake", &reason);
        let reply = Reply::Last(envelope.around(&response.with_error_code(code.code())));
        Some(ServiceOutcome::later(async { reply }))
    }

    /// Goes on with a conversation. Returns `None` if the request cannot be read.
    fn converse(
        &self,
        conversation: Conversation,
        connection: &ConnectionInfo,
        frame: Bytes,
    ) -> Option<ServiceOutcome> {
        let (envelope, message) = if conversation.is_bare {
            (None, frame)
        } else {
            let (envelope, request) = decode::<SaslAuthenticateRequest>(connection, frame)?;
            (Some(envelope), request.auth_bytes)
        };
        let (context, connection, offer) = (self.context.clone(), connection.clone(), conversation.offer.clone());
        // The delay counts from now, so that it hides the time of the check.
        let refuse_at = timer::now() + offer.failure_delay;
        Some(ServiceOutcome::LaterAlone(Box::pin(async move {
            let refusal = match (conversation.advance(&context, &connection, message).await, envelope) {
                (Ok(response), Some(envelope)) => return Reply::Send(envelope.around(&response)),
                (Ok(response), None) => return Reply::Send(response.auth_bytes.into()),
                (Err(refusal), _) => refusal,
            };
            offer.count(Event::Failed);
            context.fail(&connection, offer.mechanism, &refusal);
            timer::sleep_until(refuse_at).await;
            // The restore may bring this user. Clients give up after a rejection, and retry after a lost connection.
            if context.images.borrow().awaits_restore() {
                return Reply::Close;
            }
            let response = envelope.zip(failure(offer.mechanism, &refusal));
            response.map_or(Reply::Close, |(envelope, response)| Reply::Last(envelope.around(&response)))
        })))
    }
}

impl Conversation {
    async fn advance(
        mut self,
        context: &Context,
        connection: &ConnectionInfo,
        message: Bytes,
    ) -> Result<SaslAuthenticateResponse, LoginFailure> {
        let response = |message: String| SaslAuthenticateResponse::default().with_auth_bytes(message.into());
        let has_password = self.offer.mechanism == Mechanism::Plain || self.challenge.is_some();
        let guesses = context.guesses_at(&connection.listener).filter(|_| has_password);
        let address = connection.peer_address.ip();
        if let Some(guesses) = guesses {
            let now = timer::now();
            let turn = guesses.count(address, now).ok_or(LoginFailure::TooManyGuesses)?;
            if turn > now {
                timer::sleep_until(turn).await;
            }
        }
        match self.offer.step(context, self.challenge.take(), &message).await? {
            Step::Challenge(challenge) => {
                let message = challenge.message.clone();
                state(connection).conversation = Some(Conversation { challenge: Some(challenge), ..self });
                Ok(response(message))
            }
            Step::Done(identity, message) => {
                let lifetime = grant(self.offer, context, connection, identity)?;
                if let Some(guesses) = guesses {
                    guesses.take_back(address);
                }
                // Zero would mean that the session has no end.
                Ok(response(message).with_session_lifetime_ms(lifetime.map_or(0, |it| it.as_millis().max(1) as i64)))
            }
        }
    }
}

/// Begins or prolongs the session of `identity`, and returns its length if it has an end.
fn grant(
    offer: Arc<Offer>,
    context: &Context,
    connection: &ConnectionInfo,
    Identity { principal, stored, expires_at }: Identity,
) -> Result<Option<Duration>, LoginFailure> {
    let by_token = matches!(stored, Some(Stored::Token { .. }));
    let authenticated = Authenticated { principal, mechanism: offer.mechanism.name(), by_token };
    let is_first = connection.session.begin(authenticated.clone());
    if connection.session.get() != Some(&authenticated) {
        return Err(LoginFailure::Invalid("a connection cannot change its user or its mechanism"));
    }
    offer.count(if is_first { Event::Authenticated } else { Event::Reauthenticated });
    let of_credential = expires_at.map(|end| time_left(context.seams.clock.wall(), end));
    let lifetime = of_credential.into_iter().chain(offer.session_max).min().map(|time| time.min(SESSION_MAX));
    tracing::debug!(connection = %connection.id, ?authenticated, ?lifetime, "authenticated client");
    state(connection).access = Access::Granted { offer, lease: Lease::new(lifetime, stored, &context.images) };
    connection.session.admit();
    Ok(lifetime)
}

impl Context {
    /// Rejects a client that has broken the rules of the conversation.
    fn refuse(&self, connection: &ConnectionInfo, cause: &'static str, reason: &str) {
        connection.refuse((cause, ""), reason, None);
        self.end_access(connection, "SASL", None, reason.to_owned());
    }

    /// Rejects a client that `mechanism` has not accepted.
    fn fail(&self, connection: &ConnectionInfo, mechanism: Mechanism, refusal: &LoginFailure) {
        connection.refuse(
            ("SASL", mechanism.name()),
            format_args!("{mechanism} authentication failed: {refusal}"),
            None,
        );
        let user = if let LoginFailure::Credentials { user } = refusal { Some(user.clone()) } else { None };
        self.end_access(connection, mechanism.name(), user, refusal.to_string());
    }

    fn end_access(&self, connection: &ConnectionInfo, mechanism: &str, user: Option<String>, reason: String) {
        *state(connection) = State { access: Access::Refused, conversation: None };
        let refusal = audit::Refusal::AuthenticationFailed { mechanism: mechanism.to_owned(), user, reason };
        self.audit.refused(&Actor::of(connection), refusal);
    }
}

/// The response for `refusal`, if it has one. Wrong credentials get Kafka's words, which people search for.
fn failure(mechanism: Mechanism, refusal: &LoginFailure) -> Option<SaslAuthenticateResponse> {
    let message = match (refusal, mechanism) {
        (LoginFailure::NoKeys | LoginFailure::TooManyGuesses, _) => return None,
        (LoginFailure::Invalid(why), _) => format!("Authentication failed: {why}"),
        (LoginFailure::Credentials { .. }, Mechanism::Plain) => {
            "Authentication failed: Invalid username or password".into()
        }
        (LoginFailure::Credentials { .. }, _) => format!(
            "Authentication failed during authentication due to invalid credentials with SASL mechanism {mechanism}"
        ),
    };
    let response = SaslAuthenticateResponse::default().with_error_code(ErrorCode::SaslAuthenticationFailed.code());
    Some(response.with_error_message(Some(message.into())))
}

fn state(connection: &ConnectionInfo) -> MutexGuard<'_, State> {
    let session = &connection.session;
    if session.get::<Mutex<State>>().is_none() {
        session.begin(Mutex::new(State::default()));
    }
    session.get::<Mutex<State>>().expect("it is set by now").lock()
}

fn decode<R: Request>(connection: &ConnectionInfo, mut frame: Bytes) -> Option<(Envelope, R)> {
    let header =
        RequestHeader::decode(&mut frame).ok().filter(|it| R::KEY.codec_versions().contains(&it.api_version))?;
    connection.client.introduce(header.client_id.as_deref(), None);
    Some((Envelope(header.api_version, header.correlation_id), R::decode(header.api_version, frame).ok()?))
}

impl Envelope {
    fn around(self, response: &impl Response) -> Encoded {
        response.encode(self.0, self.1).expect("the version is checked, and may leave out the session's lifetime")
    }
}
