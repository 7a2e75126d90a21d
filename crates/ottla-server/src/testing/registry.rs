//! The schema registry of a [`TestBroker`].

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch};
use ottla_metadata::REGISTRY_TOPIC;
use ottla_net::{ConnectionInfo, timer};
use ottla_protocol::Response;
use ottla_protocol::messages::ShareAcknowledgeResponse;
use ottla_protocol::registry::{Call, Error, Reply, reply_of};

use super::{LedPartition, NODE, TestBroker, connection_to};

impl TestBroker {
    /// Creates `__schemas`, and hosts its shard.
    pub(crate) async fn lead_registry(&self) -> LedPartition {
        self.lead_registry_on(&[NODE]).await
    }

    /// The same with `replicas` in the metadata, of which this broker is the first.
    pub(crate) async fn lead_registry_on(&self, replicas: &[BrokerId]) -> LedPartition {
        let led = self.lead_topic(REGISTRY_TOPIC, replicas).await;
        self.apply_metadata();
        self.coordinators().lead(&led.partition, LeaderEpoch(0));
        led
    }

    /// Changes the features in the broker's metadata to those of a cluster with another history.
    pub(crate) fn edit_features(&self, edit: impl FnOnce(&mut BTreeMap<String, i16>)) {
        self.published.send_modify(|image| edit(Arc::make_mut(&mut Arc::make_mut(image).features)));
    }

    /// Makes a call, and syncs the registry's log until the reply is there.
    pub(crate) async fn registry(&self, led: &LedPartition, call: Call) -> Result<Reply, Error> {
        led.syncing(self.call_registry(&connection_to("127.0.0.1:9092"), call)).await
    }

    /// Makes a call by `connection`, and syncs nothing.
    pub(crate) async fn call_registry(&self, connection: &ConnectionInfo, call: Call) -> Result<Reply, Error> {
        let ottla_net::Reply::Send(reply) = self.send(connection, 1, call.into_request()).await else {
            panic!("there is no response")
        };
        let (_, response) = ShareAcknowledgeResponse::decode(1, reply.into_bytes()).expect("it was encoded");
        reply_of(&response).expect("this version has a registry")
    }
}

impl LedPartition {
    /// Syncs the log whenever `future` waits.
    pub(crate) async fn syncing<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        loop {
            match timer::timeout(Duration::from_millis(1), &mut future).await {
                Ok(output) => return output,
                Err(_) => self.syncs.run_all(),
            }
        }
    }
}
