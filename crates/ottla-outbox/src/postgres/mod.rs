//! [`Database`]: opens connections to PostgreSQL, and [`Connection`]: runs statements with a deadline.
//!
//! `url.rs` reads the URL, and `tls.rs` encrypts. Every statement is unnamed and a transaction of its own. So a session has no state, as a
//! transaction pooler demands, and a relay that hangs holds no row locks.

mod tls;
mod url;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use ottla_net::transport::Transport;
use ottla_net::{TaskScope, timer};
use ottla_security::files;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::oneshot;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls, Row};

use self::tls::{Handshake, SslMode};
use self::url::Address;
pub use self::url::DatabaseUrl;
use crate::{Error, Result};

/// PostgreSQL's SSLRequest: its length, and the number that stands for it.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Time for cancelling a statement, and for closing a connection in good order.
const FAREWELL_MAX: Duration = Duration::from_secs(2);

/// The values of `$1`, `$2` and so on.
pub(crate) type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A PostgreSQL database. It is shown as its address and name only.
#[derive(Debug)]
pub struct Database {
    /// The server and the login.
    pub url: DatabaseUrl,
    /// A file with the password, which takes precedence. It is read for each connection.
    pub password_file: Option<PathBuf>,
    /// The timeout of a connection attempt, and of a statement.
    pub timeout: Duration,
    /// Opens TCP connections.
    pub transport: Arc<dyn Transport>,
    /// Its tasks drive the connections.
    pub scope: TaskScope,
}

/// One session.
pub(crate) struct Connection<'a> {
    database: &'a Database,
    client: Client,
    /// `None` unless TLS was asked for.
    handshake: Option<Handshake>,
    /// Tells the connection's task that it is no longer needed, by being dropped.
    _in_use: oneshot::Sender<()>,
}

/// A connection attempt that has failed.
struct Failure {
    error: Error,
    /// True if the server may accept the connection with TLS instead of without, or the reverse.
    blames_encryption: bool,
}

impl Database {
    /// Connects and logs in. As in libpq, `sslmode=allow` and `prefer` try the other way if the first is rejected.
    pub(crate) async fn connect(&self) -> Result<Connection<'_>> {
        let operation = format!("connect to PostgreSQL at {self}");
        let mode = if matches!(self.url.address, Address::Unix(_)) { SslMode::Disable } else { self.url.tls.mode };
        let attempts = async {
            let config = self.config()?;
            let handshake = |wants_tls: bool| wants_tls.then(|| self.url.tls.handshake()).transpose();
            let first = match self.log_in(&operation, &config, handshake(mode >= SslMode::Prefer)?).await {
                Ok(connection) => return Ok(connection),
                Err(first) if first.blames_encryption && matches!(mode, SslMode::Allow | SslMode::Prefer) => first,
                Err(failure) => return Err(failure.error),
            };
            let second = self.log_in(&operation, &config, handshake(mode == SslMode::Allow)?).await;
            second.map_err(|second| if second.blames_encryption { first.error } else { second.error })
        };
        timer::timeout(self.timeout, attempts).await.unwrap_or_else(|_| Err(self.timed_out(&operation)))
    }

    fn config(&self) -> Result<Config> {
        let mut config = Config::new();
        // TLS begins before the driver gets the socket.
        config.ssl_mode(tokio_postgres::config::SslMode::Disable).application_name(&self.url.application_name);
        if let Some(user) = &self.url.user {
            config.user(user);
        }
        if let Some(database) = &self.url.database {
            config.dbname(database);
        }
        if let Some(options) = &self.url.options {
            config.options(options);
        }
        if let Some(password) = &self.url.password {
            config.password(password);
        }
        if let Some(path) = &self.password_file {
            // Without the path, which may be the password by mistake.
            let content =
                files::read(path).map_err(|error| Error::Settings(format!("read the password file: {error}")))?;
            config.password(content.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default());
        }
        Ok(config)
    }

    async fn log_in(
        &self,
        operation: &str,
        config: &Config,
        handshake: Option<Handshake>,
    ) -> Result<Connection<'_>, Failure> {
        let socket = self.open(handshake.as_ref()).await.map_err(|error| Failure {
            blames_encryption: error.kind() == io::ErrorKind::PermissionDenied,
            error: Error::of_socket(operation, &error),
        })?;
        let (client, driver) = config.connect_raw(socket, NoTls).await.map_err(|error| Failure {
            blames_encryption: error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION),
            error: match Error::of_postgres(operation, &error) {
                Error::Database { cause, .. } if cause.ends_with("password missing") => Error::Settings(format!(
                    "{operation}: it asks for a password: set PGPASSWORD, or pass --password-file"
                )),
                other => other,
            },
        })?;
        let (_in_use, unused) = oneshot::channel();
        self.scope.spawn(async move {
            // The driver would wait for ever for a server that hangs.
            let abandoned = async {
                let _ = unused.await;
                timer::sleep(FAREWELL_MAX).await;
            };
            tokio::select! {
                biased;
                _ = driver => {}
                () = abandoned => {}
            }
        });
        Ok(Connection { database: self, client, handshake, _in_use })
    }

    async fn open(&self, handshake: Option<&Handshake>) -> io::Result<Box<dyn Socket>> {
        let endpoint = match &self.url.address {
            Address::Tcp(endpoint) => endpoint,
            Address::Unix(path) => return Ok(Box::new(UnixStream::connect(path).await?)),
        };
        let mut stream = self.transport.connect(endpoint).await?;
        let Some(handshake) = handshake else { return Ok(Box::new(stream)) };
        stream.write_all(&SSL_REQUEST).await?;
        // One byte only: whatever follows it has to be encrypted.
        match stream.read_u8().await? {
            b'S' => handshake.run(stream, &endpoint.host).await,
            b'N' if self.url.tls.mode < SslMode::Require => Ok(Box::new(stream)),
            b'N' => {
                Err(io::Error::new(io::ErrorKind::PermissionDenied, "it offers no TLS, which this sslmode requires"))
            }
            _ => Err(io::Error::other("it is not a PostgreSQL server, or cannot start a session")),
        }
    }

    fn timed_out(&self, operation: &str) -> Error {
        let cause = format!("no response within {:?}", self.timeout);
        Error::Database { operation: operation.to_owned(), cause, is_transient: true }
    }
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.url, f)
    }
}

impl Connection<'_> {
    /// Runs `statement`, and turns each row into a value. `operation` names it in errors.
    pub(crate) async fn query<T>(
        &self,
        operation: &str,
        statement: &str,
        parameters: &Parameters<'_>,
        read: impl Fn(&Row) -> Result<T, tokio_postgres::Error>,
    ) -> Result<Vec<T>> {
        let rows =
            async { self.client.query_typed(statement, parameters).await?.into_iter().map(|row| read(&row)).collect() };
        self.within_timeout(operation, rows).await
    }

    /// Runs `statement`, and returns the number of rows that it has changed.
    pub(crate) async fn execute(&self, operation: &str, statement: &str, parameters: &Parameters<'_>) -> Result<u64> {
        self.within_timeout(operation, self.client.execute_typed(statement, parameters)).await
    }

    async fn within_timeout<T>(
        &self,
        operation: &str,
        call: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        if let Ok(outcome) = timer::timeout(self.database.timeout, call).await {
            return outcome.map_err(|error| Error::of_postgres(operation, &error));
        }
        // A session that waits for a lock does not notice that its client is gone, and each retry would add one.
        let cancel = async {
            let socket = self.database.open(self.handshake.as_ref()).await.ok()?;
            self.client.cancel_token().cancel_query_raw(socket, NoTls).await.ok()
        };
        let _ = timer::timeout(FAREWELL_MAX, cancel).await;
        Err(self.database.timed_out(operation))
    }
}
