//! Accidents of a partition's only replica while it moves.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use testkit::{Broker, ClusterPlan, Kcat, Launcher, OttlaCli, wait};

use super::losses::wait_for_description;

const SEGMENT: &str = "00000000000000000000.log";

#[test]
fn the_copy_stays_if_its_original_is_removed_or_corrupt() -> Result<()> {
    for is_corrupt in [false, true] {
        let root = tempfile::tempdir()?;
        let (mut broker, cli) = stopped_during_relocation(root.path())?;
        let original = root.path().join("a/t-0").join(SEGMENT);
        let mut bytes = fs::read(&original)?;
        bytes[100] ^= 1;
        if is_corrupt { fs::write(&original, &bytes) } else { fs::remove_file(&original) }?;

        broker.start()?;
        wait_for_description(&cli, 1, "the copy of an unfinished move");
        let kept = segment_in(&root.path().join("b"), "-stray").expect("a copy with records");
        assert_eq!(fs::read(kept)?[100], bytes[100] ^ 1);
    }
    Ok(())
}

#[test]
fn the_copy_of_an_intact_original_is_deleted() -> Result<()> {
    let root = tempfile::tempdir()?;
    let (mut broker, cli) = stopped_during_relocation(root.path())?;

    broker.start()?;
    broker.wait_for_log("deleted set-aside records that the log has again");
    assert_eq!(segment_in(&root.path().join("b"), "-stray"), None);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn the_original_of_an_adopted_copy_is_a_problem_when_its_disk_returns() -> Result<()> {
    let root = tempfile::tempdir()?;
    let (mut broker, cli) = stopped_during_relocation(root.path())?;
    let (disk, away) = (root.path().join("a"), root.path().join("away"));
    fs::rename(&disk, &away)?;

    broker.start()?;
    broker.wait_for_log("kept the copy of an unfinished move");
    cli.run(&["log", "stray", "adopt", "t"], b"")?;
    // The copy ends before the marker of its transaction.
    wait_for_description(&cli, 1, "t-0 at offsets 0 to");
    cli.run(&["produce", "t"], b"new\n")?;
    assert_eq!(cli.run(&["consume", "t", "--partition", "0", "--from", "10001", "--exit"], b"")?, "new\n");
    broker.stop()?;
    fs::remove_dir_all(&disk)?;
    fs::rename(&away, &disk)?;

    broker.start()?;
    wait_for_description(&cli, 1, "records that its successor in another log directory lacks");
    Ok(())
}

#[test]
fn an_unfinished_copy_that_is_renamed_by_hand_reports_a_loss() -> Result<()> {
    let root = tempfile::tempdir()?;
    let (mut broker, cli) = stopped_during_relocation(root.path())?;
    fs::remove_dir_all(root.path().join("a"))?;
    let segment = segment_in(&root.path().join("b"), "-future").expect("a copy with records");
    fs::rename(segment.parent().expect("it is in a directory"), root.path().join("b/t-0"))?;

    broker.start()?;
    wait_for_description(&cli, 1, "has lost records");
    cli.run(&["produce", "t"], b"new\n")?;
    assert_eq!(cli.run(&["consume", "t", "--partition", "0", "--from", "10001", "--exit"], b"")?, "new\n");
    Ok(())
}

#[test]
fn a_move_that_the_controller_has_missed_leaves_no_empty_log_behind() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b] = ["a", "b"].map(|disk| root.path().join(disk).display().to_string());
    let mut cluster = ClusterPlan::dedicated(1, 1).data_dir(1, Path::new(&format!("{a},{b}"))).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1"], b"")?;
    cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &a], b"")?;
    cli.run(&["produce", "t"], b"precious\n")?;

    cluster.node(2).kill()?;
    cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &b], b"")?;
    cluster.node(1).stop()?;
    fs::remove_dir_all(&b)?;

    cluster.ids().try_for_each(|id| cluster.node(id).spawn())?;
    cluster.node(1).wait_for_log("kept the original of a move");
    wait_for_description(&cli, 1, "(t-0) is offline");
    cli.run(&["log", "stray", "adopt", "t"], b"")?;
    assert_eq!(cli.run(&["consume", "t", "--from", "beginning", "--exit"], b"")?, "precious\n");
    wait_for_description(&cli, 1, "t-0 at offsets 1 to");
    Ok(())
}

#[test]
fn the_original_of_a_finished_move_stays_if_the_replica_is_lost() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b] = ["a", "b"].map(|disk| root.path().join(disk));
    let mut broker = Launcher::default().setting("log.dirs", format!("{},{}", a.display(), b.display())).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["produce", "t"], b"precious\n")?;
    let target = if a.join("t-0").exists() { b } else { a };
    cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &target.display().to_string()], b"")?;
    broker.stop()?;
    fs::remove_dir_all(target.join("t-0"))?;

    broker.start()?;
    broker.wait_for_log("kept the original of a move");
    cli.run(&["log", "stray", "adopt", "t", "--as", "saved"], b"")?;
    assert_eq!(cli.run(&["consume", "saved", "--from", "beginning", "--exit"], b"")?, "precious\n");
    Ok(())
}

#[test]
fn the_original_of_a_finished_move_goes_once_the_other_disk_is_back() -> Result<()> {
    let root = tempfile::tempdir()?;
    let [a, b, away] = ["a", "b", "away"].map(|disk| root.path().join(disk));
    let mut broker = Launcher::default().setting("log.dirs", format!("{},{}", a.display(), b.display())).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let relocate =
        |to: &Path| cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &to.to_string_lossy()], b"");
    cli.run(&["produce", "t"], b"precious\n")?;
    [&a, &b].into_iter().try_for_each(|disk| relocate(disk).map(drop))?;
    broker.stop()?;
    fs::rename(&b, &away)?;

    broker.start()?;
    broker.wait_for_log("kept the original of a move");
    broker.stop()?;
    fs::remove_dir_all(&b)?;
    fs::rename(&away, &b)?;

    broker.start()?;
    broker.wait_for_log("deleted set-aside records that the log has again");
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn a_reassignment_does_not_hide_the_loss_of_its_source() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(2, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--replication-factor", "1"], b"")?;
    fill(&cluster.bootstrap(), "acks=all")?;
    let source = cluster.leader("t", 0);
    let target = cluster.broker_ids().find(|id| *id != source).expect("there are two");

    let _reassign = cli.spawn(&["partition", "reassign", "t", "--to", &target.to_string(), "--throttle", "100K"])?;
    let directory = cluster.node(target).data_dir().to_owned();
    wait::until("the copy has records", || segment_in(&directory, "t-0"));
    cluster.node(source).stop()?;
    fs::remove_dir_all(cluster.node(source).data_dir().join("t-0"))?;

    cluster.node(source).start()?;
    wait_for_description(&cli, 1, &format!("broker {target} has lost"));
    Ok(())
}

/// A stopped node that has copied a part of `t-0` from `a` to `b`, where its metadata is.
fn stopped_during_relocation(root: &Path) -> Result<(Broker, OttlaCli)> {
    let [a, b] = ["a", "b"].map(|disk| root.join(disk).display().to_string());
    let launcher =
        Launcher::default().setting("transaction.state.log.num.partitions", 1).setting("log.dirs", format!("{b},{a}"));
    let mut broker = launcher.setting("replica.alter.log.dirs.io.max.bytes.per.second", 100_000).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "t", "--partitions", "1", "--config", "segment.bytes=1048576"], b"")?;
    cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &a], b"")?;
    fill(&broker.bootstrap(), "transactional.id=filler")?;

    cli.run(&["partition", "relocate", "t", "--broker", "1", "--to", &b, "--no-wait"], b"")?;
    wait::until("the copy has records", || segment_in(&root.join("b"), "-future"));
    broker.stop()?;
    Ok((broker, cli))
}

fn fill(bootstrap: &str, setting: &str) -> Result<()> {
    let records = format!("{}\n", "x".repeat(999)).repeat(10_000);
    // By default, kcat gives a commit five seconds, which must also suffice to send all records.
    Kcat::new(bootstrap)
        .run(&["-P", "-t", "t", "-m", "60", "-X", "batch.num.messages=20", "-X", setting], records.as_bytes())
        .map(drop)
}

/// A first segment with records, in a directory whose name ends with `suffix`.
fn segment_in(log_dir: &Path, suffix: &str) -> Option<PathBuf> {
    let directories = fs::read_dir(log_dir).ok()?.flatten().map(|entry| entry.path());
    let mut segments = directories.filter(|path| path.to_string_lossy().ends_with(suffix)).map(|it| it.join(SEGMENT));
    segments.find(|segment| fs::metadata(segment).is_ok_and(|it| it.len() > 0))
}
