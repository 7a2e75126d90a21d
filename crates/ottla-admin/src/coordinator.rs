//! Finds the coordinator of a group or of a transactional id.

use ottla_client::{BrokerClient, Topics};
use ottla_net::transport::Endpoint;

use crate::{Admin, Result};

/// The broker that coordinates a group or a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coordinator {
    /// The broker's id; `None` if the metadata does not list its address.
    pub id: Option<i32>,
    /// The broker's address.
    pub endpoint: Endpoint,
}

impl Admin {
    /// Finds the current coordinator of `group`.
    pub async fn group_coordinator(&self, group: &str) -> Result<Coordinator> {
        let endpoint = self.cluster.coordinator(group, self.timeout()).await?;
        self.identify_coordinator(endpoint).await
    }

    /// Finds the current coordinator of `transactional_id`.
    pub async fn transaction_coordinator(&self, transactional_id: &str) -> Result<Coordinator> {
        let endpoint = self.cluster.transaction_coordinator(transactional_id, self.timeout()).await?;
        self.identify_coordinator(endpoint).await
    }

    pub(crate) async fn connect_to_group_coordinator(&self, group: &str) -> Result<BrokerClient> {
        let endpoint = self.cluster.coordinator(group, self.timeout()).await?;
        Ok(self.cluster.connection(&endpoint).await?)
    }

    pub(crate) async fn connect_to_transaction_coordinator(&self, transactional_id: &str) -> Result<BrokerClient> {
        let endpoint = self.cluster.transaction_coordinator(transactional_id, self.timeout()).await?;
        Ok(self.cluster.connection(&endpoint).await?)
    }

    async fn identify_coordinator(&self, endpoint: Endpoint) -> Result<Coordinator> {
        let brokers = self.metadata(Topics::None).await?.brokers;
        let broker = brokers
            .iter()
            .find(|broker| broker.host.as_str() == endpoint.host && broker.port == i32::from(endpoint.port));
        Ok(Coordinator { id: broker.map(|broker| broker.node_id.0), endpoint })
    }
}
