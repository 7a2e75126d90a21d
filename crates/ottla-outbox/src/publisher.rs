//! [`Publisher`]: the work of the relay that has won the election.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Clock, SystemClock, Timestamp};
use ottla_client::{AfterRejection, ClusterClient, ProducerRecord, TopicRecords, TransactionalProducer};
use ottla_net::timer;
use tracing::{info, warn};

use crate::table::{Event, Row, RowId, Table};
use crate::topics::Topics;
use crate::{Error, Relay, Result};

/// The header with the row's primary key, by Debezium's name.
const ID_HEADER: &str = "id";

/// The bounds of `transaction.timeout.ms`, which is otherwise twice the timeout of a request. Brokers allow 15 minutes by default.
const TRANSACTION_TIMEOUT_MIN: Duration = Duration::from_secs(30);
const TRANSACTION_TIMEOUT_MAX: Duration = Duration::from_secs(15 * 60);

/// The reasons that rows cannot be published, by their position in the batch.
type Defects = BTreeMap<usize, String>;

pub(crate) struct Publisher<'a> {
    relay: &'a Relay,
    table: Table<'a>,
    topics: Topics<'a>,
    producer: TransactionalProducer<'a>,
    clock: SystemClock,
}

impl<'a> Publisher<'a> {
    /// Fences the previous relay. Rows are read only after that, so none is older than what that one has committed and marked.
    pub(crate) async fn take_over(relay: &'a Relay, cluster: &'a ClusterClient, name: &str) -> Result<Publisher<'a>> {
        let table = Table::open(&relay.database, &relay.options).await?;
        let timeout = cluster.timeout().saturating_mul(2).clamp(TRANSACTION_TIMEOUT_MIN, TRANSACTION_TIMEOUT_MAX);
        let producer = TransactionalProducer::init(cluster, name, timeout).await?;
        let topics = Topics::new(cluster, &table.shape().topic_prefix, &relay.options.topics);
        relay.metrics.set_active(true);
        info!("publishing the table");
        Ok(Publisher { relay, table, topics, producer, clock: SystemClock::new() })
    }

    /// Publishes until the relay is to stop.
    pub(crate) async fn run(mut self) -> Result<()> {
        while !self.relay.stop.is_requested() {
            let (rows, has_more) = self.table.read().await?;
            let (repeated, rows): (Vec<Row>, Vec<Row>) =
                rows.into_iter().partition(|row| self.relay.unmarked.lock().contains(row));
            if !repeated.is_empty() {
                // New rows wait, so that a table that ignores marks gets no more of them published.
                self.mark(&Vec::from_iter(&repeated)).await?;
                continue;
            }
            self.relay.unmarked.lock().clear();
            if !rows.is_empty() {
                self.publish(rows).await?;
            }
            if !has_more {
                self.relay.stop.or(timer::sleep(self.relay.options.poll_interval)).await;
            }
        }
        Ok(())
    }

    async fn publish(&mut self, rows: Vec<Row>) -> Result<()> {
        let (ids, events): (Vec<RowId>, Vec<_>) = rows.iter().cloned().map(|row| (row.id, row.event)).unzip();
        let (records, mut defects) = self.route(&ids, events).await?;
        let after_rejection = if self.sets_aside() { AfterRejection::Continue } else { AfterRejection::Withhold };
        let mut committed = self.producer.commit(records, after_rejection).await?;
        // In the table's order, which is that of its pages.
        committed.written.sort_unstable();
        let written: Vec<&Row> = committed.written.iter().map(|position| &rows[*position as usize]).collect();
        self.mark(&written).await?;
        defects
            .extend(committed.rejected.iter().map(|(position, rejection)| (*position as usize, rejection.to_string())));
        self.on_defects(&ids, defects).await
    }

    async fn mark(&mut self, rows: &[&Row]) -> Result<()> {
        let is_certain = self.table.mark(&Vec::from_iter(rows.iter().map(|row| &row.id))).await;
        let mut unmarked = self.relay.unmarked.lock();
        for row in rows {
            match is_certain {
                Ok(true) => unmarked.remove(*row),
                Ok(false) | Err(_) => unmarked.insert(Row::clone(row)),
            };
        }
        is_certain.map(|_| self.relay.metrics.on_published(rows.len()))
    }

    /// Turns events into records. Unless rows are set aside, the first one with a defect ends the batch.
    async fn route(
        &mut self,
        ids: &[RowId],
        events: Vec<Result<Event, String>>,
    ) -> Result<(Vec<TopicRecords>, Defects)> {
        let with_topic = |event: Event| Ok((self.topics.name(event.topic.as_deref())?, event));
        let events: Vec<Result<_, String>> = events.into_iter().map(|event| event.and_then(with_topic)).collect();
        let reached = events.iter().take_while(|event| event.is_ok() || self.sets_aside());
        let names: BTreeSet<&str> = reached.flatten().map(|(topic, _)| topic.as_str()).collect();
        let partition_counts = self.topics.look_up(names).await?;
        let (now, mut records, mut defects) = (self.clock.wall(), BTreeMap::new(), Defects::new());
        for (position, event) in events.into_iter().enumerate() {
            match event.and_then(|(topic, event)| Ok((partition_counts[&topic].clone()?, topic, event))) {
                Ok((partition_count, topic, event)) => {
                    let empty =
                        |topic: &String| TopicRecords { topic: topic.clone(), partition_count, records: Vec::new() };
                    let record = self.record(position, &ids[position], event, now);
                    records.entry(topic).or_insert_with_key(empty).records.push(record);
                }
                Err(reason) => {
                    defects.insert(position, reason);
                    if !self.sets_aside() {
                        break;
                    }
                }
            }
        }
        Ok((records.into_values().collect(), defects))
    }

    fn record(&self, position: usize, id: &RowId, event: Event, timestamp: Timestamp) -> ProducerRecord {
        let id = (ID_HEADER.to_owned(), Some(Bytes::from(id.to_string())));
        let names = self.table.shape().headers.iter().map(|column| column.name.clone());
        let headers = std::iter::once(id).chain(names.zip(event.headers)).collect();
        let value = event.payload.or_else(|| (!self.relay.options.has_tombstones).then(Bytes::new));
        ProducerRecord { id: position as u64, partition: None, timestamp, key: event.key, value, headers }
    }

    async fn on_defects(&mut self, ids: &[RowId], defects: Defects) -> Result<()> {
        let (ids, reasons): (Vec<&RowId>, Vec<&str>) =
            defects.iter().map(|(position, reason)| (&ids[*position], reason.as_str())).unzip();
        let Some((id, reason)) = ids.first().zip(reasons.first()) else { return Ok(()) };
        if !self.sets_aside() {
            let table = self.table.shape().name.to_string();
            return Err(Error::Row { table, id: id.to_string(), reason: (*reason).to_owned() });
        }
        self.table.set_aside(&ids, &reasons).await?;
        self.relay.metrics.on_set_aside(ids.len());
        warn!(code = "outbox-set-aside", rows = ids.len(), first_id = %id, %reason, "set rows aside that cannot be published");
        Ok(())
    }

    fn sets_aside(&self) -> bool {
        self.table.shape().set_aside.is_some()
    }
}
