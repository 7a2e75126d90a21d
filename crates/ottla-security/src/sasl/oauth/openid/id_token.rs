//! The checks of an ID token's claims (OpenID Connect Core 1.0, section 3.1.3.7).

use ottla_base::Timestamp;
use serde_json::Value;

use crate::sasl::oauth::claims::{SKEW, texts, time};

/// The claims that the ID token of one login must have.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
}

impl Expected<'_> {
    /// Checks the `claims` of a token whose signature is right.
    pub(super) fn check(&self, claims: &Value, now: Timestamp) -> Result<(), &'static str> {
        let skew_ms = SKEW.as_millis() as i64;
        let has_ended = time(&claims["exp"]).is_none_or(|end| end.0.saturating_add(skew_ms) <= now.0);
        let has_begun = claims.get("nbf").is_none_or(|it| time(it).is_some_and(|begin| begin.0 <= now.0 + skew_ms));

        // A token for several audiences has to say which of them has asked for it.
        let is_requester = claims.get("azp").map_or(texts(&claims["aud"]).count() == 1, |it| it == self.client_id);
        let is_for_us = is_requester && texts(&claims["aud"]).any(|audience| audience == self.client_id);

        let checks = [
            (claims["iss"] == self.issuer, "the ID token's issuer is not console.oidc.issuer.url"),
            (is_for_us, "the ID token's audience is not console.oidc.client.id"),
            (!has_ended, "the ID token has expired"),
            (has_begun, "the ID token is not valid yet"),
            (claims["nonce"] == self.nonce, "the ID token's nonce is not that of this login"),
            (claims["sub"].is_string(), "the ID token has no subject"),
        ];
        checks.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, fault)| Err(fault))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Checks a valid token with `changes` at second 1000.
    fn check(changes: Value) -> Result<(), &'static str> {
        let mut claims = json!({"iss": "https://a", "aud": "ottla", "nonce": "n", "sub": "ann", "exp": 1001});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        Expected { issuer: "https://a", client_id: "ottla", nonce: "n" }.check(&claims, Timestamp(1_000_000))
    }

    #[test]
    fn each_claim_is_checked() {
        assert_eq!(check(json!({"exp": 971, "nbf": 1030, "aud": ["api", "ottla"], "azp": "ottla"})), Ok(()));
        for (changes, fault) in [
            (json!({"iss": "https://a/"}), "issuer"),
            (json!({"aud": "api", "azp": "ottla"}), "audience"),
            (json!({"aud": ["api", "ottla"]}), "audience"),
            (json!({"azp": "api"}), "audience"),
            (json!({"exp": 970}), "expired"),
            (json!({"exp": null}), "expired"),
            (json!({"nbf": 1031}), "not valid yet"),
            (json!({"nonce": null}), "nonce"),
            (json!({"sub": null}), "subject"),
        ] {
            assert!(check(changes.clone()).is_err_and(|it| it.contains(fault)), "{changes}");
        }
    }
}
