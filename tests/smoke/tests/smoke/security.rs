//! TLS with SASL. The client is the command line, because librdkafka would need OpenSSL for either.

use std::io::Write as _;

use anyhow::Result;
use tempfile::NamedTempFile;
use testkit::certificates::Authority;
use testkit::{Launcher, OttlaCli, free_port};

/// The properties of a client that trusts `authority` and logs in as alice.
fn client_properties(authority: &Authority, password: &str) -> Result<NamedTempFile> {
    let mut file = NamedTempFile::new()?;
    writeln!(file, "security.protocol=SASL_SSL\nssl.ca.location={}", authority.path().display())?;
    writeln!(file, "sasl.mechanism=SCRAM-SHA-512\nsasl.username=alice\nsasl.password={password}")?;
    Ok(file)
}

#[test]
fn a_client_needs_the_right_password_and_a_trusted_certificate() -> Result<()> {
    let authority = Authority::new();
    let [plain, secured] = [free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}"));
    let _broker = Launcher::default()
        .listen_at(plain.parse()?)
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_SSL://{secured}"))
        .settings(authority.issue("node").settings())
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .setting("sasl.scram.initial.users", "SCRAM-SHA-512=[name=alice,password=correct-horse]")
        .start()?;
    let run = |command: &str, trusted: &Authority, password: &str, input: &[u8]| {
        let file = client_properties(trusted, password)?;
        let path = file.path().to_string_lossy();
        let arguments: Vec<&str> = command.split(' ').chain(["--command-config", &path]).collect();
        OttlaCli::new(&secured).run(&arguments, input)
    };

    run("produce orders", &authority, "correct-horse", b"secret\n")?;
    assert_eq!(run("consume orders --exit", &authority, "correct-horse", b"")?, "secret\n");
    for (trusted, password, reason) in
        [(&authority, "wrong", "invalid credentials"), (&Authority::new(), "correct-horse", "ssl.truststore")]
    {
        let error = run("consume orders --exit", trusted, password, b"").expect_err("it is rejected");
        assert!(error.to_string().contains(reason), "{error}");
    }
    Ok(())
}

#[test]
fn a_node_starts_and_tells_of_listeners_that_admit_nobody_or_too_many() -> Result<()> {
    let [plain, closed, lax] = [free_port()?, free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}"));
    let mut jaas = NamedTempFile::new()?;
    writeln!(jaas, "KafkaClient {{ PlainLoginModule required user_a=b; }};")?;
    let broker = Launcher::default()
        .listen_at(plain.parse()?)
        .setting("listeners", format!("PLAINTEXT://{plain},CLOSED://{closed},LAX://{lax}"))
        .setting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLOSED:SASL_PLAINTEXT,LAX:SASL_PLAINTEXT")
        .variable("KAFKA_JMX_OPTS", &format!("-Djava.security.auth.login.config={}", jaas.path().display()))
        .setting("listener.name.closed.sasl.enabled.mechanisms", "PLAIN")
        .setting("listener.name.lax.sasl.enabled.mechanisms", "PLAIN")
        .setting("listener.name.lax.principal.builder.class", "com.example.Own")
        .start()?;
    broker.wait_for_log("no client can authenticate on listener CLOSED");
    broker.wait_for_log(&format!("the section KafkaServer of the JAAS file {}", jaas.path().display()));
    broker.wait_for_log("there is no JVM to load com.example.Own");
    let described = OttlaCli::new(&plain).run_to_end(&["cluster", "describe"], b"")?.stdout;
    assert!(described.contains("- on broker 1, there is no JVM to load com.example.Own"), "{described}");
    Ok(())
}
