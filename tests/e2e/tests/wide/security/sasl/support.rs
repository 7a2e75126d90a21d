//! A node that offers every mechanism, its identity provider, and the settings of its clients.

use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use serde_json::Value;
use tempfile::TempDir;
use testkit::certificates::Authority;
use testkit::{Broker, Launcher, Page, free_port};

pub(super) const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/security/sasl");
pub(super) const MECHANISMS: [&str; 4] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];
pub(crate) const PASSWORD: &str = "correct-horse";

/// The process of `provider.mjs`.
pub(crate) struct Provider {
    process: Child,
    pub(crate) http: SocketAddr,
    https: SocketAddr,
    pub(crate) authority: Authority,
    folder: TempDir,
}

/// A node with the user alice. Besides its listener without security it has `BARE`, `TLS`, and `BRIEF`, whose sessions last 1.5 s.
pub(super) struct Site {
    pub(super) broker: Broker,
    pub(super) provider: Provider,
    pub(super) bare: SocketAddr,
    pub(super) tls: SocketAddr,
    pub(super) brief: SocketAddr,
}

/// A mechanism at a listener.
#[derive(Clone, Copy, Debug)]
pub(super) struct Way {
    pub(super) address: SocketAddr,
    pub(super) mechanism: &'static str,
}

impl Provider {
    /// Starts a provider whose tokens are valid for `seconds`.
    pub(crate) fn start(seconds: u32) -> Result<Provider> {
        let (authority, mut command) = (Authority::new(), Command::new("node"));
        command.arg(format!("{SOURCES}/provider.mjs")).arg(authority.issue("provider").keystore);
        command.args([PASSWORD, &seconds.to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().context("run node")?;
        let mut ports = BufReader::new(process.stdout.take().expect("it was asked for")).lines();
        let mut address = || anyhow::Ok(local(ports.next().context("the provider has ended")??.parse()?));
        Ok(Provider { http: address()?, https: address()?, process, authority, folder: tempfile::tempdir()? })
    }

    /// A valid token for alice, with the `header` and `claims` of `changes`.
    pub(crate) fn token(&self, changes: &Value) -> Result<String> {
        Ok(Page::put_json(self.http, "/sign", &changes.to_string())?.body)
    }

    pub(super) fn token_url(&self) -> String {
        format!("http://{}/token", self.http)
    }

    /// Writes a file that lasts as long as the provider, and returns its path.
    pub(crate) fn write(&self, name: &str, lines: &[String]) -> Result<String> {
        let path = self.folder.path().join(name);
        std::fs::write(&path, lines.join("\r\n"))?;
        Ok(path.display().to_string())
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        // Waiting closes its standard input.
        let _ = self.process.wait();
    }
}

impl Site {
    pub(super) fn start() -> Result<Site> {
        let provider = Provider::start(3600)?;
        let [open, bare, tls, brief] = [free_port()?, free_port()?, free_port()?, free_port()?].map(local);
        let (authority, alice) = (&provider.authority, format!("[name=alice,password={PASSWORD}]"));
        let trust = format!("ssl.truststore.type=PEM ssl.truststore.location={:?}", authority.path());
        let launcher = Launcher::default()
            .listen_at(open)
            .setting("listeners", format!("PLAINTEXT://{open},BARE://{bare},TLS://{tls},BRIEF://{brief}"))
            .setting("listener.security.protocol.map", "BARE:SASL_PLAINTEXT,TLS:SASL_SSL,BRIEF:SASL_PLAINTEXT")
            .setting("ssl.keystore.type", "PEM")
            .setting("ssl.keystore.location", authority.issue("node").keystore.display())
            .setting("sasl.enabled.mechanisms", MECHANISMS.join(","))
            .setting("sasl.scram.initial.users", format!("SCRAM-SHA-256={alice};SCRAM-SHA-512={alice}"))
            // At the other listeners, PLAIN finds her in the metadata.
            .setting("listener.name.tls.plain.sasl.jaas.config", jaas("PLAIN", &format!("user_alice={PASSWORD:?}")))
            .setting("sasl.jaas.config", jaas("OAUTHBEARER", &trust))
            .setting("sasl.oauthbearer.jwks.endpoint.url", format!("https://{}/keys", provider.https))
            .setting("sasl.oauthbearer.expected.issuer", "provider")
            .setting("sasl.oauthbearer.expected.audience", "ottla")
            .setting("sasl.oauthbearer.expected.scope", "kafka")
            .setting("sasl.oauthbearer.clock.skew.seconds", 0)
            .setting("listener.name.brief.connections.max.reauth.ms", 1500);
        Ok(Site { broker: launcher.admin()?.start()?, provider, bare, tls, brief })
    }

    /// Each mechanism without TLS and with it.
    pub(super) fn ways(&self) -> Vec<Way> {
        [self.bare, self.tls].map(|address| MECHANISMS.map(|mechanism| Way { address, mechanism })).concat()
    }

    /// Checks that the node has seen a login in each way and no failure, so that no client has used another mechanism than it was told.
    pub(super) fn check_that_all_ways_were_taken(&self) {
        for Way { address, mechanism } in self.ways() {
            let listener = if address == self.tls { "TLS" } else { "BARE" };
            let series = format!("ottla_sasl_authentications_total{{listener={listener:?},mechanism={mechanism:?}");
            assert!(metric(&self.broker, &series) > 0, "{series}");
        }
        assert_eq!(metric(&self.broker, "ottla_sasl_failures_total"), 0);
    }

    /// The properties of Java's client for `way`.
    pub(super) fn java(&self, way: Way) -> Vec<String> {
        let mut lines = [self.common(way), self.provider.authority.trust_settings()].concat();
        let mut options = format!("username=\"alice\" password={PASSWORD:?}");
        if way.mechanism == "OAUTHBEARER" {
            let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
            lines.push(format!("sasl.login.callback.handler.class={handler}"));
            options = format!("clientId=\"alice\" clientSecret={PASSWORD:?}");
        }
        lines.push(format!("sasl.jaas.config={}", jaas(way.mechanism, &options)));
        lines
    }

    /// The properties of librdkafka for `way`.
    pub(super) fn librdkafka(&self, way: Way) -> Vec<String> {
        let [user, password] = match way.mechanism {
            "OAUTHBEARER" => ["oauthbearer.client.id", "oauthbearer.client.secret"],
            _ => ["username", "password"],
        };
        let trust = format!("ssl.ca.location={}", self.provider.authority.path().display());
        [self.common(way), vec![trust, format!("sasl.{user}=alice"), format!("sasl.{password}={PASSWORD}")]].concat()
    }

    fn common(&self, way: Way) -> Vec<String> {
        vec![
            format!("security.protocol={}", if way.address == self.tls { "SASL_SSL" } else { "SASL_PLAINTEXT" }),
            format!("sasl.mechanism={}", way.mechanism),
            format!("sasl.oauthbearer.token.endpoint.url={}", self.provider.token_url()),
        ]
    }
}

impl Way {
    /// A name for topics and records.
    pub(super) fn name(self) -> String {
        format!("{}-{}", self.mechanism, self.address.port())
    }
}

/// The JAAS line of `mechanism` with `options`.
pub(crate) fn jaas(mechanism: &str, options: &str) -> String {
    let module = match mechanism {
        "PLAIN" => "plain.PlainLoginModule",
        "OAUTHBEARER" => "oauthbearer.OAuthBearerLoginModule",
        _ => "scram.ScramLoginModule",
    };
    format!("org.apache.kafka.common.security.{module} required {options};")
}

/// The sum of the series whose names and labels begin with `prefix`.
pub(super) fn metric(broker: &Broker, prefix: &str) -> u64 {
    let page = Page::get(broker.admin_address(), "/metrics").expect("the node serves its metrics").body;
    let values = page.lines().filter_map(|line| line.strip_prefix(prefix)?.rsplit(' ').next()?.parse::<u64>().ok());
    values.reduce(|sum, value| sum + value).unwrap_or_else(|| panic!("there is no {prefix}"))
}

pub(super) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
