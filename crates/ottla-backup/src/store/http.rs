//! [`Connector`]: carries the requests of `object_store` over the node's transport and TLS.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use ottla_net::transport::Transport;
use ottla_security::tls;
use ottla_security::web::Relay;
use ottla_settings::{Bucket, BucketUrl};

use super::Progress;

/// The settings of Kafka's connections that errors of TLS name, and those of the bucket in their place.
const SETTINGS: [(&str, &str); 4] = [
    ("ssl.ca.location", "bucket.ca.location"),
    ("ssl.truststore.location", "bucket.ca.location"),
    (", also in advertised.listeners", " in bucket.endpoint"),
    ("the client's port and its security.protocol", "bucket.endpoint"),
];

#[derive(Clone, derive_more::Debug)]
#[debug("Connector")]
pub(super) struct Connector {
    relay: Arc<Relay<HttpRequestBody>>,
    transport: Arc<dyn Transport>,
}

/// The reason why `bucket.ca.location` is set and cannot be used. Waits for the disk.
pub fn ca_error(settings: &Bucket) -> Option<String> {
    let Ok(BucketUrl::Remote { .. }) = settings.url.parse() else { return None };
    let error = trusting(Some(settings.ca_location.as_deref()?)).err()?;
    Some(with_own_settings(&error))
}

impl Connector {
    /// Reads the trusted authorities, and so blocks.
    pub(super) fn new(transport: Arc<dyn Transport>, ca_location: Option<&str>) -> Connector {
        Connector { relay: Arc::new(Relay::new(trusting(ca_location))), transport }
    }
}

fn trusting(ca_location: Option<&str>) -> Result<tls::Connector, tls::Error> {
    tls::Connector::of_client(&ca_location.map(|path| ("ssl.ca.location", path)).into_iter().collect())
}

fn with_own_settings(error: &impl ToString) -> String {
    SETTINGS.iter().fold(error.to_string(), |message, (of_kafka, own)| message.replace(of_kafka, own))
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // Listings, deletions and requests for credentials have none.
        let progress = request.extensions().get::<Progress>().cloned().unwrap_or_default();

        match self.relay.send(&*self.transport, request, &|| progress.report()).await {
            Ok(response) => Ok(response.map(Into::into)),
            Err(error) => {
                Err(HttpError::new(HttpErrorKind::Unknown, io::Error::new(error.kind(), with_own_settings(&error))))
            }
        }
    }
}
