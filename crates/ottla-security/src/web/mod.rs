//! [`Web`]: a small client of HTTPS and HTTP, for identity providers and other schema registries.
//!
//! A few redirects are followed, but none from HTTPS to HTTP, and none with a secret. `proxy.rs` finds the proxy.
//! `relay.rs` sends the requests of a library, over the streams of `watched.rs`.

pub(crate) mod proxy;
mod relay;
mod watched;

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Method, Request as Message, Uri};
use hyper_util::rt::TokioIo;
use ottla_net::timer;
use ottla_net::transport::{Endpoint, Stream, Transport};

use self::proxy::{Proxies, Proxy};
pub use self::relay::Relay;
use crate::tls;

/// The longest time of one request, with its connections and redirects.
pub(crate) const REQUEST_MAX: Duration = Duration::from_secs(10);

/// The parts of that time for a proxy, and for the attempt without it. They leave a moment, so that the error tells of both.
const PROXY_MAX: Duration = Duration::from_secs(5);
const DIRECT_MAX: Duration = Duration::from_secs(4);

/// The accepted responses. Kubernetes serves its keys only as the second type (RFC 7517, section 8.5).
const MEDIA_TYPES: &str = "application/json, application/jwk-set+json";

/// The most redirects of one request.
const REDIRECTS_MAX: usize = 5;

/// The most bytes of a request that wait in the kernel. It would take megabytes at once, and so hide the progress on a slow link.
const UNSENT_BYTES_MAX: u32 = 256 << 10;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A page, and the means to reach it, the pages below it, and those that they redirect to.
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
        match timer::timeout(REQUEST_MAX, self.follow(transport, request)).await {
            Ok(response) => response.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response within {REQUEST_MAX:?}")),
        }
    }

    async fn follow(&self, transport: &dyn Transport, request: &Request<'_>) -> Result<Response, Failure> {
        let mut page = self.page.join(request.path).ok_or("the URL is invalid or too long")?;
        for _ in 0..=REDIRECTS_MAX {
            match self.ask(transport, &page, request).await? {
                Outcome::Response(response) => return Ok(response),
                Outcome::Redirect(target) => page = page.redirect(&target)?,
            }
        }
        Err(format!("there are more than {REDIRECTS_MAX} redirects").into())
    }

    /// Asks through the proxy, if there is one, and else or after its failure directly. The environment of a container often names a proxy
    /// that is meant for other programs, and cannot reach a provider next door.
    async fn ask(&self, transport: &dyn Transport, page: &Page, request: &Request<'_>) -> Result<Outcome, Failure> {
        // Without a tunnel, the proxy would read the secret.
        let proxy =
            self.proxies.find(&page.uri, &page.endpoint.host).filter(|_| page.is_https || !request.has_secret());
        let Some(proxy) = proxy else { return self.exchange(transport, page, None, request).await };
        let of_proxy = match timer::timeout(PROXY_MAX, self.exchange(transport, page, Some(&proxy), request)).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {PROXY_MAX:?}"),
        };
        let direct = timer::timeout(DIRECT_MAX, self.exchange(transport, page, None, request)).await;
        let direct = direct.unwrap_or_else(|_| Err(format!("no response within {DIRECT_MAX:?}").into()));
        direct.map_err(|error| format!("through the proxy {}: {of_proxy}; without it: {error}", proxy.endpoint).into())
    }

    async fn exchange(
        &self,
        transport: &dyn Transport,
        page: &Page,
        proxy: Option<&Proxy>,
        request: &Request<'_>,
    ) -> Result<Outcome, Failure> {
        let stream = page.connect(transport, proxy, &self.tls).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let message = page.request(proxy.filter(|_| !page.is_https), request)?;
        let exchange = async {
            let response = sender.send_request(message).await?;
            // A secret is not sent on, because it is for this server alone.
            let is_redirect = matches!(response.status().as_u16(), 301..=303 | 307 | 308) && !request.has_secret();
            if let Some(target) = response.headers().get(LOCATION).filter(|_| is_redirect) {
                return Ok(Outcome::Redirect(target.to_str()?.to_owned()));
            }
            let status = response.status().as_u16();
            if !response.status().is_success() && !request.expected_errors.contains(&status) {
                return Err(Failure::from(format!("the response is {}", response.status())));
            }
            let body = Limited::new(response.into_body(), request.response_bytes_max).collect().await?;
            Ok(Outcome::Response(Response { status, body: String::from_utf8(body.to_bytes().into())? }))
        };
        while_driving(connection, exchange).await
    }
}

/// The connection moves the bytes. The exchange hears of its errors, and may have more to read after its end.
async fn while_driving<T>(connection: impl Future, exchange: impl Future<Output = T>) -> T {
    let driving = async {
        let _ = connection.await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        read = exchange => read,
        never = driving => never,
    }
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

    async fn connect(
        &self,
        transport: &dyn Transport,
        proxy: Option<&Proxy>,
        tls: &Result<tls::Connector, tls::Error>,
    ) -> Result<Box<dyn Stream>, Failure> {
        let mut stream = transport.connect(proxy.map_or(&self.endpoint, |proxy| &proxy.endpoint)).await?;
        // Where the system does not have this limit, the kernel holds more.
        let _ = stream.limit_unsent(UNSENT_BYTES_MAX);

        if self.is_https {
            if let Some(proxy) = proxy {
                proxy.open_tunnel(&mut *stream, &self.endpoint).await?;
            }
            stream = tls.clone()?.connect(stream, &self.endpoint.host).await?;
        }
        Ok(stream)
    }

    /// The page at `path` below this one.
    fn join(&self, path: &str) -> Option<Page> {
        match path {
            "" => Some(self.clone()),
            _ => Page::parse(&format!("{}{path}", self.uri.to_string().trim_end_matches('/'))),
        }
    }

    /// The page that `target` names, which may be relative to this one (RFC 3986, 5.2).
    fn redirect(&self, target: &str) -> Result<Page, &'static str> {
        let (scheme, authority, path) = (self.uri.scheme_str().unwrap_or_default(), self.authority(), self.uri.path());
        let has_scheme = target.split(['/', '?', '#']).next().is_some_and(|first| first.contains(':'));
        let url = match target.as_bytes() {
            _ if has_scheme => target.to_owned(),
            [b'/', b'/', ..] => format!("{scheme}:{target}"),
            [b'/', ..] => format!("{scheme}://{authority}{target}"),
            [b'?', ..] => format!("{scheme}://{authority}{path}{target}"),
            _ => format!("{scheme}://{authority}{}/{target}", path.rsplit_once('/').unwrap_or_default().0),
        };
        let next = Page::parse(&url).ok_or("it redirects to a location that is not an HTTPS or HTTP URL")?;
        if self.is_https && !next.is_https {
            return Err("it redirects from HTTPS to HTTP, where anybody on the way could replace the keys");
        }
        Ok(next)
    }

    fn authority(&self) -> &str {
        self.uri.authority().map_or("", |authority| authority.as_str())
    }

    /// The request for this page. A `proxy` that reads it needs the whole URL.
    fn request(&self, proxy: Option<&Proxy>, request: &Request<'_>) -> hyper::http::Result<Message<Full<Bytes>>> {
        let mut message = match proxy {
            Some(Proxy { authorization: Some(value), .. }) => {
                Message::get(&self.uri).header(PROXY_AUTHORIZATION, value)
            }
            Some(_) => Message::get(&self.uri),
            None => Message::get(self.uri.path_and_query().map_or("/", |path| path.as_str())),
        };
        message = message.header(HOST, self.authority()).header(USER_AGENT, "ottla").header(ACCEPT, MEDIA_TYPES);
        for (name, value) in request.headers {
            message = message.header(*name, *value);
        }
        if let Some(authorization) = request.authorization {
            message = message.header(AUTHORIZATION, authorization);
        }
        let Some(form) = request.form else { return message.body(Full::default()) };
        message
            .method(Method::POST)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.to_owned().into())
    }
}

/// Leaves out the query, which may have a secret.
impl fmt::Display for Web {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.page.endpoint, self.page.uri.path())
    }
}
