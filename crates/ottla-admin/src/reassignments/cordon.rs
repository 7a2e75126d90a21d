//! Cordoned brokers, which get no new replicas (KIP-1066).

use futures_util::future::join_all;
use ottla_net::timer;

use super::{OPTIONAL_TIMEOUT, Topology};
use crate::configs::{Operation, Resource, Source};
use crate::{Admin, Result};

/// The dynamic broker config that cordons log directories. Deleting it uncordons the broker.
pub const CORDON_CONFIG: &str = "cordoned.log.dirs";

/// The value that cordons all log directories, and so the broker.
const ALL: &str = "*";

impl Admin {
    /// Fetches the topology for a plan. Finding the cordons takes one more request to each running broker.
    pub async fn topology_with_cordons(&self) -> Result<Topology> {
        let mut topology = self.topology().await?;
        let cordons = join_all(topology.running().into_iter().map(|id| self.is_cordoned(id))).await;
        let running = topology.brokers.values_mut().filter(|broker| broker.is_running);
        running.zip(cordons).for_each(|(broker, is_cordoned)| broker.is_cordoned = is_cordoned);
        Ok(topology)
    }

    /// Cordons a running broker. It keeps the replicas that it has.
    pub async fn cordon(&self, broker: i32) -> Result<()> {
        let operations = [(CORDON_CONFIG.to_owned(), Operation::Set(ALL.to_owned()))];
        self.alter_configs(&Resource::Broker(Some(broker)), &operations, false).await
    }

    async fn is_cordoned(&self, broker: i32) -> Option<bool> {
        let resource = Resource::Broker(Some(broker));
        let configs = timer::timeout(OPTIONAL_TIMEOUT, self.describe_configs(&resource)).await.ok()?.ok()?;
        let config = configs.iter().find(|config| config.name == CORDON_CONFIG);
        Some(
            config.is_some_and(|config| config.source == Source::DynamicBroker && config.value.as_deref() == Some(ALL)),
        )
    }
}
