//! [`Cluster`]: whole nodes with one partition, and the steps that a script takes with them. Nodes are named by their ids.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Offset, SeededEntropy};
use ottla_controller::{QuorumDescription, QuorumRequest, QuorumResponse};
use ottla_metadata::{Image, Partition, RequestType};
use ottla_net::timer;
use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use ottla_protocol::{ErrorCode, Request, messages};
use ottla_records::{Compression, batches};
use ottla_storage::disk::sim::SimDisk;
use parking_lot::Mutex;
use sim::{CONTROLLER_PORT, Climate, Connection, NodeEvent, Options, SimNode, World, read_replica, simulate};
use testkit::{proof, requests};

pub(crate) const TOPIC: &str = "orders";
pub(crate) const FOLDER: &str = "orders-0";

/// Simulated time within which a cluster reacts. It is longer than a session and the wait for a better replica together.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

const VOTERS: [i32; 3] = [1, 2, 3];

/// Nodes 1 to 3 are controllers and brokers, nodes 4 and 5 only brokers.
pub(crate) struct Cluster {
    pub(crate) world: World,
    log: Log,
}

/// The lines that all nodes have logged. A failed test prints them.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<String>>);

/// Runs `script` for a few seeds, each on a new cluster whose nodes are off.
pub(crate) fn run(script: impl AsyncFn(&mut Cluster)) {
    run_seeds(3, script);
}

/// Like [`run`], for `few` seeds unless `TEST_CASES` names others.
pub(crate) fn run_seeds(few: u64, script: impl AsyncFn(&mut Cluster)) {
    run_in(Climate::default(), few, script);
}

/// Like [`run_seeds`], in another climate.
pub(crate) fn run_in(climate: Climate, few: u64, script: impl AsyncFn(&mut Cluster)) {
    for seed in proof::cases(few) {
        println!("TEST_CASES={seed}..{} repeats the following", seed + 1);
        let log = Log::default();
        let writer = log.clone();
        let lines = tracing_subscriber::fmt().without_time().with_ansi(false).with_env_filter("info,openraft=off");
        let _logging = tracing::subscriber::set_default(lines.with_writer(move || writer.clone()).finish());
        simulate(seed, || async {
            let mut cluster = Cluster::new(seed, climate, log);
            Box::pin(script(&mut cluster)).await;
            cluster.world.end().await;
        });
    }
}

impl Cluster {
    fn new(seed: u64, climate: Climate, log: Log) -> Cluster {
        let mut options = Options { nodes: 5, ..Options::quiet() };
        climate.apply(&mut options);
        let mut world = World::new(options, SeededEntropy::new(seed), false);
        let voters = VOTERS.map(|id| format!("{id}@10.0.0.{id}:{CONTROLLER_PORT}")).join(",");
        for (id, node) in (1..).zip(&mut world.nodes) {
            let mut settings = vec![
                format!("node.id={id}"),
                format!("controller.quorum.voters={voters}"),
                "cluster.id=4L6g3nShT-eMCtK--X86sw".to_owned(),
            ];
            if !VOTERS.contains(&id) {
                settings
                    .extend(["process.roles=broker".to_owned(), format!("listeners=PLAINTEXT://{}", node.address())]);
            }
            *node.settings_mut() = settings;
        }
        Cluster { world, log }
    }

    pub(crate) fn node(&mut self, id: i32) -> &mut SimNode {
        &mut self.world.nodes[id as usize - 1]
    }

    /// Starts nodes at once, and waits until they serve.
    pub(crate) async fn start(&mut self, ids: &[i32]) {
        let nodes = (1..).zip(&mut self.world.nodes).filter(|(id, _)| ids.contains(id));
        let started = timer::timeout(PATIENCE, join_all(nodes.map(|(_, node)| node.start()))).await;
        for started in started.unwrap_or_else(|_| panic!("nodes {ids:?} do not start in time")) {
            started.expect("nothing hinders the start");
        }
    }

    /// Cuts the power of nodes.
    pub(crate) async fn crash(&mut self, ids: &[i32]) {
        for id in ids {
            self.node(*id).crash().await;
        }
    }

    /// Gives a node that is off an empty disk.
    pub(crate) fn empty_disk(&mut self, id: i32) {
        let disk = SimDisk::new(self.world.options.disk);
        self.node(id).replace_disk(disk);
    }

    /// The next thing that a node does by itself, if it does anything within [`PATIENCE`].
    pub(crate) async fn next_event(&mut self, id: i32) -> Option<NodeEvent> {
        timer::timeout(PATIENCE, self.node(id).next_event()).await.ok()
    }

    /// Cuts the links between a node and `others`, both ways.
    pub(crate) fn cut(&mut self, id: i32, others: &[i32]) {
        self.links(id, others).into_iter().for_each(|(from, to)| self.world.network.cut(from, to));
    }

    /// Ends a [cut](Cluster::cut).
    pub(crate) fn heal(&mut self, id: i32, others: &[i32]) {
        self.links(id, others).into_iter().for_each(|(from, to)| self.world.network.heal(from, to));
    }

    fn links(&mut self, id: i32, others: &[i32]) -> Vec<(IpAddr, IpAddr)> {
        let own = self.node(id).address().ip();
        others.iter().map(|id| self.node(*id).address().ip()).flat_map(|other| [(own, other), (other, own)]).collect()
    }

    /// Returns the lines that were logged since the last call.
    pub(crate) fn take_log(&self) -> String {
        std::mem::take(&mut self.log.0.lock())
    }

    /// The metadata that a running node has.
    pub(crate) fn image(&mut self, id: i32) -> Arc<Image> {
        self.node(id).running().expect("the node runs").image()
    }

    /// Waits until `holds` is true of the partition in the metadata of node `id`, for at most [`PATIENCE`].
    pub(crate) async fn watch(&mut self, id: i32, holds: impl Fn(&Partition) -> bool) -> Option<Arc<Partition>> {
        let begin = timer::now();
        while begin.elapsed() < PATIENCE {
            match self.image(id).topics.by_name(TOPIC).map(|topic| topic.partitions[0].clone()) {
                Some(partition) if holds(&partition) => return Some(partition),
                _ => timer::sleep(Duration::from_millis(10)).await,
            }
        }
        None
    }

    /// Waits until node `id` serves the partition as its leader.
    pub(crate) async fn wait_until_leads(&mut self, id: i32) -> Arc<Partition> {
        let led = self.watch(id, |partition| partition.leader == Some(BrokerId(id))).await;
        let led = led.unwrap_or_else(|| panic!("node {id} is not elected"));
        let (begin, request) = (timer::now(), requests::list_offsets(TOPIC, 0, -2));
        while self.call(id, requests::LIST_OFFSETS_VERSION, &request).await.topics[0].partitions[0].error_code != 0 {
            assert!(begin.elapsed() < PATIENCE, "node {id} is elected and does not serve");
            timer::sleep(Duration::from_millis(10)).await;
        }
        led
    }

    /// Has the active controller decide a request, through node `id`.
    pub(crate) async fn submit<R: RequestType>(&mut self, id: i32, request: R) -> R::Response {
        let submissions = self.node(id).running().expect("the node runs").submissions();
        submissions.submit(request).await.expect("there is a quorum").response
    }

    /// Describes the quorum through node `id`, once `holds` is true of it. `None` if it is not within [`PATIENCE`].
    pub(crate) async fn watch_quorum(
        &mut self,
        id: i32,
        holds: impl Fn(&QuorumDescription) -> bool,
    ) -> Option<QuorumDescription> {
        let (submissions, begin) = (self.node(id).running().expect("the node runs").submissions(), timer::now());
        while begin.elapsed() < PATIENCE {
            match submissions.ask_quorum(QuorumRequest::Describe).await {
                Ok(QuorumResponse::Description(quorum)) if holds(&quorum) => return Some(quorum),
                _ => timer::sleep(Duration::from_millis(100)).await,
            }
        }
        None
    }

    /// Changes the voters, through node 1.
    pub(crate) async fn change_quorum(&mut self, request: QuorumRequest) {
        let submissions = self.node(1).running().expect("node 1 runs").submissions();
        assert_eq!(submissions.ask_quorum(request).await.expect("there is a quorum"), QuorumResponse::Changed(Ok(())));
    }

    /// Sends a client's request to a node. No cut affects the client.
    pub(crate) async fn call<R: Request>(&mut self, id: i32, version: i16, request: &R) -> R::Response {
        self.try_call(id, version, request).await.expect("the node answers")
    }

    /// Like [`Cluster::call`], for a node that may close the connection.
    pub(crate) async fn try_call<R: Request>(
        &mut self,
        id: i32,
        version: i16,
        request: &R,
    ) -> Result<R::Response, String> {
        let (host, node) = (self.world.network.host("client", [10, 0, 2, 1].into()), self.node(id).address());
        let mut client = Connection::new(host, node, self.world.clients.clone(), self.world.entropy.fork());
        client.call(version, request, PATIENCE).await.map_err(|error| format!("{error:?}"))
    }

    /// Creates the topic. The first of `replicas` leads.
    pub(crate) async fn create_topic(&mut self, replicas: &[i32], min_isr: usize) {
        let min_isr = min_isr.to_string();
        let mut request =
            requests::create_topic(TOPIC, -1, &[("min.insync.replicas", &min_isr), ("retention.ms", "-1")]);
        let broker_ids = replicas.iter().copied().map(messages::BrokerId).collect();
        request.topics[0].replication_factor = -1;
        request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(broker_ids)];
        let response = self.call(replicas[0], requests::CREATE_TOPICS_VERSION, &request).await;
        assert_eq!(response.topics[0].error_code, 0, "{response:?}");
    }

    /// Writes one record with acks=all, and returns its offset.
    pub(crate) async fn produce(&mut self, id: i32, value: &str) -> Result<i64, ErrorCode> {
        self.produce_with(id, value, -1).await
    }

    /// Like [`Cluster::produce`], with the given `acks`.
    pub(crate) async fn produce_with(&mut self, id: i32, value: &str, acks: i16) -> Result<i64, ErrorCode> {
        let request = requests::produce(TOPIC, 0, requests::batch(Compression::None, [value.as_bytes()]), acks);
        let response = self.call(id, requests::PRODUCE_VERSION, &request).await;
        let partition = &response.responses[0].partition_responses[0];
        check(partition.error_code).map(|()| partition.base_offset)
    }

    /// Reads the values that a consumer sees.
    pub(crate) async fn fetch(&mut self, id: i32) -> Result<Vec<String>, ErrorCode> {
        let request = requests::fetch(TOPIC, 0, Offset::ZERO, 1 << 20, 0);
        let mut response = self.call(id, requests::FETCH_VERSION, &request).await;
        let partition = response.responses[0].partitions.remove(0);
        check(partition.error_code).map(|()| values(partition.records.unwrap_or_default()))
    }

    /// Asserts that all replicas come to be in sync, and have equal batches with the values `expected` on their disks.
    pub(crate) async fn assert_converges(&mut self, leader: i32, expected: &[&str]) {
        self.wait_until_leads(leader).await;
        let in_sync = self.watch(leader, |partition| partition.isr.len() == partition.replicas.len()).await;
        let mut replicas = Vec::new();
        for BrokerId(id) in &in_sync.expect("all replicas return to the ISR").replicas {
            let replica = read_replica(self.node(*id).disk(), *id as usize, FOLDER);
            let replica = replica.expect("the files are whole").expect("the node has a replica");
            let stored: Vec<_> = replica.batches.iter().flat_map(|batch| values(batch.bytes.clone())).collect();
            assert_eq!(stored, expected, "the records of node {id}");
            replicas.push(replica.batches);
        }
        assert!(replicas.iter().all(|batches| *batches == replicas[0]), "the batches differ: {replicas:?}");
    }
}

/// Turns the error code of a response into a result.
pub(crate) fn check(code: i16) -> Result<(), ErrorCode> {
    match ErrorCode::from_code(code).expect("one of Kafka's codes") {
        ErrorCode::None => Ok(()),
        error => Err(error),
    }
}

fn values(bytes: bytes::Bytes) -> Vec<String> {
    let records = batches(bytes).flat_map(|batch| batch.expect("a whole batch").records(1 << 20).collect::<Vec<_>>());
    let values = records.map(|record| record.expect("a readable record").value.expect("a value"));
    values.map(|value| String::from_utf8_lossy(&value).into_owned()).collect()
}

impl io::Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        print!("{text}");
        self.0.lock().push_str(&text);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
