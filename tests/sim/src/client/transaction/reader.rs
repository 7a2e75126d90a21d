//! [`Reader`]: a `read_committed` consumer of all partitions, which also fetches the offsets that transactions have committed.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Action, Ends, FetchedOffset, MicroOp, Offset, Outcome, Process, Record, Value};
use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{GroupId, OffsetFetchRequest};
use testkit::requests::topic_name;

use super::session::text;
use super::{Ledger, Subject, TOPIC, draw_span, find_coordinator, group_name, offset_key};
use crate::client::consumer::{fetch, list_offset};
use crate::client::messages::{FetchTerms, LATEST};
use crate::client::{ClientContext, View};
use crate::journal::PartitionId;

/// OffsetFetch for one group, which can ask for stable offsets (KIP-447).
const OFFSET_FETCH: i16 = 7;

/// Time limit for a response of a coordinator.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum pause between two polls.
const REST_MAX: Duration = Duration::from_millis(300);

/// A client that reads what transactions have committed.
pub(crate) struct Reader {
    context: ClientContext,
    ledger: Ledger,
    process: Process,
    positions: BTreeMap<PartitionId, i64>,
    /// The node that has answered the last OffsetFetch. All groups have the same coordinator.
    coordinator: Option<usize>,
}

impl Reader {
    /// Creates a reader at the start of every partition.
    pub(crate) fn new(context: ClientContext, ledger: Ledger) -> Reader {
        let positions = context.partitions().into_iter().map(|partition| (partition, 0)).collect();
        Reader { process: context.journal.new_process(), context, ledger, positions, coordinator: None }
    }

    pub(crate) async fn run(mut self) {
        while !self.context.is_healed() {
            // With small responses, a Fetch begins and ends in the middle of transactions.
            let bytes_max = [1, 300, 1 << 16][self.context.entropy.below(3) as usize];
            self.poll(bytes_max).await;
            let group = self.context.entropy.below(self.ledger.group_count().max(1).into());
            self.fetch_offsets(group as u32).await;
            timer::sleep(draw_span(&self.context.entropy, REST_MAX)).await;
        }
    }

    /// Reads up to the ends that the partitions have now, and returns those. Retries without a limit; the caller sets a deadline.
    pub(crate) async fn read_records_to_end(&mut self) -> BTreeMap<PartitionId, i64> {
        let mut ends = BTreeMap::new();
        for partition in self.context.partitions() {
            while !ends.contains_key(&partition) {
                match list_offset(&mut self.context, partition, LATEST).await {
                    Some(end) => drop(ends.insert(partition, end)),
                    None => self.context.cluster.back_off().await,
                }
            }
        }
        while ends.iter().any(|(partition, end)| self.positions[partition] < *end) {
            let before = self.positions.clone();
            let bytes_max = [1000, 1 << 16][self.context.entropy.below(2) as usize];
            self.poll(bytes_max).await;
            if self.positions == before {
                timer::sleep(REST_MAX).await;
            }
        }
        ends
    }

    /// Fetches every offset of every group. Retries without a limit; the caller sets a deadline.
    pub(crate) async fn fetch_all_offsets(&mut self) {
        for group in 0..self.ledger.group_count() {
            while !self.fetch_offsets(group).await {
                timer::sleep(REST_MAX).await;
            }
        }
    }

    /// Sends one Fetch to each leader.
    async fn poll(&mut self, bytes_max: i32) {
        let partitions = self.context.partitions();
        let leaders = self.context.connect_to_leaders(&partitions).await;
        let wait_ms = [0, 100][self.context.entropy.below(2) as usize];
        let terms = FetchTerms { wait_ms, bytes_min: 1, bytes_max, is_read_committed: true };
        self.ledger.invoke(self.process, Action::Poll(Vec::new()));
        let known_offsets = self.context.monitor.known_offsets();
        let mut views = fetch(&self.context, &leaders, &self.positions, terms).await;
        let mut seen = Vec::new();
        for partition in partitions {
            match views.remove(&partition) {
                None => self.context.leave_leader(partition),
                Some((from, view)) if view.error == ErrorCode::None => {
                    self.context.monitor.check_fetch(partition, from, &view, &known_offsets);
                    seen.extend(self.consume(partition, from.offset, &view));
                }
                Some((_, view)) if view.error.is_retriable() => self.context.doubt_leader(partition),
                Some((from, View { error, .. })) => {
                    self.context.monitor.on_fetch_error(partition, Some(from.offset), error);
                }
            }
        }
        self.ledger.complete(self.process, Outcome::Ok, Action::Poll(seen));
    }

    /// Moves past the batches of `view`, and returns what it has shown.
    fn consume(&mut self, partition: PartitionId, position: i64, view: &View) -> [MicroOp; 2] {
        let key = self.context.journal.key(partition);
        self.positions.insert(partition, position.max(view.end_offset().unwrap_or(0)));
        let records = view.committed_from(position).into_iter().map(|(offset, value)| Record {
            key,
            offset: Offset(offset),
            value,
        });
        let (last_stable_offset, high_watermark) = (Offset(view.last_stable_offset), Offset(view.high_watermark));
        [MicroOp::Poll(records.collect()), MicroOp::Ends(Ends { key, last_stable_offset, high_watermark })]
    }

    /// Fetches the offsets of a group once. Returns true if all of them were stable.
    async fn fetch_offsets(&mut self, group: u32) -> bool {
        let name = group_name(group);
        if self.coordinator.is_none() {
            self.coordinator = find_coordinator(&mut self.context.cluster, &Subject::Group(name.clone())).await;
        }
        let Some(node) = self.coordinator else { return false };
        let partitions = self.positions.keys().map(|partition| partition.partition).collect();
        let topic = OffsetFetchRequestTopic::default().with_name(topic_name(TOPIC)).with_partition_indexes(partitions);
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(text(&name)))
            .with_topics(Some(vec![topic]))
            .with_require_stable(true);
        self.ledger.invoke(self.process, Action::Poll(Vec::new()));
        let answer = self.context.cluster.call_node(node, OFFSET_FETCH, &request, RESPONSE_TIMEOUT).await;
        let response = answer.ok().filter(|response| response.error_code == 0);
        self.coordinator = response.is_some().then_some(node);
        let partitions = response.iter().flat_map(|response| &response.topics).flat_map(|topic| &topic.partitions);
        let stable = partitions.filter(|partition| partition.error_code == 0).map(|partition| {
            let in_metadata = partition.metadata.as_ref().and_then(|text| text.parse().ok());
            let value = in_metadata.or(u64::try_from(partition.committed_offset).ok()).map(Value);
            MicroOp::FetchOffset(FetchedOffset { key: offset_key(group, partition.partition_index), value })
        });
        let stable: Vec<_> = stable.collect();
        let is_whole = stable.len() == self.positions.len();
        self.ledger.complete(self.process, Outcome::Ok, Action::Poll(stable));
        is_whole
    }
}
