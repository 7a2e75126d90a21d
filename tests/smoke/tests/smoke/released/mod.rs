//! Everything that the last release offered to programs and scripts is still there: options, exit codes, JSON keys and their types,
//! settings, metrics and API versions. Prose may change, and anything may be added.
//!
//! `interface.txt` has one fact a line. After a release, record it from that binary:
//! `OTTLA_BIN=PATH OTTLA_RECORD=1 cargo test -p smoke released`.

mod facts;

use anyhow::{Result, ensure};
use e2e::config;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::Value;
use testkit::wait::TIMEOUT;
use testkit::{ClusterPlan, OttlaCli, Page, wait};

use self::facts::Facts;

const RELEASED: &str = include_str!("interface.txt");
const TOUR: &str = include_str!("tour.txt");

/// The input of every command of the tour. Its keys reach each of three partitions.
const RECORDS: &[u8] = b"a:1\nb:2\nc:3\nd:4\ne:5\nf:6\ng:7\nh:8\n";

#[test]
fn the_interface_of_the_last_release_is_whole() -> Result<()> {
    let mut facts = Facts::default();
    add_commands(&mut facts, &[])?;
    add_tour(&mut facts)?;
    if std::env::var_os("OTTLA_RECORD").is_some() {
        #[expect(clippy::disallowed_methods, reason = "records a file of this test")]
        std::fs::write("tests/smoke/released/interface.txt", facts.to_text())?;
        return Ok(());
    }
    let missing: Vec<&str> = RELEASED.lines().filter(|fact| !facts.contains(fact)).collect();
    assert!(missing.is_empty(), "the last release had:\n{}", missing.join("\n"));
    Ok(())
}

/// Adds the options of a command, and of all commands below it.
fn add_commands(facts: &mut Facts, command: &[&str]) -> Result<()> {
    let help = OttlaCli::offline().run(&[command, &["-h"]].concat(), b"")?;
    facts.add_options(&command.join(" "), &help);
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    for name in listed.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help") {
        add_commands(facts, &[command, &[name]].concat())?;
    }
    Ok(())
}

fn add_tour(facts: &mut Facts) -> Result<()> {
    let mut cluster = ClusterPlan::combined(4)
        .with_admin_pages()
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .setting("super.users", "User:ANONYMOUS")
        .setting("offsets.topic.num.partitions", 1)
        .setting("transaction.state.log.num.partitions", 1)
        .start()?;
    let cli = OttlaCli::new(cluster.node(1).bootstrap());
    cli.run(&["topic", "create", "payments", "--partitions", "3", "--replication-factor", "2"], b"")?;
    cli.run(&["produce", "payments", "--key-separator", ":"], RECORDS)?;
    cli.run(&["consume", "payments", "--group", "live", "--exit"], b"")?;
    let member = cli.spawn(&["consume", "payments", "--group", "live"])?;
    let producer: BaseProducer =
        config(&cluster.bootstrap(), &[("transactional.id", "open"), ("transaction.timeout.ms", "600000")]).create()?;
    producer.init_transactions(TIMEOUT)?;
    producer.begin_transaction()?;
    producer.send(BaseRecord::<(), str>::to("payments").payload("open")).map_err(|(error, _)| error)?;
    producer.flush(TIMEOUT)?;
    wait::until("the group is stable", || cli.run(&["group", "list"], b"").ok()?.contains("Stable").then_some(()));
    wait::until("the cluster is healthy", || cli.run(&["cluster", "describe"], b"").ok());

    let mut surprises = Vec::new();
    for line in TOUR.lines().filter(|line| !line.starts_with('#')) {
        let (command, must_fail) = line.strip_prefix("! ").map_or((line, false), |command| (command, true));
        let arguments: Vec<&str> = command.split(' ').chain(["--json"]).collect();
        let output = cli.run_to_end(&arguments, if command.starts_with("produce") { RECORDS } else { b"" })?;
        if (output.code != Some(0)) != must_fail {
            surprises.push(format!("ottla {command}: {output:?}"));
        }
        facts.add(format!("ottla {command}: exits with {}", output.code.unwrap_or(-1)));
        for value in serde_json::Deserializer::from_str(&output.stdout).into_iter::<Value>() {
            facts.add_json(command, "", &value?);
        }
        if command == "config describe --broker 1" {
            facts.add_settings(&serde_json::from_str(&output.stdout)?);
        }
    }
    member.interrupt()?;
    member.end()?;
    ensure!(surprises.is_empty(), "{}", surprises.join("\n"));
    for id in cluster.ids() {
        facts.add_metrics(&Page::get(cluster.node(id).admin_address(), "/metrics")?.body);
    }
    for api in cluster.node(1).client()?.api_versions()?.api_keys {
        (api.min_version..=api.max_version)
            .for_each(|version| facts.add(format!("api {}: version {version}", api.api_key)));
    }
    Ok(())
}
