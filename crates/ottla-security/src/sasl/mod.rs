//! SASL: the mechanisms, and the conversation that carries them.
//!
//! - `server.rs`: [`Server`], the SASL of a node. `listener.rs` has the settings and mechanisms of one listener.
//! - `gate.rs`: the conversation with a client, in front of the listener's service. `lease.rs` ends its session, and `guesses.rs`
//!   limits wrong passwords.
//! - `plain.rs`, `scram.rs`, `oauth/`: both sides of each mechanism. `users.rs` finds the users that have passwords.
//! - `http.rs`: [`HttpLogin`], the same users and tokens for the console. `password.rs`: [`PasswordLogin`], for Redis clients.
//! - `logouts.rs`: [`Logout`], the end of a user's sessions in the console.
//! - `login/`: [`Login`], the client's side, for the command line and between nodes.
//! - `jaas.rs`: Java's syntax for credentials.

mod gate;
mod guesses;
mod http;
mod jaas;
mod lease;
mod listener;
mod login;
mod logouts;
mod oauth;
mod password;
mod plain;
mod scram;
mod server;
#[cfg(test)]
mod tests;
mod users;

use std::time::Duration;

use ottla_base::{Principal, Timestamp};
use ottla_metadata::ScramMechanism;
use ottla_settings::Properties;

pub use self::http::{HttpLogin, LoginError, Ticket};
use self::lease::Stored;
pub use self::listener::{Event, LoginCount};
pub use self::login::Login;
pub use self::logouts::Logout;
pub use self::oauth::openid::{Attempt, Callback};
pub use self::password::{Grant, PasswordLogin};
pub use self::server::{Seams, Server};

/// The longest message of an authentication, in bytes. Before its first one, a connection has a lower limit for all frames.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// A mistake in the settings, as a sentence that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// A way to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}", self.name())]
enum Mechanism {
    Plain,
    Scram(ScramMechanism),
    OAuthBearer,
}

/// The result of an authentication that has succeeded.
#[derive(Debug, PartialEq, Eq)]
struct Identity {
    principal: Principal,
    /// The credential, if it is one of the metadata.
    stored: Option<Stored>,
    /// The end of the credential, if it has one.
    expires_at: Option<Timestamp>,
}

/// The reason why an authentication has failed, for the operator. None repeats a password or a token.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum LoginFailure {
    /// The client must not learn which of the two it is.
    #[error("the user {user:?} is unknown, or the password is wrong")]
    Credentials { user: String },
    /// A mistake that the client is told too.
    #[error("{0}")]
    Invalid(&'static str),
    /// The client gets no response, so that it tries again: most give up for good after a refusal.
    #[error("the identity provider's keys cannot be fetched")]
    NoKeys,
    /// The client gets no response either: its password may be right.
    #[error("too many failed authentications from its address")]
    TooManyGuesses,
}

impl Mechanism {
    const NAMES: &str = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";

    /// The mechanism that a setting names, in any case.
    fn from_setting(name: &str) -> Option<Mechanism> {
        match name.trim().to_uppercase().as_str() {
            "PLAIN" => Some(Mechanism::Plain),
            "OAUTHBEARER" => Some(Mechanism::OAuthBearer),
            name => ScramMechanism::from_name(name).map(Mechanism::Scram),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(scram) => scram.name(),
            Mechanism::OAuthBearer => "OAUTHBEARER",
        }
    }
}

impl Identity {
    fn of_user(name: &str) -> Identity {
        Identity { principal: Principal::user(name), stored: None, expires_at: None }
    }

    fn of_stored_user(name: &str) -> Identity {
        Identity { stored: Some(Stored::User(name.to_owned())), ..Identity::of_user(name) }
    }
}

impl LoginFailure {
    const MALFORMED: LoginFailure = LoginFailure::Invalid("the message does not follow the mechanism");
    const ACTS_FOR_OTHER: LoginFailure =
        LoginFailure::Invalid("Client requested an authorization id that is different from username");
}

/// The settings of a listener or a client as they apply to one mechanism: `plain.sasl.jaas.config` wins over `sasl.jaas.config`.
#[derive(Clone, Copy)]
struct Settings<'a> {
    properties: &'a Properties,
    mechanism: Mechanism,
}

impl<'a> Settings<'a> {
    fn get(self, name: &str) -> Option<&'a str> {
        self.of_mechanism(name).or_else(|| self.properties.get(name))
    }

    /// The value that has the mechanism's prefix.
    fn of_mechanism(self, name: &str) -> Option<&'a str> {
        let with = |prefix: &str| self.properties.get(&format!("{prefix}.{name}"));
        with(&self.mechanism.name().to_lowercase()).or_else(|| with(self.mechanism.name()))
    }

    /// The elements of a list.
    fn list(self, name: &str) -> Vec<String> {
        let elements = self.get(name).unwrap_or_default().split(',').map(str::trim);
        elements.filter(|element| !element.is_empty()).map(str::to_owned).collect()
    }

    /// A time in `unit`. The table of settings has checked that it is a number; a negative one counts as not set.
    fn duration(self, name: &str, unit: fn(u64) -> Duration) -> Option<Duration> {
        self.get(name)?.parse().ok().map(unit)
    }
}

/// Reads a text file. Waits for the disk.
fn read_text(path: &str) -> Result<String, String> {
    let bytes = crate::files::read(path.as_ref()).map_err(|error| error.to_string())?;
    ottla_settings::decode_text(&bytes).ok_or_else(|| "not a text file in UTF-8".to_owned())
}

/// The time from `now` until `end`; zero if that has passed.
fn time_left(now: Timestamp, end: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(end.0.saturating_sub(now.0)).unwrap_or(0))
}
