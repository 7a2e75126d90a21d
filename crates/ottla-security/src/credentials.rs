//! Derives the credentials that the metadata keeps: a SCRAM user's from its password, and a delegation token's from the cluster's key.
//!
//! Passwords count as their UTF-8 bytes, without SASLprep, as in Kafka.

use std::num::NonZeroU32;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_base::Entropy;
use ottla_metadata::{DelegationToken, ScramCredential, ScramCredentials, ScramMechanism};
use ottla_settings::BrokerSettings;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq;

/// The length of the salts that are drawn here.
pub const SALT_BYTES: usize = 26;

/// A password after the costly part of SCRAM, as AlterUserScramCredentials carries it. It is as secret as the password.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("SaltedPassword({mechanism})")]
pub struct SaltedPassword {
    /// The mechanism that it is for.
    pub mechanism: ScramMechanism,
    /// The salt.
    pub salt: Vec<u8>,
    /// The number of rounds.
    pub iterations: u32,
    /// `SaltedPassword` of RFC 5802.
    pub bytes: Vec<u8>,
}

impl SaltedPassword {
    /// Salts `password`, which takes milliseconds. The caller has bounded `iterations`.
    pub fn new(mechanism: ScramMechanism, password: &str, salt: Vec<u8>, iterations: u32) -> SaltedPassword {
        let algorithm = match mechanism {
            ScramMechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            ScramMechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut bytes = vec![0; hmac_algorithm(mechanism).digest_algorithm().output_len()];
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(algorithm, rounds, &salt, password.as_bytes(), &mut bytes);
        SaltedPassword { mechanism, salt, iterations, bytes }
    }

    /// `ClientKey` of RFC 5802.
    pub fn client_key(&self) -> Vec<u8> {
        sign(self.mechanism, &self.bytes, b"Client Key")
    }

    /// The credential with which a server checks this password.
    pub fn credential(&self) -> ScramCredential {
        ScramCredential {
            salt: self.salt.clone(),
            stored_key: hash(self.mechanism, &self.client_key()),
            server_key: sign(self.mechanism, &self.bytes, b"Server Key"),
            iterations: self.iterations,
        }
    }
}

/// Returns true if `password` is a `${…}` for a config provider or a template to fill in. Taken as it stands, anybody could guess it.
pub(crate) fn is_placeholder(password: &str) -> bool {
    password.starts_with("${") && password.ends_with('}')
}

/// Draws a password of 128 bits, which needs no quotes in any file.
pub fn random_password(entropy: &dyn Entropy) -> String {
    format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64())
}

/// Draws a salt.
pub fn random_salt(entropy: &dyn Entropy) -> Vec<u8> {
    let mut random = [0; SALT_BYTES];
    entropy.fill(&mut random);
    salt_from(&random)
}

/// The salt for at least [`SALT_BYTES`] `random` bytes. It has digits and small letters like those of Kafka's admin client, because
/// anybody can ask for a user's salt, and its form should not tell where it comes from.
pub fn salt_from(random: &[u8]) -> Vec<u8> {
    const LETTERS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
    random.iter().take(SALT_BYTES).map(|byte| LETTERS[usize::from(*byte) % LETTERS.len()]).collect()
}

/// `HMAC(key, message)` of RFC 5802.
pub fn sign(mechanism: ScramMechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac_algorithm(mechanism), key), message).as_ref().to_vec()
}

/// `H(message)` of RFC 5802.
pub fn hash(mechanism: ScramMechanism, message: &[u8]) -> Vec<u8> {
    digest::digest(hmac_algorithm(mechanism).digest_algorithm(), message).as_ref().to_vec()
}

fn hmac_algorithm(mechanism: ScramMechanism) -> hmac::Algorithm {
    match mechanism {
        ScramMechanism::Sha256 => hmac::HMAC_SHA256,
        ScramMechanism::Sha512 => hmac::HMAC_SHA512,
    }
}

/// The key that signs delegation tokens: `delegation.token.secret.key`.
#[derive(Clone, Debug)]
pub struct TokenKey(hmac::Key);

impl TokenKey {
    /// The key of a node; `None` if tokens are turned off.
    pub fn of(settings: &BrokerSettings) -> Option<TokenKey> {
        TokenKey::new(settings.credentials.token_secret_key.expose())
    }

    /// The key of `secret`; `None` if that is empty, which turns tokens off.
    pub fn new(secret: &str) -> Option<TokenKey> {
        (!secret.is_empty()).then(|| TokenKey(hmac::Key::new(hmac::HMAC_SHA512, secret.as_bytes())))
    }

    /// The HMAC of a token. In base64, it is the token's password.
    pub fn hmac(&self, token_id: &str) -> Vec<u8> {
        hmac::sign(&self.0, token_id.as_bytes()).as_ref().to_vec()
    }

    /// Returns true if `token` was made with this key. A new key ends all tokens of the old one.
    pub fn has_signed(&self, token: &DelegationToken) -> bool {
        fingerprint(&self.hmac(&token.token_id)).ct_eq(&token.fingerprint).into()
    }

    /// The credential with which a client logs in with `token`, if this key has signed it. The caller checks the expiry.
    pub fn credential<'a>(&self, token: &'a DelegationToken, mechanism: ScramMechanism) -> Option<&'a ScramCredential> {
        token.credentials.get(&mechanism).filter(|_| self.has_signed(token))
    }
}

/// The [fingerprint](DelegationToken::fingerprint) of the token with `hmac`.
pub fn fingerprint(hmac: &[u8]) -> Vec<u8> {
    hash(ScramMechanism::Sha256, hmac)
}

/// Derives the [credentials](DelegationToken::credentials) of the token with `hmac`, which takes milliseconds.
pub fn token_credentials(hmac: &[u8], entropy: &dyn Entropy) -> ScramCredentials {
    let password = BASE64_STANDARD.encode(hmac);
    let salted = |it| SaltedPassword::new(it, &password, random_salt(entropy), ScramCredential::ITERATIONS_DEFAULT);
    ScramMechanism::ALL.map(|mechanism| (mechanism, salted(mechanism).credential())).into()
}

#[cfg(test)]
mod tests {
    use ottla_base::{Principal, SeededEntropy, Timestamp};

    use super::*;

    #[test]
    fn the_password_of_rfc_7677_gives_its_keys() {
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let credential = SaltedPassword::new(ScramMechanism::Sha256, "pencil", salt, 4096).credential();
        assert_eq!(BASE64_STANDARD.encode(credential.stored_key), "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=");
        assert_eq!(BASE64_STANDARD.encode(credential.server_key), "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=");
    }

    #[test]
    fn a_token_has_no_credential_under_another_key() {
        let (key, other) = (TokenKey::new("old").unwrap(), TokenKey::new("new").unwrap());
        let token = DelegationToken {
            token_id: "t".to_owned(),
            owner: Principal::user("alice"),
            requester: Principal::user("alice"),
            renewers: Vec::new(),
            issued_at: Timestamp(0),
            expires_at: Timestamp(1),
            expires_at_max: Timestamp(1),
            fingerprint: fingerprint(&key.hmac("t")),
            credentials: token_credentials(&key.hmac("t"), &SeededEntropy::new(1)),
        };
        assert!(key.credential(&token, ScramMechanism::Sha512).is_some());
        assert!(other.credential(&token, ScramMechanism::Sha512).is_none());
    }
}
