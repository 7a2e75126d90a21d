//! [`Relay`]: sends the HTTP requests that a library has built and signed, each on a connection of its own.

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Body;
use hyper::header::{HOST, HeaderValue, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ottla_net::timer;
use ottla_net::transport::Transport;

use super::proxy::Proxies;
use super::{Failure, PROXY_MAX, Page, REQUEST_MAX, while_driving};
use crate::tls;

/// The largest body of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The most memory that a response's `Content-Length` alone reserves.
const RESERVED_BYTES_MAX: u64 = 64 << 20;

/// A client of HTTPS and HTTP that follows no redirect.
pub struct Relay {
    tls: Result<tls::Connector, tls::Error>,
    proxies: Proxies,
}

impl Relay {
    /// An error in `tls` counts when HTTPS is needed.
    pub fn new(tls: Result<tls::Connector, tls::Error>) -> Relay {
        Relay { tls, proxies: Proxies::of_process() }
    }

    /// Sends `request`, and reads the whole response. Only connecting has a deadline: the caller sets one for the rest.
    pub async fn send<B>(&self, transport: &dyn Transport, mut request: Request<B>) -> Result<Response<Bytes>, Failure>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync> + 'static,
    {
        let page = Page::parse(&request.uri().to_string()).ok_or("the address is not an HTTPS or HTTP URL")?;
        *request.uri_mut() = page.uri.path_and_query().map_or("/", |path| path.as_str()).parse()?;
        request.headers_mut().entry(HOST).or_insert(page.authority().parse()?);
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("ottla"));

        // Without a tunnel, the proxy would read the request. One that fails may be meant for other programs.
        let mut stream = None;
        if let Some(proxy) = self.proxies.find(&page.uri, &page.endpoint.host).filter(|_| page.is_https) {
            let tunnel = timer::timeout(PROXY_MAX, page.connect(transport, Some(&proxy), &self.tls)).await;
            stream = tunnel.ok().and_then(Result::ok);
        }
        let stream = match stream {
            Some(stream) => stream,
            None => {
                let direct = timer::timeout(REQUEST_MAX, page.connect(transport, None, &self.tls)).await;
                let direct = direct.unwrap_or_else(|_| Err(format!("no response within {REQUEST_MAX:?}").into()));
                direct.map_err(|error| format!("connect to {}: {error}", page.endpoint))?
            }
        };

        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let exchange = async {
            let (head, mut frames) = sender.send_request(request).await?.into_parts();
            let mut body = Vec::with_capacity(frames.size_hint().lower().min(RESERVED_BYTES_MAX) as usize);
            while let Some(frame) = frames.frame().await {
                body.extend_from_slice(&frame?.into_data().unwrap_or_default());
                if body.len() > RESPONSE_BYTES_MAX {
                    return Err("the response is too long".into());
                }
            }
            Ok(Response::from_parts(head, body.into()))
        };
        while_driving(connection, exchange).await
    }
}
