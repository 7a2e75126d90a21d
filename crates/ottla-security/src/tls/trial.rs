//! [`Trial`]: handshakes in memory, which tell whether nodes would accept each other.
//!
//! A node does not know the files of the others, so its own current ones stand for them.
//! Source: Kafka `SslFactory.validateReconfiguration`.

use std::io;
use std::sync::Arc;

use ottla_base::Clock;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, Connection, ServerConnection};

use super::config::Material;
use super::failure::Failure;
use super::sources::Sources;
use super::{Error, Usage};

/// The handshakes between nodes at one listener.
pub(super) struct Trial<'a> {
    pub(super) usage: &'a Usage,
    pub(super) clock: Arc<dyn Clock>,
}

/// The reason why a handshake fails.
enum Rejection {
    ByClient(String),
    ByServer(String),
    Unusable(Error),
}

impl Trial<'_> {
    /// Checks that a node with `next` and others that still have `current` accept each other. A handshake that fails with `current` alone
    /// proves nothing: the others must have different files then.
    pub(super) fn check_change(&self, current: &Sources, next: &Sources) -> Result<(), Error> {
        let mut meaningful = self.hosts().filter(|host| self.shake_hands(current, current, *host).is_ok());
        meaningful.try_for_each(|host| self.check_pair(next, current, host))
    }

    /// Checks that nodes accept each other if all have `sources`.
    pub(super) fn check_alike(&self, sources: &Sources) -> Result<(), Error> {
        // A node without the listener may have a certificate that no server could use.
        self.hosts().filter(|_| self.usage.accepts).try_for_each(|host| self.check_pair(sources, sources, host))
    }

    /// No host, and then the one at which others reach this node, if the settings tell it.
    fn hosts(&self) -> impl Iterator<Item = Option<&str>> {
        [None].into_iter().chain(self.usage.host.as_deref().map(Some))
    }

    fn check_pair(&self, own: &Sources, other: &Sources, host: Option<&str>) -> Result<(), Error> {
        let by_other = |reason| Error(format!("other nodes would reject this one, because {reason}"));
        let by_own = |reason| Error(format!("this node would reject another, because {reason}"));
        if self.usage.accepts {
            self.shake_hands(other, own, host).map_err(|rejection| match rejection {
                Rejection::ByClient(reason) => by_other(reason),
                Rejection::ByServer(reason) if own == other => by_other(reason),
                Rejection::ByServer(reason) => by_own(reason),
                Rejection::Unusable(error) => error,
            })?;
        }
        self.shake_hands(own, other, host).map_err(|rejection| match rejection {
            Rejection::ByClient(reason) => by_own(reason),
            Rejection::ByServer(reason) => by_other(reason),
            Rejection::Unusable(error) => error,
        })
    }

    fn shake_hands(&self, client: &Sources, server: &Sources, host: Option<&str>) -> Result<(), Rejection> {
        let (mut client, mut server) = self.open(client, server, host).map_err(Rejection::Unusable)?;
        // In TLS 1.3 the client is done before the server has seen its certificate, so this goes on until all is delivered.
        while client.wants_write() {
            deliver(&mut client, &mut server).map_err(|error| Rejection::ByServer(error.to_string()))?;
            deliver(&mut server, &mut client).map_err(|error| Rejection::ByClient(error.to_string()))?;
        }
        Ok(())
    }

    fn open(&self, client: &Sources, server: &Sources, host: Option<&str>) -> Result<(Connection, Connection), Error> {
        let client = Material::of(client, self.clock.clone())?.client_with(host.is_some())?;
        let server = Material::of(server, self.clock.clone())?.server(self.usage.has_users)?;
        let host = host.unwrap_or("unknown");
        let name = ServerName::try_from(host.to_owned()).map_err(|error| Error::of(host, error))?;
        let unusable = |error| Error::of("the TLS handshake failed", error);
        let client = ClientConnection::new(Arc::new(client), name).map_err(unusable)?;
        Ok((client.into(), ServerConnection::new(Arc::new(server)).map_err(unusable)?.into()))
    }
}

/// Has `to` handle all that `from` has to send.
fn deliver(from: &mut Connection, to: &mut Connection) -> io::Result<()> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes)?;
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() && to.read_tls(&mut rest)? > 0 {
        to.process_new_packets().map_err(Failure::from)?;
    }
    Ok(())
}
