//! Finds hanging transactions: those that are open in a partition, and that no coordinator will complete (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::Timestamp;
use ottla_client::Topics;
use ottla_protocol::ErrorCode;
use serde::Serialize;

use super::{Producer, TransactionFilter, TransactionListing};
use crate::{Admin, Error, Partitions, Rejection, Result, TopicPartition};

const TRANSACTION_STATE: &str = "__transaction_state";

/// A transaction that has records in a partition, and no marker yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct OpenTransaction {
    /// The partition.
    #[serde(flatten)]
    pub name: TopicPartition,
    /// The offset of its first record, which holds back the last stable offset.
    pub start_offset: i64,
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The coordinator epoch in the producer's last marker; -1 if there is none.
    pub coordinator_epoch: i32,
    /// The timestamp of the producer's last batch.
    pub last_timestamp: i64,
    /// True if the partition is mirrored. The source, or the promotion, ends the transaction.
    #[serde(skip)]
    pub is_mirrored: bool,
}

impl Admin {
    /// Finds the hanging transactions in `partitions` whose producers have not written after `idle_since`, sorted. Queries the broker
    /// `replica`, or else the leaders. Errors: [`Error::CoordinatorsUnavailable`].
    pub async fn find_hanging_transactions(
        &self,
        partitions: &Partitions,
        replica: Option<i32>,
        idle_since: Timestamp,
    ) -> Result<Vec<OpenTransaction>> {
        let mut hanging = self.open_transactions(partitions, replica).await?;
        hanging.retain(|open| open.last_timestamp <= idle_since.0 && !open.is_mirrored);
        let owners = self.transaction_owners(&hanging).await?;
        hanging.retain(|open| !owners.contains_key(open));
        if !hanging.is_empty() {
            // A transaction that has completed since the first query has no owner either.
            let still_open = self.open_transactions(partitions, replica).await?;
            hanging.retain(|open| still_open.binary_search(open).is_ok());
        }
        Ok(hanging)
    }

    /// The open transactions in `partitions`, sorted.
    pub(super) async fn open_transactions(
        &self,
        partitions: &Partitions,
        replica: Option<i32>,
    ) -> Result<Vec<OpenTransaction>> {
        let producers = self.describe_producers(partitions, replica).await?;
        let mut open: Vec<OpenTransaction> = producers.into_iter().filter_map(OpenTransaction::of).collect();
        open.sort();
        Ok(open)
    }

    /// The transactional id of each of `transactions` that a coordinator will complete.
    pub(super) async fn transaction_owners(
        &self,
        transactions: &[OpenTransaction],
    ) -> Result<BTreeMap<OpenTransaction, String>> {
        let mut owners = BTreeMap::new();
        // An empty filter would list all ids.
        if transactions.is_empty() {
            return Ok(owners);
        }
        let producer_ids: BTreeSet<i64> = transactions.iter().map(|open| open.producer_id).collect();
        let filter = TransactionFilter { producer_ids: Vec::from_iter(producer_ids), ..TransactionFilter::default() };
        for listing in self.list_transactions_completely(&filter).await? {
            let partitions = match self.describe_transaction(&listing.transactional_id).await {
                Ok(description) => description.partitions,
                Err(Error::UnknownTransactionalId(_)) => continue,
                Err(error) => return Err(error),
            };
            for open in transactions.iter().filter(|open| open.producer_id == listing.producer_id) {
                if partitions.get(&open.name.topic).is_some_and(|indexes| indexes.contains(&open.name.partition)) {
                    owners.insert(open.clone(), listing.transactional_id.clone());
                }
            }
        }
        Ok(owners)
    }

    /// Like [`Admin::list_transactions`], but fails if a coordinator was offline or has moved, because its ids would be missing.
    async fn list_transactions_completely(&self, filter: &TransactionFilter) -> Result<Vec<TransactionListing>> {
        let listed = self.retrying(|| async {
            let epochs = self.coordinator_epochs().await?;
            let listings = self.list_transactions(filter).await?;
            if self.coordinator_epochs().await? == epochs { Ok(listings) } else { Err(Error::no_leader()) }
        });
        listed.await.map_err(|error| match error {
            Error::Network(_) => error,
            cause => Error::CoordinatorsUnavailable(Box::new(cause)),
        })
    }

    /// The leader epoch of each partition of [`TRANSACTION_STATE`]. Errors: a partition has no leader.
    async fn coordinator_epochs(&self) -> Result<BTreeMap<i32, i32>> {
        let metadata = self.cluster.metadata(Topics::Named(&[TRANSACTION_STATE])).await?;
        let mut epochs = BTreeMap::new();
        for topic in metadata.topics.iter().filter(|it| it.error_code != ErrorCode::UnknownTopicOrPartition.code()) {
            Rejection::check(topic.error_code, None)
                .map_err(|rejection| Error::rejected(TRANSACTION_STATE, rejection))?;
            if topic.partitions.iter().any(|partition| partition.leader_id.0 < 0) {
                return Err(Error::no_leader());
            }
            epochs.extend(topic.partitions.iter().map(|partition| (partition.partition_index, partition.leader_epoch)));
        }
        Ok(epochs)
    }
}

impl OpenTransaction {
    fn of(producer: Producer) -> Option<OpenTransaction> {
        Some(OpenTransaction {
            name: producer.name,
            start_offset: producer.transaction_start_offset?,
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            coordinator_epoch: producer.coordinator_epoch,
            last_timestamp: producer.last_timestamp,
            is_mirrored: producer.is_mirrored,
        })
    }
}
