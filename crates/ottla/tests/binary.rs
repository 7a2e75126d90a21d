//! The binary as a process. Its commands are tested with a broker in `tests/e2e`.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

fn ottla(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_ottla")).args(arguments).output().expect("cargo has built the binary")
}

#[test]
fn the_binary_prints_its_version() {
    let output = ottla(&["--version"]);
    assert!(output.status.success());
    assert_eq!(String::from_utf8_lossy(&output.stdout), format!("ottla {}\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn an_unknown_command_is_refused_on_standard_error() {
    let output = ottla(&["topics"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(output.stdout.is_empty());
    assert!(String::from_utf8_lossy(&output.stderr).contains("topic"), "the nearest command is named");
}

#[test]
fn a_code_is_explained_without_a_node() {
    let stdout = |arguments: &[&str]| {
        let output = ottla(arguments);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let text = stdout(&["explain", "code=\"disk-full\""]);
    assert!(text.starts_with("disk-full\n") && text.contains("\nRemedy: "), "{text}");
    assert!(stdout(&["explain"]).contains("\ndisk-full "));

    let one: Value = stdout(&["explain", "disk-full", "--json"]).parse().unwrap();
    assert!(["code", "meaning", "remedy", "page"].iter().all(|key| one[key].is_string()), "{one}");
    let all: Value = stdout(&["explain", "--json"]).parse().unwrap();
    assert!(all.as_array().unwrap().contains(&one));

    let unknown = ottla(&["explain", "disk-ful"]);
    assert_eq!(unknown.status.code(), Some(1));
    assert!(unknown.stdout.is_empty());
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("did you mean disk-full?"));
}

/// The command that starts a node in `directory`, on a free port and with a log in `format`.
fn node(directory: &Path, format: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.arg("start").current_dir(directory).env_clear().env("OTTLA_LOG_FORMAT", format);
    command.env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0").env("KAFKA_ADMIN_LISTENERS", "");
    command
}

/// A process that does not outlive a failed test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Parses a line of a JSON log, and checks the keys that every line has.
fn parse(line: &str) -> Value {
    let event: Value = line.parse().expect(line);
    assert!(["timestamp", "level", "target", "message"].iter().all(|key| event[key].is_string()), "{line}");
    assert!(event["fields"].is_object(), "{line}");
    event
}

fn message(event: &Value) -> &str {
    event["message"].as_str().expect("parse has checked it")
}

#[test]
fn a_json_log_has_only_json_lines_from_startup_to_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let child = node(directory.path(), "json").env("KAFKA_ZOOKEEPER_CONNECT", "a").stderr(Stdio::piped()).spawn();
    let mut running = Running(child.unwrap());
    let mut events = Vec::new();
    for line in BufReader::new(running.0.stderr.take().unwrap()).lines() {
        let event = parse(&line.unwrap());
        if message(&event).contains("ottla consume") {
            kill_process(Pid::from_child(&running.0), Signal::TERM).unwrap();
        }
        events.push(event);
    }
    assert!(running.0.wait().unwrap().success(), "{events:#?}");

    let find = |part: &str| events.iter().find(|event| message(event).contains(part));
    assert_eq!(find("listening on").unwrap()["fields"]["node_id"], 1);
    let warning = find("KAFKA_ZOOKEEPER_CONNECT has no effect").unwrap();
    assert_eq!([&warning["level"], &warning["code"]], ["WARN", "config-warning"]);
    assert_eq!(find("OTTLA_LOG_FORMAT"), None, "the variable is not a setting");
    assert!(find("shut down cleanly").is_some(), "{events:#?}");
}

#[test]
fn a_json_log_has_the_startup_error_at_any_log_level() {
    let directory = tempfile::tempdir().unwrap();
    let output = node(directory.path(), "json").env("OTTLA_LOG", "off").arg("missing.properties").output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let event = parse(&String::from_utf8_lossy(&output.stderr));
    assert_eq!([&event["level"], &event["code"]], ["ERROR", "node-failed"]);
    assert!(message(&event).contains("missing.properties"), "{event}");
}

#[test]
fn an_unknown_log_format_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let output = node(directory.path(), "xml").output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let expected = "ottla: OTTLA_LOG_FORMAT=xml is not a log format: use text or json\n";
    assert_eq!(String::from_utf8_lossy(&output.stderr), expected);
}
