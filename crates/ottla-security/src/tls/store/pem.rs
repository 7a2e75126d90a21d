//! PEM, also as it stands in a setting: there its lines are joined by blanks, by `\n`, by a backslash or by nothing.

use base64::prelude::{BASE64_STANDARD, Engine};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;

use super::{Fault, Store, pkcs12};

const BEGIN: &str = "-----BEGIN ";

pub(super) fn parse(text: &str, key_password: Option<&str>) -> Result<Store, Fault> {
    // Windows' shell saves UTF-16, in which every other byte of such a text is 0.
    let text = text.replace('\0', "").replace("\\n", " ").replace("\\r", " ").replace('\\', " ");
    if !text.contains(BEGIN) {
        return Err(Fault::UnknownFormat);
    }
    let mut store = Store::default();
    for section in text.split(BEGIN).skip(1) {
        let (label, rest) = section.split_once("-----").ok_or(Fault::Damaged)?;
        let (body, _) = rest.split_once("-----END ").ok_or(Fault::Damaged)?;
        let bytes = || BASE64_STANDARD.decode(body.split_whitespace().collect::<String>()).map_err(|_| Fault::Damaged);
        match (label, key_password) {
            ("CERTIFICATE" | "X509 CERTIFICATE", _) => store.certificates.push(bytes()?.into()),
            (_, None) => {}
            _ if body.contains("Proc-Type:") => return Err(Fault::OutdatedKey),
            ("PRIVATE KEY", _) => store.keys.push(PrivateKeyDer::Pkcs8(bytes()?.into())),
            ("RSA PRIVATE KEY", _) => store.keys.push(PrivateKeyDer::Pkcs1(bytes()?.into())),
            ("EC PRIVATE KEY", _) => store.keys.push(PrivateKeyDer::Sec1(bytes()?.into())),
            ("ENCRYPTED PRIVATE KEY", Some(password)) => store.keys.push(decrypt(&bytes()?, password)?),
            _ => {}
        }
    }
    Ok(store)
}

fn decrypt(encrypted: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, Fault> {
    match EncryptedPrivateKeyInfoRef::try_from(encrypted) {
        Ok(info) if info.encryption_algorithm.pbes2().is_some() => {
            let key = info.decrypt(password).map_err(|_| Fault::KeyPassword)?;
            Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
        }
        _ => pkcs12::decrypt_key(encrypted, password),
    }
}
