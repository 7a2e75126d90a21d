//! [`Discovery`]: finds the addresses of a provider from its issuer (OpenID Connect Discovery 1.0).

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Lane;
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use ottla_protocol::plain_json;
use ottla_settings::Properties;
use serde_json::Value;
use tokio::sync::Mutex;

use super::Failure;
use crate::sasl::Seams;
use crate::tls;
use crate::web::{Request, Web};

/// The time for which an outcome is reused, because anybody can begin a login.
const MEMORY: Duration = Duration::from_secs(3);

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The way to a provider's [`Endpoints`]. It is asked only when somebody logs in.
pub(super) struct Discovery {
    issuer: String,
    ca_location: Option<String>,
    /// The last outcome with its expiry. Callers take turns, so that the provider gets one request for all of them.
    last: Mutex<Option<(Instant, Outcome)>>,
}

/// The addresses, or why the provider gave none.
type Outcome = Result<Arc<Endpoints>, String>;

/// The addresses of a provider.
pub(super) struct Endpoints {
    /// As its tokens spell it.
    pub(super) issuer: String,
    pub(super) authorization: String,
    pub(super) token: String,
    pub(super) keys: String,
    pub(super) user_info: Option<String>,
    /// False if it takes a client's secret only in the form.
    pub(super) takes_basic: bool,
    tls: Result<tls::Connector, tls::Error>,
}

impl Discovery {
    pub(super) fn new(issuer: String, ca_location: Option<String>) -> Discovery {
        Discovery { issuer, ca_location, last: Mutex::default() }
    }

    pub(super) async fn endpoints(&self, seams: &Seams) -> Result<Arc<Endpoints>, Failure> {
        let mut last = self.last.lock().await;
        if let Some((_, outcome)) = last.as_ref().filter(|(expires_at, _)| timer::now() < *expires_at) {
            return outcome.clone().map_err(Failure::Provider);
        }

        let outcome = self.fetch(seams).await.map(Arc::new);
        *last = Some((timer::now() + MEMORY, outcome.clone()));
        outcome.map_err(Failure::Provider)
    }

    async fn fetch(&self, seams: &Seams) -> Result<Endpoints, String> {
        let properties =
            Properties::from_iter(self.ca_location.clone().map(|path| ("ssl.ca.location".to_owned(), path)));
        let tls = offload(&*seams.workers, Lane::ColdRead, move || tls::Connector::of_client(&properties)).await;

        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let document = ask(seams, &tls, &url, Request::default()).await?;
        Endpoints::new(&self.issuer, &document, tls)
    }
}

impl Endpoints {
    fn new(issuer: &str, document: &Value, tls: Result<tls::Connector, tls::Error>) -> Result<Endpoints, String> {
        let named = document["issuer"].as_str().unwrap_or_default();
        if named.trim_end_matches('/') != issuer.trim_end_matches('/') {
            return Err(format!("it calls itself {named:.200}, and console.oidc.issuer.url is {issuer}"));
        }

        let url = |name: &str| {
            let is_protected = |url: &&str| {
                url.starts_with("https://") || (url.starts_with("http://") && issuer.starts_with("http://"))
            };
            let url =
                document[name].as_str().filter(is_protected).filter(|url| url.bytes().all(|it| it.is_ascii_graphic()));
            url.map(str::to_owned).ok_or_else(|| format!("its discovery document has no {name} with HTTPS"))
        };
        let methods = document["token_endpoint_auth_methods_supported"].as_array();

        Ok(Endpoints {
            issuer: named.to_owned(),
            authorization: url("authorization_endpoint")?,
            token: url("token_endpoint")?,
            keys: url("jwks_uri")?,
            user_info: url("userinfo_endpoint").ok(),
            takes_basic: methods.is_none_or(|methods| methods.iter().any(|it| it == "client_secret_basic")),
            tls,
        })
    }

    /// The JSON with which `url`, one of these, responds to `request`.
    pub(super) async fn ask(&self, seams: &Seams, url: &str, request: Request<'_>) -> Result<Value, Failure> {
        ask(seams, &self.tls, url, request).await.map_err(Failure::Provider)
    }
}

async fn ask(
    seams: &Seams,
    tls: &Result<tls::Connector, tls::Error>,
    url: &str,
    request: Request<'_>,
) -> Result<Value, String> {
    let web = Web::new(url, tls.clone()).ok_or("it names an invalid URL")?;
    let request = Request { response_bytes_max: RESPONSE_BYTES_MAX, ..request };

    // TLS advises the trust store of Kafka's connections, which does not count here.
    let explain =
        |error: String| format!("{web}: {}", error.replace("ssl.truststore.location", "console.oidc.ssl.ca.location"));
    let response = web.send(&*seams.transport, &request).await.map_err(explain)?;
    let json = plain_json::parse(response.body.as_bytes()).ok().filter(Value::is_object);
    json.ok_or_else(|| format!("{web}: the response, with status {}, is not a JSON object", response.status))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sasl::oauth::tests::stand_in::StandIn;

    #[tokio::test(start_paused = true)]
    async fn an_unknown_ca_names_the_consoles_setting() {
        let [provider, other] = ["provider", "other"].map(|name| StandIn::start(name, |_| (200, Value::Null)));
        let discovery = Discovery::new("https://provider".to_owned(), Some(other.ca.path().display().to_string()));

        let error = discovery.fetch(&provider.seams).await.err().unwrap();

        assert!(error.ends_with("(console.oidc.ssl.ca.location)"), "{error}");
    }
}
