//! `ottla broker`: drains brokers, and removes them from the cluster.

mod decommission;
mod drain;
mod unregister;

/// The arguments of `ottla broker`.
#[derive(Debug, clap::Args)]
pub(super) struct Broker {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Move all replicas of a broker to the others
    Drain(drain::Drain),
    /// Drain a broker, and remove its node from the cluster
    Decommission(decommission::Decommission),
    /// Remove the registration of a broker that is permanently gone
    Unregister(unregister::Unregister),
}

pub(super) fn run(broker: Broker) -> anyhow::Result<()> {
    match broker.action {
        Action::Drain(drain) => drain::run(&drain),
        Action::Decommission(decommission) => decommission::run(&decommission),
        Action::Unregister(unregister) => unregister::run(unregister),
    }
}
