//! `ottla cluster`: describes the cluster and its health, and upgrades its metadata.

mod clocks;
mod describe;
mod features;
mod problems;
mod upgrade;

pub(super) use self::features::{Feature, features, update_feature};

/// The arguments of `ottla cluster`.
#[derive(Debug, clap::Args)]
pub(super) struct Cluster {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show brokers and controllers, and what is not healthy: exit code 1 then
    Describe(describe::Describe),
    /// Prepare a single node for others, or let a cluster use what a new version brings
    Upgrade(upgrade::Upgrade),
}

pub(super) fn run(cluster: Cluster) -> anyhow::Result<()> {
    match cluster.action {
        Action::Describe(describe) => describe::run(&describe),
        Action::Upgrade(upgrade) => upgrade::run(&upgrade),
    }
}
