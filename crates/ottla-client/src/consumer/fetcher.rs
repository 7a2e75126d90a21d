//! [`Fetcher`]: reads the records of any number of partitions of one topic.
//!
//! Each leader has one request in flight, which outlives the call that sent it. So no leader waits for another.
//! A request names the leader epoch of the last record, so that the leader tells if an unclean election has removed that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_base::CollectMap as _;
use ottla_net::timer;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_records::{Batch, Malformed, Record, batches};

use super::cursor::Cursor;
use super::isolation::AbortedTransactions;
use super::{ConsumerEvent, ConsumerOptions, SessionlessFetch};
use crate::brokers::PATIENCE;
use crate::offsets::{self, EpochOffset, EpochOffsets, Offsets, Position};
use crate::{ClusterClient, Error, Rejection, Result, Retry};

/// From the first version with record batches to the last that identifies topics by name.
const VERSIONS: RangeInclusive<i16> = 4..=12;

/// The first version with the last fetched epoch.
const EPOCHS_FROM: i16 = 12;

/// Kafka's `fetch.max.wait.ms`. A fetcher that finds no records sends one request in this time.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// The pause before the leader of a partition that has failed is looked up again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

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
    /// The partitions whose start or end is still being looked up, each with its start if that was given.
    unlocated: BTreeMap<i32, Option<EpochOffset>>,
    /// With `stop_at_end`, the end that each partition had when it was first assigned.
    ends: Offsets,
    /// The leaders that have a request in flight.
    in_flight: BTreeSet<Option<BrokerId>>,
    events: FuturesUnordered<BoxFuture<'a, Event>>,
    /// The time that is left for any leader to respond; `None` if one just has.
    retry: Option<Retry>,
}

/// The end of a wait of some partitions.
enum Event {
    /// The missing starts and ends were looked up.
    Located(Vec<i32>, Result<Bounds>),
    Fetched(Option<BrokerId>, Vec<i32>, Result<FetchResponse>),
    Refreshed(Vec<i32>),
}

/// The offsets that were looked up for some partitions.
struct Bounds {
    starts: Offsets,
    ends: Offsets,
    /// The ends of the leader epochs of given starts.
    epoch_ends: EpochOffsets,
}

/// The data of one partition in a Fetch response.
struct CompletedFetch {
    batches: Vec<Batch>,
    aborted: AbortedTransactions,
    /// The end of the records that the leader shares with the fetcher, if it lacks the last one.
    diverging: Option<EpochOffset>,
}

impl<'a> Fetcher<'a> {
    /// Looks up the offsets at which reading `partitions` starts and ends. Lookups that take long go on during
    /// [`Fetcher::fetch`]. Errors: those of [`offsets::find`].
    pub async fn new(
        cluster: &'a ClusterClient,
        topic: &'a str,
        partitions: &[i32],
        options: ConsumerOptions,
    ) -> Result<Fetcher<'a>> {
        let mut fetcher = Fetcher::unassigned(cluster, topic, options);
        fetcher.assign(partitions, &EpochOffsets::new()).await?;
        Ok(fetcher)
    }

    /// A fetcher without partitions.
    pub(super) fn unassigned(cluster: &'a ClusterClient, topic: &'a str, options: ConsumerOptions) -> Fetcher<'a> {
        Fetcher {
            cluster,
            topic,
            options,
            partitions: BTreeMap::new(),
            unlocated: BTreeMap::new(),
            ends: Offsets::new(),
            in_flight: BTreeSet::new(),
            events: FuturesUnordered::new(),
            retry: None,
        }
    }

    /// Replaces the partitions. Those that are not in `positions` start where the options say.
    pub(super) async fn assign(&mut self, partitions: &[i32], positions: &EpochOffsets) -> Result<()> {
        let Fetcher { cluster, topic, options, .. } = *self;
        let unlocated =
            partitions.iter().map(|partition| (*partition, positions.get(partition).copied())).collect_map();
        let ends = std::mem::take(&mut self.ends);
        *self = Fetcher { unlocated, ends, ..Fetcher::unassigned(cluster, topic, options) };
        cluster.refresh(&[topic]).await;
        let by_leader = cluster.by_leader(topic, self.unlocated.keys().copied());
        by_leader.into_values().for_each(|led| self.locate(led));
        while let Ok(Some(Event::Located(partitions, found))) = timer::timeout(PATIENCE, self.events.next()).await {
            self.on_located(partitions, found).await?;
        }
        Ok(())
    }

    /// The next offset to read in each partition whose start is known. All records before it were delivered or filtered out.
    pub fn positions(&self) -> Offsets {
        self.partitions.iter().map(|(partition, cursor)| (*partition, cursor.position)).collect_map()
    }

    /// Adds to each of `positions`, which the fetcher has had, the leader epoch of the record before it.
    pub(super) fn with_epochs(&self, positions: Offsets) -> EpochOffsets {
        let with_epoch = |(partition, offset)| {
            let leader_epoch = self.partitions.get(&partition).and_then(|cursor| cursor.epoch_before(offset));
            (partition, EpochOffset { offset, leader_epoch })
        };
        positions.into_iter().map(with_epoch).collect_map()
    }

    /// Returns true if every partition was read to its end, which needs [`ConsumerOptions::stop_at_end`].
    pub fn is_finished(&self) -> bool {
        self.unlocated.is_empty() && self.partitions.values().all(Cursor::is_finished)
    }

    /// Waits for the next response of any leader, and passes the records to `on_record` with their partition, each
    /// partition's in order, until it breaks. There may be no records. If nothing is left to read, this waits as long as
    /// a leader would.
    ///
    /// The future may be dropped: the positions are correct at any time.
    ///
    /// If a leader is unreachable or has lost leadership, the metadata is refreshed for a later call. Errors: no leader has responded for
    /// the client's timeout (with `stop_at_end`: with records), a permanent rejection, a corrupt batch, and those of `on_record`, whose
    /// record is then delivered again.
    pub async fn fetch<E: From<Error>>(
        &mut self,
        mut on_record: impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        // The time that the caller has spent on the last records does not count.
        self.retry.get_or_insert_with(|| Retry::within(self.cluster.timeout()));
        self.dispatch();
        match self.events.next().await {
            None => timer::sleep(WAIT_MAX).await,
            Some(Event::Located(partitions, found)) => self.on_located(partitions, found).await?,
            Some(Event::Refreshed(partitions)) => self.set_busy(&partitions, false),
            Some(Event::Fetched(leader, partitions, response)) => {
                self.in_flight.remove(&leader);
                self.set_busy(&partitions, false);
                match response {
                    Ok(response) => self.on_fetched(&partitions, response, &mut on_record).await?,
                    Err(error) => self.on_failed(partitions, error)?,
                }
            }
        }
        Ok(())
    }

    /// Begins to look up the starts and ends that `partitions` lack.
    fn locate(&mut self, partitions: Vec<i32>) {
        let Fetcher { cluster, topic, options, .. } = *self;
        let all = || partitions.iter().copied();
        let without_start = Vec::from_iter(all().filter(|partition| self.unlocated[partition].is_none()));
        let without_end = Vec::from_iter(all().filter(|it| options.stop_at_end && !self.ends.contains_key(it)));

        // A partition that seems to be at its end is never fetched, so no leader would report a divergence.
        let unchecked = all().filter(|_| options.stop_at_end);
        let epochs = unchecked.filter_map(|it| Some((it, self.unlocated[&it]?.leader_epoch?))).collect_map();

        let find = async move {
            let starts = options.start_offsets(cluster, topic, &without_start).await?;
            let ends = options.end_offsets(cluster, topic, &without_end).await?;
            Ok(Bounds { starts, ends, epoch_ends: offsets::epoch_ends(cluster, topic, &epochs).await? })
        };
        self.events.push(Box::pin(async move { Event::Located(partitions, find.await) }));
    }

    async fn on_located(&mut self, partitions: Vec<i32>, found: Result<Bounds>) -> Result<()> {
        let follows_others = !self.options.stop_at_end && !self.partitions.is_empty();
        if follows_others && found.as_ref().is_err_and(Error::is_transient) {
            for &partition in &partitions {
                (self.options.on_event)(ConsumerEvent::PartitionUnavailable { partition });
            }
            self.cluster.by_leader(self.topic, partitions).into_values().for_each(|led| self.locate(led));
            return Ok(());
        }
        let Bounds { starts, ends, epoch_ends } = found?;
        self.retry = None;
        self.ends.extend(ends);
        for &partition in &partitions {
            let looked_up = starts.get(&partition).map(|&offset| EpochOffset { offset, leader_epoch: None });
            let start = self.unlocated.remove(&partition).flatten().or(looked_up);
            let end = if self.options.stop_at_end { self.ends.get(&partition).copied() } else { Some(i64::MAX) };
            let (start, end) = start.zip(end).ok_or(Error::IncompleteResponse { api: ApiKey::ListOffsets })?;
            self.partitions.insert(partition, Cursor::new(start, end));
        }
        for (partition, epoch_end) in epoch_ends {
            self.rewind(partition, epoch_end);
        }
        for partition in partitions {
            let Cursor { position, end, .. } = self.partitions[&partition];
            // Such a partition is never fetched, so no leader would report the offset as out of range.
            if position > end {
                self.reset_position(partition).await?;
            }
        }
        Ok(())
    }

    /// Sends a request to each leader that has none in flight.
    fn dispatch(&mut self) {
        let ready = self.partitions.iter().filter(|(_, cursor)| !cursor.is_finished() && !cursor.is_busy);
        for (leader, partitions) in self.cluster.by_leader(self.topic, ready.map(|(partition, _)| *partition)) {
            if self.in_flight.insert(leader) {
                self.set_busy(&partitions, true);
                let response = fetch_from(self.cluster, leader, self.request(&partitions));
                self.events.push(Box::pin(async move { Event::Fetched(leader, partitions, response.await) }));
            }
        }
    }

    async fn on_fetched<E: From<Error>>(
        &mut self,
        requested: &[i32],
        response: FetchResponse,
        on_record: &mut impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        let mut failed = Vec::new();
        let mut transient = None;
        let mut delayed = None;
        // A quota is no failure, however long it holds the records back.
        let expects_records = self.options.stop_at_end && response.throttle_time_ms == 0;
        let mut all = Vec::from_iter(response.responses.into_iter().flat_map(|topic| topic.partitions));
        all.retain(|data| requested.binary_search(&data.partition_index).is_ok());
        for data in all {
            let partition = data.partition_index;
            match self.complete(data) {
                Ok(CompletedFetch { diverging: Some(epoch_end), .. }) => {
                    self.retry = None;
                    self.rewind(partition, epoch_end);
                }
                Ok(completed) if expects_records && completed.batches.is_empty() => delayed = Some(partition),
                Ok(completed) => {
                    self.retry = None;
                    if self.deliver(partition, completed, on_record)?.is_break() {
                        return Ok(());
                    }
                }
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    self.reset_position(partition).await?
                }
                Err(error) if error.is_transient() => {
                    failed.push(partition);
                    transient = Some(error);
                }
                Err(error) => self.on_failed(vec![partition], error)?,
            }
        }

        if let Some(error) = transient {
            self.on_failed(failed, error)?;
        }
        Ok(delayed.map_or(Ok(()), |partition| self.on_delayed(partition))?)
    }

    /// `partition` has sent nothing although it is not finished. Errors: no other has either, for the client's timeout.
    fn on_delayed(&self, partition: i32) -> Result<()> {
        if self.retry.as_ref().is_some_and(|retry| retry.remaining().is_zero()) {
            let offset = self.partitions[&partition].position;
            return Err(Error::RecordsDelayed { topic: self.topic.to_owned(), partition, offset });
        }
        Ok(())
    }

    /// Has `partitions` wait for new metadata. Errors: `error`, if it is permanent or the time for retries is over.
    fn on_failed(&mut self, partitions: Vec<i32>, error: Error) -> Result<()> {
        let Fetcher { cluster, topic, .. } = *self;
        let remaining = self.retry.as_ref().map_or(cluster.timeout(), Retry::remaining);
        match error {
            Error::Rejected(source) if !source.is_transient() => {
                Err(Error::Partition { topic: topic.to_owned(), partition: partitions[0], source })
            }
            error if !error.is_transient() || remaining < RETRY_PAUSE => Err(error),
            _ => {
                self.set_busy(&partitions, true);
                self.events.push(Box::pin(async move {
                    timer::sleep(RETRY_PAUSE).await;
                    cluster.refresh(&[topic]).await;
                    Event::Refreshed(partitions)
                }));
                Ok(())
            }
        }
    }

    fn set_busy(&mut self, partitions: &[i32], is_busy: bool) {
        for partition in partitions {
            self.partitions.get_mut(partition).expect("the partition is assigned").is_busy = is_busy;
        }
    }

    fn deliver<E: From<Error>>(
        &mut self,
        partition: i32,
        CompletedFetch { batches, mut aborted, .. }: CompletedFetch,
        on_record: &mut impl FnMut(i32, &Record) -> Result<ControlFlow<()>, E>,
    ) -> Result<ControlFlow<()>, E> {
        let cursor = self.partitions.get_mut(&partition).expect("the partition was requested");
        for batch in batches {
            let header = batch.header();
            let corrupt = |reason| Error::CorruptBatch { partition, offset: header.base_offset.0, reason };
            if !batch.crc_is_valid() {
                return Err(corrupt("CRC mismatch".to_owned()).into());
            }

            cursor.on_batch(header);
            let Cursor { position, end, .. } = &mut *cursor;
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

    /// Moves a position back to `epoch_end` if it is beyond that, because other records have taken the offsets between.
    fn rewind(&mut self, partition: i32, epoch_end: EpochOffset) {
        let cursor = self.partitions.get_mut(&partition).expect("the partition is assigned");
        let from = cursor.position;
        let to = from.min(epoch_end.offset);
        cursor.seek(EpochOffset { offset: to, ..epoch_end });

        if to < from {
            (self.options.on_event)(ConsumerEvent::LogTruncated { partition, from, to });
        }
    }

    /// Moves a position that is out of range to the start or the end of the log.
    async fn reset_position(&mut self, partition: i32) -> Result<()> {
        let log_start_offset = find_offset(self.cluster, self.topic, partition, Position::Beginning).await?;
        let high_watermark = find_offset(self.cluster, self.topic, partition, Position::End).await?;
        let cursor = self.partitions.get_mut(&partition).expect("the partition is assigned");
        let from = cursor.position;
        let to = if from < log_start_offset { log_start_offset } else { from.min(high_watermark) };
        // A position within the log is out of range too if the leader does not know its epoch.
        cursor.seek(EpochOffset { offset: to, leader_epoch: None });

        if to != from {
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

    fn request(&self, partitions: &[i32]) -> FetchRequest {
        let fetch = SessionlessFetch {
            isolation: self.options.isolation,
            wait_max: WAIT_MAX,
            bytes_max: FETCH_BYTES_MAX,
            partition_bytes_max: PARTITION_BYTES_MAX,
            leader_epoch: None,
        };
        let positions = Vec::from_iter(partitions.iter().map(|index| (*index, self.partitions[index].position)));
        let mut request = fetch.request(self.topic, &positions);

        for requested in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            let cursor = &self.partitions[&requested.partition];
            requested.last_fetched_epoch = cursor.epoch_before(cursor.position).unwrap_or(-1);
        }
        request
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
        let diverging = EpochOffset::from_wire(data.diverging_epoch.end_offset, data.diverging_epoch.epoch);
        Ok(CompletedFetch { batches: whole, aborted, diverging: (diverging.offset >= 0).then_some(diverging) })
    }
}

async fn fetch_from(
    cluster: &ClusterClient,
    leader: Option<BrokerId>,
    mut request: FetchRequest,
) -> Result<FetchResponse> {
    let broker = cluster.leader_connection(leader).await?;
    if broker.version(ApiKey::Fetch, VERSIONS)? < EPOCHS_FROM {
        for requested in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            requested.last_fetched_epoch = -1;
        }
    }

    let response = broker.call(VERSIONS, &request).await?;
    Rejection::check(response.error_code, None)?;
    Ok(response)
}

async fn find_offset(cluster: &ClusterClient, topic: &str, partition: i32, position: Position) -> Result<i64> {
    let found = offsets::find(cluster, topic, &[partition], position).await?;
    found.get(&partition).copied().ok_or(Error::IncompleteResponse { api: ApiKey::ListOffsets })
}
