//! Reads whole partitions that no client writes to any more.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use history::Value;
use ottla_protocol::messages::FetchResponse;
use ottla_records::batches;

use crate::client::cluster::ClusterClient;
use crate::client::messages::{self, FetchTerms, Position};
use crate::client::views;

const TIMEOUT: Duration = Duration::from_secs(3);

/// The key of a marker that aborts: version 0 and type 0.
const ABORT_KEY: [u8; 4] = [0; 4];

/// A partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) offsets: Range<i64>,
    /// The key and the value at each offset.
    pub(super) records: BTreeMap<i64, (Vec<u8>, Option<Bytes>)>,
    /// The numbers that a `read_committed` consumer gets from transactions.
    pub(super) committed: Vec<(i64, Value)>,
}

impl Contents {
    /// True if it has all of `earlier`, and behind that only the markers of transactions that have timed out since.
    pub(super) fn continues(&self, earlier: &Contents) -> bool {
        let is_whole = self.records.range(..earlier.offsets.end).eq(&earlier.records);
        let has_only_aborts = self.records.range(earlier.offsets.end..).all(|(_, (key, _))| *key == ABORT_KEY);
        is_whole
            && has_only_aborts
            && self.offsets.start == earlier.offsets.start
            && self.committed == earlier.committed
    }
}

/// Retries without a limit; the caller sets a deadline.
pub(super) async fn read(cluster: &mut ClusterClient, topic: &str, partition: i32) -> Contents {
    loop {
        if let Some(contents) = try_read(cluster, (topic, partition)).await {
            return contents;
        }
        cluster.doubt_leader(topic, partition);
        cluster.back_off().await;
    }
}

async fn try_read(cluster: &mut ClusterClient, partition: (&str, i32)) -> Option<Contents> {
    let start = offset_at(cluster, partition, messages::EARLIEST).await?;
    let end = offset_at(cluster, partition, messages::LATEST).await?;
    let (mut contents, mut next) = (Contents { offsets: start..end, ..Contents::default() }, start);
    while next < end {
        let response = fetch(cluster, partition, next).await?;
        let fetched = response.responses.first()?.partitions.first().filter(|it| it.error_code == 0)?;
        // A slow download leaves a response empty. Beginning again could take longer than the time to the next one.
        let Some(bytes) = fetched.records.clone().filter(|bytes| !bytes.is_empty()) else {
            cluster.back_off().await;
            continue;
        };

        contents.committed.extend(views(&response).first()?.committed_from(next));
        for batch in batches(bytes).flatten() {
            let records = batch.records(usize::MAX).flatten().filter(|record| record.offset.0 >= start);
            contents.records.extend(records.map(|it| (it.offset.0, (it.key.unwrap_or_default().to_vec(), it.value))));
            next = batch.header().next_offset().0;
        }
    }
    Some(contents)
}

async fn offset_at(cluster: &mut ClusterClient, partition: (&str, i32), timestamp: i64) -> Option<i64> {
    let request = messages::list_offsets(partition.0, partition.1, timestamp);
    let response = cluster.call_leader(partition, messages::LIST_OFFSETS, &request, TIMEOUT).await.ok()?;
    response.topics.first()?.partitions.first().filter(|it| it.error_code == 0).map(|it| it.offset)
}

async fn fetch(cluster: &mut ClusterClient, partition: (&str, i32), offset: i64) -> Option<FetchResponse> {
    let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 1 << 20, is_read_committed: true };
    let request = messages::fetch(&[(partition.0, partition.1, Position { offset, leader_epoch: -1 })], terms);
    cluster.call_leader(partition, messages::FETCH, &request, TIMEOUT).await.ok()
}
