//! [`Security`]: the unit for TLS, SASL and the authorizer, on a node's listeners and on its connections to other nodes.
//!
//! - `checks.rs`: finds faults in the security settings.
//! - `protocol.rs`: the security protocol of a listener.

mod checks;
mod protocol;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_base::{CollectMap as _, Lane};
use ottla_metadata::Image;
use ottla_net::transport::{BoxFuture, Endpoint, Listener, Stream, Transport};
use ottla_net::{Handshake, ListenerPolicy, PreAuthLimits, TaskScope, offload, timer};
use ottla_peer::Route;
use ottla_security::acl::Authorizer;
use ottla_security::audit::Audit;
use ottla_security::client::ClientSecurity;
use ottla_security::sasl;
use ottla_security::tls::{self, Expiry, ListenerMetrics, ListenerTls, Usage};
use ottla_settings::{BrokerSettings, LiveSettings, SecurityProtocol};
use tokio::sync::{Semaphore, watch};

use crate::audit::AuditLog;
use crate::context::NodeContext;
use crate::environment::Environment;

pub use checks::{bucket_errors, sasl_errors, security_warnings, tls_errors};
pub(crate) use protocol::listener_protocol;

/// The interval between checks of the TLS settings and files for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The number of days before a certificate expires from which a warning is logged each day.
const WARNING_DAYS: i64 = 30;

/// The longest frame before authentication, in bytes, at a listener that accepts OAuth tokens. It is what the rest of the connection leaves
/// of 64 KiB, where TLS takes 32 KiB for a record. With its four length bytes it fills a size class of the allocator.
const TOKEN_FRAME_BYTES_MAX: usize = 48 * 1024 - 4;
const TOKEN_FRAME_BYTES_MAX_WITH_TLS: usize = 24 * 1024 - 4;

/// The security of a node's connections.
pub(crate) struct Security {
    settings: Arc<BrokerSettings>,
    live_settings: LiveSettings,
    environment: Environment,
    /// The listeners with TLS. An error is returned only when the listener is needed: a single node runs without its controller listener.
    tls: BTreeMap<String, Result<Arc<ListenerTls>, tls::Error>>,
    pub(crate) sasl: sasl::Server,
    pub(crate) authorizer: Authorizer,
    /// Takes the events for the audit log, and drops them if there is none.
    pub(crate) audit: Audit,
    /// Lets one reload run at a time, so that older settings never replace newer ones.
    reloading: Semaphore,
    /// The metadata, once the node has joined its cluster.
    images: OnceLock<watch::Receiver<Arc<Image>>>,
}

/// The seams that SASL needs.
pub(crate) fn sasl_seams(environment: &Environment) -> sasl::Seams {
    let Environment { clock, entropy, workers, transport, .. } = environment.clone();
    sasl::Seams { clock, entropy, workers, transport }
}

impl Security {
    /// Loads keys and certificates, and reloads them when they change. Errors: those of a client listener are unusable.
    pub(crate) fn start(context: &NodeContext, audit_log: Option<&AuditLog>) -> anyhow::Result<Arc<Security>> {
        let NodeContext { live_settings, environment, .. } = context;
        let audit = audit_log.map(|log| log.audit.clone()).unwrap_or_default();
        let (settings, layers) = (live_settings.get(), live_settings.layers());
        let Environment { clock, workers, .. } = environment;
        let load = |usage: Usage| {
            (
                usage.listener.clone(),
                ListenerTls::new(usage, &layers, clock.clone(), workers.clone(), audit.clone()).map(Arc::new),
            )
        };
        let tls = Usage::all(&settings).into_iter().map(load).collect_map();
        let sasl = sasl::Server::new(&settings, &layers, sasl_seams(environment), audit.clone());
        let security = Arc::new(Security {
            authorizer: Authorizer::new(&settings.authorization, audit.clone()),
            audit,
            settings,
            live_settings: live_settings.clone(),
            environment: environment.clone(),
            tls,
            sasl,
            reloading: Semaphore::new(1),
            images: OnceLock::new(),
        });
        let settings = &security.settings;
        settings
            .client_listeners()
            .chain(settings.resp_listeners())
            .try_for_each(|own| security.policy(&own.listener).map(drop))?;
        for line in security_warnings(&security.settings, &layers) {
            tracing::warn!(code = "insecure-config", "{line}");
        }
        security.watch(&context.scope);
        Ok(security)
    }

    /// The TLS handshake and the pre-authentication limits of `listener`.
    pub(crate) fn policy(&self, listener: &str) -> anyhow::Result<ListenerPolicy> {
        self.sasl.check(listener)?;
        let handshake = self.tls(listener)?.map(|tls| tls as Arc<dyn Handshake>);
        // TLS alone authenticates a client, but another node must still complete the peer handshake.
        let needs_authentication = self.settings.protocol(listener).is_some_and(SecurityProtocol::has_sasl)
            || (handshake.is_some() && self.settings.is_controller_listener(listener));
        let mut limits = PreAuthLimits::BEFORE_AUTHENTICATION;
        if self.sasl.takes_tokens(listener) {
            limits.frame_bytes_max =
                if handshake.is_some() { TOKEN_FRAME_BYTES_MAX_WITH_TLS } else { TOKEN_FRAME_BYTES_MAX };
        }
        Ok(ListenerPolicy { handshake, pre_auth: needs_authentication.then_some(limits) })
    }

    /// The login of HTTP clients, with the certificate and the users of `listener`. Call it after [`Security::on_joined`].
    pub(crate) fn http_login(&self, listener: &str) -> anyhow::Result<ottla_http::Login> {
        let tls = self.tls(listener)?.map(|tls| tls as Arc<dyn Handshake>);
        anyhow::ensure!(tls.is_some() == self.settings.has_tls(listener), "listener {listener} has no certificate");
        let images = self.images.get().context("the node has not joined its cluster")?.clone();
        Ok(ottla_http::Login { tls, users: self.sasl.http_login(listener, images) })
    }

    /// The same with the console's sessions and identity provider.
    pub(crate) fn console_login(&self, listener: &str) -> anyhow::Result<ottla_http::Login> {
        let login = self.http_login(listener)?;
        let properties = self.live_settings.layers().of_listener(listener);
        let users = login.users.for_console(&self.sasl, &self.settings, &properties);
        Ok(ottla_http::Login { users, ..login })
    }

    /// The login of the Redis clients of `listener`. Call it after [`Security::on_joined`].
    pub(crate) fn redis_login(&self, listener: &str) -> anyhow::Result<sasl::PasswordLogin> {
        let images = self.images.get().context("the node has not joined its cluster")?.clone();
        let users_of = self.settings.resp_logins.get(listener).and_then(|login| login.users_of.as_deref());
        Ok(self.sasl.password_login(users_of, images))
    }

    /// The route to the controller listener of other nodes.
    pub(crate) fn to_controllers(&self) -> anyhow::Result<Route> {
        let bare = self.environment.transport.clone();
        let Some(listener) = self.settings.controller_listener_name() else { return Ok(Route::plain(bare)) };
        let protocol = listener_protocol(&self.settings, &listener);
        Ok(Route { transport: self.transport(&listener)?, listener, protocol, bare })
    }

    /// The transport to the inter-broker listener of other brokers.
    pub(crate) fn to_brokers(&self) -> anyhow::Result<Arc<dyn Transport>> {
        match self.settings.inter_broker_listener() {
            Some(own) => self.transport(&own.listener),
            None => Ok(Arc::new(UnavailableTransport("this node is not a broker".to_owned()))),
        }
    }

    fn transport(&self, listener: &str) -> anyhow::Result<Arc<dyn Transport>> {
        let properties = self.live_settings.layers().of_listener(listener);
        let security = self.tls(listener).and_then(|tls| {
            let (tls, seams) = (tls.and_then(|tls| tls.connector()), sasl_seams(&self.environment));
            let security = ClientSecurity::of_node(&self.settings, listener, &properties, tls, seams);
            security.with_context(|| format!("connections to listener {listener} of other nodes"))
        });
        match security {
            Ok(security) => Ok(security.wrap(self.environment.transport.clone())),
            // A sole voter may never have to connect to another node.
            Err(error) if self.settings.is_sole_voter() => Ok(Arc::new(UnavailableTransport(format!("{error:#}")))),
            Err(error) => Err(error),
        }
    }

    fn tls(&self, listener: &str) -> anyhow::Result<Option<Arc<ListenerTls>>> {
        self.tls.get(listener).cloned().transpose().map_err(|error| anyhow!("TLS of listener {listener}: {error}"))
    }

    /// The metrics of each listener with TLS.
    pub(crate) fn figures(&self) -> Vec<(&str, ListenerMetrics)> {
        self.tls.iter().filter_map(|(name, tls)| Some((name.as_str(), tls.as_ref().ok()?.metrics()))).collect()
    }

    /// The files of certificates and keys with which a restart would go wrong, each with its remedy.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.tls.values().flatten().filter_map(|tls| tls.problem()).chain(self.sasl.problems()).collect()
    }

    /// The days that are left of a certificate.
    pub(crate) fn days_left(&self, expiry: &Expiry) -> f64 {
        expiry.days_left(self.environment.clock.wall())
    }

    /// Reloads changed settings and files from now on, and warns about certificates that expire.
    fn watch(self: &Arc<Self>, scope: &TaskScope) {
        self.sasl.follow_keys(scope);
        if self.tls.is_empty() {
            return;
        }
        let security = self.clone();
        scope.spawn(async move {
            let mut warned = Vec::new();
            loop {
                warned = security.warn_of_expiries(&warned);
                timer::sleep(RELOAD_INTERVAL).await;
                security.reload().await;
            }
        });
    }

    /// Applies the dynamic TLS settings, and warns about missing users and ineffective ACLs.
    pub(crate) async fn on_joined(&self, images: watch::Receiver<Arc<Image>>) {
        checks::warn_about_acls(&self.settings, &images.borrow());
        // The dynamic certificates are not tested against the static ones, which the other nodes may have replaced long ago.
        self.reload().await;
        let image = self.images.get_or_init(|| images).borrow().clone();
        let listeners = self.settings.client_listeners().chain(self.settings.resp_listeners()).map(|own| &own.listener);
        for listener in listeners.filter(|listener| self.sasl.admits_nobody(listener, &image)) {
            let properties = self.live_settings.layers().of_listener(listener);
            let in_jaas = match properties.get("java.security.auth.login.config") {
                Some(path) => format!("the section KafkaServer of the JAAS file {path}"),
                None => "sasl.jaas.config".to_owned(),
            };
            tracing::warn!(
                code = "sasl-no-users",
                "no client can authenticate on listener {listener} because its SASL mechanisms have no users: list them in {in_jaas}, \
                 or set sasl.scram.initial.users"
            );
        }
    }

    /// Applies the current settings and files.
    async fn reload(&self) {
        let _turn = self.reloading.acquire().await;
        let has_others = self.images.get().is_some_and(|images| tls::has_other_nodes(&self.settings, &images.borrow()));
        for tls in self.tls.values().flatten() {
            let (tls, layers) = (tls.clone(), self.live_settings.layers());
            offload(&*self.environment.workers, Lane::Background, move || tls.reload(&layers, has_others)).await;
        }
    }

    /// Logs the certificates that expire soon, unless they are among `warned` with the same number of days. Returns them all.
    fn warn_of_expiries(&self, warned: &[(Expiry, i64)]) -> Vec<(Expiry, i64)> {
        let mut near = Vec::new();
        for (listener, figures) in self.figures() {
            for expiry in figures.expiries {
                let days = self.days_left(&expiry).ceil() as i64;
                let found = (expiry, days);
                if days > WARNING_DAYS || near.contains(&found) {
                    continue;
                }
                if !warned.contains(&found) {
                    let Expiry { store, subject, .. } = &found.0;
                    let state = match days {
                        ..=0 => "has expired".to_owned(),
                        1 => "expires within a day".to_owned(),
                        _ => format!("expires within {days} days"),
                    };
                    tracing::warn!(
                        code = "certificate-expiring",
                        listener,
                        subject,
                        "a certificate in the {store} {state}: replace it (no restart is needed)"
                    );
                }
                near.push(found);
            }
        }
        near
    }
}

/// A transport that fails every operation with this reason.
#[derive(Debug)]
struct UnavailableTransport(String);

impl UnavailableTransport {
    fn fail<T>(&self) -> io::Result<T> {
        Err(io::Error::new(io::ErrorKind::PermissionDenied, self.0.clone()))
    }
}

impl Transport for UnavailableTransport {
    fn bind(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        self.fail()
    }

    fn connect(&self, _: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        Box::pin(std::future::ready(self.fail()))
    }

    fn resolve(&self, _: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        Box::pin(std::future::ready(self.fail()))
    }
}
