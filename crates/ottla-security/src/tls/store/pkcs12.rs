//! PKCS#12 (RFC 7292).

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error;
use rustls::pki_types::PrivateKeyDer;

use super::{Fault, Store};
use crate::tls::der::{FIELD_0, INTEGER, OCTET_STRING, OID, SEQUENCE, value};

/// 1.2.840.113549.1.7.1
const DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
/// 1.2.840.113549.1.12.10.1.2
const SHROUDED_KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";

pub(super) fn parse(bytes: &[u8], password: &str) -> Result<Store, Fault> {
    let archive = Pkcs12Archive::from_pkcs12(bytes, password).map_err(|error| match error {
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) => Fault::StorePassword,
        Error::UnsupportedEncryptionScheme | Error::UnsupportedMacAlgorithm => Fault::OutdatedStore,
        _ => Fault::Damaged,
    })?;
    let keys = archive.keys.iter().map(|bag| PrivateKeyDer::Pkcs8(bag.key.as_der().to_vec().into())).collect();
    let mut store = Store { keys, ..Store::default() };
    // keytool marks the certificates that are trusted, and openssl marks none.
    let has_marks = archive.certs.iter().any(|bag| bag.trusted);
    for bag in archive.certs {
        let is_trusted = !has_marks || bag.trusted || bag.local_key_id.is_some();
        let list = if is_trusted { &mut store.certificates } else { &mut store.issuers };
        list.push(bag.cert.as_der().to_vec().into());
    }
    Ok(store)
}

/// Decrypts a key that has a cipher of PKCS#12, as `openssl pkcs8 -v1 PBE-SHA1-3DES` makes it for Kafka. The library has these ciphers only
/// for whole stores, so the key is put into one.
pub(super) fn decrypt_key(encrypted: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, Fault> {
    let typed = |oid: &[u8], content: &[u8]| value(SEQUENCE, &[&value(OID, &[oid]), &value(FIELD_0, &[content])]);
    let list_of = |element: &[u8]| typed(DATA, &value(OCTET_STRING, &[&value(SEQUENCE, &[element])]));
    let safes = list_of(&list_of(&typed(SHROUDED_KEY_BAG, encrypted)));
    match parse(&value(SEQUENCE, &[&value(INTEGER, &[&[3]]), &safes]), password) {
        Ok(mut store) => store.keys.pop().ok_or(Fault::Damaged),
        Err(Fault::OutdatedStore) => Err(Fault::OutdatedKey),
        Err(_) => Err(Fault::KeyPassword),
    }
}
