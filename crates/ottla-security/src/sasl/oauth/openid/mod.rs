//! OpenID Connect for the console: the authorization code flow with PKCE (OpenID Connect Core 1.0, section 3.1; RFC 7636).
//!
//! ```text
//!   browser ──► node: an Attempt in a cookie ──► provider: the user logs in ──► any node: the code ──► provider: the ID token
//! ```
//!
//! No node stores an attempt, and no token is kept. The keys are fetched for each login, so a rotation needs no attention.
//!
//! - `attempt.rs`: the secrets of one login. `discovery.rs`: the provider's addresses. `id_token.rs`: the checks of its claims.
//! - `account.rs`: the name and the groups in those claims. `admission.rs`: the accounts that get a session.

mod account;
mod admission;
mod attempt;
mod discovery;
mod id_token;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_settings::{BrokerSettings, Password, Properties};
use serde::Deserialize;
use serde_json::Value;
use subtle::ConstantTimeEq;

pub(in crate::sasl) use self::account::Account;
use self::account::Reader;
use self::admission::Admission;
pub use self::attempt::Attempt;
pub(in crate::sasl) use self::attempt::Secrets;
use self::discovery::{Discovery, Endpoints};
use super::key_set::KeySet;
use super::{Jwt, url_encoded};
use crate::sasl::{Mechanism, Seams, Settings};
use crate::web::Request;

/// The most characters of a provider's error that are repeated.
const ERROR_CHARS_MAX: usize = 400;

/// The identity provider of a console.
pub(in crate::sasl) struct Provider {
    discovery: Discovery,
    client_id: String,
    client_secret: Password,
    scopes: String,
    pub(in crate::sasl) accounts: Reader,
    pub(in crate::sasl) admission: Admission,
}

/// The query with which the provider sends the browser back.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Callback {
    code: Option<String>,
    state: String,
    /// The sender (RFC 9207).
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

/// The cause of a failed login. None repeats a token.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::sasl) enum Failure {
    /// The browser or the token has not passed this check.
    Rejected(Cow<'static, str>),
    /// The provider has not responded as it should. This is for the operator.
    Provider(String),
}

impl Provider {
    /// `None` unless the console has an issuer. `listener` has the settings of the console's listener, and `listed` the users whose
    /// passwords are in the node's settings.
    pub(in crate::sasl) fn new(
        settings: &BrokerSettings,
        listener: &Properties,
        listed: BTreeSet<String>,
    ) -> Option<Provider> {
        let console = &settings.console;
        let of_tokens = Settings { properties: listener, mechanism: Mechanism::OAuthBearer };
        let user_claim = console.oidc_user_claim.as_deref().or(of_tokens.get("sasl.oauthbearer.sub.claim.name"));
        let accounts = Reader::new(console, user_claim.unwrap_or("sub"));
        let more_scopes = console.oidc_scopes.iter().flat_map(|it| it.split_whitespace()).filter(|it| *it != "openid");

        Some(Provider {
            discovery: Discovery::new(console.oidc_issuer.clone()?, console.oidc_ca_location.clone()),
            client_id: console.oidc_client_id.clone()?,
            client_secret: console.oidc_client_secret.clone(),
            scopes: Vec::from_iter(["openid"].into_iter().chain(more_scopes)).join(" "),
            admission: Admission::new(settings, listed, &accounts),
            accounts,
        })
    }

    /// The provider's page at which the user logs in.
    pub(in crate::sasl) async fn login_url(
        &self,
        seams: &Seams,
        secrets: &Secrets,
        redirect_url: &str,
    ) -> Result<String, Failure> {
        let endpoints = self.discovery.endpoints(seams).await?;
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", redirect_url),
            ("scope", &self.scopes),
            ("state", &secrets.state),
            ("nonce", &secrets.nonce),
            ("code_challenge", &secrets.challenge()),
            ("code_challenge_method", "S256"),
        ]);

        let separator = if endpoints.authorization.contains('?') { '&' } else { '?' };
        Ok(format!("{}{separator}{query}", endpoints.authorization))
    }

    /// The account that has logged in at the provider.
    pub(in crate::sasl) async fn identify(
        &self,
        seams: &Seams,
        secrets: &Secrets,
        redirect_url: &str,
        callback: &Callback,
    ) -> Result<Account, Failure> {
        let code = callback.code_for(secrets)?;
        let endpoints = self.discovery.endpoints(seams).await?;
        if callback.iss.as_ref().is_some_and(|issuer| *issuer != endpoints.issuer) {
            return Err(Failure::rejected("the response comes from another issuer"));
        }

        let tokens = self.redeem(seams, &endpoints, code, secrets, redirect_url).await?;
        let claims = verified_claims(seams, &endpoints, &tokens).await?;
        let expected =
            id_token::Expected { issuer: &endpoints.issuer, client_id: &self.client_id, nonce: &secrets.nonce };
        expected.check(&claims, seams.clock.wall()).map_err(Failure::rejected)?;

        // Many providers keep the claims of scopes such as `email` out of the ID token.
        let more = match self.accounts.is_complete(&claims) {
            true => Value::Null,
            false => user_info(seams, &endpoints, &tokens, &claims).await?,
        };
        self.accounts.read(&claims, &more).map_err(Failure::rejected)
    }

    /// Exchanges `code` for the tokens.
    async fn redeem(
        &self,
        seams: &Seams,
        endpoints: &Arc<Endpoints>,
        code: &str,
        secrets: &Secrets,
        redirect_url: &str,
    ) -> Result<Value, Failure> {
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_url),
            ("code_verifier", &secrets.verifier),
        ];

        let secret = self.client_secret.expose();
        let mut authorization = None;
        if !secret.is_empty() && endpoints.takes_basic {
            let credentials = format!("{}:{}", url_encoded(&self.client_id), url_encoded(secret));
            authorization = Some(format!("Basic {}", BASE64_STANDARD.encode(credentials)));
        } else {
            fields.push(("client_id", &self.client_id));
            fields.extend((!secret.is_empty()).then_some(("client_secret", secret)));
        }

        let form = form(&fields);
        let request = Request {
            authorization: authorization.as_deref(),
            form: Some(&form),
            expected_errors: &[400, 401],
            ..Request::default()
        };
        let tokens = endpoints.ask(seams, &endpoints.token, request).await?;
        let Some(error) = tokens["error"].as_str() else { return Ok(tokens) };

        let text = described(error, tokens["error_description"].as_str());
        Err(match error {
            "invalid_grant" => {
                Failure::Rejected(format!("the provider's code has expired, or was used already: {text}").into())
            }
            _ => Failure::Provider(format!("its token endpoint responds with {text}")),
        })
    }
}

impl Failure {
    pub(in crate::sasl) fn rejected(why: &'static str) -> Failure {
        Failure::Rejected(why.into())
    }
}

impl Callback {
    /// The code, if the provider has sent one for the attempt of this browser.
    fn code_for(&self, secrets: &Secrets) -> Result<&str, Failure> {
        if !bool::from(self.state.as_bytes().ct_eq(secrets.state.as_bytes())) {
            return Err(Failure::rejected("the state is not that of this browser's last attempt to log in"));
        }

        let Some(error) = self.error.as_deref() else {
            return self.code.as_deref().ok_or_else(|| Failure::Provider("it responds with no code".to_owned()));
        };

        let text = described(error, self.error_description.as_deref());
        Err(match error {
            "access_denied" => Failure::Rejected(format!("the identity provider has denied the login: {text}").into()),
            _ => Failure::Provider(format!("it responds with {text}")),
        })
    }
}

/// The claims of the ID token in `tokens`, if the provider has signed it.
async fn verified_claims(seams: &Seams, endpoints: &Endpoints, tokens: &Value) -> Result<Value, Failure> {
    let not_a_jwt = Failure::rejected("the provider has sent no signed ID token");
    let Some(token) = tokens["id_token"].as_str().and_then(Jwt::parse) else { return Err(not_a_jwt) };

    let keys = endpoints.ask(seams, &endpoints.keys, Request::default()).await?;
    if !KeySet::of(&keys).map_err(Failure::Provider)?.has_signed(&token) {
        return Err(Failure::rejected("the identity provider has not signed the ID token"));
    }
    token.claims().ok_or(not_a_jwt)
}

/// The claims that the UserInfo endpoint has for the subject of `id_token`; none without such an endpoint.
async fn user_info(seams: &Seams, endpoints: &Endpoints, tokens: &Value, id_token: &Value) -> Result<Value, Failure> {
    let (Some(url), Some(token)) = (&endpoints.user_info, tokens["access_token"].as_str()) else {
        return Ok(Value::Null);
    };

    let bearer = format!("Bearer {token}");
    let claims = endpoints.ask(seams, url, Request { authorization: Some(&bearer), ..Request::default() }).await?;
    if claims["sub"] != id_token["sub"] {
        return Err(Failure::rejected("the provider's user info is about another subject"));
    }
    Ok(claims)
}

/// A provider's `error` with its description, as one line.
fn described(error: &str, description: Option<&str>) -> String {
    let text = description.map_or_else(|| error.to_owned(), |description| format!("{error} ({description})"));
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(ERROR_CHARS_MAX).collect()
}

fn form(fields: &[(&str, &str)]) -> String {
    Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}={}", url_encoded(value)))).join("&")
}
