//! [`Server`]: the options that every tool has, and the way to the cluster.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use ottla_client::Retry;

use crate::cli::client_settings::ClientSettings;
use crate::cli::connect::{Connect, Session};
use crate::cli::output::note;

/// Time that a tool keeps trying: Kafka's `default.api.timeout.ms`. Start scripts call a tool to wait for a broker.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The options that every tool has.
#[derive(Debug, clap::Args)]
pub(super) struct Server {
    /// A broker's address, or several with commas between
    #[arg(long, value_name = "HOST:PORT", alias = "broker-list")]
    pub(super) bootstrap_server: String,

    /// A file with the settings of a client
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
    /// Waits until a broker answers, and runs `command` with a client of the cluster.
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

/// Waits until a broker takes a connection and answers, as Kafka's tools do. Errors: none has, for as long as the session's timeout says.
async fn wait_for_broker(session: &Session) -> anyhow::Result<()> {
    let mut retry = Retry::within(session.timeout);
    let mut is_told = false;
    loop {
        let Err(error) = session.cluster.any().await else { return Ok(()) };
        let is_transient = error.is_retriable();
        let error = session.advise(error.into());
        if !is_transient || !retry.pause().await {
            return Err(error);
        }
        if !is_told {
            note(format_args!("{error:#}; trying for {:?}", session.timeout));
            is_told = true;
        }
    }
}
