//! The clients of each kind of case.

pub(crate) mod backup;
mod bulk;
mod compaction;
mod consumer;
mod distance;
pub(crate) mod hot_path;
mod http;
mod http_clients;
mod idle;
mod java;
mod java_peak;
pub(crate) mod json;
mod keyed;
mod librdkafka;
pub(crate) mod long_life;
mod mirror;
mod neighbour;
mod producer;
mod queues;
mod registry;
mod rolls;
mod streams;
pub(crate) mod tiering;
mod transactions;

use std::fmt;
use std::thread::ScopedJoinHandle;

use anyhow::{Context, Result, anyhow, bail};

use self::idle::Idle;
pub(crate) use self::java::JavaProducer;
pub(crate) use self::mirror::SourceCluster;
#[cfg(test)]
pub(crate) use self::producer::RECORDS_PER_BATCH;
use crate::case::{Case, Load, Registry};
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// The bytes that a case with a fixed volume moves for each second of its window's nominal length.
const VOLUME_PER_SECOND: f64 = 128e6;

const ACK_LATENCY: [Metric; 3] = [Metric::P50Ms, Metric::P99Ms, Metric::P999Ms];

/// The clients of one subject in one case.
pub(crate) trait Driver {
    /// Measures one window of nominally `seconds`.
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round>;

    /// Takes a short turn that does not count, before a window of `seconds`.
    fn warm_up(&mut self, seconds: f64) -> Result<()> {
        self.turn(&Meter::default(), (seconds / 3.0).min(1.0)).map(drop)
    }
}

/// The error of a turn whose subject is still working on its backlog long after the window.
#[derive(Debug)]
pub(crate) struct Overloaded;

impl fmt::Display for Overloaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("overloaded")
    }
}

/// Connects the clients of `case` to `topic`, for windows of `seconds`.
pub(crate) fn prepare<'c>(
    case: &Case,
    topic: &Topic<'c>,
    seconds: f64,
    java: Option<&'c mut JavaProducer>,
) -> Result<Box<dyn Driver + 'c>> {
    Ok(match case.load {
        Load::Keyed(keyed) => Box::new(keyed::Workload::new(topic, keyed)?),
        Load::Librdkafka(compression) => Box::new(librdkafka::Librdkafka::new(topic, compression)),
        Load::CatchUp(source) => Box::new(keyed::CatchUp::new(topic, source, seconds)?),
        Load::Replay(replay) => Box::new(bulk::Producing::new(topic, replay)?),
        Load::Fetch(fetch) => Box::new(bulk::Fetching::new(topic, fetch)?),
        Load::Distance => Box::new(distance::NewFollower::new(topic.cluster)),
        Load::Java => Box::new(java.context("the Java producer is not running")?.on(topic)),
        Load::JavaPeak { fills_batches } => {
            Box::new(java.context("the Java producer is not running")?.at_peak(topic, fills_batches)?)
        }
        Load::LongLife => bail!("a long life creates its own topics"),
        Load::Rolls => Box::new(rolls::Rolls::new(topic)?),
        Load::Transactions(producers) => Box::new(transactions::Transactions::new(topic, producers)?),
        Load::Compaction => Box::new(compaction::Compaction::new(topic.cluster)),
        Load::HotPath(load) => Box::new(hot_path::Replaying::new(case, load, topic)?),
        Load::Queue(load) => Box::new(queues::Jobs { cluster: topic.cluster, load }),
        Load::Schedules => Box::new(queues::with_schedules(topic.cluster, seconds)?),
        Load::Stream(load) => Box::new(streams::Streams::connect(topic.cluster, load)?),
        Load::Http(connections) => Box::new(http::Posting::new(topic, connections)?),
        Load::Mirror(_) => bail!("a mirror's turn needs a source cluster"),
        Load::Backup | Load::Restore | Load::TieredReplay => bail!("this turn needs a store"),
        Load::Unmirrored => Box::new(mirror::unmirrored(topic)?),
        Load::Registry(Registry::LookUp) => Box::new(registry::LookingUp::new(topic.cluster, seconds)?),
        Load::Registry(Registry::Failover) => Box::new(registry::Failover::new(topic.cluster, seconds)?),
        Load::Registry(Registry::Produce(load)) => {
            registry::validate_ids(topic)?;
            let without = hot_path::Replaying::new(case, load, &Topic::for_case(topic.cluster, case)?)?;
            Box::new(hot_path::Alternating { with: hot_path::Replaying::new(case, load, topic)?, without })
        }
    })
}

/// The number of batches of `batch_bytes` in the volume of a window of `seconds`.
fn batches_in_volume(seconds: f64, batch_bytes: usize) -> u64 {
    (seconds * VOLUME_PER_SECOND / batch_bytes as f64).ceil() as u64
}

fn join<T>(thread: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a client's thread panicked"))?
}
