//! The tokens of service accounts, with the keys of a stand-in for Kubernetes' API server.

use std::io::Write as _;

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::stand_in::{self, StandIn};
use crate::sasl::oauth::Validator;
use crate::sasl::{Error, LoginFailure, Mechanism, Settings};

const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
const ACCOUNT: &str = "system:serviceaccount:shop:default";

fn api_server() -> StandIn {
    StandIn::start("kubernetes", |head| match head {
        _ if !head.contains("Bearer current\r\n") => (401, Value::Null),
        _ if !head.contains("application/jwk-set+json") => (406, Value::Null),
        _ => (200, stand_in::keys()),
    })
}

fn validator(server: &StandIn, url: &str, token: &NamedTempFile) -> Result<Validator, Error> {
    let properties = [
        ("sasl.oauthbearer.jwks.endpoint.url", url),
        ("sasl.oauthbearer.jwks.endpoint.token.location", token.path().to_str().unwrap()),
        ("sasl.oauthbearer.expected.issuer", ISSUER),
        ("sasl.oauthbearer.expected.audience", "ottla"),
    ];
    let options = [("ssl.ca.location".to_owned(), server.ca.path().display().to_string())].into();
    Validator::new(
        Settings { properties: &properties.into_iter().collect(), mechanism: Mechanism::OAuthBearer },
        &options,
    )
}

#[tokio::test(start_paused = true)]
async fn the_keys_are_fetched_with_the_nodes_current_token() {
    let (server, own_token) = (api_server(), NamedTempFile::new().unwrap());
    write!(own_token.reopen().unwrap(), "expired").unwrap();
    let validator = validator(&server, "https://kubernetes/openid/v1/jwks", &own_token).unwrap();
    server.scope.spawn(validator.keys.clone().follow(server.seams.clone()));
    let of_pod = stand_in::token(&json!({"iss": ISSUER, "aud": ["ottla"], "sub": ACCOUNT, "exp": 1e12}));

    assert_eq!(validator.check_token(&of_pod, &*server.seams.clock).await, Err(LoginFailure::NoKeys));

    writeln!(own_token.reopen().unwrap(), "current").unwrap();
    assert_eq!(validator.check_token(&of_pod, &*server.seams.clock).await.unwrap().principal.name(), ACCOUNT);
}

#[tokio::test]
async fn the_nodes_token_is_never_sent_in_the_clear() {
    let error = validator(&api_server(), "http://kubernetes/keys", &NamedTempFile::new().unwrap()).err().unwrap();
    assert!(error.to_string().contains("begins with https://"), "{error}");
}
