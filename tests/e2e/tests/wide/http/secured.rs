//! [`Secured`]: three nodes with TLS, passwords, tokens, ACLs and an audit log, and the one test that uses them.
#![expect(clippy::disallowed_methods, reason = "files of the processes under test, outside of any simulation")]

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Browser, Client, Cluster, ClusterPlan, HttpClient, OttlaCli, Page, TlsClient, free_port, wait};

use super::{cases, rights, sessions};
pub(super) use crate::security::sasl::support::PASSWORD;
use crate::security::sasl::support::{Provider, jaas};

/// The address of the HTTP clients. The nodes reach each other from 127.0.0.1.
pub(super) const CLIENT_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 7));

pub(super) const NODES: [u8; 3] = [1, 2, 3];

/// The super user `admin`, the user `nobody` without ACLs, and further ones all have [`PASSWORD`].
pub(super) struct Secured {
    cluster: Cluster,
    pub(super) provider: Provider,
    tls: TlsClient,
    kafka_addresses: [SocketAddr; 3],
    plain: [HttpClient; 3],
    /// All users of a node share a connection, as they do behind a proxy.
    anonymous: [HttpClient; 3],
    audit_logs: TempDir,
    admin_properties: String,
}

#[test]
fn a_secured_cluster_applies_its_users_acls_quotas_and_audit_log_to_http() -> Result<()> {
    let issuer = format!("http://localhost:{}", free_port()?);
    let mut secured = Secured::start(rights::users(), &issuer)?;
    rights::check(&secured)?;
    sessions::check(&secured)?;

    // The program runs the provider and a load balancer.
    let consoles = NODES.map(|node| secured.cluster.node(node).admin_address().to_string()).join(",");
    Browser::get()?.run(&["single-sign-on", &consoles, &issuer, PASSWORD])?;
    secured.wait_for_audit("refusals.jsonl", &json!({"event": "authentication_failed", "mechanism": "OpenID Connect"}));
    Ok(())
}

impl Secured {
    fn start(users: impl IntoIterator<Item = String>, issuer: &str) -> Result<Secured> {
        let (provider, audit_logs) = (Provider::start(3600)?, tempfile::tempdir()?);
        let users = users.into_iter().chain(["admin", "nobody"].map(str::to_owned));
        let users = String::from_iter(users.map(|user| format!(" user_{user}={PASSWORD:?}")));
        let passwords = jaas("PLAIN", &format!("username=admin password={PASSWORD:?}{users}"));
        let keys = provider.write("keys.json", &[Page::get(provider.http, "/keys")?.body])?;
        let authority = &provider.authority;
        let queue_settings = cases::QUEUE_SETTINGS.iter().filter_map(|setting| setting.split_once('='));
        let mut cluster = queue_settings
            .fold(ClusterPlan::combined(3), |plan, (name, value)| plan.setting(name, value))
            .with_admin_pages()
            .setting("console.access", "login")
            .setting("console.oidc.issuer.url", issuer)
            .setting("console.oidc.client.id", "console")
            .setting("console.oidc.client.secret", "a secret: 100%")
            .setting("console.oidc.scopes", "email")
            .setting("console.oidc.user.claim", "email")
            .setting("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_PLAINTEXT")
            .setting("ssl.keystore.type", "PEM")
            .setting("ssl.keystore.location", authority.issue("node").keystore.display())
            .setting("ssl.truststore.type", "PEM")
            .setting("ssl.truststore.location", authority.path().display())
            .setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER")
            .setting("listener.name.controller.sasl.enabled.mechanisms", "PLAIN")
            .setting("sasl.mechanism.controller.protocol", "PLAIN")
            .setting("sasl.mechanism.inter.broker.protocol", "PLAIN")
            .setting("listener.name.plaintext.plain.sasl.jaas.config", &passwords)
            .setting("listener.name.controller.plain.sasl.jaas.config", &passwords)
            .setting("sasl.oauthbearer.jwks.endpoint.url", format!("file://{keys}"))
            .setting("sasl.oauthbearer.expected.issuer", "provider")
            .setting("sasl.oauthbearer.expected.audience", "ottla")
            .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .setting("super.users", "User:admin")
            .setting("audit.log.dir", audit_logs.path().join("{node}").display())
            .setting("offsets.topic.num.partitions", 3)
            .setting("transaction.state.log.num.partitions", 1)
            .spawn()?;
        let login = format!("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={passwords}");
        let admin_properties = provider.write("admin", &[vec![login], authority.trust_settings()].concat())?;
        let kafka_addresses = NODES.map(|id| cluster.node(id).address());
        let plain = NODES.map(|id| HttpClient::new(cluster.node(id).admin_address()).bound_to(CLIENT_ADDRESS));
        let tls = TlsClient::new(authority, None);
        let anonymous = plain.each_ref().map(|client| client.over_tls(&tls).keep_alive());
        let secured =
            Secured { cluster, provider, tls, kafka_addresses, plain, anonymous, audit_logs, admin_properties };
        for node in secured.everywhere("admin") {
            wait::until("the node knows three brokers", || {
                let cluster = node.get("/api/v1/cluster").ok()?.json().ok()?;
                (cluster["brokers"].as_array()?.len() == 3 && cluster["unresponsive_brokers"][0].is_null())
                    .then_some(())
            });
        }
        Ok(secured)
    }

    /// A client of `node` without TLS.
    pub(super) fn plain(&self, node: u8) -> HttpClient {
        self.plain[usize::from(node) - 1].clone()
    }

    pub(super) fn anonymous(&self, node: u8) -> HttpClient {
        self.anonymous[usize::from(node) - 1].clone()
    }

    pub(super) fn user(&self, node: u8, user: &str) -> HttpClient {
        with_password(&self.anonymous(node), user, PASSWORD)
    }

    /// The clients of `user` for all nodes.
    pub(super) fn everywhere(&self, user: &str) -> [HttpClient; 3] {
        NODES.map(|node| self.user(node, user))
    }

    /// A Kafka connection of the super user.
    pub(super) fn kafka(&self, node: u8) -> Result<Client> {
        let mut client = Client::over_tls(self.kafka_addresses[usize::from(node) - 1], &self.tls)?;
        client.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()))?;
        let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0admin\0{PASSWORD}").into());
        ensure!(client.call(1, &login)?.error_code == 0, "the super user cannot log in");
        Ok(client)
    }

    /// Runs `ottla` as the super user.
    pub(super) fn ottla(&self, command: &str, input: &str) -> Result<String> {
        let words = Vec::from_iter(command.split(' ').chain(["--command-config", &self.admin_properties]));
        OttlaCli::new(self.cluster.bootstrap()).run(&words, input.as_bytes())
    }

    /// Waits until the audit log `file` of some node has a line with all fields of `expected`.
    #[track_caller]
    pub(super) fn wait_for_audit(&self, file: &str, expected: &Value) {
        let read = |node| std::fs::read_to_string(self.audit_logs.path().join(format!("{node}/{file}")));
        let logs = || String::from_iter(NODES.into_iter().flat_map(read));
        let fields = expected.as_object().expect("a line is an object");
        let fits = |line: &Value| fields.iter().all(|(name, value)| line[name] == *value);
        let find = || logs().lines().filter_map(|line| serde_json::from_str(line).ok()).find(fits);
        assert!(wait::for_up_to(wait::TIMEOUT, find).is_some(), "{expected} is not in\n{}", logs());
    }
}

pub(super) fn with_password(client: &HttpClient, user: &str, password: &str) -> HttpClient {
    client.header("Authorization", &format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
}
