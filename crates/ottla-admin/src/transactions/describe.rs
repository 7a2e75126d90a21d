//! Describes a transactional id.

use std::ops::RangeInclusive;

use ottla_base::CollectMap as _;
use ottla_protocol::messages::DescribeTransactionsRequest;
use ottla_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use ottla_protocol::{ApiKey, ErrorCode};
use schemars::JsonSchema;
use serde::Serialize;

use super::transactional_id;
use crate::{Admin, Error, Partitions, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// A transactional id as its coordinator describes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TransactionDescription {
    /// The transactional id.
    pub transactional_id: String,
    /// Kafka's name of the state of its latest transaction.
    pub state: String,
    /// The current producer id.
    pub producer_id: i64,
    /// The current producer epoch.
    pub producer_epoch: i16,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// The start of the latest transaction; `None` if the producer has begun none.
    pub start_timestamp: Option<i64>,
    /// The partitions that have yet to get the transaction's marker.
    pub partitions: Partitions,
}

impl Admin {
    /// Describes a transactional id. Errors: [`Error::UnknownTransactionalId`].
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription> {
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id(id)]);
        self.retrying(|| async {
            let response = self.connect_to_transaction_coordinator(id).await?.call(VERSIONS, &request).await?;
            let state =
                response.transaction_states.first().ok_or(Error::InvalidResponse(ApiKey::DescribeTransactions))?;
            if state.error_code == ErrorCode::TransactionalIdNotFound.code() {
                return Err(Error::UnknownTransactionalId(id.to_owned()));
            }
            Rejection::check(state.error_code, None)?;
            Ok(TransactionDescription::read(state))
        })
        .await
    }
}

impl TransactionDescription {
    fn read(state: &TransactionState) -> TransactionDescription {
        let topic = |topic: &TopicData| {
            let mut partitions = topic.partitions.clone();
            partitions.sort_unstable();
            (topic.topic.to_string(), partitions)
        };
        TransactionDescription {
            transactional_id: state.transactional_id.to_string(),
            state: state.transaction_state.to_string(),
            producer_id: state.producer_id.0,
            producer_epoch: state.producer_epoch,
            timeout_ms: state.transaction_timeout_ms,
            start_timestamp: Some(state.transaction_start_time_ms).filter(|start| *start >= 0),
            partitions: state.topics.iter().map(topic).collect_map(),
        }
    }
}
