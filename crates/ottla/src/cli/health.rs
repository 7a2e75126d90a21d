//! `ottla health`: for scripts, container health checks and load balancers.

use std::time::Duration;

use ottla_admin::cluster::Ping;
use serde::Serialize;

use super::connect::Connect;
use super::terminal::output::Output;

/// The default timeout, which is short because health checks run often.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The arguments of `ottla health`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("timeout", |timeout| timeout.help("Timeout of the connection and of each request [default: 3]")),
    after_help = "A node is healthy if it accepts a connection and responds to ApiVersions and Metadata, each within the timeout.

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
    #[serde(flatten)]
    ping: Ping,
}

pub(super) fn run(health: &Health) -> anyhow::Result<()> {
    match health.connect.run_within(TIMEOUT, async |admin| Ok(admin.ping().await?)) {
        Ok(ping) => {
            let human = format!("{} is healthy, in a cluster of {}\n", ping.broker, ping.brokers);
            health.output.show(&Healthy { healthy: true, ping }, &human)
        }
        Err(error) => {
            health.output.show(&Unhealthy { healthy: false, error: format!("{error:#}") }, &"")?;
            Err(error)
        }
    }
}
