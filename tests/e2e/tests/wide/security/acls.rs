//! ACLs and the audit log, with Kafka's own `kafka-acls.sh` and librdkafka.

#![expect(clippy::disallowed_methods, reason = "the tests use real files")]

use std::collections::BTreeSet;
use std::fs;

use anyhow::Result;
use serde_json::Value;
use testkit::certificates::{Authority, Issued};
use testkit::{ClusterPlan, KafkaTools, Kcat, Launcher, OttlaCli, wait};

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

fn kafka_acls(arguments: &str) -> Result<String> {
    KafkaTools::get()?.run_class("org.apache.kafka.tools.AclCommand", &words(arguments), b"")
}

/// One field of each line of an audit log.
fn fields(lines: &str, name: &str) -> Vec<Value> {
    lines.lines().map(|line| line.parse::<Value>().expect("a line of JSON")[name].take()).collect()
}

#[test]
fn a_cluster_serves_each_user_by_the_acls_and_all_brokers_audit_to_one_topic() -> Result<()> {
    let authority = Authority::new();
    let [admin, alice, eve] = &["admin", "alice", "eve"].map(|name| authority.issue(name));
    let kcat = |bootstrap: &str, user: &Issued, arguments: &str, input: &str| {
        let (trusted, both) = (authority.path().display().to_string(), user.keystore.display());
        let files =
            format!("-X ssl.ca.location={trusted} -X ssl.certificate.location={both} -X ssl.key.location={both}");
        Kcat::new(bootstrap)
            .run_text(&words(&format!("-X security.protocol=SSL {files} {arguments}")), input.as_bytes())
    };
    let as_admin = [authority.trust_settings(), admin.settings()].concat();
    let settings = as_admin.iter().filter_map(|line| line.split_once('='));
    let mut cluster = settings
        .fold(ClusterPlan::combined(3), |plan, (name, value)| plan.setting(name, value))
        .setting("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:SSL")
        .setting("inter.broker.listener.name", "PLAINTEXT")
        .setting("ssl.client.auth", "required")
        .setting("authorizer.class.name", AUTHORIZER)
        .setting("super.users", "User:CN=admin")
        .setting("audit.log.topic", "audit")
        .setting("offsets.topic.num.partitions", 1)
        .setting("group.initial.rebalance.delay.ms", 0)
        .spawn()?;
    for id in cluster.ids() {
        cluster.node(id).wait_for_log("listening on");
    }
    let (all, properties) = (cluster.bootstrap(), tempfile::NamedTempFile::new()?);
    fs::write(&properties, format!("security.protocol=SSL\n{}", as_admin.join("\n")))?;
    let grant = "--add --allow-principal User:CN=alice --producer --consumer --topic shop. --group shop. --resource-pattern-type prefixed";
    kafka_acls(&format!("--bootstrap-server {all} --command-config {} {grant}", properties.path().display()))?;

    wait::until("the ACLs have spread", || {
        kcat(&all, alice, "-P -t shop.orders -X enable.idempotence=true", "one\n").ok()
    });
    assert_eq!(kcat(&all, alice, "-G shop.billing -X auto.offset.reset=earliest -c 1 shop.orders", "")?, "one\n");
    let listed = kcat(&all, alice, "-L", "")?;
    assert!(listed.contains("shop.orders") && !listed.contains("audit"), "{listed}");

    let audited = |partition: u8| kcat(&all, admin, &format!("-C -t audit -p {partition} -e"), "").unwrap_or_default();
    wait::until("each broker has audited a refusal", || {
        for broker in all.split(',') {
            let refused = kcat(broker, eve, "-P -t shop.orders", "two\n").expect_err("eve has no rights").to_string();
            assert!(refused.contains("Topic authorization failed"), "{refused}");
        }
        (fields(&audited(1), "node_id").iter().map(Value::as_i64).collect::<BTreeSet<_>>().len() == 3).then_some(())
    });
    let changes = wait::until("five ACLs are audited", || Some(audited(0)).filter(|it| it.lines().count() >= 5));
    assert!(fields(&changes, "acl").iter().all(|acl| acl["principal"] == "User:CN=alice"), "{changes}");
    Ok(())
}

#[test]
fn acls_outlast_a_restart_and_the_audit_log_has_the_whole_story() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut broker = Launcher::default()
        .setting("authorizer.class.name", AUTHORIZER)
        .setting("allow.everyone.if.no.acl.found", true)
        .setting("audit.log.dir", folder.path().display())
        .start()?;
    let (ottla, kcat) = (OttlaCli::new(broker.bootstrap()), Kcat::new(broker.bootstrap()));
    ottla.run(&words("quota set --client greedy producer_byte_rate=1000"), b"")?;
    let acl = format!(
        "--bootstrap-server {} --allow-principal User:shop --operation write --topic orders",
        broker.bootstrap()
    );
    kafka_acls(&format!("--add {acl}"))?;
    broker.stop().and_then(|()| broker.start())?;
    assert!(kcat.run(&words("-P -t orders"), b"one\n").is_err());
    broker.wait_for_log("User:ANONYMOUS is not authorized for DESCRIBE on the topic orders");
    kafka_acls(&format!("--remove --force {acl}"))?;
    kcat.run(&words("-P -t orders"), b"one\n")?;
    broker.stop()?;

    let read = |name| fs::read_to_string(folder.path().join(name));
    assert_eq!(fields(&read("changes.jsonl")?, "event"), ["quotas_altered", "acl_created", "acl_deleted"]);
    assert_eq!(fields(&read("refusals.jsonl")?, "resource_name")[0], "orders");
    Ok(())
}
