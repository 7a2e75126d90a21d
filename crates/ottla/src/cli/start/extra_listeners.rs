//! [`ExtraListeners`]: the options `--redis` and `--registry`, which open listeners without a setting.

use anyhow::anyhow;
use ottla_node::ListenError;
use ottla_settings::{Endpoint, Examination, HttpEndpoint};

use crate::cli::config::sources::Sources;

/// The listeners that options ask for.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct ExtraListeners {
    /// Also serve Redis Streams: on localhost:6379, or with --redis=ADDRESS on another PORT or HOST:PORT
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "localhost:6379", value_parser = parse_redis)]
    redis: Option<Endpoint>,

    /// Also serve the schema registry: on localhost:8081, or with --registry=ADDRESS on another PORT or HOST:PORT
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "localhost:8081", value_parser = parse_registry)]
    registry: Option<HttpEndpoint>,
}

impl ExtraListeners {
    /// Reads and checks the settings of `sources`, with these listeners and further `overrides`. `--registry` replaces
    /// `registry.listeners`.
    pub(super) fn examine(&self, sources: &Sources, overrides: &[String]) -> anyhow::Result<Examination> {
        let overrides = overrides.iter().cloned().chain(self.registry_setting());
        let examination = sources.examine_with(self.redis.as_ref(), overrides);
        examination.map_err(|error| self.suggest_equals(error, sources))
    }

    /// Names the option in an error about its listener, in place of the setting that the user has not written.
    pub(super) fn blame_option(&self, mut error: anyhow::Error) -> anyhow::Error {
        let Some(ListenError { setting, .. }) = error.downcast_mut() else { return error };
        if self.redis.as_ref().is_some_and(|listener| *setting == format!("listeners={listener}")) {
            *setting = setting.replace("listeners=RESP://", "--redis=");
        } else if self.registry_setting().as_ref() == Some(setting) {
            *setting = setting.replace("registry.listeners=http://", "--registry=");
        }
        error
    }

    /// The same for `errors` about the configuration.
    pub(super) fn name_options(&self, mut errors: String) -> String {
        if self.registry.is_some() {
            errors = errors.replace("--override: registry.listeners", "--registry");
        }
        if let Some(listener) = self.redis.as_ref().map(ToString::to_string) {
            let option = listener.replace("RESP://", "--redis=");
            errors = errors.replace(&format!("listeners: {listener} has the port"), &format!("{option} has the port"));
            errors = errors.replace(&format!("{listener} of listeners"), &option);
            errors = errors.replace(&format!("--override: {option}"), &option);
        }
        errors
    }

    fn registry_setting(&self) -> Option<String> {
        self.registry.as_ref().map(|listener| format!("registry.listeners={listener}"))
    }

    /// Explains the `error` of reading a file that was meant as an option's address.
    fn suggest_equals(&self, error: anyhow::Error, sources: &Sources) -> anyhow::Error {
        let Some(address) = sources.file().and_then(|file| file.to_str()).filter(|file| parse_redis(file).is_ok())
        else {
            return error;
        };
        let options = [self.redis.is_some().then_some("--redis"), self.registry.is_some().then_some("--registry")];
        let spellings = Vec::from_iter(options.into_iter().flatten().map(|option| format!("{option}={address}")));
        if spellings.is_empty() {
            error
        } else {
            anyhow!("{error:#}; for an address, write {}", spellings.join(" or "))
        }
    }
}

/// Reads `PORT` or `HOST:PORT` as the listener `RESP`.
fn parse_redis(text: &str) -> Result<Endpoint, String> {
    let host = if text.contains(':') { "" } else { "localhost:" };
    let listener = Endpoint::parse(&format!("RESP://{host}{text}"));
    listener.ok_or_else(|| "expected PORT, HOST:PORT, or :PORT for all interfaces".to_owned())
}

/// Reads the same forms as an address for HTTP.
fn parse_registry(text: &str) -> Result<HttpEndpoint, String> {
    parse_redis(text).map(|Endpoint { host, port, .. }| HttpEndpoint { host, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_is_taken_for_a_file_gets_a_hint() {
        let redis = ExtraListeners { redis: parse_redis("1").ok(), registry: None };
        let registry = ExtraListeners { redis: None, registry: parse_registry("1").ok() };
        let explained = |options: &ExtraListeners, file: &str| {
            options.suggest_equals(anyhow!("no such file"), &Sources::of_file(file)).to_string()
        };
        assert_eq!(explained(&redis, "6380"), "no such file; for an address, write --redis=6380");
        assert_eq!(explained(&registry, "8082"), "no such file; for an address, write --registry=8082");
        assert_eq!(explained(&redis, "server.properties"), "no such file");
        assert_eq!(explained(&ExtraListeners::default(), "6380"), "no such file");
    }

    #[test]
    fn a_port_alone_is_on_localhost() {
        for (text, address) in [("6380", "localhost:6380"), (":1", ":1"), ("[::1]:1", "[::1]:1"), ("a.b:1", "a.b:1")] {
            assert_eq!(parse_redis(text).unwrap().to_string(), format!("RESP://{address}"));
            assert_eq!(parse_registry(text).unwrap().to_string(), format!("http://{address}"));
        }
        for wrong in ["", "localhost", "65536", "redis://a:1", "a:1,b:2"] {
            assert!(parse_redis(wrong).is_err(), "{wrong}");
        }
    }
}
