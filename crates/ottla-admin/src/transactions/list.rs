//! Lists transactional ids.

use std::ops::RangeInclusive;

use ottla_protocol::messages::{ListTransactionsRequest, ProducerId, StrBytes};
use serde::Serialize;

use super::ONGOING;
use crate::{Admin, Rejection, Result};

/// Later versions only add filters.
const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The states of a transaction that has begun, and whose markers are not all written.
const OPEN_STATES: [&str; 3] = [ONGOING, "PrepareCommit", "PrepareAbort"];

/// Conditions that a listed transactional id must meet. The default lists all.
#[derive(Debug, Clone, Default)]
pub struct TransactionFilter {
    /// The id has a transaction that has not completed.
    pub only_open: bool,
    /// The id has one of these producer ids; empty for any.
    pub producer_ids: Vec<i64>,
    /// The transaction has been open for longer than this.
    pub duration_ms_min: Option<i64>,
    /// The id matches this regular expression.
    pub id_pattern: Option<String>,
}

/// A transactional id as its coordinator lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TransactionListing {
    /// The transactional id.
    pub transactional_id: String,
    /// Kafka's name of the state of its latest transaction.
    pub state: String,
    /// The current producer id.
    pub producer_id: i64,
    /// The coordinator's broker id.
    pub coordinator: i32,
}

impl Admin {
    /// Lists the transactional ids of all coordinators that pass `filter`, sorted.
    pub async fn list_transactions(&self, filter: &TransactionFilter) -> Result<Vec<TransactionListing>> {
        let request = filter.to_wire();
        self.retrying(|| async {
            let mut listings = Vec::new();
            for (coordinator, response) in self.broadcast(VERSIONS, &request).await? {
                Rejection::check(response.error_code, None)?;
                listings.extend(response.transaction_states.iter().map(|listed| TransactionListing {
                    transactional_id: listed.transactional_id.to_string(),
                    state: listed.transaction_state.to_string(),
                    producer_id: listed.producer_id.0,
                    coordinator,
                }));
            }
            listings.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
            Ok(listings)
        })
        .await
    }
}

impl TransactionFilter {
    fn to_wire(&self) -> ListTransactionsRequest {
        ListTransactionsRequest::default()
            .with_state_filters(OPEN_STATES.into_iter().filter(|_| self.only_open).map(Into::into).collect())
            .with_producer_id_filters(self.producer_ids.iter().copied().map(ProducerId).collect())
            .with_duration_filter(self.duration_ms_min.unwrap_or(-1))
            .with_transactional_id_pattern(self.id_pattern.clone().map(StrBytes::from_string))
    }
}
