//! [`TlsClient`]: the TLS of a [`Client`](crate::Client).

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion};

use crate::certificates::{Authority, Issued};

/// The configuration of connections, each of which has a full handshake.
#[derive(Clone, Debug)]
pub struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    /// A client of TLS 1.3 that trusts `authority` and shows `own`, even if its key is not the certificate's.
    pub fn new(authority: &Authority, own: Option<&Issued>) -> TlsClient {
        TlsClient::of(&TLS13, authority, own).expect("the files are valid")
    }

    /// The same for TLS 1.2.
    pub fn of_tls_1_2(authority: &Authority, own: Option<&Issued>) -> TlsClient {
        TlsClient::of(&TLS12, authority, own).expect("the files are valid")
    }

    #[expect(deprecated, reason = "the provider that the node has")]
    fn of(
        version: &'static SupportedProtocolVersion,
        authority: &Authority,
        own: Option<&Issued>,
    ) -> Result<TlsClient> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(authority.path())?)?;
        // The order of librdkafka and of Java.
        let kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1, ring::kx_group::SECP384R1];
        let builder =
            ClientConfig::builder_with_provider(CryptoProvider { kx_groups, ..ring::default_provider() }.into());
        let mut config =
            builder.with_protocol_versions(&[version])?.with_root_certificates(roots).with_no_client_auth();
        if let Some(own) = own {
            let chain = CertificateDer::pem_file_iter(&own.certificate)?.collect::<Result<_, _>>()?;
            let key = ring::sign::any_supported_type(&PrivateKeyDer::from_pem_file(&own.key)?)?;
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
        }
        config.resumption = Resumption::disabled();
        Ok(TlsClient(config.into()))
    }

    pub(crate) fn begin(&self, server: SocketAddr) -> Result<ClientConnection> {
        Ok(ClientConnection::new(self.0.clone(), server.ip().into())?)
    }
}
