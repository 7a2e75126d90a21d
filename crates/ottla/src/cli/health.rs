//! `ottla health`: for scripts, container health checks and load balancers.

use std::time::Duration;

use ottla_client::Topics;
use serde::Serialize;

use super::connect::{Connect, Session};
use super::output::Output;
use super::refusal::Refusal;

/// Default timeout: a health check should end soon.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The arguments of `ottla health`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("timeout", |timeout| timeout.help("How long to try before giving up [default: 3]")),
    after_help = "A node is healthy if it takes a connection and answers ApiVersions and Metadata, each within the timeout.

Example:
    ottla health --timeout 1 && echo up"
)]
pub(super) struct Health {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output if no broker responds, or one responds with an error.
#[derive(Debug, Serialize)]
struct Unhealthy {
    healthy: bool,
    error: String,
}

/// The output if a broker responds.
#[derive(Debug, Serialize)]
struct Healthy {
    healthy: bool,
    broker: String,
    cluster_id: Option<String>,
    brokers: usize,
}

pub(super) fn run(health: &Health) -> anyhow::Result<()> {
    match health.connect.run_within(TIMEOUT, check) {
        Ok(healthy) => {
            let human = format!("{} is healthy, in a cluster of {}\n", healthy.broker, healthy.brokers);
            health.output.show(&healthy, &human)
        }
        Err(error) => {
            health.output.show(&Unhealthy { healthy: false, error: format!("{error:#}") }, &"")?;
            Err(error)
        }
    }
}

async fn check(session: &Session) -> anyhow::Result<Healthy> {
    let broker = session.cluster.any().await?.endpoint().to_string();
    let metadata = session.cluster.metadata(Topics::None).await?;
    Refusal::check(metadata.error_code, None)?;
    let cluster_id = metadata.cluster_id.map(|id| id.to_string());
    Ok(Healthy { healthy: true, broker, cluster_id, brokers: metadata.brokers.len() })
}
