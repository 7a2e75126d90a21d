//! [`Sources`]: the `ssl.*` settings and the content of the files that they name. Equal sources give equal configurations, so a comparison
//! finds every change, whether a file was rewritten or a link exchanged.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_settings::Properties;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use self::Form::{File, SecretFile, Text};
use super::store::{Passwords, Store};
use super::{Error, identity};
use crate::files;

/// The folder of the files that the variables of the apache/kafka image name.
const SECRETS: &str = "/etc/kafka/secrets";

/// A setting that can give a value.
#[derive(Clone, Copy)]
enum Form {
    /// It has the value itself.
    Text(&'static str),
    /// It has the path of a file.
    File(&'static str),
    /// It has the path of a file, relative to [`SECRETS`].
    SecretFile(&'static str),
}

// Of each list, the first with the listener's prefix counts, or else the first that is set.
const KEY: &[Form] = &[
    Text("ssl.keystore.key"),
    Text("ssl.key.pem"),
    File("ssl.key.location"),
    File("ssl.keystore.location"),
    SecretFile("ssl.keystore.filename"),
];
const CHAIN: &[Form] =
    &[Text("ssl.keystore.certificate.chain"), Text("ssl.certificate.pem"), File("ssl.certificate.location")];
const TRUST: &[Form] = &[
    Text("ssl.truststore.certificates"),
    File("ssl.truststore.location"),
    SecretFile("ssl.truststore.filename"),
    Text("ssl.ca.pem"),
    File("ssl.ca.location"),
];
const KEY_PASSWORD: &[Form] = &[Text("ssl.key.password"), SecretFile("ssl.key.credentials")];
const KEYSTORE_PASSWORD: &[Form] = &[Text("ssl.keystore.password"), SecretFile("ssl.keystore.credentials")];
const TRUSTSTORE_PASSWORD: &[Form] = &[Text("ssl.truststore.password"), SecretFile("ssl.truststore.credentials")];

#[derive(Clone, PartialEq)]
pub(super) struct Sources {
    pub(super) properties: Properties,
    key: Option<Source>,
    chain: Option<Source>,
    trust: Option<Source>,
    key_password: Option<String>,
    keystore_password: Option<String>,
    truststore_password: Option<String>,
}

#[derive(Clone, PartialEq)]
struct Source {
    /// The setting and its file, for errors.
    place: String,
    content: Vec<u8>,
}

impl Sources {
    /// These sources with the trust store of `other`.
    pub(super) fn with_trust_of(&self, other: &Sources) -> Sources {
        Sources { trust: other.trust.clone(), truststore_password: other.truststore_password.clone(), ..self.clone() }
    }

    /// Reads the files. Waits for the disk.
    pub(super) fn read(properties: &Properties) -> Result<Sources, Error> {
        let source = |forms| Source::read(properties, forms);
        let password = |forms| source(forms).map(|source| source.as_ref().map(Source::line));
        Ok(Sources {
            properties: properties.clone().starting_with("ssl."),
            key: source(KEY)?,
            chain: source(CHAIN)?,
            trust: source(TRUST)?,
            key_password: password(KEY_PASSWORD)?,
            keystore_password: password(KEYSTORE_PASSWORD)?,
            truststore_password: password(TRUSTSTORE_PASSWORD)?,
        })
    }

    /// This side's key and its chain; `None` if the settings name none.
    pub(super) fn identity(&self) -> Result<Option<Arc<CertifiedKey>>, Error> {
        let Some(source) = self.key.as_ref().or(self.chain.as_ref()) else { return Ok(None) };
        let store = self.keystore_password.as_deref();
        let passwords = Passwords { store, key: self.key_password.as_deref().or(store).or(Some("")) };
        let mut store = source.parse(passwords)?;
        if let Some(chain) = &self.chain {
            let Store { certificates, issuers, .. } = chain.parse(Passwords { key: None, ..passwords })?;
            store.certificates.extend(certificates);
            store.issuers.extend(issuers);
        }
        Ok(Some(Arc::new(identity::find(&store).map_err(|fault| Error::of(&source.place, fault))?)))
    }

    /// The certificates that this side trusts; `None` if the settings name none.
    pub(super) fn trusted(&self) -> Result<Option<Vec<CertificateDer<'static>>>, Error> {
        let Some(source) = &self.trust else { return Ok(None) };
        let store = source.parse(Passwords { store: self.truststore_password.as_deref(), key: None })?;
        if store.certificates.is_empty() {
            return Err(Error::of(&source.place, "it has no certificate"));
        }
        Ok(Some(store.certificates))
    }
}

impl Source {
    fn read(properties: &Properties, forms: &[Form]) -> Result<Option<Source>, Error> {
        let set = forms.iter().filter_map(|form| {
            let (Text(name) | File(name) | SecretFile(name)) = *form;
            Some((form, name, properties.get(name)?))
        });
        let Some((form, name, text)) = set.min_by_key(|(_, name, _)| !properties.is_own(name)) else { return Ok(None) };
        let path = match form {
            Text(_) => return Ok(Some(Source { place: name.to_owned(), content: text.into() })),
            _ if text.contains("-----BEGIN") => return Err(Error::of(name, "it takes the path of a file, not PEM")),
            File(_) => PathBuf::from(text),
            SecretFile(_) => Path::new(SECRETS).join(text),
        };
        // A password that was mistaken for the name of its file must not reach the log.
        let place = if name.ends_with(".credentials") { name.to_owned() } else { format!("{name}={}", path.display()) };
        let content = files::read(&path).map_err(|error| Error::of(&place, error))?;
        Ok(Some(Source { place, content }))
    }

    fn line(&self) -> String {
        super::store::text_of(&self.content).trim().to_owned()
    }

    fn parse(&self, passwords: Passwords<'_>) -> Result<Store, Error> {
        Store::parse(&self.content, passwords).map_err(|fault| Error::of(&self.place, fault))
    }
}
