//! Several relays on one table, and a relay whose database or broker goes away.

use std::collections::BTreeSet;

use anyhow::Result;
use rustix::process::Signal;
use testkit::{Kafka, KafkaTools, OttlaCli};

use super::postgres::Postgres;
use super::records;
use super::relay::{QUICK, Relay, node};

const INSERT: &str = "INSERT INTO outbox (event_type, key, payload) VALUES ('t', 'k', '1')";
const AGE: &str = "oldest_unpublished_age_seconds";

#[test]
fn a_standby_takes_over_from_a_relay_that_hangs_dies_or_stops() -> Result<()> {
    let broker = node().setting("auto.create.topics.enable", false).start()?;
    standbys_take_over(&broker.bootstrap())
}

#[test]
fn relays_publish_to_apache_kafka_in_the_same_way() -> Result<()> {
    let quick = QUICK.map(|(name, value)| format!("{name}={value}\n")).concat();
    let kafka = Kafka::start_small_cluster(&KafkaTools::get()?, 1, &format!("{quick}auto.create.topics.enable=false"))?;
    standbys_take_over(&kafka[0].address().to_string())
}

fn standbys_take_over(bootstrap: &str) -> Result<()> {
    let postgres = Postgres::with_outbox()?;
    postgres.sql("ALTER TABLE outbox DROP created_at")?;
    let standby = |url: &str| -> Result<Relay> {
        let relay = Relay::start(url, bootstrap, &["--session-timeout", "4s"])?;
        relay.wait_for("standing by");
        Ok(relay)
    };
    let first = Relay::start(&postgres.url(), bootstrap, &["--session-timeout", "4s"])?;
    first.wait_for("publishing the table");
    // By another address, it is still the same table.
    let second = standby(&format!("postgres://postgres@:{}?host={}", postgres.port, postgres.directory().display()))?;

    // The first relay reads a row, waits for its topic, and hangs. The table has no time, and the standby still knows the row's age.
    postgres.sql(INSERT)?;
    second.wait_for_metric(AGE, |age| age >= 1.0);
    assert_eq!((first.metric("active")?, second.metric("active")?), (1.0, 0.0));
    first.signal(Signal::STOP)?;
    OttlaCli::new(bootstrap).run(&["topic", "create", "t"], b"")?;
    postgres.sql(INSERT)?;
    postgres.wait_until_published();
    first.signal(Signal::CONT)?;
    first.wait_for("standing by");
    postgres.sql(INSERT)?;
    postgres.wait_until_published();
    second.wait_for_metric(AGE, |age| age == 0.0);
    second.wait_for_metric("published_rows_total", |rows| rows == 3.0);
    assert_eq!(second.log().matches("publishing the table").count(), 1, "it was fenced in turn");

    second.signal(Signal::KILL)?;
    postgres.sql(INSERT)?;
    postgres.wait_until_published();
    let third = standby(&postgres.url())?;
    first.signal(Signal::INT)?;
    first.end(0)?;
    postgres.sql(INSERT)?;
    third.wait_for_metric("published_rows_total", |rows| rows == 1.0);
    assert_eq!(records::ids(bootstrap, "t")?, "1 2 3 4 5");
    Ok(())
}

#[test]
fn a_relay_waits_for_its_database_its_broker_and_a_lock() -> Result<()> {
    let (mut postgres, mut broker) = (Postgres::with_outbox()?, node().start()?);
    postgres.sql(
        "INSERT INTO outbox (event_type, key, payload, created_at) VALUES ('t', 'k', '1', now() - interval '1 hour')",
    )?;
    postgres.crash()?;
    broker.kill()?;
    let relay = Relay::start(&postgres.url(), &broker.bootstrap(), &["--timeout", "2", "--session-timeout", "2s"])?;
    relay.wait_for("connect to PostgreSQL at");
    assert_eq!(relay.metric("database_up")?, 0.0);
    postgres.start()?;
    relay.wait_for_metric(AGE, |age| age >= 3600.0);
    relay.wait_for("no broker can be reached");
    broker.start()?;
    postgres.wait_until_published();

    // A statement that has timed out is cancelled, so sessions do not pile up behind the lock.
    postgres.sql("BEGIN; LOCK outbox; PREPARE TRANSACTION 'migration'")?;
    let waiting = "SELECT min(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    postgres.wait_for(&format!("SELECT ({waiting}) > 0"), "t");
    let session = postgres.sql(&format!("SELECT coalesce(({waiting}), 0)"))?;
    postgres.wait_for(&format!("SELECT count(*) FROM pg_stat_activity WHERE pid = {session}"), "0");
    postgres.sql("COMMIT PREPARED 'migration'")?;
    postgres.sql(INSERT)?;
    postgres.wait_until_published();
    let (rows, ids) = (postgres.sql("SELECT id FROM outbox ORDER BY id")?, records::ids(&broker.bootstrap(), "t")?);
    assert_eq!(BTreeSet::from_iter(ids.split(' ')), rows.lines().collect());

    // It also stops while nothing responds.
    postgres.crash()?;
    broker.pause()?;
    relay.stop()?;
    broker.resume()
}
