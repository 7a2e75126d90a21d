//! [`Material`]: turns settings and stores into rustls's configurations.
//!
//! Sessions are not resumed: Kafka's connections last long, and a resumed session would outlive the certificate that it began with.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Clock;
use ottla_settings::Properties;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, NamedGroup, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion};

use super::Error;
use super::sources::Sources;
use super::trust::{OfClients, OfServers, Trust};

const SUITES: &str = "ssl.cipher.suites";
const PROTOCOLS: &str = "ssl.enabled.protocols";

/// The parts that a server's and a client's configuration have in common.
pub(super) struct Material<'a> {
    properties: &'a Properties,
    pub(super) identity: Option<Arc<CertifiedKey>>,
    pub(super) trusted: Option<Vec<CertificateDer<'static>>>,
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    time: Arc<WallClock>,
}

impl Material<'_> {
    pub(super) fn of(sources: &Sources, clock: Arc<dyn Clock>) -> Result<Material<'_>, Error> {
        let properties = &sources.properties;
        let (cipher_suites, mut versions) = (cipher_suites(properties)?, versions(properties)?);
        versions.retain(|version| cipher_suites.iter().any(|suite| suite.version() == *version));
        Ok(Material {
            properties,
            identity: sources.identity()?,
            trusted: sources.trusted()?,
            provider: Arc::new(CryptoProvider { cipher_suites, ..super::provider() }),
            versions,
            time: Arc::new(WallClock(clock)),
        })
    }

    /// The configuration of a listener. If it `has_users`, only its own `ssl.client.auth` counts (KIP-684).
    pub(super) fn server(&self, has_users: bool) -> Result<ServerConfig, Error> {
        let no_key = "there is no key: set ssl.keystore.location, or ssl.key.location and ssl.certificate.location";
        let identity = self.identity.clone().ok_or_else(|| Error(no_key.to_owned()))?;
        // rustls would choose P-384 whenever a client offers it, which takes milliseconds of CPU. Every client has P-256 (RFC 8446, 9.1).
        let mut provider = CryptoProvider::clone(&self.provider);
        provider.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
        let builder = ServerConfig::builder_with_details(Arc::new(provider), self.time.clone());
        let builder = builder.with_protocol_versions(&self.versions).map_err(no_suite)?;
        let name = "ssl.client.auth";
        let builder = match self.properties.get(name).filter(|_| !has_users || self.properties.is_own(name)) {
            None | Some("none") => builder.with_no_client_auth(),
            Some(demand) => {
                // Java would trust the public authorities, from which anybody gets a certificate.
                let nobody = || Error::of(name, "set ssl.truststore.location to the CA of the client certificates");
                let trust = Trust::of_store(self.trusted.as_ref().ok_or_else(nobody)?);
                builder.with_client_cert_verifier(Arc::new(OfClients::new(trust, demand != "requested")))
            }
        };
        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        config.ignore_client_order = self.properties.get(SUITES).is_some();
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    pub(super) fn client(&self) -> Result<ClientConfig, Error> {
        self.client_with(true)
    }

    /// The configuration of a client. Unless it `knows_host`, it checks no server's name.
    pub(super) fn client_with(&self, knows_host: bool) -> Result<ClientConfig, Error> {
        let is_capped = self.properties.get("ssl.protocol") == Some("TLSv1.2") && self.versions.contains(&&TLS12);
        let versions = if is_capped { vec![&TLS12] } else { self.versions.clone() };
        let builder = ClientConfig::builder_with_details(self.provider.clone(), self.time.clone());
        let builder = builder.with_protocol_versions(&versions).map_err(no_suite)?;
        let verifier = OfServers {
            trust: self.trusted.as_deref().map_or_else(Trust::of_system, Trust::of_store),
            checks_name: knows_host
                && !matches!(self.properties.text("ssl.endpoint.identification.algorithm"), Some("" | "none")),
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match self.identity.clone() {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

fn no_suite(_: rustls::Error) -> Error {
    Error::of(SUITES, format_args!("none of them is for a version in {PROTOCOLS}"))
}

/// The enabled versions. Older ones, which many files still list, are passed over.
fn versions(properties: &Properties) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    let is_enabled = |name| {
        properties.get(PROTOCOLS).is_none() || properties.list(PROTOCOLS).any(|it| it.eq_ignore_ascii_case(name))
    };
    let known = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
    let versions: Vec<_> = known.filter(|(name, _)| is_enabled(name)).map(|(_, version)| version).collect();
    if versions.is_empty() {
        return Err(Error::of(PROTOCOLS, "it must have TLSv1.2 or TLSv1.3"));
    }
    Ok(versions)
}

/// The enabled suites, in the order of the setting. Those that rustls does not have are passed over.
fn cipher_suites(properties: &Properties) -> Result<Vec<SupportedCipherSuite>, Error> {
    let known = ring::DEFAULT_CIPHER_SUITES;
    if properties.get(SUITES).is_none() {
        return Ok(known.to_vec());
    }
    let name_of = |suite: &SupportedCipherSuite| suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
    let find = |name| known.iter().copied().find(|suite| name_of(suite) == name);
    let suites: Vec<_> = properties.list(SUITES).filter_map(find).collect();
    if suites.is_empty() {
        let names: Vec<_> = known.iter().map(name_of).collect();
        return Err(Error::of(SUITES, format_args!("it must have one of {}", names.join(", "))));
    }
    Ok(suites)
}

#[derive(Debug)]
struct WallClock(Arc<dyn Clock>);

impl TimeProvider for WallClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.wall().0.try_into().ok()?)))
    }
}
