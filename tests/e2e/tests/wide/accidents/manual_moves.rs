//! Partitions and log directories that an operator has moved or copied by hand.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli};

use super::losses::wait_for_description;

const PRODUCE: [&str; 4] = ["produce", "t", "--partition", "0"];
const CONSUME: [&str; 5] = ["consume", "t", "--from", "beginning", "--exit"];

/// A node that has its metadata in one log directory, and the record `a` of `t-0` in the other.
struct TwoDisks {
    root: tempfile::TempDir,
    broker: Broker,
    cli: OttlaCli,
}

impl TwoDisks {
    fn start() -> Result<TwoDisks> {
        let root = tempfile::tempdir()?;
        let [metadata, data] = ["metadata", "data"].map(|name| root.path().join(name).display().to_string());
        let broker = Launcher::default().setting("log.dirs", format!("{metadata},{data}")).start()?;
        let cli = OttlaCli::new(broker.bootstrap());
        cli.run(&PRODUCE, b"a\n")?;
        cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &data], b"")?;
        Ok(TwoDisks { root, broker, cli })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Starts the stopped node once on an empty disk, and then with `directory` as its `t-0`.
    fn start_on_new_disk(&mut self, directory: &str) -> Result<()> {
        fs::rename(self.path("data"), self.path("old-disk"))?;
        self.broker.start()?;
        self.broker.stop()?;
        fs::rename(self.path(directory), self.path("data/t-0"))?;
        self.broker.start()
    }
}

#[test]
fn a_partition_that_is_moved_to_a_new_disk_continues_at_its_end() -> Result<()> {
    let mut node = TwoDisks::start()?;
    node.broker.stop()?;

    node.start_on_new_disk("old-disk/t-0")?;
    node.cli.run(&PRODUCE, b"b\n")?;
    assert_eq!(node.cli.run(&["consume", "t", "--partition", "0", "--from", "1", "--exit"], b"")?, "b\n");
    wait_for_description(&node.cli, 0, "cluster");
    Ok(())
}

#[test]
fn backups_of_all_replicas_on_new_disks_report_a_loss() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    let backups = tempfile::tempdir()?;
    let backup_of = |id| backups.path().join(format!("{id}"));
    cli.run(&["topic", "create", "t", "--partitions", "1", "--config", "min.insync.replicas=2"], b"")?;
    cluster.wait_until_in_sync("t");
    cli.run(&PRODUCE, b"a\n")?;
    for id in cluster.broker_ids() {
        copy("-a", &cluster.node(id).data_dir().join("t-0"), &backup_of(id))?;
    }
    cli.run(&PRODUCE, b"b\nc\n")?;

    for id in cluster.broker_ids() {
        cluster.node(id).stop()?;
        cluster.node(id).delete_data()?;
    }
    cluster.broker_ids().try_for_each(|id| cluster.node(id).spawn())?;
    cluster.wait_until_joined()?;
    for id in cluster.broker_ids() {
        cluster.node(id).stop()?;
        let live = cluster.node(id).data_dir().join("t-0");
        // A broker creates an empty log if it counts on the other one.
        if live.exists() {
            fs::remove_dir_all(&live)?;
        }
        fs::rename(backup_of(id), live)?;
    }

    cluster.broker_ids().try_for_each(|id| cluster.node(id).spawn())?;
    cluster.wait_until_joined()?;
    wait_for_description(&cli, 1, "t-0 at offsets 1 to");
    Ok(())
}

#[test]
fn a_node_starts_on_a_real_copy_and_not_on_hard_links() -> Result<()> {
    let mut original = Broker::start_default()?;
    OttlaCli::new(original.bootstrap()).run(&PRODUCE, b"a\n")?;
    original.stop()?;
    let [links, real] = ["links", "real"].map(|name| original.data_dir().with_extension(name));
    copy("-al", original.data_dir(), &links)?;

    let error = Launcher::default().data_dir(&links).start().expect_err("it would write to the original's segments");
    assert!(format!("{error:#}").contains("is a copy made of hard links"), "{error:#}");

    copy("-a", &links, &real)?;
    let on_copy = Launcher::default().data_dir(&real).start()?;
    OttlaCli::new(on_copy.bootstrap()).run(&PRODUCE, b"b\n")?;
    original.start()?;
    assert_eq!(OttlaCli::new(original.bootstrap()).run(&CONSUME, b"")?, "a\n");
    Ok(())
}

fn copy(options: &str, from: &Path, to: &Path) -> Result<()> {
    let status = Command::new("cp").arg(options).args([from, to]).status()?;
    ensure!(status.success(), "cp {options} {}: {status}", from.display());
    Ok(())
}
