//! `ottla transaction list`.

use std::ops::RangeInclusive;

use futures_util::future::try_join_all;
use ottla_client::Topics;
use ottla_protocol::messages::{BrokerId, ListTransactionsRequest};
use serde::Serialize;

use super::ONGOING;
use crate::cli::connect::{Connect, Session};
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;
use crate::cli::table::Table;

/// All versions: later ones only add filters.
const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The states of a transaction that has begun, and whose markers are not all written.
const OPEN_STATES: [&str; 3] = [ONGOING, "PrepareCommit", "PrepareAbort"];

/// The arguments of `ottla transaction list`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "An id stays in the list, with the state of its last transaction, until it expires (transactional.id.expiration.ms).

Example:
    ottla transaction list --open"
)]
pub(super) struct List {
    /// Only ids with a transaction that has not ended
    #[arg(long)]
    open: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one transactional id.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Summary {
    pub(in crate::cli) transactional_id: String,
    pub(in crate::cli) state: String,
    pub(in crate::cli) producer_id: i64,
    /// The broker that coordinates it.
    pub(in crate::cli) coordinator: i32,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |session| {
        let states = OPEN_STATES.into_iter().filter(|_| list.open).map(Into::into).collect();
        let listed = matching(session, &ListTransactionsRequest::default().with_state_filters(states)).await?;
        if listed.is_empty() {
            let none = if list.open { "there are no open transactions\n" } else { "there are no transactional ids\n" };
            return list.output.show(&listed, &none);
        }
        let mut table = Table::new(["transactional id", "state", "producer", "coordinator"]);
        for Summary { transactional_id, state, producer_id, coordinator } in &listed {
            table.row([transactional_id.clone(), state.clone(), producer_id.to_string(), coordinator.to_string()]);
        }
        list.output.show(&listed, &table)
    })
}

/// The ids that pass the filters of `request`, sorted. Asks every broker, because a broker knows only those that it coordinates.
pub(in crate::cli) async fn matching(
    session: &Session,
    request: &ListTransactionsRequest,
) -> anyhow::Result<Vec<Summary>> {
    let ask_all = async || {
        let metadata = session.cluster.metadata(Topics::None).await?;
        try_join_all(metadata.brokers.iter().map(|broker| of_broker(session, broker.node_id, request))).await
    };
    let mut listed: Vec<Summary> = session.retrying(ask_all).await?.into_iter().flatten().collect();
    listed.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
    Ok(listed)
}

async fn of_broker(
    session: &Session,
    broker_id: BrokerId,
    request: &ListTransactionsRequest,
) -> anyhow::Result<Vec<Summary>> {
    let Some(broker) = session.cluster.broker(broker_id).await? else { return Ok(Vec::new()) };
    let response = broker.call(VERSIONS, request).await?;
    Refusal::check(response.error_code, None)?;
    let summaries = response.transaction_states.iter().map(|listed| Summary {
        transactional_id: listed.transactional_id.to_string(),
        state: listed.transaction_state.to_string(),
        producer_id: listed.producer_id.0,
        coordinator: broker_id.0,
    });
    Ok(summaries.collect())
}
