//! Data folders of the oldest formats open with everything in them, and go on being used. `stored_data` has those of later releases.
//!
//! `data/format-N.tar.gz` is a folder of format version N, as its node left it when it was killed. It has:
//!
//! - `orders`, with settings of its own: 40 records in each codec in partition 0; in partition 1 two segments of 1,300 long records, and 20
//!   records with a header
//! - `words`, a compacted topic with keys, and `gone`, a topic that was deleted a moment before
//! - `readers`, a group that has committed offset 100 of partition 0
//! - from format 7 on, two topics that had the numbers 0 to 39 in four segments: `expired` has lost all to retention,
//!   and `trimmed` one segment to retention and then those below 25 to DeleteRecords

use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Broker, Launcher, OttlaCli, ShareSession, wait};

use crate::accidents::{assert_no_loss, resume_deletion};

/// Unpacks the folder of format `version`. It is deleted with the returned value.
fn unpack(version: u32) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let packed = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("data/format-{version}.tar.gz"));
    let unpacked = Command::new("tar").arg("-xzf").arg(packed).arg("-C").arg(folder.path()).status();
    assert!(unpacked.expect("tar runs").success());
    folder
}

fn lines(broker: &Broker, arguments: &[&str]) -> Vec<String> {
    let output = OttlaCli::new(broker.bootstrap()).run(arguments, b"").expect("the node serves it");
    output.lines().map(str::to_owned).collect()
}

fn json_of(broker: &Broker, arguments: &[&str]) -> Value {
    serde_json::from_str(&lines(broker, arguments).concat()).expect("JSON")
}

fn check_topics(broker: &Broker, expected: &[&str]) {
    let topics = json_of(broker, &["topic", "describe", "orders", "words", "--json"]);
    let settings: Vec<_> = topics.as_array().expect("a list").iter().map(|topic| &topic["settings"]).collect();
    let orders = json!({"retention.ms": "-1", "segment.bytes": "1048576"});
    assert_eq!(settings, [&orders, &json!({"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1"})]);
    let all = json_of(broker, &["topic", "list", "--json"]);
    let names: Vec<_> = all.as_array().expect("a list").iter().map(|topic| &topic["topic"]).collect();
    assert_eq!(names, expected);
}

fn check_records(broker: &Broker) {
    let of_codec = |codec: &'static str| (1..=40).map(move |number| format!("{codec}-{number}"));
    let expected: Vec<String> = ["none", "gzip", "snappy", "lz4", "zstd"].into_iter().flat_map(of_codec).collect();
    assert_eq!(lines(broker, &["consume", "orders", "--partition", "0", "--exit"]), expected);

    let records = lines(broker, &["consume", "orders", "--partition", "1", "--exit", "--json"]);
    let records: Vec<Value> = records.iter().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let (long, short) = records.split_at(1300);
    assert!(long.iter().all(|record| record["value"] == "y".repeat(1000)));
    let values: Vec<_> = short.iter().map(|record| record["value"].as_str().expect("text").to_owned()).collect();
    assert_eq!(values, (1..=20).map(|number| number.to_string()).collect::<Vec<_>>());
    assert!(short.iter().all(|record| record["headers"].to_string().contains("fixture")), "{}", short[0]);

    assert_eq!(lines(broker, &["consume", "words", "--exit", "-k", ":"]), ["a:1", "b:2", "a:3"]);
}

fn committed_offset(broker: &Broker) -> Value {
    json_of(broker, &["group", "describe", "readers", "--json"])[0]["partitions"][0]["committed_offset"].clone()
}

#[test]
fn a_folder_of_format_1_opens_whole() {
    let folder = unpack(1);
    let mut broker = Launcher::default().data_dir(&folder.path().join("data")).start().expect("the node starts");
    check_topics(&broker, &["orders", "words"]);
    check_records(&broker);
    assert_eq!(committed_offset(&broker), 100);

    // The group goes on where it was, and all of it is there again after this release has written to the folder.
    let rest = lines(&broker, &["consume", "orders", "--group", "readers", "--exit"]);
    assert_eq!(rest.len(), 100 + 1320);
    broker.stop().expect("it stops");
    broker.start().expect("it starts again");
    check_topics(&broker, &["orders", "words"]);
    check_records(&broker);
    assert_eq!(committed_offset(&broker), 200);
}

#[test]
fn records_that_were_deleted_in_format_7_are_no_loss() -> anyhow::Result<()> {
    let folder = unpack(7);
    let mut broker = Launcher::default().data_dir(&folder.path().join("data")).start()?;
    let check = |broker: &Broker| {
        check_topics(broker, &["expired", "orders", "trimmed", "words"]);
        check_records(broker);
        assert_eq!(committed_offset(broker), 100);
        assert_eq!(lines(broker, &["consume", "trimmed", "--exit"]), Vec::from_iter((25..40).map(|n| n.to_string())));
        assert!(lines(broker, &["consume", "expired", "--exit"]).is_empty());
        assert_no_loss(broker);
    };
    resume_deletion(&broker.bootstrap());
    check(&broker);

    broker.kill()?;
    broker.start()?;
    check(&broker);

    lines(&broker, &["cluster", "upgrade", "--yes"]);
    broker.stop()?;
    broker.start()?;
    check(&broker);

    OttlaCli::new(broker.bootstrap()).run(&["produce", "trimmed"], b"40")?;
    assert_eq!(json_of(&broker, &["consume", "trimmed", "--from", "40", "--exit", "--json"])["offset"], 40);
    Ok(())
}

#[test]
fn a_single_node_with_old_data_begins_a_new_share_group_at_the_end_although_deletion_is_paused() -> anyhow::Result<()> {
    let folder = unpack(1);
    let broker = Launcher::default().data_dir(&folder.path().join("data")).start()?;
    let mut worker = ShareSession::connect(broker.address(), "orders", 0)?;
    // The group begins at the end of the partition, when its queue is created.
    let jobs = wait::until("a new record is delivered", || {
        OttlaCli::new(broker.bootstrap())
            .run(&["produce", "orders", "--partition", "0"], b"job")
            .expect("it is written");
        Some(worker.fetch(1).expect("share groups are on")).filter(|jobs| !jobs.is_empty())
    });
    assert_eq!(jobs[0].value.as_deref(), Some(&b"job"[..]));
    worker.accept()
}
