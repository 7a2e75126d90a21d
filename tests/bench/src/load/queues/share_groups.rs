//! [`ShareGroup`]: Ottla or Apache Kafka as a queue with one partition, under producers and share sessions that each
//! have a thread.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, ProduceRequest, ShareGroupHeartbeatRequest, StrBytes};
use testkit::requests::{self, PRODUCE_VERSION};
use testkit::{Client, ShareSession, wait};

use super::{Clients, create_on_ottla};
use crate::batches;
use crate::case::BatchShape;
use crate::cluster::{Cluster, Server};
use crate::load::producer;

/// The most jobs of a window, which bounds the disk space of a run.
const JOBS_MAX: u64 = 2_000_000;

/// The pause before each job whose latency is measured, in which the worker's next fetch begins to wait.
const IDLE: Duration = Duration::from_millis(10);

pub(super) const GROUP_RESOURCE: i8 = 32;

pub(super) struct ShareGroup {
    producers: Vec<Client>,
    workers: Vec<ShareSession>,
    add: ProduceRequest,
    at_a_time: usize,
    span: Duration,
}

impl ShareGroup {
    /// Creates a queue, and has each client do its first request.
    pub(super) fn open(cluster: &Cluster, workers: usize, at_a_time: usize, span: Duration) -> Result<ShareGroup> {
        let queue = create_queue(cluster)?;
        let batch = batches::build(BatchShape { records: at_a_time, value_bytes: 100 })?;
        let add = requests::produce(&queue, 0, batch, -1);
        let mut group = ShareGroup { producers: Vec::new(), workers: Vec::new(), add, at_a_time, span };
        for member in 0..workers {
            let mut producer = cluster.connect(0)?;
            let mut worker = ShareSession::connect(cluster.nodes[0].address, &queue, member)?;
            produce(&mut producer, &group.add)?;
            take_exactly(&mut worker, at_a_time)?;
            worker.accept()?;
            group.producers.push(producer);
            group.workers.push(worker);
        }
        Ok(group)
    }
}

impl Clients for ShareGroup {
    fn add(&mut self) -> Result<u64> {
        let portion = self.at_a_time as u64;
        let added = AtomicU64::new(0);
        let add = |producer: &mut Client| match added.fetch_add(portion, Relaxed) < JOBS_MAX {
            true => produce(producer, &self.add).map(|()| true),
            false => Ok(false),
        };
        Ok(repeat_in_threads(&mut self.producers, self.span, add, |_| Ok(()))? * portion)
    }

    fn finish(&mut self, added: u64) -> Result<u64> {
        let portion = self.at_a_time as u64;
        // A worker claims its jobs first, so that none is left waiting for a job that another has taken.
        let claimed = AtomicU64::new(0);
        let work = |worker: &mut ShareSession| match claimed.fetch_add(portion, Relaxed) < added {
            true => take_exactly(worker, self.at_a_time).map(|()| true),
            false => Ok(false),
        };
        Ok(repeat_in_threads(&mut self.workers, self.span, work, ShareSession::accept)? * portion)
    }
}

/// Adds `samples` jobs one by one, and returns the time until an idle worker had each.
pub(super) fn latencies(cluster: &Cluster, samples: usize) -> Result<Vec<Duration>> {
    let ShareGroup { mut producers, mut workers, add, .. } = ShareGroup::open(cluster, 1, 1, Duration::ZERO)?;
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

pub(super) fn create_queue(cluster: &Cluster) -> Result<String> {
    let mut client = cluster.connect(0)?;
    let queue = if cluster.server == Server::Kafka {
        let queue = cluster.new_topic_name();
        requests::make_topic(&mut client, &queue, 1, &[]);
        cluster.configure(GROUP_RESOURCE, &queue, "share.auto.offset.reset", "earliest")?;
        queue
    } else {
        create_on_ottla(cluster)?
    };
    join(&mut client, &queue)?;
    Ok(queue)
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

pub(super) fn produce(client: &mut Client, request: &ProduceRequest) -> Result<()> {
    producer::check(&client.call(PRODUCE_VERSION, request)?, 1)
}

fn take_exactly(worker: &mut ShareSession, mut count: usize) -> Result<()> {
    while count > 0 {
        count -= worker.take(count)?.len();
    }
    Ok(())
}

/// Has each client repeat `step` until it returns false or `span` is over, and then `finish`. Returns the steps that
/// returned true.
pub(super) fn repeat_in_threads<C: Send>(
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
