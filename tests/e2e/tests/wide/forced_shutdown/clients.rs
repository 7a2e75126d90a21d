//! The clients of the workload. They send plain requests, so that each ends at once with its connection.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::Request;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::{
    AddPartitionsToTxnRequest, AlterReplicaLogDirsRequest, DescribeLogDirsRequest, EndTxnRequest,
    FindCoordinatorRequest, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, StrBytes,
};
use ottla_records::BatchBuilder;
use testkit::{Client, requests, wait};

/// Each transaction writes its number to both.
pub(super) const TRANSACTIONAL_TOPICS: [&str; 2] = ["debit", "credit"];

/// Repeats `request` until `is_done` accepts the response. Errors: the connection has ended.
fn call_until<R: Request>(
    client: &mut Client,
    version: i16,
    request: &R,
    is_done: impl Fn(&R::Response) -> bool,
) -> Result<R::Response> {
    let attempt = || Some(client.call(version, request)).filter(|response| response.as_ref().map_or(true, &is_done));
    wait::for_up_to(wait::TIMEOUT, attempt).with_context(|| format!("{} keeps failing", R::KEY))?
}

/// Every third key is never overwritten.
pub(super) fn key(number: usize) -> String {
    if number.is_multiple_of(3) { format!("once-{number}") } else { format!("often-{}", number % 7) }
}

/// Most values go through the journal, and some are too large for it.
pub(super) fn value(number: usize) -> String {
    format!("{number:010}").repeat(if number % 50 == 10 { 60_000 } else { 30 })
}

#[expect(clippy::disallowed_methods, reason = "retention compares the timestamps with the real time")]
pub(super) fn request(topic: &str, mut batch: BatchBuilder, key: &str, value: &str) -> ProduceRequest {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
    batch.append(Timestamp(now), Some(key.as_bytes()), Some(value.as_bytes()));
    requests::produce(topic, 0, batch.build().bytes(), -1)
}

fn send(client: &mut Client, request: &ProduceRequest) -> Result<()> {
    call_until(client, requests::PRODUCE_VERSION, request, |it| {
        it.responses[0].partition_responses[0].error_code == 0
    })?;
    Ok(())
}

/// Writes the record `number`, and waits for its acknowledgement.
pub(super) fn produce(client: &mut Client, topic: &str, number: usize) -> Result<()> {
    send(client, &request(topic, BatchBuilder::default(), &key(number), &value(number)))
}

/// Moves `topic` to the one of the two log directories that it is not in, and waits until it is there.
pub(super) fn relocate(client: &mut Client, topic: &str) -> Result<()> {
    let name = requests::topic_name(topic);
    let describe = DescribeLogDirsRequest::default().with_topics(None);
    let directories = client.call(4, &describe)?.results;
    let from = usize::from(directories[1].topics.iter().any(|it| it.name == name));
    let moved = AlterReplicaLogDirTopic::default().with_name(name.clone()).with_partitions(vec![0]);
    let to = AlterReplicaLogDir::default().with_path(directories[1 - from].log_dir.clone()).with_topics(vec![moved]);
    let alter = AlterReplicaLogDirsRequest::default().with_dirs(vec![to]);
    call_until(client, 2, &alter, |it| it.results[0].partitions[0].error_code == 0)?;
    call_until(client, 4, &describe, |it| {
        it.results[from].error_code == 0 && it.results[from].topics.iter().all(|it| it.name != name)
    })?;
    Ok(())
}

/// A transactional producer.
pub(super) struct Transactor {
    identity: InitProducerIdResponse,
    sequence: i32,
}

impl Transactor {
    /// Ends the transaction that an earlier producer has left open.
    pub(super) fn init(client: &mut Client) -> Result<Transactor> {
        let find = FindCoordinatorRequest::default().with_key_type(1).with_key(transactional_id());
        call_until(client, 3, &find, |it| it.error_code == 0)?;
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id().into()))
            .with_transaction_timeout_ms(60_000);
        Ok(Transactor { identity: call_until(client, 2, &init, |it| it.error_code == 0)?, sequence: 0 })
    }

    /// Runs the transaction `number` to its confirmed end.
    pub(super) fn transact(&mut self, client: &mut Client, number: usize, commits: bool) -> Result<()> {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.identity;
        for topic in TRANSACTIONAL_TOPICS {
            let added = AddPartitionsToTxnTopic::default().with_name(requests::topic_name(topic));
            let add = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(transactional_id().into())
                .with_v3_and_below_producer_id(producer_id)
                .with_v3_and_below_producer_epoch(producer_epoch)
                .with_v3_and_below_topics(vec![added.with_partitions(vec![0])]);
            call_until(client, 3, &add, |it| {
                it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
            })?;
            let batch = BatchBuilder::default().producer(
                ProducerId(producer_id.0),
                ProducerEpoch(producer_epoch),
                self.sequence,
            );
            let produce = request(topic, batch.transactional(), "", &number.to_string());
            send(client, &produce.with_transactional_id(Some(transactional_id().into())))?;
        }
        self.sequence += 1;
        let end = EndTxnRequest::default()
            .with_transactional_id(transactional_id().into())
            .with_producer_id(producer_id)
            .with_producer_epoch(producer_epoch)
            .with_committed(commits);
        call_until(client, 3, &end, |it| it.error_code == 0).map(drop)
    }
}

fn transactional_id() -> StrBytes {
    StrBytes::from_static_str("transfers")
}
