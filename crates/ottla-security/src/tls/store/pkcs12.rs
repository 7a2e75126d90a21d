//! PKCS#12 (RFC 7292).

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive, PrivateKeyBag};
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
    // keytool marks the certificates that are trusted. openssl marks none, and without a key its file can only be meant as a trust store.
    let is_bundle = archive.keys.is_empty() && !archive.certs.iter().any(|bag| bag.trusted);
    // As in Java, a key's own certificate is trusted too, and the CAs of its chain are not.
    let own: Vec<usize> = archive.keys.iter().filter_map(|key| place_of_certificate(key, &archive.certs)).collect();
    for (place, bag) in archive.certs.iter().enumerate() {
        let is_trusted = is_bundle || bag.trusted || own.contains(&place);
        let list = if is_trusted { &mut store.certificates } else { &mut store.issuers };
        list.push(bag.cert.as_der().to_vec().into());
    }
    Ok(store)
}

/// The place of the certificate that the file links to `key` by an id or a name.
fn place_of_certificate(key: &PrivateKeyBag, certificates: &[CertificateBag]) -> Option<usize> {
    let (id, name) = (key.local_key_id.as_ref().map(|id| &id.0), key.friendly_name.as_ref());
    let by_id = certificates.iter().position(|bag| id.is_some() && bag.local_key_id.as_ref() == id);
    by_id.or_else(|| certificates.iter().position(|bag| name.is_some() && bag.friendly_name.as_ref() == name))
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
