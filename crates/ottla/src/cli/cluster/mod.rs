//! `ottla cluster`: describes the cluster and its health, rebalances it, resumes deletion, enables tiering, and upgrades its metadata.

mod describe;
mod enable_tiering;
mod rebalance;
mod resume_deletion;
mod upgrade;

use super::backup::restore;

/// The arguments of `ottla cluster`.
#[derive(Debug, clap::Args)]
pub(super) struct Cluster {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show brokers, controllers and problems; exit code 1 if the cluster is not healthy
    Describe(describe::Describe),
    /// Let topics with remote.storage.enable=true keep older records only in the bucket
    EnableTiering(enable_tiering::EnableTiering),
    /// Balance replicas and leaders over the brokers, for example after adding one
    Rebalance(rebalance::Rebalance),
    /// Restore the backup in a bucket onto this empty cluster
    Restore(restore::RestoreCluster),
    /// Show what would be deleted after a recovery or a restore, and resume deletion
    ResumeDeletion(resume_deletion::ResumeDeletion),
    /// Upgrade the metadata version and feature levels, or prepare a single node to join others
    Upgrade(upgrade::Upgrade),
}

pub(super) fn run(cluster: Cluster) -> anyhow::Result<()> {
    match cluster.action {
        Action::Describe(describe) => describe::run(&describe),
        Action::EnableTiering(enable) => enable_tiering::run(&enable),
        Action::Rebalance(rebalance) => rebalance::run(&rebalance),
        Action::Restore(arguments) => restore::cluster(&arguments),
        Action::ResumeDeletion(resume) => resume_deletion::run(&resume),
        Action::Upgrade(upgrade) => upgrade::run(&upgrade),
    }
}
