//! OAUTHBEARER (RFC 7628, KIP-768): a client shows a token that an identity provider has signed.
//!
//! [`Validator`] checks a token's signature with the provider's keys (`keys.rs`, `key_set.rs`), and then its claims (`claims.rs`).
//! [`Tokens`] gets the tokens of a client. Both reach the provider through `location.rs`. `openid/` has the console's login.

mod claims;
mod key_set;
mod keys;
mod location;
pub(super) mod openid;
#[cfg(test)]
mod tests;
mod tokens;

use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ottla_base::Clock;
use ottla_protocol::plain_json;
use serde::Deserialize;
use serde::de::IgnoredAny;

use self::claims::Expectations;
use self::keys::Keys;
pub(super) use self::tokens::Tokens;
use super::{Error, Identity, LoginFailure, Settings, jaas, scram};

const NO_JWT: LoginFailure = LoginFailure::Invalid("the token is not a signed JWT");

/// The most bytes of a token's signature, algorithm and key id together. They are kept for a client while the keys are fetched.
const SEAL_BYTES_MAX: usize = 2048;

/// Checks the tokens of one listener.
pub(super) struct Validator {
    pub(super) keys: Arc<Keys>,
    expectations: Expectations,
}

/// A JSON Web Token whose signature is not checked yet (RFC 7515).
struct Jwt<'a> {
    header: Header,
    /// The claims, still encoded.
    claims: &'a str,
    /// The header and the claims as they were signed.
    signed: &'a str,
    signature: Vec<u8>,
}

/// The fields of a token's header that count. Those with which a token brings or names its own keys do not.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that the reader must understand.
    crit: Option<IgnoredAny>,
}

impl Validator {
    pub(super) fn new(settings: Settings<'_>, options: &jaas::Options) -> Result<Validator, Error> {
        Ok(Validator { keys: Arc::new(Keys::new(settings, options)?), expectations: Expectations::new(settings)? })
    }

    /// Checks a client's message. Its extensions (KIP-342) are ignored.
    pub(super) async fn check(&self, message: &str, clock: &dyn Clock) -> Result<Identity, LoginFailure> {
        let (acts_for, fields) = scram::split_header(message)?;
        let auth = fields.split('\x01').find_map(|field| field.strip_prefix("auth=")?.split_once(' '));
        let (_, token) =
            auth.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).ok_or(LoginFailure::MALFORMED)?;
        let identity = self.check_token(token, clock).await?;
        if acts_for.is_some_and(|other| other != identity.principal.name()) {
            return Err(LoginFailure::ACTS_FOR_OTHER);
        }
        Ok(identity)
    }

    /// Checks a token's signature and claims.
    pub(super) async fn check_token(&self, token: &str, clock: &dyn Clock) -> Result<Identity, LoginFailure> {
        let token = Jwt::parse(token.trim()).ok_or(NO_JWT)?;
        self.keys.verify(&token).await?;
        self.expectations.check(&token.claims().ok_or(NO_JWT)?, clock.wall())
    }
}

impl Jwt<'_> {
    fn parse(text: &str) -> Option<Jwt<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let (header, signature): (Header, _) = (serde_json::from_slice(&decode(header)?).ok()?, decode(signature)?);
        let seal_bytes = signature.len() + header.alg.len() + header.kid.as_ref().map_or(0, String::len);
        let is_readable = header.crit.is_none() && !signature.is_empty() && seal_bytes <= SEAL_BYTES_MAX;
        is_readable.then_some(Jwt { header, claims, signed, signature })
    }

    fn claims(&self) -> Option<serde_json::Value> {
        plain_json::parse(&decode(self.claims)?).ok()
    }
}

fn decode(base64: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(base64.trim_end_matches('=')).ok()
}

pub(super) fn url_encoded(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") }).collect()
}
