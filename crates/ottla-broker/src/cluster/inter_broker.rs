//! [`InterBroker`]: opens this broker's connections to other brokers.
//!
//! `ottla-client` routes by Metadata requests and negotiates versions. A broker needs neither: it has the image, and every release serves
//! the versions that it sends.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::transport::Transport;
use ottla_net::{Client, ClientOptions, TaskScope};

use crate::{ClusterView, wire};

/// Connects to the inter-broker listeners of other brokers, authenticated as this node.
#[derive(Clone)]
pub struct InterBroker {
    pub(crate) cluster: ClusterView,
    pub(crate) transport: Arc<dyn Transport>,
    /// The scope of the connections' tasks.
    pub(crate) scope: TaskScope,
}

impl InterBroker {
    /// Connects to the broker `to`. `purpose` becomes part of the client id. Errors: the cause, for the log.
    pub async fn connect(&self, to: BrokerId, purpose: &str, timeout: Duration) -> Result<Client, String> {
        let endpoint = self.cluster.endpoint_of(to).ok_or("it has no inter-broker listener")?;
        let client_id = wire::text(format_args!("broker-{}-{purpose}", self.cluster.broker_id()));
        let options = ClientOptions { client_id, ..ClientOptions::default() };
        let connected = Client::connect(&*self.transport, &endpoint, options, timeout, &self.scope).await;
        connected.map_err(|error| error.to_string())
    }
}
