//! Rows that cannot be published, and rows that cannot be marked.

use anyhow::Result;
use testkit::{Broker, OttlaCli};

use super::postgres::Postgres;
use super::records;
use super::relay::{Relay, node};

/// The topic, key and payload of a row that cannot be published, and the reason.
const DEFECTS: [(&str, &str); 8] = [
    ("NULL, 'k', ''", "its topic is NULL"),
    ("'t.a b', 'k', ''", "only ASCII letters"),
    ("'payroll', 'k', ''", "topic payroll is not among --topics"),
    ("'t.missing', 'k', ''", "`ottla topic create t.missing`"),
    ("'t.denied', 'k', ''", "TOPIC_AUTHORIZATION_FAILED"),
    ("'t.ok', 'k', repeat('x', 2000000)", "MESSAGE_TOO_LARGE"),
    ("'t.ok', 'k', repeat('x', 34000000)", "the relay's limit is 32 MiB"),
    ("'t.ok', NULL, ''", "INVALID_RECORD"),
];

const OPTIONS: [&str; 4] = ["--topics", "t.*,other", "--timeout", "3"];

/// A good row has the id 1. Each defect has the next even id, and a good row after it.
fn start() -> Result<(Postgres, Broker)> {
    let broker = node()
        .setting("auto.create.topics.enable", false)
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .setting("allow.everyone.if.no.acl.found", true)
        .start()?;
    for line in [
        "topic create t.ok --config cleanup.policy=compact",
        "topic create t.denied",
        "acl add --user ANONYMOUS --operation describe --topic t.denied",
    ] {
        OttlaCli::new(broker.bootstrap()).run(&Vec::from_iter(line.split(' ')), b"")?;
    }
    let postgres = Postgres::with_outbox()?;
    let rows: String = DEFECTS.iter().map(|(row, _)| format!(", ({row}), ('t.ok', 'k', '')")).collect();
    postgres.sql(&format!(
        "ALTER TABLE outbox ALTER payload TYPE text, ALTER event_type DROP NOT NULL, ADD error text;
        INSERT INTO outbox (event_type, key, payload) VALUES ('t.ok', 'k', ''){rows}"
    ))?;
    Ok((postgres, broker))
}

#[test]
fn the_relay_stops_at_a_bad_row_and_no_later_row_of_its_key_overtakes_it() -> Result<()> {
    let (postgres, broker) = start()?;
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    for (id, (row, reason)) in (2..).step_by(2).zip(DEFECTS) {
        let log = Relay::start(&url, &bootstrap, &OPTIONS)?.end(1)?;
        assert!(log.contains(&format!("row {id} of \"public\".\"outbox\" cannot be published")), "{log}");
        assert!(log.contains(reason), "{log}");
        assert_eq!(postgres.sql("SELECT min(id) FROM outbox WHERE NOT published")?, id.to_string());
        if row.starts_with("'t.ok'") {
            assert_eq!(postgres.sql("SELECT max(id) + 1 FROM outbox WHERE published")?, id.to_string());
        }
        postgres.sql(&format!("DELETE FROM outbox WHERE id = {id}"))?;
    }
    let _relay = Relay::start(&url, &bootstrap, &OPTIONS)?;
    postgres.wait_until_published();
    assert_eq!(records::ids(&bootstrap, "t.ok")?, "1 3 5 7 9 11 13 15 17");
    Ok(())
}

#[test]
fn bad_rows_are_set_aside_with_their_reasons_and_can_be_retried() -> Result<()> {
    let (postgres, broker) = start()?;
    let (url, bootstrap) = (postgres.url(), broker.bootstrap());
    let relay = Relay::start(&url, &bootstrap, &[&OPTIONS[..], &["--set-aside", "error"]].concat())?;
    postgres.wait_for("SELECT count(error), count(*) FILTER (WHERE published) FROM outbox", "8|9");
    let reasons = postgres.sql("SELECT error FROM outbox WHERE NOT published ORDER BY id")?;
    assert!(reasons.lines().zip(DEFECTS).all(|(stored, (_, reason))| stored.contains(reason)), "{reasons}");
    assert_eq!(records::ids(&bootstrap, "t.ok")?, "1 3 5 7 9 11 13 15 17");
    relay.wait_for("outbox-set-aside");
    relay.wait_for_metric("set_aside_rows_total", |rows| rows == 8.0);
    relay.wait_for_metric("oldest_unpublished_age_seconds", |age| age == 0.0);

    OttlaCli::new(&bootstrap).run(&["topic", "create", "t.missing"], b"")?;
    postgres.sql("UPDATE outbox SET error = NULL WHERE event_type = 't.missing'")?;
    postgres.wait_for("SELECT published FROM outbox WHERE event_type = 't.missing'", "t");
    assert_eq!(records::ids(&bootstrap, "t.missing")?, "8");
    Ok(())
}

#[test]
fn a_relay_that_cannot_mark_rows_does_not_publish_them_for_ever() -> Result<()> {
    let (postgres, broker) = (Postgres::with_outbox()?, node().start()?);
    let (url, bootstrap) = (postgres.url().replace("postgres@", "relay@"), broker.bootstrap());
    postgres.sql(
        "CREATE USER relay; GRANT SELECT ON outbox TO relay; REVOKE EXECUTE ON FUNCTION pg_control_system FROM public;
        INSERT INTO outbox (event_type, payload) VALUES ('t', '1')",
    )?;
    let log = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert!(log.contains("mark published rows: permission denied for table outbox"), "{log}");

    postgres.sql("GRANT UPDATE (published) ON outbox TO relay")?;
    let log = Relay::start(&url, &bootstrap, &["--delete-after", "7d"])?.end(1)?;
    // It fails before it has described the table and joined its group.
    assert!(log.contains("delete old rows: permission denied") && !log.contains("columns: "), "{log}");

    postgres
        .sql("ALTER TABLE outbox ENABLE ROW LEVEL SECURITY; CREATE POLICY other ON outbox TO postgres USING (true)")?;
    let log = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert!(log.contains("no policy lets the relay read it"), "{log}");

    postgres.sql("CREATE POLICY reading ON outbox FOR SELECT USING (id < 0)")?;
    let log = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert!(log.contains("may hide rows from the relay"), "{log}");
    let partial = Relay::start(&url, &bootstrap, &["--visible-rows-only"])?;
    partial.wait_for("outbox-row-security");
    partial.stop()?;

    postgres.sql("ALTER POLICY reading ON outbox USING (true)")?;
    let log = Relay::start(&url, &bootstrap, &[])?.end(1)?;
    assert!(!log.contains("outbox-row-security") && log.contains("ignores the relay's change of row 1"), "{log}");
    assert_eq!(records::ids(&bootstrap, "t")?, "1");

    let trigger = |body: &str| {
        postgres.sql(&format!(
            "CREATE OR REPLACE FUNCTION on_mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; END $$;
            CREATE OR REPLACE TRIGGER on_mark BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION on_mark()"
        ))
    };
    trigger("RAISE lock_not_available")?;
    let relay = Relay::start(&postgres.url(), &bootstrap, &[])?;
    relay.wait_for_metric("interruptions_total", |count| count >= 2.0);
    trigger("RETURN OLD")?;
    assert!(relay.end(1)?.contains("ignores the relay's change of row 1"));
    assert_eq!(records::ids(&bootstrap, "t")?, "1 1", "each process publishes it once");

    postgres.sql(
        "TRUNCATE outbox; DROP TRIGGER on_mark ON outbox; GRANT UPDATE ON outbox TO relay;
        ALTER TABLE outbox DISABLE ROW LEVEL SECURITY, ADD error text",
    )?;
    let relay = Relay::start(&url, &bootstrap, &["--set-aside", "error"])?;
    relay.wait_for("columns: ");
    postgres.sql(
        "REVOKE SELECT ON outbox FROM relay; GRANT SELECT (id, created_at, published, error) ON outbox TO relay;
        INSERT INTO outbox (event_type, payload) VALUES ('t', '2')",
    )?;
    assert!(relay.end(1)?.contains("read unpublished rows: permission denied"), "a lost right is no bad row");
    Ok(())
}

#[test]
fn records_do_not_depend_on_the_databases_settings_and_an_unreadable_row_is_a_bad_row() -> Result<()> {
    let postgres = Postgres::start_default()?;
    let broker = node().start()?;
    postgres.sql("CREATE DATABASE legacy ENCODING 'SQL_ASCII' TEMPLATE template0")?;
    let setup = "ALTER DATABASE legacy SET DateStyle = 'SQL, DMY'; ALTER DATABASE legacy SET TimeZone = 'Asia/Kolkata';
        ALTER DATABASE legacy SET extra_float_digits = -9; ALTER DATABASE legacy SET quote_all_identifiers = on;
        CREATE TABLE outbox (id serial, at timestamptz DEFAULT '2030-01-02 03:04Z', part float8 DEFAULT 0.123456789,
            topic text DEFAULT 't', key text, payload oid DEFAULT lo_from_bytea(0, 'event'), published bool, error text,
            PRIMARY KEY (id, at, part));
        INSERT INTO outbox (key) VALUES ('a'), ('b'), (chr(233)), ('d'), ('e'), ('f');
        SELECT lo_unlink(payload) FROM outbox WHERE id = 5";
    assert!(postgres.client("psql").args(["--dbname", "legacy", "--command", setup]).output()?.status.success());
    let url = format!("{}?dbname=legacy", postgres.url());

    let log = Relay::start(&url, &broker.bootstrap(), &[])?.end(1)?;
    assert!(log.contains("row 3,") && log.contains("invalid byte sequence"), "{log}");
    let relay = Relay::start(&url, &broker.bootstrap(), &["--set-aside", "error"])?;
    relay.wait_for_metric("published_rows_total", |rows| rows == 2.0);
    assert_eq!(relay.metric("set_aside_rows_total")?, 2.0);
    let records = records::all(&broker.bootstrap(), "t")?;
    let expected = [1, 2, 4, 6].map(|id| format!("{id},2030-01-02 03:04:00+00,0.123456789"));
    assert_eq!(Vec::from_iter(records.iter().map(|record| record.id().to_owned())), expected);
    assert!(records.iter().all(|record| record.value.as_deref() == Some(&b"event"[..])));
    Ok(())
}
