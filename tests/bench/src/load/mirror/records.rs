//! The records that are mirrored: JSON of 1 KB with random keys, in lz4 batches.

use anyhow::Result;
use bytes::Bytes;
use ottla_protocol::messages::produce_request::PartitionProduceData;
use ottla_records::{BatchBuilder, Compression};
use testkit::requests::{self, PRODUCE_VERSION};

use crate::batches;
use crate::load::{json, producer};
use crate::topic::{TIMEOUT_MS, Topic};

const VALUE_BYTES: usize = 1_000;
/// This makes batches of about 16 KB, a producer's default.
const RECORDS_PER_BATCH: u64 = 45;
/// A batch recurs only beyond the reach of lz4, so that larger batches gain nothing from the repetition.
const DISTINCT_BATCHES: u64 = 64;
const BATCHES_PER_REQUEST: usize = 100;

/// The content of a topic whose partitions are all alike.
#[derive(Debug, Clone, Copy)]
pub(super) struct Backlog {
    pub(super) records_per_partition: u64,
    /// The mean size of a record in the log, where it is compressed.
    pub(super) bytes_per_record: f64,
}

/// Writes whole batches to each partition of an empty `topic` until it has `bytes`; one at least.
pub(super) fn fill(topic: &Topic<'_>, bytes: u64) -> Result<Backlog> {
    let batches = (0..DISTINCT_BATCHES).map(batch).collect::<Result<Vec<_>>>()?;
    let partitions = Vec::from_iter(0..topic.partitions as i32);
    let mut client = topic.cluster.connect(0)?;
    let mut records_per_partition = 0;
    let mut bytes_per_partition = 0;
    for batch in batches.iter().cycle() {
        for partitions in partitions.chunks(BATCHES_PER_REQUEST) {
            let data = PartitionProduceData::default().with_records(Some(batch.clone()));
            let mut request = requests::produce(&topic.name, 0, Bytes::new(), -1).with_timeout_ms(TIMEOUT_MS);
            request.topic_data[0].partition_data = partitions.iter().map(|it| data.clone().with_index(*it)).collect();
            producer::check(&client.call(PRODUCE_VERSION, &request)?, partitions.len())?;
        }
        records_per_partition += RECORDS_PER_BATCH;
        bytes_per_partition += batch.len() as u64;
        if bytes_per_partition * partitions.len() as u64 >= bytes {
            break;
        }
    }
    // The write-back must not fall into a window.
    rustix::fs::sync();
    Ok(Backlog { records_per_partition, bytes_per_record: bytes_per_partition as f64 / records_per_partition as f64 })
}

fn batch(number: u64) -> Result<Bytes> {
    let timestamp = batches::now()?;
    let mut builder = BatchBuilder::new(Compression::Lz4);
    for record in number * RECORDS_PER_BATCH..(number + 1) * RECORDS_PER_BATCH {
        builder.append(
            timestamp,
            Some(&producer::key(record, 0).to_be_bytes()),
            Some(&json::value(record, VALUE_BYTES)),
        );
    }
    Ok(builder.build().bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_compress_to_about_a_third() {
        let ratio = (RECORDS_PER_BATCH as usize * VALUE_BYTES) as f64 / batch(0).unwrap().len() as f64;
        assert!((2.5..3.5).contains(&ratio), "{ratio}");
    }
}
