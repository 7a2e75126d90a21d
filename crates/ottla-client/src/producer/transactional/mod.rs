//! [`TransactionalProducer`]: writes records to any topics, in one transaction for each call (KIP-98).
//!
//! `coordinator.rs` begins and ends transactions, and `transaction.rs` sends the batches of one.

mod coordinator;
mod transaction;

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_net::timer;

use self::coordinator::TransactionCoordinator;
use self::transaction::{Queues, Transaction};
use super::batch::{ProducerBatch, ProducerIdAndEpoch, ProducerRecord};
use super::partitioner::partition_of;
use crate::{ClusterClient, Rejection, Result};

/// Time for the abort of a transaction that has failed. Otherwise the next producer of the id aborts it, or its timeout.
const ABORT_MAX: Duration = Duration::from_secs(2);

/// The records for one topic, in order.
#[derive(Debug)]
pub struct TopicRecords {
    /// The topic.
    pub topic: String,
    /// Its number of partitions, at least 1. The caller has just looked it up with the producer's client, which so knows the leaders.
    pub partition_count: i32,
    /// The records.
    pub records: Vec<ProducerRecord>,
}

/// The fate of the records that follow a rejected one in its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterRejection {
    /// They are not sent, so no record overtakes another.
    Withhold,
    /// They are sent.
    Continue,
}

/// The outcome of a committed transaction, by the [`id`](ProducerRecord::id) of each record. Withheld records are in neither list.
#[derive(Debug, Default)]
#[must_use = "records may have been rejected"]
pub struct Committed {
    /// The records that are written.
    pub written: Vec<u64>,
    /// The records that the cluster does not take: too large, invalid for their topic, or denied by its ACLs.
    pub rejected: Vec<(u64, Rejection)>,
}

/// The producer of a `transactional.id`, with `acks=all`. It has no background task and no buffer.
#[derive(Debug)]
pub struct TransactionalProducer<'a> {
    cluster: &'a ClusterClient,
    coordinator: TransactionCoordinator<'a>,
    identity: ProducerIdAndEpoch,
    /// The next sequence of each partition that was written to.
    sequences: BTreeMap<(String, i32), i32>,
    /// Counts transactions. It chooses the partition of records without a key.
    turn: usize,
}

impl<'a> TransactionalProducer<'a> {
    /// Takes `transactional_id` over. Its previous producer is fenced, and that one's open transaction is aborted.
    pub async fn init(cluster: &'a ClusterClient, transactional_id: &str, timeout: Duration) -> Result<Self> {
        let mut coordinator = TransactionCoordinator::new(cluster, transactional_id);
        let identity = coordinator.init(timeout).await?;
        Ok(TransactionalProducer { cluster, coordinator, identity, sequences: BTreeMap::new(), turn: 0 })
    }

    /// Writes `topics` in one transaction, and commits it with all records that were not rejected or withheld. Partitions are chosen and
    /// errors retried as by [`Producer::send`](super::Producer::send). A batch is sent only when the one before it in its partition is
    /// acknowledged, so even the records of an aborted transaction have no gap.
    ///
    /// After an error the transaction may or may not be committed. The producer must then be dropped, as it must if the future is.
    pub async fn commit(&mut self, topics: Vec<TopicRecords>, after_rejection: AfterRejection) -> Result<Committed> {
        let queues = self.enqueue(topics);
        let mut transaction = Transaction::new(self, queues, after_rejection);
        if !transaction.add_partitions().await? {
            return Ok(transaction.outcome);
        }
        match transaction.send().await {
            Ok(committed) => self.coordinator.end(self.identity, true).await.map(|()| committed),
            Err(error) => {
                let _ = timer::timeout(ABORT_MAX, self.coordinator.end(self.identity, false)).await;
                Err(error)
            }
        }
    }

    fn enqueue(&mut self, topics: Vec<TopicRecords>) -> Queues {
        let mut queues = Queues::new();
        for TopicRecords { topic, partition_count, records } in topics {
            let available = self.cluster.available_partitions(&topic, partition_count);
            let sticky = available[self.turn % available.len()];
            let mut by_partition = BTreeMap::new();
            for record in records {
                let partition = partition_of(&record, partition_count).unwrap_or(sticky);
                ProducerBatch::enqueue(by_partition.entry(partition).or_default(), record);
            }
            for (partition, batches) in by_partition {
                queues.entry((topic.clone(), partition)).or_default().batches.extend(batches);
            }
        }
        self.turn = self.turn.wrapping_add(1);
        queues
    }
}
