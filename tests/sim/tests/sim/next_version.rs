//! Real processes of this version and of the next as one cluster. `planted/next-version.patch` makes the next one: it has a further level
//! of the metadata, at which a block of producer ids has a further field.

use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_metadata::{METADATA_FEATURE, METADATA_LEVELS};
use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::{InitProducerIdRequest, StrBytes, UpdateFeaturesRequest};
use ottla_storage::QUORUM_FOLDER;
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, binary, wait};

/// The value of the new field.
const MARK: &str = "the next version";

#[test]
#[ignore = "needs a second binary: PLANTED=next-version cargo xtask planted"]
fn two_versions_are_one_cluster_and_the_new_field_waits_for_the_upgrade() {
    let next = PathBuf::from(std::env::var_os("OTTLA_NEXT_BIN").expect("the chore names the binary"));
    let mut cluster = ClusterPlan::combined(3).start().unwrap();
    // The first processes own the data folders.
    let mut replaced = Vec::new();

    // The third step restarts the last old node, so that a new one is the active controller from then on.
    for (id, binary) in [(1, &next), (2, &next), (3, &binary())] {
        replaced.push(restart_as(cluster.node(id), binary));
        allocate_producer_ids(cluster.node(id));
        OttlaCli::new(cluster.node(id).bootstrap()).run(&["produce", "orders"], b"record\n").unwrap();
        cluster.wait_until_in_sync("orders");
        assert!(upgrade(cluster.node(1)).is_err(), "the level is raised beside an old node");
    }
    assert!(upgrade(cluster.node(1)).unwrap_err().contains("node 3 does not support"));
    assert!(!cluster.ids().any(|id| has_new_field(cluster.node(id))));

    replaced.push(restart_as(cluster.node(3), &next));
    wait::until("the level is raised", || upgrade(cluster.node(1)).ok());
    allocate_producer_ids(cluster.node(3));
    wait::until("all nodes have the new field", || {
        cluster.ids().all(|id| has_new_field(cluster.node(id))).then_some(())
    });

    replaced.push(restart_as(cluster.node(3), &binary()));
    wait::until("the old version has ended", || (!cluster.node(3).is_running()).then_some(()));
    let log = cluster.node(3).stderr();
    assert!(log.contains("run the version that the other nodes run"), "{log}");
}

/// Replaces `node` by a process of `binary` with the same settings and data. Returns the stopped one.
fn restart_as(node: &mut Broker, binary: &Path) -> Broker {
    node.stop().expect("the node stops in order");
    let mut launcher = Launcher::default().binary(binary).listen_at(node.address()).data_dir(node.data_dir());
    for (name, value) in node.overrides().iter().filter_map(|word| word.split_once('=')) {
        launcher = launcher.setting(name, value);
    }
    std::mem::replace(node, launcher.spawn().expect("the binary can be run"))
}

/// Has a node that has just started ask for its first block of producer ids.
fn allocate_producer_ids(node: &Broker) {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    wait::until("the node has producer ids", || {
        node.client().ok()?.call(4, &request).ok().filter(|it| it.error_code == 0)
    });
}

/// Asks for the level of the next version. Errors: the refusal.
fn upgrade(node: &Broker) -> Result<(), String> {
    let level = FeatureUpdateKey::default()
        .with_feature(StrBytes::from_static_str(METADATA_FEATURE))
        .with_max_version_level(METADATA_LEVELS.max + 1);
    let request = UpdateFeaturesRequest::default().with_feature_updates(vec![level]);
    let response = node.client().and_then(|mut client| client.call(2, &request)).expect("the node answers");
    if response.error_code == 0 { Ok(()) } else { Err(format!("{response:?}")) }
}

fn has_new_field(node: &Broker) -> bool {
    Command::new("grep")
        .args(["-rq", MARK])
        .arg(node.data_dir().join(QUORUM_FOLDER))
        .status()
        .expect("grep runs")
        .success()
}
