//! Derives the controller's options and the node's identity from the settings.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_base::{BrokerId, Incarnation, ProducerId, Uuid};
use ottla_controller::{Options, Seams};
use ottla_metadata::{Bootstrap, Defaults, HistoryPosition};
use ottla_net::TaskScope;
use ottla_net::transport::Endpoint;
use ottla_peer::{ConfiguredVoter, ControllerIdentity, Identity};
use ottla_settings::{BrokerSettings, ControllerAddress, Layers, Source, describe_broker};
use ottla_storage::{LogDirectory, QUORUM_FOLDER};

use crate::environment::Environment;
use crate::logs::LogDirectories;

/// The controller's options.
pub(super) fn options(settings: &BrokerSettings, layers: &Layers, directory: &LogDirectory) -> anyhow::Result<Options> {
    let defaults = configured_defaults(layers)?;
    let is_whole_cluster = settings.is_sole_voter() && settings.node.process_roles.broker;
    let founding = if is_whole_cluster { Bootstrap::default() } else { Bootstrap::of_several(&defaults) };
    let cluster_id = settings.cluster_id().and_then(|id| id.parse::<Uuid>().ok());
    let first_producer_id = settings.node.first_producer_id.map(|id| ProducerId(id.into()));
    let replication = &settings.replication;
    let balance_interval = Duration::from_secs(replication.leader_imbalance_check_interval_seconds);
    let folder = settings.metadata_log_dir().join(QUORUM_FOLDER);
    Ok(Options {
        defaults,
        founding: Bootstrap { cluster_id, first_producer_id, ..founding },
        snapshot_record_bytes: settings.quorum.metadata_log_max_record_bytes_between_snapshots,
        election_timeout: settings.quorum.controller_quorum_election_timeout,
        session_timeout: settings.quorum.broker_session_timeout.unwrap_or(Duration::MAX),
        balance_interval: replication.auto_leader_rebalance_enable.then_some(balance_interval),
        request_timeout: settings.network.request_timeout,
        sync_age_max: settings.storage.log_dir_failure_timeout,
        ..Options::new(BrokerId(settings.node.node_id), folder, directory.id())
    })
}

/// The explicitly configured settings that the controller's decisions depend on.
fn configured_defaults(layers: &Layers) -> anyhow::Result<Defaults> {
    let described = describe_broker(layers)?;
    let configured = described.iter().filter(|entry| entry.source != Source::Default);
    Ok(Defaults::of(configured.filter_map(|entry| Some((entry.name.as_str(), entry.value.as_deref()?)))))
}

/// The controller's seams.
pub(super) fn seams(scope: &TaskScope, environment: &Environment, directory: &LogDirectory) -> Seams {
    Seams {
        scope: scope.clone(),
        disk: environment.disk.clone(),
        workers: environment.workers.clone(),
        clock: environment.clock.clone(),
        ballast: Some(directory.ballast().clone()),
    }
}

/// The identity that this node presents in handshakes.
pub(super) fn identity(
    settings: &BrokerSettings,
    incarnation: Incarnation,
    versions: RangeInclusive<i16>,
    directories: &LogDirectories,
    position: Option<HistoryPosition>,
) -> Identity {
    let (roles, metadata) = (settings.node.process_roles, directories.metadata());
    let had_cluster = metadata.cluster_id().is_some();
    let controller = ControllerIdentity::new(metadata.id(), had_cluster);
    Identity {
        versions,
        node_id: BrokerId(settings.node.node_id),
        incarnation,
        start_counter: directories.start_counter(),
        directories: directories.all().map(|directory| directory.id()).collect(),
        cluster_id: metadata.cluster_id().or_else(|| settings.cluster_id()).and_then(|id| id.parse::<Uuid>().ok()),
        is_new: !had_cluster,
        generation: None,
        position,
        is_broker: roles.broker,
        controller: roles.controller.then_some(controller),
    }
}

/// The entries of `controller.quorum.voters`.
pub(super) fn voters(settings: &BrokerSettings) -> Vec<ConfiguredVoter> {
    let configured = |voter: &ControllerAddress| ConfiguredVoter {
        node_id: voter.node_id.map(BrokerId),
        endpoint: Endpoint::new(&voter.host, voter.port),
    };
    settings.voters.iter().map(configured).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_gets_the_settings_that_its_first_controller_names_and_no_others() {
        let named =
            [("log.write.caching", "true"), ("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
        let overrides = named.map(|(name, value)| format!("{name}={value}"));
        let layers = ottla_settings::load(None, &overrides).expect("valid settings").layers;
        let founding = Bootstrap::of_several(&configured_defaults(&layers).expect("valid settings"));
        let settings: Vec<_> = founding.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(settings, named);
    }
}
