//! [`Location`]: a URL from which keys or tokens are read, by HTTPS, by HTTP or from a file.
//!
//! Only a node's or a client's own settings name one, never a request or a token. From there a few redirects are followed
//! for keys, and none from HTTPS to HTTP.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use ottla_base::Lane;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{offload, timer};

use super::proxy::{Proxies, Proxy};
use crate::sasl::{Error, Seams, Settings, jaas, read_text};
use crate::tls;

/// The longest time of one request, with its connections and redirects.
pub(super) const REQUEST_MAX: Duration = Duration::from_secs(10);

/// The parts of that time for a proxy, and for the attempt without it. They leave a moment, so that the error tells of both.
const PROXY_MAX: Duration = Duration::from_secs(5);
const DIRECT_MAX: Duration = Duration::from_secs(4);

/// The most redirects of one request.
const REDIRECTS_MAX: usize = 5;

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The place that a URL names.
pub(super) enum Location {
    File(String),
    Web(Box<Web>),
}

/// A page, and the means to reach it and the pages that it redirects to.
pub(super) struct Web {
    page: Page,
    /// An error counts when HTTPS is needed.
    tls: Result<tls::Connector, tls::Error>,
    pub(super) proxies: Proxies,
}

/// A page of a web server.
#[derive(Clone)]
struct Page {
    uri: Uri,
    endpoint: Endpoint,
    is_https: bool,
}

/// The response to a request that has not failed.
enum Response {
    Content(String),
    /// The value of `Location`.
    Redirect(String),
}

/// The content of a POST.
pub(super) struct Form {
    pub(super) authorization: String,
    pub(super) body: String,
}

impl Location {
    /// The location in the setting `name`, if that is set. As in Kafka, the `ssl.` settings for HTTPS are among the JAAS `options`.
    pub(super) fn new(settings: Settings<'_>, name: &str, options: &jaas::Options) -> Result<Option<Location>, Error> {
        let Some(url) = settings.get(name) else { return Ok(None) };
        if let Some(path) = url.strip_prefix("file://").or_else(|| url.strip_prefix("file:")) {
            return Ok(Some(Location::File(path.replace("%20", " "))));
        }
        let invalid =
            || Error(format!("{name} must be a URL that begins with https://, http:// or file:, without a user"));
        let page = Page::parse(url).ok_or_else(invalid)?;
        let of_librdkafka = settings.get("https.ca.location").map(|it| ("ssl.ca.location".into(), it.into()));
        let tls = tls::Connector::of_client(&options.clone().into_iter().chain(of_librdkafka).collect());
        if let Some(error) = tls.as_ref().err().filter(|_| page.is_https) {
            return Err(Error(format!("{name}: {error}")));
        }
        Ok(Some(Location::Web(Box::new(Web { page, tls, proxies: Proxies::of_process() }))))
    }

    /// The path, if this is a file.
    pub(super) fn path(&self) -> Option<&str> {
        match self {
            Location::File(path) => Some(path),
            Location::Web(_) => None,
        }
    }

    /// Reads the file or the page, which is sent `form` if there is one.
    pub(super) async fn read(&self, seams: &Seams, form: Option<&Form>) -> Result<String, String> {
        match self {
            Location::File(path) => {
                let path = path.clone();
                offload(&*seams.workers, Lane::ColdRead, move || read_text(&path)).await
            }
            Location::Web(web) => match timer::timeout(REQUEST_MAX, web.read(&*seams.transport, form)).await {
                Ok(read) => read.map_err(|error| error.to_string()),
                Err(_) => Err(format!("no response within {REQUEST_MAX:?}")),
            },
        }
    }
}

impl Web {
    async fn read(&self, transport: &dyn Transport, form: Option<&Form>) -> Result<String, Failure> {
        let mut page = self.page.clone();
        for _ in 0..=REDIRECTS_MAX {
            match self.ask(transport, &page, form).await? {
                Response::Content(text) => return Ok(text),
                Response::Redirect(target) => page = page.redirect(&target)?,
            }
        }
        Err(format!("there are more than {REDIRECTS_MAX} redirects").into())
    }

    /// Asks through the proxy, if there is one, and else or after its failure directly. The environment of a container often names a proxy
    /// that is meant for other programs, and cannot reach a provider next door.
    async fn ask(&self, transport: &dyn Transport, page: &Page, form: Option<&Form>) -> Result<Response, Failure> {
        // Without a tunnel, the proxy would read the secret of a form.
        let proxy = self.proxies.find(&page.uri, &page.endpoint.host).filter(|_| page.is_https || form.is_none());
        let Some(proxy) = proxy else { return self.exchange(transport, page, None, form).await };
        let of_proxy = match timer::timeout(PROXY_MAX, self.exchange(transport, page, Some(&proxy), form)).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {PROXY_MAX:?}"),
        };
        let direct = timer::timeout(DIRECT_MAX, self.exchange(transport, page, None, form)).await;
        let direct = direct.unwrap_or_else(|_| Err(format!("no response within {DIRECT_MAX:?}").into()));
        direct.map_err(|error| format!("through the proxy {}: {of_proxy}; without it: {error}", proxy.endpoint).into())
    }

    async fn exchange(
        &self,
        transport: &dyn Transport,
        page: &Page,
        proxy: Option<&Proxy>,
        form: Option<&Form>,
    ) -> Result<Response, Failure> {
        let mut stream = transport.connect(proxy.map_or(&page.endpoint, |proxy| &proxy.endpoint)).await?;
        if page.is_https {
            if let Some(proxy) = proxy {
                proxy.open_tunnel(&mut *stream, &page.endpoint).await?;
            }
            stream = self.tls.clone()?.connect(stream, &page.endpoint.host).await?;
        }
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let request = page.request(proxy.filter(|_| !page.is_https), form)?;
        let exchange = async {
            let response = sender.send_request(request).await?;
            // A form is not sent on, because its secret is for this server alone.
            let is_redirect = matches!(response.status().as_u16(), 301..=303 | 307 | 308) && form.is_none();
            if let Some(target) = response.headers().get(LOCATION).filter(|_| is_redirect) {
                return Ok(Response::Redirect(target.to_str()?.to_owned()));
            }
            if !response.status().is_success() {
                return Err(Failure::from(format!("the response is {}", response.status())));
            }
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
            Ok(Response::Content(String::from_utf8(body.to_bytes().into())?))
        };
        // The connection moves the bytes. The exchange hears of its errors, and may have more to read after its end.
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
    fn request(&self, proxy: Option<&Proxy>, form: Option<&Form>) -> hyper::http::Result<Request<Full<Bytes>>> {
        let request = match proxy {
            Some(Proxy { authorization: Some(value), .. }) => {
                Request::get(&self.uri).header(PROXY_AUTHORIZATION, value)
            }
            Some(_) => Request::get(&self.uri),
            None => Request::get(self.uri.path_and_query().map_or("/", |path| path.as_str())),
        };
        let request =
            request.header(HOST, self.authority()).header(USER_AGENT, "ottla").header(ACCEPT, "application/json");
        let Some(Form { authorization, body }) = form else { return request.body(Full::default()) };
        request
            .method(Method::POST)
            .header(AUTHORIZATION, authorization)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(body.clone().into())
    }
}

/// Leaves out the query, which may have a secret.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::File(path) => f.write_str(path),
            Location::Web(web) => write!(f, "{}{}", web.page.endpoint, web.page.uri.path()),
        }
    }
}
