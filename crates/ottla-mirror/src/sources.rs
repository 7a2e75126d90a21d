//! [`Sources`]: the clients of the clusters that this node's settings define as sources.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{Admin, Options};
use ottla_base::{CollectMap as _, Lane};
use ottla_client::{ClusterClient, ClusterClientOptions};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{BoxFuture, Endpoint, Listener, LookupProblem, Stream, Transport};
use ottla_net::{ClientOptions, TaskScope, offload};
use ottla_security::client::ClientSecurity;
use ottla_security::sasl::Seams;
use ottla_settings::{ConfigurationReader, MirrorSource};
use parking_lot::Mutex;

/// The `client.id` of mirrors, by which the source's quotas can apply.
pub(crate) const CLIENT_ID: &str = "ottla-mirror";

/// The timeout of a request to a source.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The time from a failure of TLS or SASL until their files are read again.
const RELOAD_DELAY: Duration = Duration::from_secs(5);

/// The sources of a node, by name.
pub(crate) struct Sources {
    transports: BTreeMap<String, SourceTransport>,
    admins: Mutex<BTreeMap<String, Arc<Admin>>>,
    scope: TaskScope,
}

/// The reason why a source's settings for TLS or SASL cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the settings mirror.source.{name}.* cannot be used: {reason}")]
pub(crate) struct Unusable {
    name: String,
    reason: String,
}

impl Sources {
    /// Reads no file and opens no connection yet. Tasks of `scope` drive the connections.
    pub(crate) fn new(
        settings: &BTreeMap<String, MirrorSource>,
        reader: Option<&ConfigurationReader>,
        seams: &Seams,
        scope: TaskScope,
    ) -> Sources {
        let transport = |(name, settings): (&String, &MirrorSource)| {
            let source = Source {
                name: name.clone(),
                settings: settings.clone(),
                reader: reader.cloned(),
                seams: seams.clone(),
                loaded: Mutex::default(),
            };
            (name.clone(), SourceTransport(Arc::new(source)))
        };
        Sources { transports: settings.iter().map(transport).collect_map(), admins: Mutex::default(), scope }
    }

    /// The shared admin client of `source`.
    pub(crate) fn admin(&self, source: &str) -> Result<Arc<Admin>, Problem> {
        let transport = self.transport(source)?;
        let new = || {
            let uses_sasl = transport.0.settings.protocol.has_sasl();
            let defaults = Options::new(transport.bootstrap());
            let options = Options { timeout: TIMEOUT, uses_sasl, client_id: CLIENT_ID, ..defaults };
            Arc::new(Admin::new(Arc::new(transport.clone()), options, self.scope.clone()))
        };
        Ok(self.admins.lock().entry(source.to_owned()).or_insert_with(new).clone())
    }

    /// A new client of `source`, with connections of its own.
    pub(crate) fn client(&self, source: &str) -> Result<ClusterClient, Problem> {
        let transport = self.transport(source)?;
        let client = ClientOptions { client_id: CLIENT_ID.into(), ..ClientOptions::default() };
        let options = ClusterClientOptions { bootstrap: transport.bootstrap(), client, request_max: TIMEOUT };
        Ok(ClusterClient::new(Arc::new(transport.clone()), options, self.scope.clone()))
    }

    /// Drops the admin clients of the sources that are not in use.
    pub(crate) fn retain_admins(&self, is_used: impl Fn(&str) -> bool) {
        self.admins.lock().retain(|source, _| is_used(source));
    }

    fn transport(&self, source: &str) -> Result<&SourceTransport, Problem> {
        self.transports.get(source).ok_or_else(|| {
            let names = Vec::from_iter(self.transports.keys().map(String::as_str));
            let defined = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            let message = format!("a broker has no mirror.source.{source}.bootstrap.servers (its sources: {defined})");
            Problem::new(ProblemKind::SourceNotConfigured, message)
        })
    }
}

/// Connects to a source with its TLS and SASL. Their files are read for the first connection, and again after a
/// failure, so that a changed password or certificate needs no restart. Clones share them.
#[derive(Clone, derive_more::Debug)]
#[debug("SourceTransport({})", _0.name)]
struct SourceTransport(Arc<Source>);

struct Source {
    name: String,
    settings: MirrorSource,
    reader: Option<ConfigurationReader>,
    seams: Seams,
    loaded: Mutex<Option<Loaded>>,
}

struct Loaded {
    secured: Result<Arc<dyn Transport>, Unusable>,
    /// The time of the first failure with it.
    failed_at: Option<Instant>,
}

impl SourceTransport {
    fn bootstrap(&self) -> Vec<Endpoint> {
        self.0.settings.bootstrap_servers.iter().map(|(host, port)| Endpoint::new(host, *port)).collect()
    }
}

impl Source {
    /// Errors: `PermissionDenied` with an [`Unusable`], which clients do not retry.
    async fn secured(self: &Arc<Self>) -> io::Result<Arc<dyn Transport>> {
        let secured = match self.current() {
            Some(secured) => secured,
            None => {
                let source = self.clone();
                let secured = offload(&*self.seams.workers, Lane::Authentication, move || source.load()).await;
                let failed_at = secured.is_err().then(timer::now);
                *self.loaded.lock() = Some(Loaded { secured: secured.clone(), failed_at });
                secured
            }
        };
        secured.map_err(|unusable| io::Error::new(io::ErrorKind::PermissionDenied, unusable))
    }

    fn current(&self) -> Option<Result<Arc<dyn Transport>, Unusable>> {
        let loaded = self.loaded.lock();
        let is_current = |loaded: &&Loaded| loaded.failed_at.is_none_or(|at| timer::now() < at + RELOAD_DELAY);
        loaded.as_ref().filter(is_current).map(|loaded| loaded.secured.clone())
    }

    /// Waits for the disk.
    fn load(&self) -> Result<Arc<dyn Transport>, Unusable> {
        // Credentials for another address must not go to this one.
        let is_same = |it: &MirrorSource| {
            (&it.bootstrap_servers, it.protocol) == (&self.settings.bootstrap_servers, self.settings.protocol)
        };
        let reader = self.reader.as_ref().filter(|_| self.loaded.lock().is_some());
        let current = reader.and_then(|reader| reader.0()?.broker.mirror_sources.remove(&self.name)).filter(is_same);

        match ClientSecurity::of_client_with(&current.as_ref().unwrap_or(&self.settings).properties, || {
            self.seams.clone()
        }) {
            Ok(security) => Ok(security.wrap(self.seams.transport.clone())),
            Err(error) => Err(Unusable { name: self.name.clone(), reason: error.to_string() }),
        }
    }

    fn on_failed(&self, error: &io::Error) {
        // A broker that rejects our certificate may only close the connection.
        if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ConnectionAborted)
            && let Some(loaded) = &mut *self.loaded.lock()
        {
            loaded.failed_at.get_or_insert_with(timer::now);
        }
    }
}

impl Transport for SourceTransport {
    fn bind(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        let (source, peer) = (self.0.clone(), peer.clone());
        Box::pin(
            async move { source.secured().await?.connect(&peer).await.inspect_err(|error| source.on_failed(error)) },
        )
    }

    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        let (source, peer) = (self.0.clone(), peer.clone());
        Box::pin(async move { source.secured().await?.resolve(&peer).await })
    }

    fn lookup_problem(&self, peer: &Endpoint) -> Option<LookupProblem> {
        self.0.seams.transport.lookup_problem(peer)
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::Topics;
    use tokio::runtime::Handle;

    use super::*;
    use crate::problem;

    fn sources(settings: &[&str]) -> Sources {
        let overrides = Vec::from_iter(settings.iter().map(|setting| format!("mirror.source.{setting}")));
        let settings = ottla_settings::load(None, &overrides).unwrap().broker.mirror_sources;
        let seams = Seams::of_system();
        Sources::new(&settings, None, &seams, TaskScope::new("test", Handle::current(), seams.entropy.clone()))
    }

    #[tokio::test]
    async fn the_error_for_an_undefined_source_names_the_others_and_the_setting() {
        let sources = sources(&["east.bootstrap.servers=a:1", "west.bootstrap.servers=b:1"]);
        let Problem { kind, message } = sources.admin("old").unwrap_err();
        assert_eq!(kind, ProblemKind::SourceNotConfigured);
        assert!(message.contains("(its sources: east, west)"), "{message}");
        assert!(message.contains("mirror.source.old.bootstrap.servers"), "{message}");
    }

    #[tokio::test]
    async fn unusable_settings_are_a_problem_before_any_connection_is_opened() {
        let sources = sources(&[
            "old.bootstrap.servers=source.invalid:1",
            "old.security.protocol=SASL_PLAINTEXT",
            "old.sasl.password=SeCrEt",
        ]);
        let error = sources.client("old").unwrap().metadata(Topics::None).await.unwrap_err();
        let Problem { kind, message } = problem::of_cluster(&error);
        assert_eq!(kind, ProblemKind::SourceNotConfigured);
        assert!(
            message.starts_with("the settings mirror.source.old.* cannot be used: set sasl.mechanism"),
            "{message}"
        );
        assert!(!message.contains("SeCrEt"), "{message}");
    }
}
