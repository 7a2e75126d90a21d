//! [`Authority`]: makes keys and certificates for a test, as PEM files in a folder of its own.
#![expect(clippy::disallowed_methods, reason = "files for the process under test, outside of any simulation")]

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};
use tempfile::TempDir;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A certificate authority. Its files are deleted with it.
#[derive(Debug)]
pub struct Authority {
    folder: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// The files of a key and its certificate.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
    /// Both in one file.
    pub keystore: PathBuf,
}

impl Authority {
    /// An authority with a name that no other has.
    #[expect(clippy::new_without_default, reason = "no two are alike")]
    pub fn new() -> Authority {
        let folder = tempfile::tempdir().expect("there is room for a folder");
        let mut params = params(&format!("authority of {}", folder.path().display()), &[], 3650);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = CertifiedIssuer::self_signed(params, new_key()).expect("the parameters are valid");
        let authority = Authority { folder, issuer };
        authority.write("ca.pem", &authority.issuer.pem());
        authority
    }

    /// The file of the authority's own certificate.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }

    /// The settings with which a node or a Java client trusts the authority, each as `name=value`.
    pub fn trust_settings(&self) -> Vec<String> {
        vec!["ssl.truststore.type=PEM".to_owned(), format!("ssl.truststore.location={}", self.path().display())]
    }

    /// Makes a certificate with the subject `CN=name`, for a client or for a server on this machine.
    pub fn issue(&self, name: &str) -> Issued {
        self.issue_for(name, &["localhost", "127.0.0.1"], 365)
    }

    /// Makes a certificate for `hosts` that expires in `days`, which may be negative. It replaces the files of an earlier one for `name`.
    pub fn issue_for(&self, name: &str, hosts: &[&str], days: i32) -> Issued {
        let key = new_key();
        let certificate = params(name, hosts, days).signed_by(&key, &self.issuer).expect("the parameters are valid");
        let (key, certificate) = (key.serialize_pem(), certificate.pem());
        Issued {
            certificate: self.write(&format!("{name}.crt"), &certificate),
            key: self.write(&format!("{name}.key"), &key),
            keystore: self.write(&format!("{name}.pem"), &(key + &certificate)),
        }
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(name);
        fs::write(&path, text).expect("there is room for a file");
        path
    }
}

impl Issued {
    /// The settings with which a node or a Java client shows the certificate, each as `name=value`.
    pub fn settings(&self) -> Vec<String> {
        vec!["ssl.keystore.type=PEM".to_owned(), format!("ssl.keystore.location={}", self.keystore.display())]
    }
}

fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("the system has randomness")
}

fn params(name: &str, hosts: &[&str], days: i32) -> CertificateParams {
    let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(hosts).expect("the hosts are valid");
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    let (now, span) = (SystemTime::now(), DAY * days.unsigned_abs());
    params.not_after = if days < 0 { now - span } else { now + span }.into();
    params
}
