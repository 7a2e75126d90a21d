//! [`Compaction`]: one node compacts a partition in which each key has five records on average.

use anyhow::Result;
use ottla_base::Timestamp;
use ottla_records::BatchBuilder;
use testkit::requests::{self, PRODUCE_VERSION};

use super::{Driver, batches_in_volume, producer};
use crate::batches;
use crate::case::Acks;
use crate::cluster::{Cluster, wait_for};
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

const VALUE_BYTES: usize = 1024;
/// This makes batches of 16 KB, a producer's default.
const RECORDS_PER_BATCH: u64 = 15;
/// The records for each key. The distinct keys make the usual volume of a window.
const VERSIONS: u64 = 5;
const TOPIC_RESOURCE: i8 = 2;

pub(super) struct Compaction<'c> {
    cluster: &'c Cluster,
}

impl<'c> Compaction<'c> {
    pub(super) fn new(cluster: &'c Cluster) -> Compaction<'c> {
        Compaction { cluster }
    }
}

impl Driver for Compaction<'_> {
    /// Only CPU time and memory count: most of the window is the wait for the cleaner's next visit.
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let topic = Topic::create(self.cluster, 1, 1, Acks::Defaults)?;
        let records =
            VERSIONS * RECORDS_PER_BATCH * batches_in_volume(seconds, RECORDS_PER_BATCH as usize * VALUE_BYTES);
        fill(&topic, records)?;
        let ((), mut usage) = meter.measure(&self.cluster.pids(), || {
            self.cluster.configure(TOPIC_RESOURCE, &topic.name, "cleanup.policy", "compact")?;
            wait_for("the cleaner", || Ok(is_compacted(&topic, records).then_some(())))
        })?;
        usage.add_bytes(records * VALUE_BYTES as u64);
        usage.round.retain(|metric, _| matches!(metric, Metric::CpuSPerGb | Metric::ResidentMb));
        Ok(usage.round)
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}

/// Writes so many `records`, and one more that is years younger and so closes their last segment.
fn fill(topic: &Topic<'_>, records: u64) -> Result<()> {
    let mut client = topic.cluster.connect(0)?;
    let mut send = |batch: BatchBuilder, acks| {
        producer::check(
            &client.call(PRODUCE_VERSION, &requests::produce(&topic.name, 0, batch.build().bytes(), acks))?,
            1,
        )
    };
    for first in (0..records).step_by(RECORDS_PER_BATCH as usize) {
        let mut batch = BatchBuilder::default();
        for key in (first..first + RECORDS_PER_BATCH).map(|number| producer::key(0, number) % (records / VERSIONS)) {
            batch.append(Timestamp(1), Some(&key.to_be_bytes()), Some(&[b'v'; VALUE_BYTES]));
        }
        send(batch, 1)?;
    }
    let mut last = BatchBuilder::default();
    last.append(batches::now()?, Some(b"last"), Some(b""));
    send(last, -1)
}

/// True if Ottla's or Kafka's checkpoint says that the topic is compacted up to `offset`.
fn is_compacted(topic: &Topic<'_>, offset: u64) -> bool {
    let has = |path, text: String| std::fs::read_to_string(path).is_ok_and(|checkpoint| checkpoint.contains(&text));
    let of_kafka = topic.cluster.nodes[0].log_dir.join("cleaner-offset-checkpoint");
    has(topic.directory(0).join("compaction-checkpoint"), offset.to_string())
        || has(of_kafka, format!("{} 0 {offset}", topic.name))
}
