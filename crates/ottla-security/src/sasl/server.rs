//! [`Server`]: the SASL of a node, for all its listeners.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ottla_base::{Clock, CollectMap as _, Entropy, Lane, OsEntropy, SystemClock, ThreadWorkers, Workers};
use ottla_metadata::{Image, ScramCredential, ScramMechanism};
use ottla_net::transport::{Dialer, Transport};
use ottla_net::{Service, TaskScope, offload};
use ottla_settings::{BrokerSettings, Layers, Properties};
use tokio::sync::{Semaphore, watch};

use super::gate::Gate;
use super::guesses::FailedLogins;
use super::listener::Listener;
use super::{Error, HttpLogin, LoginCount, Mechanism, PasswordLogin};
use crate::audit::Audit;
use crate::credentials::{SaltedPassword, TokenKey};

/// The seams that SASL needs.
#[derive(Clone, Debug)]
pub struct Seams {
    /// The time, at which tokens expire.
    pub clock: Arc<dyn Clock>,
    /// The source of nonces.
    pub entropy: Arc<dyn Entropy>,
    /// The threads that salt passwords and read files.
    pub workers: Arc<dyn Workers>,
    /// The way to the identity provider, without TLS or SASL of its own.
    pub transport: Arc<dyn Transport>,
}

/// The SASL of a node. Clones share it.
#[derive(Clone)]
pub struct Server {
    /// The listeners that have SASL, by name. An error counts when the listener is needed.
    listeners: BTreeMap<String, Result<Listener, Error>>,
    /// The names of the controllers' listeners.
    of_controllers: Vec<String>,
    token_key: Option<TokenKey>,
    seams: Seams,
    audit: Audit,
}

/// Everything besides its listener that an authentication depends on.
pub(super) struct Context {
    pub(super) seams: Seams,
    pub(super) audit: Audit,
    pub(super) token_key: Option<TokenKey>,
    /// The secret behind decoys while there is no metadata.
    pub(super) own_secret: [u8; 32],
    pub(super) images: watch::Receiver<Arc<Image>>,
    /// The turn to salt a password. Logins get one core at most, and a connection that ends leaves no job in a queue.
    turn: Arc<Semaphore>,
    of_controllers: Vec<String>,
    pub(super) guesses: FailedLogins,
}

impl Seams {
    /// The operating system's, for the command line.
    pub fn of_system() -> Seams {
        Seams {
            clock: Arc::new(SystemClock::new()),
            entropy: Arc::new(OsEntropy),
            workers: Arc::new(ThreadWorkers::new(1)),
            transport: Arc::new(Dialer::of_system()),
        }
    }
}

impl Server {
    /// Reads the settings of the listeners that have SASL, and the files that they name.
    pub fn new(settings: &BrokerSettings, layers: &Layers, seams: Seams, audit: Audit) -> Server {
        let read = |name: &String| {
            let properties = layers.of_listener(name);
            (name.clone(), Listener::new(name, &properties, mechanism_of_nodes(settings, name, &properties)))
        };
        let names = settings.network.listeners.iter().map(|endpoint| &endpoint.listener);
        let listeners = names.filter(|name| settings.has_sasl(name)).map(read);
        let of_controllers = settings.controller_listeners().map(|own| own.listener.clone()).collect();
        Server { listeners: listeners.collect_map(), of_controllers, token_key: TokenKey::of(settings), seams, audit }
    }

    /// Errors: the settings of `listener` cannot be used, so that it would admit nobody.
    pub fn check(&self, listener: &str) -> Result<(), Error> {
        self.listeners.get(listener).cloned().transpose().map(drop)
    }

    /// Returns true if `listener` has SASL, and neither its settings nor `image` have a user for any of its mechanisms.
    pub fn admits_nobody(&self, listener: &str, image: &Image) -> bool {
        self.listeners.get(listener).is_some_and(|it| it.as_ref().is_ok_and(|it| it.admits_nobody(image)))
    }

    /// Returns true if `listener` takes the tokens of an identity provider, which are longer than any other login.
    pub fn takes_tokens(&self, listener: &str) -> bool {
        self.listeners.get(listener).is_some_and(|it| it.as_ref().is_ok_and(Listener::takes_tokens))
    }

    /// Keeps the keys of identity providers current, in tasks of `scope`.
    pub fn follow_keys(&self, scope: &TaskScope) {
        self.listeners.values().flatten().for_each(|listener| listener.follow_keys(&self.seams, scope));
    }

    /// The files of keys with which a restart would fail, each with its remedy.
    pub fn problems(&self) -> BTreeSet<String> {
        self.listeners.values().flatten().flat_map(|listener| listener.problems()).collect()
    }

    /// Puts authentication in front of `service`, at those listeners that have SASL. Users and delegation tokens are those of `images`.
    pub fn guard(&self, service: Arc<dyn Service>, images: watch::Receiver<Arc<Image>>) -> Arc<dyn Service> {
        if self.listeners.is_empty() {
            return service;
        }
        let listeners = self.listeners.clone().into_iter().map(|(name, listener)| (name, listener.unwrap_or_default()));
        Arc::new(Gate { service, listeners: listeners.collect_map(), context: Arc::new(self.context(images)) })
    }

    /// The login of HTTP clients, with the users and the identity provider of `listener`. If that has no SASL, every login fails.
    pub fn http_login(&self, listener: &str, images: watch::Receiver<Arc<Image>>) -> HttpLogin {
        let listener = self.listeners.get(listener).cloned().and_then(Result::ok).unwrap_or_default();
        HttpLogin::new(listener, self.context(images))
    }

    /// The login of Redis clients, with the users of `listener`. Without one, every login fails.
    pub fn password_login(&self, listener: Option<&str>, images: watch::Receiver<Arc<Image>>) -> PasswordLogin {
        let listener = listener.and_then(|name| self.listeners.get(name)?.clone().ok()).unwrap_or_default();
        PasswordLogin::new(listener, self.context(images))
    }

    /// The users whose passwords are in the settings of any listener, among them the nodes' own.
    pub(super) fn listed_users(&self) -> BTreeSet<String> {
        let of_mechanisms = self.listeners.values().flatten().flat_map(Listener::users);
        of_mechanisms.flat_map(|(_, users)| users.listed()).map(str::to_owned).collect()
    }

    fn context(&self, images: watch::Receiver<Arc<Image>>) -> Context {
        let Server { of_controllers, token_key, seams, audit, .. } = self.clone();
        let mut own_secret = [0; 32];
        seams.entropy.fill(&mut own_secret);
        let (turn, guesses) = (Arc::new(Semaphore::new(1)), FailedLogins::default());
        Context { seams, audit, token_key, own_secret, images, turn, of_controllers, guesses }
    }

    /// The counts of authentications.
    pub fn metrics(&self) -> impl Iterator<Item = LoginCount<'_>> {
        self.listeners.iter().flat_map(|(name, listener)| listener.iter().flat_map(|it| it.metrics(name)))
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.listeners.keys()).finish()
    }
}

/// The setting that names the mechanism of nodes at `listener`.
pub(super) fn mechanism_setting(settings: &BrokerSettings, listener: &str) -> &'static str {
    match settings.is_controller_listener(listener) {
        true => "sasl.mechanism.controller.protocol",
        false => "sasl.mechanism.inter.broker.protocol",
    }
}

/// The mechanism by which other nodes authenticate at `listener`, if they come there.
fn mechanism_of_nodes(settings: &BrokerSettings, listener: &str, properties: &Properties) -> Option<Mechanism> {
    let of_controllers = settings.quorum.controller_listener_names.first();
    let of_brokers = settings.inter_broker_listener().map(|endpoint| &endpoint.listener);
    [of_controllers, of_brokers].into_iter().flatten().find(|name| name.eq_ignore_ascii_case(listener))?;
    Mechanism::from_setting(properties.get(mechanism_setting(settings, listener))?)
}

impl Context {
    pub(super) fn image(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }

    /// The limit on wrong passwords, if `listener` has one.
    pub(super) fn guesses_at(&self, listener: &str) -> Option<&FailedLogins> {
        self.of_controllers.iter().any(|name| name == listener).then_some(&self.guesses)
    }

    /// Derives the credential of a password on a worker.
    pub(super) async fn derive(
        &self,
        mechanism: ScramMechanism,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> ScramCredential {
        let turn = self.turn.clone().acquire_owned().await.expect("the semaphore is never closed");
        let (password, salt) = (password.to_owned(), salt.to_vec());
        let derive = move || {
            let _turn = turn;
            SaltedPassword::new(mechanism, &password, salt, iterations).credential()
        };
        offload(&*self.seams.workers, Lane::Authentication, derive).await
    }
}
