//! [`Expectations`]: the claims that a token must have (RFC 7519).

use std::time::Duration;

use ottla_base::Timestamp;
use serde_json::Value;

use crate::sasl::{Identity, LoginFailure, Settings};

/// The default of `sasl.oauthbearer.clock.skew.seconds`.
pub(super) const SKEW: Duration = Duration::from_secs(30);

/// The settings of a listener that concern claims.
pub(super) struct Expectations {
    issuer: Option<String>,
    /// A token must name one of them.
    audiences: Vec<String>,
    /// True if there are no `audiences`, and the operator has said that any will do.
    takes_any_audience: bool,
    /// A token must have all of them.
    scopes: Vec<String>,
    scope_claim: String,
    subject_claim: String,
    skew_ms: i64,
}

impl Expectations {
    pub(super) fn new(settings: Settings<'_>) -> Expectations {
        let skew = settings.duration("sasl.oauthbearer.clock.skew.seconds", Duration::from_secs).unwrap_or(SKEW);
        let audiences = settings.list("sasl.oauthbearer.expected.audience");
        Expectations {
            issuer: settings.get("sasl.oauthbearer.expected.issuer").map(str::to_owned),
            takes_any_audience: audiences.is_empty() && allows_unverified(settings, "audience"),
            audiences,
            scopes: settings.list("sasl.oauthbearer.expected.scope"),
            scope_claim: settings.get("sasl.oauthbearer.scope.claim.name").unwrap_or("scope").to_owned(),
            subject_claim: settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").to_owned(),
            skew_ms: skew.as_millis() as i64,
        }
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
        // A token that names an audience is for nobody else, also if the listener expects none.
        let is_for_all = self.takes_any_audience || (self.audiences.is_empty() && claims["aud"].is_null());
        let is_for_us = texts(&claims["aud"]).any(|named| self.audiences.iter().any(|own| own == named));
        demand(is_for_all || is_for_us, "the token's audience is not in sasl.oauthbearer.expected.audience")?;
        let scopes: Vec<_> = texts(&claims[&self.scope_claim]).flat_map(str::split_whitespace).collect();
        let has_scopes = self.scopes.iter().all(|scope| scopes.contains(&scope.as_str()));
        demand(has_scopes, "the token lacks a scope of sasl.oauthbearer.expected.scope")?;

        let subject = claims[&self.subject_claim].as_str().unwrap_or_default();
        demand(!subject.trim().is_empty(), "the token lacks the claim of sasl.oauthbearer.sub.claim.name")?;
        Ok(Identity { expires_at: Some(end), ..Identity::of_user(subject) })
    }
}

/// Those of `issuer` and `audience` that are neither expected nor waived by the operator.
pub(in crate::sasl) fn unverified_claims(settings: Settings<'_>) -> Vec<&'static str> {
    let Expectations { issuer, audiences, .. } = Expectations::new(settings);
    let claims = [("issuer", issuer.is_some()), ("audience", !audiences.is_empty())].into_iter();
    claims.filter(|(name, is_expected)| !is_expected && !allows_unverified(settings, name)).map(|it| it.0).collect()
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

    /// Checks a valid token with `changes` at second 1000, and returns the user or the refusal.
    fn check(settings: &[(&str, &str)], changes: Value) -> String {
        let named = settings.iter().map(|(name, value)| (format!("sasl.oauthbearer.{name}"), value.to_string()));
        let expected = Expectations::new(Settings { properties: &named.collect(), mechanism: Mechanism::OAuthBearer });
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
        assert!(check(&[], json!({"aud": "another service"})).contains("expected.audience"));
    }

    #[test]
    fn an_unverified_audience_may_be_any_unless_one_is_expected() {
        let (allowed, claims) = (("allow.unverified.audience", "true"), json!({"aud": "another service"}));
        assert_eq!(check(&[allowed], claims.clone()), "User:alice");
        assert!(check(&[allowed, ("expected.audience", "a")], claims).contains("expected.audience"));
    }

    #[test]
    fn other_claims_can_hold_the_user_and_the_scopes() {
        let settings = [("sub.claim.name", "azp"), ("scope.claim.name", "roles"), ("expected.scope", "a")];
        assert_eq!(check(&settings, json!({"azp": "bob", "roles": ["a"]})), "User:bob");
        assert!(check(&settings, json!({"roles": ["a"]})).contains("sub.claim.name"));
    }
}
