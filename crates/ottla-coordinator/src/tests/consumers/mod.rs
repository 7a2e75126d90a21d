//! Consumer groups (KIP-848), and the tools that their stories share.

mod assignment;
mod histories;
mod members;
mod migration;

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use ottla_base::{PartitionIndex, TopicId};
use ottla_protocol::consumer::Assignment;

use crate::testing::{Coordinator, GROUP, REBALANCE, TestCluster, committing, config, joining, partition};
use crate::{
    Cluster, Config, ConsumerHeartbeat, ConsumerReply, DescribedConsumerGroup, Error, JoinGroup, Partitions, Protocol,
};

/// A coordinator in a cluster whose topic `orders` has four partitions.
struct World {
    coordinator: Coordinator,
    cluster: Arc<TestCluster>,
    config: Config,
    orders: TopicId,
}

impl World {
    fn new() -> World {
        let cluster = Arc::new(TestCluster::default());
        let config = Config { cluster: cluster.clone(), ..config() };
        let coordinator = Coordinator::new().fail_over_with(config.clone());
        World { coordinator, orders: cluster.put("orders", 4), cluster, config }
    }

    fn fail_over(self) -> World {
        World { coordinator: self.coordinator.fail_over_with(self.config.clone()), ..self }
    }

    fn send(&mut self, request: &ConsumerHeartbeat) -> Result<ConsumerReply, Error> {
        let reply = self.coordinator.consumer_heartbeat(request);
        self.coordinator.shard.assert_replays(self.coordinator.now);
        reply
    }

    /// Sends a heartbeat, and returns the member's epoch and the indexes that it is told.
    fn told(&mut self, request: &ConsumerHeartbeat) -> (i32, Option<Vec<i32>>) {
        let reply = self.send(request).unwrap();
        (reply.member_epoch, reply.assignment.map(|partitions| partitions.iter().map(|(_, index)| index.0).collect()))
    }

    /// A heartbeat that says which partitions of `orders` the member reads.
    fn owning(&self, member_id: &str, epoch: i32, indexes: &[i32]) -> ConsumerHeartbeat {
        let owned = indexes.iter().map(|index| (self.orders, PartitionIndex(*index))).collect();
        ConsumerHeartbeat { owned: Some(owned), ..beat(member_id, epoch) }
    }

    /// Lets `a` and `b` join. They have epoch 3, and the partitions 0 and 1, and 2 and 3.
    fn pair(&mut self, a: &ConsumerHeartbeat, b: &ConsumerHeartbeat) {
        self.told(a);
        self.told(b);
        self.told(&self.owning(&a.member_id, 2, &[0, 1, 2, 3]));
        self.told(&self.owning(&a.member_id, 2, &[0, 1]));
        assert_eq!(self.told(&beat(&b.member_id, 3)), (3, Some(vec![2, 3])));
        self.told(&self.owning(&b.member_id, 3, &[2, 3]));
    }

    fn commit(&mut self, member_id: &str, epoch: i32, index: i32) -> Result<(), Error> {
        let mut request = committing(partition("orders", index), 7);
        (request.member_id, request.generation_id) = (member_id.to_owned(), epoch);
        request.offsets[0].topic_id = Some(self.orders);
        self.coordinator.commit(&request).map(drop)
    }

    fn describe(&self) -> DescribedConsumerGroup {
        self.coordinator.shard.describe_consumer_group(GROUP).response.unwrap()
    }

    /// The group's type and state.
    fn listed(&self) -> Option<(&'static str, &'static str)> {
        self.coordinator.shard.list_groups().response.first().map(|group| (group.group_type, group.state.as_str()))
    }

    /// The partitions in a classic member's assignment.
    fn decode(&self, assignment: &[u8]) -> Partitions {
        self.cluster.topics().identify(&Assignment::decode(assignment).unwrap().partitions)
    }
}

/// The heartbeat of a member that has nothing to say.
fn beat(member_id: &str, member_epoch: i32) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        group_id: GROUP.to_owned(),
        member_id: member_id.to_owned(),
        member_epoch,
        ..Default::default()
    }
}

/// The first heartbeat of a consumer of `orders`.
fn join(member_id: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        rebalance_timeout_ms: Some(REBALANCE.as_millis() as i32),
        topics: Some(vec!["orders".to_owned()]),
        owned: Some(Partitions::new()),
        ..beat(member_id, 0)
    }
}

/// The join of a classic consumer of `orders` that goes on reading the partitions `owned`.
fn join_classic(member_id: &str, owned: &[i32]) -> JoinGroup {
    // Behind the fields of version 0, the owned partitions are encoded as those of an assignment are.
    let partitions = orders_assignment(owned);
    let mut metadata = crate::testing::subscription(&["orders"]).to_vec();
    metadata[1] = 1;
    metadata.put_slice(&partitions[2..partitions.len() - 4]);
    let protocols = vec![Protocol { name: "cooperative-sticky".into(), metadata: metadata.into() }];
    JoinGroup { protocols, requires_known_member_id: false, ..joining(member_id, &[]) }
}

/// A classic member's assignment of partitions of `orders`.
fn orders_assignment(indexes: &[i32]) -> Bytes {
    Assignment::encode(1, &[("orders".into(), indexes.to_vec())])
}
