//! One side of a mirror loses records.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;

use anyhow::Result;
use testkit::{Broker, Launcher, wait};

use super::operator::Operator;
use crate::queues::support::ottla;

const SEGMENT: &str = "t-0/00000000000000000001.log";

/// Each record gets a segment of its own.
const FILL: &str = r#"
    original topic create t --partitions 1 --config segment.ms=1
    for value in a b c; do echo $value | original produce t; done"#;

#[test]
fn a_copy_with_a_hole_is_promoted_only_after_it_is_copied_again() -> Result<()> {
    let mut source = Broker::start_default()?;
    let mut copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run(FILL);

    // The mirror passes a gap of the source, at which a deletion by time stops.
    let bytes = remove(&mut source, SEGMENT)?;
    operator.run("copy mirror create old");
    wait_for_records(&operator, "a\nc\n");
    assert_rejected(&operator, "the source has lost the offsets 1 to 1");
    let deletion = operator.run("original topic delete-records t --before 2100-01-01T00:00:00Z --yes 2>&1");
    assert!(deletion.contains("keeps its records from offset 1 on"), "{deletion}");

    source.stop()?;
    fs::write(source.data_dir().join(SEGMENT), bytes)?;
    source.start()?;
    assert_rejected(&operator, "lacks records that the source has, from offset 1 on");
    operator.run("copy topic delete t --yes");
    wait_for_records(&operator, "b\nc\n");

    // An acknowledgement accepts that files are gone, and not that the source's records stay behind.
    remove(&mut copy, SEGMENT)?;
    assert_rejected(&operator, "this cluster had lost the offsets 1 to 1");
    operator.run("copy partition acknowledge-loss t");
    assert_rejected(&operator, "this cluster had lost the offsets 1 to 1");
    operator.run("copy topic delete t --yes; copy mirror promote old");
    wait_for_records(&operator, "b\nc\n");
    Ok(())
}

#[test]
fn a_copy_does_not_take_the_outdated_retention_of_a_restored_source() -> Result<()> {
    let mut source = Broker::start_default()?;
    let copy = Launcher::default().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    let data = source.data_dir().display().to_string();
    operator.run("original topic create t --partitions 1 --config retention.ms=3600000; echo a | original produce t");
    source.stop()?;
    operator.run(&format!("cp -a {data} backup"));

    source.start()?;
    operator
        .run("original topic alter t --config retention.ms=-1; echo b | original produce t; copy mirror create old");
    wait_for_records(&operator, "a\nb\n");
    source.stop()?;
    operator.run(&format!("rm -r {data}; cp -a backup {data}"));
    source.start()?;

    // A promotion compares the settings at once.
    let is_held_back = |rejection: &String| rejection.contains("settings are not copied");
    wait::until("the rejection", || operator.attempt("copy mirror promote old").err().filter(is_held_back));
    operator.run("copy mirror failover old --yes");
    let settings = operator.run("copy config describe --topic t --changed");
    assert!(settings.contains("-1") && !settings.contains("3600000"), "{settings}");
    Ok(())
}

#[test]
fn readers_of_a_copy_do_not_pass_the_records_that_its_source_has_lost() -> Result<()> {
    let launcher =
        || Launcher::default().settings(["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
    let mut source = launcher().start()?;
    let copy = launcher().setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    let read = |node: &Broker| {
        let commands = ["consume t --group g --exit", "queue work t --exit -- cat"];
        commands.map(|command| ottla(&node.bootstrap(), command, "").unwrap()).concat()
    };
    operator.run("original queue create t; original topic alter t --set segment.ms=1; echo a | original produce t");
    read(&source);
    operator.run("for value in lost c; do echo $value | original produce t; done; copy mirror create old");
    wait_for_records(&operator, "a\nlost\nc\n");
    wait::until("the readers are copied", || operator.attempt("copy group describe g && copy queue describe t").ok());

    remove(&mut source, SEGMENT)?;
    assert!(!read(&source).contains("lost"));
    assert_rejected(&operator, "the source has lost records of t");
    operator.run("copy mirror failover old --yes");
    let records = read(&copy);
    assert_eq!(records.matches("lost").count(), 2, "{records}");
    Ok(())
}

/// Restarts `node` without the file `name`, and returns its bytes.
fn remove(node: &mut Broker, name: &str) -> Result<Vec<u8>> {
    node.stop()?;
    let path = node.data_dir().join(name);
    let bytes = fs::read(&path)?;
    fs::remove_file(path)?;
    node.start()?;
    Ok(bytes)
}

fn wait_for_records(operator: &Operator, expected: &str) {
    let consume = || operator.attempt("copy consume t --from beginning --exit 2>/dev/null").ok();
    wait::until("the copy has the records", || consume().filter(|records| records == expected));
}

#[track_caller]
fn assert_rejected(operator: &Operator, reason: &str) {
    let rejection = operator.attempt("copy mirror promote old").expect_err("the copy has a hole");
    assert!(rejection.contains(reason), "{rejection}");
}
