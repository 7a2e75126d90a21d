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
    put(source, "deleted", Some("value"));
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
    put(source, "deleted", None);
    wait::until("the source has removed the value and its tombstone", || {
        put(source, "other", Some("value"));
        (!has_deleted_key(source)).then_some(())
    });
    operator.run("copy mirror resume old");
    let failed = operator.wait_for("old", |mirror| mirror["state"] == "failed");
    assert!(failed.to_string().contains("tombstones"), "{failed:#}");
    assert!(has_deleted_key(copy));
    operator.attempt("copy mirror promote old").expect_err("a partition has failed");

    // The new copy meets gaps too, which are harmless.
    operator.run("copy topic delete table --yes");
    operator
        .wait_for("old", |mirror| mirror["lag"] == 0 && mirror["topics"].as_array().is_some_and(|it| it.len() == 2));
    assert!(!has_deleted_key(copy));
    Ok(())
}

fn put(cluster: &str, key: &str, value: Option<&str>) {
    let record = Sample { key: Some(key.into()), value: value.map(Into::into), headers: Vec::new(), timestamp: None };
    assert!(produce(cluster, "table", 0, &[], &[record])[0].is_ok());
}

fn has_deleted_key(cluster: &str) -> bool {
    let records = logs::records(cluster, "table", 0, "read_uncommitted");
    records.iter().any(|(_, record)| record.key.as_deref() == Some(b"deleted"))
}
