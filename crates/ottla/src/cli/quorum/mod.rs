//! `ottla quorum`: describes the metadata quorum, and changes its voters.

mod describe;
mod rebuild;
mod recover;
mod voters;

pub(super) use self::describe::table;

/// The arguments of `ottla quorum`.
#[derive(Debug, clap::Args)]
pub(super) struct Quorum {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the voters and observers, and their replication lag
    Describe(describe::Describe),
    /// Add a running controller to the voters
    Add(voters::Add),
    /// Remove a controller from the voters
    Remove(voters::Remove),
    /// Recover from one controller after a majority of the voters is permanently lost
    Recover(recover::Recover),
    /// Rebuild the corrupt or lost metadata of a single node from its partition directories
    Rebuild(rebuild::Rebuild),
}

pub(super) fn run(quorum: Quorum) -> anyhow::Result<()> {
    match quorum.action {
        Action::Describe(describe) => describe::run(&describe),
        Action::Add(add) => voters::add(&add),
        Action::Remove(remove) => voters::remove(&remove),
        Action::Recover(recover) => recover::run(&recover),
        Action::Rebuild(rebuild) => rebuild::run(&rebuild),
    }
}
