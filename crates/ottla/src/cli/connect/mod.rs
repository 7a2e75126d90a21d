//! [`Connect`]: the arguments that say how to reach a cluster, and the [`Admin`] that a command gets from them.
//!
//! A command fails with any error. [`Connect::run`] adds advice to those of the cluster, and `main` exits with 1 for all of them.

mod advice;
pub(super) mod client_settings;

use std::ops::Deref;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use ottla_admin::{Admin, Options};
use ottla_base::OsEntropy;
use ottla_net::TaskScope;
use ottla_net::transport::{Dialer, Endpoint};
use tokio::runtime::{Builder, Runtime};

use self::client_settings::ClientSettings;

/// Kafka's port, for addresses without one.
pub(super) const DEFAULT_PORT: u16 = 9092;

/// The arguments that say how to reach the cluster.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Connect {
    /// Bootstrap brokers, comma-separated [default: localhost:9092]
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = endpoint
    )]
    bootstrap_server: Vec<Endpoint>,

    /// Timeout of a request, retries included [default: 30]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true, value_parser = seconds)]
    timeout: Option<Duration>,

    /// Client properties file, for TLS, SASL and bootstrap.servers [default: $OTTLA_COMMAND_CONFIG]
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,

    /// Settings that one of Kafka's tools has already read, which replace the file.
    #[arg(skip)]
    pub(super) client_settings: Option<ClientSettings>,
}

/// The [`Admin`] of a command, with the client settings that it was made from. Commands use it as an `&Admin`.
pub(super) struct Session {
    admin: Admin,
    /// The client settings that the user gave.
    pub(super) settings: ClientSettings,
}

impl Deref for Session {
    type Target = Admin;

    fn deref(&self) -> &Admin {
        &self.admin
    }
}

impl Connect {
    /// Runs `command` on a runtime of its own, with a client that has no connection yet.
    pub(super) fn run<T>(&self, command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.run_within(Options::TIMEOUT, command)
    }

    /// Like [`Connect::run`], for a command with another default `timeout`.
    pub(super) fn run_within<T>(
        &self,
        timeout: Duration,
        command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let (runtime, session) = self.open(timeout)?;
        let mut output = None;
        session.run_on(&runtime, pin!(async { command(&session).await.map(|value| output = Some(value)) }))?;
        Ok(output.expect("the command has succeeded"))
    }

    fn open(&self, timeout: Duration) -> anyhow::Result<(Runtime, Session)> {
        let runtime = Builder::new_current_thread().enable_all().build().context("start the runtime")?;
        let timeout = self.timeout.unwrap_or(timeout);
        let scope = TaskScope::new("command", runtime.handle().clone(), Arc::new(OsEntropy));
        let read = || ClientSettings::of_client(self.command_config.as_deref(), &[]);
        let settings = self.client_settings.clone().map_or_else(read, Ok)?;
        let uses_sasl = settings.security_protocol().starts_with("SASL");
        let options = Options { timeout, uses_sasl, ..Options::new(self.bootstrap(&settings)?) };
        let admin = Admin::new(settings.security()?.wrap(Arc::new(Dialer::of_system())), options, scope);
        Ok((runtime, Session { admin, settings }))
    }

    fn bootstrap(&self, settings: &ClientSettings) -> anyhow::Result<Vec<Endpoint>> {
        if !self.bootstrap_server.is_empty() {
            return Ok(self.bootstrap_server.clone());
        }
        let addresses = settings.get("bootstrap.servers").unwrap_or("localhost").split_terminator(',');
        addresses.map(|address| endpoint(address).context("bootstrap.servers")).collect()
    }
}

impl Session {
    /// Not generic, so that the runtime's loop is compiled once and not for each command.
    fn run_on(
        &self,
        runtime: &Runtime,
        command: Pin<&mut dyn Future<Output = anyhow::Result<()>>>,
    ) -> anyhow::Result<()> {
        let Err(error) = runtime.block_on(command).map_err(advice::normalize) else { return Ok(()) };
        let unauthenticated =
            error.downcast_ref().and_then(|cause| runtime.block_on(self.check_authentication(cause)).err());
        Err(self.advise(unauthenticated.map_or(error, Into::into)))
    }

    /// Adds advice to an error of the cluster. Other errors stay as they are.
    pub(super) fn advise(&self, error: anyhow::Error) -> anyhow::Error {
        advice::advise(error, self.admin.bootstrap(), &self.settings.security_protocol())
    }

    /// Runs `operation` for each of `names` in turn, and stops after the first network failure.
    pub(super) async fn for_each<T>(
        &self,
        names: &[String],
        mut operation: impl AsyncFnMut(&str) -> ottla_admin::Result<T>,
    ) -> Vec<anyhow::Result<T>> {
        let mut outcomes = Vec::new();
        for name in names {
            let outcome = operation(name).await;
            let is_last = outcome.as_ref().is_err_and(ottla_admin::Error::is_network_failure);
            outcomes.push(outcome.map_err(|error| self.advise(error.into())));
            if is_last {
                break;
            }
        }
        outcomes
    }
}

/// Reads `HOST:PORT`, or a host alone.
pub(super) fn endpoint(text: &str) -> anyhow::Result<Endpoint> {
    let server = ottla_settings::parse_server(text, Some(DEFAULT_PORT)).filter(|(host, _)| !host.is_empty());
    let (host, port) = server.context("expected HOST:PORT, such as localhost:9092")?;
    Ok(Endpoint::new(host, port))
}

fn seconds(text: &str) -> anyhow::Result<Duration> {
    let span = || ottla_settings::parse_span(text).map(|span| span.as_secs_f64());
    let seconds = text.parse().ok().or_else(span).context("expected a number of seconds, or a span such as 2m")?;
    if seconds <= 0.0 {
        bail!("must be more than 0 seconds");
    }
    Duration::try_from_secs_f64(seconds).context("too many seconds")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_needs_a_host_but_no_port() {
        assert_eq!(endpoint("PLAINTEXT://broker").unwrap(), Endpoint::new("broker", 9092));
        assert!(endpoint("").is_err() && endpoint(":9092").is_err());
    }

    #[test]
    fn time_is_given_in_seconds() {
        assert_eq!(seconds("2").unwrap(), Duration::from_secs(2));
        assert_eq!(seconds("1m30s").unwrap(), Duration::from_secs(90));
        assert_eq!(seconds("0.5").unwrap(), Duration::from_millis(500));
        for wrong in ["0", "-1", "soon", "1e400", "NaN"] {
            assert!(seconds(wrong).is_err(), "{wrong}");
        }
    }
}
