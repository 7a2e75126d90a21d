//! The backup in a bucket, with real processes and stores.

mod disaster;
mod faults;
mod first_start;
mod manual;
mod mistakes;
mod owners;
mod readers;
mod released;
mod takeovers;
mod tiering;
mod tiering_kafka;
mod topic_restores;

use std::path::Path;

use serde_json::Value;
use testkit::{Broker, Kcat, Launcher, ObjectStore, OttlaCli};

fn minio() -> ObjectStore {
    ObjectStore::minio(&std::env::temp_dir()).expect("MinIO starts")
}

fn node_with(directory: &Path) -> Broker {
    Launcher::default()
        .setting("bucket.url", url_of(directory))
        .redis()
        .and_then(Launcher::start)
        .expect("the node starts")
}

fn url_of(directory: &Path) -> String {
    format!("file://{}", directory.display())
}

#[track_caller]
fn ottla(bootstrap: &str, command: &str, input: &str) -> String {
    OttlaCli::new(bootstrap).run(&Vec::from_iter(command.split(' ')), input.as_bytes()).expect(command)
}

#[track_caller]
fn json(bootstrap: &str, command: &str) -> Value {
    ottla(bootstrap, &format!("{command} --json"), "").parse().expect("JSON")
}

/// Restores the cluster with `options`, and does not wait for the former owner's silence.
#[track_caller]
fn restore_and_take_over(bootstrap: &str, options: &str) {
    ottla(bootstrap, format!("cluster restore --yes {options}").trim_end(), "");
    ottla(bootstrap, "backup attach --take-over --yes", "");
}

/// All output of a command that must succeed, with its warnings.
#[track_caller]
fn output(bootstrap: &str, command: &str) -> String {
    crate::manual::run(Path::new("."), &[], &format!("ottla {command} -b {bootstrap} </dev/null")).expect(command)
}

/// All output of a command that must fail.
#[track_caller]
fn failure(bootstrap: &str, command: &str) -> String {
    crate::manual::run(Path::new("."), &[], &format!("ottla {command} -b {bootstrap}")).expect_err(command)
}

/// The committed records of `topic` as kcat prints them in `format`, sorted.
fn records(bootstrap: &str, topic: &str, format: &str) -> Vec<String> {
    let arguments =
        ["-C", "-e", "-q", "-t", topic, "-X", "isolation.level=read_committed", "-f", &format!("{format}\n")];
    let mut lines =
        Vec::from_iter(Kcat::new(bootstrap).run_text(&arguments, b"").expect("kcat reads").lines().map(str::to_owned));
    lines.sort();
    lines
}
