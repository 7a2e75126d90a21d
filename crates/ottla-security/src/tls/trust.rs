//! [`Trust`]: checks the other side's certificate.
//!
//! Chains are checked by webpki, and the usage of their keys here. Java accepts three more things, and Kafka's tutorials lead to all:
//!
//! - a certificate that is itself in the trust store;
//! - one of X.509 version 1, which `openssl x509 -req` makes, here only if an authority of the trust store has signed it directly;
//! - a host's name as the common name of a certificate that has no alternative DNS names.
//!
//! None of them holds for the system's authorities.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_parser::prelude::{GeneralName, KeyUsage, X509Certificate, X509Version};

use super::der;

/// The certificates that one side trusts.
#[derive(Debug)]
pub(super) struct Trust {
    /// The trust store; empty if the authorities are the system's.
    listed: Vec<CertificateDer<'static>>,
    authorities: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(super) fn of_store(listed: &[CertificateDer<'static>]) -> Trust {
        // A client whose own certificate is listed must not be able to sign others.
        Trust::new(listed.to_vec(), authorities_among(listed))
    }

    /// Reads the system's authorities. Waits for the disk.
    pub(super) fn of_system() -> Trust {
        Trust::new(Vec::new(), rustls_native_certs::load_native_certs().certs)
    }

    fn new(listed: Vec<CertificateDer<'static>>, authorities: Vec<CertificateDer<'static>>) -> Trust {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(authorities);
        let algorithms = super::provider().signature_verification_algorithms;
        Trust { listed, authorities: Arc::new(store), algorithms }
    }

    /// Checks a certificate. `check_chain` decides on all that are neither listed nor of version 1, with those of `intermediates` that may
    /// sign others.
    fn check(
        &self,
        bytes: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        check_chain: impl FnOnce(&[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let certificate = parse(bytes)?;
        if !self.listed.iter().any(|listed| listed == bytes) {
            if !allows(&certificate, KeyUsage::digital_signature) {
                return Err(CertificateError::InvalidPurpose.into());
            }
            if certificate.version() != X509Version::V1 {
                return check_chain(&authorities_among(intermediates));
            }
            self.check_version_1(bytes, &certificate)?;
        }
        match now.as_secs() as i64 {
            now if now < certificate.validity().not_before.timestamp() => Err(CertificateError::NotValidYet.into()),
            now if now > certificate.validity().not_after.timestamp() => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }

    fn check_version_1(&self, bytes: &[u8], certificate: &X509Certificate<'_>) -> Result<(), Error> {
        let named = der::element(bytes, 1);
        let algorithms: Vec<_> =
            self.algorithms.all.iter().copied().filter(|it| named == Some(it.signature_alg_id().as_ref())).collect();
        let has_signed = |issuer: X509Certificate<'_>| {
            issuer.subject().as_raw() == certificate.issuer().as_raw()
                && is_authority(&issuer)
                && matches!(issuer.name_constraints(), Ok(None))
                && is_signed(
                    &issuer,
                    &algorithms,
                    certificate.tbs_certificate.as_ref(),
                    &certificate.signature_value.data,
                )
        };
        let is_trusted = self.listed.iter().filter_map(|bytes| der::certificate(bytes)).any(has_signed);
        if is_trusted { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
    }

    fn check_tls12(
        &self,
        message: &[u8],
        bytes: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = parse(bytes)?;
        if certificate.version() != X509Version::V1 {
            return crypto::verify_tls12_signature(message, bytes, signed, &self.algorithms);
        }
        match self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme) {
            Some((_, algorithms)) if is_signed(&certificate, algorithms, message, signed.signature()) => {
                Ok(HandshakeSignatureValid::assertion())
            }
            _ => Err(CertificateError::BadSignature.into()),
        }
    }

    fn check_tls13(
        &self,
        message: &[u8],
        bytes: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature_with_raw_key(
            message,
            &parse(bytes)?.public_key().raw.into(),
            signed,
            &self.algorithms,
        )
    }
}

fn parse(bytes: &[u8]) -> Result<X509Certificate<'_>, Error> {
    der::certificate(bytes).ok_or(CertificateError::BadEncoding.into())
}

fn authorities_among<'a>(all: &[CertificateDer<'a>]) -> Vec<CertificateDer<'a>> {
    all.iter().filter(|bytes| der::certificate(bytes).is_some_and(|it| is_authority(&it))).cloned().collect()
}

/// Version 1 cannot say that it is an authority's. Like Java, this takes one that has signed itself for that.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    (certificate.is_ca() && allows(certificate, KeyUsage::key_cert_sign))
        || (certificate.version() == X509Version::V1 && certificate.subject().as_raw() == certificate.issuer().as_raw())
}

/// A certificate that names no usage of its key allows any.
fn allows(certificate: &X509Certificate<'_>, usage: fn(&KeyUsage) -> bool) -> bool {
    certificate.key_usage().is_ok_and(|named| named.is_none_or(|it| usage(it.value)))
}

fn is_signed(
    by: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = by.public_key();
    let mut suitable = algorithms.iter().filter(|it| der::element(key.raw, 0) == Some(it.public_key_alg_id().as_ref()));
    suitable.any(|algorithm| algorithm.verify_signature(&key.subject_public_key.data, message, signature).is_ok())
}

/// The check of servers.
#[derive(Debug)]
pub(super) struct OfServers {
    pub(super) trust: Trust,
    pub(super) checks_name: bool,
}

impl OfServers {
    fn check_name(
        &self,
        bytes: &CertificateDer<'_>,
        host: &ServerName<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let certificate = parse(bytes)?;
        // An authority's limits on names are checked against alternative names only.
        let is_unlimited =
            |bytes: &CertificateDer<'_>| parse(bytes).is_ok_and(|it| matches!(it.name_constraints(), Ok(None)));
        let listed = &self.trust.listed;
        if has_common_name(&certificate, host)
            && !listed.is_empty()
            && intermediates.iter().chain(listed).all(is_unlimited)
        {
            return Ok(());
        }
        verify_server_name(&ParsedCertificate::try_from(bytes).map_err(|_| CertificateError::NotValidForName)?, host)
    }
}

/// True if `certificate` has no alternative DNS name, and a common name that stands for `host` (RFC 2818).
fn has_common_name(certificate: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(others)) = (host, certificate.subject_alternative_name()) else { return false };
    if others.iter().flat_map(|it| &it.value.general_names).any(|name| matches!(name, GeneralName::DNSName(_))) {
        return false;
    }
    let Some(Ok(name)) = certificate.subject().iter_common_name().last().map(|name| name.as_str()) else {
        return false;
    };
    match name.strip_prefix("*.") {
        Some(domain) => host.as_ref().split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => host.as_ref().eq_ignore_ascii_case(name),
    }
}

impl ServerCertVerifier for OfServers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Trust { authorities, algorithms, .. } = &self.trust;
        self.trust.check(own, intermediates, now, |issuers| {
            verify_server_cert_signed_by_trust_anchor(&own.try_into()?, authorities, issuers, now, algorithms.all)
        })?;
        if self.checks_name {
            self.check_name(own, host, intermediates)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls12(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls13(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// The check of clients.
#[derive(Debug)]
pub(super) struct OfClients {
    trust: Trust,
    is_required: bool,
    /// `None` if the trust store has no authority.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    /// The issuers by which a client chooses among its certificates.
    hints: Vec<DistinguishedName>,
}

impl OfClients {
    /// The most hints. Every handshake has them all, and without any a client shows what it has.
    const HINTS_MAX: usize = 32;

    pub(super) fn new(trust: Trust, is_required: bool) -> OfClients {
        let provider = Arc::new(super::provider());
        let chains = WebPkiClientVerifier::builder_with_provider(trust.authorities.clone(), provider).build().ok();
        let are_useful = trust.authorities.len() == trust.listed.len() && trust.listed.len() <= OfClients::HINTS_MAX;
        let hints = if are_useful { trust.authorities.subjects() } else { Vec::new() };
        OfClients { trust, is_required, chains, hints }
    }
}

impl ClientCertVerifier for OfClients {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let chains = self.chains.as_ref().ok_or(CertificateError::UnknownIssuer);
        self.trust.check(own, intermediates, now, |issuers| chains?.verify_client_cert(own, issuers, now).map(drop))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls12(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_tls13(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}
