//! The cluster as a whole: its id, its brokers and its health.

mod balance;
mod clocks;
mod deletion;
mod disks;
mod eligible;
mod health;
mod problems;
mod tiering;

use std::ops::RangeInclusive;

use ottla_client::Topics;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::DescribeClusterRequest;
use schemars::JsonSchema;
use serde::Serialize;

pub use self::clocks::{ClockJump, ClockOffset, ClockSkew};
pub use self::deletion::{DeletionPreview, TopicDeletion};
pub use self::disks::{DiskUsage, TopicSize};
pub use self::health::{BrokerHealth, Health};
pub use self::problems::Problem;
pub use self::tiering::TieredTopic;
use crate::{Admin, Error, Rejection, Result};

/// All versions: the fields that later ones add are off by default.
const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The first version that can list fenced brokers.
const FENCED_FROM: i16 = 2;

/// The registered brokers of a cluster.
#[derive(Debug)]
pub struct Cluster {
    /// The cluster id.
    pub id: String,
    /// The broker that accepts requests for the controller, which may be any.
    pub controller: Option<i32>,
    /// The brokers, sorted by id. Old versions of the API omit the fenced ones.
    pub brokers: Vec<Broker>,
}

/// A registered broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Broker {
    /// The `node.id`.
    #[serde(rename = "broker")]
    pub id: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// The `broker.rack`.
    pub rack: Option<String>,
    /// True if the broker has shut down, or its session has expired.
    pub fenced: bool,
}

/// The response to [`Admin::ping`].
#[derive(Debug, Serialize)]
pub struct Ping {
    /// The address of the broker that responded.
    pub broker: String,
    /// The cluster id.
    pub cluster_id: Option<String>,
    /// The number of live brokers.
    pub brokers: usize,
}

impl Admin {
    /// Checks, in a single attempt, that a broker responds to ApiVersions and Metadata.
    pub async fn ping(&self) -> Result<Ping> {
        let broker = self.cluster.any().await?.endpoint().to_string();
        let metadata = self.cluster.metadata(Topics::None).await?;
        Rejection::check(metadata.error_code, None)?;
        Ok(Ping { broker, cluster_id: metadata.cluster_id.map(|id| id.to_string()), brokers: metadata.brokers.len() })
    }

    /// Fetches the cluster id.
    pub async fn cluster_id(&self) -> Result<String> {
        let id = self.metadata(Topics::None).await?.cluster_id;
        id.map(|id| id.to_string()).ok_or(Error::InvalidResponse(ApiKey::Metadata))
    }

    /// Lists the brokers that are not fenced, in the order of the metadata.
    pub async fn live_brokers(&self) -> Result<Vec<Broker>> {
        let mut listed = self.metadata(Topics::None).await?.brokers;
        // The metadata keeps a broker for a while after it was fenced.
        if let Ok(cluster) = self.try_describe_cluster().await {
            listed
                .retain(|listed| !cluster.brokers.iter().any(|broker| broker.fenced && broker.id == listed.node_id.0));
        }
        let brokers = listed.into_iter().map(|broker| Broker {
            id: broker.node_id.0,
            host: broker.host.to_string(),
            port: broker.port,
            rack: broker.rack.map(|rack| rack.to_string()),
            fenced: false,
        });
        Ok(brokers.collect())
    }

    /// Lists all registered brokers, fenced ones included.
    pub async fn describe_cluster(&self) -> Result<Cluster> {
        self.retrying(|| self.try_describe_cluster()).await
    }

    /// A single attempt of [`Admin::describe_cluster`].
    pub(crate) async fn try_describe_cluster(&self) -> Result<Cluster> {
        let client = self.cluster.any().await?;
        let version = client.version(ApiKey::DescribeCluster, VERSIONS)?;
        let request = DescribeClusterRequest::default().with_include_fenced_brokers(version >= FENCED_FROM);
        let response = client.call(version..=version, &request).await?;
        Rejection::check(response.error_code, response.error_message.as_ref())?;
        let mut brokers = Vec::from_iter(response.brokers.into_iter().map(|broker| Broker {
            id: broker.broker_id.0,
            host: broker.host.to_string(),
            port: broker.port,
            rack: broker.rack.map(|rack| rack.to_string()),
            fenced: broker.is_fenced,
        }));
        brokers.sort_by_key(|broker| broker.id);
        let controller = Some(response.controller_id.0).filter(|id| *id >= 0);
        Ok(Cluster { id: response.cluster_id.to_string(), controller, brokers })
    }
}
