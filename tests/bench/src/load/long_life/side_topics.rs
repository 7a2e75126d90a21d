//! [`SideTopics`]: the other topics of a long life, and their clients. Each client has a thread, and runs until the window is over.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use ottla_records::{BatchBuilder, Compression};
use testkit::Client;
use testkit::requests::{self, PRODUCE_VERSION};

use super::Window;
use super::timeline::{Event, Kind};
use crate::batches;
use crate::case::{Acks, BatchShape, LARGE};
use crate::cluster::{Cluster, PATIENCE, Server};
use crate::load::producer::{self, Producers, Schedule};
use crate::topic::{TIMEOUT_MS, Topic};

const CACHED_PARTITIONS: u32 = 8;
/// One such batch in each interval makes 5 MB/s.
const CACHED_BATCH: BatchShape = BatchShape { records: 48, value_bytes: 1024 };
const CACHED_INTERVAL: Duration = Duration::from_millis(10);

/// The batches of 1 MB in a window. Ottla takes a producer snapshot after each 64 MiB.
const BULK_BATCHES: u32 = 220;

const COMPACTED_RECORDS_PER_BATCH: u32 = 15;
const COMPACTED_VALUE: [u8; 1024] = [b'v'; 1024];
const COMPACTED_INTERVAL: Duration = Duration::from_millis(20);
/// Even the segments of the shortest window have several records of each key.
const COMPACTED_KEYS: u32 = 2_000;

/// The partitions of the topics that come and go, one after the other. Ottla syncs many new partitions in another way than few.
const TRANSIENT_PARTITIONS: [usize; 8] = [8, 100, 8, 100, 8, 100, 8, 100];

pub(super) struct SideTopics<'c> {
    cached: Topic<'c>,
    pub(super) bulk: Topic<'c>,
    pub(super) compacted: Topic<'c>,
    /// The acknowledged records of the cached topic.
    cached_records: AtomicU64,
}

impl<'c> SideTopics<'c> {
    pub(super) fn create(cluster: &'c Cluster, window: Duration) -> Result<SideTopics<'c>> {
        // The bucket is in memory, and these topics would add gigabytes to it.
        let no_backup: &[_] = if cluster.server == Server::Kafka { &[] } else { &[("backup.enable", "false")] };
        let segment_ms = (window / 6).as_millis().to_string();
        let compaction = [("cleanup.policy", "compact"), ("segment.ms", segment_ms.as_str())];

        Ok(SideTopics {
            cached: Topic::create_with(cluster, CACHED_PARTITIONS as usize, 1, Acks::Cached, no_backup)?,
            bulk: Topic::create_with(cluster, 1, 1, Acks::Defaults, no_backup)?,
            compacted: Topic::create_with(cluster, 1, 1, Acks::Defaults, &compaction)?,
            cached_records: AtomicU64::new(0),
        })
    }

    pub(super) fn cached_records(&self) -> u64 {
        self.cached_records.load(Ordering::Relaxed)
    }

    pub(super) fn feed_cached(&self, window: &Window) -> Result<()> {
        let mut client = self.cached.cluster.connect(0)?;
        let batch = batches::build(CACHED_BATCH)?;
        window.repeat(CACHED_INTERVAL, |number| {
            produce(&mut client, &self.cached, number % CACHED_PARTITIONS, batch.clone())?;
            self.cached_records.fetch_add(CACHED_BATCH.records as u64, Ordering::Relaxed);
            Ok(())
        })
    }

    pub(super) fn feed_bulk(&self, window: &Window) -> Result<()> {
        let mut client = self.bulk.cluster.connect(0)?;
        let batch = batches::build(LARGE)?;
        window.repeat(window.length / BULK_BATCHES, |_| produce(&mut client, &self.bulk, 0, batch.clone()))
    }

    pub(super) fn feed_compacted(&self, window: &Window) -> Result<()> {
        let mut client = self.compacted.cluster.connect(0)?;
        window.repeat(COMPACTED_INTERVAL, |number| {
            let now = batches::now()?;
            let mut batch = BatchBuilder::default();
            for nth in 0..COMPACTED_RECORDS_PER_BATCH {
                let key = (number * COMPACTED_RECORDS_PER_BATCH + nth) % COMPACTED_KEYS;
                batch.append(now, Some(&key.to_be_bytes()), Some(&COMPACTED_VALUE));
            }
            produce(&mut client, &self.compacted, 0, batch.build().bytes())
        })
    }

    /// Creates a topic and writes to each of its partitions, and deletes it in the next step. Returns these events.
    pub(super) fn come_and_go(&self, window: &Window) -> Result<Vec<Event>> {
        let mut remaining = TRANSIENT_PARTITIONS.into_iter();
        let mut existing: Option<Topic<'_>> = None;
        let mut events = Vec::new();

        let steps = 2 * TRANSIENT_PARTITIONS.len() as u32;
        window.repeat(window.length / steps, |_| {
            let began_at = Instant::now();
            if let Some(topic) = existing.take() {
                topic.delete()?;
                events.push(Event::since(began_at, Kind::TopicDeletion { partitions: topic.partitions }));
            } else if let Some(partitions) = remaining.next() {
                existing = Some(create_and_fill(self.bulk.cluster, partitions)?);
                events.push(Event::since(began_at, Kind::TopicCreation { partitions }));
            }
            Ok(())
        })?;
        Ok(events)
    }
}

fn create_and_fill(cluster: &Cluster, partitions: usize) -> Result<Topic<'_>> {
    let topic = Topic::create(cluster, partitions, 1, Acks::Defaults)?;
    Producers::connect(&topic, 1, Compression::None)?.run(Schedule::EachPartition, Instant::now(), PATIENCE)?;
    Ok(topic)
}

fn produce(client: &mut Client, topic: &Topic<'_>, partition: u32, batch: Bytes) -> Result<()> {
    let request = requests::produce(&topic.name, partition as i32, batch, -1).with_timeout_ms(TIMEOUT_MS);
    producer::check(&client.call(PRODUCE_VERSION, &request)?, 1)
}
