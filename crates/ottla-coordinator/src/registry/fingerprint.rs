//! [`Fingerprint`]: the identity of a schema. **Fingerprints are stored, so a version's hash never changes.**

use ottla_protocol::registry::{Definition, Reference};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The version that hashes the text as it is. Stored schemas have it if they were imported and do not parse.
const OF_TEXT: u8 = 0;

/// The version that hashes the identity which the parser gives.
const OF_IDENTITY: u8 = 1;

/// The SHA-256 of all that counts for a schema's id. Two schemas with one fingerprint are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint {
    pub(super) version: u8,
    pub(super) hash: [u8; 32],
}

/// The part of a fingerprint that does not depend on the registry, and so is hashed outside of its lock: all but the
/// references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(Fingerprint);

impl Digest {
    /// The digest of `definition`, whose parsed text has `identity`.
    pub fn of_identity(definition: &Definition, identity: &str) -> Digest {
        Digest::new(OF_IDENTITY, definition, identity)
    }

    pub(super) fn of_text(definition: &Definition) -> Digest {
        Digest::new(OF_TEXT, definition, &definition.text)
    }

    fn new(version: u8, definition: &Definition, text: &str) -> Digest {
        let json = |json: &Option<Value>| json.as_ref().map(Value::to_string).unwrap_or_default();
        let parts = [definition.format.name(), text, &json(&definition.metadata), &json(&definition.rule_set)];
        Digest(Fingerprint { version, hash: hash(parts) })
    }

    /// The fingerprint of the schema with `references`, whose order does not count.
    pub(super) fn with(self, references: &[Reference]) -> Fingerprint {
        let of_one = |it: &Reference| hash([it.name.as_bytes(), it.subject.as_bytes(), &it.version.to_be_bytes()]);
        let mut hashes = Vec::from_iter(references.iter().map(of_one));
        hashes.sort_unstable();
        Fingerprint { version: self.0.version, hash: hash([self.0.hash].into_iter().chain(hashes)) }
    }
}

/// Hashes each part with its length, so that no two lists have the same bytes.
pub(super) fn hash(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> [u8; 32] {
    let mut hasher = Sha256::new();
    for part in parts {
        hasher.update((part.as_ref().len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}
