//! [`Listener`]: the mechanisms that one listener offers, with their settings and counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_metadata::{Image, ScramMechanism};
use ottla_net::TaskScope;
use ottla_settings::Properties;

use super::oauth::Validator;
use super::scram::{Challenge, ClientFirst};
use super::server::Context;
use super::users::Users;
use super::{Error, Identity, LoginFailure, Mechanism, Seams, Settings, jaas, plain};

/// The default of `connection.failed.authentication.delay.ms`.
pub(super) const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The mechanisms of a listener. The default has none, and admits nobody.
#[derive(Clone, Default)]
pub(super) struct Listener {
    pub(super) offers: Vec<Arc<Offer>>,
}

/// One mechanism of a listener.
pub(super) struct Offer {
    pub(super) mechanism: Mechanism,
    /// `connections.max.reauth.ms`.
    pub(super) session_max: Option<Duration>,
    /// `connection.failed.authentication.delay.ms`.
    pub(super) failure_delay: Duration,
    pub(super) verifier: Verifier,
    counts: [AtomicU64; Event::ALL.len()],
}

pub(super) enum Verifier {
    Plain(Users),
    Scram(ScramMechanism, Users),
    OAuthBearer(Validator),
}

/// The outcome of a client's message that is not refused.
pub(super) enum Step {
    /// The client has to answer a challenge.
    Challenge(Box<Challenge>),
    /// The client is known, and gets this last message.
    Done(Identity, String),
}

/// The events that are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A new connection has authenticated.
    Authenticated,
    /// A connection has authenticated again.
    Reauthenticated,
    /// An authentication has failed.
    Failed,
    /// A connection was closed for a request after the end of its session.
    Expired,
}

/// The count of one event.
#[derive(Clone, Copy, Debug)]
pub struct LoginCount<'a> {
    /// The listener's name.
    pub listener: &'a str,
    /// The mechanism's name.
    pub mechanism: &'static str,
    /// The event.
    pub event: Event,
    /// Its number since the start.
    pub count: u64,
}

impl Event {
    const ALL: [Event; 4] = [Event::Authenticated, Event::Reauthenticated, Event::Failed, Event::Expired];
}

impl Listener {
    /// Reads the `properties` of the listener `name`, at which other nodes use the mechanism `of_nodes`.
    pub(super) fn new(name: &str, properties: &Properties, of_nodes: Option<Mechanism>) -> Result<Listener, Error> {
        let refused = |why: String| Error(format!("SASL of listener {name}: {why}"));
        let enabled = enabled_mechanisms(properties).map_err(refused)?;
        if let Some(missing) = of_nodes.filter(|mechanism| !enabled.contains(mechanism)) {
            return Err(refused(format!("nodes authenticate there by {missing}: add it to sasl.enabled.mechanisms")));
        }
        let offer = |mechanism| {
            let offer = Offer::new(name, Settings { properties, mechanism }, of_nodes == Some(mechanism));
            offer.map(Arc::new).map_err(|error| refused(format!("{mechanism}: {error}")))
        };
        Ok(Listener { offers: enabled.into_iter().map(offer).collect::<Result<_, _>>()? })
    }

    pub(super) fn takes_tokens(&self) -> bool {
        self.offers.iter().any(|offer| offer.mechanism == Mechanism::OAuthBearer)
    }

    /// The users of each mechanism that has passwords.
    pub(super) fn users(&self) -> impl Iterator<Item = (Option<ScramMechanism>, &Users)> {
        self.offers.iter().filter_map(|offer| match &offer.verifier {
            Verifier::Plain(users) => Some((None, users)),
            Verifier::Scram(scram, users) => Some((Some(*scram), users)),
            Verifier::OAuthBearer(_) => None,
        })
    }

    pub(super) fn admits_nobody(&self, image: &Image) -> bool {
        self.offers.iter().all(|offer| match &offer.verifier {
            Verifier::Plain(users) => users.is_empty(image, None),
            Verifier::Scram(scram, users) => users.is_empty(image, Some(*scram)),
            Verifier::OAuthBearer(_) => false,
        })
    }

    pub(super) fn follow_keys(&self, seams: &Seams, scope: &TaskScope) {
        for offer in &self.offers {
            if let Verifier::OAuthBearer(validator) = &offer.verifier {
                scope.spawn(validator.keys.clone().follow(seams.clone()));
            }
        }
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        self.offers.iter().filter_map(|offer| match &offer.verifier {
            Verifier::OAuthBearer(validator) => validator.keys.problem(),
            Verifier::Plain(_) | Verifier::Scram(..) => None,
        })
    }

    pub(super) fn metrics<'a>(&'a self, listener: &'a str) -> impl Iterator<Item = LoginCount<'a>> {
        self.offers.iter().flat_map(move |offer| {
            let count = |event| offer.counts[event as usize].load(Ordering::Relaxed);
            Event::ALL.map(|event| LoginCount {
                listener,
                mechanism: offer.mechanism.name(),
                event,
                count: count(event),
            })
        })
    }
}

fn enabled_mechanisms(properties: &Properties) -> Result<Vec<Mechanism>, String> {
    let advice = format!("set sasl.enabled.mechanisms to one or more of {}", Mechanism::NAMES);
    let mut enabled = Vec::new();
    for name in properties.list("sasl.enabled.mechanisms") {
        let mechanism = Mechanism::from_setting(name).ok_or_else(|| format!("{name} is not supported: {advice}"))?;
        if !enabled.contains(&mechanism) {
            enabled.push(mechanism);
        }
    }
    if enabled.is_empty() { Err(advice) } else { Ok(enabled) }
}

impl Offer {
    fn new(listener: &str, settings: Settings<'_>, is_between_nodes: bool) -> Result<Offer, Error> {
        // Without a plug-in's checks, the listener would admit other clients than its operator expects.
        for name in ["sasl.server.callback.handler.class", "sasl.oauthbearer.jwt.validator.class"] {
            if let Some(class) = settings.get(name).filter(|class| !class.starts_with("org.apache.kafka.")) {
                return Err(Error(format!(
                    "there is no JVM to load {class}: remove {name} to use the built-in checks"
                )));
            }
        }
        let options = jaas::options(settings, Some(listener))?;
        let verifier = match settings.mechanism {
            Mechanism::Plain => Verifier::Plain(Users::new(&options, is_between_nodes)),
            Mechanism::Scram(scram) => Verifier::Scram(scram, Users::new(&options, is_between_nodes)),
            Mechanism::OAuthBearer => Verifier::OAuthBearer(Validator::new(settings, &options)?),
        };
        let millis = |name| settings.duration(name, Duration::from_millis);
        Ok(Offer {
            mechanism: settings.mechanism,
            session_max: millis("connections.max.reauth.ms").filter(|time| !time.is_zero()),
            failure_delay: millis("connection.failed.authentication.delay.ms").unwrap_or(FAILURE_DELAY),
            verifier,
            counts: Default::default(),
        })
    }

    /// Takes a client's `message`, which is its first or the answer to `challenge`.
    pub(super) async fn step(
        &self,
        context: &Context,
        challenge: Option<Box<Challenge>>,
        message: &[u8],
    ) -> Result<Step, LoginFailure> {
        let message = str::from_utf8(message).map_err(|_| LoginFailure::MALFORMED)?;
        Ok(match (&self.verifier, challenge) {
            (Verifier::Plain(users), _) => {
                let (user, password) = plain::parse(message)?;
                Step::Done(users.check(context, None, user, password).await?, String::new())
            }
            (Verifier::Scram(scram, users), None) => {
                Step::Challenge(Box::new(users.challenge(context, *scram, ClientFirst::parse(message)?)))
            }
            (Verifier::Scram(scram, users), Some(challenge)) => {
                let (identity, response) = users.verify(context, *scram, &challenge, message).await?;
                Step::Done(identity, response)
            }
            (Verifier::OAuthBearer(validator), _) => {
                Step::Done(validator.check(message, &*context.seams.clock).await?, String::new())
            }
        })
    }

    pub(super) fn count(&self, event: Event) {
        self.counts[event as usize].fetch_add(1, Ordering::Relaxed);
    }
}
