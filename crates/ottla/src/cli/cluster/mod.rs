//! `ottla cluster`: describes the cluster and its health, rebalances it, and upgrades its metadata.

mod clocks;
mod describe;
mod disks;
mod features;
mod problems;
mod rebalance;
mod upgrade;

pub(super) use self::describe::describe_cluster;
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
    /// Spread replicas and leaders evenly over the brokers, as after one was added
    Rebalance(rebalance::Rebalance),
    /// Prepare a single node for others, or let a cluster use what a new version brings
    Upgrade(upgrade::Upgrade),
}

pub(super) fn run(cluster: Cluster) -> anyhow::Result<()> {
    match cluster.action {
        Action::Describe(describe) => describe::run(&describe),
        Action::Rebalance(rebalance) => rebalance::run(&rebalance),
        Action::Upgrade(upgrade) => upgrade::run(&upgrade),
    }
}
