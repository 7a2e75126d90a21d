//! [`Expectations`]: the claims that a token must have (RFC 7519).

use std::time::Duration;

use ottla_base::Timestamp;
use serde_json::Value;

use crate::sasl::{Error, Identity, LoginFailure, Settings};

/// The default of `sasl.oauthbearer.clock.skew.seconds`.
pub(super) const SKEW: Duration = Duration::from_secs(30);

/// The settings of a listener that concern claims.
pub(super) struct Expectations {
    /// `None` if the operator has said that any will do.
    issuer: Option<String>,
    /// A token must name one of them. Empty if the operator has said that any will do.
    audiences: Vec<String>,
    /// A token must have all of them.
    scopes: Vec<String>,
    scope_claim: String,
    subject_claim: String,
    skew_ms: i64,
}

impl Expectations {
    /// Errors: the issuer or the audience is neither expected nor waived. Providers sign for many tenants and services with one key.
    pub(super) fn new(settings: Settings<'_>) -> Result<Expectations, Error> {
        let issuer = settings.get("sasl.oauthbearer.expected.issuer").map(str::to_owned);
        let audiences = settings.list("sasl.oauthbearer.expected.audience");

        let claims = [("issuer", issuer.is_some()), ("audience", !audiences.is_empty())];
        let is_unverified = |(claim, is_expected): &(&str, bool)| !is_expected && !allows_unverified(settings, claim);
        if let Some((claim, _)) = claims.into_iter().find(is_unverified) {
            return Err(Error(format!(
                "set sasl.oauthbearer.expected.{claim} to the {claim} of your tokens, or accept any {claim} with \
                 sasl.oauthbearer.allow.unverified.{claim}=true"
            )));
        }

        let skew = settings.duration("sasl.oauthbearer.clock.skew.seconds", Duration::from_secs).unwrap_or(SKEW);
        Ok(Expectations {
            issuer,
            audiences,
            scopes: settings.list("sasl.oauthbearer.expected.scope"),
            scope_claim: settings.get("sasl.oauthbearer.scope.claim.name").unwrap_or("scope").to_owned(),
            subject_claim: settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").to_owned(),
            skew_ms: skew.as_millis() as i64,
        })
    }

    /// Checks the `claims` of a token whose signature is right.
    pub(super) fn check(&self, claims: &Value, now: Timestamp) -> Result<Identity, LoginFailure> {
        let demand = |holds: bool, otherwise| if holds { Ok(()) } else { Err(LoginFailure::Invalid(otherwise)) };
        let end = time(&claims["exp"]).ok_or(LoginFailure::Invalid("the token has no expiration time"))?;
        let end = Timestamp(end.0.saturating_add(self.skew_ms));
        demand(now < end, "the token has expired")?;
        let has_begun =
            claims.get("nbf").is_none_or(|it| time(it).is_some_and(|begin| begin.0 <= now.0 + self.skew_ms));
        demand(has_begun, "the token is not valid yet")?;

        let has_issuer = self.issuer.as_ref().is_none_or(|issuer| claims["iss"] == *issuer);
        demand(has_issuer, "the token's issuer is not sasl.oauthbearer.expected.issuer")?;
        let is_for_us = texts(&claims["aud"]).any(|named| self.audiences.iter().any(|own| own == named));
        demand(
            self.audiences.is_empty() || is_for_us,
            "the token's audience is not in sasl.oauthbearer.expected.audience",
        )?;
        let scopes: Vec<_> = texts(&claims[&self.scope_claim]).flat_map(str::split_whitespace).collect();
        let has_scopes = self.scopes.iter().all(|scope| scopes.contains(&scope.as_str()));
        demand(has_scopes, "the token lacks a scope of sasl.oauthbearer.expected.scope")?;

        let subject = claims[&self.subject_claim].as_str().unwrap_or_default();
        demand(!subject.trim().is_empty(), "the token lacks the claim of sasl.oauthbearer.sub.claim.name")?;
        Ok(Identity { expires_at: Some(end), ..Identity::of_user(subject) })
    }
}

fn allows_unverified(settings: Settings<'_>, claim: &str) -> bool {
    settings
        .get(&format!("sasl.oauthbearer.allow.unverified.{claim}"))
        .is_some_and(|it| it.eq_ignore_ascii_case("true"))
}

/// The time in a claim, which counts seconds.
pub(super) fn time(claim: &Value) -> Option<Timestamp> {
    claim.as_f64().map(|seconds| Timestamp((seconds * 1000.0) as i64))
}

/// The texts of a claim that may be one or a list of them.
pub(super) fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sasl::Mechanism;

    const WAIVERS: [(&str, &str); 2] = [("allow.unverified.issuer", "true"), ("allow.unverified.audience", "true")];

    fn expectations(settings: &[(&str, &str)]) -> Result<Expectations, Error> {
        let named = settings.iter().map(|(name, value)| (format!("sasl.oauthbearer.{name}"), value.to_string()));
        Expectations::new(Settings { properties: &named.collect(), mechanism: Mechanism::OAuthBearer })
    }

    /// Checks a valid token with `changes` at second 1000, and returns the user or the refusal.
    fn check(settings: &[(&str, &str)], changes: Value) -> String {
        let expected = expectations(&[&WAIVERS[..], settings].concat()).unwrap();
        let mut claims = json!({"sub": "alice", "exp": 2000});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        expected.check(&claims, Timestamp(1_000_000)).map_or_else(|it| it.to_string(), |it| it.principal.to_string())
    }

    #[test]
    fn times_count_with_the_skew() {
        assert_eq!(check(&[], json!({"exp": 970.5, "nbf": 1030})), "User:alice");
        assert_eq!(check(&[], json!({"exp": 1e300})), "User:alice");
        assert_eq!(check(&[], json!({"exp": 970})), "the token has expired");
        assert_eq!(check(&[("clock.skew.seconds", "0")], json!({"exp": 999})), "the token has expired");
        assert_eq!(check(&[], json!({"nbf": 1031})), "the token is not valid yet");
        assert_eq!(check(&[], json!({"exp": null})), "the token has no expiration time");
    }

    #[test]
    fn issuer_audience_and_scopes_must_be_the_expected_ones() {
        for (setting, claim, right, wrong) in [
            (("expected.issuer", "a"), "iss", json!("a"), json!("a/")),
            (("expected.audience", "a, b"), "aud", json!(["c", "b"]), json!("c b")),
            (("expected.scope", "a,b"), "scope", json!("b c a"), json!(["a", "bb"])),
        ] {
            assert_eq!(check(&[setting], json!({claim: right})), "User:alice");
            assert!(check(&[setting], json!({claim: wrong})).contains(setting.0));
            assert!(check(&[setting], json!({})).contains(setting.0));
        }
        assert_eq!(check(&[], json!({"iss": "another tenant", "aud": "another service"})), "User:alice");
    }

    #[test]
    fn issuer_and_audience_must_each_be_expected_or_waived() {
        let (issuer, audience) = (("expected.issuer", "a"), ("expected.audience", "b"));
        for (settings, missing) in [
            ([issuer, audience], None),
            (WAIVERS, None),
            ([audience, WAIVERS[1]], Some("issuer")),
            ([audience, ("expected.issuer", "")], Some("issuer")),
            ([audience, ("allow.unverified.issuer", "false")], Some("issuer")),
            ([issuer, WAIVERS[0]], Some("audience")),
        ] {
            let error = expectations(&settings).err().map(|error| error.to_string());
            let named =
                error.as_ref().and_then(|it| it.strip_prefix("set sasl.oauthbearer.expected.")?.split(' ').next());
            assert_eq!(named, missing, "{settings:?}");
        }
    }

    #[test]
    fn other_claims_can_hold_the_user_and_the_scopes() {
        let settings = [("sub.claim.name", "azp"), ("scope.claim.name", "roles"), ("expected.scope", "a")];
        assert_eq!(check(&settings, json!({"azp": "bob", "roles": ["a"]})), "User:bob");
        assert!(check(&settings, json!({"roles": ["a"]})).contains("sub.claim.name"));
    }
}
