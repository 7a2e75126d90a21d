//! [`Client`]: the requests that both clusters get, each of which leaves its outcome in the cluster's [`Ledger`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Clock, Entropy};
use ottla_net::timer;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{GroupId, OffsetCommitRequest, ProduceRequest, StrBytes};
use ottla_protocol::{ErrorCode, Request};
use ottla_records::{Batch, BatchBuilder, Compression, EndTxnMarker, batches};
use parking_lot::Mutex;
use testkit::requests::topic_name;

use super::ledger::{Fate, Ledger, key_of};
use super::plan::COMPACTED;
use crate::client::consumer::list_offset;
use crate::client::messages::{self, EARLIEST, FetchTerms, LATEST, Position};
use crate::client::transaction::{Subject, find_coordinator};
use crate::client::{ClientContext, View, views};
use crate::invariants::epochs;
use crate::journal::PartitionId;
use crate::options::one_of;

/// The records of a batch. A broker takes a batch for a duplicate only if their numbers are equal.
pub(super) const BATCH_RECORDS: i32 = 3;

/// Time limit for a response. It allows for the slowest climate.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
const PRODUCE_TIMEOUT_MS: i32 = 3000;

const OFFSET_COMMIT: i16 = 8;

const CODECS: [Compression; 6] =
    [Compression::None, Compression::None, Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4];

/// A client of one cluster.
pub(super) struct Client {
    pub(super) context: ClientContext,
    pub(super) ledger: Arc<Mutex<Ledger>>,
}

/// A batch that can be sent again.
pub(super) struct Outgoing {
    pub(super) partition: PartitionId,
    pub(super) numbers: Vec<u64>,
    pub(super) bytes: Bytes,
}

/// The part of a partition that was read.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) log_start_offset: i64,
    pub(super) high_watermark: i64,
    pub(super) batches: Vec<Batch>,
    /// The offsets of the records that the consumer does not skip as aborted.
    pub(super) visible: BTreeSet<i64>,
}

/// The isolation level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Isolation {
    Uncommitted,
    Committed,
}

impl Client {
    /// Creates another client on the same host.
    pub(super) fn another(&self, name: &str) -> Client {
        Client { context: self.context.another(name.to_owned()), ledger: self.ledger.clone() }
    }

    /// Pauses for up to `ms_max`.
    pub(super) async fn rest(&self, ms_max: u64) {
        timer::sleep(Duration::from_millis(self.context.entropy.below(ms_max))).await;
    }

    pub(super) fn builder(&self) -> BatchBuilder {
        BatchBuilder::new(one_of(&self.context.entropy, &CODECS))
    }

    /// Fills `builder` with new records for `partition`.
    pub(super) fn fill(&self, mut builder: BatchBuilder, partition: PartitionId, fate: Fate) -> Outgoing {
        let numbers = Vec::from_iter((0..BATCH_RECORDS).map(|_| self.context.journal.new_number()));
        for number in &numbers {
            let key = key_of(*number).to_be_bytes();
            builder.append(self.context.clock.wall(), Some(&key), Some(&number.to_be_bytes()));
            self.ledger.lock().sent.insert(*number, (partition, fate));
        }
        Outgoing { partition, numbers, bytes: builder.build().bytes() }
    }

    pub(super) fn request_for(&self, batch: &Outgoing) -> ProduceRequest {
        let topic = self.context.topic_of(batch.partition);
        messages::produce(&[(topic, batch.partition.partition, batch.bytes.clone())], -1, PRODUCE_TIMEOUT_MS)
    }

    /// Sends `request`, which has `batch`, once.
    pub(super) async fn send(&mut self, batch: &Outgoing, version: i16, request: &ProduceRequest) -> ErrorCode {
        let partition = batch.partition;
        let response =
            self.context.call_leader(partition, version, request, RESPONSE_TIMEOUT).await.unwrap_or_default();
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let (code, base_offset) =
            result.map_or((ErrorCode::RequestTimedOut, -1), |it| (code_of(it.error_code), it.base_offset));
        let (name, first) = (&self.context.name, batch.numbers[0]);
        self.context.journal.trace(format_args!("{name} has sent {first} to {partition}@{base_offset}: {code}"));
        if code == ErrorCode::None {
            self.ledger.lock().acknowledged += batch.numbers.len();
            self.note_records(partition, (base_offset..).zip(batch.numbers.iter().copied()));
        } else if code != ErrorCode::PolicyViolation {
            self.context.doubt_leader(partition);
        }
        code
    }

    /// Sends a new batch without a producer id, once.
    pub(super) async fn send_plain(&mut self, partition: PartitionId) -> ErrorCode {
        let batch = self.fill(self.builder(), partition, Fate::Plain);
        let request = self.request_for(&batch);
        self.send(&batch, messages::PRODUCE, &request).await
    }

    /// Sends such batches until `count` are acknowledged.
    pub(super) async fn write(&mut self, partition: PartitionId, count: usize) {
        for _ in 0..count {
            while self.send_plain(partition).await != ErrorCode::None {
                self.context.cluster.back_off().await;
            }
        }
    }

    /// Sends `request` to the coordinator of `subject`, once.
    pub(super) async fn call_coordinator<R: Request>(
        &mut self,
        subject: &Subject,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let node = find_coordinator(&mut self.context.cluster, subject).await?;
        self.context.cluster.call_node(node, version, request, RESPONSE_TIMEOUT).await.ok()
    }

    /// Commits `offset` for a group without members, and retries until that succeeds.
    pub(super) async fn commit(&mut self, group: &'static str, partition: PartitionId, offset: i64) {
        self.ledger.lock().commits.entry((group, partition)).or_default().insert(offset);
        let committed = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(self.context.topic_of(partition)))
            .with_partitions(vec![committed]);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(StrBytes::from_static_str(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        let subject = Subject::Group(group.to_owned());
        loop {
            let response = self.call_coordinator(&subject, OFFSET_COMMIT, &request).await.unwrap_or_default();
            if response.topics.iter().flat_map(|topic| &topic.partitions).any(|it| it.error_code == 0) {
                return self.context.journal.trace(format_args!("{group} has committed {partition}@{offset}"));
            }
            self.context.cluster.back_off().await;
        }
    }

    /// Like [`Client::try_read`], and retries until that succeeds.
    pub(super) async fn read(&mut self, partition: PartitionId, from: i64, isolation: Isolation) -> Contents {
        loop {
            match self.try_read(partition, from, isolation).await {
                Some(contents) => return contents,
                None => self.context.cluster.back_off().await,
            }
        }
    }

    /// Reads from `from` or the log start up to the high watermark. Returns `None` after an error, and at an open
    /// transaction if the `isolation` stops there.
    pub(super) async fn try_read(
        &mut self,
        partition: PartitionId,
        from: i64,
        isolation: Isolation,
    ) -> Option<Contents> {
        let log_start_offset = list_offset(&mut self.context, partition, EARLIEST).await?;
        let high_watermark = list_offset(&mut self.context, partition, LATEST).await?;
        let mut contents = Contents { log_start_offset, high_watermark, ..Contents::default() };
        let mut position = from.max(log_start_offset);
        while position < high_watermark {
            let (view, batches) = self.fetch(partition, position, isolation).await?;
            contents.visible.extend(view.committed_from(position).into_iter().map(|(offset, _)| offset));
            contents.batches.extend(batches);
            position = view.end_offset()?;
        }
        Some(contents)
    }

    /// Sends one Fetch, and notes its records. Returns `None` after an error.
    pub(super) async fn fetch(
        &mut self,
        partition: PartitionId,
        offset: i64,
        isolation: Isolation,
    ) -> Option<(View, Vec<Batch>)> {
        let topic = self.context.topic_of(partition).to_owned();
        let leader = self.context.cluster.leader(&topic, partition.partition).await.ok()??;
        let mut from = Position { offset, leader_epoch: leader.epoch };
        let is_read_committed = isolation == Isolation::Committed;
        let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 1 << 16, is_read_committed };
        let request = messages::fetch(&[(&topic, partition.partition, from)], terms);
        let before = self.context.monitor.known_offsets();
        let response = self.context.cluster.call_node(leader.node, messages::FETCH, &request, RESPONSE_TIMEOUT).await;
        let mut response = response.unwrap_or_default();
        for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            data.records = data.records.take().map(|records| without_padding(records, offset));
        }
        let Some(view) = views(&response).pop().filter(|view| view.error == ErrorCode::None) else {
            self.context.doubt_leader(partition);
            return None;
        };
        if partition != COMPACTED {
            from.offset = view.batches.first().map_or(offset, |first| first.base_offset.max(offset));
            self.ledger.lock().omitted.extend((offset..from.offset).map(|offset| (partition, offset)));
            self.context.monitor.check_fetch(partition, from, &view, &before);
        } else if let Some(what) = view.damage.clone().or(epochs::check(&view.batches).err()) {
            self.context.journal.violation(format_args!("{partition}, read at {from:?}: {what}"));
        }
        let records = response.responses[0].partitions[0].records.clone().unwrap_or_default();
        let batches = Vec::from_iter(batches(records).map_while(Result::ok));
        self.note_read(partition, &view, &batches);
        Some((view, batches))
    }

    fn note_read(&self, partition: PartitionId, view: &View, batches: &[Batch]) {
        let (name, end) = (&self.context.name, view.end_offset());
        self.context.journal.trace(format_args!("{name} has read {partition} up to {end:?}"));
        self.note_records(partition, view.records_from(0).map(|(offset, value)| (offset, value.0)));
        let mut ledger = self.ledger.lock();
        ledger.polled += view.records_from(0).count();
        let known = ledger.batches.entry(partition).or_default();
        for batch in batches {
            if EndTxnMarker::is_producer_reset(batch.header()) && batch.header().record_count > 0 {
                self.context.journal.violation(format_args!("{name} gets the record of the reset in {partition}"));
            }
            known.entry(batch.header().base_offset.0).or_insert_with(|| batch.clone());
        }
    }

    fn note_records(&self, partition: PartitionId, mut records: impl Iterator<Item = (i64, u64)>) {
        let noted = records.try_for_each(|(offset, number)| self.ledger.lock().on_record(partition, offset, number));
        if let Err(what) = noted {
            self.context.journal.violation(format_args!("{}: {what}", self.context.name));
        }
    }
}

/// Drops the marker below `position` that older clients get in front of a response without records.
fn without_padding(records: Bytes, position: i64) -> Bytes {
    let batches = Vec::from_iter(batches(records.clone()).map_while(Result::ok));
    let Some((first, rest)) = batches.split_first() else { return records };
    let is_below = EndTxnMarker::is_producer_reset(first.header()) && first.header().last_offset().0 < position;
    let is_needed = !rest.is_empty() && rest.iter().all(|batch| batch.header().record_count == 0);
    if is_below && is_needed { records.slice(first.size_in_bytes()..) } else { records }
}

pub(super) fn code_of(error_code: i16) -> ErrorCode {
    ErrorCode::from_code(error_code).unwrap_or(ErrorCode::UnknownServerError)
}
