//! [`KeySet`]: the public keys of an identity provider (RFC 7517), and the check of a signature.
//!
//! A key decides which algorithms it is good for. So a token cannot choose `none`, or have a public key taken for a shared secret.

use ottla_protocol::plain_json;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;

use super::{Jwt, decode};

/// The most keys that are tried for one token, which need not name its key.
const ATTEMPTS_MAX: usize = 4;

/// The keys that sign tokens.
pub(super) struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    /// The only algorithm that the provider uses it with, if it says so.
    algorithm: Option<String>,
    public: PublicKey,
}

enum PublicKey {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// A point on a curve, with the name of the curve's algorithm.
    Curve(&'static str, UnparsedPublicKey<Vec<u8>>),
}

impl KeySet {
    /// Reads a set, without the keys for other purposes or algorithms.
    pub(super) fn parse(json: &str) -> Result<KeySet, String> {
        KeySet::of(&plain_json::parse(json.as_bytes()).unwrap_or_default())
    }

    pub(super) fn of(set: &Value) -> Result<KeySet, String> {
        match (set["keys"].as_array(), set["jwks_uri"].as_str()) {
            (Some(keys), _) => Ok(KeySet(keys.iter().filter_map(Key::parse).collect())),
            (None, Some(uri)) => Err(format!("this is the provider's discovery document; its JWKS is at {uri:?}")),
            (None, None) => Err("not a JSON Web Key Set: it has no list of \"keys\"".to_owned()),
        }
    }

    /// Returns true if the set has the key that `token` names.
    pub(super) fn knows_key_of(&self, token: &Jwt<'_>) -> bool {
        self.candidates(token).next().is_some()
    }

    pub(super) fn has_signed(&self, token: &Jwt<'_>) -> bool {
        self.candidates(token).take(ATTEMPTS_MAX).any(|key| key.has_signed(token))
    }

    fn candidates(&self, token: &Jwt<'_>) -> impl Iterator<Item = &Key> {
        self.0.iter().filter(|key| token.header.kid.is_none() || key.id == token.header.kid)
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Key> {
        let text = |name: &str| key[name].as_str();
        let bytes = |name| decode(text(name)?);
        // Some providers write a sign byte in front of a number.
        let number = |name| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect());
        let point = || Some([vec![4], bytes("x")?, bytes("y")?].concat());
        let curve = |name, algorithm: &'static dyn VerificationAlgorithm, point| {
            PublicKey::Curve(name, UnparsedPublicKey::new(algorithm, point))
        };
        let public = match (text("kty")?, text("crv")) {
            ("RSA", _) => PublicKey::Rsa(RsaPublicKeyComponents { n: number("n")?, e: number("e")? }),
            ("EC", Some("P-256")) => curve("ES256", &signature::ECDSA_P256_SHA256_FIXED, point()?),
            ("EC", Some("P-384")) => curve("ES384", &signature::ECDSA_P384_SHA384_FIXED, point()?),
            ("OKP", Some("Ed25519")) => curve("EdDSA", &signature::ED25519, bytes("x")?),
            _ => return None,
        };
        let key = Key { id: text("kid").map(str::to_owned), algorithm: text("alg").map(str::to_owned), public };
        text("use").is_none_or(|purpose| purpose == "sig").then_some(key)
    }

    fn has_signed(&self, Jwt { header, signed, signature, .. }: &Jwt<'_>) -> bool {
        if self.algorithm.as_ref().is_some_and(|only| *only != header.alg) {
            return false;
        }
        match &self.public {
            PublicKey::Rsa(key) => {
                rsa(&header.alg).is_some_and(|it| key.verify(it, signed.as_bytes(), signature).is_ok())
            }
            PublicKey::Curve(name, key) => *name == header.alg && key.verify(signed.as_bytes(), signature).is_ok(),
        }
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    match algorithm {
        "RS256" => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
        "RS384" => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
        "RS512" => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
        "PS256" => Some(&signature::RSA_PSS_2048_8192_SHA256),
        "PS384" => Some(&signature::RSA_PSS_2048_8192_SHA384),
        "PS512" => Some(&signature::RSA_PSS_2048_8192_SHA512),
        _ => None,
    }
}
