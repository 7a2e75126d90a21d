//! A restore, a rebuild or a recovery is not done as the manual says.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, wait};

use super::rollback::{Backup, assert_no_alarm, recover, resume_deletion, supervise};
use super::state::{register, run, wait_for_description};
use crate::mirror::operator::Operator;

const CONSUME: &str = "consume t --from beginning --exit";

#[test]
fn a_rebuild_asks_about_a_forgotten_disk_whose_replicas_are_adopted_when_it_returns() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b] = ["a", "b"].map(|disk| root.path().join(disk));
    let mut on_both = Launcher::default().setting("log.dirs", format!("{},{}", a.display(), b.display())).start()?;
    run(&on_both, "topic create t --partitions 1", "")?;
    run(&on_both, "topic create u --partitions 1", "")?;
    let topic = if b.join("t-0").exists() { "t" } else { "u" };
    run(&on_both, &format!("produce {topic}"), "kept")?;
    on_both.stop()?;

    fs::remove_dir_all(a.join("__cluster_metadata-0"))?;
    let only_a = format!("log.dirs={}", a.display());
    let rebuild = ["rebuild", "--single-node", "--override", &only_a];
    let error = run_offline(&on_both, &rebuild).expect_err("b is forgotten");
    assert!(format!("{error:#}").contains("log.dirs lacks a directory"), "{error:#}");
    run_offline(&on_both, &[&rebuild[..], &["--allow-empty-log-dirs"]].concat())?;
    let mut on_one = Launcher::default().data_dir(&a).start()?;
    resume_deletion(&on_one.bootstrap());
    on_one.stop()?;

    on_both.start()?;
    wait_for_description(&on_both, 1, "stray adopt");
    run(&on_both, &format!("log stray adopt {topic}"), "")?;
    assert_eq!(run(&on_both, &format!("consume {topic} --from beginning --exit"), "")?, "kept\n");
    Ok(())
}

#[test]
fn an_old_copy_over_the_registry_and_the_metadata_repeats_no_schema_id() -> Result<()> {
    let (mut node, copy) = (Broker::start_default()?, tempfile::tempdir()?);
    register(&node, "first")?;
    let data = node.data_dir().to_owned();
    copy_while_stopped(&mut node, &data, copy.path())?;
    let lost = register(&node, "second")?;

    copy_while_stopped(&mut node, copy.path(), &data)?;
    let next = register(&node, "third")?;
    assert!(next > lost);
    assert_eq!(register(&node, "fourth")?, next + 1, "one loss skips once");
    Ok(())
}

#[test]
fn segments_that_are_newer_than_the_metadata_count_as_a_restore() -> Result<()> {
    let (mut node, copy) = (Broker::start_default()?, tempfile::tempdir()?);
    run(&node, "topic create t --partitions 1 --config segment.ms=1", "")?;
    run(&node, "produce t", "old")?;
    let data = node.data_dir().to_owned();
    copy_while_stopped(&mut node, &data, copy.path())?;
    run(&node, "produce t", "new")?;
    assert_no_alarm(&node);

    // Older releases write no spare of the position, which would show the restore too.
    node.stop()?;
    let overlay = r#"rm "$1"/cluster_position.* && cp -aT --sparse=always "$0" "$1""#;
    ensure!(Command::new("sh").args(["-c", overlay]).args([copy.path(), &data]).status()?.success());
    node.start()?;

    resume_deletion(&node.bootstrap());
    assert_eq!(run(&node, CONSUME, "")?, "old\nnew\n");
    Ok(())
}

#[test]
fn a_mirror_stops_at_a_restored_source_that_has_grown_past_it() -> Result<()> {
    let mut source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run("original topic create t --partitions 1; echo common | original produce t");
    let backup = Backup::of(&source, "")?;
    source.kill()?;
    source.start()?;
    operator.run("echo lost | original produce t; copy mirror create old");
    operator.wait_for("old", |mirror| mirror["lag"] == 0 && run(&copy, CONSUME, "").is_ok());
    operator.run("copy mirror pause old");

    source.kill()?;
    backup.restore()?;
    source.start()?;
    operator.run("echo other | original produce t; echo more | original produce t; copy mirror resume old");
    copy.wait_for_log("the source was truncated at offset 1");
    operator.attempt("copy mirror promote old --wait 1s").expect_err("the logs differ");
    assert_eq!(run(&copy, CONSUME, "")?, "common\nlost\n");
    Ok(())
}

#[test]
fn a_mirror_keeps_its_records_when_a_restored_source_has_deleted_others_at_their_offsets() -> Result<()> {
    let mut source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run("original topic create t --partitions 1; echo common | original produce t");
    let backup = Backup::of(&source, "")?;
    operator.run("echo lost | original produce t; copy mirror create old");
    operator.wait_for("old", |_| run(&copy, CONSUME, "").is_ok_and(|copied| copied.contains("lost")));
    operator.run("copy mirror pause old");

    source.kill()?;
    backup.restore()?;
    recover(&source)?;
    source.start()?;
    operator
        .run("seq 5 | original produce t; original topic delete-records t --before 4 --yes; copy mirror resume old");
    copy.wait_for_log("the source was truncated at offset 2");
    assert_eq!(run(&copy, CONSUME, "")?, "common\nlost\n");
    Ok(())
}

#[test]
fn a_registry_that_moves_does_not_assign_the_id_of_a_deleted_schema() -> Result<()> {
    let source = Broker::start_default()?;
    run(&source, "produce t", "a")?;
    register(&source, "kept")?;
    let deleted_id = register(&source, "debit")?;
    run(&source, "schema delete debit --yes", "")?;
    run(&source, "schema delete debit --permanent --yes", "")?;

    let imported = Broker::start_default()?;
    run(&imported, "schema import -", &run(&source, "schema export", "")?)?;
    assert_eq!(register(&imported, "credit")?, deleted_id + 1);

    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run("copy mirror create old --schemas");
    operator.wait_for("old", |mirror| mirror["lag"] == 0);
    operator.run("copy mirror promote old");
    assert!(wait::until("the registry is open", || register(&copy, "credit").ok()) > deleted_id);
    Ok(())
}

#[test]
fn a_topic_that_is_lost_with_its_metadata_is_named_by_its_committed_offsets() -> Result<()> {
    let mut node = Broker::start_default()?;
    run(&node, "produce other", "a")?;
    run(&node, "consume other --group g --from beginning --exit", "")?;
    let metadata = Backup::of(&node, "__cluster_metadata-0")?;
    run(&node, "produce t", "a")?;
    run(&node, "consume t --group g --from beginning --exit", "")?;

    node.stop()?;
    metadata.restore()?;
    fs::remove_dir_all(node.data_dir().join("t-0"))?;
    recover(&node)?;
    node.start()?;

    let preview = run(&node, "cluster resume-deletion --dry-run", "")?;
    assert!(preview.contains("topic t does not exist") && !preview.contains("topic other"), "{preview}");
    Ok(())
}

#[test]
fn a_pause_of_deletion_in_the_source_outlasts_a_failover() -> Result<()> {
    let mut source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    let keeps_all = |topic| {
        run(&copy, &format!("topic describe {topic}"), "").is_ok_and(|text| text.contains("9223372036854775807"))
    };
    operator.run("original topic create earlier; copy mirror create old");
    wait::until("it is mirrored", || run(&copy, "topic describe earlier", "").ok());
    assert!(!keeps_all("earlier"));

    operator.run("copy mirror pause old; original config alter --cluster --set deletion.paused=true");
    operator
        .run("original topic create t --config retention.ms=1; echo kept | original produce t; copy mirror resume old");
    operator.wait_for("old", |_| keeps_all("earlier") && run(&copy, CONSUME, "").is_ok_and(|text| text == "kept\n"));
    source.kill()?;
    operator.run("copy mirror failover old --yes");

    assert!(keeps_all("earlier") && keeps_all("t"));
    Ok(())
}

#[test]
fn controllers_that_were_all_recovered_are_reunited() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    run(cluster.node(1), "topic create t --partitions 1 --replication-factor 3", "")?;
    run(cluster.node(1), "produce t", "before")?;
    cluster.stop()?;
    for id in cluster.ids() {
        recover(cluster.node(id))?;
        cluster.node(id).start()?;
    }
    run(cluster.node(3), "topic create apart --partitions 1 --replication-factor 1", "")?;
    run(cluster.node(3), "produce apart", "meanwhile")?;

    let errors = [2, 3].map(|id| cluster.node(id).wait_for_log("--supersede")).concat();
    let logs = Vec::from_iter(errors.split("(metadata log ").skip(1).filter_map(|rest| rest.split(')').next()));
    cluster.ids().try_for_each(|id| cluster.node(id).kill())?;
    run_offline(cluster.node(1), &["recover", "--supersede", &logs.join(",")])?;
    cluster.node(1).start()?;
    for command in ["quorum add 2", "quorum add 3", "log stray adopt apart"] {
        supervise(&mut cluster, command);
    }
    resume_deletion(&cluster.bootstrap());
    assert_eq!(run(cluster.node(1), CONSUME, "")?, "before\n");
    assert_eq!(run(cluster.node(1), "consume apart --from beginning --exit", "")?, "meanwhile\n");
    Ok(())
}

#[test]
fn a_controller_with_the_settings_of_a_single_node_names_those_that_it_lacks() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    cluster.node(1).stop()?;

    let alone = Launcher::default().data_dir(cluster.node(1).data_dir()).start();
    let error = format!("{:#}", alone.expect_err("it has no majority"));
    assert!(error.contains("put controller.quorum.voters") && !error.contains("quorum rebuild"), "{error}");

    cluster.node(1).start()?;
    cluster.wait_until_joined()
}

/// Runs `ottla quorum` with the configuration of `node`, which the flags in `command` override.
fn run_offline(node: &Broker, command: &[&str]) -> Result<String> {
    let mut arguments = ["quorum", command[0], "--yes"].map(str::to_owned).to_vec();
    arguments.extend(node.overrides());
    arguments.extend(command[1..].iter().copied().map(str::to_owned));
    OttlaCli::offline().run(&arguments, b"")
}

/// Overwrites the files in `to`, and removes none.
fn copy_while_stopped(node: &mut Broker, from: &Path, to: &Path) -> Result<()> {
    node.stop()?;
    ensure!(Command::new("cp").args(["-aT", "--sparse=always"]).args([from, to]).status()?.success());
    node.start()
}

#[test]
fn the_copy_of_a_node_does_not_start_on_its_linked_partition() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [target, copy] = ["target", "copy"].map(|name| root.path().join(name));
    let mut broker = Launcher::default().data_dir(&root.path().join("data")).start()?;
    run(&broker, "produce t", "kept")?;
    broker.stop()?;

    let link = broker.data_dir().join("t-0");
    fs::rename(&link, &target)?;
    std::os::unix::fs::symlink(&target, &link)?;
    ensure!(Command::new("cp").arg("-a").args([broker.data_dir(), &copy]).status()?.success());
    broker.start()?;

    let mut clone = Launcher::default().data_dir(&copy).spawn()?;
    wait::until("the copy has exited", || (!clone.is_running()).then_some(()));
    clone.wait_for_log("copy/t-0");
    assert_eq!(run(&broker, CONSUME, "")?, "kept\n");

    broker.stop()?;
    let mut drill = Launcher::default().data_dir(&copy).spawn()?;
    wait::until("the copy has exited", || (!drill.is_running()).then_some(()));
    drill.wait_for_log("replace its link by a copy");

    fs::remove_file(copy.join("t-0"))?;
    ensure!(Command::new("cp").arg("-a").args([&target, &copy.join("t-0")]).status()?.success());
    drill.start()?;
    assert_eq!(run(&drill, CONSUME, "")?, "kept\n");
    run(&drill, "topic delete t", "")?;
    drill.stop()?;
    broker.start()?;
    assert_eq!(run(&broker, CONSUME, "")?, "kept\n");
    Ok(())
}

#[test]
fn a_partition_moves_by_hand_to_a_new_disk_once_the_node_has_started_with_it() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b] = ["a", "b"].map(|disk| root.path().join(disk));
    let mut on_one = Launcher::default().data_dir(&a).start()?;
    run(&on_one, "topic create t --partitions 1", "")?;
    run(&on_one, "produce t", "kept")?;
    on_one.stop()?;

    fs::create_dir(&b)?;
    fs::rename(a.join("t-0"), b.join("t-0"))?;
    let mut on_both = Launcher::default().setting("log.dirs", format!("{},{}", a.display(), b.display())).spawn()?;
    wait::until("the node has exited", || (!on_both.is_running()).then_some(()));
    on_both.wait_for_log("move them back");

    for (from, to) in [(&b, &a), (&a, &b)] {
        fs::rename(from.join("t-0"), to.join("t-0"))?;
        on_both.start()?;
        assert_eq!(run(&on_both, CONSUME, "")?, "kept\n");
        wait_for_description(&on_both, 0, "cluster");
        on_both.stop()?;
    }
    Ok(())
}

#[test]
fn a_rebuilt_or_adopted_topic_keeps_its_timestamp_type() -> Result<()> {
    const APPEND_TIME: &str = "message.timestamp.type=LogAppendTime";
    for is_rebuilt in [true, false] {
        let mut node = Broker::start_default()?;
        let backup = Backup::of(&node, "__cluster_metadata-0")?;
        run(&node, &format!("topic create stream --config {APPEND_TIME}"), "")?;
        run(&node, "produce stream", "a")?;
        run(&node, "produce plain", "a")?;
        node.stop()?;

        if is_rebuilt {
            fs::remove_dir_all(node.data_dir().join("__cluster_metadata-0"))?;
            run_offline(&node, &["rebuild", "--single-node"])?;
            node.start()?;
        } else {
            backup.restore()?;
            recover(&node)?;
            node.start()?;
            wait_for_description(&node, 1, "stray adopt");
            run(&node, "log stray adopt stream", "")?;
            run(&node, "log stray adopt plain", "")?;
        }

        assert!(run(&node, "topic describe stream", "")?.contains("LogAppendTime"));
        assert!(!run(&node, "topic describe plain", "")?.contains("LogAppendTime"));
    }
    Ok(())
}
