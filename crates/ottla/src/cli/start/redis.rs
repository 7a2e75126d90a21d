//! The option `--redis`: a listener for Redis clients, besides those of the settings.

use std::path::Path;

use anyhow::anyhow;
use ottla_node::ListenError;
use ottla_settings::Endpoint;

/// The value of `--redis` without one.
pub(super) const DEFAULT_ADDRESS: &str = "localhost:6379";

/// Reads `PORT` or `HOST:PORT` as the listener `RESP`.
pub(super) fn parse_listener(text: &str) -> Result<Endpoint, String> {
    let host = if text.contains(':') { "" } else { "localhost:" };
    let listener = Endpoint::parse(&format!("RESP://{host}{text}"));
    listener.ok_or_else(|| "expected PORT, HOST:PORT, or :PORT for all interfaces".to_owned())
}

/// Names the option in an error about its `listener`, in place of the setting that the user has not written.
pub(super) fn blame_option(mut error: anyhow::Error, listener: Option<&Endpoint>) -> anyhow::Error {
    if let (Some(ListenError { setting, .. }), Some(listener)) = (error.downcast_mut(), listener)
        && *setting == format!("listeners={listener}")
    {
        *setting = setting.replace("listeners=RESP://", "--redis=");
    }
    error
}

/// Explains the `error` of reading a `file` that was meant as the option's address.
pub(super) fn suggest_equals(error: anyhow::Error, file: Option<&Path>) -> anyhow::Error {
    match file.and_then(Path::to_str).filter(|file| parse_listener(file).is_ok()) {
        Some(address) => anyhow!("{error:#}; for an address, write --redis={address}"),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_is_taken_for_a_file_gets_a_hint() {
        let explained = |file| suggest_equals(anyhow!("no such file"), Some(Path::new(file))).to_string();
        assert_eq!(explained("6380"), "no such file; for an address, write --redis=6380");
        assert_eq!(explained("server.properties"), "no such file");
    }

    #[test]
    fn a_port_alone_is_on_localhost() {
        for (text, address) in [("6380", "localhost:6380"), (":1", ":1"), ("[::1]:1", "[::1]:1"), ("a.b:1", "a.b:1")] {
            assert_eq!(parse_listener(text).unwrap().to_string(), format!("RESP://{address}"));
        }
        for wrong in ["", "localhost", "65536", "redis://a:1", "a:1,b:2"] {
            assert!(parse_listener(wrong).is_err(), "{wrong}");
        }
    }
}
