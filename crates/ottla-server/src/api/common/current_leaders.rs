//! [`CurrentLeaders`]: tells a client that has asked the wrong broker which one leads the partition, and where it is
//! (KIP-951). The client can go on without a Metadata request.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerId, PartitionIndex};
use ottla_broker::cluster::endpoints::EndpointResolver;
use ottla_broker::{Broker, wire};
use ottla_metadata::{Image, Topic};
use ottla_net::ConnectionInfo;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self, Uuid};

/// Returns true if a response with this error code should name the current leader.
pub(crate) fn is_due(code: i16) -> bool {
    code == ErrorCode::NotLeaderOrFollower.code() || code == ErrorCode::FencedLeaderEpoch.code()
}

/// The leaders by the newest image that this broker has applied, as one client reaches them.
pub(crate) struct CurrentLeaders {
    image: Arc<Image>,
    endpoints: EndpointResolver,
    /// The endpoints and racks of the leaders that were asked for.
    nodes: BTreeMap<BrokerId, (Endpoint, Option<String>)>,
}

impl CurrentLeaders {
    /// The leaders for the client of `connection`.
    pub(crate) fn new(broker: &Broker, connection: &ConnectionInfo) -> CurrentLeaders {
        let endpoints = EndpointResolver::new(broker.broker_id(), broker.settings(), connection);
        CurrentLeaders { image: broker.image(), endpoints, nodes: BTreeMap::new() }
    }

    /// The leader of a partition and its epoch, as fields of a message. `None` if there is none, or if the client
    /// cannot reach it.
    pub(crate) fn find(&mut self, name: &str, topic_id: Uuid, index: i32) -> Option<(messages::BrokerId, i32)> {
        let topics = &self.image.topics;
        let topic = match wire::named_topic_id(topic_id) {
            Some(topic_id) => topics.by_id(topic_id),
            None => topics.by_name(name),
        };
        let partition = topic.and_then(|topic: &Arc<Topic>| topic.partition(PartitionIndex(index)))?;
        let leader = self.image.brokers.get(partition.leader?)?;
        let endpoint = self.endpoints.endpoint(leader)?;
        self.nodes.insert(leader.broker_id, (endpoint, leader.rack.clone()));
        Some((messages::BrokerId(leader.broker_id.0), partition.leader_epoch.0))
    }

    /// The brokers that lead the partitions so far: id, host, port and rack, as fields of a message.
    pub(crate) fn into_nodes(
        self,
    ) -> impl Iterator<Item = (messages::BrokerId, messages::StrBytes, i32, Option<messages::StrBytes>)> {
        let node = |(id, (endpoint, rack)): (BrokerId, (Endpoint, Option<String>))| {
            (messages::BrokerId(id.0), wire::text(endpoint.host), endpoint.port.into(), rack.map(wire::text))
        };
        self.nodes.into_iter().map(node)
    }
}
