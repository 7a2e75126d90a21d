//! [`Database`]: opens connections to PostgreSQL, and [`Connection`]: runs statements with a deadline.
//!
//! - `parameters.rs` reads libpq's parameters. `url.rs` hands them to `servers.rs`, `login.rs` and `tls.rs`.
//! - `database.rs` tries the servers. `channel.rs` and `certificate.rs` guard the login.
//!
//! Every statement is unnamed and a transaction of its own. So a session has no state, as a pooler demands, and a relay
//! that hangs holds no row locks.

mod certificate;
mod channel;
mod database;
mod login;
mod parameters;
mod servers;
mod tls;
mod url;

use std::time::Duration;

use ottla_net::timer;
use tokio::sync::oneshot;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};

use self::channel::{Channel, Negotiated};
pub use self::database::Database;
use self::servers::Server;
pub use self::url::DatabaseUrl;
use crate::{Error, Result};

/// Time for cancelling a statement, and for closing a connection in good order.
const FAREWELL_MAX: Duration = Duration::from_secs(2);

/// The values of `$1`, `$2` and so on.
pub(crate) type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

/// One session.
pub(crate) struct Connection<'a> {
    database: &'a Database,
    client: Client,
    server: Server,
    is_encrypted: bool,
    /// Tells the connection's task that it is no longer needed, by being dropped.
    _in_use: oneshot::Sender<()>,
}

impl<'a> Connection<'a> {
    fn new(
        database: &'a Database,
        server: Server,
        is_encrypted: bool,
        client: Client,
        driver: tokio_postgres::Connection<Channel, Channel>,
    ) -> Connection<'a> {
        let (_in_use, unused) = oneshot::channel();
        database.scope.spawn(async move {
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
        Connection { database, client, server, is_encrypted, _in_use }
    }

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
            let socket = self.database.open(&self.server, self.is_encrypted).await.ok()?;
            self.client.cancel_token().cancel_query_raw(socket, Negotiated).await.ok()
        };
        let _ = timer::timeout(FAREWELL_MAX, cancel).await;
        Err(Error::timed_out(operation, self.database.timeout))
    }
}
