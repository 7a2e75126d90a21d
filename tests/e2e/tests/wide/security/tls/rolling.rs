//! The change of a running cluster from plaintext to TLS with SASL, in the steps of docs/operating/tls.md.

use std::io::Write as _;
use std::process::Stdio;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use e2e::Load;
use testkit::{Kcat, OttlaCli, proof};

use super::cluster::{Nodes, wait_until_in_sync};
use super::kcat;

const SETTINGS: &str =
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL,QUORUM:SASL_SSL
    sasl.enabled.mechanisms=SCRAM-SHA-512
    sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
    sasl.mechanism.controller.protocol=SCRAM-SHA-512
    listener.name.secure.scram-sha-512.sasl.jaas.config=LOGIN
    listener.name.quorum.scram-sha-512.sasl.jaas.config=LOGIN";
const LOGIN: &str = r#"org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret" user_node="secret";"#;
const TOPICS: [&str; 2] = ["plain", "secure"];

fn secure_kcat(nodes: &mut Nodes, id: u8) -> Kcat {
    let login =
        ["security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=node", "sasl.password=secret"];
    kcat(&nodes.address(id, "SECURE"), &nodes.authority.path()).with(login)
}

/// Restarts one node after the other with these listeners.
fn roll(nodes: &mut Nodes, of_brokers: &[&str], of_controllers: &[&str], before_each: impl Fn()) {
    for id in 1..=3 {
        before_each();
        nodes.running.remove(&id).expect("it runs").stop().expect("it stops as it should");
        nodes.spawn(id, of_brokers, of_controllers, &SETTINGS.replace("LOGIN", LOGIN));
        nodes.running[&id].wait_for_log("listening on");
        let kcat = match of_brokers[0] {
            "SECURE" => secure_kcat(nodes, id),
            plain => Kcat::new(nodes.address(id, plain)).with(["broker.address.family=v4"]),
        };
        TOPICS.iter().for_each(|topic| wait_until_in_sync(&kcat, topic, 3));
    }
}

/// Has one producer write a record each millisecond until `stop` is disconnected. Returns their number.
fn produce(kcat: &Kcat, stop: &Receiver<()>) -> usize {
    let mut command = kcat.command(
        300,
        &["-P", "-E", "-t", "secure", "-K:", "-X", "enable.idempotence=true", "-X", "message.timeout.ms=30000"],
    );
    let mut producer = command.stdin(Stdio::piped()).spawn().expect("kcat starts");
    let mut count = 0;
    while stop.recv_timeout(Duration::from_millis(1)) == Err(RecvTimeoutError::Timeout) {
        writeln!(producer.stdin.as_ref().expect("it was asked for"), "{count}:{count:0200}").expect("kcat reads");
        count += 1;
    }
    assert!(producer.wait().expect("kcat ends").success(), "a delivery has failed");
    count
}

#[test]
#[ignore = "restarts nodes nine times: cargo xtask soak rolling-security"]
fn a_cluster_under_load_changes_to_tls_with_sasl_without_a_failed_delivery() {
    let mut nodes = Nodes::new();
    (1..=3).for_each(|id| nodes.spawn(id, &["PLAINTEXT"], &["CONTROLLER"], ""));
    for node in nodes.running.values() {
        node.wait_for_log("listening on");
    }
    let plain = [1, 2, 3].map(|id| nodes.address(id, "PLAINTEXT")).join(",").replace("localhost", "127.0.0.1");
    for topic in TOPICS {
        let create =
            ["topic", "create", topic, "--partitions=4", "--replication-factor=3", "--config=min.insync.replicas=2"];
        OttlaCli::new(&plain).run(&create, b"").unwrap();
    }
    let secure = secure_kcat(&mut nodes, 1);
    let produced = thread::scope(|outer| {
        let (running, stop) = mpsc::sync_channel(0);
        let load = Load::new(plain, "plain".into(), 4).with_java_and_groups();
        let producer = thread::scope(|scope| {
            let (workers, secure) = (load.start(scope), &secure);
            let works = || {
                load.wait_for_work(200, 5);
                load.recorder().fault("restart of a node");
            };
            roll(&mut nodes, &["PLAINTEXT", "SECURE"], &["CONTROLLER", "QUORUM"], works);
            let producer = outer.spawn(move || produce(secure, &stop));
            roll(&mut nodes, &["SECURE", "PLAINTEXT"], &["QUORUM", "CONTROLLER"], works);
            load.stop(workers);
            producer
        });
        assert_eq!(load.failed(), 0, "records whose delivery failed");
        load.drain().assert_clean("rolling-security");
        let flows = || _ = secure.run(&["-C", "-t", "secure", "-o", "end", "-c", "200"], b"").expect("records come");
        roll(&mut nodes, &["SECURE"], &["QUORUM"], flows);
        flows();
        drop(running);
        producer.join().unwrap()
    });
    let read = secure.run_text(&["-C", "-t", "secure", "-e"], b"").unwrap();
    let mut read: Vec<usize> = read.lines().map(|line| line.parse().unwrap()).collect();
    read.sort_unstable();
    assert!(read.iter().copied().eq(0..produced), "{} of {produced} records", read.len());
    proof::report("records over TLS with SASL", produced as u128);
}
