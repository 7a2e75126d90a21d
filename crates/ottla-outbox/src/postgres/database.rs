//! [`Database`]: finds a suitable server, and logs in.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, OsEntropy};
use ottla_net::transport::Transport;
use ottla_net::{TaskScope, timer};
use parking_lot::Mutex;
use tokio::net::UnixStream;
use tokio_postgres::Config;
use tokio_postgres::error::SqlState;
use tracing::{info, warn};

use super::channel::{Channel, Encryption, Negotiated};
use super::servers::{Server, Target};
use super::tls::SslMode;
use super::{Connection, DatabaseUrl};
use crate::{Error, Result};

const NO_PASSWORD: &str = "it asks for a password: set PGPASSWORD, pass --password-file, or add a line to ~/.pgpass \
                           (PGPASSFILE), whose permissions must be 0600";

/// A PostgreSQL database. It is shown as its addresses and name only.
#[derive(derive_more::Display, derive_more::Debug)]
#[display("{url}")]
#[debug("{self}")]
pub struct Database {
    url: DatabaseUrl,
    password_file: Option<PathBuf>,
    pub(super) timeout: Duration,
    transport: Arc<dyn Transport>,
    pub(super) scope: TaskScope,
    /// The addresses whose fall-back to plaintext has been logged since their last encrypted session.
    unencrypted: Mutex<BTreeSet<String>>,
}

/// A login that has failed.
struct Failure {
    error: Error,
    /// True if the server may accept the connection with TLS instead of without, or the reverse.
    blames_encryption: bool,
}

impl Database {
    /// `password_file` takes precedence over other passwords, and is read for each connection. `timeout` limits a
    /// connection attempt, and a statement. The tasks of `scope` drive the connections.
    pub fn new(
        url: DatabaseUrl,
        password_file: Option<PathBuf>,
        timeout: Duration,
        transport: Arc<dyn Transport>,
        scope: TaskScope,
    ) -> Database {
        Database { url, password_file, timeout, transport, scope, unencrypted: Mutex::default() }
    }

    /// Connects and logs in.
    pub(crate) async fn connect(&self) -> Result<Connection<'_>> {
        match (self.connect_to_listed().await, &self.url.servers.fallback) {
            (Err(error), Some(socket)) => self.connect_to(socket).await.map_err(|_| error),
            (outcome, _) => outcome,
        }
    }

    /// Tries each address of each server. As in libpq, one that rejects the login ends the search.
    async fn connect_to_listed(&self) -> Result<Connection<'_>> {
        let mut errors = Vec::new();
        for server in self.in_order(self.url.servers.listed.clone()) {
            let addresses = self.resolve(server.clone()).await.map_err(|error| errors.push(error)).unwrap_or_default();
            // The dialer does not wait for a silent address. But the first that accepts may be a standby, or starting.
            if addresses.len() > 1 && !self.url.servers.is_shuffled {
                match self.connect_to(&server).await {
                    Err(error) if error.is_transient() => {}
                    outcome => return outcome,
                }
            }

            for address in self.in_order(addresses) {
                match self.connect_to(&address).await {
                    Err(error) if error.is_transient() => errors.push(error),
                    outcome => return outcome,
                }
            }
        }
        // Sorted, so that a failure that lasts keeps its text, and is not logged at each retry.
        let texts = BTreeSet::from_iter(errors.iter().map(Error::to_string));
        Err(Error::transient("find a server", Vec::from_iter(texts).join("; ")))
    }

    fn in_order(&self, mut servers: Vec<Server>) -> Vec<Server> {
        if self.url.servers.is_shuffled {
            servers.sort_by_cached_key(|_| OsEntropy.next_u64());
        }
        servers
    }

    async fn resolve(&self, server: Server) -> Result<Vec<Server>> {
        // An `IpAddr` would lose the zone of a host such as `fe80::1%eth0`.
        if server.socket().is_some() || server.host.contains('%') {
            return Ok(vec![server]);
        }
        let addresses = timer::timeout(self.timeout, self.transport.resolve(&server.endpoint())).await;
        let addresses = addresses.map_err(|_| Error::timed_out(&connecting(&server), self.timeout))?;
        let addresses = addresses.map_err(|error| Error::of_socket(&connecting(&server), &error))?;
        Ok(addresses.iter().map(|it| Server { address: Some(it.ip()), ..server.clone() }).collect())
    }

    /// Connects to one address, and checks `target_session_attrs`.
    async fn connect_to(&self, server: &Server) -> Result<Connection<'_>> {
        let operation = connecting(server);
        let timeout = self.url.connect_timeout.map_or(self.timeout, |it| it.min(self.timeout));
        let connection = timer::timeout(timeout, self.log_in_either_way(server)).await;
        let connection = connection.map_err(|_| Error::timed_out(&operation, timeout))??;
        let (statement, defect) = match self.url.servers.target {
            Target::Any => return Ok(connection),
            Target::Primary => ("SELECT pg_is_in_recovery()", "a standby"),
            Target::ReadWrite => ("SELECT current_setting('transaction_read_only')::bool", "read-only"),
        };
        if connection.query(&operation, statement, &[], |row| row.try_get::<_, bool>(0)).await? != [false] {
            return Err(Error::transient(&operation, format!("it is {defect} (target_session_attrs)")));
        }
        Ok(connection)
    }

    /// As in libpq, `sslmode=allow` and `prefer` try the other way if the first is rejected.
    async fn log_in_either_way(&self, server: &Server) -> Result<Connection<'_>> {
        let config = self.url.login.config(server, self.password_file.as_deref())?;
        let mode = if server.socket().is_some() { SslMode::Disable } else { self.url.tls.mode };
        let first = match self.log_in(server, &config, mode >= SslMode::Prefer).await {
            Err(first) if first.blames_encryption && matches!(mode, SslMode::Allow | SslMode::Prefer) => first.error,
            outcome => return outcome.map_err(|failure| failure.error),
        };
        if mode == SslMode::Prefer {
            self.on_plaintext(server, Some(&first));
        }
        let second = self.log_in(server, &config, mode == SslMode::Allow).await;
        second.map_err(|second| if second.blames_encryption { first } else { second.error })
    }

    async fn log_in(&self, server: &Server, config: &Config, wants_tls: bool) -> Result<Connection<'_>, Failure> {
        let operation = connecting(server);
        let channel = self.open(server, wants_tls).await.map_err(|error| Failure {
            blames_encryption: error.kind() == io::ErrorKind::PermissionDenied,
            error: Error::of_socket(&operation, &error),
        })?;
        let is_encrypted = channel.is_encrypted();
        if wants_tls && !is_encrypted {
            self.on_plaintext(server, None);
        }
        let (client, driver) = config.connect_raw(channel, Negotiated).await.map_err(|error| Failure {
            blames_encryption: error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION),
            error: match Error::of_postgres(&operation, &error) {
                Error::Database { cause, .. } if cause.ends_with("password missing") => {
                    Error::Settings(format!("{operation}: {NO_PASSWORD}"))
                }
                other => other,
            },
        })?;
        if is_encrypted {
            self.unencrypted.lock().remove(&server.to_string());
        }
        Ok(Connection::new(self, server.clone(), is_encrypted, client, driver))
    }

    pub(super) async fn open(&self, server: &Server, wants_tls: bool) -> io::Result<Channel> {
        let login = &self.url.login;
        if let Some(path) = server.socket() {
            let socket = UnixStream::connect(path).await?;
            login.check_peer(&socket)?;
            return Ok(Channel::new(socket, Encryption::None, &login.methods));
        }
        let stream = self.transport.connect(&server.endpoint()).await?;
        if wants_tls {
            return self.url.tls.negotiate(stream, &server.host, login).await;
        }
        Ok(Channel::new(stream, Encryption::None, &login.methods))
    }

    /// Logs a fall-back, before the password is sent. A server on this machine that has no TLS is no cause for alarm.
    fn on_plaintext(&self, server: &Server, failure: Option<&Error>) {
        if !self.unencrypted.lock().insert(server.to_string()) {
            return;
        }
        let reason = failure.map_or("the server offers no TLS".to_owned(), Error::to_string);
        if failure.is_none() && server.address.is_some_and(|it| it.is_loopback()) {
            info!(%server, reason, "falling back to plaintext, so the database connection is not encrypted");
        } else {
            warn!(code = "outbox-plaintext", %server, reason, "falling back to plaintext, so the database connection is not encrypted");
        }
    }
}

fn connecting(server: &Server) -> String {
    match server.address {
        Some(address) if address.to_string() != server.host => {
            format!("connect to PostgreSQL at {server} ({})", server.host)
        }
        _ => format!("connect to PostgreSQL at {server}"),
    }
}
