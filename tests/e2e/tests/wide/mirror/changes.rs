//! A mirror whose options, password or source change while it runs.

#![expect(clippy::disallowed_methods, reason = "the tests use real files")]

use std::fs;

use anyhow::Result;
use e2e::eager_launcher;
use testkit::{Broker, Launcher, free_port, wait};

use super::operator::Operator;
use crate::security::sasl::support::jaas;

fn start() -> Result<(Broker, Broker, Operator)> {
    let source = Broker::start_default()?;
    let copy = eager_launcher()
        .setting("log.retention.check.interval.ms", 100)
        .setting("log.initial.task.delay.ms", 0)
        .setting("mirror.source.old.bootstrap.servers", source.bootstrap())
        .start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    Ok((source, copy, operator))
}

#[track_caller]
fn wait_for_records(operator: &Operator, topic: &str, records: &str) {
    let read = || operator.attempt(&format!("copy consume {topic} --exit 2> log"));
    wait::for_up_to(wait::TIMEOUT, || read().ok().filter(|it| it == records));
    assert_eq!(read().as_deref(), Ok(records));
}

#[test]
fn the_selection_changes_and_a_purged_topic_goes_on() -> Result<()> {
    let (_source, copy, operator) = start()?;
    operator.run("for t in a b; do echo 1 | original produce $t; done; copy mirror create old --topic a --rate 1M");
    wait_for_records(&operator, "a", "1\n");

    operator.run("copy mirror alter old --topic b --no-rate");
    wait_for_records(&operator, "b", "1\n");
    operator.run("for t in a b; do seq 2 3 | original produce $t; done");
    wait_for_records(&operator, "b", "1\n2\n3\n");
    wait_for_records(&operator, "a", "1\n");

    operator.run("original topic delete-records a --before 2 --yes; copy mirror alter old --topic a --topic b");
    wait_for_records(&operator, "a", "3\n");
    copy.wait_for_log("the source has deleted records before they were copied");
    Ok(())
}

#[test]
fn kept_records_outlast_a_short_retention_after_a_failover() -> Result<()> {
    let (_source, _copy, operator) = start()?;
    operator.run("echo 1 | original produce kept; copy mirror create old --keep 1h");
    wait_for_records(&operator, "kept", "1\n");
    operator.run("copy mirror failover old --yes; copy config alter --topic kept --set retention.ms=1 --yes");

    // Another topic shows that retention has made a whole round.
    operator.run("copy topic create witness --config retention.ms=1");
    for _ in 0..2 {
        operator.run("echo 1 | copy produce witness");
        wait_for_records(&operator, "witness", "");
    }
    wait_for_records(&operator, "kept", "1\n");
    Ok(())
}

#[test]
fn a_changed_password_needs_no_restart() -> Result<()> {
    let [open, secured] = [free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}"));
    let source = Launcher::default()
        .listen_at(open.parse()?)
        .setting("listeners", format!("PLAINTEXT://{open},SASL_PLAINTEXT://{secured}"))
        .setting("sasl.enabled.mechanisms", "PLAIN")
        .setting("listener.name.sasl_plaintext.plain.sasl.jaas.config", jaas("PLAIN", "user_mirror=new"))
        .start()?;
    let secrets = tempfile::NamedTempFile::new()?;
    fs::write(&secrets, "password=old")?;
    let login = format!("username=mirror password=\"${{file:{}:password}}\"", secrets.path().display());
    let copy = Launcher::default()
        .setting("config.providers", "file")
        .setting("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider")
        .setting("mirror.source.old.bootstrap.servers", secured)
        .setting("mirror.source.old.security.protocol", "SASL_PLAINTEXT")
        .setting("mirror.source.old.sasl.mechanism", "PLAIN")
        .setting("mirror.source.old.sasl.jaas.config", jaas("PLAIN", &login))
        .start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run("echo 1 | original produce t");
    operator.attempt("copy mirror create old").expect_err("the password is outdated");

    fs::write(&secrets, "password=new")?;
    wait::until("the password is read again", || operator.attempt("copy mirror create old").ok());
    wait_for_records(&operator, "t", "1\n");
    Ok(())
}
