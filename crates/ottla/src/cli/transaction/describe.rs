//! `ottla transaction describe`.

use std::fmt;
use std::ops::RangeInclusive;

use anyhow::Context;
use ottla_base::{Clock, SystemClock};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::DescribeTransactionsRequest;
use ottla_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use serde::Serialize;

use super::transactional_id;
use crate::cli::connect::{Connect, Session};
use crate::cli::consumer_protocol::Partitions;
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;
use crate::cli::table::{Table, list};

/// All versions.
const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The arguments of `ottla transaction describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The coordinator aborts a transaction that is open for longer than its timeout. Until it ends, consumers with
read_committed get nothing that was written to its partitions after it began.

Example:
    ottla transaction describe payments-1 payments-2"
)]
pub(super) struct Describe {
    /// The transactional ids
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one transactional id.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Description {
    transactional_id: String,
    pub(in crate::cli) state: String,
    pub(in crate::cli) producer_id: i64,
    pub(in crate::cli) producer_epoch: i16,
    pub(in crate::cli) timeout_ms: i32,
    /// The start of the latest transaction; `None` if the producer has begun none.
    pub(in crate::cli) start_timestamp: Option<i64>,
    /// The partitions that have yet to get the transaction's marker, by topic.
    pub(in crate::cli) partitions: Partitions,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |session| {
        let described = session.for_each(&describe.ids, async |id| existing(session, id).await).await;
        describe.output.show_each(described)
    })
}

/// The description of `id`. Errors: there is no such id.
pub(super) async fn existing(session: &Session, id: &str) -> anyhow::Result<Description> {
    let found = find(session, id).await?;
    found.with_context(|| {
        format!("there is no transactional id {id}: `ottla transaction list` shows those that there are")
    })
}

/// The description of `id` by its coordinator; `None` if there is no such id.
pub(in crate::cli) async fn find(session: &Session, id: &str) -> anyhow::Result<Option<Description>> {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id(id)]);
    let describe = async || {
        let response = session.transaction_coordinator(id).await?.call(VERSIONS, &request).await?;
        let described = response.transaction_states.first().context("the broker tells nothing of the transaction")?;
        if described.error_code == ErrorCode::TransactionalIdNotFound.code() {
            return Ok(None);
        }
        Refusal::check(described.error_code, None)?;
        Ok(Some(Description::read(described)))
    };
    session.retrying(describe).await
}

impl Description {
    fn read(described: &TransactionState) -> Description {
        let topic = |topic: &TopicData| {
            let mut partitions = topic.partitions.clone();
            partitions.sort_unstable();
            (topic.topic.to_string(), partitions)
        };
        Description {
            transactional_id: described.transactional_id.to_string(),
            state: described.transaction_state.to_string(),
            producer_id: described.producer_id.0,
            producer_epoch: described.producer_epoch,
            timeout_ms: described.transaction_timeout_ms,
            start_timestamp: Some(described.transaction_start_time_ms).filter(|start| *start >= 0),
            partitions: described.topics.iter().map(topic).collect(),
        }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Description { transactional_id, state, producer_id, producer_epoch, timeout_ms, .. } = self;
        write!(f, "transaction {transactional_id}: {state}, producer {producer_id}, epoch {producer_epoch}")?;
        write!(f, ", timeout {timeout_ms} ms")?;
        let Some(start) = self.start_timestamp.filter(|_| !self.partitions.is_empty()) else { return writeln!(f) };
        let mut table = Table::new(["topic", "partitions"]);
        self.partitions.iter().for_each(|(topic, partitions)| table.row([topic.clone(), list(partitions)]));
        write!(f, ", open for {} ms\n\n{table}", (SystemClock::new().wall().0 - start).max(0))
    }
}
