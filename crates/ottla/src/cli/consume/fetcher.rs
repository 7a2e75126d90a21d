//! [`Fetcher`]: reads the records of any number of partitions of one topic.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::future::join_all;
use ottla_client::{Retry, Topics};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{BrokerId, FetchRequest};
use ottla_records::{Batch, Malformed, Record, batches};

use super::isolation::{Aborted, Isolation};
use crate::cli::connect::{Session, is_network_failure};
use crate::cli::offsets::{self, Position};
use crate::cli::output::note;
use crate::cli::refusal::Refusal;
use crate::cli::topic::topic_name;

/// From the first version with record batches to the last that identifies topics by name.
const VERSIONS: RangeInclusive<i16> = 4..=12;

/// Time that a broker may wait for a record. A reader that finds nothing to read sends one request in this time.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// Largest size of a response, and of one partition's records in it, in bytes. These are the defaults of Kafka's consumers.
const FETCH_BYTES_MAX: i32 = 50 << 20;
const PARTITION_BYTES_MAX: i32 = 1 << 20;

/// Largest size of a decompressed batch, in bytes.
pub(super) const DECODED_BYTES_MAX: usize = 1 << 30;

/// A reader of one topic.
pub(super) struct Fetcher<'a> {
    session: &'a Session,
    topic: &'a str,
    isolation: Isolation,
    partitions: BTreeMap<i32, Reading>,
    retry: Retry,
}

/// The progress of reading one partition.
struct Reading {
    /// The next offset to read.
    position: i64,
    /// The offset where reading ends, exclusive.
    end: i64,
}

/// The fetched data of a partition, by its index: batches that hold the position or lie behind it, and the aborted transactions among them.
type FetchedPartition = (i32, anyhow::Result<(Vec<Batch>, Aborted)>);

impl<'a> Fetcher<'a> {
    /// Reads from `positions` on. With `ends`, reads up to these offsets, exclusive, and does not read partitions that have none.
    pub(super) fn new(
        session: &'a Session,
        topic: &'a str,
        positions: BTreeMap<i32, i64>,
        ends: Option<&BTreeMap<i32, i64>>,
        isolation: Isolation,
    ) -> Fetcher<'a> {
        let end = |partition| ends.map_or(i64::MAX, |ends| ends.get(&partition).copied().unwrap_or_default());
        let reading = |(partition, position)| (partition, Reading { position, end: end(partition) });
        let partitions = positions.into_iter().map(reading).collect();
        Fetcher { session, topic, isolation, partitions, retry: Retry::within(session.timeout) }
    }

    /// The next offset to read in each partition. All records before it were passed on, or are not to be shown.
    pub(super) fn positions(&self) -> BTreeMap<i32, i64> {
        self.partitions.iter().map(|(partition, reading)| (*partition, reading.position)).collect()
    }

    /// Returns true if every partition was read to its end.
    pub(super) fn is_finished(&self) -> bool {
        self.partitions.values().all(Reading::is_finished)
    }

    /// Moves positions that lie beyond the log back into it. This is for positions behind the end that is to be read: such a partition is
    /// never fetched, so no leader would refuse the offset.
    pub(super) async fn return_to_log(&mut self) -> anyhow::Result<()> {
        let behind = self.partitions.iter().filter(|(_, reading)| reading.position > reading.end);
        let behind: Vec<i32> = behind.map(|(partition, _)| *partition).collect();
        for partition in behind {
            self.jump(partition).await?;
        }
        Ok(())
    }

    /// Sends one request to each leader and passes the records to `on_record`, each partition's in order, until it breaks. There may be no
    /// records. If nothing is left to read, this waits as long as a leader would.
    ///
    /// The future may be dropped: positions are right at any time.
    ///
    /// If a leader cannot be reached, or does not lead any more, the new leader is looked up, until the session's timeout passes without
    /// any response. Errors: that timeout, a permanent refusal, a damaged batch, and the errors of `on_record`.
    pub(super) async fn fetch(
        &mut self,
        mut on_record: impl FnMut(i32, &Record) -> anyhow::Result<ControlFlow<()>>,
    ) -> anyhow::Result<()> {
        if self.is_finished() {
            timer::sleep(WAIT_MAX).await;
        }
        let mut stuck = None;
        for (partition, fetched) in self.fetch_from_leaders().await {
            match fetched {
                Ok((batches, aborted)) => {
                    self.retry = Retry::within(self.session.timeout);
                    if self.read(partition, batches, aborted, &mut on_record)?.is_break() {
                        return Ok(());
                    }
                }
                Err(error) if is_out_of_range(&error) => self.jump(partition).await?,
                Err(error) if is_transient(&error) => stuck = Some(error),
                Err(error) => return Err(error.context(format!("partition {partition} of {}", self.topic))),
            }
        }
        if let Some(error) = stuck {
            if !self.retry.pause().await {
                return Err(error);
            }
            // An error is ignored, because the next attempt reports it.
            let _ = self.session.cluster.metadata(Topics::Named(&[self.topic])).await;
        }
        Ok(())
    }

    fn read(
        &mut self,
        partition: i32,
        batches: Vec<Batch>,
        mut aborted: Aborted,
        on_record: &mut impl FnMut(i32, &Record) -> anyhow::Result<ControlFlow<()>>,
    ) -> anyhow::Result<ControlFlow<()>> {
        let Reading { position, end } = self.partitions.get_mut(&partition).expect("it was asked for");
        for batch in batches {
            let header = batch.header();
            let damaged = || format!("partition {partition}: the batch at offset {} is damaged", header.base_offset);
            if !batch.crc_is_valid() {
                bail!(damaged());
            }
            if !aborted.hides(&batch) && !header.attributes.is_control() {
                for record in batch.records(DECODED_BYTES_MAX) {
                    let record = record.with_context(damaged)?;
                    // A batch is sent whole, even if its beginning was read before or its end is not to be read.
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

    /// Handles a position that is out of the log's range, because old records were deleted or the log was truncated: moves it to the log's
    /// start or end.
    async fn jump(&mut self, partition: i32) -> anyhow::Result<()> {
        let bound = async |position| {
            let found = offsets::find(self.session, self.topic, &[partition], position).await?;
            found.get(&partition).copied().context("the leader tells no offset")
        };
        let (start, end) = (bound(Position::Beginning).await?, bound(Position::End).await?);
        let Reading { position, .. } = self.partitions.get_mut(&partition).expect("it is read");
        if !(start..=end).contains(position) {
            let next = if *position < start { start } else { end };
            note(format_args!(
                "partition {partition} has offsets {start} to {end}, not {position}: going on at {next}"
            ));
            *position = next;
        }
        Ok(())
    }

    async fn fetch_from_leaders(&self) -> Vec<FetchedPartition> {
        let mut led: BTreeMap<Option<BrokerId>, Vec<(i32, i64)>> = BTreeMap::new();
        for (partition, reading) in self.partitions.iter().filter(|(_, reading)| !reading.is_finished()) {
            let leader = self.session.cluster.leader(self.topic, *partition);
            led.entry(leader).or_default().push((*partition, reading.position));
        }
        let requests = led.into_iter().map(async |(leader, positions)| {
            self.fetch_from_leader(leader, &positions).await.unwrap_or_else(|error| {
                // One error stands for all of the leader's partitions: the next fetch requests all of them again.
                positions.first().map(|(partition, _)| (*partition, Err(error))).into_iter().collect()
            })
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    async fn fetch_from_leader(
        &self,
        leader: Option<BrokerId>,
        positions: &[(i32, i64)],
    ) -> anyhow::Result<Vec<FetchedPartition>> {
        let broker = self.session.leader_broker(leader).await?;
        let partition = |(index, position): &(i32, i64)| {
            FetchPartition::default()
                .with_partition(*index)
                .with_current_leader_epoch(-1)
                .with_fetch_offset(*position)
                .with_partition_max_bytes(PARTITION_BYTES_MAX)
        };
        let topic = FetchTopic::default()
            .with_topic(topic_name(self.topic))
            .with_partitions(positions.iter().map(partition).collect());
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(i32::try_from(WAIT_MAX.as_millis()).expect("a short while"))
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES_MAX)
            .with_isolation_level(self.isolation.level())
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        let response = broker.call(VERSIONS, &request).await?;
        Refusal::check(response.error_code, None)?;
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        Ok(partitions.map(|data| (data.partition_index, batches_of(data))).collect())
    }
}

impl Reading {
    fn is_finished(&self) -> bool {
        self.position >= self.end
    }
}

fn batches_of(data: PartitionData) -> anyhow::Result<(Vec<Batch>, Aborted)> {
    Refusal::check(data.error_code, None)?;
    let aborted = Aborted::new(data.aborted_transactions.as_deref().unwrap_or_default());
    let mut whole = Vec::new();
    for batch in batches(data.records.unwrap_or_default()) {
        match batch {
            Ok(batch) => whole.push(batch),
            // The response was full: the next one has the rest.
            Err(Malformed::Truncated { .. }) if !whole.is_empty() => break,
            Err(malformed) => return Err(malformed.into()),
        }
    }
    Ok((whole, aborted))
}

fn is_out_of_range(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code() == Some(ErrorCode::OffsetOutOfRange))
}

fn is_transient(error: &anyhow::Error) -> bool {
    // A topic that does not exist any more is reported at once.
    is_network_failure(error) || error.downcast_ref().is_some_and(Refusal::is_transient)
}
