//! The day of the disaster: new nodes start while the clients keep running.

use std::thread;

use anyhow::Result;
use testkit::{ClusterPlan, Launcher, Page, wait};

use super::{failure, json, node_with, ottla, records, url_of};

#[test]
fn three_new_nodes_restore_themselves_once_while_clients_wait() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let original = node_with(bucket.path());
    ottla(&original.bootstrap(), "produce orders", "first");
    ottla(&original.bootstrap(), "backup now", "");
    drop(original);

    let plan = ClusterPlan::combined(3).with_admin_pages().setting("bucket.url", url_of(bucket.path()));
    let mut cluster = plan.setting("bucket.restore", true).spawn()?;
    cluster.node(1).wait_until_ready()?;
    let broker = &cluster.node(1).bootstrap();
    let admin = cluster.node(1).admin_address();
    let status = |path| Page::get(admin, path).map(|page| page.status).ok();
    thread::scope(|scope| {
        scope.spawn(|| ottla(broker, "produce orders --timeout 60", "second"));
        wait::for_up_to(wait::TIMEOUT, || (status("/readyz") == Some(200)).then_some(())).expect("it gets ready");
        assert_eq!(json(broker, "backup status")["finished_restores"].as_array().map(Vec::len), Some(1));
    });
    assert_eq!(records(broker, "orders", "%o %s"), ["0 first", "1 second"]);

    ottla(broker, "topic delete orders --yes", "");
    cluster.node(1).stop()?;
    cluster.node(1).delete_data()?;
    cluster.node(1).start()?;
    assert!(!ottla(broker, "topic list", "").contains("orders"));
    Ok(())
}

#[test]
fn a_node_that_is_to_restore_from_a_mistyped_bucket_fails_and_writes_nothing() -> Result<()> {
    let parent = tempfile::tempdir()?;
    let mistyped = parent.path().join("mistyped");
    let launcher = Launcher::default().setting("bucket.url", url_of(&mistyped)).setting("bucket.restore", true);
    let mut node = launcher.spawn()?;

    wait::for_up_to(wait::TIMEOUT, || (!node.is_running()).then_some(())).expect("it ends");
    assert!(node.stderr().contains("cannot restore the cluster"), "{}", node.stderr());
    assert!(!mistyped.exists());
    Ok(())
}

#[test]
fn only_topics_with_records_prevent_a_restore() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let original = node_with(bucket.path());
    ottla(&original.bootstrap(), "produce orders", "first");
    ottla(&original.bootstrap(), "backup now", "");
    drop(original);

    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "topic create orders", "");
    ottla(broker, "consume orders --group billing --exit", "");
    ottla(broker, "produce early", "acknowledged");
    assert!(failure(broker, "cluster restore --yes").contains("such as early"));

    ottla(broker, "topic delete early --yes", "");
    ottla(broker, "cluster restore --yes", "");
    assert_eq!(records(broker, "orders", "%o %s"), ["0 first"]);
    Ok(())
}
