//! The standby of a mirror has an accident, or has outdated settings.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;

use anyhow::Result;
use testkit::{Broker, Kcat, Launcher, OttlaCli, wait};

use super::losses::wait_for_description;
use super::rollback::{Backup, recover};
use super::state::run;
use super::sync::rebuild;

const QUORUM: &str = "__cluster_metadata-0";
const FAILOVER: &str = "mirror failover main --yes";

#[test]
fn a_failover_reports_a_lost_copy_and_its_group_skips_nothing() -> Result<()> {
    let mut standby = orphaned_standby()?;
    standby.stop()?;
    fs::remove_dir_all(standby.data_dir().join("t-0"))?;
    // The second start no longer finds the old end in the checkpoints.
    standby.start().and_then(|()| standby.stop())?;
    standby.start()?;

    run(&standby, FAILOVER, "")?;
    wait_for_description(&OttlaCli::new(standby.bootstrap()), 1, "t-0 at offsets 0 to ");
    assert_group_reads_new_records(&standby)
}

#[test]
fn a_repeated_failover_reports_the_lost_records_of_clients() -> Result<()> {
    let mut standby = orphaned_standby()?;
    let backups = [Backup::of(&standby, QUORUM)?, Backup::of(&standby, "t-0")?];
    run(&standby, FAILOVER, "")?;
    assert_group_reads_new_records(&standby)?;
    standby.stop()?;
    backups.iter().try_for_each(Backup::restore)?;
    recover(&standby)?;
    standby.start()?;

    run(&standby, FAILOVER, "")?;
    wait_for_description(&OttlaCli::new(standby.bootstrap()), 1, "t-0 at offsets 3 to ");
    assert_group_reads_new_records(&standby)
}

#[test]
fn a_standby_with_copied_state_is_rebuilt() -> Result<()> {
    let mut standby = orphaned_standby()?;
    standby.stop()?;
    fs::remove_dir_all(standby.data_dir().join(QUORUM))?;
    let report = rebuild(&standby, &[])?;
    assert!(!report.contains("q-1"), "{report}");

    standby.start()?;
    run(&standby, "topic alter q --partitions 2", "")?;
    run(&standby, "schema config --mode READWRITE", "")?;
    assert_group_reads_new_records(&standby)
}

#[test]
fn a_copy_is_not_compacted_by_a_policy_that_its_source_has_ended() -> Result<()> {
    let source = Broker::start_default()?;
    let configs = "--partitions 1 --config cleanup.policy=compact --config max.compaction.lag.ms=1";
    ["ended", "witness"]
        .iter()
        .try_for_each(|it| run(&source, &format!("topic create {it} {configs}"), "").map(drop))?;
    let standby = Launcher::default().setting("mirror.source.main.bootstrap.servers", source.bootstrap());
    let standby = standby.setting("log.cleaner.backoff.ms", 50).start()?;
    run(&standby, "mirror create main", "")?;

    let overwrite =
        |topic, value| run(&source, &format!("produce {topic} --key-separator :"), &format!("k:old\nk:{value}"));
    let copied = |topic| run(&standby, &format!("consume {topic} --from beginning --exit"), "").unwrap_or_default();
    let wait_for_cleaner = |value| {
        overwrite("witness", value)
            .map(|_| wait::until("it is compacted", || (copied("witness") == value).then_some(())))
    };
    wait_for_cleaner("first\n")?;
    run(&source, "topic alter ended --set cleanup.policy=delete", "")?;
    overwrite("ended", "new\n")?;
    wait_for_cleaner("second\n")?;

    run(&standby, FAILOVER, "")?;
    assert_eq!(copied("ended"), "old\nnew\n");
    assert!(!run(&standby, "topic describe ended --json", "")?.contains(r#""compact""#));
    Ok(())
}

/// It has the queue `q`, and three records in `t` that the group `g` has read.
fn orphaned_standby() -> Result<Broker> {
    let small = ["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"];
    let source = Launcher::default().settings(small).start()?;
    run(&source, "produce t --partition 0", "a\nb\nc\n")?;
    run(&source, "consume t --group g --from beginning --exit", "")?;
    run(&source, "queue create q", "")?;

    let standby =
        Launcher::default().settings(small).setting("mirror.source.main.bootstrap.servers", source.bootstrap());
    let standby = standby.start()?;
    run(&standby, "mirror create main --schemas", "")?;
    let shows = |command, text| run(&standby, command, "").is_ok_and(|it| it.replace(' ', "").contains(text));
    wait::until("the group is copied", || shows("group describe g --json", r#""committed_offset":3"#).then_some(()));
    wait::until("the queue is copied", || shows("queue list --json", r#""q""#).then_some(()));
    Ok(standby)
}

fn assert_group_reads_new_records(node: &Broker) -> Result<()> {
    let records = "1\n2\n3\n4\n5\n";
    run(node, "produce t --partition 0", records)?;
    assert_eq!(Kcat::new(node.bootstrap()).run_text(&["-G", "g", "-eq", "t"], b"")?, records);
    Ok(())
}
