//! Java's own key store, version 2. Numbers are big-endian, and passwords UTF-16.
//!
//! ```text
//! store        magic: u32, version: u32, count: u32, entries, SHA-1 of the password, a fixed phrase and all before
//! entry        kind: u32, alias: text, time: u64, then a certificate, or a protected key: bytes, count: u32, certificates
//! certificate  type: text, bytes
//! ```

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{Fault, Passwords, Store};
use crate::tls::der;

const KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

pub(super) fn parse(bytes: &[u8], passwords: Passwords<'_>) -> Result<Store, Fault> {
    let (body, checksum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(Fault::Damaged)?;
    // As in Java, a store can be read unchecked without its password.
    if passwords.store.is_some_and(|password| hash(password, &[b"Mighty Aphrodite", body].concat()) != checksum) {
        return Err(Fault::StorePassword);
    }
    let (mut reader, mut store) = (Reader(body), Store::default());
    let (_magic, 2) = (reader.number(4)?, reader.number(4)?) else { return Err(Fault::OutdatedStore) };
    for _ in 0..reader.number(4)? {
        let (kind, _alias, _time) = (reader.number(4)?, reader.counted(2)?, reader.take(8)?);
        match kind {
            TRUSTED_CERTIFICATE => store.certificates.push(reader.certificate()?),
            KEY => {
                let protected = reader.counted(4)?;
                store.keys.extend(passwords.key.map(|password| recover(protected, password)).transpose()?);
                for place in 0..reader.number(4)? {
                    let list = if place == 0 { &mut store.certificates } else { &mut store.issuers };
                    list.push(reader.certificate()?);
                }
            }
            _ => return Err(Fault::Damaged),
        }
    }
    Ok(store)
}

/// Recovers a key, which is masked with a chain of hashes that begins at a salt.
fn recover(protected: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, Fault> {
    let content = der::element(protected, 1).ok_or(Fault::Damaged)?;
    let (salt, rest) = content.split_first_chunk::<SHA1_OUTPUT_LEN>().ok_or(Fault::Damaged)?;
    let (masked, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(Fault::Damaged)?;
    let masks = std::iter::successors(Some(hash(password, salt)), |last| Some(hash(password, last))).flatten();
    let key: Vec<u8> = masked.iter().zip(masks).map(|(byte, mask)| byte ^ mask).collect();
    if hash(password, &key) != checksum {
        return Err(Fault::KeyPassword);
    }
    Ok(PrivateKeyDer::Pkcs8(key.into()))
}

fn hash(password: &str, bytes: &[u8]) -> Vec<u8> {
    let input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).chain(bytes.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], Fault> {
        self.0.split_off(..len).ok_or(Fault::Damaged)
    }

    fn number(&mut self, width: usize) -> Result<u32, Fault> {
        Ok(self.take(width)?.iter().fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    /// Takes the bytes that follow their number.
    fn counted(&mut self, width: usize) -> Result<&'a [u8], Fault> {
        let len = self.number(width)?;
        self.take(len as usize)
    }

    fn certificate(&mut self) -> Result<CertificateDer<'static>, Fault> {
        let (_type, bytes) = (self.counted(2)?, self.counted(4)?);
        Ok(bytes.to_vec().into())
    }
}
