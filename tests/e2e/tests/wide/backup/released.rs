//! A bucket that commit b438e408 wrote, with `backup.object.bytes=2048`. Never write it anew.
//!
//! | point | by | has |
//! |---|---|---|
//! | 6 | the first cluster | `plain`, `compacted`, `deleted`, `payments` with an abort, `events` with an abort and all records evicted |
//! | 7, kept | the first cluster | also `late` in `plain` |
//! | 10 | a cluster that has restored point 6 | the same as that |
//! | 11 | the same | ten more `events`, on disk, and not `deleted` |

use std::ops::Range;
use std::path::Path;

use anyhow::Result;
use testkit::{Broker, Launcher};

use super::tiering::offsets;
use super::{json, ottla, records, restore_and_take_over, url_of};

fn node(bucket: &Path) -> Result<Broker> {
    Launcher::default()
        .setting("bucket.url", url_of(bucket))
        .setting("remote.log.storage.system.enable", "true")
        // The points are old.
        .setting("backup.retention.ms", "3000000000000")
        .start()
}

/// The values `prefix-n`, in the order of [`records`].
fn values(prefix: &str, numbers: Range<i32>) -> Vec<String> {
    let mut values = Vec::from_iter(numbers.map(|number| format!("{prefix}-{number}")));
    values.sort();
    values
}

#[track_caller]
fn assert_restored(broker: &str, event_count: i32) {
    assert_eq!(records(broker, "plain", "%s"), values("plain", 0..20));
    assert_eq!(records(broker, "compacted", "%o %k:%s"), ["2 a:2", "3 b:2", "4 c:1"]);
    assert_eq!(records(broker, "payments", "%o %s"), ["0 first", "353 second"]);
    assert_eq!(records(broker, "events", "%s"), values("event", 0..event_count));
}

#[test]
fn a_released_bucket_is_listed_verified_restored_and_continued() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let unpack = concat!("tar --extract --gzip --file ", env!("CARGO_MANIFEST_DIR"), "/data/bucket-tiered.tar.gz");
    crate::manual::run(bucket.path(), &[], unpack).expect("the bucket is unpacked");
    let mut successor = node(bucket.path())?;
    let broker = &successor.bootstrap();

    let listed = json(broker, "backup list");
    let points = listed.as_array().expect("a list of points");
    assert_eq!(Vec::from_iter(points.iter().map(|point| &point["number"])), [11, 10, 9, 7, 6, 5, 4, 3, 2]);
    assert_eq!(Vec::from_iter(points.iter().filter(|point| point["kept"] == true)), [&points[3]]);
    ottla(broker, "backup verify", "");

    restore_and_take_over(broker, "");
    assert_restored(broker, 210);
    assert_eq!(offsets(broker, "events"), [0, 552, 562], "the evicted records stay in the bucket");
    assert_eq!(ottla(broker, "consume payments --group billing --isolation read_committed --exit", ""), "second\n");

    ottla(broker, "topic restore deleted", "");
    assert_eq!(records(broker, "deleted", "%s"), values("deleted", 0..5));
    ottla(broker, "topic restore plain --point 7 --as kept", "");
    assert!(records(broker, "kept", "%s").contains(&"late".to_owned()));
    ottla(broker, "topic restore events --point 6 --as earlier", "");
    assert_eq!(records(broker, "earlier", "%s"), values("event", 0..200));

    // The next point refers to objects of both versions.
    ottla(broker, "produce events", "event-210\n");
    assert_eq!(json(broker, "backup now")["complete"], true);
    ottla(broker, "backup verify", "");
    successor.kill()?;

    let drill = node(bucket.path())?;
    ottla(&drill.bootstrap(), "cluster restore --drill", "");
    assert_restored(&drill.bootstrap(), 211);
    Ok(())
}
