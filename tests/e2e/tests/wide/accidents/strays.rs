//! Set-aside data is adopted, and the remedies for a lost sole replica work.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::process::Command;

use anyhow::Result;
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, wait};

use super::losses::wait_for_description;
use super::rollback::{Backup, recover, resume_deletion, supervise};
use crate::queues::support::ottla;

#[test]
fn forgotten_topics_return_with_their_offsets_and_their_groups() -> Result<()> {
    let mut node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    let backup = Backup::of(&node, "__cluster_metadata-0")?;
    ottla(&bootstrap, "topic create t --partitions 2", "")?;
    ottla(&bootstrap, "produce t --partition 0", "a\nb\nc")?;
    ottla(&bootstrap, "consume t --group g --max-messages 2", "")?;
    ottla(&bootstrap, "topic delete-records t --partition 0 --before 1 --yes", "")?;
    node.stop()?;

    backup.restore()?;
    recover(&node)?;
    node.start()?;
    wait_for_advice(&bootstrap);
    ottla(&bootstrap, "group describe g --timeout 1", "").expect_err("its offsets are set aside");
    let preview = ottla(&bootstrap, "cluster resume-deletion --dry-run", "")?;
    assert!(preview.contains("`ottla log stray adopt TOPIC` for __consumer_offsets, t\n"), "{preview}");
    let refusal = ottla(&bootstrap, "log stray adopt t", "").expect_err("the offsets come first");
    assert!(format!("{refusal:#}").contains("`ottla log stray adopt __consumer_offsets` first"), "{refusal:#}");
    ottla(&bootstrap, "log stray adopt __consumer_offsets", "")?;
    ottla(&bootstrap, "log stray adopt t --dry-run", "")?;
    ottla(&bootstrap, "topic describe t", "").expect_err("a dry run changes nothing");
    ottla(&bootstrap, "log stray adopt t", "")?;
    ottla(&bootstrap, "produce t --partition 0", "d")?;
    node.kill()?;
    node.start()?;

    assert_eq!(ottla(&bootstrap, "consume t --exit", "")?, "b\nc\nd\n");
    assert_eq!(ottla(&bootstrap, "consume t --group g --exit", "")?, "c\nd\n");
    ottla(&bootstrap, "produce t --partition 1", "e")?;
    resume_deletion(&bootstrap);
    Ok(())
}

#[test]
fn an_adoption_reports_the_segments_that_a_stray_lacks() -> Result<()> {
    let topics = [("head", 0, "b\nc\n"), ("middle", 1, "a\nc\n"), ("tail", 2, "a\nb\n")];
    let mut node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    let backup = Backup::of(&node, "__cluster_metadata-0")?;
    for (topic, ..) in topics {
        ottla(&bootstrap, &format!("topic create {topic} --partitions 1 --config segment.ms=1"), "")?;
        ["a", "b", "c"].iter().try_for_each(|it| ottla(&bootstrap, &format!("produce {topic}"), it).map(drop))?;
    }
    node.stop()?;
    backup.restore()?;
    recover(&node)?;
    node.start()?;
    wait_for_advice(&bootstrap);

    for (topic, offset, left) in topics {
        let mut paths = fs::read_dir(node.data_dir())?.flatten().map(|entry| entry.path());
        let stray = paths.find(|path| path.file_stem().is_some_and(|stem| *stem == *format!("{topic}-0"))).unwrap();
        fs::remove_file(stray.join(format!("{offset:020}.log")))?;
        ottla(&bootstrap, &format!("log stray adopt {topic}"), "")?;
        wait_for_description(&OttlaCli::new(&bootstrap), 1, &format!("{topic}-0 at offsets {offset} to "));
        assert_eq!(ottla(&bootstrap, &format!("consume {topic} --exit"), "")?, left);
    }
    Ok(())
}

#[test]
fn an_adoption_skips_the_offsets_of_an_older_or_a_vanished_directory() -> Result<()> {
    let mut node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    let metadata = Backup::of(&node, "__cluster_metadata-0")?;
    ottla(&bootstrap, "topic create t --partitions 2", "")?;
    ottla(&bootstrap, "produce t --partition 0", "a")?;
    let older = Backup::of(&node, "t-0")?;
    ottla(&bootstrap, "produce t --partition 0", "b")?;
    ottla(&bootstrap, "produce t --partition 1", "c")?;

    node.stop()?;
    older.restore()?;
    fs::remove_dir_all(node.data_dir().join("t-1"))?;
    metadata.restore()?;
    recover(&node)?;
    node.start()?;
    wait_for_description(&OttlaCli::new(&bootstrap), 1, "stray adopt TOPIC` for t");
    ottla(&bootstrap, "log stray adopt t", "")?;
    for skipped in ["t-0 at offsets 1 to 100000001", "t-1 at offsets 0 to 100000000"] {
        wait_for_description(&OttlaCli::new(&bootstrap), 1, skipped);
    }
    Ok(())
}

#[test]
fn a_lost_sole_controller_is_replaced_although_a_consumer_has_gone_on() -> Result<()> {
    const CONTROLLER: u8 = 2;
    let mut cluster = ClusterPlan::dedicated(1, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "produce t", "a\nb\nc")?;
    ottla(&bootstrap, "consume t --group g --max-messages 2", "")?;
    ottla(&bootstrap, "topic delete-records t --partition 0 --before 1 --yes", "")?;
    cluster.node(1).stop()?;
    cluster.node(CONTROLLER).kill()?;
    fs::remove_dir_all(cluster.node(CONTROLLER).data_dir())?;

    let data = cluster.node(1).data_dir().to_owned();
    let old = data.with_extension("old");
    fs::rename(&data, &old)?;
    cluster.node(CONTROLLER).spawn()?;
    cluster.node(1).start()?;
    ottla(&bootstrap, "produce other", "a")?;
    ottla(&bootstrap, "consume other --group h --exit", "")?;
    cluster.node(1).stop()?;
    for entry in fs::read_dir(&old)? {
        let name = entry?.file_name().into_string().unwrap();
        if name.starts_with("__consumer_offsets-") || ["t-0", "log-start-offset-checkpoint"].contains(&&*name) {
            _ = fs::remove_dir_all(data.join(&name));
            fs::rename(old.join(&name), data.join(&name))?;
        }
    }
    fs::remove_dir_all(old)?;
    cluster.node(1).start()?;

    for (topic, advice) in [("t", "adopt __consumer_offsets` first"), ("__consumer_offsets", "topic delete")] {
        wait::until(advice, || {
            let refusal = ottla(&bootstrap, &format!("log stray adopt {topic}"), "").expect_err("it is too early");
            format!("{refusal:#}").contains(advice).then_some(())
        });
    }
    ottla(&bootstrap, "log stray adopt __consumer_offsets --as old", "").expect_err("no group would find them");
    ottla(&bootstrap, "topic delete __consumer_offsets --yes", "")?;
    wait::until("the name is free", || ottla(&bootstrap, "log stray adopt __consumer_offsets", "").ok());
    ottla(&bootstrap, "log stray adopt t", "")?;

    assert_eq!(ottla(&bootstrap, "consume t --exit", "")?, "b\nc\n");
    assert_eq!(ottla(&bootstrap, "consume t --group g --exit", "")?, "c\n");
    Ok(())
}

#[test]
fn copies_that_end_before_a_committed_offset_report_a_loss() -> Result<()> {
    let mut node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    ottla(&bootstrap, "produce other", "a")?;
    ottla(&bootstrap, "consume other --group g --exit", "")?;
    let metadata = Backup::of(&node, "__cluster_metadata-0")?;
    ottla(&bootstrap, "topic create t --partitions 2", "")?;
    ottla(&bootstrap, "produce t --partition 0", "a")?;
    let short_copy = Backup::of(&node, "t-0")?;
    ottla(&bootstrap, "produce t --partition 0", "b\nc")?;
    ottla(&bootstrap, "produce t --partition 1", "d\ne")?;
    ottla(&bootstrap, "consume t --group g --exit", "")?;
    node.stop()?;

    metadata.restore()?;
    recover(&node)?;
    node.start()?;
    wait_for_advice(&bootstrap);
    node.stop()?;
    let stray_of = |prefix: &str| {
        let mut paths = fs::read_dir(node.data_dir()).unwrap().map(|entry| entry.unwrap().path());
        paths.find(|path| path.file_name().unwrap().to_string_lossy().starts_with(prefix)).unwrap()
    };
    let (first, second) = (stray_of("t-0."), stray_of("t-1."));
    [&first, &second].into_iter().try_for_each(fs::remove_dir_all)?;
    short_copy.restore()?;
    fs::rename(node.data_dir().join("t-0"), first)?;
    node.start()?;
    ottla(&bootstrap, "log stray adopt t", "")?;

    ottla(&bootstrap, "produce t --partition 0", "f")?;
    ottla(&bootstrap, "produce t --partition 1", "g")?;
    let read = ottla(&bootstrap, "consume t --group g --exit", "")?;
    assert!(read == "f\ng\n" || read == "g\nf\n", "{read}");
    let losses = ottla(&bootstrap, "partition acknowledge-loss t", "")?;
    assert!(losses.contains("t-0") && losses.contains("t-1"), "{losses}");
    Ok(())
}

#[test]
fn a_recovery_undoes_a_reassignment_and_forgets_a_replicated_topic() -> Result<()> {
    const CONTROLLER: u8 = 3;
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create moved --partitions 1 --replication-factor 1", "")?;
    ottla(&bootstrap, "produce moved", "a")?;
    let backup = Backup::of(cluster.node(CONTROLLER), "")?;
    let from = cluster.leader("moved", 0);
    ottla(&bootstrap, &format!("partition reassign moved --to {}", 3 - from), "")?;
    let original = cluster.node(from).data_dir().join("moved-0");
    wait::until("the replica has moved", || (!original.exists()).then_some(()));
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 2", "")?;
    ottla(&bootstrap, "produce t", "a")?;

    cluster.node(CONTROLLER).kill()?;
    backup.restore()?;
    recover(cluster.node(CONTROLLER))?;
    supervise(&mut cluster, "log stray adopt t --dry-run");
    wait_for_advice(&bootstrap);
    for topic in ["moved", "t"] {
        supervise(&mut cluster, &format!("log stray adopt {topic}"));
        ottla(&bootstrap, &format!("produce {topic}"), "b")?;
        assert_eq!(ottla(&bootstrap, &format!("consume {topic} --exit"), "")?, "a\nb\n");
    }
    resume_deletion(&bootstrap);
    Ok(())
}

#[test]
fn a_stray_replaces_an_older_state_of_itself_but_no_new_records() -> Result<()> {
    const CONTROLLER: u8 = 3;
    const TOPICS: [&str; 3] = ["idle", "moved-again", "written"];
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.node(1).bootstrap();
    for topic in TOPICS {
        ottla(&bootstrap, &format!("topic create {topic} --partitions 1 --replication-factor 2"), "")?;
        ottla(&bootstrap, &format!("produce {topic}"), "a")?;
        reassign(&bootstrap, topic, "2")?;
    }
    let backup = Backup::of(cluster.node(CONTROLLER), "")?;
    TOPICS.iter().try_for_each(|topic| reassign(&bootstrap, topic, "1,2"))?;
    cluster.node(2).stop()?;
    for topic in TOPICS {
        reassign(&bootstrap, topic, "1")?;
        ottla(&bootstrap, &format!("produce {topic}"), "b\nc")?;
    }

    cluster.node(CONTROLLER).kill()?;
    backup.restore()?;
    recover(cluster.node(CONTROLLER))?;
    supervise(&mut cluster, "log stray adopt idle --dry-run");
    ottla(&bootstrap, "produce written", "new")?;
    reassign(&bootstrap, "moved-again", "2,1")?;
    for topic in ["idle", "moved-again"] {
        ottla(&bootstrap, &format!("log stray adopt {topic}"), "")?;
        ottla(&bootstrap, &format!("produce {topic}"), "d")?;
        assert_eq!(ottla(&bootstrap, &format!("consume {topic} --exit"), "")?, "a\nb\nc\nd\n");
    }
    ottla(&bootstrap, "log stray adopt written", "").expect_err("it has a new record");
    assert_eq!(ottla(&bootstrap, "consume written --exit", "")?, "a\nnew\n");
    ottla(&bootstrap, "log stray adopt written --as earlier", "")?;
    resume_deletion(&bootstrap);
    Ok(())
}

#[test]
fn a_sole_replica_on_a_lost_disk_is_given_up_as_advised() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 1", "")?;
    ottla(&bootstrap, "produce t", "a")?;
    let leader = cluster.leader("t", 0);
    cluster.node(leader).stop()?;
    fs::remove_dir_all(cluster.node(leader).data_dir())?;
    cluster.node(leader).start()?;

    let reassign = format!("partition reassign t --partition 0 --to {}", 3 - leader);
    give_up_as_advised(&bootstrap, &[&reassign, "partition elect-leader t --partition 0 --unclean --yes"])
}

#[test]
fn a_broker_with_set_aside_records_is_not_decommissioned() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "topic create t --partitions 1 --replication-factor 1", "")?;
    ottla(&bootstrap, "produce t", "a")?;
    let leader = cluster.leader("t", 0);
    let other = cluster.broker_ids().find(|id| *id != leader).expect("two brokers");
    cluster.node(leader).stop()?;
    ottla(&bootstrap, &format!("partition reassign t --partition 0 --to {other}"), "")?;
    wait::until("the election", || ottla(&bootstrap, "partition elect-leader t --unclean", "").ok());
    cluster.node(leader).start()?;
    wait_for_description(&OttlaCli::new(&bootstrap), 1, "has set aside");

    let rejection =
        ottla(&bootstrap, &format!("broker decommission {leader} --yes"), "").expect_err("it has the only copy");
    assert!(format!("{rejection:#}").contains("has set aside"), "{rejection:#}");
    Ok(())
}

#[test]
fn a_single_node_gives_up_a_topic_on_a_lost_disk_as_advised() -> Result<()> {
    let disks = tempfile::tempdir()?;
    let mut node = Launcher::default().setting("log.dirs", format!("{0}/a,{0}/b", disks.path().display())).start()?;
    ottla(&node.bootstrap(), "topic create t --partitions 2", "")?;
    node.stop()?;
    fs::remove_dir_all(disks.path().join("b"))?;
    node.start()?;

    give_up_as_advised(&node.bootstrap(), &["topic delete t --yes"])
}

#[test]
fn a_tail_overwrites_nothing_and_becomes_a_new_topic_at_its_offsets() -> Result<()> {
    let node = Broker::start_default()?;
    let bootstrap = node.bootstrap();
    let live = node.data_dir().join("t-0");
    let segment = || fs::read(live.join(format!("{:020}.log", 0)));
    ottla(&bootstrap, "produce t --partition 0", "a\nb")?;
    let head = segment()?.len();
    ottla(&bootstrap, "produce t --partition 0", "c")?;
    let tail = [b"corrupt", &segment()?[head..]].concat();
    let stray = node.data_dir().join(format!("t-0.{:032}-stray", 0));
    let cut = live.join(format!("{:020}.cut", 2));
    fs::create_dir(&stray)?;
    fs::copy(live.join("partition.metadata"), stray.join("partition.metadata"))?;
    fs::write(stray.join(format!("{:020}.log", 2)), &tail)?;
    fs::write(&cut, &tail)?;

    ottla(&bootstrap, "log stray adopt t", "").expect_err("the partition has records");
    ottla(&bootstrap, "log stray adopt t --as t", "").expect_err("the name is taken");
    assert_eq!(ottla(&bootstrap, "consume t --exit", "")?, "a\nb\nc\n");
    for (path, topic) in [(stray, "tail"), (cut, "cut")] {
        ottla(&bootstrap, &format!("log stray adopt {} --as {topic}", path.display()), "")?;
        let records = ottla(&bootstrap, &format!("consume {topic} --exit --json"), "")?;
        assert!(records.lines().count() == 1 && records.contains(r#""offset":2,"#), "{records}");
        assert!(path.exists(), "corrupt bytes are left to the operator");
    }
    Ok(())
}

fn reassign(bootstrap: &str, topic: &str, brokers: &str) -> Result<()> {
    ottla(bootstrap, &format!("partition reassign {topic} --to {brokers}"), "")?;
    let ongoing = || ottla(bootstrap, "partition reassignments", "").ok();
    wait::until("the reassignment is complete", || ongoing().filter(|list| !list.contains(topic)));
    Ok(())
}

/// Runs the `commands` of the runbook that `cluster describe` names. The topic `t` is then empty and takes records.
fn give_up_as_advised(bootstrap: &str, commands: &[&str]) -> Result<()> {
    wait_for_description(&OttlaCli::new(bootstrap), 1, "cannot open the only replica");
    for command in commands {
        ottla(bootstrap, command, "")?;
    }
    ottla(bootstrap, "produce t", "b")?;
    assert_eq!(ottla(bootstrap, "consume t --exit", "")?, "b\n");
    wait::until("the cluster is healthy", || ottla(bootstrap, "cluster describe", "").ok());
    Ok(())
}

#[track_caller]
fn wait_for_advice(bootstrap: &str) {
    let describe = || OttlaCli::new(bootstrap).run_to_end(&["cluster", "describe"], b"").ok();
    let output = wait::until("strays are reported", || describe().filter(|it| it.stdout.contains("the only copies")));
    assert_eq!(output.code, Some(1));
    assert!(output.stdout.contains("stray adopt") && !output.stdout.contains("stray delete"), "{}", output.stdout);
}

#[test]
fn a_deleted_directory_that_is_renamed_back_after_a_kill_is_kept() -> Result<()> {
    let mut broker = Broker::start_default()?;
    ottla(&broker.bootstrap(), "produce t", "kept")?;
    ottla(&broker.bootstrap(), "topic delete t --yes", "")?;
    broker.kill()?;
    let rescue = Command::new("sh").args(["-c", "mv t-0.*-delete t-0"]).current_dir(broker.data_dir()).status()?;
    assert!(rescue.success());

    broker.start()?;

    wait::until("it is adopted", || ottla(&broker.bootstrap(), "log stray adopt t", "").ok());
    assert_eq!(ottla(&broker.bootstrap(), "consume t --from beginning --exit", "")?, "kept\n");
    Ok(())
}
