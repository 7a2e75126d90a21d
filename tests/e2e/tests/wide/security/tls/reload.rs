//! New certificates without a restart, and the end of old ones.

use std::fs;

use testkit::certificates::Authority;
use testkit::{KafkaTools, Page, TlsClient, wait};

use super::Node;

const DAYS: &str = r#"ottla_tls_certificate_expiry_days{listener="SSL",store="keystore"}"#;
const FAILED: &str = r#"ottla_tls_reload_failed{listener="SSL"}"#;

fn wait_for_problem(node: &Node, problem: &str) {
    let health = || Page::get(node.broker.admin_address(), "/healthz").ok();
    wait::until(problem, || health().filter(|page| page.body.contains(problem)));
}

#[test]
fn a_changed_file_is_taken_unless_it_is_bad() {
    let (node, next) = (Node::start(&["SSL"], ""), Authority::new());
    let (old, new) = (TlsClient::new(&node.authority, None), TlsClient::new(&next, None));
    let mut lasting = node.connect("SSL", &old).unwrap();

    let file = node.authority.issue_for("node", &["127.0.0.1"], -1).keystore;
    node.broker.wait_for_log("keeping the previous ones: the certificate is valid only");
    fs::write(&file, "-----BEGIN CERTIFICATE-----\nMII").unwrap();
    node.broker.wait_for_log("node.pem: it is truncated or corrupt");
    assert!(node.connect("SSL", &old).is_ok());
    assert_eq!((node.metric(FAILED), node.metric(DAYS).round()), (1.0, 365.0));
    wait_for_problem(&node, "the changed TLS files of listener SSL were rejected");

    fs::copy(next.issue_for("node", &["127.0.0.1"], 30).keystore, &file).unwrap();
    node.broker.wait_for_log("a certificate in the keystore expires within 30 days");
    assert_eq!((node.metric(FAILED), node.metric(DAYS).round()), (0.0, 30.0));
    assert!(node.connect("SSL", &new).is_ok() && node.connect("SSL", &old).is_err());
    assert!(lasting.api_versions().is_ok());
}

#[test]
fn kafka_configs_names_another_file_which_outlasts_a_restart() {
    let (mut node, next) = (Node::start(&["SSL"], ""), Authority::new());
    let properties = node.authority.path().with_file_name("client.properties");
    fs::write(&properties, node.authority.trust_settings().join("\n") + "\nsecurity.protocol=SSL").unwrap();
    let alter = |file: &std::path::Path| {
        let (address, properties, file) = (node.addresses["SSL"], properties.display(), file.display());
        let line = format!(
            "--bootstrap-server {address} --command-config {properties} --broker 1 --alter \
                            --add-config listener.name.ssl.ssl.keystore.location={file}"
        );
        KafkaTools::get()?.run_class("org.apache.kafka.tools.ConfigCommand", &line.split(' ').collect::<Vec<_>>(), b"")
    };
    let own = next.issue("node");
    let refused = alter(&own.certificate).unwrap_err().to_string();
    assert!(refused.contains("node.crt: it has no private key"), "{refused}");
    alter(&own.keystore).unwrap();
    let new = TlsClient::new(&next, None);
    wait::until("the new certificate is shown", || node.connect("SSL", &new).ok());
    node.broker.stop().and_then(|()| node.broker.start()).unwrap();
    assert!(node.connect("SSL", &new).is_ok());

    fs::remove_file(node.authority.issue("node").keystore).unwrap();
    wait_for_problem(&node, "the node could not restart");
}
