//! [`Web`]: a small client of HTTPS and HTTP, for identity providers and other schema registries.
//!
//! A few redirects are followed, but none from HTTPS to HTTP, and none with a secret. `proxy.rs` finds the proxy.
//! `relay.rs` sends the requests of a library. Both use a `connection.rs`, over the stream of `watched.rs`.
//!
//! hyper speaks the protocol. A whole client, such as reqwest, would open its own sockets: past the dialer and the simulation, and
//! without `watched.rs`.

mod connection;
pub(crate) mod proxy;
mod relay;
mod watched;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION};
use hyper::{Method, Request as Message, Uri};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{Endpoint, Transport};
use url::Url;

use self::connection::Connection;
use self::proxy::{Proxies, Proxy};
pub use self::relay::Relay;
use crate::tls;

/// The longest time of one request, with its connections and redirects.
pub(crate) const REQUEST_MAX: Duration = Duration::from_secs(10);

/// The accepted responses. Kubernetes serves its keys only as the second type (RFC 7517, section 8.5).
const MEDIA_TYPES: &str = "application/json, application/jwk-set+json";

/// The most redirects of one request.
const REDIRECTS_MAX: usize = 5;

/// A page, and the means to reach it, the pages below it, and those that they redirect to.
#[derive(derive_more::Display)]
// Leaves out the query, which may have a secret.
#[display("{}{}", page.endpoint, page.uri.path())]
pub struct Web {
    page: Page,
    tls: Result<tls::Connector, tls::Error>,
    pub(crate) proxies: Proxies,
}

/// A GET, or the POST of a form.
#[derive(Default)]
pub struct Request<'a> {
    /// The path and query that follow the URL of the [`Web`], already encoded.
    pub path: &'a str,
    /// The value of `Authorization`.
    pub authorization: Option<&'a str>,
    /// Further headers.
    pub headers: &'a [(&'a str, &'a str)],
    /// The body of a POST.
    pub form: Option<&'a str>,
    /// The statuses that are returned like a success.
    pub expected_errors: &'a [u16],
    /// The longest body of the response, in bytes.
    pub response_bytes_max: usize,
}

/// The response to a [`Request`].
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: String,
}

/// A page of a web server.
#[derive(Clone)]
struct Page {
    uri: Uri,
    endpoint: Endpoint,
    is_https: bool,
}

/// The end of an exchange that has not failed.
enum Outcome {
    Response(Response),
    /// The value of `Location`.
    Redirect(String),
}

impl Request<'_> {
    fn has_secret(&self) -> bool {
        self.authorization.is_some() || self.form.is_some()
    }

    fn message(&self, page: &Page) -> hyper::http::Result<Message<Full<Bytes>>> {
        let mut message = Message::get(&page.uri).header(ACCEPT, MEDIA_TYPES);
        for (name, value) in self.headers {
            message = message.header(*name, *value);
        }
        if let Some(authorization) = self.authorization {
            message = message.header(AUTHORIZATION, authorization);
        }
        let Some(form) = self.form else { return message.body(Full::default()) };
        message
            .method(Method::POST)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.to_owned().into())
    }
}

impl Web {
    /// `None` unless `url` is one of HTTPS or HTTP without a user. An error in `tls` counts when HTTPS is needed.
    pub fn new(url: &str, tls: Result<tls::Connector, tls::Error>) -> Option<Web> {
        Some(Web { page: Page::parse(url)?, tls, proxies: Proxies::of_process() })
    }

    /// The reason that HTTPS is needed and cannot be used.
    pub fn tls_error(&self) -> Option<&tls::Error> {
        self.tls.as_ref().err().filter(|_| self.page.is_https)
    }

    /// Sends `request`, on a connection of its own. Errors: there is no response in time, or its status is unexpected.
    pub async fn send(&self, transport: &dyn Transport, request: &Request<'_>) -> Result<Response, String> {
        let began_at = timer::now();
        let mut page = self.page.join(request.path).ok_or("the URL is invalid or too long")?;
        for _ in 0..=REDIRECTS_MAX {
            // Without a tunnel, the proxy would read the secret.
            let may_use_proxy = page.is_https || !request.has_secret();
            let proxy = self.proxies.find(&page.uri, &page.endpoint.host).filter(|_| may_use_proxy);

            let exchange = self.exchange(transport, &page, proxy.as_ref(), request);
            let outcome = within_request_max(began_at, proxy.as_ref(), exchange).await;
            match outcome.map_err(|error| error.to_string())? {
                Outcome::Response(response) => return Ok(response),
                Outcome::Redirect(target) => page = page.redirect(&target)?,
            }
        }
        Err(format!("there are more than {REDIRECTS_MAX} redirects"))
    }

    async fn exchange(
        &self,
        transport: &dyn Transport,
        page: &Page,
        proxy: Option<&Proxy>,
        request: &Request<'_>,
    ) -> io::Result<Outcome> {
        let message = request.message(page).map_err(io::Error::other)?;
        let mut connection = Connection::open(transport, page, proxy, &self.tls).await?;
        let (head, body) = connection.send(message, &|| ()).await?.into_parts();

        // A secret is not sent on, because it is for this server alone.
        let status = head.status.as_u16();
        let is_redirect = matches!(status, 301..=303 | 307 | 308) && !request.has_secret();
        if let Some(target) = head.headers.get(LOCATION).filter(|_| is_redirect) {
            return Ok(Outcome::Redirect(target.to_str().map_err(io::Error::other)?.to_owned()));
        }
        if !head.status.is_success() && !request.expected_errors.contains(&status) {
            return Err(io::Error::other(format!("the response is {}", head.status)));
        }

        let body = connection.read(body, request.response_bytes_max, &|| ()).await?;
        Ok(Outcome::Response(Response { status, body: String::from_utf8(body).map_err(io::Error::other)? }))
    }
}

/// Runs `work` until [`REQUEST_MAX`] after `began_at`. The error names the `proxy` that it goes through, which may be meant for other
/// programs.
async fn within_request_max<T>(
    began_at: Instant,
    proxy: Option<&Proxy>,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let late = |_| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response within {REQUEST_MAX:?}")));
    let outcome = timer::timeout(REQUEST_MAX.saturating_sub(began_at.elapsed()), work).await.unwrap_or_else(late);

    let Some(Proxy { endpoint, exemptions, .. }) = proxy else { return outcome };
    let route = format!("through the proxy {endpoint} (the host is not in {exemptions})");
    outcome.map_err(|error| io::Error::new(error.kind(), format!("{route}: {error}")))
}

impl Page {
    /// `None` unless `url` is one of HTTPS or HTTP without a user.
    fn parse(url: &str) -> Option<Page> {
        let uri: Uri = url.parse().ok()?;
        let authority = uri.authority().filter(|it| !it.as_str().contains('@'))?;
        let (port, is_https) = match uri.scheme_str()? {
            "http" => (80, false),
            "https" => (443, true),
            _ => return None,
        };
        let endpoint = Endpoint::new(authority.host().trim_matches(['[', ']']), authority.port_u16().unwrap_or(port));
        Some(Page { uri, endpoint, is_https })
    }

    /// The page at `path` below this one.
    fn join(&self, path: &str) -> Option<Page> {
        match path {
            "" => Some(self.clone()),
            _ => Page::parse(&format!("{}{path}", self.uri.to_string().trim_end_matches('/'))),
        }
    }

    /// The page that `target` names, which may be relative to this one.
    fn redirect(&self, target: &str) -> Result<Page, &'static str> {
        let url = Url::parse(&self.uri.to_string()).and_then(|url| url.join(target));
        let next = url.ok().and_then(|url| Page::parse(url.as_str()));
        let next = next.ok_or("it redirects to a location that is not an HTTPS or HTTP URL")?;
        if self.is_https && !next.is_https {
            return Err("it redirects from HTTPS to HTTP, where anybody on the way could replace the keys");
        }
        Ok(next)
    }
}
