//! [`Workload`]: keyed records from [`Producers`] to consumers at the tail. [`CatchUp`] adds a consumer that is far
//! behind.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::bulk::Log;
use super::consumer::{Consumed, TailConsumer};
use super::neighbour::Neighbour;
use super::producer::{Produced, Producers, RECORDS_PER_BATCH, Schedule, VALUE_BYTES};
use super::{ACK_LATENCY, Driver, batches_in_volume, join};
use crate::case::{Acks, Consumers, FOUR_MB, Keyed, STANDARD, Source};
use crate::cluster::{Cluster, PATIENCE, Server};
use crate::meter::{Meter, Usage};
use crate::metric::{Metric, Round};
use crate::topic::{Segments, Topic};

/// The time after the end of a window by which its records must have arrived.
const BACKLOG_MAX: Duration = Duration::from_secs(30);

const END_TO_END_LATENCY: [Metric; 3] = [Metric::EndToEndP50Ms, Metric::EndToEndP99Ms, Metric::EndToEndP999Ms];

pub(super) struct Workload<'c> {
    cluster: &'c Cluster,
    keyed: Keyed,
    producers: Producers,
    consumers: Vec<TailConsumer>,
    /// The number of windows so far, which seeds the keys.
    windows: u64,
}

impl<'c> Workload<'c> {
    /// Connects the clients. Each producer first writes to each partition, so that no window pays for what happens only
    /// once.
    pub(super) fn new(topic: &Topic<'c>, keyed: Keyed) -> Result<Workload<'c>> {
        let mut producers = Producers::connect(topic, keyed.producers, keyed.compression)?;
        producers.run(Schedule::EachPartition, Instant::now(), PATIENCE).context("write to each partition")?;
        let count = match keyed.consumers {
            _ if topic.cluster.server == Server::Floor => 0,
            Consumers::None => 0,
            Consumers::One => 1,
            Consumers::Groups(count) => count,
        };
        let positions = topic.positions()?;
        let mut consumers = Vec::new();
        for number in 0..count {
            for node in 0..topic.cluster.nodes.len() {
                let mut consumer = TailConsumer::connect(topic, &positions, node)?;
                if let Consumers::Groups(_) = keyed.consumers {
                    consumer.commit_in(topic, format!("group-{number}"))?;
                }
                consumers.push(consumer);
            }
        }
        Ok(Workload { cluster: topic.cluster, keyed, producers, consumers, windows: 0 })
    }

    /// Sends the records of one window, and waits until they are all acknowledged and consumed.
    pub(super) fn drive(&mut self, seconds: f64) -> Result<(Produced, Consumed)> {
        self.windows += 1;
        let span = Duration::from_secs_f64(seconds);
        let seed = self.windows;
        let count = (seconds * f64::from(self.keyed.rate.unwrap_or(0))).ceil() as u64;
        let run = if self.keyed.fills_batches { RECORDS_PER_BATCH as u64 } else { 1 };
        let schedule =
            self.keyed.rate.map_or(Schedule::Flood { span, seed, run }, |rate| Schedule::Paced { count, rate, seed });
        let nodes = 0..self.cluster.nodes.len();
        let expected: Vec<u64> = nodes.map(|node| self.producers.records_for(node, count, seed)).collect();
        let start = Instant::now();
        let deadline = span + BACKLOG_MAX;
        let is_aborted = &AtomicBool::new(false);
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for consumer in &mut self.consumers {
                let count = expected[consumer.node];
                threads.push(scope.spawn(move || consumer.run(count, start, deadline, is_aborted)));
            }
            let produced = self.producers.run(schedule, start, deadline);
            is_aborted.store(produced.is_err(), Ordering::Relaxed);
            let produced = produced?;
            let mut all = Consumed::new();
            for consumed in threads.into_iter().map(join) {
                let consumed = consumed?;
                all.batches += consumed.batches;
                all.latency += consumed.latency;
            }
            Ok((produced, all))
        })
    }
}

impl Driver for Workload<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let cluster = self.cluster;
        let ((produced, consumed), mut usage) = meter.measure(&cluster.pids(), || {
            let neighbour = self.keyed.has_neighbour.then(|| Neighbour::start(cluster.directory())).transpose()?;
            let outcome = self.drive(seconds);
            neighbour.map(Neighbour::stop).transpose()?;
            outcome
        })?;
        let records = produced.latency.len();
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, records);
        usage.add(Metric::RecordsPerBatch, records as f64 / produced.batches as f64);
        usage.add(Metric::RequestsPerS, produced.requests as f64 / usage.seconds);
        usage.add(Metric::CpuUsPerBatch, usage.cpu_seconds * 1e6 / (produced.batches + consumed.batches) as f64);
        if self.keyed.rate.is_some() {
            add_latencies(&mut usage, &produced, &consumed);
        }
        if !self.keyed.has_neighbour {
            usage.add_disk_writes(records * VALUE_BYTES as u64, cluster.nodes.len());
        }
        Ok(usage.round)
    }
}

/// The standard workload, beside a consumer that reads another topic from its beginning, again and again.
pub(super) struct CatchUp<'c> {
    workload: Workload<'c>,
    backlog: Log<'c>,
    /// The backlog's files, if it is read from disk. They are evicted behind the reader, as by a full page cache.
    cold: Option<Segments>,
}

impl<'c> CatchUp<'c> {
    pub(super) fn new(topic: &Topic<'c>, source: Source, seconds: f64) -> Result<CatchUp<'c>> {
        let backlog = Topic::create(topic.cluster, 1, 1, Acks::Defaults)?;
        let mut backlog = Log::connect(&backlog, FOUR_MB.batch, false)?;
        backlog.fill(batches_in_volume(seconds, backlog.batch_bytes()))?;
        let cold = (source == Source::Disk).then(|| backlog.topic.evict()).transpose()?;
        Ok(CatchUp { cold, ..CatchUp::with_backlog(topic, backlog)? })
    }

    /// Reads `backlog` from wherever it is.
    pub(super) fn with_backlog(topic: &Topic<'c>, backlog: Log<'c>) -> Result<CatchUp<'c>> {
        Ok(CatchUp { workload: Workload::new(topic, STANDARD)?, backlog, cold: None })
    }
}

impl Driver for CatchUp<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let CatchUp { workload, backlog, cold } = self;
        meter.settle()?;
        let ((bytes, (produced, consumed)), mut usage) = meter.measure(&workload.cluster.pids(), || {
            thread::scope(|scope| {
                let writers = scope.spawn(|| workload.drive(seconds));
                let mut bytes = 0;
                let mut next = 0;
                while !writers.is_finished() {
                    let read = backlog.fetch(next, FOUR_MB.batches_per_fetch)?;
                    bytes += read * backlog.batch_bytes() as u64;
                    if let Some(segments) = cold {
                        segments.evict((next + read) * backlog.batch_bytes() as u64)?;
                    }
                    next = (next + read) % backlog.batches();
                }
                Ok((bytes, join(writers)?))
            })
        })?;
        usage.add(Metric::RecordsPerS, produced.latency.len() as f64 / usage.seconds);
        usage.add_bytes(bytes);
        usage.add_disk_reads(bytes);
        add_latencies(&mut usage, &produced, &consumed);
        Ok(usage.round)
    }
}

pub(super) fn add_latencies(usage: &mut Usage, produced: &Produced, consumed: &Consumed) {
    usage.add_latency(ACK_LATENCY, &produced.latency);
    usage.add_latency(END_TO_END_LATENCY, &consumed.latency);
}
