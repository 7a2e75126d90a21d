//! ListTransactions (key 66): the transactional ids that this node coordinates (KIP-664).
//!
//! Versions 0 to 2. 0 filters by state and producer id, 1 also by the age of the latest transaction (KIP-994), 2 by a regular expression
//! for the id (KIP-1152). While a coordinator is loading, the response is COORDINATOR_LOAD_IN_PROGRESS, because clients would take a
//! partial list for a complete one.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::Timestamp;
use ottla_broker::coordinators::{Hosted, Query, Unacknowledged};
use ottla_broker::transactions::TransactionCoordinator;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{Transaction, TransactionState};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_transactions_response::TransactionState as Listed;
use ottla_protocol::messages::{
    ListTransactionsRequest, ListTransactionsResponse, ProducerId, StrBytes, TransactionalId,
};
use ottla_security::acl::Resource;
use ottla_settings::Pattern;

use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The states that Kafka knows, and that no client ever sees.
const PASSING_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

impl Handler for ListTransactionsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ListTransactionsRequest) -> Outcome<ListTransactionsResponse> {
    let refusal = |code: ErrorCode| ListTransactionsResponse::default().with_error_code(code.code());
    let pattern = match request.transactional_id_pattern.as_deref().filter(|it| !it.is_empty()).map(Pattern::new) {
        Some(None) => return Outcome::Done(refusal(ErrorCode::InvalidRegularExpression)),
        pattern => pattern.flatten(),
    };
    let filter = Filter::of(&request);
    let queries = broker.coordinators.transactions.all().iter().map(|hosted| list(hosted, &filter)).collect();
    let (rights, unknown_states) = (call.rights, unknown_states(&request.state_filters));
    respond_to_all(queries, move |replies| {
        let is_wanted = |listed: &Listed| {
            let id = listed.transactional_id.as_str();
            pattern.as_ref().is_none_or(|pattern| pattern.matches(id))
                && rights.allows(AclOperation::Describe, Resource::transactional_id(id))
        };
        let mut response = ListTransactionsResponse::default().with_unknown_state_filters(unknown_states);
        for reply in replies {
            match reply {
                Ok(listed) => response.transaction_states.extend(listed.into_iter().filter(is_wanted)),
                // The shard has moved to another node, which lists its ids.
                Err(ErrorCode::NotCoordinator) => {}
                Err(code) => return refusal(code),
            }
        }
        response
    })
}

fn list(hosted: &Hosted<TransactionCoordinator>, filter: &Filter<'_>) -> Query<Vec<Listed>> {
    let listed = hosted.operate(|TransactionCoordinator { shard, .. }, now| {
        let listed = shard.iter().filter(|(_, it)| filter.passes(it, now.wall)).map(|(id, transaction)| {
            Listed::default()
                .with_transactional_id(TransactionalId(wire::text(id)))
                .with_producer_id(ProducerId(transaction.producer.id.0))
                .with_transaction_state(StrBytes::from_static_str(transaction.state.as_str()))
        });
        Unacknowledged::new(listed.collect(), shard.end_offset())
    });
    Query::new(hosted.leadership(), listed)
}

/// The conditions that are cheap enough to check under a shard's lock. An empty set, or a negative age, lets everything pass.
struct Filter<'a> {
    states: BTreeSet<&'a str>,
    producer_ids: BTreeSet<i64>,
    older_than_ms: i64,
}

impl Filter<'_> {
    fn of(request: &ListTransactionsRequest) -> Filter<'_> {
        Filter {
            states: request.state_filters.iter().map(|state| state.as_str()).collect(),
            producer_ids: request.producer_id_filters.iter().map(|id| id.0).collect(),
            older_than_ms: request.duration_filter,
        }
    }

    fn passes(&self, transaction: &Transaction, now: Timestamp) -> bool {
        (self.states.is_empty() || self.states.contains(transaction.state.as_str()))
            && (self.producer_ids.is_empty() || self.producer_ids.contains(&transaction.producer.id.0))
            && (self.older_than_ms < 0 || now.0.saturating_sub(transaction.started_at.0) > self.older_than_ms)
    }
}

fn unknown_states(names: &[StrBytes]) -> Vec<StrBytes> {
    let known = TransactionState::ALL.map(TransactionState::as_str);
    let names = wire::distinct(names.iter().map(|name| name.as_str())).into_iter();
    names.filter(|name| !known.contains(name) && !PASSING_STATES.contains(name)).map(wire::text).collect()
}
