//! `ottla transaction`: lists, describes and aborts transactions, and finds hanging ones.

mod abort;
mod describe;
mod find_hanging;
mod list;

/// The arguments of `ottla transaction`.
#[derive(Debug, clap::Args)]
pub(super) struct Transaction {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List transactional ids
    List(list::List),
    /// Show the producer, the state and the partitions of transactions
    Describe(describe::Describe),
    /// Abort an open transaction
    Abort(abort::Abort),
    /// Find hanging transactions, which no coordinator will complete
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
