//! [`Store`]: the keys and certificates of one file. Its first bytes tell its format, whatever `ssl.keystore.type` says: keytool writes
//! PKCS#12 into files that are named `.jks`, and Java reads either as the other.

mod jks;
mod pem;
mod pkcs12;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der;

/// The content of a file.
#[derive(Default)]
pub(super) struct Store {
    pub(super) keys: Vec<PrivateKeyDer<'static>>,
    /// The certificates that count if the file is a trust store.
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// The certificates that only complete a key's chain.
    pub(super) issuers: Vec<CertificateDer<'static>>,
}

/// The passwords of a store.
#[derive(Clone, Copy)]
pub(super) struct Passwords<'a> {
    /// That of the whole file, if one is set.
    pub(super) store: Option<&'a str>,
    /// That of the keys in it; `None` if encrypted keys are to be passed over.
    pub(super) key: Option<&'a str>,
}

/// The reason why a file cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("it is not PEM, PKCS#12 or JKS")]
    UnknownFormat,
    #[error("it is truncated or corrupt")]
    Damaged,
    #[error("the store's password is wrong or not set, or the file is corrupt")]
    StorePassword,
    #[error("the key's password (ssl.key.password) is wrong or not set")]
    KeyPassword,
    #[error("the key is encrypted in an outdated way: convert it with `openssl pkcs8 -topk8 -v2 aes256`")]
    OutdatedKey,
    #[error("this store type is not supported: convert it with `keytool -importkeystore -deststoretype PKCS12`")]
    OutdatedStore,
}

impl Store {
    pub(super) fn parse(bytes: &[u8], passwords: Passwords<'_>) -> Result<Store, Fault> {
        Ok(match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] => jks::parse(bytes, passwords)?,
            // JCEKS, and PKCS#12 in the BER encoding.
            [0xce, 0xce, 0xce, 0xce, ..] | [der::SEQUENCE, 0x80, ..] => return Err(Fault::OutdatedStore),
            _ if der::certificate(bytes).is_some() => {
                Store { certificates: vec![bytes.to_vec().into()], ..Store::default() }
            }
            [der::SEQUENCE, 0x81..=0x84, ..] => {
                pkcs12::parse(bytes, passwords.store.or(passwords.key).unwrap_or_default())?
            }
            _ => pem::parse(&text_of(bytes), passwords.key)?,
        })
    }
}

/// The text of a file. PEM may also stand between bytes that are no text.
pub(super) fn text_of(bytes: &[u8]) -> String {
    ottla_settings::decode_text(bytes).unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned())
}
