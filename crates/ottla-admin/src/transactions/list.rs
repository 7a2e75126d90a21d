//! Lists transactional ids.

use std::ops::RangeInclusive;

use ottla_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, ProducerId, StrBytes};
use schemars::JsonSchema;
use serde::Serialize;

use super::ONGOING;
use crate::admin::Gathered;
use crate::reports::Listing;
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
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
            let responses = self.broadcast(VERSIONS, &request).await?;
            responses.iter().try_for_each(|(_, response)| Rejection::check(response.error_code, None))?;
            Ok(listings(&responses))
        })
        .await
    }

    /// Like [`Admin::list_transactions`], but a coordinator that does not respond or is loading is named and left out.
    pub async fn available_transactions(&self, filter: &TransactionFilter) -> Result<Listing<TransactionListing>> {
        let read = |response: ListTransactionsResponse| Ok((response.error_code == 0).then_some(response));
        let Gathered { results, unresponsive } = self.gather(VERSIONS, &filter.to_wire(), read).await?;
        Ok(Listing { items: listings(&results), unresponsive })
    }
}

fn listings(responses: &[(i32, ListTransactionsResponse)]) -> Vec<TransactionListing> {
    let mut listings = Vec::from_iter(responses.iter().flat_map(|(coordinator, response)| {
        response.transaction_states.iter().map(|listed| TransactionListing {
            transactional_id: listed.transactional_id.to_string(),
            state: listed.transaction_state.to_string(),
            producer_id: listed.producer_id.0,
            coordinator: *coordinator,
        })
    }));
    listings.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
    listings
}

impl TransactionListing {
    /// Returns true if a transaction has begun, and its markers are not all written.
    pub fn is_open(&self) -> bool {
        OPEN_STATES.contains(&self.state.as_str())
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
