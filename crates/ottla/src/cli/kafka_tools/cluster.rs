//! `kafka-cluster.sh cluster-id`.

use anyhow::bail;

use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// The Kafka cluster tool.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-cluster", version, infer_long_args = true)]
pub(super) struct Cluster {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Print the cluster's id
    #[command(mut_arg("bootstrap_server", |option| option.short('b')))]
    #[command(mut_arg("command_config", |option| option.short('c').alias("config")))]
    ClusterId {
        #[command(flatten)]
        server: Server,
    },
    /// Not supported yet
    #[command(hide = true, external_subcommand)]
    Other(Vec<String>),
}

pub(super) fn run(cluster: &Cluster) -> anyhow::Result<()> {
    let server = match &cluster.action {
        Action::ClusterId { server } => server,
        Action::Other(words) => bail!("{} is not supported yet: use cluster-id", words.join(" ")),
    };
    let id = server.run(async |admin| Ok(admin.cluster_id().await?))?;
    write_to_stdout(format!("Cluster ID: {id}\n").as_bytes())
}
