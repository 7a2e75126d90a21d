//! The limits on client connections, from the settings and the limit on open files.

use ottla_base::memory;
use ottla_broker::PublishedImage;
use ottla_net::{Acceptor, ExemptListener, Limits};
use ottla_settings::{BrokerSettings, LiveSettings};

use crate::context::MULTI_NODE_LEVEL;
use crate::descriptors::DescriptorShares;

/// The least memory for unsent responses, which must hold the largest one of ShareFetch with room to spare.
const HELD_REPLY_BYTES_MIN: usize = 20 << 20;

/// The limits on clients from the settings. Whatever number of connections the settings allow, the logs and the quorum keep their part
/// of the `open_files_max` descriptors, so that clients cannot keep the node from writing.
pub(super) fn limits(settings: &BrokerSettings, open_files_max: u64) -> Limits {
    let network = &settings.network;
    let defaults = Limits::default();
    Limits {
        record_frame_bytes_max: network.socket_request_max_bytes,
        plain_frame_bytes_max: defaults.plain_frame_bytes_max.min(network.socket_request_max_bytes),
        idle_max: network.connections_max_idle.unwrap_or(std::time::Duration::MAX),
        connections_max: network.max_connections.min(client_descriptors(settings, open_files_max)),
        connections_per_ip_max: network.max_connections_per_ip,
        held_reply_bytes_max: memory::scaled(defaults.held_reply_bytes_max).max(HELD_REPLY_BYTES_MIN),
        ..defaults
    }
}

/// The descriptors for the connections of Kafka's and Redis' clients.
fn client_descriptors(settings: &BrokerSettings, open_files_max: u64) -> usize {
    let shares = DescriptorShares::of(open_files_max);
    shares.connections - if settings.registry.listeners.is_empty() { 0 } else { shares.registry() }
}

/// The inter-broker listener, which is exempt from `max.connections`. As in Kafka, it is not exempt if it is the only client listener.
/// A RESP listener does not count, because Kafka's clients cannot use it.
fn exempt_listener(settings: &BrokerSettings, open_files_max: u64) -> Option<ExemptListener> {
    let name = settings.inter_broker_listener()?.listener.clone();
    let of_brokers = DescriptorShares::of(open_files_max).brokers;
    let connections_max = client_descriptors(settings, open_files_max).saturating_add(of_brokers);
    let has_others = settings.client_listeners().any(|other| other.listener != name);
    has_others.then_some(ExemptListener { name, connections_max })
}

/// Updates the acceptor's connection limits whenever the dynamic settings change.
pub(super) async fn follow_limits(
    acceptor: Acceptor,
    settings: LiveSettings,
    mut published: PublishedImage,
    open_files_max: u64,
) {
    loop {
        // A single node has no followers, and only clients at all its listeners.
        let (settings, is_in_cluster) = (settings.get(), published.get().metadata_level() >= MULTI_NODE_LEVEL);
        let exempt = exempt_listener(&settings, open_files_max).filter(|_| is_in_cluster);
        acceptor.limit_connections(&Limits { exempt, ..limits(&settings, open_files_max) });
        if !published.changed().await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_the_logs() {
        let settings = |settings: &[String]| ottla_settings::load(None, settings).unwrap().broker;
        assert_eq!(limits(&settings(&[]), 1024).connections_max, 384);
        assert_eq!(limits(&settings(&[]), 16_384).connections_max, 10_240);
        assert_eq!(limits(&settings(&[]), 24).connections_max, 64);
        assert_eq!(limits(&settings(&["max.connections=10".to_owned()]), 1024).connections_max, 10);
        assert_eq!(limits(&settings(&["registry.listeners=http://:1".to_owned()]), 16_384).connections_max, 7680);
    }

    #[test]
    fn the_listener_for_brokers_is_exempt_if_clients_have_another() {
        let exempt = |listeners: &str| {
            let map =
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT,RESP:RESP";
            let overrides = [format!("listeners={listeners}"), map.to_owned(), "max.connections=10".to_owned()];
            exempt_listener(&ottla_settings::load(None, &overrides).unwrap().broker, 1024)
        };
        let expected = ExemptListener { name: "PLAINTEXT".to_owned(), connections_max: 384 + 32 };
        assert_eq!(exempt("OUTSIDE://:9094,PLAINTEXT://:9092"), Some(expected));
        assert_eq!(exempt("PLAINTEXT://:9092,CONTROLLER://:9093"), None);
        assert_eq!(exempt("PLAINTEXT://:9092,RESP://:6379"), None);
    }
}
