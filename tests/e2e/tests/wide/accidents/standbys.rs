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
    assert_eq!(run(&standby, "cluster resume-deletion", "")?, "deletion is not paused\n");
    Ok(())
}

#[test]
fn a_failover_without_the_source_deletes_nothing_until_the_policy_is_confirmed() -> Result<()> {
    let mut source = Launcher::default().setting("log.cleaner.enable", false).start()?;
    let policies = [("aged", "retention.ms=1"), ("compacted", "cleanup.policy=compact")];
    let topics = Vec::from_iter(policies.iter().flat_map(|(topic, _)| [topic.to_string(), format!("{topic}-witness")]));
    for (topic, policy) in topics.iter().zip(policies.iter().flat_map(|(_, policy)| [policy; 2])) {
        run(
            &source,
            &format!("topic create {topic} --partitions 1 --config {policy} --config max.compaction.lag.ms=1"),
            "",
        )?;
    }
    let standby = Launcher::default().setting("mirror.source.main.bootstrap.servers", source.bootstrap());
    let standby = standby.settings(["log.cleaner.backoff.ms=50", "log.retention.check.interval.ms=50"]).start()?;
    run(&standby, "mirror create main", "")?;
    source.kill()?;

    assert!(run(&standby, FAILOVER, "")?.contains("`ottla cluster resume-deletion`"));
    for topic in &topics {
        run(&standby, &format!("produce {topic} --key-separator :"), "k:old\nk:new")?;
    }
    let has_all = |topic: &str| run(&standby, &format!("consume {topic} --exit"), "").ok().map(|it| it == "old\nnew\n");
    let wait_for_deletion =
        |topic: &str| wait::until("the policy applies", || has_all(topic).filter(|has_all| !has_all));
    for (topic, policy) in policies {
        run(&standby, &format!("topic alter {topic} --set retention.bytes=-1"), "")?;
        run(&standby, &format!("config alter --topic {topic}-witness --set {policy} --yes"), "")?;
        wait_for_deletion(&format!("{topic}-witness"));
        assert_eq!(has_all(topic), Some(true), "{topic}");
    }

    run(&standby, "cluster describe", "")?;
    run(&standby, "config alter --topic aged --set deletion.paused.at=0", "")?;
    wait_for_description(&OttlaCli::new(standby.bootstrap()), 1, "`ottla cluster resume-deletion`");

    assert!(run(&standby, "cluster resume-deletion --yes", "")?.contains("changes: aged, compacted\n"));
    for (topic, _) in policies {
        wait_for_deletion(topic);
    }
    run(&standby, "cluster describe", "").map(drop)
}

#[test]
fn a_failover_names_a_used_group_and_keeps_the_failed_jobs_of_a_queue_without_letters() -> Result<()> {
    let small = ["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"];
    let mut source = Launcher::default().settings(small).start()?;
    run(&source, "queue create q", "")?;
    let standby =
        Launcher::default().settings(small).setting("mirror.source.main.bootstrap.servers", source.bootstrap());
    let standby = standby.start()?;
    run(&standby, "produce own", "a").and_then(|_| run(&standby, "consume own --group used --exit", ""))?;
    run(&standby, "mirror create main --topic q", "")?;
    let describe = || OttlaCli::new(standby.bootstrap()).run_to_end(&["mirror", "describe", "main"], b"").ok();
    wait::until("the queue is copied", || describe().filter(|it| it.stdout.contains("dead jobs would be dropped")));
    source.kill()?;

    let report = run(&standby, FAILOVER, "")?;
    assert!(report.contains("check theirs: group used\n"), "{report}");
    run(&standby, "config alter --group q --set share.retry.enable=false", "")?;
    run(&standby, "produce q", "job").and_then(|_| run(&standby, "queue work q --max-jobs 1 -- false", ""))?;

    let error = run(&standby, "cluster resume-deletion --yes", "").unwrap_err();
    assert!(format!("{error:#}").contains("`ottla queue create q --group q`"), "{error:#}");
    run(&standby, "queue create q --group q", "")?;
    run(&standby, "cluster resume-deletion --yes", "")?;
    wait::until("the job has its letter", || {
        run(&standby, "consume dlq.q --exit", "").ok().filter(|it| !it.is_empty())
    });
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
