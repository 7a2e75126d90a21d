//! Restores that undo an operator's mistake, and mistaken restores.

use anyhow::Result;

use super::{failure, json, node_with, ottla, records};

#[test]
fn a_deleted_stream_returns_with_its_ids() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let mut redis = node.redis_client()?;
    redis.run("XADD sensor 5-1 degrees 20")?;
    let entries = redis.run("XRANGE sensor - +")?.entries()?;
    ottla(&node.bootstrap(), "backup now", "");
    redis.run("DEL sensor")?;

    assert!(json(&node.bootstrap(), "topic restore sensor")["warnings"].to_string().contains("XDEL"));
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
