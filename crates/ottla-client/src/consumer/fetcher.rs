//! [`Fetcher`]: reads the records of any number of partitions of one topic.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{BrokerId, FetchRequest};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_records::{Batch, Malformed, Record, batches};

use super::isolation::AbortedTransactions;
use super::{ConsumerEvent, ConsumerOptions};
use crate::offsets::{self, Offsets, Position};
use crate::{ClusterClient, Error, Rejection, Result, Retry, Topics, topic_name};

/// From the first version with record batches to the last that identifies topics by name.
const VERSIONS: RangeInclusive<i16> = 4..=12;

/// Kafka's `fetch.max.wait.ms`. A fetcher that finds no records sends one request in this time.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// Kafka's `fetch.max.bytes` and `max.partition.fetch.bytes`.
const FETCH_BYTES_MAX: i32 = 50 << 20;
const PARTITION_BYTES_MAX: i32 = 1 << 20;

/// Largest size of a decompressed batch, in bytes.
pub(super) const DECODED_BYTES_MAX: usize = 1 << 30;

/// A consumer of chosen partitions of one topic. It commits no offsets.
#[derive(Debug)]
pub struct Fetcher<'a> {
    cluster: &'a ClusterClient,
    topic: &'a str,
    options: ConsumerOptions,
    partitions: BTreeMap<i32, Cursor>,
    retry: Retry,
}

/// The offsets that remain to be read in one partition.
#[derive(Debug)]
struct Cursor {
    /// The next offset to read.
    position: i64,
    /// The offset at which reading ends, exclusive.
    end: i64,
}

/// The data of one partition in a Fetch response.
struct CompletedFetch {
    batches: Vec<Batch>,
    aborted: AbortedTransactions,
}

impl<'a> Fetcher<'a> {
    /// Looks up the offsets at which reading `partitions` starts and ends. Errors: those of [`offsets::find`].
    pub async fn new(
        cluster: &'a ClusterClient,
        topic: &'a str,
        partitions: &[i32],
        options: ConsumerOptions,
    ) -> Result<Fetcher<'a>> {
        let positions = options.start_offsets(cluster, topic, partitions).await?;
        let ends = match options.stop_at_end {
            true => Some(options.end_offsets(cluster, topic, partitions).await?),
            false => None,
        };
        let mut fetcher = Fetcher::unassigned(cluster, topic, options);
        fetcher.assign(positions, ends.as_ref()).await?;
        Ok(fetcher)
    }

    /// A fetcher without partitions.
    pub(super) fn unassigned(cluster: &'a ClusterClient, topic: &'a str, options: ConsumerOptions) -> Fetcher<'a> {
        Fetcher { cluster, topic, options, partitions: BTreeMap::new(), retry: Retry::within(cluster.timeout()) }
    }

    /// Replaces the partitions with those of `positions`. With `ends`, reading stops at these offsets, and skips partitions without one.
    pub(super) async fn assign(&mut self, positions: Offsets, ends: Option<&Offsets>) -> Result<()> {
        self.partitions.clear();
        self.retry = Retry::within(self.cluster.timeout());
        for (partition, position) in positions {
            let end = ends.map_or(i64::MAX, |ends| ends.get(&partition).copied().unwrap_or_default());
            self.partitions.insert(partition, Cursor { position, end });
            // Such a partition is never fetched, so no leader would report the offset as out of range.
            if position > end {
                self.reset_position(partition).await?;
            }
        }
        Ok(())
    }

    /// The next offset to read in each partition. All records before it were delivered or filtered out.
    pub fn positions(&self) -> Offsets {
        self.partitions.iter().map(|(partition, cursor)| (*partition, cursor.position)).collect()
    }

    /// Returns true if every partition was read to its end, which needs [`ConsumerOptions::stop_at_end`].
    pub fn is_finished(&self) -> bool {
        self.partitions.values().all(Cursor::is_finished)
    }

    /// Sends one request to each leader and passes the records to `on_record` with their partition, each partition's in order, until it
    /// breaks. There may be no records. If nothing is left to read, this waits as long as a leader would.
    ///
    /// The future may be dropped: the positions are correct at any time.
    ///
    /// If a leader is unreachable or has lost leadership, the metadata is refreshed for the next call. Errors: no leader has responded for
    /// the client's timeout, a permanent rejection, a corrupt batch, and those of `on_record`, whose record is then delivered again.
    pub async fn fetch<E: From<Error>>(
        &mut self,
        mut on_record: impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        if self.is_finished() {
            timer::sleep(WAIT_MAX).await;
        }
        let mut transient = None;
        for (partition, fetched) in self.fetch_from_leaders().await {
            match fetched {
                Ok(completed) => {
                    self.retry = Retry::within(self.cluster.timeout());
                    if self.deliver(partition, completed, &mut on_record)?.is_break() {
                        return Ok(());
                    }
                }
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    self.reset_position(partition).await?
                }
                Err(error) if error.is_transient() => transient = Some(error),
                Err(Error::Rejected(source)) => {
                    return Err(Error::Partition { topic: self.topic.to_owned(), partition, source }.into());
                }
                Err(error) => return Err(error.into()),
            }
        }
        if let Some(error) = transient {
            if !self.retry.pause().await {
                return Err(error.into());
            }
            // A failed refresh is ignored, because the next fetch reports the error.
            let _ = self.cluster.metadata(Topics::Named(&[self.topic])).await;
        }
        Ok(())
    }

    fn deliver<E: From<Error>>(
        &mut self,
        partition: i32,
        CompletedFetch { batches, mut aborted }: CompletedFetch,
        on_record: &mut impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<ControlFlow<()>, E> {
        let Cursor { position, end } = self.partitions.get_mut(&partition).expect("the partition was requested");
        for batch in batches {
            let header = batch.header();
            let corrupt = |reason| Error::CorruptBatch { partition, offset: header.base_offset.0, reason };
            if !batch.crc_is_valid() {
                return Err(corrupt("CRC mismatch".to_owned()).into());
            }
            if !aborted.hides(header, batch.payload()) && !header.attributes.is_control() {
                for record in batch.records(DECODED_BYTES_MAX) {
                    let record = record.map_err(|error| corrupt(error.to_string()))?;
                    // A batch arrives whole, even if it begins before the position or extends beyond the end.
                    if !(*position..*end).contains(&record.offset.0) {
                        continue;
                    }
                    let flow = on_record(partition, &record)?;
                    *position = record.offset.0 + 1;
                    if flow.is_break() {
                        return Ok(flow);
                    }
                }
            }
            *position = header.next_offset().0.clamp(*position, *end);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Moves a position that is out of range to the start or the end of the log.
    async fn reset_position(&mut self, partition: i32) -> Result<()> {
        let log_start_offset = self.find_offset(partition, Position::Beginning).await?;
        let high_watermark = self.find_offset(partition, Position::End).await?;
        let cursor = self.partitions.get_mut(&partition).expect("the partition is assigned");
        let from = cursor.position;
        if !(log_start_offset..=high_watermark).contains(&from) {
            let to = if from < log_start_offset { log_start_offset } else { high_watermark };
            cursor.position = to;
            (self.options.on_event)(ConsumerEvent::OffsetReset {
                partition,
                from,
                to,
                log_start_offset,
                high_watermark,
            });
        }
        Ok(())
    }

    async fn find_offset(&self, partition: i32, position: Position) -> Result<i64> {
        let found = offsets::find(self.cluster, self.topic, &[partition], position).await?;
        found.get(&partition).copied().ok_or(Error::IncompleteResponse { api: ApiKey::ListOffsets })
    }

    async fn fetch_from_leaders(&self) -> Vec<(i32, Result<CompletedFetch>)> {
        let unfinished = self.partitions.iter().filter(|(_, cursor)| !cursor.is_finished());
        let by_leader = self.cluster.by_leader(self.topic, unfinished.map(|(partition, _)| *partition));
        let requests = by_leader.into_iter().map(|(leader, partitions)| async move {
            // One error stands for all partitions of the leader: the next fetch requests all of them again.
            self.fetch_from(leader, &partitions).await.unwrap_or_else(|error| vec![(partitions[0], Err(error))])
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    async fn fetch_from(
        &self,
        leader: Option<BrokerId>,
        partitions: &[i32],
    ) -> Result<Vec<(i32, Result<CompletedFetch>)>> {
        let broker = self.cluster.leader_connection(leader).await?;
        let response = broker.call(VERSIONS, &self.request(partitions)).await?;
        Rejection::check(response.error_code, None)?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions);
        let requested = data.filter(|data| partitions.binary_search(&data.partition_index).is_ok());
        Ok(requested.map(|data| (data.partition_index, self.complete(data))).collect())
    }

    fn request(&self, partitions: &[i32]) -> FetchRequest {
        let partition = |index: &i32| {
            FetchPartition::default()
                .with_partition(*index)
                .with_current_leader_epoch(-1)
                .with_fetch_offset(self.partitions[index].position)
                .with_partition_max_bytes(PARTITION_BYTES_MAX)
        };
        let topic = FetchTopic::default()
            .with_topic(topic_name(self.topic))
            .with_partitions(partitions.iter().map(partition).collect());
        FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(i32::try_from(WAIT_MAX.as_millis()).expect("less than a second"))
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES_MAX)
            .with_isolation_level(self.options.isolation.level())
            .with_session_epoch(-1)
            .with_topics(vec![topic])
    }

    fn complete(&self, data: PartitionData) -> Result<CompletedFetch> {
        Rejection::check(data.error_code, None)?;
        let (partition, mut whole) = (data.partition_index, Vec::new());
        for batch in batches(data.records.unwrap_or_default()) {
            match batch {
                Ok(batch) => whole.push(batch),
                // The response was full: the next one has the rest.
                Err(Malformed::Truncated { .. }) if !whole.is_empty() => break,
                Err(malformed) => {
                    let offset =
                        whole.last().map_or(self.partitions[&partition].position, |last| last.header().next_offset().0);
                    return Err(Error::CorruptBatch { partition, offset, reason: malformed.to_string() });
                }
            }
        }
        let aborted = AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default());
        Ok(CompletedFetch { batches: whole, aborted })
    }
}

impl Cursor {
    fn is_finished(&self) -> bool {
        self.position >= self.end
    }
}
