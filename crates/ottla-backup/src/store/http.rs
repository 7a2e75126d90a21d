//! [`Connector`]: carries the requests of `object_store` over the node's transport and TLS.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ottla_net::transport::Transport;
use ottla_security::tls;
use ottla_security::web::Relay;

#[derive(Clone)]
pub(super) struct Connector {
    relay: Arc<Relay>,
    transport: Arc<dyn Transport>,
}

impl Connector {
    /// Reads the trusted authorities, and so blocks.
    pub(super) fn new(transport: Arc<dyn Transport>, ca_location: Option<&str>) -> Connector {
        let tls = tls::Connector::of_client(&ca_location.map(|path| ("ssl.ca.location", path)).into_iter().collect());
        Connector { relay: Arc::new(Relay::new(tls)), transport }
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.relay.send(&*self.transport, request).await;
        Ok(response.map_err(|error| HttpError::new_boxed(HttpErrorKind::Unknown, error))?.map(Into::into))
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}
