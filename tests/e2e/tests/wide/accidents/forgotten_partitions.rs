//! A recovery or a deletion takes a partition from its groups, queues or Redis streams. None of them may skip its new records.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;

use anyhow::Result;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{GroupId, OffsetFetchRequest};
use testkit::requests::topic_name;
use testkit::{Broker, Kcat, Launcher, OttlaCli, wait};

use super::losses::wait_for_description;
use super::rollback::{Backup, recover};
use super::sync::{on_two_disks, rebuild};
use crate::queues::support::ottla;

const QUORUM: &str = "__cluster_metadata-0";
const WORK: &str = "queue work q --max-jobs 1 -- cat";

#[test]
fn a_rebuild_reports_a_partition_that_only_a_queue_or_a_stream_names() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut node = small(on_two_disks(root.path())).setting("log.segment.delete.delay.ms", 0).redis()?.start()?;
    run(&node, "queue create q --partitions 2", "")?;
    run(&node, "produce q --partition 1", "old")?;
    run(&node, WORK, "")?;
    run(&node, "topic create s --partitions 2", "")?;
    node.redis_client()?.run("XGROUP CREATE s#1 g 0")?;

    let kept = ["__consumer_offsets", "__queue_state", "q --partition 0", "s --partition 0"].map(|it| (it, "b"));
    for (partitions, disk) in kept.into_iter().chain([("q --partition 1", "a"), ("s --partition 1", "a")]) {
        run(&node, &format!("partition relocate {partitions} --broker 1 --to {}/{disk}", root.path().display()), "")?;
    }
    node.stop()?;
    fs::remove_dir_all(root.path().join("a"))?;

    let report = rebuild(&node, &["--allow-empty-log-dirs"])?;
    assert!(report.contains("are gone: q-1, s-1\n"), "{report}");
    node.start()?;
    run(&node, "produce q --partition 1", "new")?;
    assert!(run(&node, WORK, "")?.contains("new"));
    Ok(())
}

#[test]
fn a_forgotten_partition_is_adopted_instead_of_added_again() -> Result<()> {
    let mut node = small(Launcher::default()).start()?;
    run(&node, "queue create q --partitions 1", "")?;
    run(&node, "topic create t --partitions 1", "")?;
    let metadata = Backup::of(&node, QUORUM)?;
    let readers = [("q", WORK), ("t", "consume t --group g --max-messages 1")];
    for (topic, read) in readers {
        run(&node, &format!("topic alter {topic} --partitions 2"), "")?;
        run(&node, &format!("produce {topic} --partition 1"), "old")?;
        run(&node, read, "")?;
    }
    roll_back(&mut node, &metadata)?;

    for (topic, read) in readers {
        let advice = format!("`ottla log stray adopt {topic}`");
        let grow = |count| run(&node, &format!("topic alter {topic} --partitions {count}"), "");
        assert!(format!("{:#}", grow(2).unwrap_err()).contains(&advice));

        fs::remove_dir_all(stray_of(&node, &format!("{topic}-1"))?)?;
        assert!(format!("{:#}", grow(2).unwrap_err()).contains(&advice), "its readers are the only trace");
        let preview = || run(&node, "cluster resume-deletion --dry-run", "").ok();
        wait::until("the preview warns", || preview().filter(|it| it.contains(&advice)));

        run(&node, &format!("log stray adopt {topic}"), "")?;
        wait_for_description(&OttlaCli::new(node.bootstrap()), 1, &format!("{topic}-1 at offsets 0 to "));
        run(&node, &format!("produce {topic} --partition 1"), "new")?;
        assert!(run(&node, read, "")?.contains("new"));
        grow(3)?;
    }
    Ok(())
}

#[test]
fn a_copy_that_ends_before_a_queue_or_a_stream_reports_a_loss() -> Result<()> {
    let mut node = small(Launcher::default()).redis()?.start()?;
    let metadata = Backup::of(&node, QUORUM)?;
    run(&node, "queue create q --partitions 1", "")?;
    node.redis_client()?.run("XGROUP CREATE s g 0 MKSTREAM")?;
    let add_and_read = || {
        run(&node, "produce q", "job").and_then(|_| run(&node, WORK, ""))?;
        let mut redis = node.redis_client()?;
        redis.run("XADD s * k v").and_then(|_| redis.run("XREADGROUP GROUP g c STREAMS s >"))
    };
    add_and_read()?;
    let short_copies = [("q", Backup::of(&node, "q-0")?), ("s", Backup::of(&node, "s-0")?)];
    add_and_read()?;
    roll_back(&mut node, &metadata)?;

    for internal in ["__consumer_offsets", "__queue_state"] {
        let error = run(&node, "log stray adopt q", "").unwrap_err();
        assert!(format!("{error:#}").contains(&format!("`ottla log stray adopt {internal}` first")), "{error:#}");
        run(&node, &format!("log stray adopt {internal}"), "")?;
    }
    for (topic, copy) in short_copies {
        let partition = format!("{topic}-0");
        let stray = stray_of(&node, &partition)?;
        fs::remove_dir_all(&stray)?;
        copy.restore()?;
        fs::rename(node.data_dir().join(&partition), stray)?;

        run(&node, &format!("log stray adopt {topic}"), "")?;
        wait_for_description(&OttlaCli::new(node.bootstrap()), 1, &format!("{partition} at offsets 1 to "));
    }
    Ok(())
}

#[test]
fn a_queue_that_has_lost_its_settings_neither_skips_nor_drops_a_job() -> Result<()> {
    let mut node = small(Launcher::default()).start()?;
    run(&node, "queue create other", "")?;
    let metadata = Backup::of(&node, QUORUM)?;
    run(&node, "queue create q", "")?;
    roll_back(&mut node, &metadata)?;

    // The application goes on, and so has the topic created again.
    Kcat::new(node.bootstrap()).run(&["-P", "-t", "q", "-p", "0"], b"job\n")?;
    run(&node, "queue work q --max-jobs 5 -- false", "")?;
    let preview = run(&node, "cluster resume-deletion --dry-run", "")?;
    assert!(preview.contains("get no dead letter: to keep them, run `ottla queue create q --group q`"), "{preview}");

    for remedy in ["log stray adopt dlq.q", "queue create q --group q"] {
        let error = run(&node, "cluster resume-deletion --yes", "").unwrap_err();
        assert!(format!("{error:#}").contains("`ottla queue create q --group q`"), "{error:#}");
        run(&node, remedy, "")?;
    }
    run(&node, "cluster resume-deletion --yes", "")?;
    wait::until("the job has its letter", || run(&node, "consume dlq.q --exit", "").ok().filter(|it| !it.is_empty()));
    Ok(())
}

#[test]
fn a_lost_dead_letter_topic_of_any_name_holds_up_the_end_of_the_pause() -> Result<()> {
    let mut node = small(Launcher::default()).start()?;
    run(&node, "queue create other", "")?;
    let metadata = Backup::of(&node, QUORUM)?;
    run(&node, "queue create q --dead-letter-topic dlq.other", "")?;
    roll_back(&mut node, &metadata)?;
    run(&node, "log stray adopt q", "")?;

    let error = run(&node, "cluster resume-deletion --yes", "").unwrap_err();
    assert!(format!("{error:#}").contains("`ottla queue create q --group q`"), "{error:#}");
    Ok(())
}

#[test]
fn a_deleted_topic_that_is_adopted_from_a_backup_reuses_no_offset() -> Result<()> {
    let mut node = Broker::start_default()?;
    run(&node, "produce t --partition 0", "a")?;
    let backup = Backup::of(&node, "t-0")?;
    run(&node, "produce t --partition 0", "b")?;
    run(&node, "topic delete t", "")?;
    node.stop()?;
    backup.restore()?;
    node.start()?;

    wait::until("it is adopted", || run(&node, "log stray adopt t", "").ok());
    wait_for_description(&OttlaCli::new(node.bootstrap()), 1, "t-0 at offsets 1 to ");
    run(&node, "produce t --partition 0", "c")?;
    assert_eq!(Kcat::new(node.bootstrap()).run_text(&["-Ce", "-t", "t", "-f", "%o=%s "], b"")?, "0=a 100000001=c ");
    Ok(())
}

#[test]
fn the_new_topic_of_a_queue_keeps_its_jobs_or_is_warned_of() -> Result<()> {
    let node = small(Launcher::default()).start()?;
    let warns = || {
        Kcat::new(node.bootstrap()).run(&["-P", "-t", "q"], b"job\n")?;
        let worked = OttlaCli::new(node.bootstrap()).run_to_end(&Vec::from_iter(WORK.split(' ')), b"")?;
        assert!(worked.stdout.contains("job"), "{}", worked.stderr);
        anyhow::Ok(worked.stderr.contains("run `ottla queue create q`"))
    };
    run(&node, "queue create q", "")?;
    run(&node, "topic delete q", "")?;
    assert!(!warns()?);
    assert!(run(&node, "topic describe q", "")?.contains("retention.until.finished"));

    run(&node, "topic delete q", "")?;
    run(&node, "topic create q", "")?;
    assert!(warns()?);
    run(&node, "queue create q", "")?;
    assert!(!warns()?);
    Ok(())
}

#[test]
fn a_rebuild_lets_neither_a_lost_queue_nor_an_empty_stream_skip_new_records() -> Result<()> {
    let mut node = small(Launcher::default()).redis()?.start()?;
    run(&node, "queue create q", "")?;
    run(&node, "produce q", "old")?;
    node.redis_client()?.run("XGROUP CREATE s g 0 MKSTREAM")?;
    node.stop()?;
    [QUORUM, "q-0"].iter().try_for_each(|lost| fs::remove_dir_all(node.data_dir().join(lost)))?;
    rebuild(&node, &[])?;
    node.start()?;

    let preview = wait::until("deletion is resumed", || run(&node, "cluster resume-deletion --yes --force", "").ok());
    assert!(preview.contains("share group q has no queue"), "{preview}");
    run(&node, "produce q", "new")?;
    assert!(run(&node, WORK, "")?.contains("new"));
    assert!(run(&node, "topic describe s", "")?.contains("LogAppendTime"));
    Ok(())
}

#[test]
fn a_group_whose_offsets_are_newer_than_the_backup_skips_no_new_record() -> Result<()> {
    let mut node = small(Launcher::default()).start()?;
    let add_and_read =
        || run(&node, "produce t --partition 0", "a").and_then(|_| run(&node, "consume t --group g --exit", ""));
    add_and_read()?;
    let backup = Backup::of(&node, "")?;
    add_and_read()?;
    let newer_offsets = Backup::of(&node, "__consumer_offsets-0")?;
    node.kill()?;
    backup.restore().and_then(|()| newer_offsets.restore())?;

    let node = small(Launcher::default()).setting("restored.from.backup", true).data_dir(node.data_dir()).start()?;
    for records in ["b\nc\n", "d\n"] {
        run(&node, "produce t --partition 0", records)?;
        assert_eq!(Kcat::new(node.bootstrap()).run_text(&["-G", "g", "-eq", "t"], b"")?, records);
    }
    Ok(())
}

#[test]
fn a_group_that_is_idle_through_several_recoveries_neither_skips_nor_repeats() -> Result<()> {
    let root = tempfile::tempdir()?;
    let launcher = || small(Launcher::default()).data_dir(root.path());
    let add = |node: &Broker, records| run(node, "produce t --partition 0", records);
    let read = |node: &Broker| run(node, "consume t --group g --exit", "");

    // In the second round, the epochs have been skipped before.
    let mut node = launcher().start()?;
    for _ in 0..2 {
        add(&node, "kept").and_then(|_| read(&node))?;
        let backup = Backup::of(&node, "")?;
        add(&node, "lost")?;
        assert_eq!(read(&node)?, "lost\n");
        let newer_offsets = Backup::of(&node, "__consumer_offsets-0")?;
        node.kill()?;
        backup.restore().and_then(|()| newer_offsets.restore())?;

        node = launcher().setting("restored.from.backup", true).start()?;
        add(&node, "a\nb")?;
        node.stop().and_then(|()| recover(&node))?;
        node = launcher().start()?;
        add(&node, "c")?;
        assert_eq!(read(&node)?, "a\nb\nc\n");
    }
    Ok(())
}

#[test]
fn a_consumer_waits_for_the_leader_that_can_check_its_old_offset() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut node = small(on_two_disks(root.path())).start()?;
    run(&node, "produce t", "old").and_then(|_| run(&node, "consume t --group g --exit", ""))?;
    for (topic, disk) in [("__consumer_offsets", "a"), ("t", "b")] {
        run(&node, &format!("partition relocate {topic} --broker 1 --to {}/{disk}", root.path().display()), "")?;
    }
    node.stop()?;
    recover(&node)?;
    fs::rename(root.path().join("b"), root.path().join("unmounted"))?;
    node.start()?;

    let mut client = node.client()?;
    let mut error_code = |topics| {
        let request = OffsetFetchRequest::default().with_group_id(GroupId("g".into())).with_topics(topics);
        client.call(5, &request).unwrap().error_code
    };
    let named = vec![OffsetFetchRequestTopic::default().with_name(topic_name("t")).with_partition_indexes(vec![0])];
    wait::until("the offsets are listed", || (error_code(None) == 0).then_some(()));
    assert_eq!(error_code(Some(named.clone())), ErrorCode::CoordinatorLoadInProgress.code());

    run(&node, "config alter --cluster --set deletion.paused=false", "")?;
    assert_eq!(error_code(Some(named)), ErrorCode::CoordinatorLoadInProgress.code());
    Ok(())
}

fn small(launcher: Launcher) -> Launcher {
    launcher.settings([
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
        "group.initial.rebalance.delay.ms=0",
    ])
}

fn roll_back(node: &mut Broker, metadata: &Backup) -> Result<()> {
    node.stop()?;
    metadata.restore()?;
    recover(node)?;
    node.start()?;
    wait_for_description(&OttlaCli::new(node.bootstrap()), 1, "stray adopt");
    Ok(())
}

fn stray_of(node: &Broker, partition: &str) -> Result<std::path::PathBuf> {
    let mut paths = fs::read_dir(node.data_dir())?.flatten().map(|entry| entry.path());
    Ok(paths.find(|path| path.file_stem().is_some_and(|stem| stem == partition)).expect("it is set aside"))
}

fn run(node: &Broker, command: &str, input: &str) -> Result<String> {
    ottla(&node.bootstrap(), command, input)
}
