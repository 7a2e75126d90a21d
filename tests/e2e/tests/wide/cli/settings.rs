//! `ottla config check`, which reads a node's settings and starts none.
#![expect(clippy::disallowed_methods, reason = "a test writes the files of the process under test")]

use std::fs;
use std::path::Path;

use testkit::OttlaCli;

fn check(folder: &Path, content: &[u8], arguments: &[&str]) -> testkit::CommandOutput {
    let file = folder.join("server.properties");
    fs::write(&file, content).expect("a file");
    let file = file.to_str().expect("a path in UTF-8");
    let output = OttlaCli::offline().run_to_end(&[&["config", "check", file], arguments].concat(), b"");
    output.expect("it ends")
}

#[test]
fn a_check_shows_the_settings_and_leaves_the_data_alone() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().join("data");
    let content = format!("log.dirs={}\nnum.partitions=3\nzookeeper.connect=zk:2181\n", data.display());
    let checked = check(folder.path(), content.as_bytes(), &["--override", "num.partitions=6"]);
    assert_eq!((checked.code, checked.stderr.as_str()), (Some(0), ""));
    for part in [
        "num.partitions  --override                ",
        "server.properties:3: zookeeper.connect has no effect: Kafka 4.0 removed ZooKeeper",
        "server.properties:2: num.partitions has no effect: --override takes precedence",
        "\nA node can start with these settings.\n",
    ] {
        assert!(checked.stdout.contains(part), "{part} is not in: {}", checked.stdout);
    }
    assert!(!data.exists());
}

#[test]
fn a_check_fails_if_a_node_would_not_start_and_names_every_reason() {
    let folder = tempfile::tempdir().expect("a folder");
    let content = b"num.partitions=zero\nretention.ms=1\nadvertised.listeners=PLAINTEXT://0.0.0.0:9092\nprocess.roles=controller\n";
    let checked = check(folder.path(), content, &["--json"]);
    assert_eq!(checked.code, Some(1));
    for part in ["num.partitions", "did you mean log.retention.ms?", "name a host", "process.roles has no broker"] {
        assert!(checked.stdout.contains(part), "{part} is not in: {}", checked.stdout);
    }
    assert_eq!(checked.stderr, "ottla: a node cannot start with these settings\n");
    assert!(checked.stdout.starts_with(r#"{"starts":false,"#), "{}", checked.stdout);
}

#[test]
fn a_file_in_utf16_is_read() {
    let folder = tempfile::tempdir().expect("a folder");
    let content: Vec<u8> = "\u{feff}num.partitions=7\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let checked = check(folder.path(), &content, &[]);
    assert_eq!(checked.code, Some(0));
    assert!(
        checked.stdout.starts_with("NAME            PLACE") && checked.stdout.contains("  7\n"),
        "{}",
        checked.stdout
    );
}
