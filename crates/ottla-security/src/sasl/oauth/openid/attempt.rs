//! [`Attempt`]: one login at the identity provider, from its beginning until the browser returns.

use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ottla_base::{Entropy, Timestamp};
use ring::digest;

use crate::sasl::http::signature;

/// An attempt to log in, which the browser keeps in a cookie. It needs no signature: its [`Secrets`] change with every byte.
pub struct Attempt {
    random: [u8; 32],
    expires_at: Timestamp,
    next: String,
}

/// The values that tie the provider's response to an attempt.
pub(in crate::sasl) struct Secrets {
    pub(super) state: String,
    pub(super) nonce: String,
    /// PKCE's `code_verifier`.
    pub(super) verifier: String,
}

impl Attempt {
    /// The time that a user has at the provider.
    pub const LIFETIME: Duration = Duration::from_secs(15 * 60);

    pub(in crate::sasl) fn new(entropy: &dyn Entropy, now: Timestamp, next: String) -> Attempt {
        let mut random = [0; 32];
        entropy.fill(&mut random);
        Attempt { random, expires_at: Timestamp(now.0 + Attempt::LIFETIME.as_millis() as i64), next }
    }

    /// The page that the user has asked for.
    pub fn next(&self) -> &str {
        &self.next
    }

    /// The attempt as a cookie's value.
    pub fn encode(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(self.to_bytes())
    }

    /// Reads a cookie's value.
    pub fn decode(text: &str) -> Option<Attempt> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (random, rest) = bytes.split_first_chunk()?;
        let (expires_at, next) = rest.split_first_chunk()?;

        let expires_at = Timestamp(i64::from_be_bytes(*expires_at));
        Some(Attempt { random: *random, expires_at, next: str::from_utf8(next).ok()?.to_owned() })
    }

    pub(in crate::sasl) fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at <= now
    }

    /// Every node that has the cluster's `secret` derives the same ones.
    pub(in crate::sasl) fn secrets(&self, secret: &[u8; 32]) -> Secrets {
        let bytes = self.to_bytes();
        let derive = |purpose: &str| {
            BASE64_URL_SAFE_NO_PAD
                .encode(signature(secret, [b"ottla: OpenID Connect", purpose.as_bytes(), &bytes].into_iter()))
        };
        Secrets { state: derive("state"), nonce: derive("nonce"), verifier: derive("verifier") }
    }

    fn to_bytes(&self) -> Vec<u8> {
        [&self.random, &self.expires_at.0.to_be_bytes()[..], self.next.as_bytes()].concat()
    }
}

impl Secrets {
    /// PKCE's `code_challenge`.
    pub(super) fn challenge(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, self.verifier.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;

    use super::*;

    #[test]
    fn the_challenge_is_that_of_rfc_7636() {
        let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk".to_owned();
        let secrets = Secrets { state: String::new(), nonce: String::new(), verifier };
        assert_eq!(secrets.challenge(), "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }

    #[test]
    fn a_changed_cookie_or_another_cluster_has_another_state() {
        let attempt = Attempt::new(&SeededEntropy::new(1), Timestamp(0), "/topics".to_owned());
        let state = attempt.secrets(&[1; 32]).state;
        let copy = || Attempt::decode(&attempt.encode()).unwrap();

        assert_eq!(copy().secrets(&[1; 32]).state, state);
        assert_ne!(copy().secrets(&[2; 32]).state, state);
        assert_ne!(Attempt { next: "/users".to_owned(), ..copy() }.secrets(&[1; 32]).state, state);
        assert_ne!(Attempt { expires_at: Timestamp(i64::MAX), ..copy() }.secrets(&[1; 32]).state, state);
    }
}
