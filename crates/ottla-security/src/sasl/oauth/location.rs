//! [`Location`]: a URL from which keys or tokens are read, by HTTPS, by HTTP or from a file.
//!
//! Only a node's or a client's own settings name one, never a request or a token. Redirections are not followed.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use ottla_base::Lane;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{offload, timer};

use crate::sasl::{Error, Seams, Settings, jaas, read_text};
use crate::tls;

/// The longest time of one request, with its connection.
pub(super) const REQUEST_MAX: Duration = Duration::from_secs(10);

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The place that a URL names.
pub(super) enum Location {
    File(String),
    Web(Box<Page>),
}

/// A page of a web server.
pub(super) struct Page {
    uri: Uri,
    endpoint: Endpoint,
    tls: Option<tls::Connector>,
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
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let authority = uri.authority().filter(|it| !it.as_str().contains('@')).ok_or_else(invalid)?;
        let (port, tls) = match uri.scheme_str() {
            Some("http") => (80, None),
            Some("https") => {
                let of_librdkafka = settings.get("https.ca.location").map(|it| ("ssl.ca.location".into(), it.into()));
                let tls = tls::Connector::of_client(&options.clone().into_iter().chain(of_librdkafka).collect());
                (443, Some(tls.map_err(|error| Error(format!("{name}: {error}")))?))
            }
            _ => return Err(invalid()),
        };
        let endpoint = Endpoint::new(authority.host().trim_matches(['[', ']']), authority.port_u16().unwrap_or(port));
        Ok(Some(Location::Web(Box::new(Page { uri, endpoint, tls }))))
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
            Location::Web(page) => match timer::timeout(REQUEST_MAX, page.read(&*seams.transport, form)).await {
                Ok(read) => read.map_err(|error| error.to_string()),
                Err(_) => Err(format!("no response within {REQUEST_MAX:?}")),
            },
        }
    }
}

impl Page {
    async fn read(&self, transport: &dyn Transport, form: Option<&Form>) -> Result<String, Failure> {
        let mut stream = transport.connect(&self.endpoint).await?;
        if let Some(tls) = &self.tls {
            stream = tls.connect(stream, &self.endpoint.host).await?;
        }
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let request = self.request(form)?;
        let exchange = async {
            let response = sender.send_request(request).await?;
            if !response.status().is_success() {
                return Err(Failure::from(format!("the response is {}", response.status())));
            }
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
            Ok(String::from_utf8(body.to_bytes().into())?)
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

    fn request(&self, form: Option<&Form>) -> hyper::http::Result<Request<Full<Bytes>>> {
        let request = Request::get(self.uri.path_and_query().map_or("/", |path| path.as_str()))
            .header(HOST, self.uri.authority().map_or("", |authority| authority.as_str()))
            .header(USER_AGENT, "ottla")
            .header(ACCEPT, "application/json");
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
            Location::Web(page) => write!(f, "{}{}", page.endpoint, page.uri.path()),
        }
    }
}
