//! `ottla transaction`: lists, describes and aborts transactions, and finds those that no coordinator will end.

pub(super) mod abort;
pub(super) mod describe;
pub(super) mod find_hanging;
pub(super) mod list;
pub(super) mod open;

use ottla_protocol::messages::{StrBytes, TransactionalId};

/// Kafka's name of the state in which a producer writes.
const ONGOING: &str = "Ongoing";

/// The arguments of `ottla transaction`.
#[derive(Debug, clap::Args)]
pub(super) struct Transaction {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the transactional ids
    List(list::List),
    /// Show the producer, the state and the partitions of transactions
    Describe(describe::Describe),
    /// Abort an open transaction
    Abort(abort::Abort),
    /// Find open transactions that no coordinator will end
    FindHanging(find_hanging::FindHanging),
}

pub(super) fn run(transaction: Transaction) -> anyhow::Result<()> {
    match transaction.action {
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::Abort(abort) => abort::run(&abort),
        Action::FindHanging(find) => find_hanging::run(&find),
    }
}

/// A transactional id as messages carry it.
fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}
