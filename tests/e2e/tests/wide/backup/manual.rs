//! The commands of `docs/operating/backup.md` and `tiered-storage.md`, executed word for word.

use std::path::Path;

use testkit::certificates::Authority;
use testkit::network::in_own_network;
use testkit::{ObjectStore, Protection};

use super::{minio, records, url_of};
use crate::manual::{commands, run};
use crate::terminal::Terminal;

const PAGE: &str = include_str!("../../../../../docs/operating/backup.md");

const S3_VARIABLES: [&str; 3] = ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

#[test]
fn in_a_directory() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    on_own_loopback(|| (), || follow_page(&format!("BUCKET={}", url_of(&parent.path().join("backup")))));
}

#[test]
fn on_minio() {
    on_own_loopback(|| drop(minio()), || follow_page(&variables(&minio(), S3_VARIABLES)));
}

#[test]
#[ignore = "long: `cargo xtask soak minio-versions`"]
fn with_versioning_and_a_private_ca_on_minio() {
    let test = || {
        let authority = Authority::new();
        follow_both_pages(ObjectStore::protected_minio(&authority, Protection::Versioning).expect("MinIO starts"));
    };
    on_own_loopback(|| drop(minio()), test);
}

#[test]
#[ignore = "installs SeaweedFS: `cargo xtask soak seaweedfs`"]
fn on_seaweedfs() {
    let install = || drop(ObjectStore::install_seaweedfs().expect("SeaweedFS is installed"));
    on_own_loopback(install, || follow_both_pages(ObjectStore::seaweedfs().expect("SeaweedFS starts")));
}

#[test]
#[ignore = "installs Azurite: `cargo xtask soak azurite`"]
fn on_azurite() {
    let azurite = || ObjectStore::azurite().expect("Azurite starts");
    let names = ["AZURE_STORAGE_ENDPOINT", "AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"];
    on_own_loopback(|| drop(azurite()), || follow_page(&variables(&azurite(), names)));
}

#[test]
fn tiered_storage_is_turned_on() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    on_own_loopback(|| (), || follow_tiering_page(&format!("BUCKET={}", url_of(&parent.path().join("backup")))));
}

/// The page uses the default ports.
fn on_own_loopback(install: impl FnOnce(), test: impl FnOnce()) {
    in_own_network(install, || {
        run(Path::new("."), &[], "ip link set lo up").expect("the network is the test's own");
        test();
    });
}

/// The assignments with which a shell gives `store` to a node.
fn variables(store: &ObjectStore, [endpoint, id, secret]: [&str; 3]) -> String {
    let keys = format!("{id}={} {secret}={}", ObjectStore::KEY_ID, ObjectStore::SECRET);
    let trust = store.ca_location.as_ref().map(|path| format!("KAFKA_BUCKET_CA_LOCATION={}", path.display()));
    format!("BUCKET={} {endpoint}={} {keys} {}", store.url, store.endpoint, trust.unwrap_or_default())
}

fn follow_both_pages(mut store: ObjectStore) {
    follow_page(&variables(&store, S3_VARIABLES));

    // Each cluster needs a prefix of its own.
    store.url = "s3://backups/tiered";
    follow_tiering_page(&variables(&store, S3_VARIABLES));
}

fn follow_tiering_page(variables: &str) {
    let page = include_str!("../../../../../docs/operating/tiered-storage.md");
    let [start, enable] = commands(page, "Turn it on");
    let home = tempfile::tempdir().expect("a temporary directory");
    let shell = |commands: &str| run(home.path(), &[], commands).unwrap_or_else(|output| panic!("{commands}{output}"));

    let quick = "KAFKA_BACKUP_INTERVAL_MS=500 KAFKA_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=300";
    let node = Terminal::run(home.path(), &format!("export {variables} {quick}\n{start}"));
    node.wait_for("listening on");
    assert!(shell(enable).contains("enabled tiered storage"));

    // A record leaves the disk, and comes back from the store.
    shell("ottla topic alter events --set local.retention.ms=1 --set segment.ms=1");
    shell("echo first | ottla produce events");
    let is_evicted =
        || shell("echo next | ottla produce events && ottla topic describe events").contains("LOCAL START");
    testkit::wait::until("a segment is evicted", || is_evicted().then_some(()));
    assert!(records("localhost:9092", "events", "%s").contains(&"first".to_owned()));
}

fn follow_page(variables: &str) {
    let [start, back_up] = commands(PAGE, "Back up");
    let [restore_topic] = commands(PAGE, "Restore a topic");
    let [restore_cluster, resume] = commands(PAGE, "Restore a cluster");
    let [take_over] = commands(PAGE, "Continue the backup");
    let [restore_point] = commands(PAGE, "Restore an earlier point");
    let [rehearse] = commands(PAGE, "Rehearse");
    let [original, staging, earlier, restored] = [(); 4].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let shell =
        |commands: &str| run(original.path(), &[], commands).unwrap_or_else(|output| panic!("{commands}{output}"));
    let start_in = |directory: &Path, start: &str| {
        let node = Terminal::run(directory, &format!("export {variables}\n{start}"));
        node.wait_for("listening on");
        node
    };

    let node = start_in(original.path(), start);
    assert!(shell(back_up).contains("all intact"));
    shell(restore_topic);
    node.interrupt();

    let node = start_in(staging.path(), rehearse);
    assert_eq!(records("localhost:9092", "orders", "%o %s"), ["0 hello"]);
    node.interrupt();

    let node = start_in(earlier.path(), start);
    shell(restore_point);
    node.interrupt();

    let _node = start_in(restored.path(), restore_cluster);
    assert!(shell(resume).contains("hello"));
    assert_eq!(records("localhost:9092", "orders-copy", "%o %s"), ["0 hello"]);

    // The new cluster continues the backup, and expires the points of the former one.
    shell(take_over);
    shell("ottla config alter --cluster --set backup.retention.ms=0");
    let is_swept = || shell("ottla backup now && ottla backup verify").contains("checked 2 points");
    testkit::wait::until("points expire", || is_swept().then_some(()));
    shell("ottla backup status && ottla cluster describe");
}
