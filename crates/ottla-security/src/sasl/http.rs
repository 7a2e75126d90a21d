//! [`HttpLogin`]: checks the passwords and tokens of HTTP clients as a SASL listener does, and issues [`Ticket`]s for their sessions.
//!
//! No node stores a session. A ticket is signed with the cluster's secret, so every node accepts it. The signature also covers the user's
//! credentials, so a new password or the user's deletion ends it. A single node has no such secret: its tickets end with its process.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ottla_base::{Principal, Timestamp};
use ottla_metadata::ScramMechanism;
use ottla_net::{ConnectionInfo, timer};
use parking_lot::Mutex;
use ring::hmac;
use subtle::ConstantTimeEq;

use super::listener::{Listener, Verifier};
use super::server::Context;
use super::users::Users;
use super::{Identity, LoginFailure};
use crate::audit::{Actor, Refusal};

/// The longest session.
const SESSION_MAX: Duration = Duration::from_secs(12 * 3600);

/// The most credentials that are remembered, so that a client that sends its password with each request has it salted only once.
const REMEMBERED_MAX: usize = 1024;

/// The time for which a token's signature is not checked again. The identity provider may withdraw its key.
const TOKEN_MEMORY: Duration = Duration::from_secs(60);

/// The least time that a failed login takes, which hides the time of the check.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

type Signature = [u8; 32];

/// The login of HTTP clients.
pub struct HttpLogin {
    listener: Listener,
    context: Context,
    /// The ticket for each keyed hash of credentials that were right, and the time until which it stands for them.
    remembered: Mutex<BTreeMap<Signature, (Ticket, Timestamp)>>,
}

/// The proof of a login. It is as secret as a password.
#[derive(Clone)]
pub struct Ticket {
    principal: Principal,
    expires_at: Timestamp,
    signature: Signature,
}

/// The cause of a failed login, as far as the client may know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The user is unknown, or the password is wrong.
    #[error("invalid username or password")]
    Password,
    /// The token is invalid, for this reason.
    #[error("{0}")]
    Token(&'static str),
    /// The client's address has to wait.
    #[error("too many failed logins from this address")]
    TooManyFailures,
    /// No token can be checked for now.
    #[error("the identity provider's keys cannot be fetched")]
    NoKeys,
}

impl HttpLogin {
    pub(super) fn new(listener: Listener, context: Context) -> HttpLogin {
        HttpLogin { listener, context, remembered: Mutex::default() }
    }

    /// Returns true if users can log in with a password.
    pub fn takes_passwords(&self) -> bool {
        self.users().next().is_some()
    }

    /// Returns true if users can log in with an OAuth token.
    pub fn takes_tokens(&self) -> bool {
        self.listener.takes_tokens()
    }

    /// Logs in with a password. A failure goes to the audit log and the node's log.
    pub async fn password(&self, client: &ConnectionInfo, user: &str, password: &str) -> Result<Ticket, LoginError> {
        let check = async {
            for (scram, users) in self.users().filter(|_| !password.is_empty()) {
                if let Ok(identity) = users.check(&self.context, scram, user, password).await {
                    return Ok(identity);
                }
            }
            Err(LoginFailure::Credentials { user: user.to_owned() })
        };
        self.log_in(client, "HTTP Basic", &[user, password], SESSION_MAX, check).await
    }

    /// Logs in with an OAuth token. A failure goes to the audit log and the node's log.
    pub async fn token(&self, client: &ConnectionInfo, token: &str) -> Result<Ticket, LoginError> {
        let check = async {
            for offer in &self.listener.offers {
                if let Verifier::OAuthBearer(validator) = &offer.verifier {
                    return validator.check_token(token, &*self.context.seams.clock).await;
                }
            }
            Err(LoginFailure::Invalid("OAUTHBEARER is not enabled"))
        };
        self.log_in(client, "HTTP Bearer", &[token], TOKEN_MEMORY, check).await
    }

    /// Returns true if `ticket` is of this cluster, has not expired, and its user's credentials have not changed.
    pub fn is_valid(&self, ticket: &Ticket) -> bool {
        let is_signed = self.sign(&ticket.principal, ticket.expires_at).ct_eq(&ticket.signature);
        bool::from(is_signed) && self.context.seams.clock.wall() < ticket.expires_at
    }

    async fn log_in(
        &self,
        client: &ConnectionInfo,
        mechanism: &'static str,
        credentials: &[&str],
        memory: Duration,
        check: impl Future<Output = Result<Identity, LoginFailure>>,
    ) -> Result<Ticket, LoginError> {
        let parts = [mechanism].into_iter().chain(credentials.iter().copied()).map(str::as_bytes);
        let (key, now) = (signature(&self.context.own_secret, parts), self.context.seams.clock.wall());
        // An address that has to wait must not learn from a quick success that a guess was right.
        let must_wait = self.context.guesses.must_wait(client.peer_address.ip(), timer::now());
        let remembered = self.remembered.lock().get(&key).filter(|_| !must_wait).cloned();
        if let Some((ticket, _)) = remembered.filter(|(ticket, until)| now < *until && self.is_valid(ticket)) {
            return Ok(ticket);
        }
        let fail_at = timer::now() + FAILURE_DELAY;
        match self.check_in_turn(client, check).await {
            Ok(ticket) => {
                let mut remembered = self.remembered.lock();
                if remembered.len() >= REMEMBERED_MAX {
                    remembered.pop_first();
                }
                remembered.insert(key, (ticket.clone(), after(now, memory)));
                Ok(ticket)
            }
            Err(failure) => {
                let error = self.report(client, mechanism, failure);
                timer::sleep_until(fail_at).await;
                Err(error)
            }
        }
    }

    async fn check_in_turn(
        &self,
        client: &ConnectionInfo,
        check: impl Future<Output = Result<Identity, LoginFailure>>,
    ) -> Result<Ticket, LoginFailure> {
        let address = client.peer_address.ip();
        timer::sleep_until(self.context.guesses.count(address, timer::now()).ok_or(LoginFailure::TooManyGuesses)?)
            .await;
        let before = self.context.image();
        let Identity { principal, expires_at, .. } = check.await?;
        self.context.guesses.take_back(address);
        // A password that was replaced during the check must not get a ticket for the new one.
        if before.credentials.user(principal.name()) != self.context.image().credentials.user(principal.name()) {
            return Err(LoginFailure::Credentials { user: principal.name().to_owned() });
        }
        let session_end = after(self.context.seams.clock.wall(), SESSION_MAX);
        let expires_at = expires_at.map_or(session_end, |end| end.min(session_end));
        Ok(Ticket { signature: self.sign(&principal, expires_at), principal, expires_at })
    }

    fn report(&self, client: &ConnectionInfo, mechanism: &'static str, failure: LoginFailure) -> LoginError {
        client.refuse(("login", mechanism), format_args!("{mechanism} authentication failed: {failure}"), None);
        let reason = failure.to_string();
        let (error, user) = match failure {
            LoginFailure::Credentials { user } => (LoginError::Password, Some(user)),
            LoginFailure::Invalid(why) => (LoginError::Token(why), None),
            LoginFailure::NoKeys => (LoginError::NoKeys, None),
            LoginFailure::TooManyGuesses => (LoginError::TooManyFailures, None),
        };
        let refusal = Refusal::AuthenticationFailed { mechanism: mechanism.to_owned(), user, reason };
        self.context.audit.refused(&Actor::of(client), refusal);
        error
    }

    /// The users of each mechanism that has passwords.
    fn users(&self) -> impl Iterator<Item = (Option<ScramMechanism>, &Users)> {
        self.listener.offers.iter().filter_map(|offer| match &offer.verifier {
            Verifier::Plain(users) => Some((None, users)),
            Verifier::Scram(scram, users) => Some((Some(*scram), users)),
            Verifier::OAuthBearer(_) => None,
        })
    }

    fn sign(&self, principal: &Principal, expires_at: Timestamp) -> Signature {
        let (image, name, expiry) = (self.context.image(), principal.name(), expires_at.0.to_be_bytes());
        let secret = image.generation.as_ref().map_or(&self.context.own_secret, |generation| &generation.secret.0);
        let stored = image.credentials.user(name).into_iter().flatten().map(|(_, it)| &it.stored_key[..]);
        let listed = self.users().filter_map(|(_, users)| users.listed_password(name)).map(str::as_bytes);
        let subject = [b"ottla: session of the console", principal.kind().as_bytes(), name.as_bytes(), &expiry];
        signature(secret, subject.into_iter().chain(stored).chain(listed))
    }
}

impl Ticket {
    /// The user.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The ticket as a cookie's value.
    pub fn encode(&self) -> String {
        let Ticket { principal, expires_at, signature } = self;
        BASE64_URL_SAFE_NO_PAD
            .encode([signature, &expires_at.0.to_be_bytes()[..], principal.to_string().as_bytes()].concat())
    }

    /// Reads a cookie's value, and does not check it: see [`HttpLogin::is_valid`].
    pub fn decode(text: &str) -> Option<Ticket> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signature, rest) = bytes.split_first_chunk()?;
        let (expires_at, principal) = rest.split_first_chunk()?;
        let principal = str::from_utf8(principal).ok()?.parse().ok()?;
        Some(Ticket { principal, expires_at: Timestamp(i64::from_be_bytes(*expires_at)), signature: *signature })
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket({})", self.principal)
    }
}

/// The HMAC of `parts`, each with its length, so that no two lists have the same.
fn signature<'a>(secret: &[u8; 32], parts: impl Iterator<Item = &'a [u8]>) -> Signature {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret));
    for part in parts {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    context.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

fn after(now: Timestamp, span: Duration) -> Timestamp {
    Timestamp(now.0.saturating_add_unsigned(span.as_secs() * 1000))
}
