//! Nodes that authenticate to each other.

use anyhow::Result;
use testkit::{ClusterPlan, OttlaCli, Page, wait};

use super::support::{PASSWORD, Provider, jaas, metric};

/// Founds a cluster all of whose listeners have SASL, and writes to it until every connection between brokers has been renewed.
fn works_with(of_controllers: &str, of_brokers: &str) -> Result<()> {
    let provider = Provider::start(4)?;
    let password = format!("username=node password={PASSWORD:?}");
    let entries = [
        jaas("PLAIN", &format!("{password} user_alice={PASSWORD:?}")),
        jaas("SCRAM", &password),
        jaas("OAUTHBEARER", &format!("clientId=node clientSecret={PASSWORD:?}")),
    ];
    let jaas = provider.write("jaas.conf", &[format!("\u{feff}KafkaServer {{\r\n{}\r\n}};", entries.join("\r\n"))])?;
    let keys = provider.write("keys.json", &[Page::get(provider.http, "/keys")?.body])?;
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .setting("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT")
        .setting("sasl.enabled.mechanisms", format!("PLAIN,{of_brokers}"))
        .setting("listener.name.controller.sasl.enabled.mechanisms", of_controllers)
        .setting("sasl.mechanism.controller.protocol", of_controllers)
        .setting("sasl.mechanism.inter.broker.protocol", of_brokers)
        .setting("java.security.auth.login.config", jaas)
        .setting("sasl.oauthbearer.token.endpoint.url", provider.token_url())
        .setting("sasl.oauthbearer.jwks.endpoint.url", format!("file://{keys}"))
        .setting("sasl.oauthbearer.expected.issuer", "provider")
        .setting("sasl.oauthbearer.expected.audience", "ottla")
        .setting("connections.max.reauth.ms", 3000)
        .setting("min.insync.replicas", 3)
        .spawn()?;
    cluster.ids().try_for_each(|id| cluster.node(id).wait_until_ready())?;

    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=alice\nsasl.password={PASSWORD}"
    );
    let (cli, client) = (OttlaCli::new(cluster.bootstrap()), provider.write("client", &[login])?);
    cli.run(&["topic", "create", "t", "--replication-factor", "3", "--command-config", &client], b"")?;
    let mut sum = |series: &str| cluster.ids().map(|id| metric(cluster.node(id), series)).sum::<u64>();
    wait::until("sessions to be renewed", || {
        cli.run(&["produce", "t", "--command-config", &client], b"to all three\n").expect("it is acknowledged");
        let renewals = |listener| sum(&format!("ottla_sasl_reauthentications_total{{listener=\"{listener}\""));
        ["PLAINTEXT", "CONTROLLER"].map(renewals).iter().all(|count| *count > 4).then_some(())
    });
    assert_eq!([sum("ottla_sasl_failures_total"), sum("ottla_sasl_expired_sessions_total")], [0, 0]);
    Ok(())
}

#[test]
fn controllers_use_scram_before_there_is_metadata_and_brokers_use_tokens() -> Result<()> {
    works_with("SCRAM-SHA-512", "OAUTHBEARER")
}

#[test]
fn controllers_use_plain_and_brokers_use_scram() -> Result<()> {
    works_with("PLAIN", "SCRAM-SHA-256")
}
