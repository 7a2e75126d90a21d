//! [`Tokens`]: the tokens of a client, from a file or from an identity provider in exchange for a secret (RFC 6749, section 4.4).

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_base::Timestamp;
use ottla_net::timer;
use ottla_net::transport::BoxFuture;
use ottla_protocol::plain_json;
use tokio::sync::Mutex;

use super::location::{Credentials, Location};
use super::{Jwt, claims, url_encoded};
use crate::sasl::{Error, Seams, Settings, jaas};
use crate::web::REQUEST_MAX;

const URL_SETTING: &str = "sasl.oauthbearer.token.endpoint.url";

/// The longest wait for a new token while the old one is still valid. The heartbeats of a node wait behind it.
const RENEWAL_WAIT_MAX: Duration = Duration::from_millis(250);

/// The tokens of one client, which its connections share.
pub(in crate::sasl) struct Tokens {
    source: Arc<Source>,
    /// The extensions (KIP-342), as the message has them.
    extensions: String,
    current: parking_lot::Mutex<Option<Token>>,
    /// The request for the next token. It outlasts a caller that gives up, so that a slow provider still gets to answer.
    request: Mutex<Option<Request>>,
}

struct Request {
    began_at: timer::Instant,
    response: BoxFuture<Result<Token, String>>,
}

struct Source {
    location: Location,
    /// `None` for a file.
    credentials: Option<Credentials>,
}

#[derive(Clone)]
struct Token {
    text: String,
    renew_at: Timestamp,
    expires_at: Timestamp,
}

impl Tokens {
    /// Reads the names of Java's client and of librdkafka.
    pub(in crate::sasl) fn new(settings: Settings<'_>, options: &jaas::Options) -> Result<Tokens, Error> {
        let missing = || Error(format!("set {URL_SETTING} to the identity provider, or to file:PATH with a token"));
        let location = Location::new(settings, URL_SETTING, options)?.ok_or_else(missing)?;
        let credentials = location.path().is_none().then(|| credentials(settings, options)).transpose()?;
        let of_java =
            options.iter().filter_map(|(name, it)| Some(format!("{}={it}", name.strip_prefix("extension_")?)));
        let extensions = of_java.chain(settings.list("sasl.oauthbearer.extensions")).map(|it| it + "\x01").collect();
        let source = Arc::new(Source { location, credentials });
        Ok(Tokens { source, extensions, current: Default::default(), request: Mutex::default() })
    }

    /// The client's message, with a valid token.
    pub(in crate::sasl) async fn message(&self, seams: &Seams) -> Result<String, String> {
        let valid = self.current.lock().clone().filter(|token| seams.clock.wall() < token.expires_at);
        let token = match valid {
            Some(old) => {
                timer::timeout(RENEWAL_WAIT_MAX, self.fresh(seams)).await.ok().and_then(Result::ok).unwrap_or(old)
            }
            None => {
                self.fresh(seams).await.map_err(|error| format!("no token from {}: {error}", self.source.location))?
            }
        };
        Ok(format!("n,,\x01auth=Bearer {}\x01{}\x01", token.text, self.extensions))
    }

    /// A token in the first half of its life. Callers take turns, so that the provider gets one request for all of them.
    async fn fresh(&self, seams: &Seams) -> Result<Token, String> {
        let mut request = self.request.lock().await;
        if let Some(token) = self.current.lock().clone().filter(|token| seams.clock.wall() < token.renew_at) {
            return Ok(token);
        }
        // A request that nobody has taken up in time would only end in a timeout.
        request.take_if(|request| request.began_at + REQUEST_MAX <= timer::now());
        let begin = || Request { began_at: timer::now(), response: Box::pin(self.source.clone().fetch(seams.clone())) };
        let fetched = request.get_or_insert_with(begin).response.as_mut().await;
        *request = None;
        Ok(self.current.lock().insert(fetched?).clone())
    }
}

impl Source {
    async fn fetch(self: Arc<Source>, seams: Seams) -> Result<Token, String> {
        let mut text = self.location.read(&seams, self.credentials.as_ref()).await?.trim().to_owned();
        if self.credentials.is_some() {
            let response = plain_json::parse(text.as_bytes()).unwrap_or_default();
            text = response["access_token"].as_str().ok_or("the response has no access_token")?.to_owned();
        }
        // A token that does not tell its end is used once.
        let now = seams.clock.wall();
        let expires_at = Jwt::parse(&text).and_then(|token| claims::time(&token.claims()?["exp"])).unwrap_or(now);
        Ok(Token { text, renew_at: Timestamp(now.0.midpoint(expires_at.0)), expires_at })
    }
}

fn credentials(settings: Settings<'_>, options: &jaas::Options) -> Result<Credentials, Error> {
    let setting = |name: &str| settings.get(&format!("sasl.oauthbearer.{name}"));
    let option = |name: &str| options.get(name).map(String::as_str);
    let is_encoded = setting("header.urlencode").is_some_and(|it| it.eq_ignore_ascii_case("true"));
    let credential = |name, in_jaas| {
        let value = setting(&format!("client.credentials.{name}")).or(setting(name)).or(option(in_jaas));
        let value = value.ok_or_else(|| Error(format!("set sasl.oauthbearer.client.credentials.{name}")))?;
        Ok(if is_encoded { url_encoded(value) } else { value.to_owned() })
    };
    let credentials =
        format!("{}:{}", credential("client.id", "clientId")?, credential("client.secret", "clientSecret")?);
    let scope = setting("scope").or(option("scope")).map(|scope| format!("&scope={}", url_encoded(scope)));
    Ok(Credentials {
        authorization: format!("Basic {}", BASE64_STANDARD.encode(credentials)),
        form: Some(format!("grant_type=client_credentials{}", scope.unwrap_or_default())),
    })
}
