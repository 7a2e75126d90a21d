//! [`ShareGroups`]: Ottla or Apache Kafka as a queue with one partition, under producers and share sessions that each have a thread.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, ProduceRequest, ShareGroupHeartbeatRequest, StrBytes};
use testkit::requests::{self, PRODUCE_VERSION};
use testkit::{Broker, Client, Kafka, KafkaTools, Launcher, OttlaCli, ShareSession, wait};

use super::{Case, Server, Throughput, Window};
use crate::batches;
use crate::case::BatchShape;

/// The most jobs of a window, which bounds the disk space of a run.
const JOBS_MAX: u64 = 2_000_000;

/// The pause before each job whose latency is measured, in which the worker's next fetch begins to wait.
const IDLE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct ShareGroups {
    process: Process,
    address: SocketAddr,
    pid: u32,
    queues_made: u32,
}

#[derive(Debug)]
enum Process {
    Ottla { _broker: Box<Broker> },
    Kafka { _broker: Kafka },
}

/// The clients of one queue.
struct Clients {
    producers: Vec<Client>,
    workers: Vec<ShareSession>,
    add: ProduceRequest,
}

impl ShareGroups {
    /// Starts the binary under test with its defaults, so that jobs, deliveries and acknowledgements are on disk when they are confirmed.
    pub(super) fn ottla(data: &Path) -> Result<ShareGroups> {
        let broker = Launcher::default().data_dir(data).start()?;
        let (address, pid) = (broker.address(), broker.pid());
        Ok(ShareGroups { process: Process::Ottla { _broker: Box::new(broker) }, address, pid, queues_made: 0 })
    }

    /// Starts Apache Kafka with its defaults, with which it syncs nothing.
    pub(super) fn kafka(data: &Path) -> Result<ShareGroups> {
        let state = "share.coordinator.state.topic";
        let settings = format!("log.dirs={}\n{state}.replication.factor=1\n{state}.min.isr=1", data.display());
        let broker = Kafka::start_cluster(&KafkaTools::get()?, 1, &settings)?.remove(0);
        let (address, pid) = (broker.address(), broker.pid());
        Ok(ShareGroups { process: Process::Kafka { _broker: broker }, address, pid, queues_made: 0 })
    }

    /// Creates a queue, and has each client do its first request.
    fn open(&mut self, case: Case) -> Result<Clients> {
        self.queues_made += 1;
        let queue = format!("jobs-{}", self.queues_made);
        let (cli, mut client) = (OttlaCli::new(self.address.to_string()), Client::connect(self.address)?);
        match self.process {
            Process::Ottla { .. } => cli.run(&["queue", "create", &queue, "--partitions", "1"], b"")?,
            Process::Kafka { .. } => {
                requests::make_topic(&mut client, &queue, 1, &[]);
                cli.run(&["config", "alter", "--group", &queue, "--set", "share.auto.offset.reset=earliest"], b"")?
            }
        };
        join(&mut client, &queue)?;
        let batch = batches::build(BatchShape { records: case.at_a_time, value_bytes: 100 })?;
        let add = requests::produce(&queue, 0, batch, -1);
        let mut clients = Clients { producers: Vec::new(), workers: Vec::new(), add };
        for member in 0..case.workers {
            let mut producer = Client::connect(self.address)?;
            let mut worker = ShareSession::connect(self.address, &queue, member)?;
            produce(&mut producer, &clients.add)?;
            take_exactly(&mut worker, case.at_a_time)?;
            worker.accept()?;
            clients.producers.push(producer);
            clients.workers.push(worker);
        }
        Ok(clients)
    }
}

impl Server for ShareGroups {
    fn throughput(&mut self, case: Case, span: Duration) -> Result<Throughput> {
        let Clients { mut producers, mut workers, add } = self.open(case)?;
        let portion = case.at_a_time as u64;
        let added = AtomicU64::new(0);
        let add = |producer: &mut Client| match added.fetch_add(portion, Relaxed) < JOBS_MAX {
            true => produce(producer, &add).map(|()| true),
            false => Ok(false),
        };
        let fill = || Ok(repeat_in_threads(&mut producers, span, add, |_| Ok(()))? * portion);
        let adding = Window::measure(self.pid, fill)?;
        // A worker claims its jobs first, so that none is left waiting for a job that another has taken.
        let claimed = AtomicU64::new(0);
        let work = |worker: &mut ShareSession| match claimed.fetch_add(portion, Relaxed) < adding.jobs {
            true => take_exactly(worker, case.at_a_time).map(|()| true),
            false => Ok(false),
        };
        let finish = || Ok(repeat_in_threads(&mut workers, span, work, ShareSession::accept)? * portion);
        Ok(Throughput { adding, working: Window::measure(self.pid, finish)? })
    }

    fn latencies(&mut self, samples: usize) -> Result<Vec<Duration>> {
        let Clients { mut producers, mut workers, add } = self.open(Case { workers: 1, at_a_time: 1 })?;
        let (arrivals, arrived) = mpsc::sync_channel(1);
        thread::scope(|scope| {
            let worker = scope.spawn(move || {
                (0..samples).try_for_each(|_| workers[0].take(1).and_then(|_| Ok(arrivals.send(wait::now())?)))
            });
            let sample = |_| {
                wait::observe(IDLE, || None::<()>);
                let began_at = wait::now();
                produce(&mut producers[0], &add)?;
                Ok(arrived.recv()? - began_at)
            };
            let latencies = (0..samples).map(sample).collect();
            worker.join().expect("the worker ends with a result").and(latencies)
        })
    }
}

/// Has one member join the group of `queue`. Kafka creates a queue's state when it first assigns the partition.
fn join(client: &mut Client, queue: &str) -> Result<()> {
    let name = StrBytes::from_string(queue.to_owned());
    let mut heartbeat = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(name.clone()))
        .with_member_id(StrBytes::from_static_str("member000000000000000A"))
        .with_subscribed_topic_names(Some(vec![requests::topic_name(queue)]));
    let mut is_assigned = || -> Result<bool> {
        client.call(3, &FindCoordinatorRequest::default().with_key(name.clone()))?;
        let response = client.call(1, &heartbeat)?;
        heartbeat.member_epoch = response.member_epoch;
        Ok(response.assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty()))
    };
    let assigned = wait::for_up_to(wait::TIMEOUT, || is_assigned().map(|it| it.then_some(())).transpose());
    assigned.with_context(|| format!("{queue} is not assigned"))?
}

fn produce(client: &mut Client, request: &ProduceRequest) -> Result<()> {
    let response = client.call(PRODUCE_VERSION, request)?;
    let partition = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
    let error_code = partition.context("the response names no partition")?.error_code;
    ensure!(error_code == 0, "Produce: error {error_code}");
    Ok(())
}

fn take_exactly(worker: &mut ShareSession, mut count: usize) -> Result<()> {
    while count > 0 {
        count -= worker.take(count)?.len();
    }
    Ok(())
}

/// Has each client repeat `step` until it returns false or `span` is over, and then `finish`. Returns the steps that returned true.
fn repeat_in_threads<C: Send>(
    clients: &mut [C],
    span: Duration,
    step: impl Fn(&mut C) -> Result<bool> + Sync,
    finish: impl Fn(&mut C) -> Result<()> + Sync,
) -> Result<u64> {
    let end = wait::now() + span;
    let repeat = |client: &mut C| {
        let mut steps = 0;
        while (steps == 0 || wait::now() < end) && step(client)? {
            steps += 1;
        }
        finish(client).map(|()| steps)
    };
    thread::scope(|scope| {
        let threads: Vec<_> = clients.iter_mut().map(|client| scope.spawn(|| repeat(client))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a client ends with a result")).sum()
    })
}
