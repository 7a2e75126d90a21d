//! Aborts a transaction: through its coordinator, or in one partition if it hangs.

use std::ops::RangeInclusive;

use ottla_client::Topics;
use ottla_metadata::Topic;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::{InitProducerIdRequest, ProducerId, StrBytes, WriteTxnMarkersRequest};
use ottla_protocol::{ApiKey, ErrorCode};
use serde::Serialize;

use super::{ONGOING, OpenTransaction, transactional_id};
use crate::topics::topic_name;
use crate::{Admin, Error, Partitions, Rejection, Result, TopicPartition};

/// Up to the last version before two-phase commits.
const INIT_VERSIONS: RangeInclusive<i16> = 0..=5;

/// The version in which a marker ends a transaction of its own epoch.
const MARKER_VERSIONS: RangeInclusive<i16> = 1..=1;

/// A transaction that was aborted.
#[derive(Debug, Serialize)]
pub struct AbortedTransaction {
    /// `None` for a hanging transaction.
    pub transactional_id: Option<String>,
    /// The producer id.
    pub producer_id: i64,
    /// The partitions in which it was aborted.
    pub partitions: Partitions,
}

/// The marker that aborts a producer's transaction in one partition.
#[derive(Debug, Clone, Copy)]
pub struct AbortMarker {
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The coordinator epoch in the producer's last marker; -1 if there is none.
    pub coordinator_epoch: i32,
}

impl Admin {
    /// Aborts the ongoing transaction of `id` in all its partitions, and fences its producer. Errors:
    /// [`Error::UnknownTransactionalId`], [`Error::NoOngoingTransaction`].
    pub async fn abort_transaction(&self, id: &str) -> Result<AbortedTransaction> {
        let transaction = self.describe_transaction(id).await?;
        if transaction.state != ONGOING {
            return Err(Error::NoOngoingTransaction { transactional_id: id.to_owned(), state: transaction.state });
        }
        self.fence_producer(id, transaction.timeout_ms).await?;
        let (producer_id, partitions) = (transaction.producer_id, transaction.partitions);
        Ok(AbortedTransaction { transactional_id: Some(id.to_owned()), producer_id, partitions })
    }

    /// Bumps the epoch of `id`, as a starting producer does. The coordinator responds once it has aborted any open transaction.
    pub async fn fence_producer(&self, id: &str, transaction_timeout_ms: i32) -> Result<()> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id(id)))
            .with_transaction_timeout_ms(transaction_timeout_ms);
        self.retrying(|| async {
            let response = self.connect_to_transaction_coordinator(id).await?.call(INIT_VERSIONS, &request).await?;
            Ok(Rejection::check(response.error_code, None)?)
        })
        .await
    }

    /// Aborts the transaction that starts at `start_offset`, after verifying that it hangs. Errors: [`Error::NoOpenTransaction`],
    /// [`Error::NotHanging`], [`Error::CoordinatorsUnavailable`].
    pub async fn abort_hanging_transaction(
        &self,
        name: &TopicPartition,
        start_offset: i64,
    ) -> Result<AbortedTransaction> {
        self.topic(&name.topic).await?.partition(name.partition)?;
        let partitions = Partitions::from([(name.topic.clone(), vec![name.partition])]);
        let mut open = self.open_transactions(&partitions, None).await?;
        open.retain(|open| open.start_offset == start_offset);
        if open.iter().any(|open| open.is_mirrored) {
            let message = format!("{}: only its source, or its promotion, ends the transaction", Topic::READ_ONLY);
            Rejection::check(ErrorCode::PolicyViolation.code(), Some(&StrBytes::from_string(message)))?;
        }
        // Its coordinator could still commit it in the other partitions.
        if let Some((_, transactional_id)) = self.transaction_owners(&open).await?.pop_first() {
            return Err(Error::NotHanging { transactional_id });
        }
        let OpenTransaction { producer_id, producer_epoch, coordinator_epoch, .. } =
            open.pop().ok_or_else(|| Error::NoOpenTransaction { partition: name.clone(), start_offset })?;
        self.write_abort_marker(name, AbortMarker { producer_id, producer_epoch, coordinator_epoch }).await?;
        Ok(AbortedTransaction { transactional_id: None, producer_id, partitions })
    }

    /// Has the partition's leader append `marker`, unchecked. This breaks atomicity if the coordinator later commits the transaction.
    pub async fn write_abort_marker(&self, name: &TopicPartition, marker: AbortMarker) -> Result<()> {
        let epoch =
            i16::try_from(marker.producer_epoch).map_err(|_| Error::InvalidResponse(ApiKey::DescribeProducers))?;
        let topic = WritableTxnMarkerTopic::default().with_name(topic_name(&name.topic));
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(marker.producer_id))
            .with_producer_epoch(epoch)
            .with_transaction_result(false)
            // A higher epoch would fence the coordinator.
            .with_coordinator_epoch(marker.coordinator_epoch.max(0))
            .with_topics(vec![topic.with_partition_indexes(vec![name.partition])]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        self.retrying(|| async {
            self.cluster.metadata(Topics::Named(&[&name.topic])).await?;
            let leader = self.cluster.leader_connection(self.cluster.leader(&name.topic, name.partition)).await?;
            let response = leader.call(MARKER_VERSIONS, &request).await?;
            let mut results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|it| &it.partitions);
            let result = results.next().ok_or(Error::InvalidResponse(ApiKey::WriteTxnMarkers))?;
            Ok(Rejection::check(result.error_code, None)?)
        })
        .await
    }
}
