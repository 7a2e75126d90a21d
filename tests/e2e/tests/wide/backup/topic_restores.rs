//! Restores of single topics into a running cluster: their disk space, their evicted records, and what stays behind.
#![expect(clippy::disallowed_methods, reason = "the tests look at the files of a bucket and of a log directory")]

use std::path::Path;
use std::thread;

use anyhow::Result;
use testkit::{Launcher, Tmpfs, wait};

use super::tiering::{launcher, node_with_events, offsets};
use super::{failure, json, node_with, ottla, records, url_of};

const FORMAT: &str = "%o %T %s";

/// Lets all points so far expire, and waits until the sweep has deleted their objects.
fn sweep(broker: &str, bucket: &Path) -> Result<()> {
    // No root needs it, and the sweep deletes it after all others.
    let last = json(broker, "backup now")["number"].as_u64().expect("a number");
    let marker = bucket.join(format!("data/{last:012}-{:032x}", u128::MAX));
    std::fs::write(&marker, "")?;

    ottla(broker, "config alter --cluster --set backup.retention.ms=0", "");
    wait::until("the sweep has ended", || (!marker.exists()).then_some(()));
    ottla(broker, "config alter --cluster --set backup.retention.ms=3600000", "");
    ottla(broker, "backup now", "");
    Ok(())
}

#[test]
fn a_tiered_topic_returns_without_a_download_and_outlives_its_original() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, _) = node_with_events(bucket.path())?;
    let broker = &node.bootstrap();
    ottla(broker, "topic alter events --config local.retention.ms=3600000 --yes", "");
    ottla(broker, "produce events", "on disk");
    let all = records(broker, "events", FORMAT);
    ottla(broker, "backup now", "");

    // The deletion of a copy does not harm the original, nor the other way round.
    for copy in ["first", "second"] {
        let plan = json(broker, &format!("topic restore events --as {copy}"));
        assert!(plan["bytes"].as_u64() < Some(2048), "{plan}");
        assert_eq!(offsets(broker, copy)[..2], [0, 330]);
    }
    ottla(broker, "topic delete first --yes", "");
    sweep(broker, bucket.path())?;
    assert_eq!(records(broker, "events", FORMAT), all);
    ottla(broker, "topic delete events --yes", "");
    sweep(broker, bucket.path())?;

    // The newest point has none of the chunks when this restore begins.
    ottla(broker, "topic delete second --yes", "");
    ottla(broker, "backup now", "");
    ottla(broker, "topic restore second", "");
    assert_eq!(offsets(broker, "second")[..2], [0, 330]);
    sweep(broker, bucket.path())?;
    ottla(broker, "backup verify", "");

    // A restart empties the cache.
    node.kill()?;
    node.start()?;
    assert_eq!(records(&node.bootstrap(), "second", FORMAT), all);
    drop(node);

    let drill = launcher(bucket.path()).start()?;
    let broker = &drill.bootstrap();
    ottla(broker, "cluster restore --drill", "");
    assert_eq!(records(broker, "second", FORMAT), all);
    let warnings = json(broker, "topic restore second --as whole")["warnings"].to_string();
    assert!(warnings.contains("does not write to the bucket"), "{warnings}");
    assert_eq!(offsets(broker, "whole")[..2], [0, 0]);
    assert_eq!(records(broker, "whole", FORMAT), all);
    Ok(())
}

#[test]
fn a_restore_is_rejected_unless_it_fits_and_gives_way_to_producers() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let disk = Tmpfs::mount(40)?;
    let launcher = Launcher::default().data_dir(&disk.path().join("data")).setting("log.journal.bytes", 1 << 20);
    let node = launcher.setting("bucket.url", url_of(bucket.path())).setting("backup.object.bytes", 1 << 20).start()?;
    let broker = &node.bootstrap();
    ottla(broker, "topic create big --config compression.type=uncompressed", "");
    ottla(broker, "produce big", &format!("{:05000}\n", 0).repeat(1000));
    let point = json(broker, "backup now")["number"].clone();

    // Another program leaves only this much of the disk.
    let filler = disk.path().join("filler");
    let leave = |bytes: u64| {
        let free = rustix::fs::statvfs(disk.path()).map(|it| it.f_bavail * it.f_frsize)?;
        anyhow::Ok(std::fs::write(&filler, vec![1; (free - bytes) as usize])?)
    };
    leave(4 << 20)?;
    let rejection = failure(broker, "topic restore big --as copy --dry-run");
    assert!(rejection.contains("does not fit") && rejection.contains("would get 4.8 MiB"), "{rejection}");
    std::fs::remove_file(&filler)?;

    // Without its objects, the restore waits while the disk fills up.
    std::fs::rename(bucket.path().join("data"), bucket.path().join("away"))?;
    thread::scope(|scope| {
        let restore = scope.spawn(|| failure(broker, &format!("topic restore big --as copy --point {point}")));
        wait::until("the restore waits", || node.stderr().contains("restore-failed").then_some(()));
        leave(1200 << 10)?;
        let message = restore.join().expect("the command fails");
        assert!(message.contains("has given way to producers"), "{message}");
        anyhow::Ok(())
    })?;
    ottla(broker, "produce big", "one more");
    ottla(broker, "topic create copy", "");
    Ok(())
}

#[test]
fn a_restore_names_only_what_stays_behind() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "produce read", "first");
    ottla(broker, "produce unread", "first");
    ottla(broker, "consume read --from beginning --group reader --exit", "");
    ottla(broker, "queue create mail", "");
    ottla(broker, "queue add mail", "job");
    ottla(broker, "backup now", "");
    ottla(broker, "topic delete dlq.mail --yes", "");
    let warnings = |topic| json(broker, &format!("topic restore {topic} --as copy --dry-run"))["warnings"].to_string();

    assert_eq!(warnings("unread"), "[]");
    assert!(warnings("read").contains("committed offsets"));
    assert!(warnings("mail").contains("goes to group copy"));

    ottla(broker, "topic delete mail --yes", "");
    assert!(json(broker, "topic restore mail --dry-run")["warnings"].to_string().contains("topic restore dlq.mail"));
    Ok(())
}

#[test]
fn the_readers_of_a_restored_topic_continue_where_they_were() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    let work = |queue| ottla(broker, &format!("queue work {queue} --exit -- cat"), "");
    let consume = || ottla(broker, "consume pay --from beginning --group reader --exit", "");
    ottla(broker, "queue create pay", "");
    ottla(broker, "queue add pay paid", "");
    assert_eq!([work("pay"), consume()], ["paid", "paid\n"]);
    ottla(broker, "queue add pay open", "");
    ottla(broker, "backup now", "");
    ottla(broker, "topic delete pay --yes", "");

    ottla(broker, "topic restore pay --as copy", "");
    assert_eq!(work("copy"), "open");
    assert!(ottla(broker, "config describe --group copy", "").contains("dlq.copy"));

    ottla(broker, "topic restore pay", "");
    assert_eq!([work("pay"), consume()], ["open", "open\n"]);
    Ok(())
}
