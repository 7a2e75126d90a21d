//! [`Producers`]: sends the requests that Kafka's Java producer sends with its default settings, for a fraction of its
//! CPU time.
//!
//! Records gather in a batch for each partition. A node is *ready* once one of its batches is full or has lingered, or
//! the buffer is exhausted. It then gets a request with the oldest batch of each of its partitions. Source: Kafka's
//! `RecordAccumulator.ready` and `drain`.
//!
//! The load is open-loop: a [`Schedule`] fixes the time at which each record is due, and its latency counts from then,
//! however late it is sent. One thread runs all producers. Nothing is retried: any error fails the measurement.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BytesMut};
use hdrhistogram::Histogram;
use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::Response;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse, TopicName, TransactionalId};
use ottla_records::{BatchBuilder, Compression};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use testkit::Client;
use testkit::requests::{self, PRODUCE_VERSION};

use super::{Overloaded, json};
use crate::batches;
use crate::cluster::wait_for;
use crate::metric::{latency_histogram, nanoseconds};
use crate::topic::{TIMEOUT_MS, Topic};

/// A value begins with the time at which its record was due, in nanoseconds from the start of the schedule.
pub(super) const VALUE_BYTES: usize = 500;
/// An upper bound of a record with its key and framing.
pub(super) const RECORD_BYTES: usize = VALUE_BYTES + 24;

/// `linger.ms`.
const LINGER: Duration = Duration::from_millis(5);
/// `batch.size`.
const BATCH_BYTES: usize = 16 << 10;
/// `max.request.size`.
const REQUEST_BYTES: usize = 1 << 20;
/// `max.in.flight.requests.per.connection`.
const IN_FLIGHT: usize = 5;
/// `buffer.memory`. A batch holds `batch.size` of it until it is acknowledged, however few records it has.
const BATCHES_MAX: usize = (32 << 20) / BATCH_BYTES;

/// The records of a full batch without compression.
pub(crate) const RECORDS_PER_BATCH: usize = BATCH_BYTES / RECORD_BYTES;
/// The most records that are appended between two visits to the sockets. In Java, another thread sends meanwhile.
const RECORDS_PER_STEP: usize = 2 * RECORDS_PER_BATCH;
/// The longest sleep, and so the longest that a full batch goes unnoticed.
const STEP: Duration = Duration::from_millis(1);

const INIT_PRODUCER_ID_VERSION: i16 = 2;

/// The records of one window.
#[derive(Debug, Clone, Copy)]
pub(super) enum Schedule {
    /// One record from each producer to each partition, at once.
    EachPartition,
    /// `count` records with random keys, `rate` per second.
    Paced { count: u64, rate: u32, seed: u64 },
    /// Records with random keys whenever the buffer has space, for `span`. So many in a row have the same key.
    Flood { span: Duration, seed: u64, run: u64 },
}

/// The outcome of a schedule.
#[derive(Debug)]
pub(super) struct Produced {
    pub(super) requests: u64,
    pub(super) batches: u64,
    /// The time from when each record was due to its acknowledgement, in nanoseconds.
    pub(super) latency: Histogram<u64>,
    /// That time for the oldest record of each request.
    pub(super) waits: Vec<Range<Instant>>,
}

/// Idempotent producers of one topic, which take the records of a schedule in turn.
#[derive(Debug)]
pub(super) struct Producers {
    topic: TopicName,
    /// The node that leads each partition.
    leaders: Vec<usize>,
    producers: Vec<Producer>,
    content: Content,
}

/// The values, and the form in which they are sent.
#[derive(Debug)]
struct Content {
    values: Vec<Vec<u8>>,
    compression: Compression,
    /// The uncompressed bytes that fill a batch. Java's producer also estimates them from the compression ratio.
    batch_capacity: usize,
}

#[derive(Debug)]
struct Producer {
    id: (ProducerId, ProducerEpoch),
    partitions: Vec<Partition>,
    /// One for each node.
    connections: Vec<Connection>,
    /// The batches that are not acknowledged yet.
    batches: usize,
    /// True if a record waits for space in the buffer.
    is_exhausted: bool,
}

#[derive(Debug, Default)]
struct Partition {
    next_sequence: i32,
    unsent: VecDeque<Batch>,
}

#[derive(Debug)]
struct Batch {
    builder: BatchBuilder,
    capacity: usize,
    /// The time at which each record was due.
    due: Vec<Duration>,
}

#[derive(Debug)]
struct Connection {
    socket: TcpStream,
    /// The node's partitions that have unsent batches.
    waiting: VecDeque<usize>,
    /// The time from which on the node is ready; `Duration::MAX` while nothing waits.
    ready_at: Duration,
    in_flight: VecDeque<Request>,
    outgoing: BytesMut,
    incoming: BytesMut,
}

/// A request that waits for its response.
#[derive(Debug, Default)]
struct Request {
    batches: usize,
    due: Vec<Duration>,
}

impl Producers {
    pub(super) fn connect(topic: &Topic<'_>, count: usize, compression: Compression) -> Result<Producers> {
        let leaders: Vec<usize> = topic.positions()?.iter().map(|position| position.leader).collect();
        let mut client = topic.cluster.connect(0)?;
        let mut producers = Vec::new();
        for _ in 0..count {
            let connections = topic.cluster.nodes.iter().map(|node| Connection::new(TcpStream::connect(node.address)?));
            producers.push(Producer {
                id: init_producer_id(&mut client, None)?,
                partitions: leaders.iter().map(|_| Partition::default()).collect(),
                connections: connections.collect::<Result<_>>().context("connect a producer")?,
                batches: 0,
                is_exhausted: false,
            });
        }
        Ok(Producers {
            topic: requests::topic_name(&topic.name),
            leaders,
            producers,
            content: Content::new(compression),
        })
    }

    /// The number of records of a paced schedule that go to `node`.
    pub(super) fn records_for(&self, node: usize, count: u64, seed: u64) -> u64 {
        (0..count).filter(|number| self.leaders[self.partition_of(key(seed, *number))] == node).count() as u64
    }

    /// Sends the records of `schedule`, whose times count from `start`, and waits for their acknowledgements. Errors: a
    /// broker responds with an error, or the records are not all acknowledged by `deadline`.
    pub(super) fn run(&mut self, schedule: Schedule, start: Instant, deadline: Duration) -> Result<Produced> {
        let mut produced = Produced { requests: 0, batches: 0, latency: latency_histogram(), waits: Vec::new() };
        let start_ms = batches::now()?;
        let mut number = 0;
        let mut buffer = vec![0; 64 << 10];
        loop {
            let now = start.elapsed();
            ensure!(now < deadline, Overloaded);
            let mut wake_at = now;
            for _ in 0..RECORDS_PER_STEP {
                let record = self.record(schedule, number, now);
                if record.is_none() && self.producers.iter().all(|producer| producer.batches == 0) {
                    return Ok(produced);
                }
                let is_appended =
                    record.is_some_and(|(due, key)| due <= now && self.append(number, key, due, start_ms));
                if !is_appended {
                    wake_at = now + STEP;
                    break;
                }
                number += 1;
            }
            for producer in &mut self.producers {
                wake_at = wake_at.min(producer.send(&self.topic, now)?);
            }
            for (producer, node) in self.poll(wake_at.saturating_sub(start.elapsed()))? {
                self.producers[producer].receive(node, &mut buffer, start, &mut produced)?;
            }
        }
    }

    /// The due time and the key of the record with this number; `None` after the last.
    fn record(&self, schedule: Schedule, number: u64, now: Duration) -> Option<(Duration, u64)> {
        match schedule {
            Schedule::EachPartition => {
                let partition = number / self.producers.len() as u64;
                (partition < self.leaders.len() as u64).then_some((now, partition))
            }
            Schedule::Paced { count, rate, seed } => {
                (number < count).then(|| (Duration::from_secs(number) / rate, key(seed, number)))
            }
            Schedule::Flood { span, seed, run } => (now < span).then(|| (now, key(seed, number / run))),
        }
    }

    fn partition_of(&self, key: u64) -> usize {
        (key % self.leaders.len() as u64) as usize
    }

    /// Returns false if the producer's buffer is exhausted, which blocks the application.
    fn append(&mut self, number: u64, key: u64, due: Duration, start_ms: Timestamp) -> bool {
        let index = self.partition_of(key);
        let Content { values, compression, batch_capacity } = &mut self.content;
        let turn = number as usize % self.producers.len();
        let producer = &mut self.producers[turn];
        let partition = &mut producer.partitions[index];
        let connection = &mut producer.connections[self.leaders[index]];
        if partition.unsent.back().is_none_or(Batch::is_full) {
            producer.is_exhausted = producer.batches == BATCHES_MAX;
            if producer.is_exhausted {
                return false;
            }
            if partition.unsent.is_empty() {
                connection.waiting.push_back(index);
            }
            let builder =
                BatchBuilder::new(*compression).producer(producer.id.0, producer.id.1, partition.next_sequence);
            partition.unsent.push_back(Batch { builder, capacity: *batch_capacity, due: Vec::new() });
            producer.batches += 1;
        }
        let nth = number as usize % values.len();
        let value = &mut values[nth];
        value[..8].copy_from_slice(&nanoseconds(due).to_be_bytes());
        let batch = partition.unsent.back_mut().expect("a batch with space was found or added");
        batch.builder.append(Timestamp(start_ms.0 + due.as_millis() as i64), Some(&key.to_be_bytes()), Some(value));
        batch.due.push(due);
        partition.next_sequence += 1;
        connection.ready_at = connection.ready_at.min(partition.ready_at());
        true
    }

    /// Waits up to `timeout` for connections that can make progress. Returns the producer and the node of each.
    fn poll(&self, timeout: Duration) -> Result<Vec<(usize, usize)>> {
        let mut sockets = Vec::new();
        let mut owners = Vec::new();
        for (index, producer) in self.producers.iter().enumerate() {
            for (node, connection) in producer.connections.iter().enumerate().filter(|(_, it)| !it.in_flight.is_empty())
            {
                let write = if connection.outgoing.is_empty() { PollFlags::empty() } else { PollFlags::OUT };
                sockets.push(PollFd::new(&connection.socket, PollFlags::IN | write));
                owners.push((index, node));
            }
        }
        let timeout = Timespec::try_from(timeout).context("convert a timeout")?;
        rustix::io::retry_on_intr(|| poll(&mut sockets, Some(&timeout))).context("wait for responses")?;
        Ok(owners.into_iter().zip(sockets).filter(|(_, it)| !it.revents().is_empty()).map(|(owner, _)| owner).collect())
    }
}

impl Content {
    fn new(compression: Compression) -> Content {
        if compression == Compression::None {
            return Content { values: vec![vec![b'v'; VALUE_BYTES]], compression, batch_capacity: BATCH_BYTES };
        }

        let values = json::values(VALUE_BYTES);
        let mut sample = BatchBuilder::new(compression);
        for (number, value) in (0..).zip(&values[..BATCH_BYTES / RECORD_BYTES]) {
            sample.append(Timestamp(0), Some(&key(0, number).to_be_bytes()), Some(value));
        }
        let batch_capacity = BATCH_BYTES * sample.size_in_bytes() / sample.build().bytes().len();
        Content { values, compression, batch_capacity }
    }
}

impl Producer {
    /// Sends requests to the nodes that are ready. Returns the time at which the next one is.
    fn send(&mut self, topic: &TopicName, now: Duration) -> Result<Duration> {
        let mut next = Duration::MAX;
        for connection in &mut self.connections {
            while connection.outgoing.is_empty() && connection.in_flight.len() < IN_FLIGHT {
                if connection.waiting.is_empty() || (connection.ready_at > now && !self.is_exhausted) {
                    next = next.min(connection.ready_at);
                    break;
                }
                connection.drain(topic, &mut self.partitions)?;
                connection.write()?;
            }
        }
        Ok(next)
    }

    /// Continues to write to `node`, reads once, and counts the responses that are complete.
    fn receive(&mut self, node: usize, buffer: &mut [u8], start: Instant, produced: &mut Produced) -> Result<()> {
        let connection = &mut self.connections[node];
        connection.write()?;
        match connection.socket.read(buffer) {
            Ok(0) => bail!("the broker closed a producer's connection"),
            Ok(count) => connection.incoming.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error).context("receive a response"),
        }
        let now = start.elapsed();
        while let Some(length) = connection.incoming.first_chunk().map(|prefix| u32::from_be_bytes(*prefix) as usize)
            && connection.incoming.len() >= 4 + length
        {
            let frame = connection.incoming.split_to(4 + length).freeze().slice(4..);
            let request = connection.in_flight.pop_front().context("a response without a request")?;
            check(&ProduceResponse::decode(PRODUCE_VERSION, frame)?.1, request.batches)?;
            request.due.iter().for_each(|due| produced.latency.saturating_record(nanoseconds(now - *due)));
            produced.waits.extend(request.due.iter().min().map(|oldest| start + *oldest..start + now));
            produced.requests += 1;
            produced.batches += request.batches as u64;
            self.batches -= request.batches;
            self.is_exhausted = false;
        }
        Ok(())
    }
}

impl Partition {
    /// The time from which on its oldest batch makes the node ready.
    fn ready_at(&self) -> Duration {
        match self.unsent.front() {
            None => Duration::MAX,
            Some(batch) if batch.is_full() => Duration::ZERO,
            Some(batch) => batch.due[0] + LINGER,
        }
    }
}

impl Batch {
    fn is_full(&self) -> bool {
        self.builder.size_in_bytes() + RECORD_BYTES > self.capacity
    }
}

impl Connection {
    fn new(socket: TcpStream) -> Result<Connection> {
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        let (outgoing, incoming) = Default::default();
        Ok(Connection {
            socket,
            waiting: VecDeque::new(),
            ready_at: Duration::MAX,
            in_flight: VecDeque::new(),
            outgoing,
            incoming,
        })
    }

    /// Encodes a request with the oldest batch of each waiting partition, as far as they fit.
    fn drain(&mut self, topic: &TopicName, partitions: &mut [Partition]) -> Result<()> {
        let mut request = Request::default();
        let mut data = Vec::new();
        let mut bytes = 0;
        for _ in 0..self.waiting.len() {
            let index = self.waiting[0];
            let unsent = &mut partitions[index].unsent;
            bytes += unsent[0].builder.size_in_bytes() * BATCH_BYTES / unsent[0].capacity;
            if bytes > REQUEST_BYTES {
                break;
            }
            let batch = unsent.pop_front().expect("a waiting partition has a batch");
            self.waiting.pop_front();
            self.waiting.extend((!unsent.is_empty()).then_some(index));
            request.batches += 1;
            request.due.extend(batch.due);
            let records = Some(batch.builder.build().bytes());
            data.push(PartitionProduceData::default().with_index(index as i32).with_records(records));
        }
        self.ready_at = self.waiting.iter().map(|index| partitions[*index].ready_at()).min().unwrap_or(Duration::MAX);
        let topic = TopicProduceData::default().with_name(topic.clone()).with_partition_data(data);
        let produce = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![topic]);
        let frame = requests::frame(PRODUCE_VERSION, 0, &produce)?;
        self.outgoing.extend_from_slice(&(frame.len() as u32).to_be_bytes());
        self.outgoing.extend_from_slice(&frame);
        self.in_flight.push_back(request);
        Ok(())
    }

    /// Writes as much as the socket accepts.
    fn write(&mut self) -> Result<()> {
        while !self.outgoing.is_empty() {
            match self.socket.write(&self.outgoing) {
                Ok(count) => self.outgoing.advance(count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).context("send a request"),
            }
        }
        Ok(())
    }
}

/// Checks that `response` acknowledges so many `batches`.
pub(super) fn check(response: &ProduceResponse, batches: usize) -> Result<()> {
    let results = || response.responses.iter().flat_map(|topic| &topic.partition_responses);
    if let Some(failed) = results().find(|result| result.error_code != 0) {
        bail!("produce to partition {}: error {}", failed.index, failed.error_code);
    }
    ensure!(results().count() == batches, "{} results for {batches} batches", results().count());
    Ok(())
}

/// Requests a producer id, until the coordinator is ready.
pub(super) fn init_producer_id(
    client: &mut Client,
    id: Option<TransactionalId>,
) -> Result<(ProducerId, ProducerEpoch)> {
    let request = InitProducerIdRequest::default().with_transactional_id(id).with_transaction_timeout_ms(60_000);
    wait_for("a producer id", || {
        let response = client.call(INIT_PRODUCER_ID_VERSION, &request)?;
        let id = (ProducerId(response.producer_id.0), ProducerEpoch(response.producer_epoch));
        Ok((response.error_code == 0).then_some(id))
    })
}

/// A random key that is the same for every subject. Source: SplitMix64.
pub(super) fn key(seed: u64, number: u64) -> u64 {
    let mixed = ((seed << 40) + number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
