//! Cost of replication: the CPU time of three nodes together, and the latency, for a Produce with acks=all to three replicas. The test
//! prints the figures (see them with `--nocapture`). In a proof, three nodes of Apache Kafka take turns with Ottla's, and the limits are
//! asserted at the end.
//!
//! The client repeats one prebuilt request. Nothing is deleted, since that work would fall into later measurements: a proof leaves 9 GB
//! until it ends.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use ottla_protocol::messages::{BrokerId, MetadataRequest, ProduceRequest};
use ottla_records::Compression;
use testkit::requests::{self, CREATE_TOPICS_VERSION, METADATA_VERSION, PRODUCE_VERSION};
use testkit::{Client, ClusterPlan, CpuTime, Kafka, KafkaTools, page_cache, proof, wait};

const NODES: u8 = 3;

/// The rounds of a proof. Each figure is their median.
const ROUNDS: usize = 3;

/// The time for which Kafka gets requests of every case before the first round, so that its JVMs have compiled their paths. The CPU time of
/// their compilers is never counted.
const JIT_WARM_UP: Duration = Duration::from_secs(90);

/// The bytes of a measurement, on all nodes, from which on its cost depends on the state of the memory: see [`page_cache`].
const BULK_BYTES: usize = 100_000_000;

/// One size of request.
struct Shape {
    name: &'static str,
    records: usize,
    value_bytes: usize,
    in_flight: usize,
    /// The requests of one measurement with acks from the page cache.
    requests: usize,
    /// The limit of Ottla's CPU time, as a share of Kafka's.
    share_max: f64,
}

const SHAPES: [Shape; 3] = [
    Shape { name: "one 100 B record", records: 1, value_bytes: 100, in_flight: 1, requests: 4_000, share_max: 1. / 3. },
    Shape { name: "a 16 KB batch", records: 150, value_bytes: 100, in_flight: 5, requests: 4_000, share_max: 1. / 2. },
    Shape { name: "a 1 MB batch", records: 960, value_bytes: 1024, in_flight: 5, requests: 200, share_max: 2. / 3. },
];

/// One size of request with one meaning of acks. Each case has a topic of its own.
struct Case {
    shape: &'static Shape,
    is_durable: bool,
    topic: String,
    /// The request, with its length prefix.
    frame: Vec<u8>,
}

impl Case {
    fn new(shape: &'static Shape, is_durable: bool) -> Case {
        let topic = format!("cost-{}-{is_durable}", shape.records);
        let value = vec![b'v'; shape.value_bytes];
        let batch = requests::batch(Compression::None, std::iter::repeat_n(value.as_slice(), shape.records));
        let request = requests::frame(PRODUCE_VERSION, 0, &requests::produce(&topic, 0, batch, -1)).expect("a request");
        let length = u32::try_from(request.len()).expect("a megabyte at most").to_be_bytes();
        Case { shape, is_durable, topic, frame: [&length[..], &request[..]].concat() }
    }

    fn name(&self) -> String {
        format!("{} {}", self.shape.name, if self.is_durable { "on disk" } else { "in the page cache" })
    }

    /// The requests of one measurement.
    fn requests(&self) -> usize {
        if self.is_durable { self.shape.requests / 3 } else { self.shape.requests }
    }
}

/// The figures of one request.
#[derive(Debug)]
struct Figures {
    cpu_time: Duration,
    p50: Duration,
    p99: Duration,
}

/// A cluster to measure.
struct MeasuredCluster {
    name: &'static str,
    /// The address of node 1. It leads every topic, because a JVM is warm only in the role that it has had.
    leader: SocketAddr,
    pids: Vec<u32>,
    /// The topic's settings for acks from the page cache.
    cached: &'static [(&'static str, &'static str)],
    /// The topic's settings for acks from the disk.
    durable: &'static [(&'static str, &'static str)],
}

impl MeasuredCluster {
    fn client(&self) -> Client {
        Client::connect(self.leader).expect("the leader listens")
    }

    /// Creates the topic of `case`, and warms it up with a quarter of a measurement.
    fn prepare(&self, case: &Case) {
        let mut client = self.client();
        wait::until("the leader knows all brokers", || {
            let request = MetadataRequest::default();
            let response = client.call(METADATA_VERSION, &request).expect("Metadata is answered");
            (response.brokers.len() == usize::from(NODES)).then_some(())
        });
        // A follower that drops out fails the test, instead of making the requests cheaper.
        let mut configs = vec![("min.insync.replicas", "3"), ("retention.ms", "-1")];
        configs.extend(if case.is_durable { self.durable } else { self.cached });
        let mut request = requests::create_topic(&case.topic, -1, &configs);
        let replicas = (1..=NODES).map(|id| BrokerId(id.into())).collect();
        request.topics[0].replication_factor = -1;
        request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(replicas)];
        let response = client.call(CREATE_TOPICS_VERSION, &request).expect("CreateTopics is answered");
        assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
        wait::until("the topic takes a batch", || {
            client.send_bytes(&case.frame).expect("the leader reads");
            (next_error_code(&mut client) == 0).then_some(())
        });
        replay(&mut client, case, case.requests() / 4);
    }

    /// Sends requests for [`JIT_WARM_UP`]. Most are small, since a JVM counts calls and the disk has limits. The large ones are spread
    /// among them, so that no compiled path is given up when they come later.
    fn warm_up_jit(&self, cases: &[Case]) {
        const SLICES: u32 = 10;
        for _ in 0..SLICES {
            let mut client = self.client();
            for case in cases {
                replay(&mut client, case, case.requests() / SLICES as usize);
            }
            wait::observe(JIT_WARM_UP / SLICES, || {
                for case in cases.iter().filter(|case| case.shape.records == 1) {
                    replay(&mut client, case, if case.is_durable { 50 } else { 500 });
                }
                None::<()>
            });
            let p50 = percentile(replay(&mut client, &cases[0], 200), 50);
            println!("{} warms up, {}: p50 {p50:.1?}", self.name, cases[0].name());
        }
    }

    fn measure(&self, case: &Case) -> Figures {
        level_page_cache(usize::from(NODES) * case.requests() * case.frame.len());
        let mut client = self.client();
        // The first requests read what the page cache has just lost.
        replay(&mut client, case, case.shape.in_flight);
        let cpu_time = |pid: &u32| CpuTime::without_jit(*pid).expect("the node runs");
        let before: Vec<CpuTime> = self.pids.iter().map(cpu_time).collect();
        let latencies = replay(&mut client, case, case.requests());
        let used: Duration = self.pids.iter().zip(&before).map(|(pid, before)| cpu_time(pid).since(before)).sum();
        let [p50, p99] = [50, 99].map(|percent| percentile(latencies.clone(), percent));
        let figures = Figures { cpu_time: used.div_f64(latencies.len() as f64), p50, p99 };
        println!("{}, {}: {figures:.1?}", self.name, case.name());
        figures
    }

    /// Reports the medians of `rounds`, and returns that of the CPU time.
    fn report(&self, case: &Case, rounds: &[Figures]) -> Duration {
        let report = |what: &str, figure: fn(&Figures) -> Duration| {
            let median = percentile(rounds.iter().map(figure).collect(), 50);
            proof::report(&format!("µs for {}, {what} ({})", case.name(), self.name), median.as_micros());
            median
        };
        report("p50", |figures| figures.p50);
        report("p99", |figures| figures.p99);
        report("CPU", |figures| figures.cpu_time)
    }
}

/// Sends the request of `case` so many times, and returns the latency of each.
fn replay(client: &mut Client, case: &Case, count: usize) -> Vec<Duration> {
    let (mut sent_at, mut latencies) = (VecDeque::new(), Vec::with_capacity(count));
    while latencies.len() < count {
        while sent_at.len() < case.shape.in_flight.min(count - latencies.len()) {
            sent_at.push_back(wait::now());
            client.send_bytes(&case.frame).expect("the leader reads");
        }
        assert_eq!(next_error_code(client), 0, "{}", case.name());
        latencies.push(wait::now() - sent_at.pop_front().expect("a request was in flight"));
    }
    latencies
}

fn next_error_code(client: &mut Client) -> i16 {
    let response = client.receive::<ProduceRequest>(PRODUCE_VERSION).expect("Produce is answered");
    response.responses[0].partition_responses[0].error_code
}

/// The value below which `percent` of `times` lie.
fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    times.sort_unstable();
    times[times.len() * percent / 100]
}

/// Brings memory into the same state before each measurement, which writes `bytes`.
fn level_page_cache(bytes: usize) {
    if proof::is_proving() {
        assert!(page_cache::reset(), "a proof of what is written needs root, to drop the page cache");
    } else {
        rustix::fs::sync();
    }
    if bytes >= BULK_BYTES {
        let folder = tempfile::tempdir().expect("a folder");
        page_cache::warm(folder.path(), bytes as u64).expect("a sparse file is read");
    }
}

/// Measures both clusters in turns. Returns the limits that Ottla misses.
fn compare(ottla: &MeasuredCluster, kafka: &MeasuredCluster, cases: &[Case]) -> Vec<String> {
    let missed = cases.iter().filter_map(|case| {
        let (of_ottla, of_kafka): (Vec<_>, Vec<_>) =
            (0..ROUNDS).map(|_| (ottla.measure(case), kafka.measure(case))).unzip();
        let share = ottla.report(case, &of_ottla).div_duration_f64(kafka.report(case, &of_kafka));
        let verdict = format!("{}: {share:.2} of Kafka's CPU time (limit {:.2})", case.name(), case.shape.share_max);
        println!("{verdict}");
        (share > case.shape.share_max).then_some(verdict)
    });
    missed.collect()
}

#[test]
#[ignore = "needs the machine to itself: `cargo xtask prove cluster-cost` runs it"]
fn three_replicas_cost_less_than_kafkas() {
    let of_all_shapes = |is_durable| SHAPES.iter().map(move |shape| Case::new(shape, is_durable));
    let cases: Vec<Case> = [false, true].into_iter().flat_map(of_all_shapes).collect();
    let mut cluster = ClusterPlan::combined(NODES).start().expect("the cluster starts");
    let ottla = MeasuredCluster {
        name: "Ottla",
        leader: cluster.node(1).address(),
        pids: cluster.ids().map(|id| cluster.node(id).pid()).collect(),
        cached: &[("write.caching", "true")],
        durable: &[],
    };
    cases.iter().for_each(|case| ottla.prepare(case));
    if !proof::is_proving() {
        cases.iter().for_each(|case| _ = ottla.measure(case));
        return;
    }
    let nodes = KafkaTools::get().and_then(|tools| Kafka::start_cluster(&tools, NODES)).expect("Kafka starts");
    let kafka = MeasuredCluster {
        name: "Kafka",
        leader: nodes[0].address(),
        pids: nodes.iter().map(Kafka::pid).collect(),
        cached: &[],
        durable: &[("flush.messages", "1")],
    };
    cases.iter().for_each(|case| kafka.prepare(case));
    kafka.warm_up_jit(&cases);
    let missed = compare(&ottla, &kafka, &cases);
    assert!(missed.is_empty(), "{missed:#?}");
}
