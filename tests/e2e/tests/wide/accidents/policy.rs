//! A pause of deletion, and retention defaults that differ between brokers or vanish from a configuration.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, Page, wait};

/// Settings with which retention and compaction run many times within [`SEVERAL_ROUNDS`].
const EAGER: [&str; 4] = [
    "log.retention.check.interval.ms=50",
    "log.flush.offset.checkpoint.interval.ms=50",
    "log.cleaner.backoff.ms=100",
    "log.segment.delete.delay.ms=0",
];
const SEVERAL_ROUNDS: Duration = Duration::from_secs(1);

/// Two records with one key, from 1970.
const OLD_RECORDS: &[u8] = br#"{"timestamp":5,"key":"k","value":"a"}
{"timestamp":6,"key":"k","value":"b"}
"#;

#[test]
fn idle_for_six_seconds_a_broker_without_its_controller_deletes_nothing() -> Result<()> {
    let mut cluster = EAGER
        .iter()
        .filter_map(|it| it.split_once('='))
        .fold(ClusterPlan::dedicated(1, 1), |plan, (name, value)| plan.setting(name, value))
        .start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    let broker = cluster.broker_ids().next().expect("there is one");
    let controller = cluster.ids().find(|id| *id != broker).expect("there is one");
    run(&cli, "topic create old --partitions 1")?;
    cli.run(&["produce", "old"], b"first\n")?;
    run(&cli, "topic alter old --set retention.ms=5000")?;
    cli.run(&["produce", "old"], b"last\n")?;

    cluster.node(controller).pause()?;
    let has_deleted = || cluster.node(broker).stderr().contains("log_start_offset=2").then_some(());
    assert_eq!(wait::for_up_to(Duration::from_secs(6), has_deleted), None);

    cluster.node(controller).resume()?;
    cluster.node(broker).wait_for_log("log_start_offset=2");
    Ok(())
}

#[test]
fn only_users_delete_records_until_deletion_is_resumed() -> Result<()> {
    let mut broker = Launcher::default().settings(EAGER).admin()?.start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, "config alter --broker 1 --set deletion.paused=true").expect_err("it is cluster-wide");
    run(&cli, "config alter --cluster --set deletion.paused=true")?;
    create_with_old_records(&cli, "old", "")?;
    create_with_old_records(&cli, "unwanted", "")?;
    create_with_old_records(&cli, "table", "--config cleanup.policy=compact --config max.compaction.lag.ms=1")?;
    broker.stop()?;
    broker.start()?;
    broker.wait_for_log("deletion is paused");
    wait_for_description(&cli, 1, "`ottla cluster resume-deletion`");
    assert!(Page::get(broker.admin_address(), "/metrics")?.body.contains("ottla_deletion_paused 1"));

    let segment = broker.data_dir().join("unwanted-0/00000000000000000000.log");
    assert!(segment.exists());
    run(&cli, "topic delete-records unwanted --before end --yes")?;
    wait::until("the segment is deleted", || (!segment.exists()).then_some(()));

    let preview = run(&cli, "cluster resume-deletion --dry-run")?;
    let words = Vec::from_iter(preview.split_whitespace()).join(" ");
    assert!(words.contains("old keep 7 d 2 0 B table compact 0 0 B deletion is still paused"), "{preview}");
    run(&cli, "cluster resume-deletion").expect_err("nobody has confirmed");
    assert_kept(&cli, &["old", "table"]);

    run(&cli, "cluster resume-deletion --yes")?;
    wait_for_count(&cli, "old", 0);
    wait_for_count(&cli, "table", 1);
    wait_for_description(&cli, 0, "cluster");

    run(&cli, "config alter --cluster --set deletion.paused=true")?;
    run(&cli, "config alter --cluster --set deletion.paused=false")?;
    assert_eq!(run(&cli, "cluster resume-deletion")?, "deletion is not paused\n");
    Ok(())
}

#[test]
fn the_preview_warns_of_a_queue_that_has_lost_its_protection() -> Result<()> {
    let broker = Launcher::default().settings(EAGER).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, "config alter --cluster --set deletion.paused=true")?;
    create_with_old_records(&cli, "mail", "")?;
    run(&cli, "queue create mail")?;
    run(&cli, "topic alter mail --set retention.until.finished=false --set retention.ms=-1")?;

    let preview = run(&cli, "cluster resume-deletion --dry-run")?;
    assert!(preview.contains("warning: unfinished jobs of mail may be deleted"), "{preview}");
    let remedy = preview.split('`').find_map(|text| text.strip_prefix("ottla ")).expect("the warning has a command");
    run(&cli, remedy)?;
    run(&cli, "topic alter mail --set retention.ms=1000")?;

    let preview = run(&cli, "cluster resume-deletion --yes")?;
    assert!(preview.contains("topic mail keeps the unfinished jobs of only these groups: mail;"), "{preview}");
    assert_kept(&cli, &["mail"]);
    Ok(())
}

#[test]
fn a_backup_that_is_laid_over_the_directory_pauses_deletion() -> Result<()> {
    let mut broker = Launcher::default().settings(EAGER).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let backup = tempfile::tempdir()?;
    let copy = |from: &Path, to: &Path| Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status();
    run(&cli, "topic create t")?;
    broker.stop()?;
    assert!(copy(broker.data_dir(), backup.path())?.success());
    broker.start()?;
    run(&cli, "topic alter t --set retention.ms=-1")?;
    cli.run(&["produce", "later"], b"kept\n")?;
    broker.stop()?;

    assert!(copy(backup.path(), broker.data_dir())?.success());
    broker.start()?;
    wait_for_description(&cli, 1, "`ottla cluster resume-deletion`");
    wait_for_description(&cli, 1, "`ottla log stray adopt TOPIC` for later");

    run(&cli, "log stray adopt later")?;
    run(&cli, "cluster resume-deletion --yes")?;
    broker.stop()?;
    broker.start()?;
    assert_eq!(run(&cli, "cluster resume-deletion")?, "deletion is not paused\n");
    Ok(())
}

#[test]
fn a_backup_that_is_laid_over_a_crashed_node_reuses_no_offset() -> Result<()> {
    let mut broker = Launcher::default().start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let backup = tempfile::tempdir()?;
    let copy = |from: &Path, to: &Path| Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status();
    cli.run(&["produce", "t"], b"kept\n")?;
    broker.stop()?;
    assert!(copy(broker.data_dir(), backup.path())?.success());
    broker.start()?;
    cli.run(&["produce", "t"], b"lost\n")?;
    broker.kill()?;

    assert!(copy(backup.path(), broker.data_dir())?.success());
    broker.start()?;
    wait_for_description(&cli, 1, "t-0 at offsets 1 to 10000000");
    Ok(())
}

#[test]
fn a_default_of_compaction_spares_the_jobs_of_a_queue() -> Result<()> {
    let broker = Launcher::default().settings(EAGER).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    for topic in ["mail", "table"] {
        create_with_old_records(&cli, topic, "--config retention.ms=-1 --config max.compaction.lag.ms=1")?;
    }
    run(&cli, "queue create mail")?;

    run(&cli, "config alter --cluster --set log.cleanup.policy=compact")?;
    wait_for_count(&cli, "table", 1);
    assert_kept(&cli, &["mail"]);
    Ok(())
}

#[test]
fn a_retention_that_vanishes_from_the_configuration_applies_until_another_is_stated() -> Result<()> {
    let mut first = Launcher::default().settings(EAGER).setting("log.retention.hours", -1).start()?;
    let cli = OttlaCli::new(first.bootstrap());
    create_with_old_records(&cli, "t", "")?;

    let mut second = restart_with_retention(&mut first, None)?;
    second.wait_for_log("-1 is no longer configured on broker 1");
    second.stop()?;
    second.start()?;
    wait_for_description(&cli, 1, "the default log.retention.ms has vanished");
    assert_kept(&cli, &["t"]);

    let _third = restart_with_retention(&mut second, Some(168))?;
    wait_for_count(&cli, "t", 0);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn the_shorter_retention_of_a_leader_deletes_nothing_until_the_cluster_has_a_value() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).setting("log.retention.hours", -1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    create_with_old_records(&cli, "t", "--replication-factor 3")?;
    let leader = cluster.leader("t", 0);

    let _changed = restart_with_retention(cluster.node(leader), Some(1))?;
    wait::until("the changed broker leads", || run(&cli, "partition elect-leader t").ok());
    wait::until("its leadership is known", || (cluster.leader("t", 0) == leader).then_some(()));
    wait_for_description(&cli, 1, "the default log.retention.ms differs between brokers");
    assert_kept(&cli, &["t"]);

    run(&cli, "config alter --cluster --set log.retention.ms=3600000")?;
    wait_for_count(&cli, "t", 0);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn the_dynamic_retention_of_a_broker_outlasts_it_until_the_cluster_has_a_value() -> Result<()> {
    let eager = EAGER.iter().filter_map(|line| line.split_once('='));
    let plan = eager.fold(ClusterPlan::dedicated(2, 1), |plan, (name, value)| plan.setting(name, value));
    let mut cluster = plan.setting("log.retention.hours", 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    let [staying, leaving] = Vec::from_iter(cluster.broker_ids())[..] else { panic!("two brokers") };
    run(&cli, &format!("config alter --broker {leaving} --set log.retention.ms=-1"))?;
    wait_for_description(&cli, 1, &format!("`ottla config alter --broker {leaving} --delete log.retention.ms`"));
    cluster.node(leaving).stop()?;
    create_with_old_records(&cli, "t", "--replication-factor 1")?;

    wait::until("the broker is unregistered", || run(&cli, &format!("broker unregister {leaving}")).ok());
    wait_for_description(&cli, 1, "-1 from an unregistered broker");
    assert_kept(&cli, &["t"]);

    run(&cli, &format!("config alter --broker {staying} --set log.retention.ms=-1"))?;
    run(&cli, "config alter --cluster --set log.retention.ms=3600000")?;
    run(&cli, &format!("config alter --broker {staying} --delete log.retention.ms"))?;
    wait_for_count(&cli, "t", 0);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

/// Stops `broker`, and starts a process on its data that has another `log.retention.hours`, or none.
fn restart_with_retention(broker: &mut Broker, hours: Option<i32>) -> Result<Broker> {
    broker.stop()?;
    let mut settings = broker.overrides();
    settings.retain(|word| word != "--override" && !word.starts_with("log.retention.hours="));
    settings.extend(hours.map(|hours| format!("log.retention.hours={hours}")));
    Launcher::default().listen_at(broker.address()).settings(settings).settings(EAGER).start()
}

fn run(cli: &OttlaCli, command: &str) -> Result<String> {
    cli.run(&Vec::from_iter(command.split_whitespace()), b"")
}

fn create_with_old_records(cli: &OttlaCli, topic: &str, options: &str) -> Result<()> {
    run(cli, &format!("topic create {topic} --partitions 1 {options}"))?;
    cli.run(&["produce", topic, "--from-json"], OLD_RECORDS).map(drop)
}

fn count(cli: &OttlaCli, topic: &str) -> Option<usize> {
    Some(run(cli, &format!("consume {topic} --from beginning --exit")).ok()?.lines().count())
}

#[track_caller]
fn assert_kept(cli: &OttlaCli, topics: &[&str]) {
    assert_eq!(wait::observe(SEVERAL_ROUNDS, || topics.iter().find(|topic| count(cli, topic) != Some(2))), None);
}

#[track_caller]
fn wait_for_count(cli: &OttlaCli, topic: &str, expected: usize) {
    wait::until(&format!("{topic} has {expected} records"), || count(cli, topic).filter(|count| *count == expected));
}

#[track_caller]
fn wait_for_description(cli: &OttlaCli, code: i32, text: &str) {
    let describe = || cli.run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}
