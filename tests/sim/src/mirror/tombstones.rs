//! A table whose keys are set and deleted, and which both clusters compact. Each key must end in the copy as it does in
//! the source, unless it has changed beyond the mirrored end. No run lasts for `delete.retention.ms`, so tombstones stay.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::{Clock, Entropy};
use ottla_metadata::Ending;
use ottla_records::{Batch, batches};

use super::Run;
use super::client::{BATCH_RECORDS, Client, Outgoing, RESPONSE_TIMEOUT};
use super::plan::TABLE;
use crate::client::consumer::list_offset;
use crate::client::messages::{self, FetchTerms, LATEST, Position};

pub(super) const DELETIONS: &str = "deleted keys";
pub(super) const COMPACTIONS: &str = "compacted copies with tombstones";

const BYTES_MAX: i32 = 1 << 16;

/// The last record of each key.
#[derive(Debug, Default)]
pub(super) struct Table {
    rows: BTreeMap<Option<Bytes>, Row>,
    /// The number of records that were applied.
    records: i64,
}

#[derive(Debug, PartialEq, Eq)]
struct Row {
    offset: i64,
    value: Option<Bytes>,
}

impl Table {
    fn apply(&mut self, batch: &Batch, base_offset: i64) {
        for record in batch.records(BYTES_MAX as usize) {
            let record = record.expect("no fault of this world damages records");
            let offset = base_offset + record.offset.0 - batch.header().base_offset.0;
            if self.rows.get(&record.key).is_none_or(|row| row.offset < offset) {
                self.rows.insert(record.key, Row { offset, value: record.value });
            }
            self.records += 1;
        }
    }
}

/// Sets and deletes keys until the last fault is over. The keys move on, so that the older ones have their last records.
pub(super) async fn write(mut client: Client) {
    let mut first_key = 0;
    while !client.context.is_healed() {
        let (context, mut builder) = (&client.context, client.builder());
        for _ in 0..BATCH_RECORDS {
            let key = (first_key + context.entropy.below(6)).to_string();
            let value = (!context.entropy.one_in(3)).then(|| context.journal.new_number().to_string());
            builder.append(context.clock.wall(), Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
        }
        send(&mut client, builder.build()).await;
        client.rest(1500).await;
        first_key += 1;
    }
}

/// Reads the whole table into the ledger, and retries until that succeeds.
pub(super) async fn read(client: &mut Client) {
    let mut position = 0;
    while read_on(client, &mut position).await.is_none() {
        client.context.doubt_leader(TABLE);
        client.context.cluster.back_off().await;
    }
}

impl Run {
    /// Compares the destination's table with all that the source has acknowledged or served.
    pub(super) async fn judge_table(&mut self) -> Result<(), String> {
        let Some(mirrored_end) = self.mirrored_end(TABLE)? else { return Ok(()) };
        read(&mut self.operator.copy).await;
        let [source, copy] =
            [&self.source, &self.destination].map(|site| std::mem::take(&mut site.client.ledger.lock().table));
        let is_whole = self.plan.ending(TABLE) == Ending::Promote;
        for (key, row) in source.rows.iter().filter(|(_, row)| is_whole || row.offset < mirrored_end) {
            let copied = copy.rows.get(key);
            if copied != Some(row) {
                return Err(format!("the key {key:?} ends with {copied:?}, and in the source with {row:?}"));
            }
            self.count(DELETIONS, row.value.is_none());
        }
        self.count(COMPACTIONS, copy.records < mirrored_end);
        let foreign = copy.rows.keys().find(|key| !source.rows.contains_key(*key));
        foreign.map_or(Ok(()), |key| Err(format!("the source lacks the key {key:?}")))
    }
}

async fn send(client: &mut Client, batch: Batch) {
    let request = client.request_for(&Outgoing { partition: TABLE, numbers: Vec::new(), bytes: batch.clone().bytes() });
    let response =
        client.context.call_leader(TABLE, messages::PRODUCE, &request, RESPONSE_TIMEOUT).await.unwrap_or_default();
    match response.responses.iter().flat_map(|topic| &topic.partition_responses).find(|it| it.error_code == 0) {
        Some(result) => client.ledger.lock().table.apply(&batch, result.base_offset),
        None => client.context.doubt_leader(TABLE),
    }
}

/// Reads from `position` to the high watermark. Returns `None` after an error.
async fn read_on(Client { context, ledger }: &mut Client, position: &mut i64) -> Option<()> {
    let high_watermark = list_offset(context, TABLE, LATEST).await?;
    while *position < high_watermark {
        let from = Position { offset: *position, leader_epoch: -1 };
        let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: BYTES_MAX, is_read_committed: false };
        let request = messages::fetch(&[(context.topic_of(TABLE), TABLE.partition, from)], terms);
        let response = context.call_leader(TABLE, messages::FETCH, &request, RESPONSE_TIMEOUT).await.ok()?;
        let records = response.responses.first()?.partitions.first()?.records.clone()?;
        let batches = Vec::from_iter(batches(records).map_while(Result::ok));
        for batch in batches.iter().filter(|batch| !batch.header().attributes.is_control()) {
            ledger.lock().table.apply(batch, batch.header().base_offset.0);
        }
        *position = batches.last()?.header().next_offset().0;
    }
    Some(())
}
