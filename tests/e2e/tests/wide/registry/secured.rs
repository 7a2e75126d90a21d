//! The REST listener with logins and ACLs: on three nodes with TLS while the leader of `__schemas` is killed, and on
//! a node with SASL_PLAINTEXT.
#![expect(clippy::disallowed_methods, reason = "files of the processes under test, outside of any simulation")]

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use testkit::certificates::Authority;
use testkit::{Cluster, ClusterPlan, HttpClient, Launcher, OttlaCli, Page, TlsClient, wait};

use crate::security::sasl::support::{PASSWORD, jaas};

const ORDERS: &str = "/subjects/orders-value/versions";

/// Three nodes with the super user `admin`, and the users `shop` and `nobody`.
struct Secured {
    cluster: Cluster,
    tls: TlsClient,
    admin_properties: NamedTempFile,
}

#[test]
fn a_secured_cluster_applies_its_acls_and_keeps_its_schemas_when_the_leader_is_killed() -> Result<()> {
    let authority = Authority::new();
    let mut secured = Secured::start(&authority)?;
    only_users_are_served(&mut secured)?;
    acls_apply_on_every_node(&mut secured)?;
    nothing_is_lost_with_the_leader(&mut secured)
}

#[test]
fn a_login_without_tls_has_to_be_asked_for() -> Result<()> {
    let launcher = Launcher::default()
        .registry()?
        .setting("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT")
        .setting("sasl.enabled.mechanisms", "PLAIN")
        .setting("listener.name.plaintext.plain.sasl.jaas.config", passwords());
    launcher.clone().spawn()?.wait_for_log("needs a SASL_SSL client listener");

    let broker = launcher.setting("registry.listener.name", "PLAINTEXT").spawn()?;
    broker.wait_for_log("send their passwords and tokens unencrypted");
    broker.wait_for_log("serving the schema registry at http://");
    let anonymous = HttpClient::new(broker.registry_address());
    assert_eq!(code(anonymous.get("/subjects")?)?, 40101);
    assert_eq!(with_password(&anonymous, "shop", PASSWORD).get("/subjects")?.json()?, json!([]));
    Ok(())
}

fn only_users_are_served(secured: &mut Secured) -> Result<()> {
    let plain = HttpClient::new(secured.cluster.node(1).registry_address());
    assert_eq!(code(with_password(&plain, "admin", PASSWORD).get("/subjects")?)?, 40301);
    let anonymous = plain.over_tls(&secured.tls);
    let challenge = anonymous.get("/subjects")?;
    assert!(challenge.header("www-authenticate").is_some_and(|it| it.starts_with("Basic")), "{challenge:?}");
    assert_eq!(code(challenge)?, 40101);
    assert_eq!(code(with_password(&anonymous, "admin", "wrong").get("/subjects")?)?, 40101);
    // A login needs no list of host names.
    assert_eq!(secured.user(1, "nobody").header("Host", "registry.example").get("/")?.json()?, json!({}));
    Ok(())
}

fn acls_apply_on_every_node(secured: &mut Secured) -> Result<()> {
    secured.ottla("acl add --user shop --producer --topic orders")?;
    let shop = secured.user(1, "shop");
    let id = wait::until("the ACL is in effect", || register(&shop, 0).ok());
    for node in 1..=3 {
        let shop = secured.user(node, "shop");
        wait::until("the node has the ACL", || shop.get(&format!("/schemas/ids/{id}")).ok()?.json().ok());
        assert_eq!(shop.get("/subjects")?.json()?, json!(["orders-value"]));
        assert_eq!(code(shop.call("POST", "/subjects/payments-value/versions", order(0))?)?, 40301);
        assert_eq!(code(shop.call("DELETE", "/subjects/orders-value", "")?)?, 40301);
        assert_eq!(code(shop.call("PUT", "/config", r#"{"compatibility": "NONE"}"#)?)?, 40301);

        // The node has just served the schema to another user at the same address.
        let nobody = secured.user(node, "nobody");
        assert_eq!(code(nobody.get(&format!("/schemas/ids/{id}"))?)?, 40301);
        assert_eq!(nobody.get("/subjects")?.json()?, json!([]));
    }
    Ok(())
}

fn nothing_is_lost_with_the_leader(secured: &mut Secured) -> Result<()> {
    let victim = wait::until("all replicas are in sync", || {
        let described: Value = secured.ottla("topic describe __schemas --json").ok()?.parse().ok()?;
        let partition = &described[0]["partitions"][0];
        u8::try_from(partition["leader"].as_u64()?).ok().filter(|_| partition["in_sync_replicas"][2].is_number())
    });
    let [doomed, first, second] = [0, 1, 2].map(|step| secured.user((victim + step - 1) % 3 + 1, "shop"));
    let mut ids = (0..5).map(|fields| register(&doomed, fields)).collect::<Result<Vec<_>>>()?;

    secured.cluster.node(victim).kill()?;
    // Only successes and 503s are allowed from here on: a 404 would make a consumer fail.
    retried(|| first.get(&format!("/schemas/ids/{}", ids[4])))?.json()?;
    for fields in 5..8 {
        ids.push(register(&second, fields)?);
    }

    assert_eq!(BTreeSet::from_iter(&ids).len(), ids.len(), "{ids:?}");
    assert_eq!(retried(|| first.get(ORDERS))?.json()?, json!(Vec::from_iter(1..=8)));
    for (fields, id) in ids.into_iter().enumerate() {
        assert_eq!(register(&first, fields)?, id);
    }
    Ok(())
}

impl Secured {
    fn start(authority: &Authority) -> Result<Secured> {
        let mut cluster = ClusterPlan::combined(3)
            .with_registry()
            .setting("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_PLAINTEXT")
            .setting("ssl.keystore.type", "PEM")
            .setting("ssl.keystore.location", authority.issue("node").keystore.display())
            .setting("ssl.truststore.type", "PEM")
            .setting("ssl.truststore.location", authority.path().display())
            .setting("sasl.enabled.mechanisms", "PLAIN")
            .setting("sasl.mechanism.controller.protocol", "PLAIN")
            .setting("sasl.mechanism.inter.broker.protocol", "PLAIN")
            .setting("listener.name.plaintext.plain.sasl.jaas.config", passwords())
            .setting("listener.name.controller.plain.sasl.jaas.config", passwords())
            .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .setting("super.users", "User:admin")
            .spawn()?;
        for node in 1..=3 {
            cluster.node(node).wait_for_log("serving the schema registry at https://");
        }
        let login = format!("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={}", passwords());
        let admin_properties = NamedTempFile::new()?;
        std::fs::write(&admin_properties, [vec![login], authority.trust_settings()].concat().join("\n"))?;
        Ok(Secured { cluster, tls: TlsClient::new(authority, None), admin_properties })
    }

    fn user(&mut self, node: u8, user: &str) -> HttpClient {
        let anonymous = HttpClient::new(self.cluster.node(node).registry_address()).over_tls(&self.tls).keep_alive();
        with_password(&anonymous, user, PASSWORD)
    }

    /// Runs `ottla` as the super user.
    fn ottla(&self, command: &str) -> Result<String> {
        let file = self.admin_properties.path().to_string_lossy();
        let words = Vec::from_iter(command.split(' ').chain(["--command-config", &file]));
        OttlaCli::new(self.cluster.bootstrap()).run(&words, b"")
    }
}

fn passwords() -> String {
    let users = String::from_iter(["admin", "shop", "nobody"].map(|user| format!(" user_{user}={PASSWORD:?}")));
    jaas("PLAIN", &format!("username=admin password={PASSWORD:?}{users}"))
}

fn with_password(client: &HttpClient, user: &str, password: &str) -> HttpClient {
    client.header("Authorization", &format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
}

/// The body that registers a record with this many optional fields.
fn order(fields: usize) -> String {
    let fields = Vec::from_iter((0..fields).map(|n| json!({"name": format!("f{n}"), "type": "int", "default": 0})));
    json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()}).to_string()
}

/// Returns the id of an [`order`].
fn register(client: &HttpClient, fields: usize) -> Result<i64> {
    retried(|| client.call("POST", ORDERS, order(fields)))?.json()?["id"].as_i64().context("an id")
}

/// Repeats a request after a 503, as serializers do.
fn retried(request: impl Fn() -> Result<Page>) -> Result<Page> {
    wait::until("the registry is available", || {
        Some(request()).filter(|page| !matches!(page, Ok(Page { status: 503, .. })))
    })
}

/// The `error_code` of a response, which begins with its status.
fn code(page: Page) -> Result<u64> {
    let code =
        serde_json::from_str::<Value>(&page.body)?["error_code"].as_u64().with_context(|| format!("{page:?}"))?;
    assert_eq!(code / 100, u64::from(page.status), "{page:?}");
    Ok(code)
}
