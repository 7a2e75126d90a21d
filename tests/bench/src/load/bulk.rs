//! Loads on one partition over a blocking socket: [`Producing`] repeats one batch, and [`Fetching`] reads new batches
//! once.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hdrhistogram::Histogram;
use ottla_base::Offset;
use ottla_protocol::messages::ProduceRequest;
use testkit::Client;
use testkit::requests::{self, FETCH_VERSION, PRODUCE_VERSION};

use super::{ACK_LATENCY, Driver, batches_in_volume, producer};
use crate::case::{BatchShape, Fetch, Replay, Source};
use crate::cluster::PATIENCE;
use crate::meter::Meter;
use crate::metric::{Metric, Round, latency_histogram, nanoseconds};
use crate::topic::{TIMEOUT_MS, Topic};
use crate::{batches, machine};

/// A window ends early rather than leave less disk space than this.
const RESERVE_BYTES: u64 = 4 << 30;

/// A connection to the leader of partition 0, which holds nothing but copies of one batch.
pub(super) struct Log<'c> {
    pub(super) topic: Topic<'c>,
    client: Client,
    buffer: Bytes,
    batch: Bytes,
    records_per_batch: u64,
    batches: u64,
}

impl<'c> Log<'c> {
    /// `topic` must be empty.
    pub(super) fn connect(topic: &Topic<'c>, shape: BatchShape, is_tls: bool) -> Result<Log<'c>> {
        Ok(Log {
            topic: topic.clone(),
            client: if is_tls { topic.cluster.connect_over_tls()? } else { topic.cluster.connect(0)? },
            buffer: Bytes::new(),
            batch: batches::build(shape)?,
            records_per_batch: shape.records as u64,
            batches: 0,
        })
    }

    pub(super) fn batch_bytes(&self) -> usize {
        self.batch.len()
    }

    /// The number of batches in the log.
    pub(super) fn batches(&self) -> u64 {
        self.batches
    }

    /// Appends `count` batches as fast as possible, and waits until every replica has them.
    pub(super) fn fill(&mut self, count: u64) -> Result<()> {
        self.produce(count - 1, Duration::MAX, 5, 1)?;
        self.produce(1, Duration::MAX, 1, -1).map(drop)
    }

    /// Appends `count` batches, or fewer if `span` ends first, and returns the latencies of the requests.
    fn produce(&mut self, count: u64, span: Duration, in_flight: usize, acks: i16) -> Result<Histogram<u64>> {
        let request = requests::produce(&self.topic.name, 0, self.batch.clone(), acks).with_timeout_ms(TIMEOUT_MS);
        let frame = requests::frame(PRODUCE_VERSION, 0, &request)?;
        let frame = [&(frame.len() as u32).to_be_bytes()[..], &frame].concat();
        let mut sent_at = VecDeque::new();
        let mut latency = latency_histogram();
        let began_at = Instant::now();
        let end = self.batches + count;
        loop {
            while sent_at.len() < in_flight && self.batches < end && began_at.elapsed() < span {
                sent_at.push_back(Instant::now());
                self.client.send_bytes(&frame)?;
                self.batches += 1;
            }
            let Some(oldest) = sent_at.pop_front() else { break };
            producer::check(&self.client.receive::<ProduceRequest>(PRODUCE_VERSION)?, 1)?;
            latency.saturating_record(nanoseconds(oldest.elapsed()));
        }
        Ok(latency)
    }

    /// Fetches up to `count` batches, from that with the number `first` on. Returns how many there were.
    pub(super) fn fetch(&mut self, first: u64, count: usize) -> Result<u64> {
        let began_at = Instant::now();
        loop {
            // A response is empty if the download of evicted records takes long.
            match self.fetch_once(first, count)? {
                0 => ensure!(began_at.elapsed() < PATIENCE, "batch {first} does not arrive"),
                read => return Ok(read),
            }
        }
    }

    fn fetch_once(&mut self, first: u64, count: usize) -> Result<u64> {
        let mut offset = Offset((first * self.records_per_batch) as i64);
        let request = requests::fetch(&self.topic.name, 0, offset, (count * self.batch.len()) as i32, 1_000);
        let response = self.client.call_into(FETCH_VERSION, &request, &mut self.buffer)?;
        let partition = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let partition = partition.context("no partition in the response")?;
        ensure!(partition.error_code == 0, "fetch at {offset}: error {}", partition.error_code);
        let mut read = 0;
        for batch in ottla_records::batches(partition.records.unwrap_or_default()).map_while(Result::ok) {
            ensure!(batch.header().base_offset == offset, "expected offset {offset}: {:?}", batch.header());
            offset = batch.header().next_offset();
            read += 1;
        }
        Ok(read)
    }
}

pub(super) struct Producing<'c> {
    log: Log<'c>,
    replay: Replay,
}

impl<'c> Producing<'c> {
    pub(super) fn new(topic: &Topic<'c>, replay: Replay) -> Result<Producing<'c>> {
        Ok(Producing { log: Log::connect(topic, replay.batch, replay.is_tls)?, replay })
    }
}

impl Driver for Producing<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let cluster = self.log.topic.cluster;
        let space = machine::free_bytes(cluster.directory())?.saturating_sub(RESERVE_BYTES);
        let count_max = space / (self.log.batch_bytes() * cluster.nodes.len()) as u64;
        ensure!(count_max > 0, "not enough disk space");
        let produce = || self.log.produce(count_max, Duration::from_secs_f64(seconds), self.replay.in_flight, -1);
        let (latency, mut usage) = meter.measure(&cluster.pids(), produce)?;
        let count = latency.len();
        let bytes = count * self.log.batch_bytes() as u64;
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, count);
        usage.add_bytes(bytes);
        usage.add_disk_writes(bytes, cluster.nodes.len());
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
    }
}

pub(super) struct Fetching<'c> {
    log: Log<'c>,
    fetch: Fetch,
}

impl<'c> Fetching<'c> {
    pub(super) fn new(topic: &Topic<'c>, fetch: Fetch) -> Result<Fetching<'c>> {
        Ok(Fetching { log: Log::connect(topic, fetch.batch, fetch.is_tls)?, fetch })
    }
}

impl Driver for Fetching<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let Fetching { log, fetch } = self;
        let mut next = log.batches();
        let count = batches_in_volume(seconds, log.batch_bytes());
        let bytes = count * log.batch_bytes() as u64;
        log.fill(count)?;
        if fetch.source == Source::Disk {
            log.topic.evict()?;
            meter.level_memory(bytes)?;
        }
        let (requests, mut usage) = meter.measure(&log.topic.cluster.pids(), || {
            let mut requests = 0;
            while next < log.batches() {
                next += log.fetch(next, fetch.batches_per_fetch)?;
                requests += 1;
            }
            Ok(requests)
        })?;
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, requests);
        usage.add_bytes(bytes);
        usage.add_disk_reads(bytes);
        Ok(usage.round)
    }
}
