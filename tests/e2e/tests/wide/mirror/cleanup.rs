//! A source that deletes and compacts records while it is mirrored.

use anyhow::Result;
use e2e::{Sample, eager_launcher, produce};
use testkit::{Launcher, wait};

use super::logs;
use super::operator::Operator;

/// Tombstones go at once, and each append closes the segment before it.
const TOPICS: &str = r#"
    original topic create table --partitions 1 --config cleanup.policy=compact --config delete.retention.ms=0 \
        --config segment.ms=1 --config min.cleanable.dirty.ratio=0
    original topic create followed --partitions 1
    original topic create kept --partitions 1
    for topic in followed kept; do printf 'old\nnew\n' | original produce $topic; done"#;

#[test]
fn deletions_follow_unless_kept_and_a_missed_tombstone_fails_the_partition() -> Result<()> {
    let source_node = eager_launcher().name("the source").start()?;
    let source = &source_node.bootstrap();
    let copy_node =
        Launcher::default().name("the copy").setting("mirror.source.old.bootstrap.servers", source).start()?;
    let copy = &copy_node.bootstrap();
    let operator = Operator::new(source, copy);
    operator.run(TOPICS);
    put(source, "table", "first", Some("value"));
    operator.run(
        "copy mirror create old --exclude-topic kept; copy mirror create standby --source old --topic kept --keep 1h",
    );
    operator.wait_for("old", |mirror| mirror["lag"] == 0);
    operator.wait_for("standby", |mirror| mirror["lag"] == 0);

    // The response with the last record has the new log start too.
    operator.run(
        "for topic in followed kept; do
             original topic delete-records $topic --before 1 --yes
             echo last | original produce $topic
         done",
    );
    for (topic, expected) in [("followed", &["new", "last"][..]), ("kept", &["old", "new", "last"])] {
        let values = || logs::values(copy, topic, "read_uncommitted");
        let copied =
            wait::until("the last record is copied", || Some(values()).filter(|it| it.ends_with(&["last".into()])));
        assert_eq!(copied, expected);
    }

    operator.run("copy mirror pause old");
    put(source, "table", "first", None);
    compact(source, "table", 0);
    operator.run("copy mirror resume old");
    let failed = operator.wait_for("old", |mirror| mirror["state"] == "failed");
    assert!(failed.to_string().contains("tombstones"), "{failed:#}");
    assert_eq!(count_first(copy, "table"), 1);
    operator.attempt("copy mirror promote old").expect_err("a partition has failed");

    // The new copy meets gaps too, which are harmless.
    operator.run("copy topic delete table --yes");
    operator
        .wait_for("old", |mirror| mirror["lag"] == 0 && mirror["topics"].as_array().is_some_and(|it| it.len() == 2));
    assert_eq!(count_first(copy, "table"), 0);
    Ok(())
}

/// A restart of the source stands for the election of a replica that has compacted much earlier.
#[test]
fn first_copy_from_two_leaders_fails_only_if_it_has_missed_a_tombstone() -> Result<()> {
    let mut source_node = eager_launcher().name("the source").start()?;
    let source = &source_node.bootstrap();
    let copy_node =
        Launcher::default().name("the copy").setting("mirror.source.old.bootstrap.servers", source).start()?;
    let copy = &copy_node.bootstrap();
    let operator = Operator::new(source, copy);
    for (topic, next_value) in [("deleted", None), ("updated", Some("new"))] {
        operator.run(&format!(
            "original topic create {topic} --partitions 1 --config cleanup.policy=compact --config segment.ms=1 \
                 --config min.cleanable.dirty.ratio=0"
        ));
        // The rate limit holds the copy up after the first record.
        put(source, topic, "first", Some(&"x".repeat(900_000)));
        put(source, topic, "other", Some("value"));
        operator.run(&format!("copy mirror create {topic} --source old --topic {topic} --rate 5000"));
        operator.wait_for(topic, |mirror| mirror["lag"] == 1);
        operator
            .run(&format!("copy mirror pause {topic}; original topic alter {topic} --config delete.retention.ms=0"));
        put(source, topic, "first", next_value);
        compact(source, topic, usize::from(next_value.is_some()));
        operator.run(&format!("original topic alter {topic} --config delete.retention.ms=86400000"));
    }
    source_node.stop()?;
    source_node.start()?;

    operator.run("copy mirror resume deleted; copy mirror resume updated; copy mirror promote updated");
    operator.attempt("copy mirror promote deleted").expect_err("the copy has a deleted key");
    let failed = operator.wait_for("deleted", |mirror| mirror["state"] == "failed");
    assert!(failed.to_string().contains("tombstones"), "{failed:#}");
    Ok(())
}

fn put(cluster: &str, topic: &str, key: &str, value: Option<&str>) {
    let record = Sample { key: Some(key.into()), value: value.map(Into::into), headers: Vec::new(), timestamp: None };
    assert!(produce(cluster, topic, 0, &[], &[record])[0].is_ok());
}

/// Writes other records until compaction has left only as many records of the key `first`.
fn compact(cluster: &str, topic: &str, left: usize) {
    wait::until("the source is compacted", || {
        put(cluster, topic, "other", Some("value"));
        (count_first(cluster, topic) == left).then_some(())
    });
}

fn count_first(cluster: &str, topic: &str) -> usize {
    let records = logs::records(cluster, topic, 0, "read_uncommitted");
    records.iter().filter(|(_, record)| record.key.as_deref() == Some(b"first")).count()
}
