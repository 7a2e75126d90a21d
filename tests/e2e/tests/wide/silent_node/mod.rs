//! One of three nodes hangs with its connections open, under every front that is built on Ottla's own client.
//!
//! A case is the node that hangs. It is the first bootstrap broker of every command, and leads one of the three
//! partitions of every topic. In a topic with one replica, that partition stays offline, and only the others are used.

mod fronts;

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use testkit::{Cluster, ClusterPlan, HttpClient, OttlaCli, proof, requests, wait};

use crate::queues::worker::Process;

/// The limit for work that needs a new leader, coordinator or ISR.
const FAILOVER: Duration = Duration::from_secs(15);

/// The limit for work that needs nothing of the node. It is less than the cluster takes to fence one.
const UNAFFECTED: Duration = Duration::from_secs(2);

/// A front's name, the replicas of its topic, the limit of a round, and its start.
type Front = (&'static str, i16, Duration, fn(&Scene) -> Result<Step<'_>>);

const FRONTS: &[Front] = &[
    ("commands", 3, FAILOVER, fronts::commands),
    ("produce", 3, FAILOVER, fronts::produce),
    ("consume", 3, FAILOVER, fronts::consume),
    ("consume", 1, UNAFFECTED, fronts::consume),
    ("group", 3, FAILOVER, fronts::group),
    ("group", 1, UNAFFECTED, fronts::group),
    ("worker", 3, FAILOVER, fronts::worker),
    ("worker", 1, FAILOVER, fronts::worker),
    ("console", 3, FAILOVER, fronts::console),
    ("http-produce", 1, UNAFFECTED, fronts::http_produce),
    ("http-poll", 3, FAILOVER, fronts::http_poll),
    ("http-poll", 1, UNAFFECTED, fronts::http_poll),
    ("http-events", 3, FAILOVER, fronts::http_events),
    ("http-events", 1, UNAFFECTED, fronts::http_events),
    ("http-worker", 3, FAILOVER, fronts::http_worker),
    ("http-worker", 1, FAILOVER, fronts::http_worker),
    ("redis", 3, FAILOVER, fronts::redis),
    ("relay", 3, FAILOVER, fronts::relay),
];

/// Takes a new value through a front and a partition, and returns when it has arrived.
type Step<'a> = Box<dyn FnMut(u32, &str) -> Result<()> + Send + 'a>;

/// The cluster as one front sees it.
struct Scene {
    topic: String,
    /// The partitions that have a leader in the end.
    partitions: Vec<u32>,
    /// The partition that the silent node leads.
    silent_partition: u32,
    bootstrap: String,
    /// The HTTP and Redis listeners of a healthy node.
    http: HttpClient,
    redis: SocketAddr,
}

#[test]
fn every_front_goes_on_while_a_node_hangs() -> Result<()> {
    proof::cases(1).try_for_each(|case| hang((case % 3 + 1) as u8))
}

fn hang(silent: u8) -> Result<()> {
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .with_redis()
        .setting("console.access", "open")
        .setting("group.initial.rebalance.delay.ms", 0)
        .setting("offsets.topic.num.partitions", 3)
        .setting("transaction.state.log.num.partitions", 3)
        .setting("share.coordinator.state.topic.num.partitions", 3)
        .start()?;
    let scenes = FRONTS.iter().map(|front| Scene::new(&mut cluster, silent, front)).collect::<Result<Vec<_>>>()?;
    let mut steps = side_by_side(scenes.iter().zip(FRONTS), |scene, (.., start)| {
        let mut step = start(scene)?;
        (0..3).try_for_each(|partition| step(partition, &format!("<before-{partition}>")))?;
        Ok(step)
    })?;

    cluster.node(silent).pause()?;
    let since = wait::now();
    let waits = side_by_side(scenes.iter().zip(&mut steps), |scene, step| longest_round(scene, step, since))?;
    let mut late = Vec::new();
    for ((scene, (_, _, limit, _)), wait) in scenes.iter().zip(FRONTS).zip(waits) {
        println!("node {silent} hangs: {} waits {wait:.1?}", scene.topic);
        late.extend((wait > proof::limit(*limit)).then_some(&scene.topic));
    }
    ensure!(late.is_empty(), "{late:?} waited too long for node {silent}");

    cluster.node(silent).resume()?;
    side_by_side(scenes.iter().zip(&mut steps), |scene, step| step(scene.silent_partition, "<after>")).map(drop)
}

/// Takes values through all partitions, again and again. Returns the longest time that one such round took.
fn longest_round(scene: &Scene, step: &mut Step<'_>, since: Instant) -> Result<Duration> {
    // The full size outlasts the locks of the running jobs.
    let span = Duration::from_secs(if proof::is_full_size() { 20 } else { 5 });
    let mut rounds = Vec::new();
    while rounds.is_empty() || since.elapsed() < span {
        let began_at = wait::now();
        scene
            .partitions
            .iter()
            .try_for_each(|partition| step(*partition, &format!("<{}-{partition}>", rounds.len())))?;
        rounds.push(began_at.elapsed());
        wait::observe(Duration::from_millis(500), || None::<()>);
    }
    Ok(rounds.into_iter().max().unwrap_or_default())
}

fn side_by_side<'a, I: Send, T: Send>(
    inputs: impl Iterator<Item = (&'a Scene, I)>,
    work: impl Fn(&'a Scene, I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let work = &work;
    thread::scope(|scope| {
        let spawn = |(scene, input): (&'a Scene, I)| {
            scope.spawn(move || work(scene, input).with_context(|| scene.topic.clone()))
        };
        Vec::from_iter(inputs.map(spawn)).into_iter().map(|it| it.join().expect("it does not panic")).collect()
    })
}

impl Scene {
    fn new(cluster: &mut Cluster, silent: u8, &(name, replicas, ..): &Front) -> Result<Scene> {
        let topic = format!("{name}-{replicas}");
        let nodes = [0, 1, 2].map(|step| (silent + step - 1) % 3 + 1);
        let bootstrap = nodes.map(|id| cluster.node(id).bootstrap()).join(",");
        let healthy = cluster.node(nodes[1]);
        let stream = [("redis.stream", "true"), ("message.timestamp.type", "LogAppendTime")];
        let configs = if name == "redis" { &stream[..] } else { &[] };
        requests::make_replicated_topic(&mut healthy.client()?, &topic, 3, replicas, configs);
        // Each address has its own session. In a shared one, a response would wait for those about replicated topics.
        let http = HttpClient::new(healthy.admin_address()).bound_to([127, 0, 0, replicas as u8].into());
        let redis = healthy.redis_address();
        let silent_partition = (0..3).find(|it| cluster.leader(&topic, *it) == silent).context("leaders are uneven")?;
        let partitions = (0..3).filter(|partition| replicas > 1 || *partition != silent_partition).collect();
        Ok(Scene { topic, partitions, silent_partition, bootstrap, http, redis })
    }

    /// Runs a command line of `ottla`, in which `TOPIC` stands for the topic.
    fn run(&self, line: &str) -> Result<String> {
        let line = line.replace("TOPIC", &self.topic);
        OttlaCli::new(&self.bootstrap).run(&Vec::from_iter(line.split(' ')), b"").context(line)
    }

    /// Starts such a command line, with `rest` as its last arguments.
    fn spawn(&self, line: &str, rest: &[&str], stdin: Stdio) -> Result<Process> {
        let mut command = Command::new(testkit::binary());
        command.args(line.replace("TOPIC", &self.topic).split(' ')).args(["-b", &self.bootstrap]).args(rest);
        Process::start(|stdout, stderr| Ok(command.stdin(stdin).stdout(stdout).stderr(stderr).spawn()?))
    }

    fn records(&self, query: &str) -> String {
        format!("/api/v1/topics/{}/records?{query}", self.topic)
    }

    /// Produces over HTTP, in one request.
    fn post(&self, partition: u32, value: &str) -> Result<()> {
        self.http.call("POST", &self.records(&format!("partition={partition}")), value)?.json().map(drop)
    }
}
