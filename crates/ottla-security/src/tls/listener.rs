//! [`ListenerTls`]: the TLS of one listener's name: for the connections that a node accepts there, and for those that it opens to that
//! listener of other nodes.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ottla_base::{Clock, Lane, Principal, SystemClock, Timestamp, Workers};
use ottla_metadata::Image;
use ottla_net::transport::{BoxFuture, Stream};
use ottla_net::{Authenticated, ConnectionInfo, Handshake, offload};
use ottla_settings::{BrokerSettings, Layers};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, Connection, ServerConfig, ServerConnection};
use tokio::sync::Semaphore;

use super::config::Material;
use super::failure::Failure;
use super::mapping::{self, Mapping};
use super::sources::Sources;
use super::stream::TlsStream;
use super::trial::Trial;
use super::{Connector, Error, der, name};
use crate::audit::{Actor, Audit, Refusal};

/// The most bytes of a client's handshake. A chain of three large certificates has a third of it.
const HANDSHAKE_BYTES_MAX: usize = 16 * 1024;

/// The most jobs that one listener has with the workers. The rest of a storm waits here, where a connection that ends leaves nothing behind
/// and no other listener waits for it.
const JOBS_MAX: usize = 16;

/// The use that a node makes of a listener's name with TLS.
#[derive(Clone, Debug)]
pub struct Usage {
    /// The name.
    pub listener: String,
    pub(super) accepts: bool,
    connects: bool,
    has_sasl: bool,
    /// True with SASL, and for a RESP listener with passwords.
    pub(super) has_users: bool,
    /// The name by which other nodes reach this one there, if the settings tell it.
    pub(super) host: Option<String>,
}

/// The host that a client has asked for in its handshake, a fact of its session.
#[derive(Clone, Debug)]
pub struct RequestedName(pub String);

/// The certificate of a store that expires first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `keystore` or `truststore`.
    pub store: &'static str,
    /// The certificate's subject.
    pub subject: String,
    /// The end of its validity.
    pub at: Timestamp,
}

/// The state and the counts of a listener.
#[derive(Clone, Debug)]
pub struct ListenerMetrics {
    /// One for each store that the listener has.
    pub expiries: Vec<Expiry>,
    /// The reason why the present files or settings are not in use, but earlier ones.
    pub reload_error: Option<Error>,
    /// Handshakes that have succeeded.
    pub accepted: u64,
    /// Handshakes in which one side has refused the other.
    pub refused: u64,
}

/// The keys, certificates and rules of a listener.
pub struct ListenerTls {
    usage: Usage,
    loaded: ArcSwap<Loaded>,
    connector: Option<Connector>,
    reload_error: Mutex<Option<Error>>,
    /// The obstacle to a restart, and whether the reload before the last one has found one too.
    problem: Mutex<Option<(String, bool)>>,
    jobs: Arc<Semaphore>,
    accepted: AtomicU64,
    refused: AtomicU64,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    audit: Audit,
}

struct Loaded {
    sources: Sources,
    server: Option<Arc<ServerConfig>>,
    client: Option<Arc<ClientConfig>>,
    mapping: Mapping,
    expiries: Vec<Expiry>,
}

/// The name that this node's certificate is expected to have at `listener`; `None` without TLS, or if the settings do not tell.
pub fn certified_name(settings: &BrokerSettings, listener: &str) -> Option<String> {
    let bound = settings.network.listeners.iter().find(|own| own.listener == listener && settings.has_tls(listener))?;
    let as_voter = settings.voters.iter().find(|voter| voter.node_id == Some(settings.node.node_id));
    let hosts = [settings.advertised(listener).map(|own| &own.host), Some(&bound.host), as_voter.map(|own| &own.host)];
    hosts.into_iter().flatten().find(|host| !matches!(host.as_str(), "" | "0.0.0.0" | "::")).cloned()
}

/// Returns true if the node with `settings` has others to talk to, or will have.
pub fn has_other_nodes(settings: &BrokerSettings, image: &Image) -> bool {
    let mut nodes = image.brokers.iter().map(|broker| broker.broker_id).chain(image.controllers.keys().copied());
    !settings.is_sole_voter() || nodes.any(|id| id.0 != settings.node.node_id)
}

impl Usage {
    /// The uses of TLS by a node with `settings`.
    pub fn all(settings: &BrokerSettings) -> Vec<Usage> {
        let of_listener = |listener: String| {
            let has_sasl = settings.protocol(&listener).filter(|protocol| protocol.has_tls())?.has_sasl();
            let accepts = settings.network.listeners.iter().any(|own| own.listener == listener);
            let connects = settings.controller_listener_name().as_ref() == Some(&listener)
                || settings.inter_broker_listener().is_some_and(|own| own.listener == listener);
            let (host, has_users) = (certified_name(settings, &listener), settings.has_users(&listener));
            Some(Usage { listener, accepts, connects, has_sasl, has_users, host })
        };
        settings.listener_names().into_iter().filter_map(of_listener).collect()
    }

    /// Checks that a node would start with the settings of `layers` and their files. Waits for the disk.
    pub fn check_start(&self, layers: &Layers) -> Result<(), Error> {
        // Only handshakes read this clock.
        self.load(self.read(layers)?, Arc::new(SystemClock::new())).map(drop)
    }

    /// Checks that a running node would take the settings of `layers` and their files. Waits for the disk.
    pub fn check_reload(&self, layers: &Layers, now: Timestamp) -> Result<(), Error> {
        check_dates(&self.read(layers)?, now)?;
        self.check_start(layers)
    }

    /// Checks that nodes would accept each other if all had the settings of `layers` and their files. Waits for the disk.
    pub fn check_between_nodes(&self, layers: &Layers) -> Result<(), Error> {
        self.trial(Arc::new(SystemClock::new())).map_or(Ok(()), |trial| trial.check_alike(&self.read(layers)?))
    }

    /// Checks that a node with the `next` settings and others with the `current` ones would accept each other. Waits for the disk.
    pub fn check_change(&self, current: &Layers, next: &Layers) -> Result<(), Error> {
        let Some(trial) = self.trial(Arc::new(SystemClock::new())) else { return Ok(()) };
        let next = self.read(next)?;
        // The current files may be gone, or overwritten with the next ones.
        match self.read(current) {
            Ok(current) if trial.check_alike(&current).is_ok() => trial.check_change(&current, &next),
            _ => trial.check_alike(&next),
        }
    }

    /// `None` unless nodes use the listener among themselves.
    fn trial(&self, clock: Arc<dyn Clock>) -> Option<Trial<'_>> {
        self.connects.then_some(Trial { usage: self, clock })
    }

    fn read(&self, layers: &Layers) -> Result<Sources, Error> {
        Sources::read(&layers.of_listener(&self.listener))
    }

    fn load(&self, sources: Sources, clock: Arc<dyn Clock>) -> Result<Loaded, Error> {
        let material = Material::of(&sources, clock)?;
        let own = material.identity.iter().flat_map(|identity| &identity.cert);
        let expiries = [Expiry::first("keystore", own), Expiry::first("truststore", material.trusted.iter().flatten())];
        Ok(Loaded {
            server: self.accepts.then(|| material.server(self.has_users).map(Arc::new)).transpose()?,
            client: self.connects.then(|| material.client().map(Arc::new)).transpose()?,
            mapping: Mapping::parse(sources.properties.get(mapping::SETTING).unwrap_or("DEFAULT"))?,
            expiries: expiries.into_iter().flatten().collect(),
            sources,
        })
    }
}

/// Checks that a replacement is valid `now`. A start takes any, because the node's other listeners may do without it.
fn check_dates(sources: &Sources, now: Timestamp) -> Result<(), Error> {
    let identity = sources.identity()?;
    if let Some(own) = identity.as_ref().and_then(|identity| der::certificate(identity.cert.first()?)) {
        let (from, to) = (own.validity().not_before, own.validity().not_after);
        if !(from.timestamp()..=to.timestamp()).contains(&(now.0 / 1000)) {
            return Err(Error(format!("the certificate is valid only from {from} to {to}")));
        }
    }
    Ok(())
}

impl Expiry {
    /// The days from `now` on; negative once it has expired.
    pub fn days_left(&self, now: Timestamp) -> f64 {
        (self.at.0 - now.0) as f64 / 86_400_000.0
    }

    fn first<'a>(store: &'static str, all: impl Iterator<Item = &'a CertificateDer<'static>>) -> Option<Expiry> {
        let first =
            all.filter_map(|bytes| der::certificate(bytes)).min_by_key(|it| it.validity().not_after.timestamp())?;
        let at = Timestamp(first.validity().not_after.timestamp() * 1000);
        Some(Expiry { store, subject: name::spell(first.subject()), at })
    }
}

impl ListenerTls {
    /// Loads the listener's files. Waits for the disk.
    pub fn new(
        usage: Usage,
        layers: &Layers,
        clock: Arc<dyn Clock>,
        workers: Arc<dyn Workers>,
        audit: Audit,
    ) -> Result<ListenerTls, Error> {
        let loaded = usage.load(usage.read(layers)?, clock.clone())?;
        Ok(ListenerTls {
            usage,
            connector: loaded.client.clone().map(Connector::new),
            loaded: ArcSwap::from_pointee(loaded),
            reload_error: Mutex::default(),
            problem: Mutex::default(),
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            accepted: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            clock,
            workers,
            audit,
        })
    }

    /// The way to this listener of other nodes; `None` unless nodes use it among themselves.
    pub fn connector(&self) -> Option<Connector> {
        self.connector.clone()
    }

    /// Puts changed settings and files into effect for new connections, or logs once why the earlier ones stay. A node that
    /// `has_others` takes none that would cut it off from them. Waits for the disk. For one caller at a time.
    pub fn reload(&self, layers: &Layers, has_others: bool) {
        let error = self.try_reload(layers, has_others).err();
        self.note_problem(self.restart_problem(layers, error.as_ref()));

        let before = std::mem::replace(&mut *self.reload_error.lock(), error.clone());
        if let Some(error) = error.filter(|error| before.as_ref() != Some(error)) {
            tracing::warn!(
                code = "tls-reload-failed",
                listener = self.usage.listener,
                "failed to reload TLS certificates; keeping the previous ones: {error}"
            );
        }
    }

    /// The health problem of files with which a restart would go wrong, with its remedy. It takes two reloads in a row, because the files
    /// of a renewal do not change in one moment.
    pub fn problem(&self) -> Option<String> {
        self.problem.lock().clone().and_then(|(problem, is_lasting)| is_lasting.then_some(problem))
    }

    fn note_problem(&self, found: Option<String>) {
        let mut problem = self.problem.lock();
        let is_lasting = problem.is_some();
        *problem = found.map(|found| (found, is_lasting));
    }

    fn restart_problem(&self, layers: &Layers, reload_error: Option<&Error>) -> Option<String> {
        let listener = &self.usage.listener;
        if let Some(error) = reload_error {
            return Some(format!(
                "the changed TLS files of listener {listener} were rejected ({error}): correct them before the node restarts, because it \
                 would then use them or fail to start"
            ));
        }

        // A node starts before it has its dynamic settings.
        let error = self.usage.read(&layers.with_broker_configs(&BTreeMap::new())).err()?;
        Some(format!(
            "the node could not restart, because the static TLS settings of listener {listener} are unusable ({error}): restore their \
             files, or copy the dynamic settings into the configuration file"
        ))
    }

    fn try_reload(&self, layers: &Layers, has_others: bool) -> Result<(), Error> {
        let sources = self.usage.read(layers)?;
        if sources == self.loaded.load().sources {
            return Ok(());
        }
        check_dates(&sources, self.clock.wall())?;
        let loaded = self.usage.load(sources, self.clock.clone())?;
        if let Some(trial) = self.usage.trial(self.clock.clone()).filter(|_| has_others) {
            let current = self.loaded.load_full();
            if let Err(error) = trial.check_change(&current.sources, &loaded.sources) {
                // A new CA may come together with its certificate. It is trusted first, and the next reload takes the certificate.
                let trusting = current.sources.with_trust_of(&loaded.sources);
                if trusting != current.sources && trial.check_change(&current.sources, &trusting).is_ok() {
                    self.put_into_effect(self.usage.load(trusting, self.clock.clone())?);
                }
                return Err(error);
            }
        }
        self.put_into_effect(loaded);
        Ok(())
    }

    fn put_into_effect(&self, loaded: Loaded) {
        if let Some((connector, config)) = self.connector.as_ref().zip(loaded.client.clone()) {
            connector.replace(config);
        }
        self.loaded.store(Arc::new(loaded));
        tracing::info!(listener = self.usage.listener, "reloaded TLS certificates");
    }

    /// The state and the counts so far.
    pub fn metrics(&self) -> ListenerMetrics {
        ListenerMetrics {
            expiries: self.loaded.load().expiries.clone(),
            reload_error: self.reload_error.lock().clone(),
            accepted: self.accepted.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
        }
    }

    async fn shake_hands(&self, socket: Box<dyn Stream>) -> Result<Box<TlsStream>, Failure> {
        let config = self.loaded.load().server.clone().expect("only a node's own listeners accept connections");
        let mut stream = Box::new(TlsStream::new(socket, ServerConnection::new(config)?));
        let mut total_bytes = 0;
        while let Some(received) = stream.exchange().await? {
            if total_bytes >= HANDSHAKE_BYTES_MAX {
                return Err(Failure::Refused { kind: "long", reason: "its TLS handshake has more than 16 KiB".into() });
            }
            total_bytes += received;
            let permit = self.jobs.clone().acquire_owned().await.expect("the semaphore is never closed");
            let job = move || {
                let _permit = permit;
                stream.process().map(|()| stream)
            };
            stream = offload(&*self.workers, Lane::Authentication, job).await?;
        }
        Ok(stream)
    }

    /// Notes what the handshake has told of the client. With SASL, the login says who it is.
    fn identify(&self, session: &Connection, connection: &ConnectionInfo) -> Result<(), Failure> {
        if let Connection::Server(session) = session
            && let Some(name) = session.server_name()
        {
            connection.session.begin(RequestedName(name.to_owned()));
        }
        let Some([own, ..]) = session.peer_certificates().filter(|_| !self.usage.has_sasl) else { return Ok(()) };
        let subject = name::spell(der::certificate(own).expect("the handshake has parsed it").subject());
        let Some(user) = self.loaded.load().mapping.apply(&subject) else {
            let reason = format!("none of {} fits its certificate, {subject}", mapping::SETTING);
            return Err(Failure::Refused { kind: "mapping", reason });
        };
        connection.session.begin(Authenticated { principal: Principal::user(user), mechanism: "SSL", by_token: false });
        Ok(())
    }

    fn report(&self, failure: &Failure, connection: &ConnectionInfo) {
        let Failure::Refused { kind, reason } = failure else { return };
        self.refused.fetch_add(1, Ordering::Relaxed);
        let refusal = Refusal::AuthenticationFailed { mechanism: "SSL".into(), user: None, reason: reason.clone() };
        self.audit.refused(&Actor::of(connection), refusal);
        connection.refuse(("handshake", kind), format_args!("at listener {}, {reason}", connection.listener), None);
    }
}

impl Handshake for ListenerTls {
    fn accept(
        self: Arc<Self>,
        socket: Box<dyn Stream>,
        connection: ConnectionInfo,
    ) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let report = |failure: &Failure| self.report(failure, &connection);
            let stream = self.shake_hands(socket).await.inspect_err(report)?;
            self.identify(&stream.session, &connection).inspect_err(report)?;
            self.accepted.fetch_add(1, Ordering::Relaxed);
            Ok(stream as Box<dyn Stream>)
        })
    }
}
