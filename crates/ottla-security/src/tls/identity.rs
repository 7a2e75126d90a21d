//! Finds a key's certificate and the chain of its issuers, in whatever order a store has them.

use std::cmp::Reverse;
use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::certificate::X509Certificate;

use super::der::{self, BIT_STRING, FIELD_1, INTEGER, OCTET_STRING, SEQUENCE, value};
use super::store::Store;

type Parsed<'a> = (&'a CertificateDer<'static>, X509Certificate<'a>);

/// The first key of `store` that has a certificate. The error says what the store lacks.
pub(super) fn find(store: &Store) -> Result<CertifiedKey, &'static str> {
    let all = store.certificates.iter().chain(&store.issuers);
    let parsed: Option<Vec<Parsed<'_>>> = all.map(|bytes| Some((bytes, der::certificate(bytes)?))).collect();
    let mut certificates = parsed.ok_or("a certificate is malformed")?;
    // A renewed certificate may stand beside the old one.
    certificates.sort_by_key(|(_, certificate)| Reverse(certificate.validity().not_after.timestamp()));
    for key in &store.keys {
        for own in &certificates {
            if let Some(signer) = signer(key, &own.1) {
                return Ok(CertifiedKey::new(chain(own, &certificates), signer));
            }
        }
    }
    Err(match store.keys.first() {
        None => "it has no private key: add it, or name its file in ssl.key.location",
        Some(_) if certificates.is_empty() => {
            "the key has no certificate: add it, or name its file in ssl.certificate.location"
        }
        Some(key) if any_supported_type(key).is_ok() => "the certificate is for another key",
        Some(_) => "the key must be RSA of 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519",
    })
}

/// Loads `key`, if `certificate` is for it.
fn signer(key: &PrivateKeyDer<'_>, certificate: &X509Certificate<'_>) -> Option<Arc<dyn SigningKey>> {
    let public = certificate.public_key();
    let completed = || any_supported_type(&with_public_part(key, &public.subject_public_key.data)?).ok();
    let signer = any_supported_type(key).ok().or_else(completed)?;
    let is_match = signer.public_key()?.as_ref() == public.raw;
    is_match.then_some(signer)
}

/// Java stores an elliptic key without its public part, which ring demands and checks (RFC 5915).
fn with_public_part(key: &PrivateKeyDer<'_>, public: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let elliptic = match key {
        PrivateKeyDer::Pkcs8(_) => der::element(key.secret_der(), 2)?,
        _ => key.secret_der(),
    };
    let private = value(OCTET_STRING, &[der::element(elliptic, 1)?]);
    let public = value(FIELD_1, &[&value(BIT_STRING, &[&[0], public])]);
    Some(PrivateKeyDer::Sec1(value(SEQUENCE, &[&value(INTEGER, &[&[1]]), &private, &public]).into()))
}

/// `own`, and after each certificate those of its issuer. A cross-signed issuer has several.
fn chain(own: &Parsed<'_>, all: &[Parsed<'_>]) -> Vec<CertificateDer<'static>> {
    let (mut chain, mut issuers) = (vec![own.0.clone()], vec![own.1.issuer().as_raw()]);
    while let Some((bytes, next)) =
        all.iter().find(|(bytes, it)| issuers.contains(&it.subject().as_raw()) && !chain.contains(bytes))
    {
        chain.push(CertificateDer::clone(bytes));
        issuers.push(next.issuer().as_raw());
    }
    chain
}
