//! [`Login`]: the client's side of SASL, for the command line and between nodes.

mod renewable;
mod wire;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::Lane;
use ottla_metadata::ScramMechanism;
use ottla_net::offload;
use ottla_net::transport::Stream;
use ottla_settings::{BrokerSettings, Properties};
use parking_lot::Mutex;
use subtle::ConstantTimeEq;

use self::renewable::Renewable;
use self::wire::{denied, exchange, handshake};
use super::oauth::Tokens;
use super::scram::{self, Challenge, ClientFirst};
use super::server::mechanism_setting;
use super::{Error, Mechanism, Seams, Settings, jaas, plain};
use crate::credentials::SaltedPassword;

/// A mechanism with the credentials for it. Clones share them.
#[derive(Clone, derive_more::Debug)]
#[debug("Login(..)")]
pub struct Login {
    credentials: Arc<Credentials>,
    seams: Seams,
}

enum Credentials {
    Plain(Password),
    Scram(ScramMechanism, Password),
    OAuthBearer(Tokens),
}

struct Password {
    user: String,
    text: String,
    /// True if the two are the id and the HMAC of a delegation token.
    is_token: bool,
    /// The result of the last salting. All nodes of a cluster name the same salt.
    salted: Mutex<Option<SaltedPassword>>,
}

impl Login {
    /// The login in a client's properties, under the names of Java's client or of librdkafka.
    pub fn of_client(properties: &Properties, seams: Seams) -> Result<Login, Error> {
        let setting = if properties.get("sasl.mechanisms").is_some() { "sasl.mechanisms" } else { "sasl.mechanism" };
        Login::new(properties, setting, None, seams)
    }

    /// The login of a node at the `listener` of other nodes, for which it has `properties`.
    pub fn of_node(
        settings: &BrokerSettings,
        listener: &str,
        properties: &Properties,
        seams: Seams,
    ) -> Result<Login, Error> {
        Login::new(properties, mechanism_setting(settings, listener), Some(listener), seams)
    }

    fn new(properties: &Properties, setting: &str, listener: Option<&str>, seams: Seams) -> Result<Login, Error> {
        let mechanism = properties.get(setting).and_then(Mechanism::from_setting);
        let mechanism = mechanism.ok_or_else(|| Error(format!("set {setting} to {}", Mechanism::NAMES)))?;
        let settings = Settings { properties, mechanism };
        let options = jaas::options(settings, listener)?;
        let credentials = match mechanism {
            Mechanism::Plain => Credentials::Plain(Password::new(settings, &options, listener)?),
            Mechanism::Scram(scram) => Credentials::Scram(scram, Password::new(settings, &options, listener)?),
            Mechanism::OAuthBearer => Credentials::OAuthBearer(Tokens::new(settings, &options)?),
        };
        Ok(Login { credentials: Arc::new(credentials), seams })
    }

    /// Authenticates a new connection. If its session has an end, the returned stream asks to be [renewed](Stream::renew) in time. The
    /// caller sets the deadline.
    ///
    /// Errors: `PermissionDenied` if either side refuses the other or there is no token, and those of the stream.
    pub async fn authenticate(&self, mut stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        Ok(match self.converse(&mut *stream).await? {
            Some(lifetime) => Box::new(Renewable::new(stream, self.clone(), lifetime)),
            None => stream,
        })
    }

    /// Holds one conversation, and returns the length of the session if it has an end.
    async fn converse(&self, stream: &mut dyn Stream) -> io::Result<Option<Duration>> {
        let (mechanism, message) = match &*self.credentials {
            Credentials::Scram(mechanism, password) => return password.prove(*mechanism, stream, &self.seams).await,
            Credentials::Plain(password) => (Mechanism::Plain, plain::message(&password.user, &password.text)),
            Credentials::OAuthBearer(tokens) => {
                (Mechanism::OAuthBearer, tokens.message(&self.seams).await.map_err(denied)?)
            }
        };
        handshake(stream, mechanism).await?;
        match exchange(stream, message).await? {
            (response, lifetime) if response.is_empty() => Ok(lifetime),
            // Kafka refuses a token in this way.
            (response, _) => Err(denied(format!("Authentication failed: {response}"))),
        }
    }
}

impl Password {
    fn new(settings: Settings<'_>, options: &jaas::Options, listener: Option<&str>) -> Result<Password, Error> {
        let get = |name: &str| {
            let of_librdkafka = settings.get(&format!("sasl.{name}")).filter(|_| listener.is_none());
            of_librdkafka.or(options.get(name).map(String::as_str)).filter(|it| !it.is_empty()).map(str::to_owned)
        };
        let Some((user, text)) = get("username").zip(get("password")) else {
            return Err(Error(match listener {
                None => "set sasl.username and sasl.password, or sasl.jaas.config with both".to_owned(),
                Some(listener) => {
                    let prefix = format!("listener.name.{listener}.{}", settings.mechanism).to_lowercase();
                    let module = jaas::module(settings.mechanism);
                    format!("set {prefix}.sasl.jaas.config={module} required username=\"…\" password=\"…\";")
                }
            }));
        };
        let is_token = options.get("tokenauth").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        Ok(Password { user, text, is_token, salted: Mutex::default() })
    }

    /// Holds a conversation of SCRAM.
    async fn prove(
        &self,
        mechanism: ScramMechanism,
        stream: &mut dyn Stream,
        seams: &Seams,
    ) -> io::Result<Option<Duration>> {
        handshake(stream, Mechanism::Scram(mechanism)).await?;
        let first = ClientFirst::new(&self.user, self.is_token, scram::nonce(&*seams.entropy));
        let (response, _) = exchange(stream, first.message()).await?;
        let challenge = Challenge::parse(first, response);
        let challenge = challenge.map_err(|why| denied(format!("the broker's challenge is invalid: {why}")))?;
        let (answer, expected) = challenge.answer(&self.salted(mechanism, &challenge, seams).await);
        let (response, lifetime) = exchange(stream, answer).await?;
        match bool::from(response.as_bytes().ct_eq(expected.as_bytes())) {
            true => Ok(lifetime),
            false => Err(denied("the broker's SCRAM signature is invalid".to_owned())),
        }
    }

    async fn salted(&self, mechanism: ScramMechanism, challenge: &Challenge, seams: &Seams) -> SaltedPassword {
        let (text, salt, iterations) = (self.text.clone(), challenge.salt.clone(), challenge.iterations);
        if let Some(known) = self.salted.lock().clone().filter(|it| it.salt == salt && it.iterations == iterations) {
            return known;
        }
        let salting = move || SaltedPassword::new(mechanism, &text, salt, iterations);
        let salted = offload(&*seams.workers, Lane::Authentication, salting).await;
        self.salted.lock().insert(salted).clone()
    }
}
