//! Corrupt and lost internal topics on a single node.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;

use anyhow::{Context, Result};
use testkit::{Broker, Launcher, OttlaCli, wait};

#[test]
fn a_corrupt_committed_offset_is_not_served_and_a_salvage_returns_to_the_one_before() -> Result<()> {
    let mut broker = Launcher::default().setting("offsets.topic.num.partitions", 1).start()?;
    let records = String::from_iter((0..1000).map(|number| format!("{number}\n")));
    run(&broker, "produce t --partition 0", &records)?;
    run(&broker, "consume t --group g --from beginning --max-messages 100", "")?;
    run(&broker, "consume t --group g --max-messages 200", "")?;
    corrupt(&mut broker, "__consumer_offsets-0", &300_i64.to_be_bytes())?;
    salvage(&mut broker, "__consumer_offsets-0")?;
    run(&broker, "group describe g", "")?;
    assert_eq!(run(&broker, "consume t --group g --max-messages 1", "")?, "100\n");
    Ok(())
}

#[test]
fn a_corrupt_schema_is_not_served_and_an_import_restores_it() -> Result<()> {
    let mut broker = Broker::start_default()?;
    assert_eq!([register(&broker, "credit")?, register(&broker, "debit")?], [1, 2]);
    let export = run(&broker, "schema export", "")?;
    corrupt(&mut broker, "__schemas-0", b"debit")?;
    run(&broker, "schema get credit --timeout 1", "").expect_err("the registry is not loaded");
    salvage(&mut broker, "__schemas-0")?;
    assert!(register(&broker, "other")? > 2);
    run(&broker, "schema import -", &export)?;
    assert_eq!([register(&broker, "credit")?, register(&broker, "debit")?], [1, 2]);
    Ok(())
}

#[test]
fn no_schema_id_is_issued_twice_however_often_the_registry_is_lost() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let mut last_id = register(&broker, "first")?;
    for name in ["second", "third"] {
        broker.stop()?;
        fs::remove_dir_all(broker.data_dir().join("__schemas-0"))?;
        broker.start()?;
        run(&broker, "partition acknowledge-loss __schemas", "")?;
        let id = register(&broker, name)?;
        assert!(id > last_id, "{id}");
        last_id = id;
    }
    Ok(())
}

#[test]
fn a_registry_on_a_lost_disk_is_deleted_and_imported_when_the_disk_returns() -> Result<()> {
    let disks = tempfile::tempdir()?;
    let mut broker = Launcher::default().setting("log.dirs", format!("{0}/a,{0}/b", disks.path().display())).start()?;
    run(&broker, "topic create first --partitions 1", "")?;
    assert_eq!(register(&broker, "credit")?, 1);
    broker.stop()?;
    fs::rename(disks.path().join("b"), disks.path().join("lost"))?;
    broker.start()?;

    wait_for_description(&broker, 1, "(__schemas-0) is offline");
    run(&broker, "topic delete __schemas --yes", "")?;

    assert!(register(&broker, "other")? > 1);

    let data = disks.path().join("temporary");
    fs::create_dir(&data)?;
    fs::write(data.join(".start_counter"), "1\n")?;
    fs::rename(disks.path().join("lost/__schemas-0"), data.join("__schemas-0"))?;
    let log_dirs = format!("log.dirs={}", data.display());
    OttlaCli::offline().run(&["quorum", "rebuild", "--single-node", "--yes", "--override", &log_dirs], b"")?;
    let export = run(&Launcher::default().data_dir(&data).start()?, "schema export", "")?;

    run(&broker, "schema import -", &export)?;
    assert_eq!(register(&broker, "credit")?, 1);
    wait_for_description(&broker, 0, "cluster");
    Ok(())
}

#[test]
fn a_queue_whose_group_is_lost_keeps_its_topic_and_its_progress() -> Result<()> {
    let mut broker = Launcher::default().setting("offsets.topic.num.partitions", 1).start()?;
    run(&broker, "queue create t --partitions 1", "")?;
    run(&broker, "queue create t --group audit", "")?;
    run(&broker, "produce t", "first\nsecond\n")?;
    run(&broker, "queue work t --group audit --max-jobs 1 -- cat", "")?;
    broker.stop()?;
    fs::remove_dir_all(broker.data_dir().join("__consumer_offsets-0"))?;
    broker.start()?;
    wait_for_description(&broker, 1, "`ottla partition acknowledge-loss __consumer_offsets`");
    run(&broker, "partition acknowledge-loss __consumer_offsets", "")?;

    assert!(run(&broker, "queue delete t --yes", "")?.contains("group audit uses it"));

    run(&broker, "queue create t --group audit", "")?;
    assert!(run(&broker, "queue list", "")?.contains("audit"));
    assert!(run(&broker, "queue work t --group audit --max-jobs 1 -- cat", "")?.contains("second"));
    assert!(
        run(&broker, "queue delete t --group audit --yes", "")?.contains("deleted topic t\n"),
        "the first queue is gone"
    );
    Ok(())
}

#[test]
fn lost_state_of_queues_pauses_deletion_until_an_operator_resumes_it() -> Result<()> {
    let mut broker = Launcher::default().setting("share.coordinator.state.topic.num.partitions", 1).start()?;
    run(&broker, "queue create t --partitions 1", "")?;
    run(&broker, "produce t", "first\nsecond\n")?;
    run(&broker, "queue work t --max-jobs 1 -- cat", "")?;
    broker.stop()?;
    fs::remove_dir_all(broker.data_dir().join("__queue_state-0"))?;

    broker.start()?;
    assert!(run(&broker, "queue work t --max-jobs 1 -- cat", "")?.contains("first"));
    broker.wait_for_log("deletion-paused");

    run(&broker, "partition acknowledge-loss __queue_state", "")?;
    run(&broker, "cluster resume-deletion --yes", "")?;
    wait::until("the cluster is healthy", || run(&broker, "cluster describe", "").ok());
    Ok(())
}

#[test]
fn a_queue_stops_at_a_corrupt_job_until_its_partition_is_salvaged() -> Result<()> {
    let mut broker = Broker::start_default()?;
    run(&broker, "queue create t --partitions 1", "")?;
    for job in ["first\n", "second\n", "third\n"] {
        run(&broker, "produce t", job)?;
    }
    corrupt(&mut broker, "t-0", b"second")?;
    let work = |broker: &Broker| run(broker, "queue work t --max-jobs 1 -- cat", "");
    assert!(work(&broker)?.contains("first"));
    run(&broker, "queue job t:0:1 --timeout 1", "").expect_err("the job is corrupt");
    salvage(&mut broker, "t-0")?;
    assert!(work(&broker)?.contains("third"));
    Ok(())
}

#[test]
fn skipped_jobs_that_are_put_back_are_kept_and_reported_and_run_after_a_reset() -> Result<()> {
    let mut broker = Launcher::default().setting("log.retention.check.interval.ms", 100).start()?;
    let work = |broker: &Broker, queue| run(broker, &format!("queue work {queue} --max-jobs 1 -- cat"), "");
    let wait_until_empty = |broker: &Broker, topic| {
        let consume = format!("consume {topic} --from beginning --exit");
        wait::until("retention", || run(broker, &consume, "").ok().filter(String::is_empty));
    };
    for queue in ["t", "intact"] {
        run(&broker, &format!("queue create {queue} --partitions 1"), "")?;
        run(&broker, &format!("topic alter {queue} --set retention.ms=1"), "")?;
        run(&broker, &format!("produce {queue}"), "first\n")?;
    }
    broker.stop()?;
    let segment = broker.data_dir().join("t-0/00000000000000000000.log");
    let bytes = fs::read(&segment)?;
    fs::remove_file(&segment)?;

    broker.start()?;
    run(&broker, "produce t", "second\n")?;
    assert!(work(&broker, "t")?.contains("second"));
    work(&broker, "intact")?;
    wait_until_empty(&broker, "intact");
    broker.stop()?;
    fs::write(&segment, bytes)?;
    broker.start()?;
    broker.kill()?;
    broker.start()?;
    wait_for_description(&broker, 1, "ottla group reset-offsets");

    run(&broker, "group reset-offsets t --topic t:0 --to 0 --execute", "")?;
    run(&broker, "partition acknowledge-loss t", "")?;
    assert!(work(&broker, "t")?.contains("first"));
    assert!(work(&broker, "t")?.contains("second"));
    wait_for_description(&broker, 0, "cluster");
    wait_until_empty(&broker, "t");
    Ok(())
}

pub(super) fn run(broker: &Broker, command: &str, input: &str) -> Result<String> {
    OttlaCli::new(broker.bootstrap()).run(&Vec::from_iter(command.split(' ')), input.as_bytes())
}

/// Registers a schema under the subject `name`, and returns its id.
pub(super) fn register(broker: &Broker, name: &str) -> Result<i64> {
    let schema = format!(r#"{{"type":"record","name":"R","fields":[{{"name":"{name}","type":"int"}}]}}"#);
    let output = run(broker, &format!("schema register {name} - --format avro --json"), &schema)?;
    serde_json::from_str::<serde_json::Value>(&output)?["id"].as_i64().context(output)
}

/// Restarts the node with a flipped bit in each occurrence of `needle`.
fn corrupt(broker: &mut Broker, partition: &str, needle: &[u8]) -> Result<()> {
    broker.stop()?;
    let segment = broker.data_dir().join(partition).join("00000000000000000000.log");
    let mut bytes = fs::read(&segment)?;
    while let Some(position) = bytes.windows(needle.len()).position(|window| window == needle) {
        bytes[position + needle.len() - 2] ^= 2;
    }
    fs::write(&segment, bytes)?;
    broker.start()
}

/// Follows the advice of `cluster describe`, and then that of the salvage, until the cluster is healthy.
fn salvage(broker: &mut Broker, partition: &str) -> Result<()> {
    wait_for_description(broker, 1, "ottla log salvage");
    let arguments = [["log", "salvage", partition].map(String::from).to_vec(), broker.overrides()].concat();
    let salvage = |flag: &str| OttlaCli::offline().run(&[&arguments[..], &[flag.to_owned()]].concat(), b"");
    salvage("--yes").expect_err("the node is running");
    broker.kill()?;
    assert!(salvage("--dry-run")?.contains("has lost offsets"));
    let advice = salvage("--yes")?;
    assert!(salvage("--yes")?.contains("no corrupt batches"));

    broker.start()?;
    wait_for_description(broker, 1, "acknowledge-loss");
    let advised = |start| advice.split('`').filter_map(|it| it.strip_prefix("ottla ")).find(|it| it.starts_with(start));
    run(broker, advised("partition").context("no acknowledgement")?, "")?;
    let deletion = advised("log stray").context("no stray")?.splitn(4, ' ').chain(["--yes"]);
    OttlaCli::offline().run(&Vec::from_iter(deletion), b"")?;
    wait_for_description(broker, 0, "cluster");
    Ok(())
}

#[track_caller]
pub(super) fn wait_for_description(broker: &Broker, code: i32, text: &str) {
    let describe = || OttlaCli::new(broker.bootstrap()).run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}
