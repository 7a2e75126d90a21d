//! Restores that undo an operator's mistake, and mistaken restores.

use anyhow::Result;

use super::{failure, json, node_with, ottla, records, restore_and_take_over};

#[test]
fn a_deleted_stream_returns_with_its_ids_and_its_groups() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let mut redis = node.redis_client()?;
    redis.run("XADD sensor 5-1 degrees 20")?;
    let entries = redis.run("XRANGE sensor - +")?.entries()?;
    redis.run("XGROUP CREATE sensor alarms 0")?;
    redis.run("XREADGROUP GROUP alarms first STREAMS sensor >")?;
    let pending = redis.run("XPENDING sensor alarms")?;
    redis.run("DEL sensor")?;

    ottla(&node.bootstrap(), "topic restore sensor", "");
    assert_eq!(redis.run("XPENDING sensor alarms")?, pending);
    assert_eq!(redis.run("XRANGE sensor - +")?.entries()?, entries);
    assert!(redis.rejection("XADD sensor 5-1 degrees 21")?.contains("equal or smaller"));
    redis.run("XADD sensor 6-1 degrees 21").map(drop)
}

#[test]
fn a_restore_of_nothing_is_rejected_and_names_the_last_records() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "backup now", "");
    assert!(failure(broker, "cluster restore --yes").contains("check bucket.url"));

    ottla(broker, "produce orders", "first");
    let [.., last] = [(); 3].map(|()| json(broker, "backup now"));
    ottla(broker, "topic alter orders --set backup.enable=false", "");
    (0..4).for_each(|_| drop(ottla(broker, "backup now", "")));
    assert!(failure(broker, "topic restore orders --as copy").contains(&format!("--point {} has", last["number"])));

    let restored = node_with(bucket.path());
    let restore = &format!("cluster restore --yes --at @{}", last["timestamp"]);
    ottla(&restored.bootstrap(), restore, "");
    assert_eq!(records(&restored.bootstrap(), "orders", "%o %s"), ["0 first"]);
    assert!(failure(&restored.bootstrap(), restore).contains("has finished"));
    Ok(())
}

#[test]
fn a_kept_point_wins_over_an_earlier_deletion_of_the_same_name() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "produce other", "unrelated");
    let without_orders = json(broker, "backup now");
    ottla(broker, "produce orders", "first");
    ottla(broker, "topic delete orders --yes", "");
    let before_deletion = json(broker, "backup list")[0].take();
    ottla(broker, "backup now", "");
    ottla(broker, "topic restore orders", "");
    ottla(broker, "produce orders", "second");
    ottla(broker, "backup now", "");
    let both = records(broker, "orders", "%o %s");
    drop(node);

    let restored = node_with(bucket.path());
    let broker = &restored.bootstrap();
    restore_and_take_over(broker, &format!("--point {}", without_orders["number"]));
    ottla(broker, "backup now", "");
    let warnings = json(broker, "topic restore orders")["warnings"].to_string();
    assert_eq!((both.len(), records(broker, "orders", "%o %s")), (2, both));
    assert!(warnings.contains(&format!("--point {} restores that one", before_deletion["number"])), "{warnings}");
    Ok(())
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test damages a file of the bucket")]
fn an_empty_cluster_is_told_to_restore_although_the_newest_point_is_corrupt() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    ottla(&node.bootstrap(), "produce orders", "first");
    (0..2).for_each(|_| drop(ottla(&node.bootstrap(), "backup now", "")));
    drop(node);
    let roots = std::fs::read_dir(bucket.path().join("points"))?.map(|entry| Ok(entry?.path()));
    let roots = roots.collect::<Result<Vec<_>>>()?;
    std::fs::write(roots.iter().max().expect("there are points"), "damaged")?;

    let restored = node_with(bucket.path());
    let broker = &restored.bootstrap();
    let advice = failure(broker, "backup now");
    assert!(advice.contains("cluster restore") && !advice.contains("--take-over"), "{advice}");
    ottla(broker, "cluster restore --yes", "");
    assert_eq!(records(broker, "orders", "%o %s"), ["0 first"]);
    Ok(())
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test removes files of the bucket")]
fn a_plan_names_the_point_that_the_operator_may_want_instead() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let [early, last] = ["first", "second"].map(|record| {
        ottla(&node.bootstrap(), "produce orders", record);
        json(&node.bootstrap(), "backup now")["number"].as_u64().expect("a number")
    });
    drop(node);

    let attempt = node_with(bucket.path());
    restore_and_take_over(&attempt.bootstrap(), &format!("--point {early}"));
    ottla(&attempt.bootstrap(), "backup now", "");
    drop(attempt);

    let node = node_with(bucket.path());
    let warnings = json(&node.bootstrap(), "cluster restore --dry-run")["warnings"].to_string();
    assert!(warnings.contains(&format!("--point {last} restores")), "{warnings}");

    // A copy of a bucket in use has roots without their objects.
    for entry in std::fs::read_dir(bucket.path().join("data"))? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(&format!("{last:012}")) {
            std::fs::remove_file(entry.path())?;
        }
    }
    let rejection = failure(&node.bootstrap(), &format!("cluster restore --dry-run --point {last}"));
    assert!(rejection.contains(&format!("--point {early}, which is the last whole one")), "{rejection}");
    Ok(())
}
