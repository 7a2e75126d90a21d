//! The commands of `docs/operating/backup.md` and `tiered-storage.md`, executed word for word.

use std::path::Path;

use testkit::ObjectStore;
use testkit::network::in_own_network;

use super::{minio, records, url_of};
use crate::manual::{commands, run};
use crate::terminal::Terminal;

const PAGE: &str = include_str!("../../../../../docs/operating/backup.md");

#[test]
fn in_a_directory() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    on_own_loopback(|| (), || follow_page(&format!("BUCKET={}", url_of(&parent.path().join("backup")))));
}

#[test]
fn on_minio() {
    let names = ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    on_own_loopback(|| drop(minio()), || follow_page_with(&minio(), names));
}

#[test]
#[ignore = "installs Azurite: `cargo xtask soak azurite`"]
fn on_azurite() {
    let azurite = || ObjectStore::azurite().expect("Azurite starts");
    let names = ["AZURE_STORAGE_ENDPOINT", "AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"];
    on_own_loopback(|| drop(azurite()), || follow_page_with(&azurite(), names));
}

#[test]
fn tiered_storage_is_turned_on() {
    let page = include_str!("../../../../../docs/operating/tiered-storage.md");
    let ([start, enable], home) = (commands(page, "Turn it on"), tempfile::tempdir().expect("a temporary directory"));
    on_own_loopback(
        || (),
        || {
            let node =
                Terminal::run(home.path(), &format!("export BUCKET={}\n{start}", url_of(&home.path().join("backup"))));
            node.wait_for("listening on");
            let output = run(home.path(), &[], enable).expect("the commands succeed");
            assert!(output.contains("enabled tiered storage"), "{output}");
        },
    );
}

/// The page uses the default ports.
fn on_own_loopback(install: impl FnOnce(), test: impl FnOnce()) {
    in_own_network(install, || {
        run(Path::new("."), &[], "ip link set lo up").expect("the network is the test's own");
        test();
    });
}

fn follow_page_with(store: &ObjectStore, [endpoint, id, secret]: [&str; 3]) {
    let keys = format!("{id}={} {secret}={}", ObjectStore::KEY_ID, ObjectStore::SECRET);
    follow_page(&format!("BUCKET={} {endpoint}={} {keys}", store.url, store.endpoint));
}

fn follow_page(variables: &str) {
    let [start, back_up] = commands(PAGE, "Back up");
    let [restore_topic] = commands(PAGE, "Restore a topic");
    let [restore_cluster, resume] = commands(PAGE, "Restore a cluster");
    let [original, restored] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let shell =
        |commands: &str| run(original.path(), &[], commands).unwrap_or_else(|output| panic!("{commands}{output}"));
    let start_in = |directory: &Path| {
        let node = Terminal::run(directory, &format!("export {variables}\n{start}"));
        node.wait_for("listening on");
        node
    };

    let node = start_in(original.path());
    assert!(shell(back_up).contains("all intact"));
    shell(restore_topic);
    shell("ottla backup now");
    node.interrupt();

    let _node = start_in(restored.path());
    assert!(shell(restore_cluster).contains("hello"));
    shell(resume);
    assert_eq!(records("localhost:9092", "orders-copy", "%o %s"), ["0 hello"]);

    // The new cluster continues the backup, and expires the points of the former one.
    shell("ottla config alter --cluster --set backup.retention.ms=0");
    let is_swept = || shell("ottla backup now && ottla backup verify").contains("checked 2 points");
    testkit::wait::until("points expire", || is_swept().then_some(()));
    shell("ottla backup status && ottla cluster describe");
}
