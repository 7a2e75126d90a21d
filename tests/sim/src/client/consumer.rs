//! [`Consumer`]: reads some partitions from its positions, and now and then switches to others.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::join_all;
use history::Process;
use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ListOffsetsRequest;

use super::messages::{FetchTerms, Position};
use super::{ClientContext, LeaderConnection, View, messages, reading};
use crate::journal::{Event, PartitionId, PolledRecord};
use crate::options::Promise;

/// Time limit for a response. A Fetch waits much less than this for records.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of partitions that a consumer reads.
const PARTITIONS_MAX: u64 = 4;

/// A client that reads records.
pub(crate) struct Consumer {
    context: ClientContext,
    process: Process,
    positions: BTreeMap<PartitionId, i64>,
    /// The number of power cuts before its last assignment.
    power_cuts: usize,
}

impl Consumer {
    pub(crate) fn new(context: ClientContext) -> Consumer {
        let process = context.journal.new_process();
        Consumer { context, process, positions: BTreeMap::new(), power_cuts: 0 }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.context.address()
    }

    pub(crate) async fn run(mut self) {
        self.choose_partitions();
        loop {
            let was_healed = self.context.is_healed();
            let was_served = self.poll().await;
            if was_healed && was_served {
                return;
            }
            match self.context.entropy.below(40) {
                0 => self.choose_partitions(),
                1 => self.poll_end_offset().await,
                _ => {}
            }
            timer::sleep(Duration::from_millis(self.context.entropy.below(200))).await;
        }
    }

    /// Chooses some partitions, and starts each either at offset 0 or at the highest known high watermark.
    fn choose_partitions(&mut self) {
        let mut partitions = self.context.partitions();
        let count = 1 + self.context.entropy.below(PARTITIONS_MAX.min(partitions.len() as u64));
        self.positions.clear();
        for _ in 0..count {
            let partition = partitions.swap_remove(self.context.entropy.below(partitions.len() as u64) as usize);
            let known = self.context.monitor.high_watermark(partition).unwrap_or(0);
            let from_start = match self.context.journal.promise(partition) {
                Promise::Durable | Promise::Compacted => self.context.entropy.one_in(2),
                Promise::Cached => true,
                // Retention may have deleted any other offset.
                Promise::Trimmed => false,
            };
            self.positions.insert(partition, if from_start { 0 } else { known });
        }
        self.assign();
    }

    fn assign(&mut self) {
        self.power_cuts = self.context.journal.power_cut_count();
        let keys = self.positions.keys().map(|partition| self.context.journal.key(*partition)).collect();
        self.context.journal.event(self.process, Event::Assigned { keys });
    }

    /// Sends one Fetch. Returns true if every partition was returned without an error.
    async fn poll(&mut self) -> bool {
        let partitions: Vec<_> = self.positions.keys().copied().collect();
        let leaders = self.context.connect_to_leaders(&partitions).await;
        if self.power_cuts != self.context.journal.power_cut_count() {
            self.restart_in_shortened_logs();
        }
        let entropy = &self.context.entropy;
        let terms = FetchTerms {
            wait_ms: [0, 50, 500][entropy.below(3) as usize],
            bytes_min: [1, 10_000][entropy.below(2) as usize],
            bytes_max: [1, 2000, 1 << 16][entropy.below(3) as usize],
            is_read_committed: entropy.one_in(2),
        };
        let keys: Vec<_> = partitions.iter().map(|partition| self.context.journal.key(*partition)).collect();
        let begun = self.context.journal.elapsed();
        self.context.journal.event(self.process, Event::PollBegun);
        let known_offsets = self.context.monitor.known_offsets();
        let mut views = fetch(&self.context, &leaders, &self.positions, terms).await;
        let mut is_whole = true;
        let is_answered = !views.is_empty();
        let mut polled = Vec::new();
        let mut errors = Vec::new();
        for (partition, key) in partitions.into_iter().zip(keys) {
            let Some((from, view)) = views.remove(&partition) else {
                self.context.leave_leader(partition);
                is_whole = false;
                continue;
            };
            if view.error != ErrorCode::None {
                errors.push((partition, view.error));
                continue;
            }
            self.context.monitor.check_fetch(partition, from, &view, &known_offsets);
            let records = view.records_from(from.offset);
            polled.extend(records.map(|(offset, value)| PolledRecord { partition, key, offset, value }));
            self.positions.insert(partition, from.offset.max(view.end_offset().unwrap_or(0)));
        }
        let polled = is_answered.then_some(polled);
        let was_served = is_whole && errors.is_empty();
        self.context.journal.event(self.process, Event::PollEnded { polled, begun });
        for (partition, error) in errors {
            self.on_error(partition, error).await;
        }
        if !is_whole {
            self.context.cluster.back_off().await;
        }
        was_served
    }

    async fn poll_end_offset(&mut self) {
        let Some(partition) = self.positions.keys().next().copied() else { return };
        let known_offsets = self.context.monitor.known_offsets();

        // As in Kafka, a leader that has not heard of its successor returns its own end, unless it is told the newer epoch (KIP-320).
        let topic = self.context.topic_of(partition);
        let own_epoch = self.context.cluster.leader_epoch(topic, partition.partition);
        let newer_epoch = known_offsets.leader_epoch(partition).filter(|epoch| Some(*epoch) > own_epoch);
        let mut request = messages::list_offsets(topic, partition.partition, messages::LATEST);
        request.topics[0].partitions[0].current_leader_epoch = newer_epoch.unwrap_or(-1);

        if let Some(offset) = request_offset(&mut self.context, partition, &request).await {
            self.context.monitor.check_end_offset(partition, offset, &known_offsets);
        }
    }

    /// Starts again at offset 0 in partitions whose log a power cut may have shortened.
    fn restart_in_shortened_logs(&mut self) {
        for (partition, position) in &mut self.positions {
            if self.context.journal.promise(*partition) == Promise::Cached {
                *position = 0;
            }
        }
        self.assign();
    }

    async fn on_error(&mut self, partition: PartitionId, error: ErrorCode) {
        let journal = &self.context.journal;
        let may_be_gone = journal.promise(partition) == Promise::Trimmed
            || (journal.promise(partition) == Promise::Cached && self.power_cuts != journal.power_cut_count());
        match error {
            ErrorCode::OffsetOutOfRange if may_be_gone => self.go_to_start(partition).await,
            error if error.is_retriable() && error != ErrorCode::OffsetOutOfRange => {
                journal.trace(format_args!("{} is told {error} of {partition}", self.process));
                self.context.doubt_leader(partition);
                self.context.cluster.back_off().await;
            }
            error => {
                let position = self.positions.get(&partition);
                self.context.monitor.on_fetch_error(partition, position.copied(), error);
                self.choose_partitions();
            }
        }
    }

    async fn go_to_start(&mut self, partition: PartitionId) {
        if let Some(offset) = list_offset(&mut self.context, partition, messages::EARLIEST).await {
            self.positions.insert(partition, offset);
            self.assign();
        }
    }
}

/// Sends a Fetch to each of `leaders`, once. Returns the response for each partition, and the position from which it was read.
pub(super) async fn fetch(
    context: &ClientContext,
    leaders: &[LeaderConnection],
    offsets: &BTreeMap<PartitionId, i64>,
    terms: FetchTerms,
) -> BTreeMap<PartitionId, (Position, View)> {
    let parts = leaders.iter().map(|LeaderConnection { client, led, .. }| async move {
        let position =
            |(id, epoch): (&PartitionId, &i32)| (*id, Position { offset: offsets[id], leader_epoch: *epoch });
        let positions: Vec<_> = led.iter().map(position).collect();
        let named = positions.iter().map(|(id, position)| (context.topic_of(*id), id.partition, *position));
        let request = messages::fetch(&Vec::from_iter(named), terms);
        let answer = client.call(messages::FETCH, &request, RESPONSE_TIMEOUT).await;
        let views = answer.as_ref().map(reading::views).unwrap_or_default();
        positions.into_iter().zip(views).map(|((id, position), view)| (id, (position, view))).collect::<Vec<_>>()
    });
    join_all(parts).await.into_iter().flatten().collect()
}

/// Requests an offset by timestamp once.
pub(crate) async fn list_offset(context: &mut ClientContext, partition: PartitionId, timestamp: i64) -> Option<i64> {
    let request = messages::list_offsets(context.topic_of(partition), partition.partition, timestamp);
    request_offset(context, partition, &request).await
}

async fn request_offset(
    context: &mut ClientContext,
    partition: PartitionId,
    request: &ListOffsetsRequest,
) -> Option<i64> {
    let answer = context.call_leader(partition, messages::LIST_OFFSETS, request, RESPONSE_TIMEOUT).await.ok()?;
    let answer = answer.topics.first()?.partitions.first()?;
    if answer.error_code != ErrorCode::None.code() {
        context.doubt_leader(partition);
        return None;
    }
    Some(answer.offset)
}

/// Reads a partition from `from` to `to`, and retries until that succeeds. Returns `None` if retention has moved the log start past the
/// next offset to read.
pub(crate) async fn read_to_end(
    context: &mut ClientContext,
    partition: PartitionId,
    from: i64,
    to: i64,
) -> Option<Vec<View>> {
    let mut views = Vec::new();
    let mut position = from;
    let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 1 << 16, is_read_committed: false };
    loop {
        let leaders = context.connect_to_leaders(&[partition]).await;
        let known_offsets = context.monitor.known_offsets();
        let mut views_read = fetch(context, &leaders, &BTreeMap::from([(partition, position)]), terms).await;
        match views_read.remove(&partition) {
            Some((from, view)) if view.error == ErrorCode::None => {
                context.monitor.check_fetch(partition, from, &view, &known_offsets);
                position = view.end_offset().unwrap_or(position);
                let is_end = position >= to.max(view.high_watermark);
                views.push(view);
                if is_end {
                    return Some(views);
                }
            }
            Some((_, view)) if view.error == ErrorCode::OffsetOutOfRange => return None,
            answer => {
                let error = answer.map_or("no answer".to_owned(), |(_, view)| view.error.to_string());
                context.journal.trace(format_args!("{partition} cannot be read at {position}: {error}"));
                context.leave_leader(partition);
                context.cluster.back_off().await;
            }
        }
    }
}
