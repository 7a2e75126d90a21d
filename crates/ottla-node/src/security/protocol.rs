//! The security protocol of a listener.

use ottla_metadata::SecurityProtocol;
use ottla_settings::BrokerSettings;

/// The protocol of `listener`, as the metadata has it.
pub(crate) fn listener_protocol(settings: &BrokerSettings, listener: &str) -> SecurityProtocol {
    use ottla_settings::SecurityProtocol as Configured;
    match settings.protocol(listener) {
        None | Some(Configured::Plaintext) => SecurityProtocol::Plaintext,
        Some(Configured::Ssl) => SecurityProtocol::Ssl,
        Some(Configured::SaslPlaintext) => SecurityProtocol::SaslPlaintext,
        Some(Configured::SaslSsl) => SecurityProtocol::SaslSsl,
        Some(Configured::Resp | Configured::RespSsl) => {
            unreachable!("the settings keep nodes from using a RESP listener")
        }
    }
}
