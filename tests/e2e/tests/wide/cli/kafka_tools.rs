//! Kafka's own tools by their names: the binary, called through links. The expected output is that of Apache Kafka 4.3's tools.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::symlink;
use std::process::{Command, Output, Stdio};

use tempfile::{NamedTempFile, TempDir};
use testkit::{Broker, Launcher, binary, wait};

/// Links to the binary, and the broker that they are for.
struct Tools {
    links: TempDir,
    bootstrap: String,
}

/// The exit code, standard output and standard error of a tool.
type Ended = (Option<i32>, String, String);

impl Tools {
    fn of(broker: &Broker) -> Tools {
        Tools { links: tempfile::tempdir().expect("a folder"), bootstrap: broker.bootstrap() }
    }

    /// The command of a tool; `line` are its options.
    fn command(&self, tool: &str, line: &str) -> Command {
        let link = self.links.path().join(tool);
        if !link.exists() {
            symlink(binary(), &link).expect("a link");
        }
        // The time limit keeps a test from hanging.
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", "60"]).arg(link).args(line.split_whitespace());
        if tool != "kafka-storage.sh" {
            command.args(["--bootstrap-server", &self.bootstrap]);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run(&self, tool: &str, line: &str, input: &str) -> Ended {
        let mut child = self.command(tool, line).spawn().expect("it runs");
        child.stdin.take().expect("it was asked for").write_all(input.as_bytes()).expect("it reads its input");
        ended(child.wait_with_output().expect("it ends"))
    }

    /// The standard output of a tool that must succeed.
    fn output(&self, tool: &str, line: &str) -> String {
        let (code, output, errors) = self.run(tool, line, "");
        assert_eq!(code, Some(0), "{tool} {line}: {output}{errors}");
        output
    }
}

fn ended(output: Output) -> Ended {
    let text = |bytes| String::from_utf8(bytes).expect("it writes text");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// The words of each line, as scripts cut them.
fn words(output: &str) -> Vec<Vec<&str>> {
    output.lines().map(|line| line.split_whitespace().collect()).collect()
}

fn file_with(content: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("a file");
    file.write_all(content.as_bytes()).expect("it has room");
    file
}

#[test]
fn a_start_script_formats_and_the_node_has_its_cluster_id() {
    let mut tools = Tools { links: tempfile::tempdir().expect("a folder"), bootstrap: String::new() };
    let data = tools.links.path().join("data");
    let config = file_with(&format!("log.dirs={}", data.display()));
    let (path, config) = (data.display(), config.path().display());
    let storage = |tools: &Tools, line: &str| tools.run("kafka-storage.sh", &format!("{line} -c {config}"), "");
    let missing = format!("Found problem:\n  {path} does not exist\n\n");
    assert_eq!(storage(&tools, "info"), (Some(1), missing, String::new()));

    let id = tools.output("kafka-storage.sh", "random-uuid").trim_end().to_owned();
    let formatting = format!("Formatting dynamic metadata voter directory {path} with metadata.version 4.3-IV0.\n");
    assert_eq!(storage(&tools, &format!("format --standalone -t {id}")), (Some(0), formatting, String::new()));
    let found =
        format!("Found log directory:\n  {path}\n\nFound metadata: {{cluster.id={id}, node.id=1, version=1}}\n\n");
    assert_eq!(storage(&tools, "info"), (Some(0), found, String::new()));

    // The launcher appends the binary, `start` and the overrides.
    let link = tools.links.path().join("kafka-server-start.sh");
    symlink(binary(), &link).expect("a link");
    let script = format!("shift && exec {} {config} \"$@\"", link.display());
    let launcher = Launcher::default().data_dir(&data).started_by(vec!["sh".into(), "-c".into(), script]);
    let broker = launcher.start().expect("a broker");
    tools.bootstrap = broker.bootstrap();
    assert_eq!(tools.output("kafka-cluster.sh", "cluster-id"), format!("Cluster ID: {id}\n"));
    let (code, _, errors) = storage(&tools, &format!("format -t {id}"));
    assert!(code == Some(1) && errors.starts_with(&format!("Log directory {path} is already formatted.")), "{errors}");
    assert_eq!(storage(&tools, &format!("format -g -t {id}")).1, "All of the log directories are already formatted.\n");
}

#[test]
fn a_reassignment_moves_a_replica_to_its_log_directory() {
    let disks = tempfile::tempdir().expect("a folder");
    let [a, b] = ["a", "b"].map(|name| disks.path().join(name).display().to_string());
    let broker = Launcher::default().setting("log.dirs", format!("{a},{b}")).start().expect("a broker");
    let tools = Tools::of(&broker);
    tools.output("kafka-topics.sh", "--create --topic t --replica-assignment 1");
    tools.run("kafka-console-producer.sh", "--topic t", "one\ntwo\n");
    let (from, to) = if disks.path().join("a/t-0").exists() { (a, b) } else { (b, a) };
    let json = |path: &str| {
        format!(r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":[1],"log_dirs":["{path}"]}}]}}"#)
    };
    let plan = file_with(&json(&to));
    let reassign = |action: &str| {
        let line = format!("{action} --reassignment-json-file {}", plan.path().display());
        tools.output("kafka-reassign-partitions.sh", &line)
    };
    let started = reassign("--execute");
    assert_eq!(started.lines().nth(2), Some(&*json(&from)), "{started}");
    let last = format!("Successfully started moving log directory to {to} for replica t-0 with broker 1 \n");
    assert!(started.ends_with(&last), "{started}");
    wait::until("the move", || reassign("--verify").contains("replica t-0-1 completed successfully.").then_some(()));
    assert!(reassign("--execute").contains(&json(&to)));
    assert_eq!(tools.output("kafka-get-offsets.sh", "--topic t"), "t:0:2\n");
}

#[test]
fn settings_are_altered_and_described() {
    let broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    let configs = |line: &str| tools.output("kafka-configs.sh", line);
    let altered =
        configs("--alter --broker-defaults --add-config log.cleanup.policy=[compact,delete],log.roll.ms=9000");
    assert_eq!(altered, "Completed updating default config for brokers in the cluster.\n");
    configs("--alter --entity-type brokers --entity-default --delete-config log.roll.ms");
    let expected = "Dynamic configs for broker 1 are:\nDefault configs for brokers in the cluster are:\n  \
        log.cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.cleanup.policy=compact,delete}\n";
    assert_eq!(configs("--describe --entity-type brokers"), expected);

    let (code, _, errors) = tools.run("kafka-configs.sh", "--describe --entity-type topics --entity-default", "");
    assert!(code == Some(1) && errors.contains("must not be specified with --describe of topics"), "{errors}");

    let (code, _, notes) =
        tools.run("kafka-configs.sh", "--alter --group g --add-config streams.assignor.name=sticky", "");
    assert!(code == Some(0) && notes.contains("has no effect"), "{notes}");
    let groups = configs("--describe --entity-type groups");
    assert!(groups.starts_with("Dynamic configs for group g are:\n  streams.assignor.name=sticky "), "{groups}");
    let (code, _, errors) = tools.run("kafka-configs.sh", "--alter --broker 1 --add-config log.dirs=/a", "");
    assert!(code == Some(1) && errors.contains("InvalidRequestException: Cannot update these configs"), "{errors}");
}

#[test]
fn quotas_are_altered_and_described() {
    let broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    let configs = |line: &str| tools.output("kafka-configs.sh", line);
    let both = "--entity-type clients --entity-default --entity-type users --entity-name u";
    let altered = configs(&format!("--alter {both} --add-config consumer_byte_rate=5,producer_byte_rate=20000000"));
    assert_eq!(altered, "Completed updating default config for clients in the cluster.\n");
    assert_eq!(
        configs("--alter --client c --add-config request_percentage=1.5"),
        "Completed updating config for client c.\n"
    );
    assert_eq!(
        configs("--describe --user u --client-defaults"),
        "Quota configs for user-principal 'u', the default client-id are consumer_byte_rate=5.0, producer_byte_rate=2.0E7\n"
    );
    assert_eq!(
        configs("--describe --entity-type clients"),
        "Quota configs for client-id 'c' are request_percentage=1.5\n"
    );
    configs("--alter --client c --delete-config request_percentage");
    for (line, expected) in [
        ("--alter --client c --delete-config request_percentage", "Invalid config(s): request_percentage"),
        ("--alter --entity-type clients --add-config request_percentage=1", "must be specified"),
        ("--describe --entity-type users --entity-type topics", "may be specified together"),
    ] {
        let (code, _, errors) = tools.run("kafka-configs.sh", line, "");
        assert!(code == Some(1) && errors.contains(expected), "{errors}");
    }
}

#[test]
fn records_are_deleted_and_log_directories_shown() {
    let broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    tools.output("kafka-topics.sh", "--create --topic t");
    let shown = tools.output("kafka-log-dirs.sh", "--describe --broker-list 1 --topic-list t");
    assert!(shown.contains(r#"[{"partition":"t-0","size":0,"offsetLag":0,"isFuture":false}],"error":null"#), "{shown}");

    tools.run("kafka-console-producer.sh", "--topic t", "a\nb\n");
    let file = file_with(r#"{"partitions": [{"topic": "t", "partition": 0, "offset": 1}]}"#);
    let shown = tools.output("kafka-delete-records.sh", &format!("--offset-json-file {}", file.path().display()));
    assert!(shown.ends_with("completed:\npartition: t-0\tlow_watermark: 1\n"), "{shown}");
    assert_eq!(tools.output("kafka-get-offsets.sh", "--topic t --time earliest-local"), "t:0:1\n");
    assert_eq!(tools.output("kafka-get-offsets.sh", "--topic t --time earliest-pending-upload"), "");
}

#[test]
fn kafka_topics_has_kafkas_output_and_exit_codes() {
    let broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    let topics = |line: &str| tools.output("kafka-topics.sh", line);
    assert_eq!(topics("--list"), "\n");
    assert_eq!(topics("--create --topic orders --partitions 2 --config retention.ms=1000"), "Created topic orders.\n");
    assert_eq!(topics("--create --topic orders --if-not-exists"), "");
    let (code, output, errors) = tools.run("kafka-topics.sh", "--create --topic orders", "");
    assert_eq!(
        (code, output.as_str()),
        (Some(1), "Error while executing topic command : Topic 'orders' already exists.\n")
    );
    assert!(errors.contains("org.apache.kafka.common.errors.TopicExistsException"), "{errors}");

    assert_eq!(topics("--alter --topic orders --partitions 3"), "");
    let described = topics("--describe --topic orders");
    let lines: Vec<&str> = described.lines().collect();
    assert_eq!(lines.len(), 4, "{described}");
    assert!(lines[0].starts_with("Topic: orders\tTopicId: "), "{described}");
    assert!(lines[0].ends_with("\tPartitionCount: 3\tReplicationFactor: 1\tConfigs: retention.ms=1000"), "{described}");
    assert!(lines[3].starts_with("\tTopic: orders\tPartition: 2\tLeader: 1\tReplicas: 1\tIsr: 1\t"), "{described}");
    assert_eq!(topics("--describe --under-replicated-partitions"), "");

    assert_eq!(topics("--create --topic other"), "Created topic other.\n");
    assert_eq!(topics("--list"), "orders\nother\n");
    assert_eq!(topics("--delete --topic o.*rs"), "");
    assert_eq!(topics("--list"), "other\n");
    let (code, output, _) = tools.run("kafka-topics.sh", "--delete --topic orders", "");
    let expected = "Error while executing topic command : Topic 'orders' does not exist as expected\n";
    assert_eq!((code, output.as_str()), (Some(1), expected));
    assert_eq!(topics("--delete --topic orders --if-exists"), "");
}

#[test]
fn records_and_groups_are_handled_as_by_kafkas_tools() {
    let broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    let keyed = "--topic t --property parse.key=true --property key.separator=:";
    assert_eq!(tools.run("kafka-console-producer.sh", keyed, "a:1\r\nb:2\r"), (Some(0), String::new(), String::new()));

    let line = "--topic t --from-beginning --max-messages 2 --property print.key=true --property print.offset=true";
    let (code, output, errors) = tools.run("kafka-console-consumer", line, "");
    assert_eq!((code, output.as_str()), (Some(0), "Offset:0\ta\t1\nOffset:1\tb\t2\n"));
    assert_eq!(errors, "Processed a total of 2 messages\n");
    // Without further records the consumer ends by itself, having committed what it has shown. Its first join counts as waiting.
    let (code, output, _) =
        tools.run("kafka-console-consumer", "--topic t --group g --from-beginning --timeout-ms 5000", "");
    assert_eq!((code, output.as_str()), (Some(0), "1\n2\n"));

    let groups = |line: &str| tools.output("kafka-consumer-groups.sh", line);
    assert_eq!(groups("--list"), "g\n");
    assert_eq!(words(&groups("--list --type --state")), [["GROUP", "TYPE", "STATE"], ["g", "Classic", "Empty"]]);
    assert_eq!(words(&groups("--list --type consumer")), [["GROUP", "TYPE"]]);
    let described = groups("--describe --group g");
    let heading = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID";
    let heading: Vec<&str> = heading.split(' ').collect();
    assert_eq!(words(&described), [vec![], heading, vec!["g", "t", "0", "2", "2", "0", "-", "-", "-"]]);
    let planned = groups("--group g --topic t --reset-offsets --to-earliest --dry-run");
    assert_eq!(words(&planned)[2], ["g", "t", "0", "0"]);
    assert_eq!(words(&groups("--describe --group g"))[2][5], "0", "a dry run changes nothing");
    groups("--group g --topic t --reset-offsets --shift-by -1 --execute");
    assert_eq!(words(&groups("--describe --group g"))[2][5], "1");
    assert_eq!(groups("--delete --group g"), "Deletion of requested consumer groups ('g') was successful.\n");
    // Kafka's tool reports a group that does not exist, and succeeds all the same.
    assert!(groups("--describe --group g").contains("GroupIdNotFoundException: Group g not found."));
}

#[test]
fn health_checks_and_scripts_get_their_answers() {
    let mut broker = Broker::start_default().expect("a broker");
    let tools = Tools::of(&broker);
    let versions = tools.output("kafka-broker-api-versions.sh", "");
    assert!(versions.starts_with(&format!("{} (id: 1 rack: null", broker.bootstrap())), "{versions}");
    assert!(versions.contains("\tApiVersions(18): 0 to 5 [usable: 5],\n"), "{versions}");
    assert!(tools.output("kafka-cluster.sh", "cluster-id").starts_with("Cluster ID: "));
    tools.output("kafka-topics.sh", "--create --topic t --partitions 2 --config retention.ms=5");
    assert_eq!(tools.output("kafka-get-offsets.sh", "--topic t"), "t:0:0\nt:1:0\n");
    let configs = tools.output("kafka-configs.sh", "--describe --entity-type topics --entity-name t");
    let expected = "Dynamic configs for topic t are:\n  retention.ms=5 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=5";
    assert!(configs.starts_with(expected), "{configs}");

    let (code, output, errors) = tools.run("kafka-groups.sh", "--list", "");
    assert_eq!((code, output.as_str(), errors.lines().count()), (Some(1), "", 1), "{errors}");
    assert!(errors.starts_with("kafka-groups: this Kafka tool is not supported yet"), "{errors}");
    let named = "kafka-topics: Kafka's option --topic-id is not supported\n";
    assert_eq!(tools.run("kafka-topics.sh", "--describe --topic-id x", ""), (Some(1), String::new(), named.to_owned()));

    // Scripts call a tool to wait for a broker.
    broker.stop().expect("it stops");
    let mut waiting = tools.command("kafka-topics.sh", "--list").spawn().expect("it runs");
    let mut errors = BufReader::new(waiting.stderr.take().expect("it was asked for"));
    let mut first = String::new();
    errors.read_line(&mut first).expect("it says that it waits");
    assert!(first.contains("nothing listens on") && first.ends_with("; retrying for 60s\n"), "{first}");
    broker.start().expect("it starts again");
    assert_eq!(ended(waiting.wait_with_output().expect("it ends")), (Some(0), "t\n".to_owned(), String::new()));
}
