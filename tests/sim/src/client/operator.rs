//! [`Operator`]: moves partitions to other nodes and disks, throttles the moves, and deletes records, while the other clients work.
//!
//! Any of its requests may be refused or lost under faults. Afterwards one more move must be accepted, and all must end.

use std::net::IpAddr;
use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};
use ottla_net::timer;
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, BrokerId, DeleteRecordsRequest,
    IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest, StrBytes,
};
use testkit::requests::topic_name;

use super::ClientContext;
use crate::journal::PartitionId;
use crate::nemesis::Fault;
use crate::options::{Options, Promise, TopicPlan};

/// The version of all requests but the list of reassignments, which has only version 0.
const VERSION: i16 = 1;

/// Time limit for a response. It is longer than the one in the requests.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
const TIMEOUT_MS: i32 = 5000;

/// The topic whose records are deleted. It has no retention.
pub(crate) const PRUNED: &str = "pruned";

const REPLICAS: usize = 3;
const DIRECTORIES: [&str; 2] = ["/data", "/more"];

/// The type of resource for the settings of brokers.
const BROKER: i8 = 4;

/// A client that administers the topics of the others.
pub(crate) struct Operator {
    context: ClientContext,
    /// True if it reassigns so rarely that automatic balancing has time in between.
    is_reserved: bool,
}

impl Operator {
    pub(crate) fn new(context: ClientContext, is_reserved: bool) -> Operator {
        Operator { context, is_reserved }
    }

    /// Draws the options of a world with an operator.
    pub(crate) fn draw_options(entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        // A move to a node that never returns would never end.
        options.faults.retain(|fault| *fault != Fault::LoseMachine);
        Operator::with_moves(options)
    }

    /// Adds the disks, the topic and the settings that an operator works with.
    pub(crate) fn with_moves(mut options: Options) -> Options {
        options.node.settings.retain(|setting| !setting.starts_with("log.dirs="));
        options.node.settings.push(format!("log.dirs={}", DIRECTORIES.join(",")));
        let (name, promise) = (PRUNED.to_owned(), Promise::Trimmed);
        options.topics.push(TopicPlan { name, partitions: 1, promise, is_replicated: true, configs: Vec::new() });
        let throttled = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
        for topic in &mut options.topics {
            topic.configs.extend(throttled.map(|name| (name, "*".to_owned())));
        }
        options
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.context.address()
    }

    pub(crate) async fn run(mut self) {
        while !self.context.is_healed() {
            match self.context.entropy.below(10) {
                0..4 if self.is_reserved && !self.context.entropy.one_in(10) => {}
                0..3 => _ = self.reassign(Some(self.draw_replicas())).await,
                3 => _ = self.reassign(None).await,
                4..6 => self.relocate().await,
                6 => _ = self.throttle(10_000 << self.context.entropy.below(8)).await,
                _ => self.delete_records().await,
            }
            timer::sleep(Duration::from_millis(self.context.entropy.below(1500))).await;
        }
        while !(self.throttle(i64::MAX).await && self.reassign(Some(self.draw_replicas())).await) {
            self.context.cluster.back_off().await;
        }
        while !self.have_moves_ended().await {
            self.context.cluster.back_off().await;
        }
    }

    fn draw<T>(&self, mut choices: Vec<T>) -> T {
        choices.swap_remove(self.context.entropy.below(choices.len() as u64) as usize)
    }

    fn draw_replicas(&self) -> Vec<BrokerId> {
        let mut left: Vec<_> = (1..).take(self.context.cluster.nodes().len()).map(BrokerId).collect();
        (0..REPLICAS).map(|_| left.swap_remove(self.context.entropy.below(left.len() as u64) as usize)).collect()
    }

    /// Moves any partition to `replicas`, or cancels its move. Returns true if that was accepted.
    async fn reassign(&mut self, replicas: Option<Vec<BrokerId>>) -> bool {
        let partition = self.draw(self.context.all_partitions());
        let target =
            ReassignablePartition::default().with_partition_index(partition.partition).with_replicas(replicas.clone());
        let topic = ReassignableTopic::default().with_name(topic_name(self.context.topic_of(partition)));
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(vec![topic.with_partitions(vec![target])]);
        let response = self.context.cluster.call(VERSION, &request, RESPONSE_TIMEOUT).await.ok();
        let code = response.and_then(|response| Some(response.responses.first()?.partitions.first()?.error_code));
        self.context.journal.trace(format_args!("{partition} is to move to {replicas:?}: {code:?}"));
        code == Some(0)
    }

    async fn have_moves_ended(&mut self) -> bool {
        let request = ListPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(None);
        let response = self.context.cluster.call(0, &request, RESPONSE_TIMEOUT).await;
        response.is_ok_and(|response| response.error_code == 0 && response.topics.is_empty())
    }

    /// Has any node move its replica of any partition to one of its disks.
    async fn relocate(&mut self) {
        let (partition, path) = (self.draw(self.context.all_partitions()), self.draw(DIRECTORIES.to_vec()));
        let node = self.context.entropy.below(self.context.cluster.nodes().len() as u64) as usize;
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(topic_name(self.context.topic_of(partition)))
            .with_partitions(vec![partition.partition]);
        let target = AlterReplicaLogDir::default().with_path(StrBytes::from_static_str(path)).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![target]);
        let response = self.context.cluster.call_node(node, VERSION, &request, RESPONSE_TIMEOUT).await.ok();
        let code = response.and_then(|response| Some(response.results.first()?.partitions.first()?.error_code));
        self.context.journal.trace(format_args!("{partition} of node {} is to move to {path}: {code:?}", node + 1));
    }

    /// Sets the rates of all nodes. `i64::MAX` lifts them, and that of automatic balancing too, which would take their place.
    /// Returns true if that was accepted.
    async fn throttle(&mut self, bytes_per_second: i64) -> bool {
        let value = Some(StrBytes::from_string(bytes_per_second.to_string()));
        let set =
            |name| AlterableConfig::default().with_name(StrBytes::from_static_str(name)).with_value(value.clone());
        let mut rates =
            Vec::from(["leader.replication.throttled.rate", "follower.replication.throttled.rate"].map(set));
        rates.extend((self.is_reserved && bytes_per_second == i64::MAX).then(|| set("auto.balance.throttled.rate")));
        let resource = AlterConfigsResource::default().with_resource_type(BROKER).with_configs(rates);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let response = self.context.cluster.call(VERSION, &request, RESPONSE_TIMEOUT).await.ok();
        let code = response.and_then(|response| Some(response.responses.first()?.error_code));
        self.context.journal.trace(format_args!("moves are throttled to {bytes_per_second}: {code:?}"));
        code == Some(0)
    }

    /// Deletes all but some of the records that were read. One stays, by which the replicas are compared at the end.
    async fn delete_records(&mut self) {
        let topic = self.context.topics.iter().position(|topic| topic.name == PRUNED).expect("the options have it");
        let partition = PartitionId { topic, partition: 0 };
        let end = self.context.monitor.high_watermark(partition).unwrap_or(0);
        let offset = (end - 1 - self.context.entropy.below(50) as i64).max(0);
        let partitions = vec![DeleteRecordsPartition::default().with_offset(offset)];
        let topic = DeleteRecordsTopic::default().with_name(topic_name(PRUNED)).with_partitions(partitions);
        let request = DeleteRecordsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![topic]);
        self.context.monitor.with_deletion(partition, |deletion| deletion.on_requested(offset));
        let response = self.context.call_leader(partition, VERSION, &request, RESPONSE_TIMEOUT).await.ok();
        let code = response.and_then(|response| Some(response.topics.first()?.partitions.first()?.error_code));
        self.context.journal.trace(format_args!("{partition} is to start at {offset}: {code:?}"));
        match code {
            Some(0) => self.context.monitor.with_deletion(partition, |deletion| deletion.on_confirmed(offset)),
            _ => self.context.doubt_leader(partition),
        }
    }
}
