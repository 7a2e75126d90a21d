//! [`TlsSettings`]: libpq's `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.
//!
//! A server is verified by the [`Connector`] that verifies brokers. Like libpq, that accepts the certificates of PostgreSQL's manual: of
//! X.509 version 1, self-signed, or with the host as their common name. It cannot be told to verify nothing, as `require` does.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_net::transport::Stream;
use ottla_security::files;
use ottla_security::tls::Connector;
use ottla_settings::Properties;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};

use super::Socket;
use crate::{Error, Result};

/// The value of `sslrootcert` that stands for the system's authorities.
const SYSTEM: &str = "system";

/// The [`Connector`]'s messages name Kafka's settings. These are the words for PostgreSQL.
const WORDS: [(&str, &str); 6] = [
    ("ssl.ca.location", "sslrootcert"),
    ("ssl.truststore.location", "sslrootcert"),
    ("ssl.certificate.location", "sslcert"),
    ("ssl.keystore.location", "sslcert"),
    ("ssl.key.location", "sslkey"),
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

#[derive(Debug, Clone)]
pub(super) struct TlsSettings {
    pub(super) mode: SslMode,
    root: Option<String>,
    /// The client's certificate and its key.
    identity: [Option<String>; 2],
    /// `~/.postgresql`, whose files are the defaults.
    defaults: Option<PathBuf>,
}

/// Begins TLS on a connection.
pub(super) enum Handshake {
    Verifying(Connector),
    Trusting(Arc<ClientConfig>),
}

impl SslMode {
    pub(super) fn parse(text: &str) -> Result<SslMode, &'static str> {
        Ok(match text {
            "disable" => SslMode::Disable,
            "allow" => SslMode::Allow,
            "prefer" => SslMode::Prefer,
            "require" => SslMode::Require,
            "verify-ca" => SslMode::VerifyCa,
            "verify-full" => SslMode::VerifyFull,
            _ => return Err("sslmode is disable, allow, prefer, require, verify-ca or verify-full"),
        })
    }
}

impl TlsSettings {
    pub(super) fn new(
        mode: Option<SslMode>,
        root: Option<String>,
        identity: [Option<String>; 2],
        defaults: Option<PathBuf>,
    ) -> Result<TlsSettings, &'static str> {
        let is_system = root.as_deref() == Some(SYSTEM);
        let mode = mode.unwrap_or(if is_system { SslMode::VerifyFull } else { SslMode::Prefer });
        if is_system && mode != SslMode::VerifyFull {
            return Err(
                "sslrootcert=system needs sslmode=verify-full, because anybody gets a certificate from those authorities",
            );
        }
        Ok(TlsSettings { mode, root, identity, defaults })
    }

    /// Reads the files, which may have been renewed since the last connection. With a root certificate, every mode verifies the chain.
    pub(super) fn handshake(&self) -> Result<Handshake> {
        let identity =
            match (self.file(&self.identity[0], "postgresql.crt"), self.file(&self.identity[1], "postgresql.key")) {
                (Some(certificate), Some(key)) => Some([certificate, key]),
                (Some(_), None) => return Err(Error::Settings("sslcert needs sslkey".to_owned())),
                (None, _) => None,
            };
        let Some(root) = self.file(&self.root, "root.crt") else {
            if self.mode >= SslMode::VerifyCa {
                return Err(Error::Settings("this sslmode needs sslrootcert=FILE, or sslrootcert=system".to_owned()));
            }
            return trusting(identity).map(|config| Handshake::Trusting(Arc::new(config))).map_err(Error::Settings);
        };
        let mut settings = Vec::from_iter((root != SYSTEM).then_some(("ssl.ca.location", root)));
        settings
            .extend(["ssl.certificate.location", "ssl.key.location"].into_iter().zip(identity.into_iter().flatten()));
        if self.mode != SslMode::VerifyFull {
            settings.push(("ssl.endpoint.identification.algorithm", "none".to_owned()));
        }
        let connector = Connector::of_client(&Properties::from_iter(settings));
        connector.map(Handshake::Verifying).map_err(|error| Error::Settings(reworded(&error)))
    }

    fn file(&self, named: &Option<String>, default: &str) -> Option<String> {
        let default = || Some(self.defaults.as_ref()?.join(default)).filter(|path| path.is_file());
        named.clone().or_else(|| Some(default()?.to_string_lossy().into_owned()))
    }
}

impl Handshake {
    /// Errors: `PermissionDenied` if one side does not accept the other.
    pub(super) async fn run(&self, stream: Box<dyn Stream>, host: &str) -> io::Result<Box<dyn Socket>> {
        match self {
            Handshake::Verifying(connector) => match connector.connect(stream, host).await {
                Ok(stream) => Ok(Box::new(stream)),
                Err(error) => Err(io::Error::new(error.kind(), format!("TLS: {}", reworded(&error)))),
            },
            Handshake::Trusting(config) => {
                let host = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                match tokio_rustls::TlsConnector::from(config.clone()).connect(host, stream).await {
                    Ok(stream) => Ok(Box::new(stream)),
                    Err(error) if error.kind() != io::ErrorKind::InvalidData => Err(error),
                    Err(error) => Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("TLS: {error}"))),
                }
            }
        }
    }
}

fn reworded(error: &impl ToString) -> String {
    WORDS.iter().fold(error.to_string(), |text, (kafkas, ours)| text.replace(kafkas, ours))
}

/// The configuration that encrypts, but takes any server for the right one.
fn trusting(identity: Option<[String; 2]>) -> Result<ClientConfig, String> {
    #[expect(deprecated, reason = "ring is the provider of the whole binary")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let builder = builder.expect("ring has suites for both versions").dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(AnyServer(provider.clone())));
    let Some([certificate, key]) = identity else { return Ok(builder.with_no_client_auth()) };
    let read = |name: &str, path: &str| files::read(Path::new(path)).map_err(|error| format!("{name}={path}: {error}"));
    let chain = CertificateDer::pem_slice_iter(&read("sslcert", &certificate)?).collect::<Result<Vec<_>, _>>().ok();
    let chain = chain
        .filter(|chain| !chain.is_empty())
        .ok_or_else(|| format!("sslcert={certificate}: it has no PEM certificate"))?;
    let signer = PrivateKeyDer::from_pem_slice(&read("sslkey", &key)?).ok();
    let signer = signer.and_then(|signer| provider.key_provider.load_private_key(signer).ok());
    let signer = signer.ok_or_else(|| format!("sslkey={key}: it has no usable PEM key without a password"))?;
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, signer)))))
}

/// Accepts every certificate. A signature with a key that nobody vouches for proves nothing, so none is checked.
#[derive(Debug)]
struct AnyServer(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
