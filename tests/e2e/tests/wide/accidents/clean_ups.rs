//! Clean-ups that remove the evidence of a loss (empty files, temporary files, checkpoints, settings), or link duplicates.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli};

use super::losses::wait_for_description;
use super::state::{register, run};

const CONSUME: &str = "consume t --from beginning --exit";

/// The settings of a topic with a segment for each record.
const SEGMENTED: &str = "--partitions 1 --config segment.ms=1";

const REMOVE_EMPTY_FILES: &str = "find . -type f -empty -delete";
const REMOVE_FIRST_SEGMENT: &str = "find . -path '*/t-0/00000000000000000000.*' -delete";

fn shell(directory: &Path, commands: &[&str]) -> Result<()> {
    let script = commands.join(" && ");
    ensure!(Command::new("sh").args(["-c", &script]).current_dir(directory).status()?.success(), "{script}");
    Ok(())
}

#[test]
fn a_replica_that_has_lost_its_head_and_every_note_of_its_log_start_is_repaired() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    let run = |command: &str, input: &str| cli.run(&Vec::from_iter(command.split(' ')), input.as_bytes());
    run(&format!("topic create t {SEGMENTED} --replication-factor 3"), "")?;
    ["a", "b", "c"].iter().try_for_each(|record| run("produce t", record).map(drop))?;

    let first = cluster.leader("t", 0);
    for notes in ["rm *-checkpoint", "rm *-checkpoint manifest.?"] {
        cluster.node(first).stop()?;
        shell(cluster.node(first).data_dir(), &[REMOVE_EMPTY_FILES, REMOVE_FIRST_SEGMENT, notes])?;
        cluster.node(first).start()?;
        cluster.wait_until_in_sync("t");

        run("partition elect-leader t", "")?;
        assert_eq!(cluster.leader("t", 0), first);
        assert_eq!(run(CONSUME, "")?, "a\nb\nc\n", "{notes}");
    }
    Ok(())
}

#[test]
fn a_sole_replica_reports_its_lost_head_without_its_marker_and_its_checkpoint() -> Result<()> {
    for accident in ["rm a/*-checkpoint", "rm a/*-checkpoint a/manifest.?", "mv a/t-0 b"] {
        let disks = tempfile::tempdir()?;
        let [a, b] = ["a", "b"].map(|name| disks.path().join(name).display().to_string());
        let mut broker = Launcher::default().setting("log.dirs", format!("{a},{b}")).start()?;
        run(&broker, &format!("topic create t {SEGMENTED}"), "")?;
        run(&broker, &format!("partition relocate t --broker 1 --to {a}"), "")?;
        ["a", "b"].iter().try_for_each(|record| run(&broker, "produce t", record).map(drop))?;

        broker.stop()?;
        shell(disks.path(), &[REMOVE_EMPTY_FILES, REMOVE_FIRST_SEGMENT, accident])?;
        broker.start()?;
        wait_for_description(&OttlaCli::new(broker.bootstrap()), 1, "t-0 at offsets 0 to 0");
    }
    Ok(())
}

#[test]
fn an_older_partition_is_reported_without_checkpoints_and_temporary_files() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "produce t", "a")?;
    broker.stop()?;
    shell(broker.data_dir(), &["cp -a t-0 ../backup"])?;
    broker.start()?;
    run(&broker, "produce t", "b\nc")?;

    broker.stop()?;
    shell(broker.data_dir(), &["rm -r t-0 *-checkpoint", "mv ../backup t-0", "find . -name '*.tmp' -delete"])?;
    broker.start()?;
    wait_for_description(&OttlaCli::new(broker.bootstrap()), 1, "t-0 at offsets 1 to 2");
    Ok(())
}

#[test]
fn an_older_checkpoint_hides_no_record_of_a_recreated_topic_without_temporary_files() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "produce t", "old")?;
    run(&broker, "topic delete-records t --before 1 --yes", "")?;
    shell(broker.data_dir(), &["cp log-start-offset-checkpoint .."])?;
    run(&broker, "topic delete t --yes", "")?;
    run(&broker, "produce t", "a\nb")?;

    broker.stop()?;
    shell(broker.data_dir(), &["mv ../log-start-offset-checkpoint .", "find . -name '*.tmp' -delete"])?;
    broker.start()?;
    assert_eq!(run(&broker, CONSUME, "")?, "a\nb\n");
    Ok(())
}

#[test]
fn segments_that_a_duplicate_finder_has_linked_keep_their_own_records() -> Result<()> {
    for (link, is_running) in [("ln -f", false), ("ln -fsr", false), ("ln -f", true)] {
        let mut broker = Broker::start_default()?;
        run(&broker, "topic create t --partitions 1", "")?;
        run(&broker, "topic create u --partitions 1", "")?;
        if !is_running {
            broker.stop()?;
        }
        shell(broker.data_dir(), &[&format!("{link} t-0/*.log u-0/")])?;
        if !is_running {
            broker.start()?;
        }

        run(&broker, "produce t", "a")?;
        run(&broker, "produce u", "b")?;
        broker.stop()?;
        broker.start()?;
        assert_eq!(run(&broker, CONSUME, "")?, "a\n", "{link}");
        assert_eq!(run(&broker, "consume u --from beginning --exit", "")?, "b\n", "{link}");
    }
    Ok(())
}

#[test]
fn a_segment_that_is_renamed_like_a_leftover_can_be_put_back() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, &format!("topic create t {SEGMENTED}"), "")?;
    ["a", "b", "c", "d"].iter().try_for_each(|record| run(&broker, "produce t", record).map(drop))?;
    let names = ["tmp", "deleted", "cleaned"].iter().zip(0..).map(|(suffix, at)| (format!("t-0/{at:020}.log"), suffix));

    broker.stop()?;
    names.clone().try_for_each(|(name, suffix)| shell(broker.data_dir(), &[&format!("mv {name} {name}.{suffix}")]))?;
    for _ in 0..2 {
        broker.start()?;
        assert_eq!(run(&broker, CONSUME, "")?, "d\n");
        broker.stop()?;
    }

    names.clone().try_for_each(|(name, suffix)| shell(broker.data_dir(), &[&format!("mv {name}.{suffix} {name}")]))?;
    broker.start()?;
    assert_eq!(run(&broker, CONSUME, "")?, "a\nb\nc\nd\n");
    Ok(())
}

#[test]
fn the_setting_with_the_next_schema_id_cannot_be_deleted() -> Result<()> {
    let broker = Broker::start_default()?;
    let delete = || run(&broker, "config alter --cluster --delete schema.registry.id.min", "");
    delete()?;

    register(&broker, "debit")?;
    let error = format!("{:#}", delete().expect_err("it is above an id now"));
    assert!(error.contains("cannot be deleted"), "{error}");
    Ok(())
}
