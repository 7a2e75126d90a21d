//! Files of a partition that an operator has removed.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::Path;

use anyhow::Result;
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, Page, wait};

const PRODUCE: [&str; 4] = ["produce", "t", "--partition", "0"];
const CONSUME: [&str; 5] = ["consume", "t", "--from", "beginning", "--exit"];
const SEGMENT: &str = "t-0/00000000000000000000.log";

#[test]
fn a_vanished_directory_is_a_problem_until_it_is_acknowledged_and_a_group_skips_nothing() -> Result<()> {
    let mut broker = Launcher::default().admin()?.setting("group.initial.rebalance.delay.ms", 0).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let consume_in_group = || cli.run(&[&CONSUME[..], &["--group", "g"]].concat(), b"");
    cli.run(&PRODUCE, b"a\nb\n")?;
    assert_eq!(consume_in_group()?, "a\nb\n");
    broker.stop()?;
    fs::remove_dir_all(broker.data_dir().join("t-0"))?;
    broker.start()?;
    cli.run(&PRODUCE, b"c\nd\ne\n")?;
    assert_eq!(consume_in_group()?, "c\nd\ne\n");

    broker.kill()?;
    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 0 to 1");
    let metrics = Page::get(broker.admin_address(), "/metrics")?.body;
    assert!(metrics.lines().any(|line| line.contains("replicas_with_losses{") && line.ends_with(" 1")), "{metrics}");

    cli.run(&["partition", "acknowledge-loss", "t"], b"")?;
    broker.wait_for_log("acknowledged the loss of records");
    broker.kill()?;
    broker.start()?;
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn a_backup_in_the_place_of_an_expired_partition_is_set_aside() -> Result<()> {
    for has_newer_records in [false, true] {
        let mut broker = Launcher::default().setting("log.retention.check.interval.ms", 100).start()?;
        let cli = OttlaCli::new(broker.bootstrap());
        cli.run(&PRODUCE, b"precious\n")?;
        broker.stop()?;
        let (live, backup) = (broker.data_dir().join("t-0"), broker.data_dir().join("backup"));
        fs::create_dir(&backup)?;
        for entry in fs::read_dir(&live)? {
            let entry = entry?;
            fs::copy(entry.path(), backup.join(entry.file_name()))?;
        }
        let records = fs::read(broker.data_dir().join(SEGMENT))?;

        broker.start()?;
        expire(&broker, &cli)?;
        if has_newer_records {
            cli.run(&PRODUCE, b"newer\n")?;
        }
        broker.stop()?;
        fs::remove_dir_all(&live)?;
        fs::rename(&backup, &live)?;

        broker.start()?;
        broker.wait_for_log("set aside segments that were put back");
        let mut directories = fs::read_dir(broker.data_dir())?.flatten().map(|entry| entry.path());
        let stray = directories.find(|path| path.to_string_lossy().ends_with("-stray")).expect("a stray directory");
        assert_eq!(fs::read(stray.join("00000000000000000000.log"))?, records);
    }
    Ok(())
}

#[test]
fn the_report_of_a_loss_outlives_its_offsets_and_its_directory() -> Result<()> {
    let mut broker = Launcher::default().setting("log.retention.check.interval.ms", 100).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"a\nb\n")?;
    broker.stop()?;
    fs::remove_file(broker.data_dir().join(SEGMENT))?;

    broker.start()?;
    cli.run(&PRODUCE, b"c\n")?;
    expire(&broker, &cli)?;
    broker.stop()?;
    fs::remove_dir_all(broker.data_dir().join("t-0"))?;

    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 0 to 1");
    Ok(())
}

#[test]
fn a_node_that_has_only_its_hidden_files_begins_a_new_cluster_until_the_others_are_back() -> Result<()> {
    let (data, old, new) = (tempfile::tempdir()?, tempfile::tempdir()?, tempfile::tempdir()?);
    let mut broker = Launcher::default().data_dir(data.path()).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let move_visible = |from: &Path, to: &Path| {
        let names = fs::read_dir(from)?.flatten().map(|entry| entry.file_name());
        let mut visible = names.filter(|name| !name.to_string_lossy().starts_with('.'));
        visible.try_for_each(|name| fs::rename(from.join(&name), to.join(&name)))
    };
    cli.run(&PRODUCE, b"old\n")?;
    broker.stop()?;
    move_visible(broker.data_dir(), old.path())?;

    broker.start()?;
    broker.wait_for_log("log-dirs-emptied");
    cli.run(&PRODUCE, b"new\n")?;
    broker.kill()?;
    broker.start()?;
    assert_eq!(cli.run(&CONSUME, b"")?, "new\n");
    wait_for_description(&cli, 0, "cluster");

    broker.stop()?;
    move_visible(data.path(), new.path()).and_then(|()| move_visible(old.path(), data.path()))?;
    broker.start()?;
    assert_eq!(cli.run(&CONSUME, b"")?, "old\n");
    Ok(())
}

#[test]
fn the_log_start_of_another_partition_erases_no_whole_log() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "2"], b"")?;
    cli.run(&PRODUCE, b"kept\n")?;
    cli.run(&["produce", "t", "--partition", "1"], b"a\nb\nc\n")?;
    cli.run(&["topic", "delete-records", "t", "--partition", "1", "--before", "2", "--yes"], b"")?;
    broker.stop()?;

    // An older release has not numbered the directories.
    for number in ["t-0/partition-0", "t-1/partition-1"] {
        fs::remove_file(broker.data_dir().join(number))?;
    }
    for (from, to) in [("t-0", "swap"), ("t-1", "t-0"), ("swap", "t-1")] {
        fs::rename(broker.data_dir().join(from), broker.data_dir().join(to))?;
    }
    broker.start()?;
    wait_for_description(&cli, 1, "a log that ends below its checkpointed log start offset");
    Ok(())
}

#[test]
fn a_replica_with_a_missing_segment_moves_only_once_the_loss_is_acknowledged() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b] = ["a", "b"].map(|disk| root.path().join(disk).display().to_string());
    let mut broker = Launcher::default().setting("log.dirs", format!("{a},{b}")).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let relocate = |to: &str| cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", to], b"");
    cli.run(&PRODUCE, b"a\nb\n")?;
    relocate(&a)?;

    broker.stop()?;
    fs::remove_file(format!("{a}/{SEGMENT}"))?;
    broker.start()?;
    cli.run(&PRODUCE, b"c\n")?;
    let error = format!("{:#}", relocate(&b).expect_err("the copy would have the missing file's name"));
    assert!(error.contains("lacks segments"), "{error}");

    cli.run(&["partition", "acknowledge-loss", "t"], b"")?;
    relocate(&b)?;
    assert_eq!(cli.run(&CONSUME, b"")?, "c\n");
    Ok(())
}

#[test]
fn a_segment_that_is_put_into_a_running_node_is_kept_until_the_restart() -> Result<()> {
    for is_acknowledged in [false, true] {
        let root = tempfile::tempdir()?;
        let [a, b, away] = ["a", "b", "away"].map(|name| root.path().join(name).display().to_string());
        let launcher = Launcher::default().setting("log.cleaner.backoff.ms", "100");
        let mut broker = launcher.setting("log.dirs", format!("{a},{b}")).start()?;
        let cli = OttlaCli::new(broker.bootstrap());
        let run = |command: &str, input: &str| cli.run(&Vec::from_iter(command.split(' ')), input.as_bytes());
        let assert_rejected = |command: &str| {
            let error = format!("{:#}", run(command, "").expect_err(command));
            assert!(error.contains("restart the node"), "{error}");
        };
        run("topic create t --partitions 1 --config segment.ms=1", "")?;
        run(&format!("partition relocate t --broker 1 --to {a}"), "")?;
        ["a:1", "b:2", "c:3", "d:4"].iter().try_for_each(|it| run("produce t --key-separator :", it).map(drop))?;

        let segment = format!("{a}/t-0/00000000000000000001.log");
        broker.stop()?;
        fs::rename(&segment, &away)?;
        broker.start()?;
        wait_for_description(&cli, 1, "t-0 at offsets 1 to 1");
        if is_acknowledged {
            run("partition acknowledge-loss t", "")?;
        }
        fs::rename(&away, &segment)?;

        if is_acknowledged {
            assert_rejected(&format!("partition relocate t --broker 1 --to {b}"));
            run("topic alter t --set cleanup.policy=compact --yes", "")?;
            broker.wait_for_log("the file was put back while the node was running");
            wait::until("the node exits", || (!broker.is_running()).then_some(()));
        } else {
            assert_rejected("partition acknowledge-loss t");
            broker.stop()?;
        }
        broker.start()?;
        assert_eq!(cli.run(&CONSUME, b"")?, "1\n2\n3\n4\n");
    }
    Ok(())
}

#[test]
fn the_directory_of_a_deleted_namesake_does_not_hide_a_loss() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"old\n")?;
    broker.stop()?;
    let paths = [SEGMENT, "t-0/partition.metadata"].map(|name| broker.data_dir().join(name));
    let backup = paths.iter().map(fs::read).collect::<Result<Vec<_>, _>>()?;
    broker.start()?;
    cli.run(&["topic", "delete", "t", "-y"], b"")?;
    cli.run(&PRODUCE, b"a\nb\n")?;
    broker.stop()?;
    paths.iter().zip(backup).try_for_each(|(path, bytes)| fs::write(path, bytes))?;
    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 0 to 1");
    Ok(())
}

#[test]
fn a_manual_move_of_an_outdated_copy_is_a_loss() -> Result<()> {
    let disks = tempfile::tempdir()?;
    let log_dirs = format!("{0}/a,{0}/b", disks.path().display());
    let mut broker = Launcher::default().setting("log.dirs", log_dirs).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&PRODUCE, b"a\n")?;
    let [a, b] = ["a", "b"].map(|name| disks.path().join(name));
    let (from, to) = if a.join("t-0").exists() { (a, b) } else { (b, a) };
    broker.stop()?;
    let copy = fs::read(from.join(SEGMENT))?;
    broker.start()?;
    cli.run(&PRODUCE, b"b\nc\n")?;
    broker.stop()?;
    fs::create_dir(to.join("t-0"))?;
    fs::write(to.join(SEGMENT), copy)?;
    fs::copy(from.join("t-0/partition.metadata"), to.join("t-0/partition.metadata"))?;
    fs::remove_dir_all(from.join("t-0"))?;
    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 1 to 2");
    Ok(())
}

#[test]
fn replication_repairs_the_loss_of_one_replica_and_reports_that_of_all() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--replication-factor", "3"], b"")?;
    cli.run(&PRODUCE, b"a\nb\n")?;
    let consume_in_group = || cli.run(&[&CONSUME[..], &["--group", "g"]].concat(), b"");
    assert_eq!(consume_in_group()?, "a\nb\n");

    let ids = Vec::from_iter(cluster.ids());
    for (victims, code, records) in [(&ids[..1], 0, "a\nb\n"), (&ids[..], 1, "")] {
        for id in victims {
            cluster.node(*id).stop()?;
            fs::remove_file(cluster.node(*id).data_dir().join(SEGMENT))?;
        }
        victims.iter().try_for_each(|id| cluster.node(*id).spawn())?;
        cluster.wait_until_joined()?;
        cluster.wait_until_in_sync("t");
        wait_for_description(&cli, code, if code == 0 { "cluster" } else { "t-0 at offsets 0 to 1" });
        assert_eq!(cli.run(&CONSUME, b"")?, records);
    }
    cli.run(&PRODUCE, b"c\nd\ne\n")?;
    assert_eq!(consume_in_group()?, "c\nd\ne\n");

    cli.run(&["partition", "acknowledge-loss", "t", "--partition", "0"], b"")?;
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

/// A cluster with two batches in `t`, which has restarted after `damage` to each replica's segment.
fn damage_all_replicas(damage: fn(&mut Vec<u8>)) -> Result<(testkit::Cluster, OttlaCli)> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--replication-factor", "3"], b"")?;
    cli.run(&PRODUCE, b"a\n")?;
    cli.run(&PRODUCE, b"b\n")?;
    for id in cluster.ids() {
        cluster.node(id).stop()?;
        let segment = cluster.node(id).data_dir().join(SEGMENT);
        let mut bytes = fs::read(&segment)?;
        damage(&mut bytes);
        fs::write(segment, bytes)?;
    }
    cluster.ids().try_for_each(|id| cluster.node(id).spawn())?;
    cluster.wait_until_joined()?;
    Ok((cluster, cli))
}

fn read_with_offsets(cluster: &testkit::Cluster) -> Result<String> {
    testkit::Kcat::new(cluster.bootstrap()).run_text(&["-Ce", "-t", "t", "-f", "%o=%s "], b"")
}

#[test]
fn replicas_that_all_have_a_torn_end_continue_behind_it() -> Result<()> {
    let (cluster, cli) = damage_all_replicas(|bytes| bytes.truncate(bytes.len() - 5))?;
    wait_for_description(&cli, 1, "t-0 at offsets 1 to 1");
    cluster.wait_until_in_sync("t");
    cli.run(&PRODUCE, b"c\n")?;
    assert_eq!(read_with_offsets(&cluster)?, "0=a 100000002=c ");
    Ok(())
}

#[test]
fn replicas_that_are_all_corrupt_before_an_intact_batch_wait_for_a_salvage() -> Result<()> {
    let (mut cluster, cli) = damage_all_replicas(|bytes| bytes[..20].fill(0))?;
    wait_for_description(&cli, 1, "t-0 at offsets 0 to 1");
    cli.run(&[&PRODUCE[..], &["--timeout", "3"]].concat(), b"early\n").expect_err("no follower takes over");

    let leader = cluster.leader("t", 0);
    wait_for_description(&cli, 1, &format!("broker {leader} rejects writes to 1 corrupt replica"));
    let node = cluster.node(leader);
    node.stop()?;
    let salvage = ["log", "salvage", "t-0", "--yes"].map(String::from);
    OttlaCli::offline().run(&[&salvage[..], &node.overrides()].concat(), b"")?;
    node.start()?;
    cluster.wait_until_in_sync("t");

    cli.run(&PRODUCE, b"c\n")?;
    assert_eq!(read_with_offsets(&cluster)?, "1=b 2=c ");
    Ok(())
}

#[test]
fn the_report_of_a_loss_outlives_the_broker_that_has_found_it() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--replication-factor", "1"], b"")?;
    cli.run(&PRODUCE, b"a\nb\n")?;
    let first = cluster.leader("t", 0);
    let second = cluster.broker_ids().find(|id| *id != first).expect("there are two");
    cluster.node(first).stop()?;
    fs::remove_file(cluster.node(first).data_dir().join(SEGMENT))?;
    cluster.node(first).start()?;

    cli.run(&["topic", "alter", "t", "--replication-factor", "2", "--yes"], b"")?;
    wait_for_description(&cli, 1, &format!("broker {second} has lost"));
    cluster.node(first).stop()?;
    fs::remove_dir_all(cluster.node(first).data_dir())?;
    cluster.node(first).start()?;
    wait_for_description(&cli, 1, &format!("broker {first} has lost"));

    cli.run(&["partition", "acknowledge-loss", "t"], b"")?;
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn a_default_that_permits_unclean_elections_does_not_accept_their_losses() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).setting("unclean.leader.election.enable", true).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--replication-factor", "2"], b"")?;
    cli.run(&PRODUCE, b"on both\n")?;
    let first = cluster.leader("t", 0);
    let second = cluster.broker_ids().find(|id| *id != first).expect("there are two");
    cluster.node(second).stop()?;
    cli.run(&PRODUCE, b"only on the first\n")?;

    cluster.node(first).stop()?;
    cluster.node(second).start()?;
    cluster.node(second).wait_for_log("unclean-election");
    cli.run(&PRODUCE, b"at the same offset\n")?;

    cluster.node(first).start()?;
    wait_for_description(&cli, 1, "acknowledged records that the leader does not have");
    Ok(())
}

#[test]
fn a_partition_waits_while_the_disks_of_all_its_brokers_are_unmounted() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--config", "min.insync.replicas=2"], b"")?;
    cluster.wait_until_in_sync("t");
    cli.run(&PRODUCE, b"a\nb\n")?;

    let offline = (false, 1, "(t-0) is offline");
    for (is_mounted, code, text) in [offline, offline, (true, 0, "cluster")] {
        for id in cluster.broker_ids() {
            cluster.node(id).stop()?;
            let data = cluster.node(id).data_dir();
            if is_mounted {
                fs::remove_dir_all(data)?;
                fs::rename(data.with_extension("unmounted"), data)?;
            } else if !data.with_extension("unmounted").exists() {
                fs::rename(data, data.with_extension("unmounted"))?;
            }
        }
        cluster.broker_ids().try_for_each(|id| cluster.node(id).spawn())?;
        cluster.wait_until_joined()?;
        wait_for_description(&cli, code, text);
    }
    assert_eq!(cli.run(&CONSUME, b"")?, "a\nb\n");
    Ok(())
}

#[track_caller]
pub(super) fn wait_for_description(cli: &OttlaCli, code: i32, text: &str) {
    let describe = || cli.run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}

/// Has retention delete the records of `t`, and no later ones.
fn expire(broker: &Broker, cli: &OttlaCli) -> Result<()> {
    cli.run(&["topic", "alter", "t", "--set", "retention.ms=1"], b"")?;
    broker.wait_for_log("deleted log segments");
    cli.run(&["topic", "alter", "t", "--set", "retention.ms=-1"], b"").map(drop)
}
