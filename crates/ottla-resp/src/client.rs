//! [`Client`]: the state that a connection's commands read and change: its login, its names and its protocol.

use bytes::Bytes;
use ottla_broker::StreamClient;
use ottla_net::timer::{self, Instant};
use ottla_net::{Authenticated, ConnectionInfo, End, Session};
use ottla_security::sasl::Grant;
use ottla_stream::{Error, Protocol, Writer};

use crate::RespService;
use crate::link::Link;

/// The user of a password that comes without a name.
pub(crate) const DEFAULT_USER: &str = "default";

/// The number of failed logins at which a connection ends, so that the connection rates limit guesses.
const FAILED_LOGINS_MAX: u8 = 5;

/// The client of one connection.
pub(crate) struct Client<'a> {
    pub(crate) service: &'a RespService,
    pub(crate) info: ConnectionInfo,
    pub(crate) connected_at: Instant,
    pub(crate) protocol: Protocol,
    /// The values of CLIENT SETINFO.
    pub(crate) library_name: String,
    pub(crate) library_version: String,
    pub(crate) requires_login: bool,
    name: String,
    /// The identity from the client's certificate. A password replaces it until RESET.
    certified: Option<Authenticated>,
    grant: Option<Grant>,
    failed_logins: u8,
    /// Made on first use, with the principal of that time.
    streams: Option<StreamClient>,
}

impl<'a> Client<'a> {
    pub(crate) fn new(service: &'a RespService, info: ConnectionInfo) -> Client<'a> {
        Client {
            service,
            connected_at: timer::now(),
            protocol: Protocol::Resp2,
            library_name: String::new(),
            library_version: String::new(),
            requires_login: service.requires_login(&info.listener),
            name: String::new(),
            certified: info.session.get().cloned(),
            grant: None,
            failed_logins: 0,
            streams: None,
            info,
        }
    }

    /// The connection's number as Redis has it, from 1.
    pub(crate) fn id(&self) -> i64 {
        self.info.id.0.cast_signed() + 1
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Sets the name, which is the `client.id` of quotas.
    pub(crate) fn set_name(&mut self, name: String) {
        if let Some(streams) = &mut self.streams {
            streams.set_client_id(&name);
        }
        self.name = name;
    }

    pub(crate) fn is_logged_in(&self) -> bool {
        !self.requires_login || self.grant.is_some() || self.certified.is_some()
    }

    /// Logs in as `user`. After a failure the client stays who it was.
    pub(crate) async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Result<(), Error> {
        // Redis without passwords takes any for its default user.
        if !self.requires_login && user == DEFAULT_USER.as_bytes() {
            return Ok(());
        }
        let Some(grant) = self.service.passwords.log_in(&self.info, user, password).await else {
            self.failed_logins = self.failed_logins.saturating_add(1);
            return Err(Error::new("WRONGPASS invalid username-password pair or user is disabled."));
        };
        self.identify(Some(grant.authenticated.clone()));
        self.grant = Some(grant);
        Ok(())
    }

    /// Returns to the state of a new connection.
    pub(crate) fn reset(&mut self) {
        (self.protocol, self.grant) = (Protocol::Resp2, None);
        self.set_name(String::new());
        self.identify(self.certified.clone());
    }

    /// Errors: the connection ends, because the login has ended or too many have failed.
    pub(crate) fn check_login(&mut self) -> Result<(), End> {
        let lease = self.grant.as_mut().map_or(Ok(()), Grant::check);
        let reason = match lease {
            Ok(()) if self.failed_logins < FAILED_LOGINS_MAX => return Ok(()),
            Ok(()) => "too many failed logins on one connection",
            Err(reason) => reason,
        };
        self.info.refuse(("login ended", "Redis"), reason, None);
        Err(End::ByService)
    }

    /// Waits until the next command may be served: no quota mutes the connection, and the client has read enough of its replies.
    pub(crate) async fn wait_for_turn(&mut self, link: &mut Link) -> Result<(), End> {
        if let Some(until) = self.info.session.muted_until() {
            link.throttle(until).await?;
        }
        link.wait_for_reader().await?;
        self.check_login()
    }

    /// The way to the streams, with this client's rights and quotas.
    pub(crate) fn streams(&mut self) -> &mut StreamClient {
        self.streams.get_or_insert_with(|| {
            let software = format!("{} {}", self.library_name, self.library_version);
            self.info.client.introduce(Some(&self.name), (!self.library_name.is_empty()).then_some(&software));
            let mut streams = StreamClient::new(self.service.broker.streams.clone(), self.info.clone());
            streams.set_client_id(&self.name);
            streams
        })
    }

    /// The reply that `write` makes in the client's protocol.
    pub(crate) fn encode(&self, write: impl FnOnce(&mut Writer)) -> Bytes {
        let mut writer = Writer::new(self.protocol);
        write(&mut writer);
        writer.finish()
    }

    /// Makes `identity` the principal of further commands. A session has one for good, so another needs a new session.
    fn identify(&mut self, identity: Option<Authenticated>) {
        let current: Option<&Authenticated> = self.info.session.get();
        if current == identity.as_ref() {
            return;
        }
        if current.is_some() {
            self.info.session = Session::default();
        }
        if let Some(identity) = identity {
            self.info.session.begin(identity);
        }
        self.streams = None;
    }
}
