//! [`TlsSettings`]: libpq's `ssl…` parameters, and the negotiation of TLS.
//!
//! A server is verified as the [`Connector`] verifies brokers. Like libpq, that accepts the certificates of PostgreSQL's
//! manual: of X.509 version 1, self-signed, or with the host as their common name.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_net::transport::Stream;
use ottla_security::tls::Connector;
use ottla_settings::Properties;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;

use super::certificate::{self, AnyServer};
use super::channel::{Channel, Encryption, rejection};
use super::login::Login;
use super::parameters::{Parameters, label};

/// PostgreSQL's SSLRequest: its length, and the number that stands for it.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// The protocol's name in ALPN, which replaces the SSLRequest in a direct negotiation.
const PROTOCOL: &[u8] = b"postgresql";

/// The value of `sslrootcert` that stands for the system's authorities.
const SYSTEM: &str = "system";

const NO_REVOCATION: &str = "certificate revocation lists are not supported";

const MODES: [(&str, SslMode); 6] = [
    ("disable", SslMode::Disable),
    ("allow", SslMode::Allow),
    ("prefer", SslMode::Prefer),
    ("require", SslMode::Require),
    ("verify-ca", SslMode::VerifyCa),
    ("verify-full", SslMode::VerifyFull),
];

/// The versions of TLS, with their minor numbers. rustls has the last two.
const VERSIONS: [(&str, u8); 4] = [("TLSv1", 0), ("TLSv1.1", 1), ("TLSv1.2", 2), ("TLSv1.3", 3)];

/// The [`Connector`]'s messages name Kafka's settings. These are the words for PostgreSQL.
const WORDS: [(&str, &str); 8] = [
    ("ssl.ca.location", "sslrootcert"),
    ("ssl.truststore.location", "sslrootcert"),
    ("ssl.certificate.location", "sslcert"),
    ("ssl.keystore.location", "sslcert"),
    ("ssl.key.location", "sslkey"),
    ("ssl.key.password", "sslpassword"),
    ("ssl.enabled.protocols", "ssl_min_protocol_version, ssl_max_protocol_version"),
    (", also in advertised.listeners", ""),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Clone)]
pub(super) struct TlsSettings {
    pub(super) mode: SslMode,
    root: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
    key_password: Option<String>,
    sends_certificate: bool,
    sends_host: bool,
    /// True if the handshake begins without an SSLRequest.
    is_direct: bool,
    /// The enabled versions, with commas between them.
    versions: String,
    /// `~/.postgresql`, whose files are the defaults.
    defaults: Option<PathBuf>,
}

impl TlsSettings {
    pub(super) fn take(parameters: &mut Parameters, home: Option<&Path>) -> Result<TlsSettings, String> {
        let root = parameters.take("sslrootcert");
        let is_system = root.as_deref() == Some(SYSTEM);
        let default = if is_system { SslMode::VerifyFull } else { SslMode::Prefer };
        let mode = parameters.choose("sslmode", &MODES)?.unwrap_or(default);
        if is_system && mode != SslMode::VerifyFull {
            let reason = "anybody gets a certificate from those authorities";
            return Err(format!("sslrootcert=system needs sslmode=verify-full, because {reason}"));
        }
        for name in ["sslcrl", "sslcrldir"] {
            if parameters.take(name).is_some() && mode != SslMode::Disable {
                return Err(format!("{} is set, but {NO_REVOCATION}", label(name)));
            }
        }
        let is_direct = parameters.choose("sslnegotiation", &[("postgres", false), ("direct", true)])? == Some(true);
        if is_direct && mode < SslMode::Require {
            return Err(format!("a direct {} needs at least sslmode=require", label("sslnegotiation")));
        }
        let oldest = parameters.choose("ssl_min_protocol_version", &VERSIONS)?.unwrap_or(0).max(2);
        let newest = parameters.choose("ssl_max_protocol_version", &VERSIONS[usize::from(oldest)..])?.unwrap_or(3);
        Ok(TlsSettings {
            mode,
            root,
            certificate: parameters.take("sslcert"),
            key: parameters.take("sslkey"),
            key_password: parameters.take("sslpassword"),
            sends_certificate: parameters
                .choose("sslcertmode", &[("disable", false), ("allow", true)])?
                .unwrap_or(true),
            sends_host: parameters.choose("sslsni", &[("0", false), ("1", true)])?.unwrap_or(true),
            is_direct,
            versions: Vec::from_iter((oldest..=newest).map(|minor| format!("TLSv1.{minor}"))).join(","),
            defaults: home.map(|home| home.join(".postgresql")),
        })
    }

    /// Asks `host` for TLS. The channel is unencrypted if the server offers none, and the mode allows that.
    ///
    /// Errors: `PermissionDenied` if one side does not accept the other, and `InvalidInput` for unusable settings.
    pub(super) async fn negotiate(
        &self,
        mut stream: Box<dyn Stream>,
        host: &str,
        login: &Login,
    ) -> io::Result<Channel> {
        if !self.is_direct {
            stream.write_all(&SSL_REQUEST).await?;
            // One byte only: whatever follows it has to be encrypted.
            match stream.read_u8().await? {
                b'S' => {}
                b'N' if self.mode < SslMode::Require => {
                    return Ok(Channel::new(stream, Encryption::None, &login.methods));
                }
                b'N' => return Err(rejection("it offers no TLS, which this sslmode requires")),
                _ => return Err(io::Error::other("it is not a PostgreSQL server, or cannot start a session")),
            }
        }
        let config = self.config(login).map_err(|defect| io::Error::new(io::ErrorKind::InvalidInput, defect))?;
        let host = match ServerName::try_from(host.to_owned()) {
            Ok(host) => host,
            Err(_) if self.mode < SslMode::VerifyFull => stream.peer_address().ip().into(),
            Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidInput, error)),
        };
        let stream = TlsConnector::from(Arc::new(config)).connect(host, stream).await.map_err(explained)?;
        let (_, session) = stream.get_ref();
        if self.is_direct && session.alpn_protocol() != Some(PROTOCOL) {
            return Err(rejection("it does not support sslnegotiation=direct"));
        }
        let binding = session.peer_certificates().and_then(|chain| certificate::binding(chain.first()?));
        Ok(Channel::new(stream, Encryption::Tls(binding), &login.methods))
    }

    /// Reads the files, which may have been renewed. With a root certificate, every mode verifies the chain.
    fn config(&self, login: &Login) -> Result<ClientConfig, String> {
        let root = self.file(&self.root, "root.crt");
        if root.is_none() && self.mode >= SslMode::VerifyCa {
            return Err("this sslmode needs sslrootcert=FILE, or sslrootcert=system".to_owned());
        }
        if let Some(list) = self.file(&None, "root.crl").filter(|_| root.is_some()) {
            return Err(format!("{list} exists, but {NO_REVOCATION}"));
        }
        let mut settings = vec![("ssl.enabled.protocols", self.versions.clone())];
        settings.extend(root.clone().filter(|root| root != SYSTEM).map(|root| ("ssl.ca.location", root)));
        if let Some(certificate) = self.file(&self.certificate, "postgresql.crt").filter(|_| self.sends_certificate) {
            settings.push(("ssl.certificate.location", certificate));
            settings.push(("ssl.key.location", self.file(&self.key, "postgresql.key").ok_or("sslcert needs sslkey")?));
            settings.extend(self.key_password.clone().map(|password| ("ssl.key.password", password)));
        }
        if self.mode != SslMode::VerifyFull {
            settings.push(("ssl.endpoint.identification.algorithm", "none".to_owned()));
        }
        let mut config = Connector::of_client(&Properties::from_iter(settings)).map_err(|it| reworded(&it))?.config();
        if root.is_none() {
            let algorithms = config.crypto_provider().signature_verification_algorithms;
            let verifier = AnyServer { algorithms, checks_signature: login.binds_channel() };
            config.dangerous().set_certificate_verifier(Arc::new(verifier));
        }
        config.enable_sni = self.sends_host;
        config.alpn_protocols.extend(self.is_direct.then(|| PROTOCOL.to_vec()));
        Ok(config)
    }

    fn file(&self, named: &Option<String>, default: &str) -> Option<String> {
        let default = || Some(self.defaults.as_ref()?.join(default)).filter(|path| path.is_file());
        named.clone().or_else(|| Some(default()?.to_string_lossy().into_owned()))
    }
}

/// Turns the error of a handshake into a [`rejection`] that says what to do. That of a socket stays as it is.
pub(super) fn explained(error: io::Error) -> io::Error {
    match error.downcast::<rustls::Error>() {
        Ok(error) => rejection(format!("TLS: {}", reworded(&Connector::explain(error)))),
        Err(error) => error,
    }
}

fn reworded(error: &impl ToString) -> String {
    WORDS.iter().fold(error.to_string(), |text, (kafkas, ours)| text.replace(kafkas, ours))
}
