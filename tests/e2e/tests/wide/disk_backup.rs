//! The commands of `docs/operating/disk-backup.md`, executed word for word.

use std::path::Path;

use serde_json::{Value, json};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, free_port, wait};

use crate::manual::{commands, run};

const PAGE: &str = include_str!("../../../../docs/operating/disk-backup.md");

const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const SUPER_USERS: (&str, &str) = ("super.users", "User:ANONYMOUS");

#[test]
fn a_node_is_restored_whole_on_another_machine() {
    let archives = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::default().setting(AUTHORIZER.0, AUTHORIZER.1).setting(SUPER_USERS.0, SUPER_USERS.1);
    let mut original = launcher.clone().start().expect("the node starts");
    let before = fill(&original.bootstrap());
    back_up(archives.path(), 1, &original).expect_err("a running node is not archived");
    original.stop().expect("the node stops");
    let link = r#"mv "$DATA/orders-0" linked && ln -s "$PWD/linked" "$DATA/orders-0""#;
    run_on_node(archives.path(), 1, original.data_dir(), link).expect("a partition moves to another disk");
    back_up(archives.path(), 1, &original).expect("a stopped node is archived");
    run(archives.path(), &[], "rm -r linked").expect("that disk is lost");
    restore(archives.path(), 1, original.data_dir()).expect_err("existing data is not overwritten");

    let data = archives.path().join("restored");
    restore(archives.path(), 1, &data).expect("the archive is extracted");
    let [plain, sasl] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port().expect("a free port")));
    let restored = launcher
        .data_dir(&data)
        .variable("KAFKA_RESTORED_FROM_BACKUP", "true")
        .listen_at(plain.parse().expect("an address"))
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}"))
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-512");
    let restored = restored.start().expect("the restored node starts");
    let [_, preview, _] = commands(PAGE, "Restore");
    run(archives.path(), &[("BROKER", &plain)], preview).expect("the pending deletions are shown");
    let problems = run(archives.path(), &[("BROKER", &plain)], "ottla cluster describe --bootstrap-server $BROKER");
    assert!(problems.expect_err("the pause is a problem").contains("deletion is paused"));
    check(archives.path(), &restored, &before);

    // The user authenticates, is authorized, and continues at the group's offset.
    let continued = "printf '%s\\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 sasl.username=billing \
                     sasl.password=secret > billing.properties
                     ottla consume orders --group billing --exit --command-config billing.properties --bootstrap-server $BROKER";
    let output = run(archives.path(), &[("BROKER", &sasl)], continued).expect("billing reads");
    assert_eq!(output.lines().filter(|line| line.starts_with("value-")).count(), 100, "{output}");
}

#[test]
fn a_cluster_is_restored_whole_but_rejects_an_old_copy_of_one_node() {
    let archives = tempfile::tempdir().expect("a temporary directory");
    let plan = ClusterPlan::combined(3).setting(AUTHORIZER.0, AUTHORIZER.1).setting(SUPER_USERS.0, SUPER_USERS.1);
    let mut cluster = plan.start().expect("the cluster starts");
    let before = fill(&cluster.bootstrap());
    cluster.stop().expect("the cluster stops");
    for id in cluster.ids() {
        back_up(archives.path(), id, cluster.node(id)).expect("a stopped node is archived");
        cluster.node(id).delete_data().expect("the disk is lost");
        restore(archives.path(), id, cluster.node(id).data_dir()).expect("the archive is extracted");
    }
    cluster.ids().for_each(|id| cluster.node(id).spawn().expect("the node starts"));
    cluster.wait_until_joined().expect("the restored cluster starts");
    check(archives.path(), cluster.node(1), &before);

    let node = cluster.node(3);
    node.stop().expect("the node stops");
    node.delete_data().expect("the disk is lost");
    restore(archives.path(), 3, node.data_dir()).expect("the archive is extracted");
    let starts = |node: &Broker| node.stderr().matches("listening on").count();
    let earlier_starts = starts(node);
    node.spawn().expect("the process starts");
    node.wait_for_log("start counter");
    // A rejected node keeps waiting or exits, depending on the step of its start at which it is recognized.
    let _ = node.kill();
    assert_eq!(starts(node), earlier_starts, "the old copy has served clients");
    node.delete_data().expect("the copy is removed");
    node.start().expect("the empty node starts");
    check(archives.path(), cluster.node(3), &before);
}

#[test]
fn disks_at_other_addresses_never_contact_the_former_ones() -> anyhow::Result<()> {
    let mut original = ClusterPlan::combined(3).start()?;
    ottla(&original.bootstrap(), "topic create orders --partitions 3", "");
    ottla(&original.bootstrap(), "produce orders", "first\n");

    // After a crash, the metadata takes all brokers for running.
    original.ids().try_for_each(|id| original.node(id).kill())?;
    let mut plan = ClusterPlan::combined(3);
    let mut former = Vec::new();
    for id in original.ids() {
        plan = plan.data_dir(id, original.node(id).data_dir());
        former.extend(listen_in_place_of(original.node(id))?);
    }

    // Node 1 restarts while the last registration of node 3 is still the original's.
    let mut copy = plan.spawn()?;
    copy.node(3).kill()?;
    copy.node(1).wait_until_ready()?;
    copy.node(1).kill()?;
    copy.node(1).start()?;
    copy.node(3).start()?;
    copy.wait_until_in_sync("orders");
    assert_eq!(ottla(&copy.bootstrap(), "consume orders --from beginning --exit", "").trim(), "first");

    assert_eq!(former.len(), 6);
    for listener in former {
        listener.set_nonblocking(true)?;
        assert!(listener.accept().is_err(), "{} was dialled", listener.local_addr()?);
    }
    Ok(())
}

/// Binds the ports of a node that has ended.
#[expect(clippy::disallowed_types, reason = "takes the ports of the process under test")]
fn listen_in_place_of(node: &Broker) -> std::io::Result<Vec<std::net::TcpListener>> {
    let overrides = node.overrides();
    let listeners = overrides.iter().rev().find_map(|it| it.strip_prefix("listeners=")).expect("a node has listeners");
    let addresses = listeners.split(',').filter_map(|listener| Some(listener.split_once("://")?.1));
    addresses.map(std::net::TcpListener::bind).collect()
}

fn back_up(archives: &Path, id: u8, node: &Broker) -> Result<String, String> {
    let [archive] = commands(PAGE, "Back up");
    run_on_node(archives, id, node.data_dir(), archive)
}

fn restore(archives: &Path, id: u8, data: &Path) -> Result<String, String> {
    let [extract, _, _] = commands(PAGE, "Restore");
    run_on_node(archives, id, data, extract)
}

fn run_on_node(archives: &Path, id: u8, data: &Path, commands: &str) -> Result<String, String> {
    run(archives, &[("DATA", &data.display().to_string()), ("ARCHIVE", &format!("node-{id}.tar.gz"))], commands)
}

/// Runs the page's check until the cluster is healthy, and compares the cluster's state with `expected`.
fn check(directory: &Path, node: &Broker, expected: &Value) {
    let ([_, _, check], broker) = (commands(PAGE, "Restore"), node.bootstrap());
    let output = wait::until("the page's check succeeds", || run(directory, &[("BROKER", &broker)], check).ok());
    assert!(output.contains("orders") && output.contains("billing"), "{output}");
    // Brokers that have just started may respond from older metadata.
    let restored = wait::for_up_to(wait::TIMEOUT, || Some(state(&broker)).filter(|state| state == expected));
    assert_eq!(restored.unwrap_or_else(|| state(&broker)), *expected);
}

/// Creates state of every kind, and returns it. The group has read 200 of 300 records.
fn fill(bootstrap: &str) -> Value {
    let records = |from, to| (from..to).map(|number| format!("{number}:value-{number}\n")).collect::<String>();
    for (command, input) in [
        ("topic create orders --partitions 3 --config retention.ms=123456789", ""),
        ("produce orders --key-separator :", &records(0, 200)),
        ("consume orders --group billing --from beginning --exit", ""),
        ("produce orders --key-separator :", &records(200, 300)),
        ("user add billing --password-stdin", "secret"),
        ("acl add --user billing --consumer --topic orders --group billing", ""),
    ] {
        ottla(bootstrap, command, input);
    }
    // The broker that responds may not have applied the last changes yet.
    let is_complete = |state: &Value| {
        state["records"].as_array().map(Vec::len) == Some(300)
            && state["group"]["lag"] == 100
            && state["settings"]["retention.ms"] == "123456789"
            && state["users"].to_string().contains("billing")
            && state["acls"].as_array().map(Vec::len) == Some(3)
    };
    wait::until("all changes are visible", || Some(state(bootstrap)).filter(is_complete))
}

fn state(bootstrap: &str) -> Value {
    let json = |command| ottla(bootstrap, &format!("{command} --json"), "").parse::<Value>().expect("JSON");
    let records = ottla(bootstrap, "consume orders --from beginning --exit --json", "");
    let mut records = Vec::from_iter(records.lines());
    records.sort_unstable();
    let topic = json("topic describe orders")[0].take();
    json!({
        "records": records,
        "topic_id": topic["topic_id"],
        "settings": topic["settings"],
        "group": crate::cli::groups::describe(&OttlaCli::new(bootstrap), "billing"),
        "users": json("user list"),
        "acls": json("acl list"),
    })
}

#[track_caller]
fn ottla(bootstrap: &str, command: &str, input: &str) -> String {
    OttlaCli::new(bootstrap).run(&Vec::from_iter(command.split(' ')), input.as_bytes()).expect(command)
}
