//! Files that are removed under a running node, and the rebuild of a single node's metadata.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use testkit::{Broker, Launcher, OttlaCli, wait};

use super::losses::wait_for_description;

const QUORUM: &str = "__cluster_metadata-0";
const SEGMENT: &str = "00000000000000000000.log";
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn a_restart_serves_the_segments_that_a_cleanup_job_has_removed() -> Result<()> {
    let mut broker = Broker::start_default()?;
    for topic in ["busy", "idle"] {
        run(&broker, &format!("produce {topic} --partition 0"), "kept\n")?;
    }
    for directory in ["busy-0", "idle-0", "__cluster_metadata-0/log"] {
        fs::remove_file(broker.data_dir().join(directory).join(SEGMENT))?;
    }
    run(&broker, "produce busy --partition 0 --timeout 1", &"x".repeat(300_000)).expect_err("its sync does not count");
    broker.wait_for_log("segment-removed");
    wait::until("the node exits", || (!broker.is_running()).then_some(()));

    let broker = Launcher::default().data_dir(broker.data_dir()).start()?;
    for topic in ["busy", "idle"] {
        assert!(run(&broker, &format!("consume {topic} --from beginning --exit"), "")?.starts_with("kept\n"));
    }
    Ok(())
}

#[test]
fn a_shutdown_puts_back_a_removed_segment_that_compaction_has_written() -> Result<()> {
    let mut broker = Launcher::default().setting("log.cleaner.backoff.ms", 50).start()?;
    let configs = "--config cleanup.policy=compact --config max.compaction.lag.ms=1";
    run(&broker, &format!("topic create t --partitions 1 {configs}"), "")?;
    run(&broker, "produce t --key-separator :", "k:old\nk:new\n")?;
    let consume = "consume t --from beginning --exit";
    wait::until("it is compacted", || run(&broker, consume, "").ok().filter(|values| values == "new\n"));
    wait::until("its files are swapped", || broker.data_dir().join("t-0/compaction-checkpoint").exists().then_some(()));

    fs::remove_file(broker.data_dir().join("t-0").join(SEGMENT))?;
    broker.stop()?;
    broker.start()?;

    assert_eq!(run(&broker, consume, "")?, "new\n");
    Ok(())
}

#[test]
fn a_rebuild_keeps_records_and_committed_offsets() -> Result<()> {
    let accidents: [fn(&Path) -> std::io::Result<()>; 4] = [
        |quorum| {
            let path = quorum.join("log").join(SEGMENT);
            let mut bytes = fs::read(&path)?;
            let middle = bytes.len() / 2;
            bytes[middle..middle + 64].fill(0xff);
            fs::write(path, bytes)
        },
        |quorum| fs::write(quorum.join("quorum-state"), "corrupt"),
        |quorum| fs::remove_dir_all(quorum),
        |quorum| fs::remove_dir_all(quorum).and_then(|()| fs::create_dir(quorum)),
    ];
    let mut broker = Launcher::default().setting("group.initial.rebalance.delay.ms", 0).start()?;
    run(&broker, "topic create t --partitions 1", "")?;
    run(&broker, "produce t", "first\n")?;
    let consume = "consume t --group g --from beginning --exit";
    assert_eq!(run(&broker, consume, "")?, "first\n");
    rebuild(&broker, &[]).expect_err("the node runs");

    for accident in accidents {
        run(&broker, "produce t", "before\n")?;
        broker.stop()?;
        accident(&broker.data_dir().join(QUORUM))?;
        let error = Launcher::default().data_dir(broker.data_dir()).start().expect_err("it has no metadata");
        assert!(format!("{error:#}").contains("`ottla quorum rebuild`"), "{error:#}");

        rebuild(&broker, &[])?;
        broker.start()?;
        run(&broker, "produce t", "after\n")?;
        assert_eq!(run(&broker, consume, "")?, "before\nafter\n");
    }
    run(&broker, "cluster resume-deletion --yes", "")?;
    wait::until("no problem is left", || run(&broker, "cluster describe", "").ok());
    Ok(())
}

#[test]
fn a_second_rebuild_keeps_what_the_first_has_kept() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "topic create t --config retention.ms=123456789", "")?;
    broker.stop()?;
    fs::write(broker.data_dir().join(QUORUM).join("quorum-state"), "corrupt")?;

    for _ in 0..2 {
        let report = rebuild(&broker, &[])?;
        assert!(!report.contains("gone: SCRAM users"), "{report}");
    }

    broker.start()?;
    assert!(run(&broker, "topic describe t --json", "")?.contains("123456789"));
    Ok(())
}

#[test]
fn a_rebuild_opens_nothing_that_lost_acls_have_closed() -> Result<()> {
    let open = || Launcher::default().settings([AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    let mut broker = open().start()?;
    run(&broker, "produce t", "secret\n")?;
    run(&broker, "acl add --user owner --producer --topic t", "")?;
    broker.kill()?;
    fs::remove_dir_all(broker.data_dir().join(QUORUM))?;
    rebuild(&broker, &[])?;
    broker.start()?;
    let consume = "consume t --from beginning --exit";
    run(&broker, consume, "").expect_err("everything is denied");
    broker.stop()?;

    let mut as_super_user = open().setting("super.users", "User:ANONYMOUS").data_dir(broker.data_dir()).start()?;
    run(&as_super_user, "acl delete --user * --deny --operation all --yes", "")?;
    as_super_user.stop()?;
    broker.start()?;
    assert_eq!(run(&broker, consume, "")?, "secret\n");
    Ok(())
}

#[test]
fn an_interrupted_rebuild_must_be_repeated_and_then_lists_what_is_gone() -> Result<()> {
    let mut broker = Launcher::default().settings([AUTHORIZER, "allow.everyone.if.no.acl.found=true"]).start()?;
    run(&broker, "produce t", "secret\n")?;
    broker.stop()?;
    // As after a crash behind the new snapshot, the metadata is readable to its end.
    let findings = r#"{"missing_partitions":[],"dropped_topics":["orders"]}"#;
    fs::write(broker.data_dir().join(QUORUM).join("rebuild-unfinished"), findings)?;
    let error = Launcher::default().data_dir(broker.data_dir()).start().expect_err("the rebuild is unfinished");
    assert!(format!("{error:#}").contains("`ottla quorum rebuild` again"), "{error:#}");

    let report = rebuild(&broker, &[])?;
    assert!(report.contains("gone: SCRAM users") && report.contains("count as deleted: orders"), "{report}");
    broker.start()?;
    run(&broker, "consume t --from beginning --exit", "").expect_err("everything is denied");
    Ok(())
}

#[test]
fn a_rebuild_asks_for_what_the_files_cannot_tell() -> Result<()> {
    let mut broker =
        Launcher::default().setting("sasl.scram.initial.users", "SCRAM-SHA-512=[name=admin,password=first]").start()?;
    run(&broker, "produce t --partition 0", "kept\n")?;
    run(&broker, "cluster upgrade --yes", "")?;
    broker.stop()?;
    let data = broker.data_dir().to_owned();
    fs::remove_dir_all(data.join(QUORUM))?;
    fs::create_dir(data.join("copy-0"))?;
    fs::copy(data.join("t-0/partition.metadata"), data.join("copy-0/partition.metadata"))?;

    let flags = ["--single-node", "--trust-static-security"];
    for (given, expected) in [flags[0], flags[1], "have the same topic id"].into_iter().enumerate() {
        let error = rebuild(&broker, &flags[..given]).expect_err(expected);
        assert!(format!("{error:#}").contains(expected), "{error:#}");
    }
    fs::remove_dir_all(data.join("copy-0"))?;
    rebuild(&broker, &flags)?;
    broker.start()?;
    assert_eq!(run(&broker, "consume t --from beginning --exit", "")?, "kept\n");
    Ok(())
}

#[test]
fn a_partition_that_is_lost_with_the_metadata_is_a_reported_loss() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "topic create t --partitions 2", "")?;
    broker.stop()?;
    for lost in ["recovery-point-offset-checkpoint", "manifest.0", "manifest.1"] {
        fs::remove_file(broker.data_dir().join(lost))?;
    }
    for lost in [QUORUM, "t-0"] {
        fs::remove_dir_all(broker.data_dir().join(lost))?;
    }
    assert!(rebuild(&broker, &[])?.contains("whose records are gone: t-0"));
    broker.start()?;
    let describe = || OttlaCli::new(broker.bootstrap()).run_to_end(&["cluster", "describe"], b"").ok();
    wait::until("the loss is a problem", || describe().filter(|output| output.stdout.contains("acknowledge-loss")));
    Ok(())
}

#[test]
fn a_topic_that_only_a_checkpoint_names_is_a_loss_and_a_deleted_one_is_not() -> Result<()> {
    let mut broker = Broker::start_default()?;
    for topic in ["deleted", "t"] {
        run(&broker, &format!("topic create {topic} --partitions 1"), "")?;
        run(&broker, &format!("produce {topic}"), "gone\n")?;
    }
    broker.stop()?;
    let data = broker.data_dir().to_owned();
    fs::rename(data.join("deleted-0"), data.join(format!("deleted-0.{}-delete", "a".repeat(32))))?;
    for lost in [QUORUM, "t-0"] {
        fs::remove_dir_all(data.join(lost))?;
    }
    let report = rebuild(&broker, &[])?;
    assert!(report.contains("are gone: t-0\n") && report.contains("count as deleted: deleted\n"), "{report}");
    broker.start()?;
    let describe = || OttlaCli::new(broker.bootstrap()).run_to_end(&["cluster", "describe"], b"").ok();
    wait::until("the loss is a problem", || describe().filter(|output| output.stdout.contains("acknowledge-loss")));
    Ok(())
}

#[test]
fn a_partition_that_only_a_commit_names_is_a_loss_and_its_group_skips_nothing() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut broker = on_two_disks(root.path())
        .setting("group.initial.rebalance.delay.ms", 0)
        .setting("log.segment.delete.delay.ms", 0)
        .start()?;
    let consume = "consume t --from beginning --exit --group g";
    run(&broker, "topic create t --partitions 2", "")?;
    run(&broker, "produce t --partition 1", "lost\n")?;
    run(&broker, consume, "")?;
    for (partitions, disk) in [("__consumer_offsets", "b"), ("t --partition 0", "b"), ("t --partition 1", "a")] {
        run(&broker, &format!("partition relocate {partitions} --broker 1 --to {}/{disk}", root.path().display()), "")?;
    }
    broker.stop()?;
    fs::remove_dir_all(root.path().join("a"))?;

    let report = rebuild(&broker, &["--allow-empty-log-dirs"])?;
    assert!(report.contains("are gone: t-1\n"), "{report}");
    broker.start()?;
    run(&broker, "produce t --partition 1", "new\n")?;
    assert_eq!(run(&broker, consume, "")?, "new\n");
    Ok(())
}

#[test]
fn a_topic_that_is_lost_with_the_checkpoints_after_its_first_records_is_reported() -> Result<()> {
    let mut broker = Broker::start_default()?;
    // The second checkpoint proves that the first one is complete.
    for topic in ["young", "other"] {
        run(&broker, &format!("produce {topic}"), "record\n")?;
        let checkpoint = || fs::read_to_string(broker.data_dir().join("manifest.0")).ok();
        let has_record = |row: &str| row.starts_with(&format!("[\"{topic}\",0,")) && row.contains(",[1,");
        wait::until("it is checkpointed", || checkpoint().filter(|it| it.lines().any(has_record)));
    }
    broker.kill()?;
    let accident = format!("rm -r {QUORUM} young-0 *-checkpoint journal-?");
    assert!(Command::new("sh").args(["-c", &accident]).current_dir(broker.data_dir()).status()?.success());

    let report = rebuild(&broker, &[])?;
    assert!(report.contains("are gone: young-0\n"), "{report}");
    Ok(())
}

#[test]
fn a_running_node_saves_its_open_segments_when_its_directory_is_emptied() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "produce t", "kept\n")?;
    let accident = format!("kill -STOP {0} && rm -r ./* && kill -CONT {0}", broker.pid());
    assert!(Command::new("sh").args(["-c", &accident]).current_dir(broker.data_dir()).status()?.success());
    wait::until("the node exits", || (!broker.is_running()).then_some(()));

    let broker = Launcher::default().data_dir(broker.data_dir()).start()?;
    wait_for_description(&OttlaCli::new(broker.bootstrap()), 1, "stray adopt");
    run(&broker, "log stray adopt t", "")?;
    assert_eq!(run(&broker, "consume t --from beginning --exit", "")?, "kept\n");
    Ok(())
}

#[test]
fn partitions_that_are_rescued_without_their_journal_report_a_loss() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "produce t", "kept\n")?;
    broker.kill()?;
    let accident = format!("find . -maxdepth 1 -type f -delete && rm -r {QUORUM} t-0/partition.metadata");
    assert!(Command::new("sh").args(["-c", &accident]).current_dir(broker.data_dir()).status()?.success());

    fs::write(broker.data_dir().join(".start_counter"), "1\n")?;
    rebuild(&broker, &["--single-node"])?;
    broker.start()?;
    wait_for_description(&OttlaCli::new(broker.bootstrap()), 1, "t-0 at offsets 1 to ");
    assert_eq!(run(&broker, "consume t --from beginning --exit", "")?, "kept\n");
    Ok(())
}

#[test]
fn a_rebuild_asks_about_a_disk_that_may_not_be_mounted() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut broker = stopped_on_two_disks(root.path())?;
    fs::remove_dir_all(root.path().join("b"))?;
    fs::write(root.path().join("a").join(QUORUM).join("log").join(SEGMENT), "corrupt")?;
    // The failed start writes its files into the mount point.
    for _ in 0..2 {
        let error = rebuild(&broker, &[]).expect_err("b is empty");
        assert!(format!("{error:#}").contains("--allow-empty-log-dirs"), "{error:#}");
        assert!(on_two_disks(root.path()).start().is_err());
    }
    rebuild(&broker, &["--allow-empty-log-dirs"])?;
    broker.start()?;
    assert_eq!(run(&broker, "consume t --from beginning --exit", "")?, "kept\n");
    Ok(())
}

#[test]
fn a_rebuild_writes_meta_properties_again() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut broker = stopped_on_two_disks(root.path())?;
    let files = ["a", "b"].map(|disk| root.path().join(disk).join("meta.properties"));
    let read = || files.each_ref().map(|file| fs::read_to_string(file).ok());
    let before = read();

    for has_metadata in [true, false] {
        fs::remove_file(&files[0])?;
        fs::write(&files[1], "corrupt")?;
        let error = on_two_disks(root.path()).start().expect_err("it has no identity");
        assert!(format!("{error:#}").contains("`ottla quorum rebuild`"), "{error:#}");
        if has_metadata {
            rebuild(&broker, &[])?;
            assert_eq!(read(), before);
        } else {
            fs::remove_dir_all(root.path().join("a").join(QUORUM))?;
            rebuild(&broker, &[]).expect_err("nothing tells whose directories these are");
            rebuild(&broker, &["--single-node"])?;
        }
        broker.start()?;
        assert_eq!(run(&broker, "consume t --from beginning --exit", "")?, "kept\nkept\n");
        broker.stop()?;
    }
    Ok(())
}

#[test]
fn a_rebuild_skips_leader_epochs_that_no_log_has() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut broker = stopped_on_two_disks(root.path())?;
    let mut epochs = Vec::new();
    for _ in 0..2 {
        fs::remove_dir_all(root.path().join("a").join(QUORUM))?;
        rebuild(&broker, &[])?;
        broker.start()?;
        broker.stop()?;
        let text = fs::read_to_string(root.path().join("a/cluster_position"))?;
        let stored: serde_json::Value = serde_json::from_str(text.lines().next().expect("it has JSON"))?;
        epochs.push(stored["leader_epoch_max"].as_i64().expect("there are partitions"));
    }
    assert!(epochs[1] > epochs[0] + 1_000, "only the clock has moved them: {epochs:?}");
    Ok(())
}

pub(super) fn on_two_disks(root: &Path) -> Launcher {
    Launcher::default().setting("log.dirs", format!("{0}/a,{0}/b", root.display()))
}

/// Each disk has a partition of `t` with one record.
fn stopped_on_two_disks(root: &Path) -> Result<Broker> {
    let mut broker = on_two_disks(root).start()?;
    run(&broker, "topic create t --partitions 2", "")?;
    for partition in 0..2 {
        run(&broker, &format!("produce t --partition {partition}"), "kept\n")?;
    }
    broker.stop()?;
    Ok(broker)
}

fn run(broker: &Broker, command: &str, input: &str) -> Result<String> {
    OttlaCli::new(broker.bootstrap()).run(&Vec::from_iter(command.split(' ')), input.as_bytes())
}

pub(super) fn rebuild(broker: &Broker, flags: &[&str]) -> Result<String> {
    let overrides = broker.overrides();
    let mut arguments = [&["quorum", "rebuild", "--yes"], flags].concat();
    arguments.extend(overrides.iter().map(String::as_str));
    OttlaCli::offline().run(&arguments, b"")
}
