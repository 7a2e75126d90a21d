//! A bucket has one owner: a copy never changes its original, and the owner can free its space.

use anyhow::Result;
use testkit::{Broker, Launcher, Tmpfs, wait};

use super::tiering::{launcher, node_with_events, offsets};
use super::{failure, json, node_with, ottla, output, records, restore_and_take_over, url_of};

/// Deletes `events` in a copy, and lets its points expire.
fn delete_and_sweep(copy: &str) {
    ottla(copy, "topic delete events --yes", "");
    ottla(copy, "config alter --cluster --set backup.retention.ms=0", "");
    wait::until("only its own last two points and the kept one are left", || {
        ottla(copy, "backup now", "");
        (ottla(copy, "backup list", "").lines().skip(1).count() == 3).then_some(())
    });
}

/// A node that `launcher` has set up, and whose disks are a copy of those of `original`. Both are stopped.
fn copy_of_disks(original: &mut Broker, launcher: Launcher) -> Result<Broker> {
    original.stop()?;
    let mut copy = launcher.start()?;
    copy.stop()?;

    let command = format!("rm -r {1} && cp -a {0} {1}", original.data_dir().display(), copy.data_dir().display());
    crate::manual::run(original.data_dir(), &[], &command).expect("the disks are copied");
    Ok(copy)
}

#[test]
fn a_staging_copy_erases_nothing_and_production_takes_its_bucket_back() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut production, before) = node_with_events(bucket.path())?;
    ottla(&production.bootstrap(), "config alter --cluster --set backup.interval.ms=3600000", "");
    let last = json(&production.bootstrap(), "backup now");

    let staging = launcher(bucket.path()).start()?;
    let copy = &staging.bootstrap();
    restore_and_take_over(copy, "");
    ottla(copy, "cluster resume-deletion --yes", "");
    delete_and_sweep(copy);
    let writer = last["cluster_id"].as_str().expect("a point has a writer");
    assert!(ottla(copy, "backup list", "").lines().any(|line| line.contains("kept") && line.contains(writer)));

    production.stop()?;
    production.start()?;
    let broker = &production.bootstrap();
    assert!(failure(broker, "backup now").contains("evicts nothing"));
    assert!(output(broker, "backup attach --take-over").contains("If it still runs"));
    ottla(broker, "backup verify", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);

    // Neither kept point has anything that a later restore should know of.
    ottla(broker, "produce events", "later");
    ottla(broker, "backup now", "");
    let plan = output(&launcher(bucket.path()).start()?.bootstrap(), "cluster restore --drill --dry-run");
    assert!(!plan.contains("--point"), "{plan}");
    Ok(())
}

#[test]
fn a_restored_cluster_takes_the_bucket_over_only_from_an_owner_that_is_silent() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut production, _) = node_with_events(bucket.path())?;
    let restored = || launcher(bucket.path()).setting("bucket.restore", true).start();
    let status = |broker: &str| crate::manual::run(bucket.path(), &[], &format!("ottla backup status -b {broker}"));

    let rehearsal = restored()?;
    let copy = &rehearsal.bootstrap();
    wait::until("the copy notices the owner", || status(copy).err().filter(|it| it.contains("--take-over")));
    ottla(copy, "produce events", "rehearsed");
    ottla(copy, "backup detach", "");
    ottla(copy, "backup status", "");

    ottla(&production.bootstrap(), "produce events", "last");
    let expected = records(&production.bootstrap(), "events", "%o %T %s");
    production.stop()?;

    let heir = restored()?;
    let broker = &heir.bootstrap();
    wait::until("it waits", || status(broker).ok().filter(|it| it.contains("takes the bucket over in")));
    assert_eq!(records(broker, "events", "%o %T %s"), expected);
    wait::until("it continues the backup", || (json(broker, "backup status")["state"] == "running").then_some(()));
    ottla(broker, "backup verify", "");
    assert_eq!(records(broker, "events", "%o %T %s"), expected);
    Ok(())
}

#[test]
fn a_copy_of_the_disks_keeps_the_point_from_which_it_continues() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut production, before) = node_with_events(bucket.path())?;
    let mut staging = copy_of_disks(&mut production, launcher(bucket.path()))?;

    staging.start()?;
    delete_and_sweep(&staging.bootstrap());
    staging.stop()?;

    production.start()?;
    ottla(&production.bootstrap(), "backup attach --take-over", "");
    assert_eq!(records(&production.bootstrap(), "events", "%o %T %s"), before);
    Ok(())
}

/// As with one compose file on two hosts. Here they take turns, to share the address.
#[test]
fn an_original_pins_its_point_if_a_copy_with_its_addresses_has_the_bucket() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut production, before) = node_with_events(bucket.path())?;
    let twin = launcher(bucket.path()).listen_at(production.address());
    let mut staging = copy_of_disks(&mut production, twin)?;
    let broker = &production.bootstrap();

    staging.start()?;
    ottla(broker, "backup now", "");
    staging.stop()?;

    production.start()?;
    assert!(failure(broker, "backup now").contains("does not know"));
    production.stop()?;

    staging.start()?;
    delete_and_sweep(broker);
    staging.stop()?;

    production.start()?;
    ottla(broker, "backup attach --take-over", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    assert!(!crate::manual::run(bucket.path(), &[], "ls points").expect("the bucket has points").contains("pin"));
    Ok(())
}

#[test]
fn an_outdated_copy_with_other_addresses_writes_nothing() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut production, _) = node_with_events(bucket.path())?;
    let mut staging = copy_of_disks(&mut production, launcher(bucket.path()))?;
    let objects = || crate::manual::run(bucket.path(), &[], "find . -type f | sort").expect("the bucket is listed");

    production.start()?;
    ottla(&production.bootstrap(), "backup now", "");
    production.stop()?;
    let before = objects();

    staging.start()?;
    assert!(failure(&staging.bootstrap(), "backup now").contains("does not know"));
    assert_eq!(objects(), before);
    Ok(())
}

#[test]
fn a_cluster_that_has_lost_its_bucket_evicts_nothing_until_it_has_it_back() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (production, _) = node_with_events(bucket.path())?;
    let broker = &production.bootstrap();
    // A large record gets a chunk at once, so the point has all that an eviction needs.
    ottla(broker, "topic alter events --set local.retention.ms=3600000000", "");
    ottla(broker, "produce events", &"x".repeat(4000));
    ottla(broker, "backup now", "");

    let staging = launcher(bucket.path()).start()?;
    restore_and_take_over(&staging.bootstrap(), "");
    assert!(failure(broker, "backup now").contains("another cluster"));
    ottla(broker, "topic alter events --set local.retention.ms=1", "");
    let later = json(&staging.bootstrap(), "backup now")["number"].as_u64().expect("a number") + 5;
    let newest = || json(&staging.bootstrap(), "backup list")[0]["number"].as_u64();
    wait::until("many passes of the eviction have gone by", || (newest() >= Some(later)).then_some(()));
    assert_eq!(offsets(broker, "events"), [0, 330, 331]);

    // On a busy machine, the copy would win every race for the next number.
    ottla(&staging.bootstrap(), "backup detach", "");
    ottla(broker, "backup attach --take-over --yes", "");
    wait::until("it evicts again", || (offsets(broker, "events") == [0, 331, 331]).then_some(()));
    Ok(())
}

#[test]
fn a_cluster_with_a_read_only_bucket_restores_it_and_cannot_take_it_over() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (production, before) = node_with_events(bucket.path())?;

    let mut staging = launcher(bucket.path()).setting("bucket.read.only", true).start()?;
    let copy = &staging.bootstrap();
    ottla(copy, "cluster restore --yes", "");
    assert_eq!(records(copy, "events", "%o %T %s"), before);
    for command in ["backup now", "backup attach --take-over"] {
        assert!(failure(copy, command).contains("bucket.read.only"));
    }

    ottla(copy, "backup status", "");
    ottla(&production.bootstrap(), "backup now", "");

    // The copy cannot keep its point.
    staging.stop()?;
    ottla(&production.bootstrap(), "config alter --cluster --set backup.retention.ms=0", "");
    let roots = || crate::manual::run(bucket.path(), &[], "ls points").expect("the bucket has points").lines().count();
    ottla(&production.bootstrap(), "backup now", "");
    ottla(&production.bootstrap(), "backup now", "");
    wait::until("the point has expired", || (roots() <= 2).then_some(()));
    staging.start()?;
    let describe = format!("ottla cluster describe -b {}", staging.bootstrap());
    let problems = || crate::manual::run(bucket.path(), &[], &describe).err();
    wait::until("the copy says so", || problems().filter(|all| all.contains("has expired in its original")));
    Ok(())
}

#[test]
fn a_new_node_that_has_written_to_a_mistyped_bucket_is_advised_to_restore() -> Result<()> {
    let buckets = tempfile::tempdir()?;
    let lost = node_with(&buckets.path().join("real"));
    ottla(&lost.bootstrap(), "produce orders", "first");
    ottla(&lost.bootstrap(), "backup now", "");
    drop(lost);

    let mut node = node_with(&buckets.path().join("named"));
    (0..5).for_each(|_| drop(ottla(&node.bootstrap(), "backup now", "")));
    node.stop()?;
    crate::manual::run(buckets.path(), &[], "mv named mistyped && mv real named").expect("the buckets are swapped");
    node.start()?;

    let broker = &node.bootstrap();
    let advice = failure(broker, "backup now");
    assert!(advice.contains("cluster restore") && !advice.contains("--take-over"), "{advice}");
    ottla(broker, "cluster restore --yes", "");
    assert_eq!(records(broker, "orders", "%o %s"), ["0 first"]);
    Ok(())
}

#[test]
fn a_shorter_retention_frees_a_bucket_that_takes_no_object() -> Result<()> {
    let disk = Tmpfs::mount(4)?;
    let node = node_with(&disk.path().join("bucket"));
    let broker = &node.bootstrap();
    ottla(broker, "produce old", &"a record of the old topic\n".repeat(20_000));
    ottla(broker, "backup now", "");
    ottla(broker, "topic delete old --yes", "");
    ottla(broker, "produce orders", "first");
    ottla(broker, "backup now", "");

    disk.fill()?;
    ottla(broker, "produce orders", "second");
    assert!(failure(broker, "backup now").contains("backup.retention.ms"));

    ottla(broker, "config alter --cluster --set backup.retention.ms=0", "");
    let back_up = || crate::manual::run(disk.path(), &[], &format!("ottla backup now -b {broker}")).ok();
    wait::until("the backup goes on", back_up);
    ottla(broker, "backup verify", "");
    ottla(broker, "topic restore orders --as copy", "");
    assert_eq!(records(broker, "copy", "%o %s"), ["0 first", "1 second"]);
    Ok(())
}

#[test]
fn failed_rounds_leave_no_dead_copy() -> Result<()> {
    let disk = Tmpfs::mount(8)?;
    let shell = |command: &str| crate::manual::run(disk.path(), &[], command).expect(command);
    shell("head -c 6M /dev/zero > filler");
    let node = Launcher::default()
        .setting("bucket.url", url_of(&disk.path().join("bucket")))
        .setting("backup.object.bytes", 256 << 10)
        .setting("backup.buffer.bytes", 1)
        .start()?;
    let broker = &node.bootstrap();
    ottla(broker, "backup now", "");

    for _ in 0..20 {
        ottla(broker, "produce orders", &"x".repeat(200_000));
    }
    for _ in 0..3 {
        assert!(failure(broker, "backup now").contains("full"));
    }
    assert_ne!(shell("ls bucket/data"), "", "some uploads have fitted");

    shell("rm filler");
    ottla(broker, "backup now", "");
    assert_eq!(json(broker, "backup verify")["objects"], shell("ls bucket/data").lines().count());
    Ok(())
}

#[test]
fn a_detached_backup_is_a_problem_until_it_is_attached() {
    let bucket = tempfile::tempdir().expect("a temporary directory");
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "backup now", "");

    ottla(broker, "backup detach", "");
    assert!(failure(broker, "backup status").contains("`ottla backup attach`"));
    ottla(broker, "backup attach", "");
    ottla(broker, "backup status", "");
}
