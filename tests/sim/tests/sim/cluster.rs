//! Three nodes that are one cluster. Each partition has one replica.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{Entropy, Offset, SeededEntropy};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use ottla_protocol::messages::{BrokerId, CreateTopicsRequest, MetadataRequest, MetadataResponse};
use ottla_records::{Compression, batches};
use sim::{Connection, Options, World, simulate};
use testkit::{proof, requests};

const NODES: u8 = 3;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest that a cluster may take to elect a controller, or a node to join it.
const SETTLED_WITHIN: Duration = Duration::from_secs(20);

/// A cluster, with a client for each node.
struct Cluster {
    world: World,
    clients: Vec<Connection>,
}

impl Cluster {
    /// Starts three nodes in one moment.
    async fn start(seed: u64) -> Cluster {
        let options = Options { nodes: NODES, ..Options::quiet() };
        let mut world = World::new(options, SeededEntropy::new(seed), false);
        let starts = join_all(world.nodes.iter_mut().map(|node| Box::pin(node.start())));
        let started = timer::timeout(SETTLED_WITHIN, starts).await.expect("they find each other");
        started.into_iter().for_each(|started| started.expect("nothing hinders it"));
        let clients = (0..NODES).map(|index| {
            let address = IpAddr::from(Ipv4Addr::new(10, 0, 2, index));
            let host = world.network.host(&format!("client-of-{index}"), address);
            let node = world.nodes[usize::from(index)].address();
            Connection::new(host, node, world.clients.clone(), world.entropy.fork())
        });
        let clients = clients.collect();
        Cluster { world, clients }
    }

    /// The numbers of the running nodes.
    fn running(&self) -> Vec<usize> {
        (0..self.world.nodes.len()).filter(|node| self.world.nodes[*node].is_running()).collect()
    }

    /// Creates a topic through `node`, with a partition on each running node. A request that the active controller has taken with it to its
    /// end is repeated, as clients do.
    async fn create(&mut self, node: usize, topic: &str) {
        let assign = |(index, node): (usize, usize)| {
            CreatableReplicaAssignment::default().with_partition_index(index as i32).with_broker_ids(vec![broker(node)])
        };
        let assignments = self.running().into_iter().enumerate().map(assign).collect();
        let CreateTopicsRequest { mut topics, .. } = requests::create_topic(topic, -1, &[]);
        topics[0].replication_factor = -1;
        topics[0].assignments = assignments;
        let request = CreateTopicsRequest::default().with_timeout_ms(10_000).with_topics(topics);
        let begin = timer::now();
        loop {
            let created = self.clients[node].call(requests::CREATE_TOPICS_VERSION, &request, RESPONSE_TIMEOUT).await;
            let code = created.expect("it runs").topics[0].error_code;
            match ErrorCode::from_code(code).expect("one of Kafka's codes") {
                ErrorCode::None | ErrorCode::TopicAlreadyExists => return,
                error => assert!(error.is_retriable(), "{topic} through node {node}: {error}"),
            }
            assert!(begin.elapsed() < SETTLED_WITHIN, "{topic} through node {node}: there is a majority");
        }
    }

    /// The cluster as `node` describes it.
    async fn metadata(&mut self, node: usize) -> MetadataResponse {
        let request = MetadataRequest::default().with_topics(None);
        let response = self.clients[node].call(requests::METADATA_VERSION, &request, RESPONSE_TIMEOUT).await;
        response.expect("it runs")
    }

    /// The nodes that lead the partitions of `topic`, as `node` says. It hears of them within a short time.
    async fn leaders(&mut self, node: usize, topic: &str) -> Vec<usize> {
        let begin = timer::now();
        loop {
            let metadata = self.metadata(node).await;
            let found = metadata.topics.iter().find(|found| found.name == Some(requests::topic_name(topic)));
            let partitions = found.map(|found| found.partitions.clone()).unwrap_or_default();
            let leaders: BTreeMap<i32, i32> =
                partitions.iter().map(|partition| (partition.partition_index, partition.leader_id.0)).collect();
            if !leaders.is_empty() && leaders.values().all(|leader| *leader > 0) {
                return leaders.into_values().map(|leader| leader as usize - 1).collect();
            }
            assert!(begin.elapsed() < Duration::from_secs(2), "node {node} hears of the leaders of {topic}");
            timer::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Writes `value` to a partition with acks=all, and returns its offset.
    async fn produce(&mut self, node: usize, topic: &str, partition: i32, value: &str) -> i64 {
        let batch = requests::batch(Compression::None, [value.as_bytes()]);
        let request = requests::produce(topic, partition, batch, -1);
        let response = self.clients[node].call(requests::PRODUCE_VERSION, &request, RESPONSE_TIMEOUT).await;
        let answer = &response.expect("it runs").responses[0].partition_responses[0];
        assert_eq!(answer.error_code, 0, "{topic}-{partition} at node {node}");
        answer.base_offset
    }

    /// Reads the records of a partition. Errors: those of Kafka.
    async fn fetch(&mut self, node: usize, topic: &str, partition: i32) -> Result<Vec<Bytes>, ErrorCode> {
        let request = requests::fetch(topic, partition, Offset::ZERO, 1 << 20, 0);
        let response = self.clients[node].call(requests::FETCH_VERSION, &request, RESPONSE_TIMEOUT).await;
        let data = response.expect("it runs").responses[0].partitions[0].clone();
        match ErrorCode::from_code(data.error_code).expect("one of Kafka's codes") {
            ErrorCode::None => {}
            error => return Err(error),
        }
        let batches = batches(data.records.unwrap_or_default()).map(|batch| batch.expect("a whole batch"));
        let records = batches.flat_map(|batch| batch.records(1 << 20).collect::<Vec<_>>());
        Ok(records.map(|record| record.expect("a readable record").value.expect("a value")).collect())
    }
}

fn broker(node: usize) -> BrokerId {
    BrokerId(node as i32 + 1)
}

/// Creates a topic through each running node, and writes a record to each of its partitions.
async fn use_every_node(cluster: &mut Cluster, round: usize, written: &mut BTreeMap<(String, i32), String>) {
    let running = cluster.running();
    for &node in &running {
        let topic = format!("topic-{round}-{node}");
        cluster.create(node, &topic).await;
        for &other in &running {
            assert_eq!(cluster.leaders(other, &topic).await, running, "{topic}, as node {other} says");
        }
        for (partition, &leader) in running.iter().enumerate() {
            let (partition, value) = (partition as i32, format!("{topic}-{partition}"));
            assert_eq!(cluster.produce(leader, &topic, partition, &value).await, 0);
            assert_eq!(cluster.fetch(leader, &topic, partition).await, Ok(vec![value.clone().into()]));
            written.insert((topic.clone(), partition), value);
        }
    }
}

/// Ends each node once, and so at least once the one whose controller is active. The others go on, and the node returns with its records.
async fn lose_each_node_once(seed: u64) {
    let mut cluster = Cluster::start(seed).await;
    let mut written = BTreeMap::new();
    use_every_node(&mut cluster, 0, &mut written).await;
    for lost in 0..usize::from(NODES) {
        let is_power_cut = cluster.world.entropy.one_in(2);
        let node = &mut cluster.world.nodes[lost];
        match is_power_cut {
            true => Box::pin(node.crash()).await,
            false => Box::pin(node.stop()).await,
        }
        use_every_node(&mut cluster, 1 + lost, &mut written).await;
        let restart = Box::pin(cluster.world.nodes[lost].start());
        timer::timeout(SETTLED_WITHIN, restart).await.expect("the others let it in").expect("nothing hinders it");
        cluster.clients[lost].close();
    }
    for ((topic, partition), value) in written {
        let leader = cluster.leaders(0, &topic).await[partition as usize];
        assert_eq!(cluster.fetch(leader, &topic, partition).await, Ok(vec![value.into()]), "{topic}-{partition}");
    }
    let brokers = cluster.metadata(2).await.brokers;
    let addresses: Vec<_> = brokers.iter().map(|broker| (broker.node_id.0, broker.host.to_string())).collect();
    assert_eq!(addresses, [1, 2, 3].map(|number| (number, format!("10.0.0.{number}"))));
    cluster.world.end().await;
}

#[test]
fn three_nodes_are_one_cluster_whoever_is_the_active_controller() {
    for seed in proof::cases(8) {
        simulate(seed, || lose_each_node_once(seed));
    }
}
