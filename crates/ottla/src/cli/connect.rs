//! [`Connect`]: the arguments that say how to reach a cluster, and the runtime and client for them.

use std::cell::Cell;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use ottla_base::OsEntropy;
use ottla_client::{
    BrokerClient, BrokerError, ClusterClient, ClusterClientOptions, ClusterError, CoordinatorError, Retry,
};
use ottla_net::transport::{Endpoint, TcpTransport};
use ottla_net::{CallError, ClientOptions, TaskScope};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, SaslHandshakeRequest};
use tokio::runtime::{Builder, Runtime};

use super::advice;
use super::client_settings::ClientSettings;
use super::refusal::Refusal;

/// Kafka's port, for addresses without one.
pub(super) const DEFAULT_PORT: u16 = 9092;

/// Default timeout of a command, which is that of a request in Kafka's own clients.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The arguments that say how to reach the cluster.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Connect {
    /// A broker's address, or several with commas between; the others are found through them [default: localhost:9092]
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = endpoint
    )]
    bootstrap_server: Vec<Endpoint>,

    /// How long to try before giving up [default: 30]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true, value_parser = seconds)]
    timeout: Option<Duration>,

    /// A client's properties, for TLS, SASL and bootstrap.servers [default: $OTTLA_COMMAND_CONFIG]
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,

    /// The settings that one of Kafka's tools has read, which then stand for the file.
    #[arg(skip)]
    pub(super) client_settings: Option<ClientSettings>,
}

/// A client of a cluster, with the timeout that the user chose.
pub(super) struct Session {
    /// The client.
    pub(super) cluster: ClusterClient,
    /// Time that one operation may take, retries included.
    pub(super) timeout: Duration,
    /// The addresses that the user gave.
    pub(super) bootstrap: Vec<Endpoint>,
    /// The settings that the user gave.
    pub(super) settings: ClientSettings,
    /// True once an operation has succeeded.
    has_succeeded: Cell<bool>,
}

impl Connect {
    /// Runs `command` on a runtime of its own, with a client that has no connection yet.
    pub(super) fn run<T>(&self, command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.run_within(TIMEOUT, command)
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
        let bootstrap = self.bootstrap(&settings)?;
        let options = ClusterClientOptions {
            bootstrap: bootstrap.clone(),
            client: ClientOptions::default(),
            request_max: timeout,
        };
        let cluster = ClusterClient::new(settings.security()?.wrap(Arc::new(TcpTransport)), options, scope);
        Ok((runtime, Session { cluster, timeout, bootstrap, settings, has_succeeded: Cell::new(false) }))
    }

    fn bootstrap(&self, settings: &ClientSettings) -> anyhow::Result<Vec<Endpoint>> {
        if !self.bootstrap_server.is_empty() {
            return Ok(self.bootstrap_server.clone());
        }
        let addresses = settings.get("bootstrap.servers").unwrap_or("localhost").split_terminator(',');
        // Kafka's clients ignore a protocol before the address.
        let addresses = addresses.map(|text| text.split_once("://").map_or(text, |(_, address)| address));
        addresses.map(|address| endpoint(address.trim()).context("bootstrap.servers")).collect()
    }
}

impl Session {
    /// Not generic, so that the runtime's loop is compiled once and not for each command.
    fn run_on(
        &self,
        runtime: &Runtime,
        command: Pin<&mut dyn Future<Output = anyhow::Result<()>>>,
    ) -> anyhow::Result<()> {
        runtime.block_on(command).or_else(|error| {
            runtime.block_on(self.check_for_login(&error))?;
            Err(self.advise(error))
        })
    }

    /// The timeout in milliseconds, as requests carry it.
    pub(super) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX)
    }

    /// Turns an error of the client into one that says what the user can do about it. Other errors stay as they are.
    pub(super) fn advise(&self, error: anyhow::Error) -> anyhow::Error {
        advice::advise(error, &self.bootstrap)
    }

    /// A client of the broker `leader`, which the metadata names as a partition's leader. Errors: the metadata names none, which is
    /// transient.
    pub(super) async fn leader_broker(&self, leader: Option<BrokerId>) -> anyhow::Result<BrokerClient> {
        let leader = leader.ok_or_else(Refusal::no_leader)?;
        Ok(self.cluster.broker(leader).await?.ok_or_else(Refusal::no_leader)?)
    }

    /// The broker that coordinates `group` now, on the connection that all requests to it share.
    pub(super) async fn coordinator(&self, group: &str) -> anyhow::Result<BrokerClient> {
        let endpoint = self.coordinator_endpoint(group).await?;
        Ok(self.cluster.connection(&endpoint).await.map_err(ClusterError::from)?)
    }

    /// The address of the broker that coordinates `group` now.
    pub(super) async fn coordinator_endpoint(&self, group: &str) -> anyhow::Result<Endpoint> {
        self.cluster.coordinator(group, self.timeout).await.map_err(without_coordinator)
    }

    /// The broker that coordinates the transactions of `transactional_id` now.
    pub(super) async fn transaction_coordinator(&self, transactional_id: &str) -> anyhow::Result<BrokerClient> {
        let found = self.cluster.transaction_coordinator(transactional_id, self.timeout).await;
        Ok(self.cluster.connection(&found.map_err(without_coordinator)?).await.map_err(ClusterError::from)?)
    }

    /// Repeats `operation` until it succeeds, fails permanently, or the timeout is over. If no operation has succeeded yet and no broker
    /// can be reached, that is a permanent failure: a user who typed a wrong address should not have to wait.
    pub(super) async fn retrying<T>(&self, mut operation: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let mut retry = Retry::within(self.timeout);
        loop {
            match operation().await {
                Err(error) if self.is_transient(&error) && retry.pause().await => self.check_for_login(&error).await?,
                outcome => {
                    self.has_succeeded.set(self.has_succeeded.get() || outcome.is_ok());
                    return outcome;
                }
            }
        }
    }

    /// Finds out if a login is missing, after the first operation has failed with `error`. A listener with SASL closes the connection of
    /// such a client without a word, but tells its mechanisms when it is asked for one that it does not have.
    async fn check_for_login(&self, error: &anyhow::Error) -> anyhow::Result<()> {
        let failure = match error.downcast_ref() {
            Some(ClusterError::Broker(failure)) => Some(failure),
            Some(ClusterError::NoBroker(_)) | None => error.downcast_ref(),
        };
        let protocol = self.settings.get("security.protocol").unwrap_or("PLAINTEXT").to_uppercase();
        if let Some(BrokerError::Call { endpoint, source: CallError::Closed, .. }) = failure
            && !self.has_succeeded.get()
            && !protocol.starts_with("SASL")
            && let Ok(response) =
                self.cluster.call_any(1..=1, &SaslHandshakeRequest::default().with_mechanism("NONE".into())).await
            && response.error_code == ErrorCode::UnsupportedSaslMechanism.code()
        {
            let mechanisms: Vec<_> = response.mechanisms.iter().map(|name| name.as_str()).collect();
            bail!(
                "{endpoint} wants a login: give a --command-config with security.protocol=SASL_{protocol}, sasl.mechanism ({}) and \
                 sasl.jaas.config",
                mechanisms.join(" or ")
            );
        }
        Ok(())
    }

    /// Runs `operation` for each of `names` in turn, and stops after the first network failure.
    pub(super) async fn for_each<T>(
        &self,
        names: &[String],
        mut operation: impl AsyncFnMut(&str) -> anyhow::Result<T>,
    ) -> Vec<anyhow::Result<T>> {
        let mut outcomes = Vec::new();
        for name in names {
            let outcome = operation(name).await;
            let is_over = outcome.as_ref().is_err_and(is_network_failure);
            outcomes.push(outcome);
            if is_over {
                break;
            }
        }
        outcomes
    }

    /// Returns true if a retry may succeed, at this broker or another.
    pub(super) fn is_transient(&self, error: &anyhow::Error) -> bool {
        let is_unreachable = matches!(error.downcast_ref(), Some(ClusterError::NoBroker(_)));
        let is_refused_for_now = error.downcast_ref::<Refusal>().is_some_and(Refusal::is_transient);
        let may_recover = self.has_succeeded.get() || !is_unreachable;
        is_refused_for_now || (may_recover && is_network_failure(error))
    }
}

/// The error of a command that finds no coordinator.
fn without_coordinator(error: CoordinatorError) -> anyhow::Error {
    match error {
        CoordinatorError::Cluster(error) => error.into(),
        CoordinatorError::Refused { code, words } => match Refusal::check(code, words.as_ref()) {
            Err(refusal) => refusal.into(),
            Ok(()) => unreachable!("a refusal has an error's code"),
        },
    }
}

/// Returns true if there was no response, and a retry may get one.
pub(super) fn is_network_failure(error: &anyhow::Error) -> bool {
    let of_cluster = error.downcast_ref().is_some_and(ClusterError::is_retriable);
    of_cluster || error.downcast_ref().is_some_and(BrokerError::is_retriable)
}

/// Reads `HOST:PORT`, or a host alone.
pub(super) fn endpoint(text: &str) -> anyhow::Result<Endpoint> {
    let (host, port) = match text.rsplit_once(':') {
        // An IPv6 address without brackets, and so without a port.
        Some((host, _)) if host.contains(':') && !host.starts_with('[') => (text, None),
        Some((_, port)) if port.ends_with(']') => (text, None),
        Some((host, port)) => (host, Some(port)),
        None => (text, None),
    };
    let port = match port {
        None => DEFAULT_PORT,
        Some(port) => port.parse().with_context(|| format!("{port:?} is no port: give HOST:PORT"))?,
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if host.is_empty() {
        bail!("there is no host: give HOST:PORT");
    }
    Ok(Endpoint::new(host, port))
}

fn seconds(text: &str) -> anyhow::Result<Duration> {
    let seconds: f64 = text.parse().context("give a number of seconds")?;
    if seconds <= 0.0 {
        bail!("give more than 0 seconds");
    }
    Duration::try_from_secs_f64(seconds).context("give fewer seconds")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_kafkas_tools_read_them() {
        let check =
            |text: &str, host: &str, port| assert_eq!(endpoint(text).unwrap(), Endpoint::new(host, port), "{text}");
        check("localhost:9093", "localhost", 9093);
        check("localhost", "localhost", 9092);
        check("10.0.0.1:9092", "10.0.0.1", 9092);
        check("[::1]:9093", "::1", 9093);
        check("[::1]", "::1", 9092);
        check("fe80::1", "fe80::1", 9092);
        for wrong in ["", ":9092", "localhost:", "localhost:port", "localhost:99999"] {
            assert!(endpoint(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn time_is_given_in_seconds() {
        assert_eq!(seconds("2").unwrap(), Duration::from_secs(2));
        assert_eq!(seconds("0.5").unwrap(), Duration::from_millis(500));
        for wrong in ["0", "-1", "soon", "1e400", "NaN"] {
            assert!(seconds(wrong).is_err(), "{wrong}");
        }
    }
}
