//! Upgrades a single node when the first broker joins, without `ottla cluster upgrade`.
//!
//! A single node stays at metadata level 1, at which its own configuration decides all settings. It is upgraded only when a broker needs
//! that.

use ottla_metadata::{METADATA_FEATURE, UpdateFeatures};
use ottla_peer::LocalNode;
use ottla_settings::{BrokerSettings, Endpoint, SecurityProtocol};

use super::Quorum;
use crate::context::MULTI_NODE_LEVEL;

/// Returns true if the settings of a single node expect brokers: they name the quorum, and addresses at which brokers can reach this node.
/// Anyone who reaches the controller can change the metadata, so its listener must be at least as restricted as the client listeners.
pub(super) fn expects_brokers(settings: &BrokerSettings) -> bool {
    let is_host = |host: &str| !matches!(host, "" | "0.0.0.0" | "::");
    let has_host =
        |own: &Endpoint| is_host(&own.host) || settings.advertised(&own.listener).is_some_and(|it| is_host(&it.host));
    let is_local =
        |own: &Endpoint| own.host == "localhost" || own.host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
    let is_plain = |own: &Endpoint| settings.protocol(&own.listener).is_none_or(|it| it == SecurityProtocol::Plaintext);
    let is_protected = |controller: &Endpoint| {
        let is_as_open = |client: &Endpoint| is_plain(client) && (is_local(controller) || !is_local(client));
        let logs_in = matches!(
            settings.protocol(&controller.listener),
            Some(SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
        );
        logs_in || settings.client_listeners().any(is_as_open)
    };
    !settings.voters.is_empty()
        && settings.client_listeners().all(has_host)
        && settings.controller_listeners().all(is_protected)
}

/// Waits until the cluster is bootstrapped. Returns true if it is still at the level of a single node.
pub(super) async fn may_upgrade(quorum: &Quorum) -> bool {
    let mut images = quorum.images();
    let founded = images.wait_for(|image| image.cluster_id.is_some()).await;
    founded.is_ok_and(|image| image.metadata_level() < MULTI_NODE_LEVEL)
}

/// Upgrades the metadata once a broker has connected.
pub(super) async fn upgrade_for_first_broker(quorum: Quorum, node: LocalNode) {
    node.broker_has_come().await;
    if quorum.image().metadata_level() >= MULTI_NODE_LEVEL {
        return;
    }
    // The controller raises it to the level of the node's records.
    let levels = [(METADATA_FEATURE.to_owned(), MULTI_NODE_LEVEL)].into();
    match quorum.execute(UpdateFeatures { levels, validate_only: false }).await {
        Ok(()) => {
            tracing::info!("upgraded the single-node metadata so that another broker can join")
        }
        Err(error) => tracing::warn!(
            code = "upgrade-required",
            outcome = format!("{error:#}"),
            "another broker cannot join this single node: run `ottla cluster upgrade`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_whose_controller_is_protected_expects_brokers() {
        let check = |listeners: &str, others: &[&str], expected: bool| {
            let own = ["node.id=1".to_owned(), format!("listeners={listeners}")];
            let settings: Vec<_> = own.into_iter().chain(others.iter().map(|it| (*it).to_owned())).collect();
            let settings = ottla_settings::load(None, &settings).expect("valid settings").broker;
            assert_eq!(expects_brokers(&settings), expected, "{listeners} {others:?}");
        };
        let voters = "controller.quorum.voters=1@one:9093";
        check("PLAINTEXT://one:9092,CONTROLLER://:9093", &[voters], true);
        check("PLAINTEXT://:9092,CONTROLLER://:9093", &[voters, "advertised.listeners=PLAINTEXT://one:9092"], true);
        check("PLAINTEXT://one:9092,CONTROLLER://:9093", &[], false);
        check("PLAINTEXT://:9092,CONTROLLER://:9093", &[voters], false);
        check("PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093", &[voters], false);
        check(
            "SASL_PLAINTEXT://one:9092,CONTROLLER://:9093",
            &[voters, "sasl.enabled.mechanisms=SCRAM-SHA-256"],
            false,
        );
    }
}
