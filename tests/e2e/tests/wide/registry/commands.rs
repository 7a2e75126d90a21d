//! `ottla schema`, and the flags of `ottla produce` and `ottla consume` that use schemas.

use serde_json::Value;
use testkit::{Broker, Launcher, OttlaCli};

const USER: &str = r#"{"type":"record","name":"User","fields":[{"name":"name","type":"string"}]}"#;
const WITH_AGE: &str =
    r#"{"type":"record","name":"User","fields":[{"name":"name","type":"string"},{"name":"age","type":"int"}]}"#;
const MONEY: &str = "syntax = \"proto3\";\r\nmessage Money { int32 cents = 1; }\r\n";
const ORDER: &str = r#"syntax = "proto3"; import "money.proto"; message Other {} message Order { Money total = 1; }"#;

/// The command line of one node. Arguments are separated by spaces.
struct Shell(OttlaCli);

impl Shell {
    fn of(broker: &Broker) -> Shell {
        Shell(OttlaCli::new(broker.bootstrap()))
    }

    #[track_caller]
    fn run(&self, line: &str, input: &str) -> String {
        self.0.run(&Vec::from_iter(line.split(' ')), input.as_bytes()).expect("the command runs")
    }

    /// Runs a command that exits with `code`, and prints `expected` on either stream. Returns its standard output.
    #[track_caller]
    fn fail(&self, line: &str, input: &str, code: i32, expected: &str) -> String {
        let ended = self.0.run_to_end(&Vec::from_iter(line.split(' ')), input.as_bytes()).expect("the command runs");
        assert!(
            ended.code == Some(code) && [&ended.stdout, &ended.stderr].iter().any(|it| it.contains(expected)),
            "{ended:?}"
        );
        ended.stdout
    }

    fn register_orders(&self) {
        self.run("schema register lib/money - --format protobuf", MONEY);
        self.run("schema register a-orders - --format protobuf -r money.proto=lib/money", ORDER);
    }
}

#[test]
fn schemas_are_checked_and_records_are_json() {
    let broker = Broker::start_default().unwrap();
    let shell = Shell::of(&broker);
    assert_eq!(shell.run("schema list --json", ""), "[]\n");
    let check = "schema check users-value - --format avro";
    shell.run(check, USER);
    shell.fail(check, "{", 1, "Invalid schema");
    shell.fail("schema check users-value missing.avsc", "", 2, "missing.avsc");
    let registered = shell.run("schema register users-value - --format avro --json", &format!("\u{feff}{USER}"));
    assert_eq!(registered, "{\"subject\":\"users-value\",\"version\":1,\"id\":1}\n");
    shell.fail(check, WITH_AGE, 1, "age");
    shell.run("schema config users-value --compatibility forward", "");
    shell.run(check, WITH_AGE);
    assert_eq!(shell.run("schema get --id 1", ""), shell.run("schema get users-value", ""));

    shell.run("schema register users-key - --format avro", "\"long\"");
    shell.run("produce users --encode --encode-key -k |", "7|{\"name\": \"Ada\"}\n");
    shell.fail("produce users --encode", "{\"name\": 1}\n", 1, "the value of line 1");
    let copied = shell.run("consume users --decode --json --exit", "");
    assert!(copied.contains(r#""key_json":7,"key_schema_id":2,"value_json":{"name":"Ada"}"#), "{copied}");
    shell.run("produce users --from-json --encode --encode-key", &copied);
    shell.run("produce users", "plain\n");
    for group in ["", " --group g"] {
        let printed =
            shell.fail(&format!("consume users --decode --exit -k |{group}"), "", 1, "offset 2 of partition 0");
        assert_eq!(printed, "7|{\"name\":\"Ada\"}\n7|{\"name\":\"Ada\"}\nnull|plain\n");
    }

    shell.register_orders();
    shell.run("produce orders --encode=a-orders:1 --message Order", "{\"total\":{\"cents\":5}}\n");
    shell.fail("schema delete a-orders", "", 1, "add --yes");
    shell.run("schema delete a-orders --version latest --yes", "");
    assert_eq!(shell.run("consume orders --decode -n 1", ""), "{\"total\":{\"cents\":5}}\n");
    shell.run("schema delete users-key --permanent --yes", "");
    shell.fail("schema list users-key --deleted", "", 1, "not found");
}

#[test]
fn another_registry_is_imported_again_and_again() {
    let source = Launcher::default().registry().unwrap().start().unwrap();
    let target = Broker::start_default().unwrap();
    let (old, new) = (Shell::of(&source), Shell::of(&target));
    old.run("schema config --compatibility none", "");
    old.register_orders();
    for schema in ["\"int\"", USER, WITH_AGE] {
        old.run("schema register users - --format avro", schema);
    }
    old.run("schema delete users --version 1 --permanent --yes", "");
    old.run("schema delete users --version 2 --yes", "");
    old.run("schema config users --compatibility full --mode readonly", "");
    let import = format!("schema import http://{}", source.registry_address());
    assert_eq!(new.run(&import, ""), "4 versions of 3 subjects: 4 imported, 0 already present\n");
    assert_eq!(new.run("schema export", ""), old.run("schema export", ""));

    // The source moves on, and an import that was killed has left a mode behind.
    old.run("schema register later - --format json", "{}");
    old.run("schema delete a-orders --yes", "");
    old.run("schema delete lib/money --yes", "");
    new.run("schema config a-orders --mode import --force", "");
    assert_eq!(new.run(&import, ""), "5 versions of 4 subjects: 1 imported, 4 already present (2 now soft-deleted)\n");
    let exported = old.run("schema export", "");
    assert_eq!(new.run("schema export", ""), exported);
    assert!(new.run("schema import -", &exported).ends_with("0 imported, 5 already present\n"));

    // Both sides assign the next id, in subjects of the same name.
    old.run("schema register clash - --format avro", "\"long\"");
    old.run("schema register clash - --format avro", "\"double\"");
    new.run("schema register clash - --format avro", "\"bytes\"");
    let report: Value = serde_json::from_str(&new.fail(&format!("{import} --json"), "", 1, "2 problems")).unwrap();
    assert_eq!(report["problems"][0]["subject"], "clash");
    assert_eq!(new.run("schema get clash", ""), "\"bytes\"\n");
    assert!(new.run("schema config clash", "").contains("READWRITE"));
}

#[test]
fn a_topic_can_opt_in_to_the_check_of_json_payloads() {
    let broker = Broker::start_default().unwrap();
    let shell = Shell::of(&broker);
    shell.run(
        "topic create t --config confluent.value.schema.validation=true --config schema.payload.validation=true",
        "",
    );
    shell.run("schema register t-value - --format json", r#"{"pattern": "^a"}"#);
    shell.run("produce t", "\0\0\0\0\x01\"b\"\n");

    shell.run("config alter --topic t --set schema.json.validation=true", "");

    shell.run("produce t", "\0\0\0\0\x01\"a\"\n");
    shell.fail("produce t", "\0\0\0\0\x01\"b\"\n", 1, "does not match");
}

#[test]
fn flaws_that_the_registry_accepts_are_warned_of() {
    let (source, target) = (Broker::start_default().unwrap(), Broker::start_default().unwrap());
    let shell = Shell::of(&source);
    shell.run("schema register users - --format avro", USER);
    let flawed = WITH_AGE.replace("\"int\"", "\"int\",\"default\":null");

    shell.fail("schema check users - --format avro", &flawed, 0, "User.age");
    shell.fail("schema check users - --format avro --strict", &flawed, 1, "User.age");
    shell.fail("schema register users - --format avro", &flawed, 0, "User.age");

    let unusable = shell.run("schema export -", "").replace("string", "text");
    Shell::of(&target).fail("schema import -", &unusable, 0, "may fail: users version 2");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "writes a user's files")]
fn a_proto_file_is_registered_with_its_imports() {
    let (broker, folder) = (Broker::start_default().unwrap(), tempfile::tempdir().unwrap());
    let shell = Shell::of(&broker);
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    let arguments = format!("orders-value - --format protobuf -I {}", folder.path().display());
    write("money.proto", "import public 'base.proto'; import 'google/protobuf/any.proto';");

    shell.fail(&format!("schema register {arguments}"), ORDER, 1, "base.proto was not found");
    write("base.proto", "import 'money.proto';");
    shell.fail(&format!("schema register {arguments}"), ORDER, 1, "circular");
    assert_eq!(shell.run("schema list --json", ""), "[]\n");

    write("base.proto", MONEY);
    shell.fail(&format!("schema check {arguments}"), ORDER, 2, "register it first");
    for _ in 0..2 {
        assert!(
            shell.run(&format!("schema register {arguments}"), ORDER).contains("version 1 of orders-value, with id 3")
        );
    }
    shell.run(&format!("schema check {arguments}"), ORDER);
}
