//! [`Workload`]: the clients' writes and changes, each of which leaves its promise or permission in the ledger.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_admin::TopicPartition;
use ottla_admin::configs::{Operation, Resource};
use ottla_admin::topics::NewTopic;
use ottla_base::{Entropy, ProducerEpoch, ProducerId, SeededEntropy, Timestamp};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_records::{BatchBuilder, Compression};

use super::client::Client;
use super::ledger::{Commit, Due, Ledger, Schema, Sent, Topic};
use super::record::timestamp_of;
use crate::journal::Journal;
use crate::storage::pick;
use crate::tiering;

/// The topic that has the brokers' defaults. Only DeleteRecords shortens it.
pub(super) const KEPT: &str = "kept";
/// The topic whose `retention.bytes` is set and lifted.
pub(super) const TRIMMED: &str = "trimmed";
pub(super) const COMPACTED: &str = "compacted";
/// The topic of a cluster that has one replica, which is reassigned.
pub(super) const SINGLE: &str = "single";
/// The prefix of the topics that come and go.
pub(super) const TEMPORARY: &str = "temporary";

/// The prefix of the topics whose records have the true time, and expire by it.
const EXPIRING: &str = "expiring";

/// The records of each batch. A broker takes a batch for a duplicate only if their numbers are equal.
const BATCH_RECORDS: usize = 2;
const KEYS: u64 = 6;
/// About three batches.
const RETENTION_BYTES: usize = 250;

/// The time in which a change of the metadata reaches all running brokers.
const PROPAGATION: Duration = Duration::from_millis(200);

/// One turn of the clients. An error names a request that was not served.
pub(super) struct Workload<'a> {
    pub(super) client: Client,
    pub(super) ledger: &'a mut Ledger,
    pub(super) journal: Journal,
    pub(super) entropy: SeededEntropy,
    /// True if new topics are tiered, unless they are compacted.
    pub(super) is_tiered: bool,
    /// The ids of the running brokers.
    pub(super) brokers: Vec<i32>,
}

impl Workload<'_> {
    pub(super) async fn create_topics(&mut self) -> Result<(), String> {
        for name in [KEPT, TRIMMED, COMPACTED] {
            self.create(name).await?;
        }
        if self.brokers.len() > 1 {
            self.create(SINGLE).await?;
        }
        self.set_retention(Some(RETENTION_BYTES)).await
    }

    /// Writes a batch to every topic with a new producer, commits an offset and registers a schema.
    pub(super) async fn write(&mut self) -> Result<(), String> {
        let written = self.write_records().await;
        written.and(self.commit().await).and(self.register().await)
    }

    pub(super) async fn write_records(&mut self) -> Result<(), String> {
        let producer_id = self.client.new_producer_id().await.ok_or("no producer id is issued")?;
        if !self.ledger.producer_ids.insert(producer_id) {
            self.journal.violation(format_args!("the producer id {producer_id} is issued twice"));
        }

        let mut outcome = Ok(());
        for name in self.ledger.live_topics() {
            outcome = outcome.and(self.produce(&name, ProducerId(producer_id)).await);
        }
        outcome
    }

    /// Makes some of the changes that older metadata would lack.
    pub(super) async fn change(&mut self) -> Result<(), String> {
        for name in self.ledger.live_topics() {
            if name.starts_with(TEMPORARY) && self.entropy.one_in(2) {
                self.delete(&name).await?;
            }
        }
        if self.entropy.one_in(2) {
            self.create(&format!("{TEMPORARY}{}", self.journal.new_number())).await?;
        }
        if self.entropy.one_in(2) {
            let is_lifted = self.ledger.topic(TRIMMED).retention_bytes.is_none();
            self.set_retention(is_lifted.then_some(RETENTION_BYTES)).await?;
        }
        if self.ledger.topics.contains_key(SINGLE) && self.entropy.one_in(2) {
            self.reassign().await?;
        }
        if self.entropy.one_in(3) {
            self.delete_records().await?;
        }
        timer::sleep(PROPAGATION).await;
        Ok(())
    }

    pub(super) async fn set_retention(&mut self, bytes: Option<usize>) -> Result<(), String> {
        self.journal.trace(format_args!("a client sets the retention of {TRIMMED} to {bytes:?}"));
        let topic = self.ledger.topic(TRIMMED);
        topic.retention_bytes = bytes;
        topic.apply_policy();

        let value = bytes.map_or("-1".to_owned(), |bytes| bytes.to_string());
        let operations = [("retention.bytes".to_owned(), Operation::Set(value))];
        let altered = self.client.admin.alter_configs(&Resource::Topic(TRIMMED.to_owned()), &operations, false).await;
        altered.map_err(|error| format!("the retention is not set: {error}"))
    }

    pub(super) async fn delete(&mut self, name: &str) -> Result<(), String> {
        self.journal.trace(format_args!("a client deletes {name}"));
        self.ledger.lower(name, Due::Nothing, |_| true);
        self.ledger.topic(name).is_deleted = true;
        let deleted = self.client.admin.delete_topics(&[name.to_owned()]).await;
        deleted.map(drop).map_err(|error| format!("{name} is not deleted: {error}"))
    }

    /// Deletes the oldest batch of [`KEPT`].
    pub(super) async fn delete_records(&mut self) -> Result<(), String> {
        let records = &mut self.ledger.topic(KEPT).records;
        let mut offsets = records.values().filter(|sent| sent.due == Due::Served).filter_map(|sent| sent.offset);
        let Some(before) = offsets.nth(BATCH_RECORDS) else { return Ok(()) };
        records.values_mut().filter(|sent| sent.offset < Some(before)).for_each(|sent| sent.due = Due::Nothing);

        self.journal.trace(format_args!("a client deletes the records of {KEPT} before {before}"));
        let deleted = self.client.admin.delete_records(KEPT, &BTreeMap::from([(0, before)])).await;
        deleted.map(drop).map_err(|error| format!("no records are deleted: {error}"))
    }

    async fn create(&mut self, name: &str) -> Result<(), String> {
        // With `segment.ms=1`, each batch begins a segment.
        self.create_with(name, pick(&self.entropy, &["1", "1", "20"])).await
    }

    pub(super) async fn create_with(&mut self, name: &str, segment_ms: &str) -> Result<(), String> {
        let mut configs = vec![("segment.ms", segment_ms)];
        if name == COMPACTED {
            configs.extend([("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")]);
            configs.push(("delete.retention.ms", "1000000000000"));
        } else if name != KEPT {
            configs.extend([("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")]);
        }

        if self.is_tiered && name != COMPACTED {
            configs.extend(tiering::draw_configs(&self.entropy));
        }

        let mut replicas = self.brokers.clone();
        replicas.rotate_left(self.entropy.below(self.brokers.len() as u64) as usize);
        if name == SINGLE {
            replicas.truncate(1);
            configs.push(("min.insync.replicas", "1"));
        }
        self.create_on(name, replicas, configs).await
    }

    /// Creates a topic whose only replica is on the broker `index`, and returns its name. The ledger does not know its
    /// records, so it must be deleted before the next [`Workload::write`].
    pub(super) async fn create_expiring(&mut self, index: usize, retention: Duration) -> Result<String, String> {
        let name = format!("{EXPIRING}{}", self.journal.new_number());
        let retention_ms = retention.as_millis().to_string();
        let configs = vec![("segment.ms", "1"), ("retention.ms", retention_ms.as_str()), ("min.insync.replicas", "1")];
        self.create_on(&name, vec![index as i32 + 1], configs).await?;
        Ok(name)
    }

    /// Writes one record with `timestamp` to a topic of [`Workload::create_expiring`], and returns its offset.
    pub(super) async fn write_at(&mut self, name: &str, timestamp: Timestamp) -> Result<i64, String> {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(timestamp, None, Some(b"value"));
        self.client.produce(name, builder.build().bytes()).await.ok_or(format!("{name} takes no records"))
    }

    async fn create_on(&mut self, name: &str, replicas: Vec<i32>, configs: Vec<(&str, &str)>) -> Result<(), String> {
        self.journal.trace(format_args!("a client creates {name} on {replicas:?}"));
        let created_at = self.journal.new_number();
        let topic = Topic { is_compacted: name == COMPACTED, created_at, assigned_at: created_at, ..Topic::default() };
        self.ledger.topics.insert(name.to_owned(), topic);
        let configs = configs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let topic = NewTopic { name: name.to_owned(), assignment: vec![replicas], configs, ..NewTopic::default() };
        match self.client.admin.create_topic(&topic).await {
            Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
                Err(format!("{name} is not created: {error}"))
            }
            _ => Ok(()),
        }
    }

    async fn reassign(&mut self) -> Result<(), String> {
        let admin = &self.client.admin;
        let has_leader = admin
            .topic(SINGLE)
            .await
            .is_ok_and(|topic| topic.partitions[0].leader.is_some_and(|id| self.brokers.contains(&id)));
        if !has_leader {
            return Ok(());
        }

        let target = pick(&self.entropy, &self.brokers);
        self.journal.trace(format_args!("a client moves {SINGLE} to node {target}"));
        self.ledger.topic(SINGLE).assigned_at = self.journal.new_number();
        let begun = admin.alter_reassignments(&[(TopicPartition::new(SINGLE, 0), Some(vec![target]))]).await;
        begun.map_err(|error| format!("{SINGLE} is not reassigned: {error}"))?;

        for _ in 0..100 {
            timer::sleep(PROPAGATION).await;
            if admin.list_reassignments().await.is_ok_and(|open| open.is_empty()) {
                return Ok(());
            }
        }
        Err(format!("the reassignment of {SINGLE} does not end"))
    }

    async fn produce(&mut self, name: &str, producer_id: ProducerId) -> Result<(), String> {
        let topic = self.ledger.topic(name);
        let records = [(); BATCH_RECORDS].map(|()| (self.journal.new_number(), self.entropy.below(KEYS) as u8));
        let mut builder = BatchBuilder::new(Compression::None).producer(producer_id, ProducerEpoch(0), 0);
        for (number, key) in records {
            let is_tombstone = topic.is_compacted && self.entropy.one_in(3);
            builder.append(timestamp_of(number), Some(&[key]), (!is_tombstone).then_some(b"value"));
        }
        let batch = builder.build().bytes();
        let bytes = batch.len().div_ceil(BATCH_RECORDS);

        let next_offset_max = topic.next_offset_max();
        let base_offset = self.client.produce(name, batch).await;
        self.journal.trace(format_args!("producer {} has sent {records:?} to {name}@{base_offset:?}", producer_id.0));
        let due = if base_offset.is_some() { Due::Served } else { Due::Nothing };
        for (delta, (number, key)) in (0..).zip(records) {
            let offset = base_offset.map(|base_offset| base_offset + delta);
            topic.records.insert(number, Sent { key, bytes, offset, leader_epoch: None, due });
        }
        topic.apply_policy();

        let base_offset = base_offset.ok_or(format!("{name} takes no records"))?;
        if base_offset < topic.next_offset_min {
            self.journal.violation(format_args!("{name}: offset {base_offset} is issued twice, so a group skips it"));
        }
        if self.client.is_ordinary_life && base_offset > next_offset_max {
            self.journal.violation(format_args!("{name} skips to offset {base_offset} in ordinary life"));
        }
        topic.next_offset_min = base_offset + BATCH_RECORDS as i64;
        Ok(())
    }

    /// Commits the end of [`KEPT`], as a consumer that has read it.
    pub(super) async fn commit(&mut self) -> Result<(), String> {
        let number = self.journal.new_number();
        let served = self.ledger.topic(KEPT).records.values().filter(|sent| sent.due == Due::Served);
        let offset = served.filter_map(|sent| sent.offset).max().map_or(0, |last| last + 1);

        self.ledger.commits.insert(number, Commit { offset, due: Due::Nothing });
        self.client.commit(KEPT, offset, number).await.ok_or("no offset is committed")?;
        self.journal.trace(format_args!("the group has committed offset {offset} as {number}"));
        self.ledger.commits.insert(number, Commit { offset, due: Due::Served });
        Ok(())
    }

    async fn register(&mut self) -> Result<(), String> {
        let number = self.journal.new_number();
        let id = self.client.register(number).await.ok_or("no schema is registered")?;
        self.journal.trace(format_args!("schema {number} has the id {id}"));
        if self.ledger.schemas.insert(id, Schema { number, due: Due::Served }).is_some() {
            self.journal.violation(format_args!("the schema id {id} is issued twice"));
        }
        Ok(())
    }
}
