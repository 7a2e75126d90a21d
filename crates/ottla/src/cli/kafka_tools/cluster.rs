//! `kafka-cluster.sh cluster-id`.

use anyhow::{Context as _, bail};
use ottla_client::Topics;

use super::server::Server;
use crate::cli::output::write_to_stdout;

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
    /// Not served yet
    #[command(hide = true, external_subcommand)]
    Other(Vec<String>),
}

pub(super) fn run(cluster: &Cluster) -> anyhow::Result<()> {
    let server = match &cluster.action {
        Action::ClusterId { server } => server,
        Action::Other(words) => bail!("{} is not served yet; cluster-id is", words.join(" ")),
    };
    let id = server.run(async |session| {
        let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::None).await?)).await?;
        metadata.cluster_id.context("the broker tells no cluster id")
    })?;
    write_to_stdout(format!("Cluster ID: {}\n", id.as_str()).as_bytes())
}
