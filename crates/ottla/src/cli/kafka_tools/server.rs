//! [`Server`]: the options that every tool has, and its connection to the cluster.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use ottla_client::Retry;

use crate::cli::connect::client_settings::ClientSettings;
use crate::cli::connect::{Connect, Session};
use crate::cli::terminal::output::note;

/// The timeout of a tool: Kafka's `default.api.timeout.ms`. Start scripts call a tool to wait for a broker.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The options that every tool has.
#[derive(Debug, clap::Args)]
pub(super) struct Server {
    /// Bootstrap brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT", alias = "broker-list")]
    pub(super) bootstrap_server: String,

    /// Client properties file
    #[arg(long, value_name = "FILE", aliases = ["producer.config", "consumer.config"])]
    pub(super) command_config: Option<PathBuf>,
}

/// The options of `ottla`'s own commands that reach a cluster.
#[derive(Debug, Parser)]
struct Reached {
    #[command(flatten)]
    connect: Connect,
}

impl Server {
    /// Waits until a broker responds, and runs `command` with an admin client.
    pub(super) fn run<T>(&self, command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let settings = ClientSettings::of_client(self.command_config.as_deref(), &[])?;
        self.run_with(&settings, command)
    }

    /// Like [`Server::run`], for a tool that has read its settings.
    pub(super) fn run_with<T>(
        &self,
        settings: &ClientSettings,
        command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let timeout = settings.milliseconds("default.api.timeout.ms")?.unwrap_or(TIMEOUT);
        let seconds = timeout.as_secs_f64().to_string();
        let line = ["", "--bootstrap-server", &self.bootstrap_server, "--timeout", &seconds];
        let mut reached = Reached::try_parse_from(line).context("--bootstrap-server")?;
        reached.connect.client_settings = Some(settings.clone());
        reached.connect.run(async |session| {
            wait_for_broker(session).await?;
            command(session).await
        })
    }
}

/// Waits until a broker responds, as Kafka's tools do. Errors: none has responded within the timeout.
async fn wait_for_broker(session: &Session) -> anyhow::Result<()> {
    let mut retry = Retry::within(session.timeout());
    let mut has_warned = false;
    loop {
        let Err(error) = session.connect().await else { return Ok(()) };
        let is_transient = error.is_network_failure();
        let error = session.advise(error.into());
        if !is_transient || !retry.pause().await {
            return Err(error);
        }
        if !has_warned {
            note(format_args!("{error:#}; retrying for {:?}", session.timeout()));
            has_warned = true;
        }
    }
}
