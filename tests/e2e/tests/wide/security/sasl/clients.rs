//! Each client with each mechanism, over TLS and without.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::json;
use testkit::{ClientProgram, KafkaTools, Kcat, OttlaCli, requests};

use super::support::{PASSWORD, SOURCES, Site, Way, metric};

/// Has `program` write in every way. If it `renews` sessions, it also writes for longer than one lasts.
fn logs_in(program: ClientProgram, renews: bool) -> Result<()> {
    let site = Site::start()?;
    requests::make_topic(&mut site.broker.client()?, "logins", 1, &[]);
    let (mut ways, token) = (site.ways(), site.provider.token(&json!({}))?);
    ways.extend(renews.then_some(Way { address: site.brief, mechanism: "SCRAM-SHA-256" }));
    let line = |way: &Way| {
        let login = json!({
            "bootstrap": way.address, "authority": (way.address == site.tls).then(|| site.provider.authority.path()),
            "mechanism": way.mechanism, "user": "alice", "password": PASSWORD,
            "endpoint": site.provider.token_url(), "token": token,
            "value": way.name(), "millis": if way.address == site.brief { 5000 } else { 0 },
        });
        format!("{login}\n")
    };
    program.run(&["login", "logins"], ways.iter().map(line).collect::<String>().as_bytes())?;

    let written = Kcat::new(site.broker.bootstrap()).run_text(&["-C", "-t", "logins", "-e"], b"")?;
    assert_eq!(
        written.lines().map(str::to_owned).collect::<BTreeSet<_>>(),
        ways.iter().map(|way| way.name()).collect()
    );
    site.check_that_all_ways_were_taken();
    assert_eq!(metric(&site.broker, "ottla_sasl_reauthentications_total") > 0, renews);
    Ok(())
}

#[test]
fn librdkafka_logs_in() -> Result<()> {
    logs_in(ClientProgram::ConfluentKafka, true)
}

#[test]
fn java_logs_in() -> Result<()> {
    logs_in(ClientProgram::Java, true)
}

#[test]
fn franz_go_logs_in() -> Result<()> {
    logs_in(ClientProgram::FranzGo, true)
}

#[test]
fn kafkajs_logs_in() -> Result<()> {
    logs_in(ClientProgram::Kafkajs, true)
}

#[test]
fn kafka_python_logs_in() -> Result<()> {
    logs_in(ClientProgram::KafkaPython, true)
}

#[test]
fn old_kafka_python_logs_in_with_bare_messages() -> Result<()> {
    logs_in(ClientProgram::KafkaPython2, false)
}

// Debian's librdkafka repeats SCRAM's nonce, and is built without a client for identity providers.
#[test]
fn kcat_logs_in_with_a_password() -> Result<()> {
    let site = Site::start()?;
    for way in site.ways().into_iter().filter(|way| way.mechanism != "OAUTHBEARER") {
        let (kcat, topic, properties) = (Kcat::new(way.address.to_string()), way.name(), site.librdkafka(way));
        let options = properties.iter().filter(|line| !line.contains("oauthbearer")).flat_map(|line| ["-X", line]);
        let with =
            |more: &[&'static str]| options.clone().chain(["-t", &topic]).chain(more.to_vec()).collect::<Vec<_>>();
        kcat.run(&with(&["-P"]), b"hello\n")?;
        assert_eq!(kcat.run_text(&with(&["-C", "-c1"]), b"")?, "hello\n");
    }
    Ok(())
}

#[test]
fn ottla_logs_in_with_the_properties_of_java_and_of_librdkafka() -> Result<()> {
    let site = Site::start()?;
    for way in site.ways() {
        let (cli, topic) = (OttlaCli::new(way.address.to_string()), way.name());
        let java = site.provider.write("java", &site.java(way))?;
        let librdkafka = site.provider.write("librdkafka", &site.librdkafka(way))?;
        cli.run(&["topic", "create", &topic, "--command-config", &java], b"")?;
        cli.run(&["produce", &topic, "--command-config", &java], b"hello\n")?;
        assert_eq!(cli.run(&["consume", &topic, "-n1", "--command-config", &librdkafka], b"")?, "hello\n");
    }
    site.check_that_all_ways_were_taken();
    Ok(())
}

#[test]
fn kafkas_console_tools_log_in() -> Result<()> {
    let site = Site::start()?;
    let line =
        |way: Way| Ok(format!("{} {} {}", way.address, site.provider.write(&way.name(), &site.java(way))?, way.name()));
    let lines = site.provider.write("lines", &site.ways().into_iter().map(line).collect::<Result<Vec<_>>>()?)?;
    let source = format!("{SOURCES}/ConsoleTools.java");
    let printed = KafkaTools::get()?.run_class(&source, &[&lines, &site.provider.token_url()], b"")?;
    let expected: String = site.ways().iter().map(|way| format!("Created topic {0}.\n{0}\n", way.name())).collect();
    assert_eq!(printed, expected);
    site.check_that_all_ways_were_taken();
    Ok(())
}

#[test]
fn a_quota_counts_for_the_user_that_has_logged_in() -> Result<()> {
    let site = Site::start()?;
    let (anonymous, alice) = (OttlaCli::new(site.broker.bootstrap()), OttlaCli::new(site.bare.to_string()));
    anonymous.run(&["topic", "create", "t"], b"")?;
    anonymous.run(&["quota", "set", "--user", "alice", "producer_byte_rate=1000000"], b"")?;
    anonymous.run(&["produce", "t"], &[b'x'; 5000])?;
    let login = site.provider.write("client", &site.java(Way { address: site.bare, mechanism: "PLAIN" }))?;
    alice.run(&["produce", "t", "--command-config", &login], &[b'x'; 1000])?;
    assert!((1000..2000).contains(&metric(&site.broker, "ottla_quota_used_total")));
    Ok(())
}
