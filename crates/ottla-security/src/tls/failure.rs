//! [`Failure`]: the end of a handshake, in words that tell an operator what to do. "It" is the other side.

use std::io;

use rustls::{
    AlertDescription as Alert, CertificateError, Error, ExtendedKeyPurpose, InvalidMessage, PeerIncompatible,
};

#[derive(Debug, derive_more::From)]
pub(super) enum Failure {
    /// The connection has ended, as that of a load balancer's check does.
    #[from]
    Io(io::Error),
    /// One side does not accept the other.
    Refused {
        /// One of a few words, by which the log limits its lines.
        kind: &'static str,
        reason: String,
    },
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> io::Error {
        match failure {
            Failure::Io(error) => error,
            Failure::Refused { reason, .. } => io::Error::new(io::ErrorKind::PermissionDenied, reason),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let (kind, reason) = match error {
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
                ("plaintext", "it does not use TLS: check the client's port and its security.protocol".into())
            }
            // A client of TLS 1.1 names no signature algorithms, which is noticed before its version.
            Error::PeerIncompatible(
                PeerIncompatible::SignatureAlgorithmsExtensionRequired
                | PeerIncompatible::Tls12NotOffered
                | PeerIncompatible::Tls12NotOfferedOrEnabled
                | PeerIncompatible::SupportedVersionsExtensionRequired,
            )
            | Error::AlertReceived(Alert::ProtocolVersion) => {
                ("version", "it supports no TLS version that is enabled here (ssl.enabled.protocols)".into())
            }
            Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
                ("suite", "it has no cipher suite that is enabled here (ssl.cipher.suites)".into())
            }
            Error::NoCertificatesPresented => {
                ("missing", "it presented no certificate, which ssl.client.auth requires".into())
            }
            Error::InvalidCertificate(error) => of_certificate(&error),
            Error::AlertReceived(Alert::CertificateRequired) => {
                ("alert", "it requires a certificate: set ssl.keystore.location".into())
            }
            Error::AlertReceived(Alert::CertificateExpired) => {
                ("alert", "it says that this side's certificate has expired or is not valid yet".into())
            }
            Error::AlertReceived(Alert::UnsupportedCertificate) => {
                ("alert", "it does not accept this side's certificate: check the certificate's key usages".into())
            }
            Error::AlertReceived(Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown) => {
                ("alert", "it does not accept this side's certificate: check its trust store, and the names".into())
            }
            other => ("other", format!("TLS handshake failed: {other}")),
        };
        Failure::Refused { kind, reason }
    }
}

fn of_certificate(error: &CertificateError) -> (&'static str, String) {
    match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            ("expired", "its certificate has expired".into())
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            ("early", "its certificate is not valid yet: check the clocks".into())
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            ("unknown", "its certificate is not signed by a trusted CA (ssl.truststore.location)".into())
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            ("name", "its certificate is for other hosts: use one of their names, also in advertised.listeners".into())
        }
        CertificateError::InvalidPurpose => ("usage", "its certificate lacks the key usage digitalSignature".into()),
        CertificateError::InvalidPurposeContext { required, .. } => {
            let name = if *required == ExtendedKeyPurpose::ClientAuth { "clientAuth" } else { "serverAuth" };
            ("usage", format!("its certificate lacks the extended key usage {name}"))
        }
        other => ("certificate", format!("its certificate is not accepted: {other}")),
    }
}
