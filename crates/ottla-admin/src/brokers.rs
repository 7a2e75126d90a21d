//! Single brokers: their API versions, and their removal from the cluster.
//!
//! Decommissioning a broker takes these steps. After an interruption, begin again with the first.
//!
//! 1. [`Admin::plan_decommission`] checks that the quorum can do without the node.
//! 2. A plan for [`Goal::Drain`](crate::reassignments::Goal::Drain) moves its replicas, and [`Admin::check_drained`] confirms that.
//! 3. [`Admin::remove_voter`], while the node still runs: the other voters may have no majority without it.
//! 4. The operator stops the node, and [`Admin::wait_for_shutdown`] returns.
//! 5. [`Admin::unregister_broker`].

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::{ApiVersionsRequest, BrokerId, UnregisterBrokerRequest};

use crate::cluster::Broker;
use crate::{Admin, Error, Rejection, Result};

const UNREGISTER_VERSIONS: RangeInclusive<i16> = 0..=0;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The versions of one API that a broker supports.
#[derive(Debug)]
pub struct ApiSupport {
    /// The API key.
    pub key: i16,
    /// The API; `None` if this client does not know the key.
    pub api: Option<ApiKey>,
    /// The broker's versions.
    pub versions: RangeInclusive<i16>,
}

/// The effect of decommissioning a node on the quorum.
#[derive(Debug)]
pub struct DecommissionPlan {
    /// True if the node must be removed from the voters.
    pub is_voter: bool,
    /// The current number of voters.
    pub voters: usize,
}

impl Admin {
    /// Fetches the supported APIs of each live broker.
    pub async fn describe_api_versions(&self) -> Result<Vec<(Broker, Vec<ApiSupport>)>> {
        let mut brokers = Vec::new();
        for broker in self.live_brokers().await? {
            let Some(client) = self.cluster.broker(BrokerId(broker.id)).await? else { continue };
            let response = client.call(0..=0, &ApiVersionsRequest::default()).await?;
            Rejection::check(response.error_code, None)?;
            let apis = response.api_keys.iter().map(|api| ApiSupport {
                key: api.api_key,
                api: ApiKey::try_from(api.api_key).ok(),
                versions: api.min_version..=api.max_version,
            });
            brokers.push((broker, apis.collect()));
        }
        Ok(brokers)
    }

    /// Finds the role of a node in the quorum, and changes nothing. Errors: [`Error::OnlyVoter`].
    pub async fn plan_decommission(&self, id: i32) -> Result<DecommissionPlan> {
        let voters: Vec<i32> = self.describe_quorum().await?.voters().map(|voter| voter.id).collect();
        if voters == [id] {
            return Err(Error::OnlyVoter(id));
        }
        Ok(DecommissionPlan { is_voter: voters.contains(&id), voters: voters.len() })
    }

    /// Checks that `brokers` host no replicas. Errors: [`NotDrained`](crate::reassignments::Error::NotDrained).
    pub async fn check_drained(&self, brokers: &[i32]) -> Result<()> {
        let topology = self.topology().await?;
        Ok(brokers.iter().try_for_each(|id| topology.check_drained(*id))?)
    }

    /// Waits, without a timeout, until a drained broker has stopped. Returns true if it is still registered. Errors: those of
    /// [`Admin::check_drained`].
    pub async fn wait_for_shutdown(&self, id: i32) -> Result<bool> {
        loop {
            let topology = self.topology().await?;
            topology.check_drained(id)?;
            if !topology.is_running(id) {
                return Ok(topology.brokers.contains_key(&id));
            }
            timer::sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes the registration of a stopped broker. Returns the controller's warning, if it sent one.
    pub async fn unregister_broker(&self, id: i32) -> Result<Option<String>> {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(UNREGISTER_VERSIONS, &request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            Ok(response.error_message.map(|warning| warning.to_string()).filter(|warning| !warning.is_empty()))
        })
        .await
    }
}
