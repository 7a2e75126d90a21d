//! Tells systemd that the node serves clients, as a service of `Type=notify` does. Source: sd_notify(3). Also tells those who wait for
//! a line in the log.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The environment variable in which systemd names its socket.
const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";

/// The environment variable with a line to log. The image sets it for Testcontainers.
const MESSAGE_VARIABLE: &str = "OTTLA_READY_MESSAGE";

/// Reports that the node is ready to whoever has started it and asked for that.
pub(crate) fn notify() {
    if let Ok(message) = std::env::var(MESSAGE_VARIABLE) {
        tracing::info!("{message}");
    }

    let socket = std::env::var_os(SOCKET_VARIABLE).unwrap_or_default();
    if !socket.is_empty()
        && let Err(error) = send(&socket)
    {
        tracing::warn!(code = "systemd-notify-failed", %error, "failed to notify systemd that the node is ready");
    }
}

/// Sends the message to `socket`: a path, or an abstract name after an `@`.
fn send(socket: &OsStr) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1", &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(socket: &UnixDatagram) -> Vec<u8> {
        let mut message = [0; 64];
        let size = socket.recv(&mut message).unwrap();
        message[..size].to_vec()
    }

    #[test]
    fn systemd_is_told_at_a_path_or_an_abstract_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        send(path.as_os_str()).unwrap();
        assert_eq!(received(&socket), b"READY=1");

        let name = format!("ottla-readiness-{}", std::process::id());
        let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(format!("@{name}").as_ref()).unwrap();
        assert_eq!(received(&socket), b"READY=1");
    }
}
