//! TLS: keys, certificates and handshakes. The protocol itself is rustls's.
//!
//! - `listener.rs`: [`ListenerTls`], the server's side, which can be reloaded. `connector.rs`: [`Connector`], the client's side.
//! - `sources.rs`: the settings and the files that they name. `config.rs` turns them into rustls's configurations.
//! - `store/`: PEM, PKCS#12 and JKS. `identity.rs` finds a key's chain in a store, and `trust.rs` checks the other side's.
//! - `trial.rs`: handshakes in memory, before a change takes effect between nodes.
//! - `name.rs` and `mapping.rs`: from a certificate to a principal.
//! - `stream.rs`: one connection. `failure.rs`: its errors in an operator's words.

mod config;
mod connector;
mod der;
mod failure;
mod identity;
mod listener;
mod mapping;
mod name;
mod sources;
mod store;
mod stream;
#[cfg(test)]
mod tests;
mod trial;
mod trust;

pub use connector::Connector;
pub use listener::{Expiry, ListenerMetrics, ListenerTls, RequestedName, Usage, certified_name, has_other_nodes};

/// Settings or files with which TLS cannot be spoken. The text names the setting, and no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    fn of(setting: &str, fault: impl std::fmt::Display) -> Error {
        Error(format!("{setting}: {fault}"))
    }
}

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, and unlike aws-lc adds little to the build and the binary"
)]
fn provider() -> rustls::crypto::CryptoProvider {
    use rustls::crypto::ring::{self, kx_group};
    // A client computes a key for the first group, which would be the slow P-384.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    rustls::crypto::CryptoProvider { kx_groups, ..ring::default_provider() }
}
