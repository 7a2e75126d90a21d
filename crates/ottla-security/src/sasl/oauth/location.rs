//! [`Location`]: a URL from which keys or tokens are read, by HTTPS, by HTTP or from a file.
//!
//! Only a node's or a client's own settings name one, never a request or a token. From there a few redirects are followed
//! for keys, and none from HTTPS to HTTP.

use ottla_base::Lane;
use ottla_net::offload;

use crate::sasl::{Error, Seams, Settings, jaas, read_text};
use crate::tls;
use crate::web::{Request, Web};

/// The longest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The place that a URL names.
#[derive(derive_more::Display)]
pub(super) enum Location {
    File(String),
    Web(Box<Web>),
}

/// The secret part of a request.
pub(super) struct Credentials {
    pub(super) authorization: String,
    /// The content of a POST.
    pub(super) form: Option<String>,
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
        let of_librdkafka = settings.get("https.ca.location").map(|it| ("ssl.ca.location".into(), it.into()));
        let tls = tls::Connector::of_client(&options.clone().into_iter().chain(of_librdkafka).collect());
        let web = Web::new(url, tls).ok_or_else(invalid)?;
        if let Some(error) = web.tls_error() {
            return Err(Error(format!("{name}: {error}")));
        }
        Ok(Some(Location::Web(Box::new(web))))
    }

    /// The path, if this is a file.
    pub(super) fn path(&self) -> Option<&str> {
        match self {
            Location::File(path) => Some(path),
            Location::Web(_) => None,
        }
    }

    /// Reads the file or the page, which is sent the `credentials` if there are any.
    pub(super) async fn read(&self, seams: &Seams, credentials: Option<&Credentials>) -> Result<String, String> {
        match self {
            Location::File(path) => {
                let path = path.clone();
                offload(&*seams.workers, Lane::ColdRead, move || read_text(&path)).await
            }
            Location::Web(web) => {
                let request = Request {
                    authorization: credentials.map(|it| it.authorization.as_str()),
                    form: credentials.and_then(|it| it.form.as_deref()),
                    response_bytes_max: RESPONSE_BYTES_MAX,
                    ..Request::default()
                };
                web.send(&*seams.transport, &request).await.map(|response| response.body)
            }
        }
    }
}
