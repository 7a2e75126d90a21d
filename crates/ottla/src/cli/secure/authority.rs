//! [`Authority`]: the CA of one cluster, which signs the certificates of its nodes and nothing else. Keys are ECDSA with P-256.

use std::time::Duration;

use ottla_base::{Clock as _, Entropy as _, OsEntropy, SystemClock};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};

/// The days for which a CA is valid.
pub(super) const DAYS: u32 = 3650;

/// The common name of all nodes. With one principal for all, a new node is a super user without a change to the others.
pub(super) const NODE_NAME: &str = "ottla-node";

const DAY: Duration = Duration::from_hours(24);

/// A CA with its key.
pub(super) struct Authority {
    /// The CA's certificate in PEM.
    pub(super) certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// A new CA. Its name is its own, so that a client can trust the CAs of several clusters.
    pub(super) fn new() -> anyhow::Result<Authority> {
        let mut parameters = parameters(&format!("Ottla CA {:016x}", OsEntropy.next_u64()), Vec::new(), DAYS)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(Authority { certificate: parameters.self_signed(&key)?.pem(), issuer: Issuer::new(parameters, key) })
    }

    /// The CA with this certificate and key, both in PEM.
    pub(super) fn of(certificate: String, key: &str) -> anyhow::Result<Authority> {
        Ok(Authority { issuer: Issuer::from_ca_cert_pem(&certificate, KeyPair::from_pem(key)?)?, certificate })
    }

    /// The CA's key in PEM.
    pub(super) fn key(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// A new key and its certificate for a node with `names`. They are one PEM text, so that a node never reads half of a renewal.
    pub(super) fn issue(&self, names: Vec<String>, days: u32) -> anyhow::Result<String> {
        let mut parameters = parameters(NODE_NAME, names, days)?;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // Python asks for it from 3.13 on.
        parameters.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(key.serialize_pem() + &parameters.signed_by(&key, &self.issuer)?.pem())
    }
}

fn parameters(common_name: &str, names: Vec<String>, days: u32) -> anyhow::Result<CertificateParams> {
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(SystemClock::new().wall().0.try_into()?);
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    // The clock of another machine may be behind.
    (parameters.not_before, parameters.not_after) = (now - DAY, now + DAY * days);
    Ok(parameters)
}
