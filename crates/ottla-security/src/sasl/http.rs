//! [`HttpLogin`]: checks the passwords and tokens of HTTP clients as a SASL listener does, and issues [`Ticket`]s for their sessions.
//!
//! No node stores a session. A ticket is signed with the cluster's secret, so every node accepts it. The signature also covers the user's
//! credentials, so a new password or the user's deletion ends it, as does a [`Logout`]. A single node has no such secret: its tickets end
//! with its process. Each node checks for each request that it still admits the account of a single sign-on.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ottla_base::{Principal, Timestamp};
use ottla_metadata::Image;
use ottla_net::{ConnectionInfo, timer};
use ottla_settings::{BrokerSettings, Properties};
use parking_lot::Mutex;
use ring::hmac;
use subtle::ConstantTimeEq;

use super::listener::{Listener, Verifier};
use super::logouts::{self, Logout};
use super::oauth::openid::{Account, Attempt, Callback, Failure, Provider};
use super::server::{Context, Server};
use super::{Identity, LoginFailure};
use crate::audit::{Actor, Refusal};

/// The longest session.
pub(super) const SESSION_MAX: Duration = Duration::from_secs(12 * 3600);

/// The most credentials that are remembered, so that a client that sends its password with each request has it salted only once.
const REMEMBERED_MAX: usize = 1024;

/// The time for which a token's signature is not checked again. The identity provider may withdraw its key.
const TOKEN_MEMORY: Duration = Duration::from_secs(60);

/// The least time that a failed login takes, which hides the time of the check.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

const OPENID: &str = "OpenID Connect";

type Signature = [u8; 32];

/// The login of HTTP clients.
pub struct HttpLogin {
    listener: Listener,
    context: Context,
    /// The ticket for each keyed hash of credentials that were right, and the time until which it stands for them.
    remembered: Mutex<BTreeMap<Signature, (Ticket, Timestamp)>>,
    /// `console.session.ms`.
    session_max: Duration,
    provider: Option<Provider>,
}

/// The proof of a login. It is as secret as a password.
#[derive(Clone, derive_more::Debug)]
#[debug("Ticket({principal})")]
pub struct Ticket {
    principal: Principal,
    proof: Proof,
    /// The beginning of a browser's session; `None` for credentials that come with each request, which no logout ends.
    began_at: Option<Timestamp>,
    expires_at: Timestamp,
    /// The expiry of the token behind it, if there is one. Cookies do not have it.
    credential_end: Option<Timestamp>,
    signature: Signature,
}

/// The way in which the user of a ticket has logged in. The numbers are in cookies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// A password or a token of the listener.
    Credentials = 0,
    /// An account at the provider.
    Account = 1,
    /// An account in an allowed domain or group.
    Member = 2,
}

/// The cause of a failed login, as far as the client may know it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The user is unknown, or the password is wrong.
    #[error("invalid username or password")]
    Password,
    /// The token is invalid, for this reason.
    #[error("{0}")]
    Token(&'static str),
    /// The single sign-on has failed, for this reason.
    #[error("{0}")]
    SignOn(String),
    /// The provider's account gets no session. The reason would tell which users have a password, so only the logs have it.
    #[error(
        "{0} has no access to this console: it needs an ACL or an entry in console.oidc.allowed.users, and a super user, a node or a \
         user with a password needs an entry in console.oidc.linked.users"
    )]
    NotAdmitted(Principal),
    /// The client's address has to wait.
    #[error("too many failed logins from this address")]
    TooManyFailures,
    /// No token can be checked for now.
    #[error("the identity provider's keys cannot be fetched")]
    NoKeys,
    /// The node's log has the cause.
    #[error("the identity provider is unavailable, or does not accept this console: the node's log has the cause")]
    Provider,
}

impl HttpLogin {
    pub(super) fn new(listener: Listener, context: Context) -> HttpLogin {
        HttpLogin { listener, context, remembered: Mutex::default(), session_max: SESSION_MAX, provider: None }
    }

    /// Adds the sessions and the identity provider of the console. `listener` has the settings of this login's listener at `server`.
    pub fn for_console(self, server: &Server, settings: &BrokerSettings, listener: &Properties) -> HttpLogin {
        let provider = Provider::new(settings, listener, server.listed_users());
        HttpLogin { session_max: settings.console.session_max, provider, ..self }
    }

    /// Returns true if users can log in with OpenID Connect.
    pub fn has_provider(&self) -> bool {
        self.provider.is_some()
    }

    /// Returns true if users can log in with a password.
    pub fn takes_passwords(&self) -> bool {
        self.listener.users().next().is_some()
    }

    /// Returns true if users can log in with an OAuth token.
    pub fn takes_tokens(&self) -> bool {
        self.listener.takes_tokens()
    }

    /// Logs in with a password. A failure goes to the audit log and the node's log.
    pub async fn password(&self, client: &ConnectionInfo, user: &str, password: &str) -> Result<Ticket, LoginError> {
        let check = async {
            for (scram, users) in self.listener.users().filter(|_| !password.is_empty()) {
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

    /// Begins a login with OpenID Connect that leads to the page `next`. Returns the provider's URL for the browser too.
    pub async fn begin_attempt(&self, next: String, redirect_url: &str) -> Result<(Attempt, String), LoginError> {
        let (provider, seams) = (self.provider()?, &self.context.seams);
        let attempt = Attempt::new(&*seams.entropy, seams.clock.wall(), next);

        let secrets = attempt.secrets(&self.secret(&self.context.image()));
        match provider.login_url(seams, &secrets, redirect_url).await {
            Ok(url) => Ok((attempt, url)),
            Err(Failure::Provider(error)) => Err(report_provider(&error)),
            Err(Failure::Rejected(why)) => Err(LoginError::SignOn(why.into_owned())),
        }
    }

    /// Ends the login for which the browser has `attempt`. A failure goes to the audit log or the node's log.
    pub async fn end_attempt(
        &self,
        client: &ConnectionInfo,
        attempt: Option<&Attempt>,
        redirect_url: &str,
        callback: &Callback,
    ) -> Result<Ticket, LoginError> {
        let provider = self.provider()?;
        self.wait_for_turn(client).await.map_err(|failure| self.report(client, OPENID, failure))?;

        let Account { principal, is_member } = match self.identify(provider, attempt, redirect_url, callback).await {
            Ok(account) => account,
            Err(Failure::Provider(error)) => return Err(report_provider(&error)),
            Err(Failure::Rejected(why)) => {
                self.log_failure(client, OPENID, None, why.to_string());
                return Err(LoginError::SignOn(why.into_owned()));
            }
        };

        if let Err(why) = provider.admission.check(&self.context.image(), &principal, is_member) {
            self.log_failure(client, OPENID, Some(principal.name().to_owned()), format!("{principal} {why}"));
            return Err(LoginError::NotAdmitted(principal));
        }

        self.context.guesses.take_back(client.peer_address.ip());
        let proof = if is_member { Proof::Member } else { Proof::Account };
        Ok(self.issue(principal, proof, None, after(self.context.seams.clock.wall(), SESSION_MAX)))
    }

    /// The ticket for a browser that has just proved `login`.
    pub fn begin_session(&self, login: &Ticket) -> Ticket {
        let (image, now) = (self.context.image(), self.context.seams.clock.wall());

        // The node that has noted the last logout may have a clock that is ahead.
        let logout = logouts::ended_until(image.console_logouts(), login.principal.name());
        let began_at = logout.map_or(now, |at| now.max(Timestamp(at.0.saturating_add(1))));

        // Remembered credentials have the ticket of an earlier login, and only that of a token has to end with it.
        let session_end = after(now, self.session_max);
        let expires_at = login.credential_end.map_or(session_end, |end| end.min(session_end));
        self.issue(login.principal.clone(), login.proof, Some(began_at), expires_at)
    }

    /// The logout that ends the session of `ticket`, and the others of its user.
    pub fn logout_of(&self, ticket: &Ticket) -> Logout {
        let now = self.context.seams.clock.wall();
        Logout { user: ticket.principal.name().to_owned(), at: ticket.began_at.map_or(now, |at| at.max(now)) }
    }

    /// Returns true if `ticket` is of this cluster, has not expired or been ended, and its user could still log in in the same way.
    pub fn is_valid(&self, ticket: &Ticket) -> bool {
        let Ticket { principal, proof, began_at, expires_at, signature, .. } = ticket;
        let is_signed = self.sign(principal, *proof, *began_at, *expires_at).ct_eq(signature);
        let is_ended = began_at.is_some()
            && logouts::ended_until(self.context.image().console_logouts(), principal.name()) >= *began_at;
        bool::from(is_signed) && !is_ended && self.context.seams.clock.wall() < *expires_at && self.admits(ticket)
    }

    /// An account may have lost its last ACL since its login, or its name may be a super user on this node.
    fn admits(&self, Ticket { principal, proof, .. }: &Ticket) -> bool {
        let admits_account = |provider: &Provider| {
            provider.admission.check(&self.context.image(), principal, *proof == Proof::Member).is_ok()
        };
        *proof == Proof::Credentials || self.provider.as_ref().is_some_and(admits_account)
    }

    fn provider(&self) -> Result<&Provider, LoginError> {
        self.provider.as_ref().ok_or(LoginError::Token("this console has no identity provider"))
    }

    async fn identify(
        &self,
        provider: &Provider,
        attempt: Option<&Attempt>,
        redirect_url: &str,
        callback: &Callback,
    ) -> Result<Account, Failure> {
        let seams = &self.context.seams;
        let attempt = attempt.filter(|attempt| !attempt.is_expired(seams.clock.wall()));
        let attempt = attempt.ok_or(Failure::rejected("the login has taken too long, or began in another browser"))?;

        let secrets = attempt.secrets(&self.secret(&self.context.image()));
        provider.identify(seams, &secrets, redirect_url, callback).await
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
        self.wait_for_turn(client).await?;
        let before = self.context.image();
        let Identity { principal, expires_at, .. } = check.await?;
        self.context.guesses.take_back(client.peer_address.ip());
        // A password that was replaced during the check must not get a ticket for the new one.
        if before.credentials.user(principal.name()) != self.context.image().credentials.user(principal.name()) {
            return Err(LoginFailure::Credentials { user: principal.name().to_owned() });
        }
        let session_end = after(self.context.seams.clock.wall(), SESSION_MAX);
        let ticket =
            self.issue(principal, Proof::Credentials, None, expires_at.map_or(session_end, |end| end.min(session_end)));
        Ok(Ticket { credential_end: expires_at, ..ticket })
    }

    /// Counts a login as failed until it has succeeded, and slows an address that fails often.
    async fn wait_for_turn(&self, client: &ConnectionInfo) -> Result<(), LoginFailure> {
        let turn = self.context.guesses.count(client.peer_address.ip(), timer::now());
        timer::sleep_until(turn.ok_or(LoginFailure::TooManyGuesses)?).await;
        Ok(())
    }

    fn issue(&self, principal: Principal, proof: Proof, began_at: Option<Timestamp>, expires_at: Timestamp) -> Ticket {
        let signature = self.sign(&principal, proof, began_at, expires_at);
        Ticket { principal, proof, began_at, expires_at, credential_end: None, signature }
    }

    fn report(&self, client: &ConnectionInfo, mechanism: &'static str, failure: LoginFailure) -> LoginError {
        let reason = failure.to_string();
        let (error, user) = match failure {
            LoginFailure::Credentials { user } => (LoginError::Password, Some(user)),
            LoginFailure::Invalid(why) => (LoginError::Token(why), None),
            LoginFailure::NoKeys => (LoginError::NoKeys, None),
            LoginFailure::TooManyGuesses => (LoginError::TooManyFailures, None),
        };
        self.log_failure(client, mechanism, user, reason);
        error
    }

    fn log_failure(&self, client: &ConnectionInfo, mechanism: &'static str, user: Option<String>, reason: String) {
        client.refuse(("login", mechanism), format_args!("{mechanism} authentication failed: {reason}"), None);
        let refusal = Refusal::AuthenticationFailed { mechanism: mechanism.to_owned(), user, reason };
        self.context.audit.refused(&Actor::of(client), refusal);
    }

    fn sign(
        &self,
        principal: &Principal,
        proof: Proof,
        began_at: Option<Timestamp>,
        expires_at: Timestamp,
    ) -> Signature {
        let (image, name) = (self.context.image(), principal.name());
        let times = Vec::from_iter(began_at.into_iter().chain([expires_at]).flat_map(|time| time.0.to_be_bytes()));
        let stored = image.credentials.user(name).into_iter().flatten().map(|(_, it)| &it.stored_key[..]);
        let listed = self.listener.users().filter_map(|(_, users)| users.listed_password(name)).map(str::as_bytes);

        // A ticket does not have the account's groups, so it ends when others are allowed.
        let membership =
            self.provider.iter().filter(|_| proof == Proof::Member).flat_map(|it| it.accounts.membership());
        let proof_byte = [proof as u8];
        let subject: [&[u8]; 5] =
            [b"ottla: ticket of the console", &proof_byte, principal.kind().as_bytes(), name.as_bytes(), &times];
        signature(
            &self.secret(&image),
            subject.into_iter().chain(stored).chain(listed).chain(membership.map(str::as_bytes)),
        )
    }

    fn secret(&self, image: &Image) -> [u8; 32] {
        image.generation.as_ref().map_or(self.context.own_secret, |generation| generation.secret.0)
    }
}

impl Ticket {
    /// The user.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The ticket of a [session](HttpLogin::begin_session) as a cookie's value.
    pub fn encode(&self) -> String {
        let times = [self.began_at.unwrap_or(self.expires_at), self.expires_at].map(|time| time.0.to_be_bytes());
        let (proof, principal) = ([self.proof as u8], self.principal.to_string());
        BASE64_URL_SAFE_NO_PAD
            .encode([&self.signature[..], times.as_flattened(), &proof[..], principal.as_bytes()].concat())
    }

    /// Reads a cookie's value, and does not check it: see [`HttpLogin::is_valid`].
    pub fn decode(text: &str) -> Option<Ticket> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signature, rest) = bytes.split_first_chunk()?;
        let (began_at, rest) = rest.split_first_chunk()?;
        let (expires_at, rest) = rest.split_first_chunk()?;
        let (proof, principal) = rest.split_first()?;

        let proof = [Proof::Credentials, Proof::Account, Proof::Member].into_iter().find(|it| *it as u8 == *proof)?;
        let principal = str::from_utf8(principal).ok()?.parse().ok()?;
        let [began_at, expires_at] = [began_at, expires_at].map(|time| Timestamp(i64::from_be_bytes(*time)));
        Some(Ticket {
            principal,
            proof,
            began_at: Some(began_at),
            expires_at,
            credential_end: None,
            signature: *signature,
        })
    }
}

fn report_provider(error: &str) -> LoginError {
    tracing::warn!(code = "oidc-provider-failed", error, "a login to the console has failed at the identity provider");
    LoginError::Provider
}

/// The HMAC of `parts`, each with its length, so that no two lists have the same.
pub(super) fn signature<'a>(secret: &[u8; 32], parts: impl Iterator<Item = &'a [u8]>) -> Signature {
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
