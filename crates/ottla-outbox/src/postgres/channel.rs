//! [`Channel`]: an open socket, as the driver gets it. It supplies the channel binding, and enforces `require_auth`.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::task::{self, Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

use super::parameters::label;
use super::tls;

/// The methods of `require_auth`, with the codes of their requests. OAuth is SASL too, but the driver rejects it.
const METHODS: [(&str, Option<u32>); 7] = [
    ("none", Some(0)),
    ("password", Some(3)),
    ("md5", Some(5)),
    ("gss", Some(7)),
    ("sspi", Some(9)),
    ("scram-sha-256", Some(10)),
    ("oauth", None),
];

/// The tag, length and code of an authentication request.
const REQUEST_BYTES: usize = 9;

pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// The authentication methods that a server may ask for.
#[derive(Clone)]
pub(super) struct Methods(Vec<&'static str>);

pub(super) enum Encryption {
    None,
    /// Has the hash of the server's certificate, if one is defined for it.
    Tls(Option<Vec<u8>>),
}

pub(super) struct Channel {
    socket: Box<dyn Socket>,
    encryption: Encryption,
    methods: Methods,
    /// The first bytes from the server. The driver responds to no authentication request but the first.
    request: Vec<u8>,
}

/// Stands in for the driver's TLS handshake, because a [`Channel`] has already negotiated its encryption.
pub(super) struct Negotiated;

/// The error for a server that is not accepted, and would not be in a retry.
pub(super) fn rejection(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason.into())
}

impl Methods {
    /// Reads a list of the allowed methods, or of the forbidden ones with a `!` before each.
    pub(super) fn parse(list: Option<&str>) -> Result<Methods, String> {
        let all = METHODS.map(|(name, _)| name);
        let Some(list) = list else { return Ok(Methods(all.to_vec())) };
        let is_negated = list.starts_with('!');
        let prefix = if is_negated { "!" } else { "" };
        let named: Option<Vec<&str>> =
            list.split(',').map(|word| word.strip_prefix(prefix).filter(|name| all.contains(name))).collect();
        let named = named.ok_or_else(|| {
            format!("{} must list some of {}, with a ! before all or none", label("require_auth"), all.join(", "))
        })?;
        Ok(Methods(all.into_iter().filter(|name| named.contains(name) != is_negated).collect()))
    }

    fn check(&self, request: &[u8]) -> io::Result<()> {
        let &[b'R', _, _, _, _, a, b, c, d] = request else { return Ok(()) };
        match METHODS.iter().find(|(_, code)| *code == Some(u32::from_be_bytes([a, b, c, d]))) {
            Some((name, _)) if self.0.contains(name) => Ok(()),
            Some((name, _)) => {
                Err(rejection(format!("its authentication method is {name}, which {} forbids", label("require_auth"))))
            }
            None => Err(rejection("its authentication method is not supported")),
        }
    }
}

impl Channel {
    pub(super) fn new(socket: impl Socket + 'static, encryption: Encryption, methods: &Methods) -> Channel {
        Channel { socket: Box::new(socket), encryption, methods: methods.clone(), request: Vec::new() }
    }

    pub(super) fn is_encrypted(&self) -> bool {
        matches!(self.encryption, Encryption::Tls(_))
    }
}

impl AsyncRead for Channel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        let outcome = task::ready!(Pin::new(&mut self.socket).poll_read(context, buffer));
        let missing = REQUEST_BYTES - self.request.len();
        if missing == 0 {
            return Poll::Ready(outcome);
        }
        // In TLS 1.3, the first read tells that the server has rejected the client's certificate.
        outcome.map_err(tls::explained)?;
        self.request.extend(buffer.filled()[start..].iter().take(missing));
        Poll::Ready(self.methods.check(&self.request).inspect_err(|_| buffer.set_filled(start)))
    }
}

impl AsyncWrite for Channel {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

impl TlsStream for Channel {
    fn channel_binding(&self) -> ChannelBinding {
        match &self.encryption {
            Encryption::Tls(Some(hash)) => ChannelBinding::tls_server_end_point(hash.clone()),
            Encryption::Tls(None) | Encryption::None => ChannelBinding::none(),
        }
    }
}

impl TlsConnect<Channel> for Negotiated {
    type Stream = Channel;
    type Error = Infallible;
    type Future = Ready<Result<Channel, Infallible>>;

    fn connect(self, channel: Channel) -> Self::Future {
        ready(Ok(channel))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[test]
    fn a_forbidden_request_does_not_reach_the_driver_even_byte_by_byte() {
        for (list, code, is_allowed) in [
            ("scram-sha-256", 10, true),
            ("scram-sha-256", 3, false),
            ("md5,password", 0, false),
            ("oauth", 10, false),
            ("!password,!md5", 5, false),
            ("!password", 0, true),
            ("!none", 0, false),
        ] {
            let socket = io::Cursor::new(vec![b'R', 0, 0, 0, 8, 0, 0, 0, code]);
            let mut channel = Channel::new(socket, Encryption::None, &Methods::parse(Some(list)).unwrap());
            let is_read = (0..REQUEST_BYTES).all(|_| channel.read_u8().now_or_never().unwrap().is_ok());
            assert_eq!(is_read, is_allowed, "{list} {code}");
        }
    }
}
